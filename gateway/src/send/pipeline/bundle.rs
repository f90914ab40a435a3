//! Bundles: signs the public readings of many devices as one body, and delivers that body.
//!
//! Invariant: member `i` of a bundle is message `i` of its record in flight. The seed is random,
//! and leaves the gateway only within the whole body.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    sync::Arc,
    time::Instant,
};

use tokio::{sync::OwnedSemaphorePermit, task::spawn_blocking};
use weft_core::{
    time::Time,
    tx::{Bundle, BundleMember, Payload},
};

use super::{DeliveryPipeline, FAILURE_PAUSE, InFlightBody, seal::SealFailure};
use crate::queue::{Entry, Packing, ScheduledMember, member_of};

impl DeliveryPipeline {
    /// Seals a bundle, submits it, and follows it to its final outcome.
    pub(super) async fn deliver_bundle(
        self: Arc<Self>,
        members: Vec<ScheduledMember>,
        permit: OwnedSemaphorePermit,
        submitting: OwnedSemaphorePermit,
    ) {
        let devices = BTreeSet::from_iter(members.iter().map(|member| member.device.clone()));
        let pipeline = self.clone();
        let sealed = spawn_blocking(move || pipeline.seal_bundle(&members, permit)).await;
        let Ok(sealed) = sealed else { return };
        let mut not_before = Time::ZERO;
        let mut submitted = None;
        match sealed {
            Ok(Some(body)) => {
                let pending = self.outcomes.subscribe(body.id);
                let posted = self.submit(&body, Some(Instant::now())).await;
                submitted = posted.ok().map(|posted| (body, posted, pending));
            }
            Ok(None) => {}
            Err(error) => {
                tracing::error!(%error, "cannot seal a bundle; its messages stay queued");
                not_before = self.now() + FAILURE_PAUSE;
            }
        }
        drop(submitting);
        devices.iter().for_each(|device| self.release(device, not_before));
        if let Some((body, posted, pending)) = submitted {
            self.follow(body, posted, Some(pending)).await;
        }
    }

    /// Signs the messages, and marks them in flight. `None` if they must be scheduled again.
    fn seal_bundle(
        &self,
        scheduled: &[ScheduledMember],
        permit: OwnedSemaphorePermit,
    ) -> Result<Option<InFlightBody>, SealFailure> {
        let store = &self.sender.store;
        let mut entries = store.members(scheduled.iter().map(|one| (&one.device, one.id)))?;
        let arrivals = Vec::from_iter(scheduled.iter().map(|one| (one.id, one.received)));
        self.sender.date(&mut entries, &arrivals);
        if self.exclude_reported(&entries) {
            return Ok(None);
        }
        let members = entries.iter().map(member_of).collect::<Option<Vec<_>>>();
        let members = members.ok_or_else(|| SealFailure::of("a message is no public reading"))?;
        let mut shares = BTreeMap::<_, u64>::new();
        for (entry, member) in entries.iter().zip(&members) {
            *shares.entry(entry.device.clone()).or_default() += member.encoded_bytes() as u64;
        }
        let (bundle, time) = payload(members)?;
        let body = self.sign_messages(bundle, time, entries, Some(permit))?;
        let mut writes = store.write_batch();
        writes.mark_in_flight(body.id, &body.outgoing);
        let tries = self.tries(&body);
        let total = shares.values().sum();
        for (device, bytes) in &shares {
            self.charge(device, tries.saturating_mul(*bytes).div_ceil(total), &mut writes)?;
        }
        writes.commit(body.outgoing.sequence)?;
        self.backlog().remove(&body.outgoing.entries);
        Ok(Some(body))
    }

    /// Keeps messages out of bundles whose report began after their arrival. Returns whether
    /// `entries` has such a message.
    fn exclude_reported(&self, entries: &[Entry]) -> bool {
        let now = self.sender.clock.date(self.now());
        let has_report = |entries| self.sender.reported.first_in(entries, now).is_some();
        if !has_report(entries) {
            return false;
        }
        for entry in entries.iter().filter(|entry| has_report(slice::from_ref(entry))) {
            let mut backlog = self.backlog();
            backlog.remove(slice::from_ref(entry));
            backlog.add(entry, Packing::Single);
        }
        true
    }
}

/// Returns the payload of `members`, with the time of its body. One reading needs no bundle.
fn payload(members: Vec<BundleMember>) -> Result<(Payload, Time), SealFailure> {
    if let [BundleMember { time, data }] = members.as_slice() {
        return Ok((Payload::Data(data.clone()), *time));
    }
    let newest = members.iter().map(|member| member.time).max().unwrap_or(Time::ZERO);
    let mut seed = [0; Bundle::SEED_BYTES];
    aws_lc_rs::rand::fill(&mut seed).map_err(|_| SealFailure::of("no random source"))?;
    Ok((Payload::Bundle(Bundle::new(seed, members).map_err(SealFailure::of)?), newest))
}
