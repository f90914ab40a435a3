//! Sealing: turns the messages of a batch into signed bodies, and marks them in flight with one
//! write.
//!
//! Invariant: a body and its sequence are stored durably before the body is submitted.

use std::{
    fmt::Display,
    sync::{Arc, atomic::Ordering},
};

use tokio::{runtime::Handle, sync::OwnedSemaphorePermit};
use weft_core::{
    codec::{Decode as _, Encode as _},
    pow::required_bits,
    replay::SequenceRestart,
    time::Time,
    tx::{Data, Payload, SealedBody, StreamName},
    units::Sequence,
};

use super::{
    DAY_MS, DeliveryPipeline, InFlightBody,
    periods::{Periods, Verdict},
};
use crate::{
    agreements::ActiveReport,
    device::DeviceName,
    lock::lock,
    private::chunk_stream,
    queue::{
        BodyContent, Entry, NextBody, NextChunk, Outgoing, ScheduledBatch, StoreError, WriteBatch,
    },
};

/// Waiting messages of a device among which a report takes the earliest readings. A longer backlog
/// is sorted in parts.
const SORTED_MAX: usize = 4_096;

/// The candidates for one body, and the agreement that receives them.
type Group = (Vec<Entry>, Option<ActiveReport>);

/// Error of a batch that was not sealed. Its messages stay queued.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct SealFailure(String);

impl SealFailure {
    pub(super) fn of(cause: impl Display) -> Self {
        Self(cause.to_string())
    }
}

impl From<StoreError> for SealFailure {
    fn from(error: StoreError) -> Self {
        Self(error.to_string())
    }
}

impl DeliveryPipeline {
    /// Seals the bodies of a batch in message order, while there are free permits. `permit` is the
    /// permit of the first. After a failure, the bodies sealed before are still returned. Also
    /// returns whether a derived reading waits for the start of its period.
    pub(super) fn seal_batch(
        &self,
        batch: &ScheduledBatch,
        periods: &Periods,
        permit: OwnedSemaphorePermit,
    ) -> Result<(Vec<InFlightBody>, bool), SealFailure> {
        let store = &self.sender.store;
        let messages: Vec<_> = batch.messages.iter().map(|(id, _)| *id).collect();
        let mut entries = store.entries(&batch.device, &messages)?;
        self.sender.date(&mut entries, &batch.messages);
        let has_waiting = self.withhold(&mut entries, periods)?;
        let groups = self.group(entries, batch, periods)?;
        let mut bodies = Vec::with_capacity(groups.len());
        let mut first = Some(permit);
        for (entries, report) in groups {
            let permit = first.take().or_else(|| self.outgoing.clone().try_acquire_owned().ok());
            let Some(permit) = permit else { break };
            match self.seal_body(entries, report, permit) {
                Ok(body) => bodies.extend(body),
                Err(failed) if bodies.is_empty() => return Err(failed),
                Err(_) => break,
            }
        }
        if bodies.is_empty() {
            return Ok((bodies, has_waiting));
        }
        let mut writes = store.write_batch();
        bodies.iter().for_each(|body| writes.mark_in_flight(body.id, &body.outgoing));
        bodies.iter().for_each(|body| count_chunk(body, &mut writes));
        let tries = bodies.iter().map(|body| self.tries(body)).fold(0, u64::saturating_add);
        self.charge(&batch.device, tries, &mut writes)?;
        writes.commit(bodies.iter().filter_map(|body| body.outgoing.sequence).max())?;
        let mut backlog = self.backlog();
        bodies.iter().for_each(|body| backlog.remove(&body.outgoing.entries));
        drop(backlog);
        Ok((bodies, has_waiting))
    }

    /// Returns the candidates for each body. A body for an agreement is the last one, and takes all
    /// waiting readings of its stream: one reading per commit could not keep up with a sensor.
    fn group(
        &self,
        mut entries: Vec<Entry>,
        batch: &ScheduledBatch,
        periods: &Periods,
    ) -> Result<Vec<Group>, StoreError> {
        let now = self.sender.clock.date(self.now());
        let reported = self.sender.reported.first_in(&entries, now);
        let last = match reported.filter(|(index, _)| !batch.is_batched || *index == 0) {
            Some((index, report)) => {
                let backlog = self.with_backlog(entries.split_off(index), batch, periods)?;
                Some((report.select(backlog), Some(report)))
            }
            None => None,
        };
        if batch.is_batched {
            return Ok(vec![last.unwrap_or((entries, None))]);
        }
        Ok(entries.into_iter().map(|entry| (vec![entry], None)).chain(last).collect())
    }

