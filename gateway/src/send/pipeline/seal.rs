//! Sealing: turns queued messages into signed bodies, and marks them in flight with one write.
//!
//! A body has the readings of one device, a bundle of many devices, or a report for an agreement.
//!
//! Invariants: a body and its sequence are stored durably before the body is submitted. A derived
//! reading leaves only if its agreement can count it.

use std::{
    collections::BTreeMap,
    fmt::Display,
    slice,
    sync::{Arc, atomic::Ordering},
};

use tokio::{runtime::Handle, sync::OwnedSemaphorePermit, task::spawn_blocking, time::sleep};
use weft_core::{
    agreement::{Agreement, FUEL_MAX},
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    pow::required_bits,
    replay::SequenceRestart,
    time::Time,
    tx::{AgreementCall, Bundle, BundleMember, CallInput, Data, Payload, SealedBody, StreamName},
    units::Sequence,
};
use weft_registry::DeviceName;
use weft_templates::{Period, SourceRules, Template};

use super::{DeliveryPipeline, InFlightBody, PAUSE_MIN};
use crate::{
    agreements::{ActiveReport, GapTerms, WaitingReading},
    queue::{
        BodyContent, Content, Entry, NextBody, NextChunk, Outgoing, Packing, ScheduledBatch,
        ScheduledMember, StoreError, WriteBatch, member_of,
    },
};

/// Waiting messages of a device among which a report takes the earliest readings. A longer backlog
/// is sorted in parts.
const SORTED_MAX: usize = 4_096;

const DAY_MS: u64 = 86_400_000;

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

/// The agreements that receive streams of one device.
pub(super) struct Periods {
    stages: BTreeMap<BodyId, Stage>,
    /// The stages and the reports have each start and each loading before this ledger time.
    known_until: Time,
}

/// An agreement as the node shows it.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Running {
        period: Period,
        /// `None` if the module takes readings in any order.
        gaps: Option<GapTerms>,
        limits: Option<ValueLimits>,
    },
    /// The period has not begun, or the agreement has ended.
    Idle,
    /// The node needs a reader token, so the operator decides with `weft device report`.
    Hidden,
}

/// The limits of a template for its readings, in thousandths.
#[derive(Clone, Copy, Debug)]
struct ValueLimits {
    rules: SourceRules,
    min: Option<i64>,
    max: Option<i64>,
}

