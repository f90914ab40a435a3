//! Messages of devices: input, acknowledgement and refusal, independent of the protocol.
//!
//! Invariants: an [`Accepted`] exists only for a message that is stored durably. No protocol
//! answers a refusal with a temporary [`Outlook`] as it answers a permanent one.

use std::{fmt, time::Duration};

use aws_lc_rs::digest::{Context, SHA256};
use weft_core::time::Time;
use weft_registry::DeviceName;

use crate::{
    decode::{Declared, FormatError},
    signed::{Rejection, Remarks},
};

/// Maximum length of a control message, in bytes. A longer one is refused.
pub(crate) const CONTROL_BYTES_MAX: usize = 32 * 1024;

/// Retry delay after [`Refusal::DiskFull`], which usually lasts until a person acts.
const DISK_FULL_PAUSE: Duration = Duration::from_secs(30);

/// Retry delay for clients after a temporary failure whose end is unknown.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// Code of [`Refusal::Signed`].
pub(crate) const SIGNED_BODY: &str = "signed_body";

/// Message of an authenticated device.
pub(crate) struct Upload<'a> {
    pub(crate) device: DeviceName,
    /// Token with which the device authenticated.
    pub(crate) token: &'a [u8],
    /// Topic, path or measurement, without `up/DEVICE/`.
    pub(crate) topic: &'a str,
    /// Retention policy of a point of the write API; otherwise empty.
    pub(crate) policy: &'a str,
    pub(crate) payload: &'a [u8],
    pub(crate) declared: Declared,
    pub(crate) delivery: Delivery,
    pub(crate) kind: UploadKind,
}

/// Way in which a message arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadKind {
    /// The response can state a refusal.
    Answered,
    /// The sender would not notice a refusal, so an unusable time does not cause one.
    Unanswered,
    /// Point of the write API.
    Point {
        /// Checked time.
        time: Option<Time>,
        /// Number of equal points before this one in its request; `None` if the point was compared
        /// with all stored points, and is new.
        equal_before: Option<u32>,
        /// Whether the request is so long that its points are batched.
        is_bulk: bool,
    },
}

/// Identification of repeated deliveries, where the payload itself does not identify them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// No identification: two messages are two readings.
    Untracked,
    /// Key that the sender never uses again.
    Once([u8; 32]),
    /// Idempotency key, which belongs to one payload.
    Keyed {
        key: [u8; 32],
        /// Distinguishes payloads; never 0.
        content: u64,
    },
    /// MQTT packet identifier, which the client reuses.
    Packet(PacketDelivery),
    /// Key that the sender does not reuse within this period.
    Within([u8; 32], Duration),
    /// Line of a point that the sender can write again.
    Version(PointVersion),
}

/// One of the lines that a request has for a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PointVersion {
    /// Identifies series and time.
    pub(crate) point: [u8; 32],
    /// A hash of all these lines, and in the low bits the number of this line, from 1.
    content: u64,
}

impl PointVersion {
    /// Bound of the number of a line, which no request can reach.
    pub(crate) const LINES_MAX: u64 = 1 << 24;

    pub(crate) fn new(point: [u8; 32], lines: [u8; 32], number: u32) -> Self {
        let hash = u64::from_le_bytes(lines.first_chunk().copied().unwrap_or_default());
        Self { point, content: hash - hash % Self::LINES_MAX + u64::from(number) }
    }

    /// Whether the point has this line, given the content of its `last` delivery.
    pub(crate) const fn is_repeat(self, last: u64) -> bool {
        last / Self::LINES_MAX == self.content / Self::LINES_MAX && last >= self.content
    }

    /// The content to record after `last`. It is 0 if the line before was refused, or if another
    /// request came between, so that a retry stores all lines.
    pub(crate) fn content_after(self, last: Option<u64>) -> u64 {
        let is_first = self.content % Self::LINES_MAX == 1;
        if is_first || last == Some(self.content - 1) { self.content } else { 0 }
    }
}

impl Delivery {
    /// Creates a delivery with the idempotency key `key`.
    pub(crate) fn keyed(key: [u8; 32], payload: &[u8]) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = delivery_key(&[payload]);
        Self::Keyed { key, content: u64::from_le_bytes([a, b, c, d, e, f, g, h]).max(1) }
    }
}

/// Message with an MQTT packet identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PacketDelivery {
    /// Key of device and client.
    pub(crate) client: [u8; 32],
    /// Key of device, client and packet identifier.
    pub(crate) slot: [u8; 32],
    /// Key of device, client, packet identifier, topic and payload.
    pub(crate) key: [u8; 32],
    /// Whether the client marked the message as a retransmission (DUP).
    pub(crate) is_resent: bool,
    /// Start of a connection that resumed a session, if the message states its time. Such a message
    /// can be a retransmission without DUP.
    pub(crate) resumed: Option<Time>,
}

impl PacketDelivery {
    /// Distinguishes messages with the same packet identifier.
    pub(crate) const fn content(&self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.key;
        u64::from_le_bytes([a, b, c, d, e, f, g, h])
    }
}

/// Returns the SHA-256 of all `parts`, each preceded by its length.
pub(crate) fn delivery_key(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_le_bytes());
        context.update(part);
    }
    let mut key = [0; 32];
    key.copy_from_slice(context.finish().as_ref());
    key
}

/// Message number at this gateway, which receipts contain. Displayed as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId(pub u64);

