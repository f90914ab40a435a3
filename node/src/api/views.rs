//! JSON representation of transactions and readings.
//!
//! Ids are 64 lower-case hexadecimal digits, positions are decimal strings, and times are
//! milliseconds since the Unix epoch.

pub(super) mod device;
pub(super) mod governance;
pub(super) mod market;
mod operation;
mod payload;
pub(super) mod tx_status;

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_client::host::{self, ReadingView, TxStatus};
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::Encode,
    digest::{BodyId, TxId},
    machine::LogEntry,
    tx::{Body, BodyReading, Data, Payload, Transaction},
    units::Position,
};
use weft_formats::{Decoded, Rules};

pub(crate) use self::payload::PayloadView;
use super::http::params::Cursor;
use crate::{ops::metrics::source_kind, pipeline::feed::Attachment};

/// Maximum length of the field `decoded` in JSON, in bytes. Clients accept events of 256 KiB, and
/// the escaped content can take 144 KiB.
const DECODED_BYTES_MAX: usize = 64 * 1024;

/// Result of a submission.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Submitted {
    #[serde(flatten)]
    #[cfg_attr(test, schema(inline))]
    pub(crate) stored: host::Submitted,
    /// Status of the body; only with `wait=committed`.
    #[serde(flatten)]
    pub(crate) tx_status: Option<TxStatus>,
}

impl Submitted {
    /// The result for a transaction on disk.
    pub(crate) fn new(id: TxId, body: BodyId, position: Position) -> Self {
        let position = Cursor::of(position).into();
        Self { stored: host::Submitted { id, body, position }, tx_status: None }
    }
}

/// Reading. Its content is in `text` if it is valid UTF-8, else in `data`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Content {
    #[serde(flatten)]
    #[cfg_attr(test, schema(inline))]
    raw: ReadingView,
    /// Decoded content: one item per member of a batch and per time of a SenML pack. Missing above
    /// 64 KiB; a query by time returns such content in pages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decoded: Vec<Decoded>,
    /// Id of the agreement to which the issuer reports the reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    agreement: Option<String>,
}

impl Content {
    /// One of the readings of `body`.
    fn of(body: &Body, reading: &BodyReading<'_>) -> Self {
        let Data { stream, content_type, bytes } = reading.data;
        let decode = |rules: Rules| {
            let decoded =
                rules.decode(stream.as_str(), *content_type, bytes, reading.time.as_millis());
            let json = serde_json::to_vec(&decoded).ok()?;
            (json.len() <= DECODED_BYTES_MAX).then_some(decoded)
        };
        // Added values must not remove a field that clients got without them.
        let decoded = decode(Rules::LATEST).or_else(|| decode(Rules::V1)).unwrap_or_default();
        let (text, data) = text_or_hex(bytes);
        Self {
            raw: ReadingView {
                stream: stream.as_str().to_owned(),
                content_type: content_type.0,
                content_type_name: content_type.name().map(str::to_owned),
                text,
                data,
            },
            decoded,
            agreement: match &body.payload {
                Payload::AgreementCall(call) => Some(call.agreement.to_string()),
                _ => None,
            },
        }
    }
}

/// Reading with its transaction. A member of a bundle has its own ids, time and size.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Reading {
    /// Cursor of the transaction at this node.
    #[cfg_attr(test, schema(value_type = String))]
    pub(crate) cursor: Cursor,
    /// Transaction id.
    id: String,
    /// Body id.
    body: String,
    /// Address of the issuer.
    issuer: String,
    /// Sequence of the body.
    sequence: u64,
    /// Clock of the device, in ms since the Unix epoch; 0 if it has no clock.
    time: u64,
    /// Size of the transaction, in bytes.
    size: u64,
    /// Index of the reading in its bundle, if it is a member of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<u16>,
    /// Always `data`.
    kind: &'static str,
    /// Content of the reading.
    #[serde(flatten)]
    content: Content,
    /// Time of the attachment at this node. Missing in replayed events.
    #[serde(skip_serializing_if = "Option::is_none")]
    attached_at: Option<u64>,
    /// Source of the transaction: `local`, `gossip` or `answer`. Missing in replayed events.
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<&'static str>,
}

