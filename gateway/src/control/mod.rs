//! Control messages: pairing requests of the operator, and frames between devices.
//!
//! ```text
//! operator -> dn/DEVICE/claim, dn/DEVICE/presence -> device -> ctl/DEVICE/claim, .. -> operator
//! device   -> ctl/DEVICE/peer/ADDRESS             -> dn/OTHER/peer: sender's address 32 | frame
//! ```
//!
//! The gateway does not read the content, and needs no node.
//!
//! Invariant: only enabled devices send and receive, and a frame names the address of its sender.
//!
//! Left out on purpose: durable storage. A party that gets no answer starts its exchange again.

mod mailboxes;

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use weft_core::codec::Encode as _;
use weft_registry::{DeviceName, parse_address};

pub(crate) use self::mailboxes::ControlMessage;
use self::mailboxes::{MAILBOX_MAX, Mailboxes};
use crate::{
    clock::Clock,
    commands::Commands,
    device::DeviceDirectory,
    metrics::Metrics,
    upload::{CONTROL_BYTES_MAX, ControlError, Refusal},
};

/// Level below `dn/DEVICE` at which a device fetches commands, and below `ctl/DEVICE` for answers.
pub(crate) const COMMAND: &str = "command";

/// Time for which a request of the operator waits for its answer.
const ANSWER_TIME: Duration = Duration::from_secs(10);

/// Kind of a control message: the level of its topic after the device name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ControlKind {
    Claim,
    Presence,
    Peer,
}

/// Router of control messages.
pub(crate) struct Control {
    pub(crate) commands: Arc<Commands>,
    devices: Arc<DeviceDirectory>,
    metrics: Arc<Metrics>,
    clock: Clock,
    mailboxes: Mutex<Mailboxes>,
    /// Requests of the operator that wait for an answer, at most one per device and kind.
    requests: Mutex<HashMap<RequestKey, Option<oneshot::Sender<Bytes>>>>,
}

type RequestKey = (DeviceName, ControlKind);

/// Subscription of one MQTT connection, which ends when dropped.
pub(crate) struct Inbox<'a> {
    control: &'a Control,
    device: DeviceName,
    /// Messages are boxed, because a channel keeps room for 32 of them.
    sender: mpsc::Sender<Box<ControlMessage>>,
    pub(crate) messages: mpsc::Receiver<Box<ControlMessage>>,
}

/// Request of the operator, which is withdrawn when dropped.
struct OpenRequest<'a> {
    control: &'a Control,
    key: RequestKey,
}

impl ControlKind {
    const ALL: [Self; 3] = [Self::Claim, Self::Presence, Self::Peer];

    pub(crate) fn parse(text: &str) -> Result<Self, ControlError> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or(ControlError::Topic)
    }

    /// Returns the MQTT topic at which `device` receives this kind.
    pub(crate) fn topic(self, device: &DeviceName) -> String {
        format!("dn/{device}/{}", self.as_str())
    }

    const fn as_str(self) -> &'static str {
        match self {
            Self::Claim => "claim",
            Self::Presence => "presence",
            Self::Peer => "peer",
        }
    }
}

impl Control {
    pub(crate) fn new(
        commands: Arc<Commands>,
        devices: Arc<DeviceDirectory>,
        metrics: Arc<Metrics>,
        clock: Clock,
    ) -> Self {
        let (mailboxes, requests) = Default::default();
        Self { commands, devices, metrics, clock, mailboxes, requests }
    }

    /// Routes a message of `device`. `target` is its topic after `ctl/DEVICE/`.
    pub(crate) fn send(
        &self,
        device: &DeviceName,
        target: &str,
        payload: Bytes,
    ) -> Result<(), Refusal> {
        let routed = match target.split_once('/') {
            _ if !self.devices.is_enabled(device) => Err(Refusal::Login),
            _ if payload.len() > CONTROL_BYTES_MAX => Err(ControlError::TooLong.into()),
            Some(("peer", to)) => self.relay(device, to, &payload).map_err(Refusal::from),
            None if target == COMMAND => {
                let topic = format!("ctl/{device}/{COMMAND}");
                let is_answer = self.commands.handle_answer(device, &topic, &payload);
                is_answer.then_some(()).ok_or(ControlError::NoRequest.into())
            }
            _ => self.answer(device, target, payload).map_err(Refusal::from),
        };
        routed.inspect_err(|refusal| self.metrics.refused(refusal))
    }

