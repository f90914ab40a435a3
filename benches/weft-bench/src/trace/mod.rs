//! `weft bench trace`: fills a trace store, restarts its gateway, and measures traces.
//!
//! Invariant: only a request without an answer is repeated. The command fails unless company and
//! partner have each acknowledged event once, and each trace has exactly the expected events.

mod companies;
mod goods;

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::{
    sync::oneshot,
    time::{Duration, Instant, sleep, timeout},
};
use weft_cli::{failure::Failure, output::Output};
use weft_client::host::{ClientError, EpcisClient};
use weft_trace::Trace;

use self::goods::{HARVEST_EVENTS, LOT_EVENTS};
use crate::{
    gateway::process::Process,
    process::FolderArgs,
    stats::{Latencies, latency_table, tenths},
    testnet::Testnet,
};

/// Events of one capture. Half a page of a query, so the page also has room for duplicates.
const REQUEST_EVENTS: u32 = 500;
/// Captures that may wait for their finality.
const OPEN_JOBS_MAX: usize = 40;
/// Longest outage of a gateway, and longest delay of the partner.
const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of events
    #[arg(long, value_name = "N", default_value_t = 50_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=100_000_000))]
    events: u32,
    /// Kill the gateways of company and partner in turn at this interval, in seconds, and share
    /// all events. The captures are spread over five intervals [default: no kills, and a tenth is
    /// shared]
    #[arg(long, value_name = "S", value_parser = value_parser!(u32).range(2..=600))]
    kill_every: Option<u32>,
    /// Number of traces of each size
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = value_parser!(u32).range(1..=100_000))]
    traces: u32,
    #[command(flatten)]
    folder: FolderArgs,
}

/// An acknowledged capture.
struct Capture {
    numbers: Range<u32>,
    is_shared: bool,
}

/// Result of the comparison of a store with the captures.
#[derive(Default, serde::Serialize)]
struct Audit {
    expected: usize,
    lost: usize,
    /// Second copies, and events that were not shared.
    excess: usize,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("trace")?;
    let net = Testnet::start(folder.path(), 1, 0, &[]).await?;
    net.change(&["network", "upgrade"]).await?;
    let ([packer, shop], mut gateways) = companies::start(&net, folder.path()).await?;
    output.note("capturing");
    let began = Instant::now();
    let (filling, filled) = oneshot::channel();
    let (captures, kills) =
        tokio::try_join!(args.fill(&net, &packer, filling), args.kill(&mut gateways, filled))?;
    let seconds = began.elapsed().as_secs_f64();
    let events = args.events;
    let partner = audit(&shop, &captures, |capture| capture.is_shared).await?;
    output.note("restarting and tracing");
    let restart = Instant::now();
    let [own, _] = &mut gateways;
    own.kill_and_start().await?;
    retry(async || packer.events(&[("perPage", "1".to_owned())]).await).await?;
    let restart = restart.elapsed().as_secs_f64();
    let harvest = args.measure(&packer, HARVEST_EVENTS, goods::harvest).await?;
    let lot = args.measure(&packer, LOT_EVENTS, goods::lot).await?;
    let company = audit(&packer, &captures, |_| true).await?;
    let value = json!({
        "events": events, "seconds": tenths(seconds), "kills": kills,
        "per_second": (f64::from(events) / seconds).round(), "restart_seconds": tenths(restart),
        "company": company, "partner": partner, "harvest": harvest, "lot": lot,
    });
    output.show(&value, || text(&value))?;
    if [company, partner].iter().any(|audit| audit.lost + audit.excess > 0) {
        return Err(net.failure("acknowledged events are lost or doubled"));
    }
    gateways.iter_mut().try_for_each(Process::check)?;
    drop((gateways, net));
    folder.remove_if_temporary();
    Ok(())
}

impl Args {
    /// Captures all events, and waits until they are final. Dropping `_filling` ends the kills.
    async fn fill(
        &self,
        net: &Testnet,
        client: &EpcisClient,
        _filling: oneshot::Sender<()>,
    ) -> Result<Vec<Capture>, Failure> {
        let finish = async |id: String| {
            let is_final = async || Ok(!retry(async || client.job(&id).await).await?.running);
            net.wait_for("the end of a capture", is_final).await
        };
        let mut captures = Vec::new();
        let mut open = VecDeque::new();
        let began = Instant::now();
        let duration = Duration::from_secs(self.kill_every.unwrap_or(0).into()) * 5;
        for first in (0..self.events).step_by(REQUEST_EVENTS as usize) {
            tokio::time::sleep_until(began + duration * first / self.events).await;
            let numbers = first..self.events.min(first + REQUEST_EVENTS);
            let is_shared = self.kill_every.is_some() || captures.len().is_multiple_of(10);
            let document = goods::document(numbers.clone());
            let partner = is_shared.then_some(companies::SHOP);
            open.push_back(retry(async || client.capture(&document, partner).await).await?.id);
            captures.push(Capture { numbers, is_shared });
            if open.len() > OPEN_JOBS_MAX
                && let Some(oldest) = open.pop_front()
            {
                finish(oldest).await?;
            }
        }
        for id in open {
            finish(id).await?;
        }
        Ok(captures)
    }