impl Reading {
    /// The selected readings of a body from the store.
    pub(crate) fn stored(
        entry: &LogEntry,
        body: Authentic<'_>,
        kind: NetworkKind,
        is_selected: impl Fn(&BodyReading<'_>) -> bool,
    ) -> Vec<Self> {
        body.readings().filter(is_selected).map(|one| Self::of(entry, &body, &one, kind)).collect()
    }

    /// Size of the decoded content in memory, in bytes.
    pub(super) fn decoded_bytes(&self) -> usize {
        self.content.decoded.iter().map(Decoded::memory_bytes).sum()
    }

    /// The selected readings of a transaction from the event feed.
    pub(crate) fn live(
        event: &Attachment,
        kind: NetworkKind,
        is_selected: impl Fn(&BodyReading<'_>) -> bool,
    ) -> Vec<Self> {
        let Transaction { attachment, body, .. } = event.tx.transaction();
        let entry = LogEntry {
            position: event.position,
            id: event.tx.id(),
            attachment: *attachment,
            body: event.tx.body_id(),
            bytes: event.tx.bytes().len().try_into().unwrap_or(u32::MAX),
            is_own: false,
        };
        let live = |reading| Self {
            attached_at: Some(event.at.as_millis()),
            source: Some(source_kind(&event.source)),
            ..Self::of(&entry, body, &reading, kind)
        };
        body.readings().filter(is_selected).map(live).collect()
    }

    fn of(entry: &LogEntry, body: &Body, reading: &BodyReading<'_>, kind: NetworkKind) -> Self {
        Self {
            cursor: Cursor::of(entry.position),
            id: entry.id.member(reading.member).to_string(),
            body: entry.body.member(reading.member).to_string(),
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: reading.time.as_millis(),
            size: size(entry, body, reading.member),
            member: reading.member,
            kind: "data",
            content: Content::of(body, reading),
            attached_at: None,
            source: None,
        }
    }
}

/// Size of a transaction or of one member, in bytes. That of a bundle would reveal the length of
/// other members.
fn size(entry: &LogEntry, body: &Body, member: Option<u16>) -> u64 {
    let member = member.and_then(|at| body.payload.bundle()?.members().get(usize::from(at)));
    member.map_or(entry.bytes.into(), |member| member.encoded_bytes() as u64)
}

/// Transaction, or a member of a bundle as a plain reading with its own ids, time and size.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Described))]
pub(crate) struct TransactionView {
    /// Transaction id.
    id: String,
    /// Body id.
    body: String,
    /// Cursor of the transaction at this node.
    #[cfg_attr(test, schema(value_type = String))]
    position: Cursor,
    /// Parent transactions.
    parents: Vec<String>,
    /// Commit to which the transaction is anchored: 32 bytes in hexadecimal.
    anchor: String,
    /// Nonce of the proof of work, as a decimal string: it can exceed the integers of JSON.
    nonce: String,
    /// Address of the issuer that the body names.
    issuer: String,
    /// Whether the ledger authorises the signing key for the issuer. If not, the body is no
    /// statement of that account.
    authentic: bool,
    /// Sequence of the body.
    sequence: u64,
    /// Clock of the device, in ms since the Unix epoch; 0 if it has no clock.
    time: u64,
    /// Ledger time at which the body expires; 0 if it does not.
    expires: u64,
    /// Size of the transaction, in bytes.
    size: u64,
    /// Index in the bundle, for a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<u16>,
    /// Transaction id of the bundle, for a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    bundle: Option<String>,
    /// Payload of the body.
    content: PayloadView,
    /// Id of the signing key.
    key: String,
    /// Signature scheme.
    scheme: &'static str,
    /// Status of the transaction.
    #[serde(flatten)]
    tx_status: TxStatus,
    /// Attachments of the body, oldest first; only in answers about a body.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<String>,
}

impl TransactionView {
    /// The transaction of `entry`, or a member of it; `None` if it has no such member.
    pub(crate) fn of(
        entry: &LogEntry,
        transaction: &Transaction,
        member: Option<u16>,
        kind: NetworkKind,
        tx_status: TxStatus,
        authentic: bool,
    ) -> Option<Self> {
        let Transaction { attachment, body, seal } = transaction;
        let (time, content) = match member {
            Some(index) => {
                let plain = body.member(index)?;
                (plain.time, PayloadView::of(&plain, kind))
            }
            None => (body.time, PayloadView::of(body, kind).with_members(entry, body)),
        };
        Some(Self {
            id: entry.id.member(member).to_string(),
            body: entry.body.member(member).to_string(),
            position: Cursor::of(entry.position),
            parents: attachment.transactions().map(|parent| parent.to_string()).collect(),
            anchor: HEXLOWER.encode(&attachment.anchor.to_bytes()),
            nonce: attachment.nonce.to_string(),
            authentic,
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: time.as_millis(),
            expires: body.expires.as_millis(),
            size: size(entry, body, member),
            member,
            bundle: member.map(|_| entry.id.to_string()),
            content,
            key: body.signing_key().to_string(),
            scheme: seal.scheme().name(),
            tx_status,
            attachments: Vec::new(),
        })
    }

    /// Whether the transaction registers its account.
    pub(crate) const fn registers(&self) -> bool {
        self.sequence == 0
    }

    /// Keeps ids, expiry and status, which posting clients need. The other fields are empty: with
    /// them, a client could test guesses of the content against the body id.
    #[must_use]
    pub(crate) fn redacted(self) -> Self {
        let zeros = TxId::ZERO.to_string();
        Self {
            parents: Vec::new(),
            anchor: zeros.clone(),
            nonce: "0".to_owned(),
            issuer: String::new(),
            sequence: 0,
            time: 0,
            size: 0,
            content: PayloadView::Withheld,
            key: zeros,
            ..self
        }
    }

    /// Adds all attachments of the body.
    #[must_use]
    pub(crate) fn with_attachments(self, attachments: &[TxId]) -> Self {
        let attachments = attachments.iter().map(|id| id.member(self.member).to_string()).collect();
        Self { attachments, ..self }
    }
}

/// Returns the bytes as text if they are valid UTF-8, else in hexadecimal.
pub(super) fn text_or_hex(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(HEXLOWER.encode(bytes))),
    }
}

/// The encoding of `value` in hexadecimal.
pub(super) fn hex(value: &impl Encode) -> String {
    HEXLOWER.encode(&value.to_bytes())
}
