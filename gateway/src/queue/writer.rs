//! Queue writer: checks repeats, quotas and limits, and stores many messages with one sync.
//!
//! The writer has a separate thread, because it blocks on the disk. Messages that arrive during a
//! sync form the next group.
//!
//! Invariant: a message is answered after the sync that stores it, and messages of one sender are
//! numbered in the order of submission.

mod derivation;
mod private;

use std::{
    collections::HashMap,
    fmt::Display,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{
    runtime::Handle,
    sync::{Notify, mpsc, oneshot},
    time::timeout,
};
use weft_core::time::Time;
use weft_registry::{Device, DeviceName, Quota, TokenHash};

use self::private::PrivateBodies;
use super::{
    Arrivals, Backlog, ConfirmedAcks, Content, Entry, Packing, Store, StoreError, SyncPacer,
    WriteBatch, dedup::Deduplicator, retained::RetainedChanges, store::Usage,
};
use crate::{
    agreements::Deriver,
    clock::{Clock, Stamp},
    decode::FormatError,
    device::{DeviceProblems, Mishap},
    receipt::{Downlink, Receipt, Stage, shows_effect},
    signed::{Finding, Remarks},
    upload::{Accepted, Delivery, MessageId, Refusal},
};

/// Maximum messages per sync. High, because a sync on a shared disk may take a second.
const GROUP_MAX: usize = 2_048;

/// Interval at which an idle writer looks for a changed file of reports.
const IDLE_TIME: Duration = Duration::from_secs(10);

/// Retry delay for clients while the queue is full.
const FULL_PAUSE: Duration = Duration::from_secs(10);

/// Minimum interval between two warnings about one device.
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// Allowance of the disk below which a soft quota refuses too, in bytes, so that one device cannot
/// take the last room from the others. The disk then has 512 MiB above its reserve.
const SOFT_QUOTA_ALLOWANCE_MIN: u64 = 128 << 20;

const DAY_MS: u64 = 86_400_000;

/// Result of a submission.
pub(crate) type SubmitResult = Result<Accepted, Refusal>;

/// Submitted message on its way to the disk.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of a message")]
pub(crate) struct Incoming {
    pub(crate) device: DeviceName,
    pub(crate) settings: Arc<Device>,
    pub(crate) content: Content,
    /// The readings that precede `content`, if the message was a list. All are stored, or none.
    pub(crate) earlier: Vec<Content>,
    pub(crate) packing: Packing,
    /// Payload size, which counts towards the quota.
    pub(crate) payload_bytes: u64,
    /// Whether the quota only warns while the disk has room.
    pub(crate) has_soft_quota: bool,
    pub(crate) delivery: Delivery,
    /// For a body that the device signed.
    pub(crate) finding: Option<Box<Finding>>,
    /// Whether the sender waited for space in the queue, so that a full queue does not refuse the
    /// message.
    pub(crate) is_admitted: bool,
    /// Whether an MQTT client has set RETAIN.
    pub(crate) is_retained: bool,
    /// Whether the message can wait for others that share its sync.
    pub(crate) can_wait: bool,
    pub(crate) answer: oneshot::Sender<SubmitResult>,
}

impl Incoming {
    /// A message to which no quota applies, and the receiver of its result.
    pub(crate) fn unmetered(
        device: DeviceName,
        content: Content,
        delivery: Delivery,
    ) -> (Self, oneshot::Receiver<SubmitResult>) {
        let (answer, result) = oneshot::channel();
        let settings = Device { quota: Quota::UNLIMITED, ..Device::new(TokenHash::UNKNOWN) };
        let incoming = Self {
            device,
            settings: Arc::new(settings),
            payload_bytes: content.bytes(),
            packing: if content.is_history() { Packing::Prompt } else { Packing::Single },
            content,
            earlier: Vec::new(),
            delivery,
            finding: None,
            is_admitted: false,
            has_soft_quota: false,
            is_retained: false,
            can_wait: false,
            answer,
        };
        (incoming, result)
    }
}

/// Parameters of the admission check.
struct Admission<'a> {
    settings: &'a Device,
    earlier: Vec<Content>,
    packing: Packing,
    payload_bytes: u64,
    delivery: Delivery,
    finding: Option<&'a Finding>,
    has_soft_quota: bool,
    is_admitted: bool,
    is_retained: bool,
}

