//! Step follower: publishes the steps of agreements to devices, and starts and ends reports.
//!
//! Left out on purpose: storage. Steps are sent like receipts, to connected devices only.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::try_join_all;
use weft_api::{
    ClientError, NodeClient,
    agreements::{FinalStep, StepCursor, StepEvent},
    codes,
};
use weft_core::{
    address::{Address, NetworkKind},
    agreement::{Action, Agreement, Event, Spec},
    digest::BodyId,
    time::Time,
};
use weft_registry::DeviceName;

use super::{
    ActiveReport, ReportedStreams,
    consent::{Owners, device_name},
};
use crate::{
    device::DeviceDirectory,
    follow::{Interruption, LedgerFollower, follow_until},
    receipt::Downlink,
};

/// Pause after a refused request, and between checks whether the network has agreements.
const PAUSE: Duration = Duration::from_secs(5);

/// Pause during an outage of the node. Steps before the first answer of the node are not published.
const OUTAGE_PAUSE: Duration = Duration::from_millis(200);

/// The followed commit at a node that has no agreements, or hides them. Nothing waits for a start.
const NO_AGREEMENTS: Option<u64> = Some(u64::MAX);

/// Agreements whose devices are looked up at the same time.
const CONCURRENT_MAX: usize = 16;

/// Agreements whose audience is cached. A full cache is emptied.
const CACHED_MAX: usize = 16_384;

/// Follows the steps of all agreements until the future is dropped.
pub(crate) async fn follow(
    node: &NodeClient,
    reported: &ReportedStreams,
    devices: &DeviceDirectory,
    downlink: &dyn Downlink,
) {
    let mut follower = StepFollower {
        node,
        reported,
        devices,
        downlink,
        kind: NetworkKind::Test,
        cursor: None,
        read_commit: 0,
        audiences: HashMap::new(),
    };
    loop {
        // The claims decide who can consent to a report.
        let claims = devices.claims();
        follow_until(&mut follower, node, devices.claims_other_than(&claims)).await;
    }
}

struct StepFollower<'a> {
    node: &'a NodeClient,
    reported: &'a ReportedStreams,
    devices: &'a DeviceDirectory,
    downlink: &'a dyn Downlink,
    /// Set by each read of all agreements, before its first use.
    kind: NetworkKind,
    /// The place after the last handled step. It outlasts an outage, so devices miss no step.
    cursor: Option<StepCursor>,
    /// A commit that the last read of all agreements includes.
    read_commit: u64,
    audiences: HashMap<BodyId, Audience>,
}

/// The devices that an agreement names.
#[derive(Default)]
struct Audience {
    /// Devices with a stream of this gateway among the sources.
    by_stream: Vec<DeviceName>,
    /// All accounts of the agreement, which can be those of claimed devices.
    accounts: Vec<Address>,
}

impl LedgerFollower<StepEvent> for StepFollower<'_> {
    type Error = ClientError;

    async fn read_all(&mut self) -> Result<Option<StepCursor>, ClientError> {
        let network = self.node.network().await?;
        let newest = StepCursor::after_commit(network.last_commit.index);
        if !network.config.rules().agreements {
            self.cursor = Some(newest);
            self.reported.followed.send_replace(NO_AGREEMENTS);
            return Ok(None);
        }
        self.cursor.get_or_insert(newest);
        self.kind = self.node.kind().await?;
        self.read_agreements(Time::from_millis(network.last_commit.time)).await?;
        self.read_commit = newest.commit;
        self.reported.followed.send_replace(Some(newest.commit));
        self.audiences.clear();
        Ok(self.cursor)
    }

    async fn update(&mut self, events: Vec<StepEvent>) -> Result<(), ClientError> {
        for event in events {
            if let Some(step) = event.step {
                self.handle_step(step).await?;
            }
            self.cursor = Some(event.cursor);
            self.reported.followed.send_replace(Some(event.cursor.commit.max(self.read_commit)));
        }
        Ok(())
    }

    fn handle_interruption(&mut self, cause: Interruption<ClientError>) -> Duration {
        let (Interruption::Follower(error) | Interruption::Stream(error)) = cause else {
            return PAUSE;
        };
        if error.is_transient() {
            return OUTAGE_PAUSE;
        }
        // The node has pruned the commits after the cursor, or has not reached them.
        self.cursor = None;
        let is_refusal = error.problem().is_some_and(|problem| problem.status < 500);
        if is_refusal && !error.has_code(codes::PRUNED) {
            self.reported.followed.send_replace(NO_AGREEMENTS);
        }
        PAUSE
    }
}

