//! Mailboxes: pass control messages to subscribed connections, or keep them for a short time.
//!
//! Invariant: a full mailbox refuses the new message, and never evicts an accepted one.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tokio::sync::mpsc;
use weft_core::time::{Span, Time};
use weft_registry::DeviceName;

use super::ControlKind;
use crate::upload::ControlError;

/// Maximum waiting messages of one kind per receiver, and of all kinds per connection.
pub(super) const MAILBOX_MAX: usize = 16;

/// Maximum waiting messages of one sender, so that one device fills no mailbox.
const SENDER_MAX: usize = 8;

/// Maximum waiting messages in total: 32 MiB.
const WAITING_MAX: usize = 1_024;

/// Time after which a waiting message is dropped.
const LIFETIME: Span = Span::from_secs(60);

const _: () = assert!(SENDER_MAX < MAILBOX_MAX);

/// Control message to a device.
#[derive(Clone, Debug)]
pub(crate) struct ControlMessage {
    /// Distinguishes messages, also across restarts of the gateway.
    pub(crate) number: u64,
    pub(crate) kind: ControlKind,
    pub(crate) payload: Bytes,
}

struct Waiting {
    /// `None` for the operator.
    sender: Option<DeviceName>,
    receiver: DeviceName,
    message: ControlMessage,
    expiry: Time,
}

struct Subscriber {
    kinds: Vec<ControlKind>,
    queue: mpsc::Sender<Box<ControlMessage>>,
}

/// Waiting messages and subscribers of all devices.
#[derive(Default)]
pub(super) struct Mailboxes {
    /// Oldest first.
    waiting: VecDeque<Waiting>,
    subscribers: HashMap<DeviceName, Vec<Subscriber>>,
    last_number: u64,
}

impl Mailboxes {
    /// Passes a message to each subscriber of its kind. Without a subscriber, the message waits.
    pub(super) fn deliver(
        &mut self,
        sender: Option<&DeviceName>,
        receiver: &DeviceName,
        kind: ControlKind,
        payload: Bytes,
        now: Time,
    ) -> Result<(), ControlError> {
        self.last_number = (self.last_number + 1).max(now.as_millis().saturating_mul(1_000));
        let message = ControlMessage { number: self.last_number, kind, payload };
        let subscribers = self.subscribers.get(receiver).into_iter().flatten();
        let subscribers = subscribers.filter(|subscriber| subscriber.kinds.contains(&kind));
        let sent =
            subscribers.map(|subscriber| subscriber.queue.try_send(message.clone().into()).is_ok());
        if let Some(is_sent) = sent.reduce(|one, other| one || other) {
            return is_sent.then_some(()).ok_or(ControlError::Full);
        }
        self.expire(now);
        if !self.has_room(sender, receiver, kind) {
            return Err(ControlError::Full);
        }
        let sender = sender.cloned();
        let receiver = receiver.clone();
        self.waiting.push_back(Waiting { sender, receiver, message, expiry: now + LIFETIME });
        Ok(())
    }

    fn has_room(&self, from: Option<&DeviceName>, to: &DeviceName, kind: ControlKind) -> bool {
        let sent = self.waiting.iter().filter(|one| from.is_some() && one.sender.as_ref() == from);
        self.waiting.len() < WAITING_MAX
            && sent.count() < SENDER_MAX
            && self.mailbox(to, kind).count() < MAILBOX_MAX
    }

    /// Returns the oldest waiting message of a kind.
    pub(super) fn oldest(
        &mut self,
        receiver: &DeviceName,
        kind: ControlKind,
        now: Time,
    ) -> Option<ControlMessage> {
        self.expire(now);
        self.mailbox(receiver, kind).next().cloned()
    }

    pub(super) fn remove(&mut self, number: u64) {
        self.waiting.retain(|waiting| waiting.message.number != number);
    }

    /// Sets the kinds that `queue` receives, and moves their waiting messages into the queue.
    pub(super) fn subscribe(
        &mut self,
        device: &DeviceName,
        queue: &mpsc::Sender<Box<ControlMessage>>,
        kinds: Vec<ControlKind>,
        now: Time,
    ) {
        self.unsubscribe(device, queue);
        if kinds.is_empty() {
            return;
        }
        self.expire(now);
        self.waiting.retain(|Waiting { receiver, message, .. }| {
            let is_wanted = receiver == device && kinds.contains(&message.kind);
            !(is_wanted && queue.try_send(message.clone().into()).is_ok())
        });
        let subscriber = Subscriber { kinds, queue: queue.clone() };
        self.subscribers.entry(device.clone()).or_default().push(subscriber);
    }

    pub(super) fn unsubscribe(
        &mut self,
        device: &DeviceName,
        queue: &mpsc::Sender<Box<ControlMessage>>,
    ) {
        let Some(subscribers) = self.subscribers.get_mut(device) else { return };
        subscribers.retain(|subscriber| !subscriber.queue.same_channel(queue));
        if subscribers.is_empty() {
            self.subscribers.remove(device);
        }
    }

    fn mailbox(
        &self,
        receiver: &DeviceName,
        kind: ControlKind,
    ) -> impl Iterator<Item = &ControlMessage> {
        let own = self.waiting.iter().filter(move |waiting| waiting.receiver == *receiver);
        own.map(|waiting| &waiting.message).filter(move |message| message.kind == kind)
    }

    fn expire(&mut self, now: Time) {
        self.waiting.retain(|waiting| now < waiting.expiry);
    }
}
