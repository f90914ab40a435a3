//! Outbox: the commands that wait for their device, or for its answer.
//!
//! Invariant: a command leaves the state [`Progress::Waiting`] once, so one connection gets it. The
//! queues are separate for each device, so no filter reaches the commands of another.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};
use weft_api::commands::{Command, CommandReport, CommandResult};
use weft_registry::DeviceName;
use weft_sealed::access::ReceiptLog;

use super::{CommandCode, CommandRefusal, Commands, Sender, order::Message};
use crate::ingest::secrets::mask_answer;

/// Maximum length of a reported answer, in bytes. The rest is cut off.
const ANSWER_BYTES_MAX: usize = 1_024;

/// Time that a command must have left when it leaves. An overdue command ends the connection of its
/// device, which a sender could otherwise cause at will.
const TRAVEL_TIME: Duration = Duration::from_secs(1);

/// Selects topics.
type Filter = Box<dyn Fn(&str) -> bool + Send>;

#[derive(Default)]
pub(super) struct Outbox {
    devices: Mutex<HashMap<DeviceName, DeviceQueue>>,
    numbers: AtomicU64,
}

#[derive(Default)]
struct DeviceQueue {
    /// The commands without a result, oldest first.
    open: Vec<Arc<Outgoing>>,
    /// The connections that take commands, oldest first.
    listeners: Vec<(u64, Filter, Arc<Notify>)>,
}

/// A command that has its receipt.
pub(super) struct Outgoing {
    pub(super) sender: Sender,
    pub(super) command: Command,
    pub(super) log: ReceiptLog,
    pub(super) message: Message,
    pub(super) deadline: Instant,
    pub(super) progress: watch::Sender<Progress>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Waiting,
    /// The command did not leave in time.
    Expired,
    Refused(CommandRefusal),
    /// A connection writes the command, or waits for its acknowledgement.
    Taken,
    /// The connection has ended before the acknowledgement.
    Lost,
    Sent,
    Acknowledged,
    Answered(String),
}

/// A connection that takes commands of its device, until it is dropped.
pub(crate) struct Listener<'a> {
    commands: &'a Commands,
    device: DeviceName,
    number: u64,
    woken: Arc<Notify>,
}

/// A command on its way. Dropped without a report, it counts as open.
pub(crate) struct Delivery(Arc<Outgoing>);

impl Progress {
    /// Whether only the answer can follow.
    pub(super) const fn has_arrived(&self) -> bool {
        matches!(self, Self::Sent | Self::Acknowledged)
    }

    pub(super) const fn is_last(&self, message: &Message) -> bool {
        match self {
            Self::Waiting | Self::Taken => false,
            Self::Sent | Self::Acknowledged => message.answer.is_none(),
            Self::Expired | Self::Refused(_) | Self::Lost | Self::Answered(_) => true,
        }
    }
}

impl Outgoing {
    /// Changes the progress if it is `from`, and returns whether it was.
    fn advance(&self, from: Progress, to: Progress) -> bool {
        self.progress.send_if_modified(|now| {
            let is_due = *now == from;
            if is_due {
                *now = to;
            }
            is_due
        })
    }

    /// Refuses the command unless it has left.
    pub(super) fn refuse(&self, refusal: CommandRefusal) {
        self.advance(Progress::Waiting, Progress::Refused(refusal));
    }
}

impl DeviceQueue {
    fn wake(&self) {
        self.listeners.iter().for_each(|(_, _, woken)| woken.notify_one());
    }

    /// Returns the newest connection that takes `topic`: an older one may be dead.
    fn listener_of(&self, topic: &str) -> Option<u64> {
        self.listeners.iter().rfind(|(_, filter, _)| filter(topic)).map(|(number, ..)| *number)
    }
}

impl Outbox {
    /// Changes the queue of a device, which exists only while it has content.
    fn change<T>(&self, device: &DeviceName, change: impl FnOnce(&mut DeviceQueue) -> T) -> T {
        let mut devices = self.devices.lock();
        let queue = devices.entry(device.clone()).or_default();
        let changed = change(queue);
        if queue.open.is_empty() && queue.listeners.is_empty() {
            devices.remove(device);
        }
        changed
    }

    pub(super) fn push(&self, outgoing: &Arc<Outgoing>) {
        self.change(&outgoing.message.device, |queue| {
            queue.open.push(outgoing.clone());
            queue.wake();
        });
    }

