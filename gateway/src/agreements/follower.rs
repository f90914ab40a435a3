//! Step follower: publishes the steps of agreements to devices, and starts and ends reports.
//!
//! Invariant: the event stream begins at a commit before the reads of the reported agreements, so
//! no start and no end is missed.
//!
//! Left out on purpose: storage. Steps are sent like receipts, to connected devices only.

use std::{
    collections::{BTreeSet, HashMap},
    pin::pin,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{TryStreamExt as _, future::try_join_all};
use tokio::time::sleep;
use weft_client::host::{
    ClientError, NodeClient,
    agreements::{FinalStep, StepCursor},
    codes,
};
use weft_core::{
    address::Address,
    agreement::{Action, Agreement, Event, Spec},
    digest::BodyId,
    epoch::PROTOCOL_AGREEMENTS,
    time::Time,
};

use super::{
    ActiveReport, ReportedStreams,
    consent::{Owners, device_name},
};
use crate::{
    device::{DeviceDirectory, DeviceName},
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
    let follower = StepFollower { node, reported, devices, downlink };
    let mut cursor = None;
    loop {
        let mut pause = PAUSE;
        let claims = devices.claims();
        let followed = tokio::select! {
            followed = follower.follow_once(&mut cursor) => followed,
            _ = devices.claims_other_than(&claims) => continue,
        };
        if let Err(error) = followed {
            tracing::debug!(%error, "no events of agreements");
            if error.is_transient() {
                pause = OUTAGE_PAUSE;
            } else {
                // The node has pruned the commits after the cursor, or has not reached them.
                cursor = None;
                let is_refusal = error.problem().is_some_and(|problem| problem.status < 500);
                if is_refusal && !error.has_code(codes::PRUNED) {
                    reported.followed.send_replace(NO_AGREEMENTS);
                }
            }
        }
        sleep(pause).await;
    }
}

struct StepFollower<'a> {
    node: &'a NodeClient,
    reported: &'a ReportedStreams,
    devices: &'a DeviceDirectory,
    downlink: &'a dyn Downlink,
}

/// The devices that an agreement names.
#[derive(Default)]
struct Audience {
    /// Devices with a stream of this gateway among the sources.
    by_stream: Vec<DeviceName>,
    /// All accounts of the agreement, which can be those of claimed devices.
    accounts: Vec<Address>,
}

impl StepFollower<'_> {
    async fn follow_once(&self, cursor: &mut Option<StepCursor>) -> Result<(), ClientError> {
        let network = self.node.network().await?;
        let newest = StepCursor::after_commit(network.last_commit.index);
        if network.config.protocol < PROTOCOL_AGREEMENTS {
            *cursor = Some(newest);
            self.reported.followed.send_replace(NO_AGREEMENTS);
            return Ok(());
        }
        let after = *cursor.get_or_insert(newest);
        let kind = self.node.tips().await?.kind;
        let account = self.reported.account;
        let owners = Owners { node: self.node, kind, devices: self.devices, account };
        self.read_agreements(&owners, Time::from_millis(network.last_commit.time)).await?;
        self.reported.followed.send_replace(Some(newest.commit));
        let mut audiences = HashMap::new();
        let mut events = pin!(self.node.agreement_events(None, after).await?);
        while let Some(event) = events.try_next().await? {
            if let Some(step) = event.step {
                self.handle_step(step, &owners, &mut audiences).await?;
            }
            *cursor = Some(event.cursor);
            self.reported.followed.send_replace(Some(event.cursor.commit.max(newest.commit)));
        }
        Ok(())
    }

    /// Compares the reports with the state of the ledger at `now`.
    async fn read_agreements(&self, owners: &Owners<'_>, now: Time) -> Result<(), ClientError> {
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

    async fn handle_step(
        &self,
        FinalStep { agreement, ends, step, mut json, .. }: FinalStep,
        owners: &Owners<'_>,
        audiences: &mut HashMap<BodyId, Audience>,
    ) -> Result<(), ClientError> {
        if ends {
            self.reported.stop(agreement, None).await;
        }
        if matches!(step.action, Action::Halt { .. })
            && self.reported.open_reports().iter().any(|(_, one)| one.agreement == agreement)
            && let Some(extended) = self.node.agreement(&agreement).await?
        {
            self.reported.extend(&extended);
        }
        let audience = match (audiences.remove(&agreement), &step.action) {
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
        if let Some(fields) = json.as_object_mut().filter(|_| !devices.is_empty()) {
            // Small devices cannot receive the encoded step, which has up to 40 KiB.
            fields.remove("bytes");
            let payload = Bytes::from(json.to_string());
            for device in &devices {
                let topic = format!("dn/{device}/agree/{agreement}");
                self.downlink.publish(device, &topic, payload.clone());
            }
        }
        if audiences.len() >= CACHED_MAX {
            audiences.clear();
        }
        if !ends {
            audiences.insert(agreement, audience);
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