/// Writer of the queue.
pub(crate) struct Writer {
    store: Arc<Store>,
    backlog: Arc<Mutex<Backlog>>,
    /// Notified when a new message waits.
    wakeup: Arc<Notify>,
    downlink: Arc<dyn Downlink>,
    clock: Clock,
    dedup: Deduplicator,
    deriver: Deriver,
    next_id: u64,
    /// For each device, the time of its last warning.
    logged: HashMap<DeviceName, Instant>,
}

/// Changes of a group that are not stored yet.
#[derive(Default)]
struct Group {
    entries: Vec<(Entry, Packing)>,
    bytes: u64,
    remarks: HashMap<MessageId, Remarks>,
    devices: HashMap<DeviceName, DeviceUsage>,
    /// The part of its soft quota that a device has exceeded.
    above_quota: HashMap<DeviceName, &'static str>,
    retained: RetainedChanges,
    private: PrivateBodies,
    answers: Vec<(oneshot::Sender<SubmitResult>, SubmitResult)>,
}

impl Writer {
    pub(crate) fn new(
        store: Arc<Store>,
        backlog: Arc<Mutex<Backlog>>,
        wakeup: Arc<Notify>,
        downlink: Arc<dyn Downlink>,
        clock: Clock,
        confirmed_acks: Arc<ConfirmedAcks>,
        deriver: Deriver,
    ) -> Result<Self, StoreError> {
        let dedup = Deduplicator::open(store.clone(), confirmed_acks)?;
        let next_id = store.next_id()?;
        let logged = HashMap::new();
        store.begin_derivations()?;
        Ok(Self { store, backlog, wakeup, downlink, clock, dedup, deriver, next_id, logged })
    }

    /// Stores messages until all listeners have closed or the queue has failed. Returns the
    /// receiver.
    pub(crate) fn run(
        mut self,
        mut incoming: mpsc::Receiver<Incoming>,
        arrivals: &Arrivals,
        pacer: &SyncPacer,
        problems: &DeviceProblems,
        runtime: &Handle,
    ) -> mpsc::Receiver<Incoming> {
        arrivals.reopen(self.next_id);
        let mut last_sync = Instant::now();
        while self.store.failure().is_none() {
            let next = runtime.block_on(async {
                tokio::select! {
                    next = timeout(IDLE_TIME, incoming.recv()) => next.ok(),
                    () = self.deriver.changed() => None,
                    () = problems.await_change() => None,
                    () = self.store.synced.await_failure() => None,
                }
            });
            if matches!(next, Some(Some(Incoming { can_wait: true, .. }))) {
                runtime.block_on(pacer.wait(last_sync.into()));
            }
            self.follow_reports();
            self.save_problems(problems);
            let first = match next {
                Some(Some(first)) => first,
                Some(None) => break,
                None => {
                    self.read_clock();
                    continue;
                }
            };
            let mut group = vec![first];
            while group.len() < GROUP_MAX
                && let Ok(next) = incoming.try_recv()
            {
                group.push(next);
            }
            last_sync = Instant::now();
            self.write(group, arrivals, problems);
        }
        incoming
    }

    /// A failure of the disk also ends [`Self::run`].
    fn save_problems(&self, problems: &DeviceProblems) {
        if let Err(error) = self.store.save_problems(problems) {
            tracing::warn!(%error, "a restart can clear a warning about a device");
        }
    }

    /// Reads the clock for the next messages, and stores what it reveals about those that wait.
    fn read_clock(&self) -> Stamp {
        let stamp = self.clock.stamp();
        let mut backlog = self.backlog();
        if backlog.corrections.note(self.next_id, stamp) {
            let corrections = backlog.corrections.clone();
            drop(backlog);
            // The next write fails too, and ends `run`.
            if let Err(error) = self.store.set_corrections(&corrections) {
                tracing::warn!(%error, "cannot store the state of the clock");
            }
        }
        stamp
    }