    /// Removes a command, and returns its result.
    pub(super) fn finish(&self, outgoing: &Arc<Outgoing>) -> CommandReport {
        let Message { device, topic, answer, .. } = &outgoing.message;
        outgoing.advance(Progress::Waiting, Progress::Expired);
        let has_listener = self.change(device, |queue| {
            queue.open.retain(|other| !Arc::ptr_eq(other, outgoing));
            queue.listener_of(topic).is_some()
        });
        let open = |code: CommandCode, cause: &str| {
            CommandReport::failure(CommandResult::Open, code, cause)
                .with_next("the command may have arrived, so check the device")
        };
        match outgoing.progress.borrow().clone() {
            Progress::Waiting | Progress::Expired if has_listener => {
                let cause = "the command expired before it could leave";
                CommandReport::failure(CommandResult::Expired, CommandCode::Expired, cause)
                    .with_next("select a longer expiry")
            }
            Progress::Waiting | Progress::Expired => {
                let cause = "the device did not take the command in time";
                let next = "check that it is connected, and subscribes to the topic of the command";
                CommandReport::failure(CommandResult::Expired, CommandCode::Expired, cause)
                    .with_next(next)
            }
            Progress::Refused(refusal) => refusal.into(),
            Progress::Taken | Progress::Lost => {
                open(CommandCode::NoAcknowledgement, "the device did not acknowledge")
            }
            Progress::Sent if answer.is_some() => {
                open(CommandCode::NoAnswer, "the device did not answer in time")
            }
            Progress::Acknowledged if answer.is_some() => {
                open(CommandCode::NoAnswer, "the device acknowledged, but did not answer in time")
            }
            Progress::Sent => CommandReport::of(CommandResult::Sent),
            Progress::Acknowledged => CommandReport::of(CommandResult::Acknowledged),
            Progress::Answered(answer) => {
                let mut report = CommandReport::of(CommandResult::Answered);
                report.answer = Some(answer);
                report
            }
        }
    }
}

impl Commands {
    /// Lets a connection take the commands of `device` whose topics `filter` selects.
    pub(crate) fn listen(
        &self,
        device: DeviceName,
        filter: impl Fn(&str) -> bool + Send + 'static,
    ) -> Listener<'_> {
        let number = self.outbox.numbers.fetch_add(1, Ordering::Relaxed);
        let woken = Arc::default();
        let entry = (number, Box::new(filter) as Filter, Arc::clone(&woken));
        self.outbox.change(&device, |queue| queue.listeners.push(entry));
        Listener { commands: self, device, number, woken }
    }

    /// Takes a message of `device` as the answer to its oldest command that expects one at `topic`.
    /// Returns whether there was such a command.
    pub(crate) fn handle_answer(&self, device: &DeviceName, topic: &str, payload: &[u8]) -> bool {
        let devices = self.outbox.devices.lock();
        let open = devices.get(device).map_or(&[][..], |queue| &queue.open);
        open.iter().filter(|one| one.message.answer.as_deref() == Some(topic)).any(|outgoing| {
            let answer = mask_answer(topic, payload);
            let text = String::from_utf8_lossy(answer.get(..ANSWER_BYTES_MAX).unwrap_or(&answer));
            let mut states = [Progress::Taken, Progress::Sent, Progress::Acknowledged].into_iter();
            states.any(|from| outgoing.advance(from, Progress::Answered(text.to_string())))
        })
    }
}

impl Listener<'_> {
    /// Waits for the next command. Cancel safe.
    pub(crate) async fn next(&self) -> Delivery {
        loop {
            if let Some(delivery) = self.take() {
                return delivery;
            }
            self.woken.notified().await;
        }
    }

    /// Takes the oldest command that waits, can arrive in time, and is still allowed.
    pub(crate) fn take(&self) -> Option<Delivery> {
        loop {
            let outgoing = self.commands.outbox.change(&self.device, |queue| {
                let now = Instant::now();
                let is_due = |one: &&Arc<Outgoing>| {
                    *one.progress.borrow() == Progress::Waiting
                        && now + TRAVEL_TIME <= one.deadline
                        && queue.listener_of(&one.message.topic) == Some(self.number)
                };
                queue.open.iter().find(is_due).cloned()
            })?;
            match self.commands.check_again(&outgoing) {
                Ok(()) if outgoing.advance(Progress::Waiting, Progress::Taken) => {
                    return Some(Delivery(outgoing));
                }
                Ok(()) => {}
                Err(refusal) => outgoing.refuse(refusal),
            }
        }
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.commands.outbox.change(&self.device, |queue| {
            queue.listeners.retain(|(number, ..)| *number != self.number);
            queue.wake();
        });
    }
}

impl Delivery {
    pub(crate) fn message(&self) -> &Message {
        &self.0.message
    }

    /// The command must not reach the device after this time.
    pub(crate) fn deadline(&self) -> Instant {
        self.0.deadline
    }

    /// Reports that the command has left, and that no acknowledgement follows.
    pub(crate) fn mark_sent(self) {
        self.0.advance(Progress::Taken, Progress::Sent);
    }

    pub(crate) fn mark_acknowledged(self) {
        self.0.advance(Progress::Taken, Progress::Acknowledged);
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.0.advance(Progress::Taken, Progress::Lost);
    }
}
