//! Webhook receiver, and the process `weft agree watch` that posts to it.

use std::{
    collections::HashMap,
    mem,
    path::PathBuf,
    sync::{Arc, Mutex},
};

use axum::{Json, Router, extract::State, routing::post};
use serde::Deserialize;
use tokio::{
    net::TcpListener,
    task::JoinSet,
    time::{Duration, Instant, sleep},
};
use weft_benches::lock;
use weft_cli::{failure::Failure, ports::loopback};
use weft_core::{address::Address, digest::BodyId};
use weft_testing::ChildProcess;

use crate::{process::start_weft, stats::Latencies, testnet::Testnet};

/// Longest wait for the next step.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Polling interval for the number of steps.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running receiver with its sender. Both stop when dropped.
pub(super) struct Webhooks {
    inbox: Arc<Mutex<Inbox>>,
    watcher: ChildProcess,
    args: Vec<String>,
    log: PathBuf,
    _server: JoinSet<std::io::Result<()>>,
}

/// Counts of the received steps.
#[derive(Default)]
pub(super) struct Received {
    /// Steps that followed the previous one of their agreement.
    pub(super) steps: u64,
    /// Steps that arrived before an earlier one of their agreement.
    pub(super) disordered: u64,
    /// Repeated steps, which a delivery of at least once permits.
    pub(super) duplicates: u64,
    /// Time from the schedule of a reading to its first webhook.
    pub(super) latencies: Latencies,
}

#[derive(Default)]
struct Inbox {
    received: Received,
    /// Number of the next step, by agreement.
    next: HashMap<String, u64>,
    /// Time of the first webhook, by body.
    arrivals: HashMap<String, Instant>,
}

#[derive(Deserialize)]
struct Webhook {
    data: StepData,
}

#[derive(Deserialize)]
struct StepData {
    agreement: String,
    number: u64,
    body: Option<String>,
}

impl Webhooks {
    /// Starts a receiver, and watches the agreements of `account` on node `index`.
    pub(super) async fn start(
        net: &Testnet,
        index: usize,
        account: Address,
    ) -> Result<Self, Failure> {
        let listener = TcpListener::bind(loopback(0)).await.map_err(Failure::failed)?;
        let address = listener.local_addr().map_err(Failure::failed)?;
        let inbox = Arc::<Mutex<Inbox>>::default();
        let mut server = JoinSet::new();
        let routes = Router::new().route("/", post(receive)).with_state(inbox.clone());
        server.spawn(axum::serve(listener, routes).into_future());
        let args = vec![
            "agree".to_owned(),
            "watch".to_owned(),
            format!("--account={}", account.text(net.network().genesis.kind)),
            format!("--node={}", net.client(index).url()),
            format!("--post=http://{address}/"),
            format!("--cursor={}", net.path("watch.cursor")),
        ];
        let log = PathBuf::from(net.path("watch.log"));
        let watcher = start_weft(&args, &log)?;
        Ok(Self { inbox, watcher, args, log, _server: server })
    }

    pub(super) fn kill_and_restart(&mut self) -> Result<(), Failure> {
        self.watcher.end();
        self.watcher = start_weft(&self.args, &self.log)?;
        Ok(())
    }

    /// Waits until `steps` steps have arrived, or no further one arrives. Fails if the sender ends.
    pub(super) async fn wait_for(&mut self, steps: u64) -> Result<(), Failure> {
        let mut count = 0;
        let mut progressed = Instant::now();
        while count < steps && progressed.elapsed() < STALL_MAX {
            sleep(POLL_INTERVAL).await;
            if mem::replace(&mut count, lock(&self.inbox).received.steps) < count {
                progressed = Instant::now();
            }
            if let Some(status) = self.watcher.ended().map_err(Failure::failed)? {
                let cause = format!("`weft agree watch` ended with {status}");
                return Err(Failure::failed(cause).next(format!("check {}", self.log.display())));
            }
        }
        Ok(())
    }

    /// The counts, and the latencies of the readings that were `due` at these times.
    pub(super) fn finish(self, due: &HashMap<BodyId, Instant>) -> Received {
        let Inbox { mut received, arrivals, .. } = mem::take(&mut *lock(&self.inbox));
        for (body, due) in due {
            let arrived = arrivals.get(&body.to_string()).copied().unwrap_or_else(Instant::now);
            received.latencies.record(arrived - *due);
        }
        received
    }
}

async fn receive(State(inbox): State<Arc<Mutex<Inbox>>>, Json(Webhook { data }): Json<Webhook>) {
    let Inbox { received, next, arrivals } = &mut *lock(&inbox);
    let next = next.entry(data.agreement).or_default();
    if data.number < *next {
        received.duplicates += 1;
        return;
    }
    received.disordered += u64::from(data.number > *next);
    received.steps += 1;
    *next = data.number + 1;
    arrivals.extend(data.body.map(|body| (body, Instant::now())));
}