    fn write(&mut self, incoming: Vec<Incoming>, arrivals: &Arrivals, problems: &DeviceProblems) {
        let store = self.store.clone();
        let mut writes = store.write_batch();
        let mut group = Group::default();
        // The write reports a failure of the disk.
        self.next_id = self.next_id.max(store.id_floor().unwrap_or(0));
        let Stamp { time: now, followed_ms, .. } = self.read_clock();
        self.dedup.begin(&mut writes);
        for message in incoming {
            let Incoming { device, settings, content, packing, payload_bytes, delivery, .. } =
                message;
            let finding = message.finding.as_deref();
            let sender = device.clone();
            let entry = Entry { id: MessageId(self.next_id), device, received: now, content };
            let is_admitted = message.is_admitted;
            let is_retained = message.is_retained;
            let settings = &settings;
            let admission = Admission {
                settings,
                earlier: message.earlier,
                packing,
                payload_bytes,
                delivery,
                finding,
                is_admitted,
                is_retained,
                has_soft_quota: message.has_soft_quota,
            };
            let result = self.admit(entry, admission, &mut group, &mut writes);
            if result.as_ref().is_ok_and(|accepted| !accepted.is_repeat) {
                self.derive_from_last(&mut group, &mut writes);
            }
            if let Err(refusal) = &result
                && let Some(mishap) = Mishap::of(refusal)
            {
                problems.note(&sender, mishap);
            }
            group.answers.push((message.answer, result));
        }
        for (device, DeviceUsage { usage, .. }) in &group.devices {
            writes.set_usage(device, *usage);
        }
        for (device, what) in &group.above_quota {
            problems.note(device, Mishap::AboveQuota(what));
        }
        mem::take(&mut group.retained).write(&mut writes);
        let written = writes.commit(None);
        if let Err(error) = &written {
            tracing::error!(%error, "cannot write to the queue; messages are refused");
        } else {
            // Published before the sender can report the next stage.
            self.publish_accepted(&group);
            self.schedule(&mut group, followed_ms);
            if let Some((last, _)) = group.entries.last() {
                arrivals.announce(group.entries.iter().map(|(entry, _)| entry), last.id.0 + 1);
            }
        }
        // Newest first: a connection waits for its oldest message, so it wakes once and finds the
        // results of all its messages.
        for (answer, result) in group.answers.into_iter().rev() {
            let result = if written.is_ok() { result } else { Err(Refusal::Storage) };
            // The sender may have disconnected. The message is stored anyway.
            let _ = answer.send(result);
        }
    }

    /// Passes stored messages to the sender. `followed_ms` is that of the clock at their arrival.
    fn schedule(&self, group: &mut Group, followed_ms: i64) {
        let mut backlog = self.backlog();
        backlog.follow_clock(&self.clock);
        // The backlog corrects only the messages that it has at a clock step.
        let stepped_to = (self.clock.followed_ms() != followed_ms).then(|| self.clock.now());
        let now = self.clock.now();
        let earlier_rest = backlog.rest_time(now);
        for (entry, packing) in &mut group.entries {
            entry.received = stepped_to.unwrap_or(entry.received);
            backlog.add(entry, *packing);
        }
        // A wake-up costs a change of threads, and the look of the sender visits all waiting
        // devices. The sender finds due bundles by itself, unless it rests for too long.
        let rest = backlog.rest_time(now);
        let are_members = group.entries.iter().all(|(_, packing)| *packing == Packing::Bundle);
        let can_gather = !rest.is_zero() || (are_members && backlog.has_room_to_gather(now));
        drop(backlog);
        if !can_gather || rest < earlier_rest {
            self.wakeup.notify_one();
        }
    }

    fn publish_accepted(&self, Group { entries, remarks, private, .. }: &Group) {
        for receipt in private.receipts.iter().filter(|it| self.downlink.has_subscriber(&it.device))
        {
            self.downlink.publish(&receipt.device, &receipt.topic(), receipt.to_json().into());
        }
        for run in entries.chunk_by(|(one, _), (next, _)| one.device == next.device) {
            if !run.first().is_some_and(|(entry, _)| self.downlink.has_subscriber(&entry.device)) {
                continue;
            }
            for (entry, _) in run.iter().filter(|(entry, _)| !private.contains(entry.id)) {
                let remarks = remarks.get(&entry.id).copied().unwrap_or_default();
                self.publish(entry.device.clone(), entry.id, remarks, None);
            }
        }
    }