impl<'a> StepFollower<'a> {
    const fn owners(&self) -> Owners<'a> {
        let account = self.reported.account;
        Owners { node: self.node, kind: self.kind, devices: self.devices, account }
    }

    /// Compares the reports with the state of the ledger at `now`.
    async fn read_agreements(&self, now: Time) -> Result<(), ClientError> {
        let owners = &self.owners();
        let open = self.reported.open_reports();
        // Devices need no reader token, so this part works at each node.
        for (stream, report) in &open {
            if owners.is_sold(stream, report.since).await? {
                self.reported.stop(report.agreement, Some(stream)).await;
            }
        }
        let mut running = self.node.agreements_of(&owners.account).await?;
        running.retain(|agreement| !agreement.has_ended());
        running.sort_by_key(|agreement| agreement.start);
        let ids = BTreeSet::from_iter(running.iter().map(|agreement| agreement.id));
        // A node that lags does not have the agreement yet.
        for (_, report) in
            open.iter().filter(|(_, one)| now >= one.since && !ids.contains(&one.agreement))
        {
            self.reported.stop(report.agreement, None).await;
        }
        running.iter().for_each(|agreement| self.reported.extend(agreement));
        let mut consented = Vec::new();
        for some in running.chunks(CONCURRENT_MAX) {
            let lookups = Vec::from_iter(some.iter().map(|one| accepted_reports(one, owners)));
            consented.extend(try_join_all(lookups).await?.into_iter().flatten());
        }
        self.reported.accept(consented, now).await;
        Ok(())
    }

    async fn handle_step(&mut self, step: FinalStep) -> Result<(), ClientError> {
        let FinalStep { agreement, ends, step, mut json, .. } = step;
        let owners = &self.owners();
        if ends {
            self.reported.stop(agreement, None).await;
        }
        if matches!(step.action, Action::Halt { .. })
            && self.reported.open_reports().iter().any(|(_, one)| one.agreement == agreement)
            && let Some(extended) = self.node.agreement(&agreement).await?
        {
            self.reported.extend(&extended);
        }
        let audience = match (self.audiences.remove(&agreement), &step.action) {
            (Some(cached), _) => cached,
            (None, Action::Propose { spec, .. }) => audience(spec, owners).await?,
            (None, _) => match self.node.agreement(&agreement).await? {
                Some(stored) => audience(&stored.spec, owners).await?,
                None => Audience::default(),
            },
        };
        if matches!(step.action, Action::Run { event: Event::Start, .. })
            && audience.accounts.contains(&owners.account)
            && let Some(started) = self.node.agreement(&agreement).await?
        {
            self.reported.accept(accepted_reports(&started, owners).await?, Time::ZERO).await;
        }
        let claimed = audience.accounts.iter().filter_map(|address| self.devices.name_of(address));
        let mut devices = BTreeSet::from_iter(claimed.chain(audience.by_stream.iter().cloned()));
        devices.retain(|device| self.downlink.has_subscriber(device));
        if !devices.is_empty()
            && let Some(fields) = json.as_object_mut()
        {
            // Small devices cannot receive the encoded step, which has up to 40 KiB.
            fields.remove("bytes");
            let payload = Bytes::from(json.to_string());
            for device in &devices {
                let topic = format!("dn/{device}/agree/{agreement}");
                self.downlink.publish(device, &topic, payload.clone());
            }
        }
        if self.audiences.len() >= CACHED_MAX {
            self.audiences.clear();
        }
        if !ends {
            self.audiences.insert(agreement, audience);
        }
        Ok(())
    }
}

async fn audience(spec: &Spec, owners: &Owners<'_>) -> Result<Audience, ClientError> {
    let streams = owners.own_streams(spec).await?;
    Ok(Audience {
        by_stream: streams.iter().filter_map(|stream| device_name(stream)).collect(),
        accounts: spec.accounts().into_iter().collect(),
    })
}

/// The reports to which the owners of the devices have agreed, if `agreement` is active.
async fn accepted_reports(
    agreement: &Agreement,
    owners: &Owners<'_>,
) -> Result<Vec<(String, ActiveReport)>, ClientError> {
    let Some(start) = agreement.start.filter(|_| !agreement.has_ended()) else {
        return Ok(Vec::new());
    };
    let report = ActiveReport::new(agreement.id, start, agreement.end_in_force());
    let streams = owners.consented(&agreement.spec, start).await?;
    Ok(streams.into_iter().map(|stream| (stream, report)).collect())
}