    /// Returns the number of kills.
    async fn kill(
        &self,
        [next, other]: &mut [Process; 2],
        mut filled: oneshot::Receiver<()>,
    ) -> Result<u32, Failure> {
        let Some(seconds) = self.kill_every else { return Ok(0) };
        let mut turn = (next, other);
        let mut kills = 0;
        while timeout(Duration::from_secs(seconds.into()), &mut filled).await.is_err() {
            turn.0.kill_and_start().await?;
            turn = (turn.1, turn.0);
            kills += 1;
        }
        Ok(kills)
    }

    /// Traces items with `size` events each, spread over the store.
    async fn measure(
        &self,
        client: &EpcisClient,
        size: u32,
        item: fn(u32) -> String,
    ) -> Result<Value, Failure> {
        let mut latencies = Latencies::default();
        for turn in 0..self.traces {
            let first = self.events / self.traces * turn / size * size;
            let item = item(first);
            let began = Instant::now();
            let trace: Trace = client.trace(&item, &[]).await?;
            latencies.record(began.elapsed());
            let found = trace.events.len();
            let expected = first..self.events.min(first + size);
            if trace.events.into_iter().map(|event| event.id).ne(expected.clone().map(goods::id)) {
                return Err(Failure::failed(format!(
                    "the {found} events of {item} are not the events {expected:?}"
                )));
            }
        }
        Ok(latencies.value())
    }
}

/// Compares the events at a gateway with the captures. Waits for a gateway that is behind.
async fn audit(
    client: &EpcisClient,
    captures: &[Capture],
    is_expected: fn(&Capture) -> bool,
) -> Result<Audit, Failure> {
    let mut audit = Audit::default();
    let mut progress = Instant::now();
    for capture in captures {
        let Range { start, end } = capture.numbers;
        let range = [
            ("GE_eventTime", goods::time(start)),
            ("LT_eventTime", goods::time(end)),
            ("perPage", (2 * REQUEST_EVENTS).to_string()),
        ];
        let expected = start..if is_expected(capture) { end } else { start };
        loop {
            let page = retry(async || client.events(&range).await).await?;
            let events = page.pointer("/epcisBody/queryResults/resultsBody/eventList");
            let events = events.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
            let ids = BTreeSet::from_iter(events.iter().filter_map(|one| one["eventID"].as_str()));
            let found = expected.clone().filter(|one| ids.contains(&*goods::id(*one))).count();
            if found == expected.len() && audit.lost == 0 {
                progress = Instant::now();
            } else if progress.elapsed() < PATIENCE {
                sleep(PAUSE).await;
                continue;
            }
            audit.expected += expected.len();
            audit.lost += expected.len() - found;
            audit.excess += events.len() - found;
            break;
        }
    }
    Ok(audit)
}

/// Repeats a request while the gateway is down or busy.
async fn retry<T>(request: impl AsyncFn() -> Result<T, ClientError>) -> Result<T, Failure> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error) if error.is_transient() && began.elapsed() < PATIENCE => sleep(PAUSE).await,
            answer => return Ok(answer?),
        }
    }
}

fn text(value: &Value) -> String {
    let mut text = format!(
        "{} events final in {} s, {} per second; {} kills\n",
        value["events"], value["seconds"], value["per_second"], value["kills"]
    );
    for name in ["company", "partner"] {
        let audit = &value[name];
        text += &format!(
            "{name}: {} events, {} lost, {} doubled or not shared\n",
            audit["expected"], audit["lost"], audit["excess"]
        );
    }
    text += &format!(
        "after a restart of {} s: traces of harvests ({HARVEST_EVENTS} events) and lots \
         ({LOT_EVENTS} events)\n",
        value["restart_seconds"]
    );
    text + &latency_table(["harvest", "lot"].map(|size| (size, &value[size])))
}