/// The next step for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Send,
    /// The node may yet show a start before the reading.
    Wait,
    /// The reading is derived, and no agreement counts it. Its message is not affected.
    Discard,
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
        for body in &bodies {
            writes.mark_in_flight(body.id, &body.outgoing);
            count_chunks(body, &mut writes);
            store.flag_readings(&body.outgoing.entries, &mut writes)?;
        }
        let charged = bodies.iter().filter(|body| !is_history(&body.outgoing.entries));
        let tries = charged.map(|body| self.tries(body)).fold(0, u64::saturating_add);
        self.charge(&batch.device, tries, &mut writes);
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
                let released = self.delay_after_gap(backlog, &report, periods);
                Some((report.select(released), Some(report)))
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
        let others = self.backlog().waiting_beside(batch, SORTED_MAX);
        let messages = Vec::from_iter(others.iter().map(|(id, _)| *id));
        entries.extend(self.sender.store.entries(&batch.device, &messages)?);
        let mut entries = ActiveReport::candidates(entries);
        let dated = entries.partition_point(|entry| messages.binary_search(&entry.id).is_err());
        let mut added = entries.split_off(dated);
        self.sender.date(&mut added, &others);
        for entry in added {
            if self.check_period(&entry, periods)? == Verdict::Send {
                entries.push(entry);
            }
        }
        entries.sort_by_key(|entry| entry.id);
        Ok(entries)
    }

    /// Holds those readings of one stream that wait for a backlog, and returns the others.
    fn delay_after_gap(
        &self,
        mut entries: Vec<Entry>,
        report: &ActiveReport,
        periods: &Periods,
    ) -> Vec<Entry> {
        let (terms, limits) = match periods.stages.get(&report.agreement) {
            Some(Stage::Running { gaps: Some(terms), limits, .. }) => (*terms, *limits),
            Some(Stage::Hidden) | None => (GapTerms::default(), None),
            Some(Stage::Running { gaps: None, .. } | Stage::Idle) => return entries,
        };
        let Some(Entry { device, content: Content::Reading { stream, .. }, .. }) = entries.first()
        else {
            return entries;
        };
        let input = self.sender.ingest.devices.input(device);
        let has_time_field = input.is_some_and(|input| input.time_field.is_some());
        let clock = &self.sender.clock;
        let reading = |entry: &Entry| {
            let arrived = clock.date(entry.received);
            let measured =
                if let Content::Reading { time, .. } = entry.content { time } else { arrived };
            let is_outside_limits = limits.is_some_and(|limits| limits.exclude(&entry.content));
            let has_clock = has_time_field || measured != arrived;
            WaitingReading { measured, arrived, has_clock, is_outside_limits }
        };
        let waiting = Vec::from_iter(entries.iter().map(reading));
        let now = clock.date(self.now());
        let delay = self.sorter.lock().release(stream, report, terms, waiting, now);
        if let Some(delay) = delay
            && entries.len() < SORTED_MAX
        {
            let held =
                Vec::from_iter(entries.extract_if(.., |it| reading(it).measured >= delay.from));
            self.backlog().delay(&held, self.now() + delay.until.since(now));
        }
        // The body may lack the fuel for some of the released readings.
        self.backlog().delay(&entries, Time::ZERO);
        entries
    }

    /// Seals the next body of `entries`, unless the device sealed it. `None` if `entries` is empty.
    fn seal_body(
        &self,
        entries: Vec<Entry>,
        report: Option<ActiveReport>,
        permit: OwnedSemaphorePermit,
    ) -> Result<Option<InFlightBody>, SealFailure> {
        let now = self.sender.clock.date(self.now());
        let entries = self.with_signed_rest(entries)?;
        let next = self.sender.chunks.next_body(&self.sender.store, entries, now);
        match next.map_err(SealFailure)? {
            None => Ok(None),
            Some(NextBody::Sealed(bytes, entry)) => {
                let sealed = SealedBody::from_bytes(&bytes).map_err(SealFailure::of)?;
                let outgoing = Outgoing { sequence: None, sealed: bytes, entries: vec![entry] };
                Ok(Some(self.in_flight(sealed, Arc::new(outgoing), Some(permit))))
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

    /// Adds the further readings of the signed message with which `entries` begin, because one
    /// chunk takes all of them.
    fn with_signed_rest(&self, mut entries: Vec<Entry>) -> Result<Vec<Entry>, StoreError> {
        let store = &self.sender.store;
        if let Some((first, newest)) = entries.first().zip(entries.last())
            && let Some(last) = store.message_end(first.id).filter(|last| *last > newest.id)
        {
            let rest = store.snapshot_of(&first.device, &(newest.id.0 + 1..last.0 + 1));
            let mut rest = rest.collect::<Result<Vec<_>, _>>()?;
            self.sender.date(&mut rest, &[]);
            entries.append(&mut rest);
        }
        Ok(entries)
    }

    /// Signs the payload of `entries` with its time, under the next sequence. Blocks.
    fn sign_messages(
        &self,
        payload: Payload,
        time: Time,
        entries: Vec<Entry>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<InFlightBody, SealFailure> {
        let sequence = self.take_sequence();
        let sealed = self.sign(sequence, payload, time)?;
        let outgoing = Outgoing { sequence: Some(sequence), sealed: sealed.to_bytes(), entries };
        let signed_after = self.beacon.lock().index;
        Ok(InFlightBody { signed_after, ..self.in_flight(sealed, Arc::new(outgoing), permit) })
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
            draft = draft.beacon(*self.beacon.lock());
        }
        draft.time(time).seal(&*self.sender.key).map_err(SealFailure::of)
    }

    /// Returns the expected proof of work of a body, in tries.
    fn tries(&self, InFlightBody { sealed, .. }: &InFlightBody) -> u64 {
        let work_bits = self.work_bits.load(Ordering::Relaxed);
        let content = sealed.body.payload.content_bytes();
        let bits = required_bits(work_bits, content, sealed.body.sequence.registers());
        1_u64.checked_shl(bits.into()).unwrap_or(u64::MAX)
    }

    /// Adds `tries` of proof of work to the usage of a device.
    fn charge(&self, device: &DeviceName, tries: u64, writes: &mut WriteBatch<'_>) {
        let day = self.now().as_millis() / DAY_MS;
        let done = self.sender.store.work(device, day);
        writes.set_work(device, day, done.saturating_add(tries));
    }

    /// Signs the messages, and marks them in flight. `None` if they must be scheduled again.
    ///
    /// Member `i` of a bundle is message `i` of its record in flight. The seed is random, and
    /// leaves the gateway only within the whole body.
    pub(super) fn seal_bundle(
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
        let payers = entries.iter().map(|entry| Some(entry.device.clone()));
        let members = payers.zip(members).collect();
        self.sign_bundle(members, entries, permit).map(Some)
    }

    /// Seals one chunk from each of the `scheduled` lists, and signs their batches as one body.
    pub(super) fn seal_chunks(
        &self,
        scheduled: &[ScheduledBatch],
        permit: OwnedSemaphorePermit,
    ) -> Result<InFlightBody, SealFailure> {
        let store = &self.sender.store;
        let mut streams = Vec::new();
        for ScheduledBatch { device, messages, .. } in scheduled {
            let mut entries = store.members(messages.iter().map(|(id, _)| (device, *id)))?;
            self.sender.date(&mut entries, messages);
            streams.push(entries);
        }
        let now = self.sender.clock.date(self.now());
        let chunks = self.sender.chunks.next_chunks(store, streams, now).map_err(SealFailure)?;
        let mut members = Vec::new();
        let mut entries = Vec::new();
        for (chunk, ScheduledBatch { device, .. }) in chunks.into_iter().zip(scheduled) {
            let lacking = || SealFailure::of("the first messages of a pending chunk are missing");
            let (BodyContent { stream, content_type, time, bytes }, messages) =
                chunk.ok_or_else(lacking)?;
            let stream = StreamName::parse(&stream).map_err(SealFailure::of)?;
            let data = Data { stream, content_type, bytes: bytes.into() };
            let payer = (!is_history(&messages)).then(|| device.clone());
            members.push((payer, BundleMember { time, data }));
            entries.extend(messages);
        }
        entries.sort_by_key(|entry| entry.id);
        self.sign_bundle(members, entries, permit)
    }

    /// Signs `members`, which contain `entries`, and marks those in flight. The quota of the
    /// device beside a member pays its proof of work.
    fn sign_bundle(
        &self,
        members: Vec<(Option<DeviceName>, BundleMember)>,
        entries: Vec<Entry>,
        permit: OwnedSemaphorePermit,
    ) -> Result<InFlightBody, SealFailure> {
        let (payers, members): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let mut shares = BTreeMap::<_, u64>::new();
        for (device, member) in payers.into_iter().zip(&members) {
            *shares.entry(device).or_default() += member.encoded_bytes() as u64;
        }
        let (bundle, time) = bundle_payload(members)?;
        let body = self.sign_messages(bundle, time, entries, Some(permit))?;
        let mut writes = self.sender.store.write_batch();
        writes.mark_in_flight(body.id, &body.outgoing);
        count_chunks(&body, &mut writes);
        self.sender.store.flag_readings(&body.outgoing.entries, &mut writes)?;
        let tries = self.tries(&body);
        let total = shares.values().sum();
        for (device, bytes) in &shares {
            let Some(device) = device else { continue };
            self.charge(device, tries.saturating_mul(*bytes).div_ceil(total), &mut writes);
        }
        writes.commit(body.outgoing.sequence)?;
        self.backlog().remove(&body.outgoing.entries);
        Ok(body)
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

    /// Returns the body that replaces a report that `failed` for lack of fuel: first a report with
    /// the maximum, and then a plain reading. Requeues the messages after an error.
    ///
    /// One write replaces the body, so a crash neither loses the readings nor repeats a step.
    pub(super) async fn replace_report(
        self: &Arc<Self>,
        failed: &InFlightBody,
    ) -> Option<InFlightBody> {
        self.sender.metrics.finalized(false);
        let Some(payload) = next_payload(&failed.sealed.body.payload) else {
            self.requeue(failed).await;
            return None;
        };
        let pipeline = self.clone();
        let old = failed.id;
        let time = failed.sealed.body.time;
        let entries = failed.outgoing.entries.clone();
        let replace = move || {
            let body = pipeline.sign_messages(payload, time, entries, None)?;
            let mut writes = pipeline.sender.store.write_batch();
            writes.requeue(old);
            writes.mark_in_flight(body.id, &body.outgoing);
            if let Some(device) = body.outgoing.flow() {
                pipeline.charge(device, pipeline.tries(&body), &mut writes);
            }
            writes.commit(body.outgoing.sequence)?;
            Ok::<_, SealFailure>(body)
        };
        match spawn_blocking(replace).await.ok()? {
            Ok(body) => Some(body),
            Err(error) => {
                tracing::error!(%error, "cannot seal a report again; requeueing its messages");
                self.requeue(failed).await;
                None
            }
        }
    }

    /// Reads the agreements of `device`, and waits for the node during an outage.
    ///
    /// The batch is scheduled before, so an arrival during an outage hides the readings that waited
    /// behind it.
    pub(super) async fn read_periods(&self, device: &DeviceName) -> Periods {
        let known_until = *self.starts_known_until.lock();
        let mut stages = BTreeMap::new();
        for id in self.sender.reported.agreements_of(device) {
            let stage = loop {
                match self.sender.node.agreement(&id).await {
                    Ok(agreement) => {
                        let now = self.sender.clock.date(self.now());
                        break Some(agreement.map_or(Stage::Idle, |it| Stage::of(&it, now)));
                    }
                    Err(error) if error.is_transient() => sleep(PAUSE_MIN).await,
                    Err(error) => break error.is_withheld().then_some(Stage::Hidden),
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
            let mut known = self.starts_known_until.lock();
            *known = Time::from_millis(network.last_commit.time).max(*known);
        }
    }

    /// Decides about a dated message.
    fn check_period(&self, entry: &Entry, periods: &Periods) -> Result<Verdict, StoreError> {
        let (Content::Reading { stream, time, .. }, true) =
            (&entry.content, self.sender.store.is_derived(entry)?)
        else {
            return Ok(Verdict::Send);
        };
        let earliest = self.sender.clock.date(entry.received).min(*time);
        let agreement = self.sender.reported.agreement_at(stream, earliest);
        Ok(match agreement.map_or(Some(&Stage::Idle), |id| periods.stages.get(&id)) {
            Some(Stage::Hidden) => Verdict::Send,
            Some(Stage::Running { period, .. }) if period.contains(time.as_millis()) => {
                Verdict::Send
            }
            Some(Stage::Running { .. }) => Verdict::Discard,
            // A further agreement can take over the name of the stream.
            Some(Stage::Idle) if earliest < periods.known_until => Verdict::Discard,
            Some(Stage::Idle) | None => Verdict::Wait,
        })
    }

    /// Removes the messages that may not leave from `entries`, and deletes those that never will.
    /// Returns whether one waits.
    fn withhold(&self, entries: &mut Vec<Entry>, periods: &Periods) -> Result<bool, StoreError> {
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
}

/// Whether the messages of a chunk are imported, so that no quota pays for them.
fn is_history(messages: &[Entry]) -> bool {
    messages.first().is_some_and(|entry| entry.content.is_history())
}

/// Notes the chunks of `body` in the queue, which reveals a private store from an older copy.
fn count_chunks(body: &InFlightBody, writes: &mut WriteBatch<'_>) {
    for chunk in body.chunks() {
        let sequence = chunk.sequence.saturating_add(1);
        let next = NextChunk { sequence, device: Some(chunk.stream.device) };
        writes.set_next_chunk(&chunk.stream.name, next);
    }
}

/// Returns the payload of `members`, with the time of its body. One reading needs no bundle.
fn bundle_payload(members: Vec<BundleMember>) -> Result<(Payload, Time), SealFailure> {
    if let [BundleMember { time, data }] = members.as_slice() {
        return Ok((Payload::Data(data.clone()), *time));
    }
    let newest = members.iter().map(|member| member.time).max().unwrap_or(Time::ZERO);
    let mut seed = [0; Bundle::SEED_BYTES];
    aws_lc_rs::rand::fill(&mut seed).map_err(|_| SealFailure::of("no random source"))?;
    Ok((Payload::Bundle(Bundle::new(seed, members).map_err(SealFailure::of)?), newest))
}

/// Returns the next attempt after the report `failed`, and logs that attempt.
fn next_payload(failed: &Payload) -> Option<Payload> {
    let Payload::AgreementCall(call) = failed else { return None };
    let AgreementCall { agreement, fuel, input: input @ CallInput::Reading(data) } = &**call else {
        return None;
    };
    let stream = data.stream.as_str();
    if *fuel >= FUEL_MAX {
        tracing::warn!(
            %agreement,
            stream,
            "a module needs more than the maximum fuel: its report is stored as a plain reading, \
             and does not count for the agreement; check the module"
        );
        return Some(Payload::Data(data.clone()));
    }
    tracing::warn!(
        %agreement,
        stream,
        fuel,
        "a module ran out of fuel: its report is sent again with the maximum; avoid the repeat \
         with `weft device report --fuel`"
    );
    let call = AgreementCall { agreement: *agreement, fuel: FUEL_MAX, input: input.clone() };
    Some(Payload::AgreementCall(call.into()))
}

impl Stage {
    fn of(agreement: &Agreement, now: Time) -> Self {
        let Agreement { spec, state, start, .. } = agreement;
        let start = start.filter(|_| !agreement.has_ended()).map(Time::as_millis);
        let period = Period::of(spec.module.as_bytes(), &spec.terms, state, start);
        let Some(from) = period.from else { return Self::Idle };
        let template = Template::from_module(spec.module.as_bytes());
        let rules = template.and_then(|template| template.source_rules(&spec.terms, 0));
        let permitted_ms = rules.map(|rules| rules.trace.max_gap_ms());
        let exceeded = template
            .and_then(|it| {
                it.unknown_time(spec.module.as_bytes(), &spec.terms, state, now.as_millis())
            })
            .filter(|unknown| unknown.total_ms > unknown.tolerated_ms);
        let terms = GapTerms {
            start: Some(Time::from_millis(from)),
            permitted_ms,
            tolerated_ms: exceeded.zip(permitted_ms).map(|(it, gap_ms)| it.tolerated_ms + gap_ms),
        };
        let needs_order =
            template.is_none_or(|template| !template.reorders(spec.module.as_bytes()));
        let (min, max) = template.map(|template| template.limits(&spec.terms)).unwrap_or_default();
        let limits = rules.map(|rules| ValueLimits { rules, min, max });
        Self::Running { period, gaps: needs_order.then_some(terms), limits }
    }
}

impl ValueLimits {
    fn exclude(&self, content: &Content) -> bool {
        let Content::Reading { content_type, bytes, .. } = content else { return false };
        let Some(number) = self.rules.number(content_type.0, bytes) else { return false };
        self.min.is_some_and(|min| number < min) || self.max.is_some_and(|max| number > max)
    }
}