    /// Publishes the acceptance of a message, and then its `last` receipt.
    fn publish(&self, device: DeviceName, id: MessageId, remarks: Remarks, last: Option<Vec<u8>>) {
        let receipt = Receipt { device, messages: vec![id], stage: Stage::Accepted(remarks) };
        for json in [receipt.to_json()].into_iter().chain(last) {
            self.downlink.publish(&receipt.device, &receipt.topic(), json.into());
        }
    }

    /// Checks one message: repeats first, then quotas, then space in the queue.
    fn admit(
        &mut self,
        mut entry: Entry,
        admission: Admission<'_>,
        group: &mut Group,
        writes: &mut WriteBatch<'_>,
    ) -> Result<Accepted, Refusal> {
        let Admission { settings, packing, payload_bytes, delivery, finding, is_admitted, .. } =
            admission;
        let at = entry.received;
        if self.dedup.is_reused(delivery).map_err(|_| Refusal::Storage)? {
            return Err(FormatError::KeyReused.into());
        }
        let earlier = self.dedup.find(delivery, at).map_err(|_| Refusal::Storage)?;
        let (earlier, remarks) = match finding {
            Some(finding) => {
                let checked = self.check_signed(&entry, settings.token, finding, earlier, group);
                checked.inspect_err(|refusal| self.log(&entry.device, refusal))?
            }
            None => (earlier, Remarks::default()),
        };
        if let Some(id) = earlier {
            self.dedup.add_repeat(delivery, id, at, writes);
            return Ok(Accepted { id, is_repeat: true, at, remarks });
        }
        let count = 1 + admission.earlier.len();
        // An import is no message of the device, and leaves the quota to live readings.
        let charged = match entry.content {
            Content::History { .. } => None,
            _ => {
                let after = self.usage(&entry.device, at, group).plus(count, payload_bytes);
                let is_soft = admission.has_soft_quota;
                let above = after.check(&entry.device, settings, is_soft, &self.backlog, at)?;
                group.above_quota.extend(above.map(|what| (entry.device.clone(), what)));
                Some(after)
            }
        };
        let earlier_bytes: u64 = admission.earlier.iter().map(Content::bytes).sum();
        let bytes = group.bytes + earlier_bytes + entry.bytes();
        if !is_admitted && !self.backlog().has_room(group.entries.len() + count, bytes) {
            return Err(Refusal::Full { retry_after: FULL_PAUSE });
        }
        let receipt = remarks.kept.map(|_| entry.id);
        self.next_id += u64::from(receipt.is_some());
        entry.id = MessageId(self.next_id);
        for content in admission.earlier {
            let record =
                Entry { id: entry.id, device: entry.device.clone(), received: at, content };
            self.enqueue(record, packing, group, writes);
            self.derive_from_last(group, writes);
            entry.id = MessageId(self.next_id);
        }
        if admission.is_retained {
            self.retain(&entry, group, writes);
        }
        let id = receipt.unwrap_or(entry.id);
        if let Some(finding) = finding {
            self.keep_private(&entry.device, settings.token, finding, id..=entry.id, group, writes);
        }
        self.dedup.add(delivery, id, at, writes);
        if let Some(DeviceUsage { usage, work }) = charged {
            let usage = Usage { last: self.clock.date(at), ..usage };
            group.devices.insert(entry.device.clone(), DeviceUsage { usage, work });
        }
        self.enqueue(entry, packing, group, writes);
        group.remarks.extend(finding.map(|_| (id, remarks)));
        Ok(Accepted { id, is_repeat: false, at, remarks })
    }

    /// Adds the message with the next number to the group.
    fn enqueue(
        &mut self,
        entry: Entry,
        packing: Packing,
        group: &mut Group,
        writes: &mut WriteBatch<'_>,
    ) {
        writes.add_message(&entry);
        self.next_id += 1;
        group.bytes += entry.bytes();
        group.entries.push((entry, packing));
    }

    /// Notes the RETAIN of an admitted message. A failed read fails the whole group.
    fn retain(&mut self, entry: &Entry, group: &mut Group, writes: &mut WriteBatch<'_>) {
        let now = self.clock.date(entry.received);
        let flagged = self.store.flag(entry.id, writes);
        match flagged.and_then(|()| group.retained.apply(&self.store, entry, now)) {
            Ok(true) => {}
            Ok(false) => self.log(
                &entry.device,
                "message stored, but not retained: the device has too many retained messages; \
                 clear unused topics with an empty retained message",
            ),
            Err(error) => self.store.synced.fail(&error),
        }
    }