impl MessageId {
    /// Parses the displayed form.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.len() == 16 { u64::from_str_radix(text, 16).ok().map(Self) } else { None }
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Durably stored message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Accepted {
    pub(crate) id: MessageId,
    /// Whether the message was already stored.
    pub(crate) is_repeat: bool,
    pub(crate) at: Time,
    /// Empty unless the device signed the message.
    pub(crate) remarks: Remarks,
}

/// Refusal of a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    /// The device is unknown or disabled, or its token is wrong.
    #[error("authentication failed: unknown device, wrong token, or device disabled")]
    Login,
    /// The token has arrived without TLS from outside of the site's networks, whether it is valid
    /// or not.
    #[error(
        "this port has no TLS, and takes tokens only from the site's own networks; use HTTPS or \
        MQTTS, or ask the owner for `weft up --set access.plain=devices`, or `=all` for readers"
    )]
    Insecure,
    /// The topic does not exist, or belongs to another device.
    #[error(
        "topic {topic:?} is not allowed: {device} publishes to up/{device}/STREAM or below \
        ctl/{device}/, and subscribes below dn/{device}/"
    )]
    NotAllowed { device: DeviceName, topic: String },
    /// The payload does not match its declared type.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A body that the device signed cannot take effect.
    #[error("{0}")]
    Signed(Rejection),
    /// The device has used its quota of the day.
    #[error(
        "quota exceeded: {device} has used its {what} of this day; retry after midnight UTC, or \
        raise the limit with `weft device set {device} --{what} NUMBER`"
    )]
    Quota { device: DeviceName, what: &'static str, retry_after: Duration },
    /// The queue is full.
    #[error("queue full: retry in {} s", .retry_after.as_secs())]
    Full { retry_after: Duration },
    /// The site keeps the rest of its disk for private readings.
    #[error("disk nearly full: the site refuses public readings until its owner has freed space")]
    DiskFull,
    /// The disk failed, or the gateway is shutting down. The message may be stored.
    #[error("storage error: the gateway cannot write to its store; check its log")]
    Storage,
    /// The gateway does not know to which owner the readings of a private device belong.
    #[error(
        "{0} is private, and claimed.toml does not name its owner; restore that file, or run \
        `weft device claim {0} --plain`"
    )]
    Unclaimed(DeviceName),
    /// A control message cannot be routed.
    #[error(transparent)]
    Control(#[from] ControlError),
}

/// The meaning of a refusal for the sender of the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outlook {
    /// The message was not examined. The sender must keep it, and log in again.
    Unauthenticated,
    /// The cause lies with the gateway or its settings. The sender must keep the message.
    Temporary { retry_after: Duration },
    /// The cause lies in the message, so a repeat would only block those behind it.
    Permanent,
}

/// The cause of a permanent refusal, without any part of the reading.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Defect {
    /// With the limit, in bytes.
    TooLong(usize),
    /// The cause, a semicolon and the next step.
    Invalid(&'static str),
}

/// Refusal of a control message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ControlError {
    #[error(
        "unknown control topic: use claim, command, presence or peer, and send to peer/ADDRESS"
    )]
    Topic,
    #[error("control message too long: the limit is {CONTROL_BYTES_MAX} bytes")]
    TooLong,
    #[error("{0} has no address at this gateway; claim the device with `weft device claim`")]
    NoAddress(DeviceName),
    #[error("device {0} is unknown or disabled at this gateway")]
    NoDevice(String),
    #[error("no request waits for this answer; answer the next request")]
    NoRequest,
    #[error("too many control messages wait; retry in a few seconds")]
    Full,
    #[error("timeout: the device did not answer; check that the device is connected")]
    NoAnswer,
}

impl ControlError {
    /// Returns the machine-readable code.
    pub(crate) const fn code(&self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::TooLong => "format",
            Self::NoAddress(_) => "no_address",
            Self::NoDevice(_) => "no_device",
            Self::NoRequest => "no_request",
            Self::Full => "mailbox_full",
            Self::NoAnswer => "no_answer",
        }
    }
}

impl Refusal {
    pub(crate) const fn outlook(&self) -> Outlook {
        match self {
            Self::Login => Outlook::Unauthenticated,
            Self::Quota { retry_after, .. } | Self::Full { retry_after } => {
                Outlook::Temporary { retry_after: *retry_after }
            }
            Self::DiskFull => Outlook::Temporary { retry_after: DISK_FULL_PAUSE },
            Self::Storage | Self::Unclaimed(_) | Self::Insecure => {
                Outlook::Temporary { retry_after: FAILURE_PAUSE }
            }
            // A control message is no reading. It ends with its exchange, which begins again.
            Self::NotAllowed { .. } | Self::Format(_) | Self::Signed(_) | Self::Control(_) => {
                Outlook::Permanent
            }
        }
    }

    /// Returns the time after which a retry may succeed.
    pub(crate) const fn retry_after(&self) -> Option<Duration> {
        match self.outlook() {
            Outlook::Temporary { retry_after } => Some(retry_after),
            Outlook::Unauthenticated | Outlook::Permanent => None,
        }
    }

    /// Returns the machine-readable code, also used in metrics.
    pub(crate) const fn code(&self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Insecure => "insecure",
            Self::NotAllowed { .. } => "not_allowed",
            Self::Format(_) => "format",
            Self::Signed(_) => SIGNED_BODY,
            Self::Quota { .. } => "quota",
            Self::Full { .. } => "full",
            Self::DiskFull => "disk_full",
            Self::Storage => "storage",
            Self::Unclaimed(_) => "unclaimed",
            Self::Control(error) => error.code(),
        }
    }
}