    fn relay(&self, device: &DeviceName, to: &str, frame: &[u8]) -> Result<(), ControlError> {
        let from = self
            .devices
            .address_of(device)
            .ok_or_else(|| ControlError::NoAddress(device.clone()))?;
        let address = parse_address(to).map_err(|_| ControlError::Topic)?;
        let receiver = self.devices.name_of(&address).filter(|name| self.devices.is_enabled(name));
        let receiver = receiver.ok_or_else(|| ControlError::NoDevice(to.to_owned()))?;
        let payload = [&from.to_bytes(), frame].concat().into();
        let sender = Some(device);
        self.mailboxes.lock().deliver(
            sender,
            &receiver,
            ControlKind::Peer,
            payload,
            self.clock.now(),
        )
    }

    fn answer(&self, device: &DeviceName, kind: &str, payload: Bytes) -> Result<(), ControlError> {
        let key = (device.clone(), request_kind(kind)?);
        let operator = self.requests.lock().get_mut(&key).and_then(Option::take);
        operator.and_then(|operator| operator.send(payload).ok()).ok_or(ControlError::NoRequest)
    }

    /// Sends a request of the operator to the device `name`, and returns the answer.
    pub(crate) async fn ask(
        &self,
        name: &str,
        kind: &str,
        request: Bytes,
    ) -> Result<Bytes, ControlError> {
        let device = name.parse().ok().filter(|device| self.devices.is_enabled(device));
        let device = device.ok_or_else(|| ControlError::NoDevice(name.to_owned()))?;
        let kind = request_kind(kind)?;
        let (operator, answer) = oneshot::channel();
        let key = (device.clone(), kind);
        match self.requests.lock().entry(key.clone()) {
            Entry::Occupied(_) => return Err(ControlError::Full),
            Entry::Vacant(place) => place.insert(Some(operator)),
        };
        let _open = OpenRequest { control: self, key };
        self.mailboxes.lock().deliver(None, &device, kind, request, self.clock.now())?;
        timeout(ANSWER_TIME, answer).await.ok().and_then(Result::ok).ok_or(ControlError::NoAnswer)
    }

    /// Returns the oldest message of a mailbox, and leaves the message there.
    pub(crate) fn peek(&self, device: &DeviceName, kind: ControlKind) -> Option<ControlMessage> {
        self.mailboxes.lock().oldest(device, kind, self.clock.now())
    }

    /// Removes and returns the oldest message of a mailbox, if `is_wanted` accepts the message.
    pub(crate) fn take(
        &self,
        device: &DeviceName,
        kind: ControlKind,
        is_wanted: impl FnOnce(&ControlMessage) -> bool,
    ) -> Option<ControlMessage> {
        let mut mailboxes = self.mailboxes.lock();
        let message = mailboxes.oldest(device, kind, self.clock.now()).filter(is_wanted)?;
        mailboxes.remove(message.number);
        Some(message)
    }

    /// Creates the inbox of a connection, without a subscription.
    pub(crate) fn inbox(&self, device: DeviceName) -> Inbox<'_> {
        let (sender, messages) = mpsc::channel(MAILBOX_MAX);
        Inbox { control: self, device, sender, messages }
    }
}

fn request_kind(text: &str) -> Result<ControlKind, ControlError> {
    match ControlKind::parse(text)? {
        ControlKind::Peer => Err(ControlError::Topic),
        kind => Ok(kind),
    }
}

impl Inbox<'_> {
    /// Subscribes to the kinds whose topic `matches`, and receives their waiting messages.
    pub(crate) fn subscribe(&self, matches: impl Fn(&str) -> bool) {
        let kinds = ControlKind::ALL.into_iter().filter(|kind| matches(&kind.topic(&self.device)));
        let kinds = kinds.collect();
        let now = self.control.clock.now();
        self.control.mailboxes.lock().subscribe(&self.device, &self.sender, kinds, now);
    }
}

impl Drop for Inbox<'_> {
    fn drop(&mut self) {
        self.control.mailboxes.lock().unsubscribe(&self.device, &self.sender);
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        // A device that enters pairing mode later must not sign this request.
        self.control.take(&self.key.0, self.key.1, |_| true);
        self.control.requests.lock().remove(&self.key);
    }
}