    /// Returns the waiting readings of the stream with which `entries`, the end of `batch`, begin.
    fn with_backlog(
        &self,
        mut entries: Vec<Entry>,
        batch: &ScheduledBatch,
        periods: &Periods,
    ) -> Result<Vec<Entry>, StoreError> {
        let later = self.backlog().waiting_after(batch, SORTED_MAX);
        let messages = Vec::from_iter(later.iter().map(|(id, _)| *id));
        entries.extend(self.sender.store.entries(&batch.device, &messages)?);
        let mut entries = ActiveReport::candidates(entries);
        let dated =
            entries.partition_point(|entry| messages.first().is_none_or(|id| entry.id < *id));
        let mut added = entries.split_off(dated);
        self.sender.date(&mut added, &later);
        for entry in added {
            if self.check_period(&entry, periods)? == Verdict::Send {
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Seals the next body of `entries`, unless the device sealed it. `None` if `entries` is empty.
    fn seal_body(
        &self,
        entries: Vec<Entry>,
        report: Option<ActiveReport>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Option<InFlightBody>, SealFailure> {
        let now = self.sender.clock.date(self.now());
        let next = self.sender.chunks.next_body(&self.sender.store, entries, now);
        match next.map_err(SealFailure)? {
            None => Ok(None),
            Some(NextBody::Sealed(bytes, entry)) => {
                let sealed = SealedBody::from_bytes(&bytes).map_err(SealFailure::of)?;
                let outgoing = Outgoing { sequence: None, sealed: bytes, entries: vec![entry] };
                Ok(Some(self.in_flight(sealed, outgoing, Some(permit))))
            }
            Some(NextBody::Reading(
                BodyContent { stream, content_type, time, bytes },
                mut entries,
            )) => {
                let stream = StreamName::parse(&stream).map_err(SealFailure::of)?;
                // A report has the order of its times, and the store needs that of the messages.
                entries.sort_by_key(|entry| entry.id);
                let data = Data { stream, content_type, bytes: bytes.into() };
                let payload = match report {
                    Some(report) => report.payload(data, &entries),
                    None => Payload::Data(data),
                };
                self.sign_messages(payload, time, entries, Some(permit)).map(Some)
            }
        }
    }

    /// Signs the payload of `entries` with its time, under the next sequence. Blocks.
    pub(super) fn sign_messages(
        &self,
        payload: Payload,
        time: Time,
        entries: Vec<Entry>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<InFlightBody, SealFailure> {
        let sequence = self.take_sequence();
        let sealed = self.sign(sequence, payload, time)?;
        let outgoing = Outgoing { sequence: Some(sequence), sealed: sealed.to_bytes(), entries };
        Ok(self.in_flight(sealed, outgoing, permit))
    }

    pub(super) fn take_sequence(&self) -> Sequence {
        Sequence(self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Signs a body of the gateway. Blocks.
    pub(super) fn sign(
        &self,
        sequence: Sequence,
        payload: Payload,
        time: Time,
    ) -> Result<SealedBody, SealFailure> {
        let mut draft = self.builder.payload(sequence, payload).map_err(SealFailure::of)?;
        // A reading can be older than a restart of the sequences. A recent beacon shows that its
        // body is newer.
        if sequence >= SequenceRestart::FLOOR_MIN {
            Handle::current().block_on(self.refresh_tips());
            draft = draft.beacon(*lock(&self.beacon));
        }
        draft.time(time).seal(&*self.sender.key).map_err(SealFailure::of)
    }

    fn in_flight(
        &self,
        sealed: SealedBody,
        outgoing: Outgoing,
        permit: Option<OwnedSemaphorePermit>,
    ) -> InFlightBody {
        InFlightBody {
            id: sealed.body.id(),
            sealed,
            outgoing: Arc::new(outgoing),
            _permit: permit,
            _flight: self.begin_flight(),
        }
    }

    /// Returns the expected proof of work of a body, in tries.
    pub(super) fn tries(&self, InFlightBody { sealed, .. }: &InFlightBody) -> u64 {
        let work_bits = self.work_bits.load(Ordering::Relaxed);
        let content = sealed.body.payload.content_bytes();
        let bits = required_bits(work_bits, content, sealed.body.sequence.registers());
        1_u64.checked_shl(bits.into()).unwrap_or(u64::MAX)
    }

    /// Adds `tries` of proof of work to the usage of a device.
    pub(super) fn charge(
        &self,
        device: &DeviceName,
        tries: u64,
        writes: &mut WriteBatch<'_>,
    ) -> Result<(), StoreError> {
        let day = self.now().as_millis() / DAY_MS;
        let done = self.sender.store.work(device, day)?;
        writes.set_work(device, day, done.saturating_add(tries));
        Ok(())
    }
}

/// Notes the chunk of `body` in the queue, which reveals a private store from an older copy.
fn count_chunk(body: &InFlightBody, writes: &mut WriteBatch<'_>) {
    if let Some(stream) = body.outgoing.entries.first().and_then(chunk_stream)
        && let Some(batch) = body.sealed.body.payload.reading().and_then(|data| data.sealed_batch())
    {
        let next =
            NextChunk { sequence: batch.chunk.saturating_add(1), device: Some(stream.device) };
        writes.set_next_chunk(&stream.name, next);
    }
}
