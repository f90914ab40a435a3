//! Agreed periods: lets a derived reading leave only if its agreement can count it.
//!
//! Invariant: the periods are read after the batch was scheduled. So an arrival during an outage
//! hides the readings that waited behind it.

use std::collections::BTreeMap;

use tokio::time::sleep;
use weft_client::host::ClientError;
use weft_core::{agreement::Agreement, digest::BodyId, time::Time};
use weft_templates::Period;

use super::{DeliveryPipeline, InFlightBody, PAUSE_MIN};
use crate::{
    device::DeviceName,
    lock::lock,
    queue::{Content, Entry, StoreError},
};

/// The agreements that receive derived streams of one device.
pub(super) struct Periods {
    stages: BTreeMap<BodyId, Stage>,
    /// The stages and the reports have each start and each loading before this ledger time.
    known_until: Time,
}

/// An agreement as the node shows it.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Running(Period),
    /// The period has not begun, or the agreement has ended.
    Idle,
    /// The node needs a reader token, so the operator decides with `weft device report`.
    Hidden,
}

/// The next step for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Send,
    /// The node may yet show a start before the reading.
    Wait,
    /// The reading is derived, and no agreement counts it. Its message is not affected.
    Discard,
}

impl DeliveryPipeline {
    /// Reads the agreements of `device`, and waits for the node during an outage.
    pub(super) async fn read_periods(&self, device: &DeviceName) -> Periods {
        let known_until = *lock(&self.starts_known_until);
        let mut stages = BTreeMap::new();
        for id in self.sender.reported.agreements_of(device) {
            let stage = loop {
                match self.sender.node.agreement(&id).await {
                    Ok(agreement) => break Some(agreement.as_ref().map_or(Stage::Idle, Stage::of)),
                    Err(error) if error.is_transient() => sleep(PAUSE_MIN).await,
                    Err(error) => break is_denied(&error).then_some(Stage::Hidden),
                }
            };
            stages.extend(stage.map(|stage| (id, stage)));
        }
        Periods { stages, known_until }
    }

    /// Waits until the gateway knows all starts up to the newest commit, and notes its time.
    pub(super) async fn learn_starts(&self) {
        let Ok(network) = self.sender.node.network().await else { return };
        if self.sender.reported.await_derived(network.last_commit.index).await {
            let mut known = lock(&self.starts_known_until);
            *known = Time::from_millis(network.last_commit.time).max(*known);
        }
    }

    /// Decides about a dated message.
    pub(super) fn check_period(
        &self,
        entry: &Entry,
        periods: &Periods,
    ) -> Result<Verdict, StoreError> {
        let (Content::Reading { stream, time, .. }, true) =
            (&entry.content, self.sender.store.is_derived(entry)?)
        else {
            return Ok(Verdict::Send);
        };
        let earliest = self.sender.clock.date(entry.received).min(*time);
        let agreement = self.sender.reported.agreement_at(stream, earliest);
        Ok(match agreement.map_or(Some(&Stage::Idle), |id| periods.stages.get(&id)) {
            Some(Stage::Hidden) => Verdict::Send,
            Some(Stage::Running(period)) if period.contains(time.as_millis()) => Verdict::Send,
            Some(Stage::Running(_)) => Verdict::Discard,
            // A further agreement can take over the name of the stream.
            Some(Stage::Idle) if earliest < periods.known_until => Verdict::Discard,
            Some(Stage::Idle) | None => Verdict::Wait,
        })
    }

    /// Removes the messages that may not leave from `entries`, and deletes those that never will.
    /// Returns whether one waits.
    pub(super) fn withhold(
        &self,
        entries: &mut Vec<Entry>,
        periods: &Periods,
    ) -> Result<bool, StoreError> {
        let mut discarded = Vec::new();
        let mut has_waiting = false;
        for entry in std::mem::take(entries) {
            match self.check_period(&entry, periods)? {
                Verdict::Send => entries.push(entry),
                Verdict::Wait => has_waiting = true,
                Verdict::Discard => discarded.push(entry),
            }
        }
        if !discarded.is_empty() {
            let mut writes = self.sender.store.write_batch();
            writes.remove_messages(&discarded);
            writes.commit(None)?;
            self.backlog().remove(&discarded);
        }
        Ok(has_waiting)
    }

    /// Waits until each agreement that started up to `commit` has its readings from `body`. Only
    /// the owner of a claimed device can start a report from afar.
    pub(super) async fn await_reports(&self, body: &InFlightBody, commit: u64) {
        let is_claimed = |one: &Entry| self.sender.ingest.devices.address_of(&one.device).is_some();
        let is_plain = body.outgoing.sequence.is_some() && !body.is_report();
        if is_plain && body.outgoing.entries.iter().any(is_claimed) {
            self.sender.reported.await_derived(commit).await;
        }
    }
}

impl Stage {
    fn of(agreement: &Agreement) -> Self {
        let Agreement { spec, state, start, .. } = agreement;
        let start = start.filter(|_| !agreement.has_ended()).map(Time::as_millis);
        let period = Period::of(spec.module.as_bytes(), &spec.terms, state, start);
        period.from.map_or(Self::Idle, |_| Self::Running(period))
    }
}

/// Whether the node itself has refused the request for lack of a token.
fn is_denied(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| matches!(problem.status, 401 | 403))
}
