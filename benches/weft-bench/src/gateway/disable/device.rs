//! One claimed device of the benchmark, with its MQTT sessions.

use futures_util::future::try_join_all;
use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet};
use tokio::time::{Duration, Instant, sleep, timeout};
use weft_api::{FinalOutcome, NodeClient, Poster};
use weft_cli::failure::Failure;
use weft_core::{
    address::Address,
    device::DisableReason,
    digest::BodyId,
    keys::{HostKey, Scheme, Sign as _},
    tx::{ContentType, DeviceClaim, DeviceOperation, DeviceUpdate, Payload},
    units::Sequence,
};
use weft_device::Builder;
use weft_keys::key_file::Seed;

use crate::testnet::Testnet;

/// Longest wait for one step.
const STEP_TIME_MAX: Duration = Duration::from_secs(120);

/// Pause before a request or a login is repeated.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct ClaimedDevice<'a> {
    cluster: &'a Testnet,
    owner: &'a Poster,
    key: HostKey,
    address: Address,
    /// One per gateway. A session ends when its client is dropped.
    sessions: Vec<(AsyncClient, EventLoop)>,
}

/// Times from one disable to its effect at each gateway and at each node.
pub(super) struct Sample {
    pub(super) sessions: Vec<Duration>,
    pub(super) nodes: Vec<Duration>,
}

impl<'a> ClaimedDevice<'a> {
    /// Creates a key, and waits until `owner` has claimed its account.
    pub(super) async fn claim(cluster: &'a Testnet, owner: &'a Poster) -> Result<Self, Failure> {
        let key = Seed::generate(Scheme::MlDsa44)?.key()?;
        let address = Address::of(key.public_key().id());
        let posted = owner.post_draft(|builder, next| {
            let claim = DeviceClaim::new(&owner.genesis(), &owner.issuer(), next, address, &key)?;
            builder.payload(next, Payload::DeviceClaim(Box::new(claim)))
        });
        let body = posted.await?.body;
        try_join_all(cluster.nodes.iter().map(|node| until_applied(&node.client, body))).await?;
        Ok(Self { cluster, owner, key, address, sessions: Vec::new() })
    }

    /// Returns the address as text.
    pub(super) fn text(&self) -> String {
        self.address.text(self.cluster.network().genesis.kind)
    }

    /// Opens a session at the gateway with the MQTT port `port`.
    pub(super) async fn connect(
        &mut self,
        port: u16,
        name: &str,
        token: &str,
    ) -> Result<(), Failure> {
        let mut options = MqttOptions::new(name, "127.0.0.1", port);
        options.set_credentials(name, token).set_keep_alive(Duration::ZERO);
        let (client, mut events) = AsyncClient::new(options, 1);
        until_connected(&mut events).await?;
        self.sessions.push((client, events));
        Ok(())
    }

    /// Disables the device, and waits for the effect at all gateways and nodes.
    pub(super) async fn disable(&mut self) -> Result<Sample, Failure> {
        let start = Instant::now();
        let body = self.post(DeviceOperation::Disable(DisableReason::Maintenance)).await?;
        let sessions = self.sessions.iter_mut().map(async |(_, events)| {
            let closed = async { while events.poll().await.is_ok() {} };
            within("a closed session", closed).await.map(|()| start.elapsed())
        });
        let nodes =
            self.cluster.nodes.iter().map(async |node| {
                until_applied(&node.client, body).await.map(|()| start.elapsed())
            });
        let (sessions, nodes) = tokio::try_join!(try_join_all(sessions), try_join_all(nodes))?;
        Ok(Sample { sessions, nodes })
    }

    /// Fails unless a new reading of the disabled device gets `bad_key`.
    pub(super) async fn check_refused(&self, number: u32) -> Result<(), Failure> {
        let builder = Builder::new(self.owner.network(), self.address);
        // Sequence 0 carries the key, which nodes do not learn from a claim.
        let text = number.to_string();
        let draft = builder.reading(Sequence(0), "bench/disabled", ContentType::TEXT, text);
        let sealed = draft.and_then(|draft| draft.seal(&self.key)).map_err(Failure::failed)?;
        let body = self.owner.send(&sealed).await?.body;
        let outcome = match self.owner.finish(body, STEP_TIME_MAX).await? {
            FinalOutcome::Outcome(status) => status.outcome.map(|outcome| outcome.code),
            FinalOutcome::Expired => None,
        };
        match outcome.as_deref() {
            Some("bad_key") => Ok(()),
            other => Err(Failure::failed(format!("body {body} of a disabled device: {other:?}"))),
        }
    }

    /// Enables the device, and waits until all its sessions are open again.
    pub(super) async fn enable(&mut self) -> Result<(), Failure> {
        self.post(DeviceOperation::Enable).await?;
        let sessions = self.sessions.iter_mut().map(|(_, events)| until_connected(events));
        try_join_all(sessions).await.map(drop)
    }

    async fn post(&self, operation: DeviceOperation) -> Result<BodyId, Failure> {
        let update = DeviceUpdate { device: self.address, grant: None, operation };
        let payload = Payload::DeviceUpdate(Box::new(update));
        let posted = self.owner.post_draft(|builder, next| builder.payload(next, payload.clone()));
        Ok(posted.await?.body)
    }
}

async fn until_connected(events: &mut EventLoop) -> Result<(), Failure> {
    let connected = async {
        while !matches!(events.poll().await, Ok(Event::Incoming(Packet::ConnAck(_)))) {
            sleep(10 * POLL_INTERVAL).await;
        }
    };
    within("a login", connected).await
}

/// Waits until `node` has executed a body of the owner.
async fn until_applied(node: &NodeClient, body: BodyId) -> Result<(), Failure> {
    let outcome = async {
        loop {
            // A node answers with an error until the body arrives.
            match node.settled(body).await.ok().and_then(|known| known.fate.outcome) {
                Some(outcome) => return outcome,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    };
    match within("an outcome", outcome).await? {
        outcome if outcome.is_applied() => Ok(()),
        outcome => Err(Failure::failed(format!("body {body} of the owner: {}", outcome.detail))),
    }
}

async fn within<T>(subject: &str, step: impl Future<Output = T>) -> Result<T, Failure> {
    timeout(STEP_TIME_MAX, step).await.map_err(|_| {
        Failure::failed(format!("waited {} s for {subject}", STEP_TIME_MAX.as_secs()))
            .next("run again with --dir DIR, and check the logs there")
    })
}
