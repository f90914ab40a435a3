//! Step follower: publishes the steps of agreements to their devices, and ends reports.
//!
//! Invariant: the event stream begins at a commit before the reads of the reported agreements, so
//! no end is missed.
//!
//! Left out on purpose: storage. Steps are sent like receipts, to connected devices only.

use std::{
    collections::{BTreeSet, HashMap},
    pin::pin,
    time::Duration,
};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use tokio::time::sleep;
use weft_client::host::{
    ClientError, NodeClient,
    agreements::{FinalStep, StepCursor},
};
use weft_core::{
    address::Address,
    agreement::{Action, Spec},
    digest::BodyId,
    epoch::PROTOCOL_AGREEMENTS,
    time::Time,
};

use super::ReportedStreams;
use crate::{
    device::{DeviceDirectory, DeviceName},
    receipt::Downlink,
};

/// Pause after a refused request, and between checks whether the network has agreements.
const PAUSE: Duration = Duration::from_secs(5);

/// Pause during an outage of the node. Steps before the first answer of the node are not published.
const OUTAGE_PAUSE: Duration = Duration::from_millis(200);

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
    let (mut cursor, mut audiences) = (None, HashMap::new());
    loop {
        let mut pause = PAUSE;
        if let Err(error) = follower.follow_once(&mut cursor, &mut audiences).await {
            tracing::debug!(%error, "no events of agreements");
            if error.is_transient() {
                pause = OUTAGE_PAUSE;
            } else {
                // The node has pruned the commits after the cursor, or has not reached them.
                cursor = None;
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
    async fn follow_once(
        &self,
        cursor: &mut Option<StepCursor>,
        audiences: &mut HashMap<BodyId, Audience>,
    ) -> Result<(), ClientError> {
        let network = self.node.network().await?;
        let newest = StepCursor::after_commit(network.last_commit.index);
        if network.config.protocol < PROTOCOL_AGREEMENTS {
            *cursor = Some(newest);
            return Ok(());
        }
        let after = *cursor.get_or_insert(newest);
        for report in self.reported.open_reports() {
            // A node that lags does not have the agreement yet.
            let was_stored = Time::from_millis(network.last_commit.time) >= report.since;
            let agreement = self.node.agreement(&report.agreement).await?;
            if agreement.map_or(was_stored, |agreement| agreement.has_ended()) {
                self.reported.handle_end(report.agreement);
            }
        }
        let mut events = pin!(self.node.agreement_events(None, after).await?);
        while let Some(event) = events.try_next().await? {
            if let Some(step) = event.step {
                self.handle_step(step, audiences).await?;
            }
            *cursor = Some(event.cursor);
        }
        Ok(())
    }

    async fn handle_step(
        &self,
        FinalStep { agreement, ends, step, mut json, .. }: FinalStep,
        audiences: &mut HashMap<BodyId, Audience>,
    ) -> Result<(), ClientError> {
        if ends {
            self.reported.handle_end(agreement);
        }
        let audience = match (audiences.remove(&agreement), &step.action) {
            (Some(cached), _) => cached,
            (None, Action::Propose { spec, .. }) => self.audience(spec),
            (None, _) => {
                let stored = self.node.agreement(&agreement).await?;
                stored.map(|stored| self.audience(&stored.spec)).unwrap_or_default()
            }
        };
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

    fn audience(&self, spec: &Spec) -> Audience {
        let own = spec.sources.iter().filter(|source| source.account == self.reported.account);
        let names = own.filter_map(|source| source.stream.as_str().split_once('/')?.0.parse().ok());
        Audience { by_stream: names.collect(), accounts: spec.accounts().into_iter().collect() }
    }
}