    /// Decides about a signed body. Returns the `earlier` message with that body only if it took
    /// effect, or waits with the same signature: a failed delivery must not replace a valid one.
    fn check_signed(
        &self,
        Entry { device, content, .. }: &Entry,
        token: TokenHash,
        finding: &Finding,
        earlier: Option<MessageId>,
        group: &mut Group,
    ) -> Result<(Option<MessageId>, Remarks), Refusal> {
        if let Some(decided) = self.check_private(device, token, finding, earlier, group)? {
            return Ok(decided);
        }
        let private = self.store.sequences_of(finding.issuer).map_err(|_| Refusal::Storage)?;
        let queued = self.store.signed.lock();
        let next = queued.after_registration(device, finding).max(finding.after_private(&private));
        let verdict = queued.check(device, finding, Instant::now()).map_err(Refusal::Signed);
        drop(queued);
        let remarks = verdict.map(|doubt| Remarks { doubt, next, kept: None });
        let Some(id) = earlier else { return Ok((None, remarks?)) };
        let stored = self.store.entries(device, &[id]).map_err(|_| Refusal::Storage)?;
        let mut waiting = stored.iter().chain(group.entries.iter().map(|(entry, _)| entry));
        let receipt = self.store.receipt(device, id).map_err(|_| Refusal::Storage)?;
        let last = receipt.filter(|json| shows_effect(json));
        let remarks = if last.is_some() {
            Remarks { next, ..Remarks::default() }
        } else if waiting.any(|it| (it.id, &it.device, &it.content) == (id, device, content)) {
            remarks?
        } else {
            return Ok((None, remarks?));
        };
        // A device repeats a body because it has missed these receipts.
        self.publish(device.clone(), id, remarks, last);
        Ok((earlier, remarks))
    }

    fn log(&mut self, device: &DeviceName, warning: impl Display) {
        if self.logged.get(device).is_none_or(|at| at.elapsed() >= LOG_PERIOD) {
            self.logged.insert(device.clone(), Instant::now());
            tracing::warn!(%device, "{warning}");
        }
    }

    fn usage(&self, device: &DeviceName, now: Time, group: &Group) -> DeviceUsage {
        if let Some(known) = group.devices.get(device) {
            return *known;
        }
        DeviceUsage::read(&self.store, device, now)
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }
}

/// The usage of a device on one day.
#[derive(Clone, Copy)]
pub(crate) struct DeviceUsage {
    usage: Usage,
    /// Proof of work of the day, in tries.
    work: u64,
}

impl DeviceUsage {
    pub(crate) fn read(store: &Store, device: &DeviceName, now: Time) -> Self {
        let day = now.as_millis() / DAY_MS;
        Self { usage: store.usage(device).on(day), work: store.work(device, day) }
    }

    /// Returns the usage after `count` further messages with these payload `bytes`.
    pub(crate) const fn plus(mut self, count: usize, bytes: u64) -> Self {
        self.usage.messages = self.usage.messages.saturating_add(count as u64);
        self.usage.bytes = self.usage.bytes.saturating_add(bytes);
        self
    }

    /// Checks that the quota allows this usage. Returns the part of a soft quota that it exceeds.
    pub(crate) fn check(
        self,
        device: &DeviceName,
        Device { quota, .. }: &Device,
        is_soft: bool,
        backlog: &Mutex<Backlog>,
        now: Time,
    ) -> Result<Option<&'static str>, Refusal> {
        let what = if self.usage.messages > quota.messages_per_day {
            "messages"
        } else if self.usage.bytes > quota.bytes_per_day {
            "bytes"
        } else if self.work >= quota.work_per_day {
            "work"
        } else {
            return Ok(None);
        };
        if is_soft && backlog.lock().disk_allowance() >= SOFT_QUOTA_ALLOWANCE_MIN {
            return Ok(Some(what));
        }
        let retry_after = Duration::from_millis(DAY_MS - now.as_millis() % DAY_MS);
        Err(Refusal::Quota { device: device.clone(), what, retry_after })
    }
}
