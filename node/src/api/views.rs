//! JSON representation of transactions and readings.
//!
//! Ids are 64 lower-case hexadecimal digits, positions are decimal strings, and times are
//! milliseconds since the Unix epoch.

mod agreement;
pub(super) mod device;
pub(super) mod governance;
pub(super) mod market;
mod payload;
pub(super) mod tx_status;

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::{Decode as _, Encode},
    digest::{BodyId, TxId},
    machine::LogEntry,
    tx::{Body, Data, Payload, Transaction},
    units::Position,
};
use weft_formats::{Decoded, Rules};

pub(crate) use self::payload::PayloadView;
use super::{http::params::Cursor, views::tx_status::TxStatus};

/// Maximum length of the field `decoded` in JSON, in bytes. Clients accept events of 256 KiB, and
/// the escaped content can take 144 KiB.
const DECODED_BYTES_MAX: usize = 64 * 1024;

/// Result of a submission.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Submitted {
    /// Transaction id.
    pub(crate) id: String,
    /// Body id.
    pub(crate) body: String,
    /// Cursor of the transaction at this node.
    #[cfg_attr(test, schema(value_type = String))]
    pub(crate) position: Cursor,
    /// Status of the body; only with `wait=committed`.
    #[serde(flatten)]
    pub(crate) tx_status: Option<TxStatus>,
}

impl Submitted {
    /// The result for a transaction on disk.
    pub(crate) fn new(id: TxId, body: BodyId, position: Position) -> Self {
        let position = Cursor::of(position);
        Self { id: id.to_string(), body: body.to_string(), position, tx_status: None }
    }
}

/// Reading. Its content is in `text` if it is valid UTF-8, else in `data`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Content {
    /// Stream name.
    stream: String,
    /// Content type as a number.
    content_type: u16,
    /// Name of the content type, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type_name: Option<&'static str>,
    /// Content, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// Content in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// Decoded content: one item per member of a batch and per time of a SenML pack. Missing above
    /// 64 KiB; a query by time returns such content in pages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decoded: Vec<Decoded>,
    /// Id of the agreement to which the issuer reports the reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    agreement: Option<String>,
}

impl Content {
    /// `None` if the body is no reading.
    fn of(body: &Body) -> Option<Self> {
        let Data { stream, content_type, bytes } = body.payload.reading()?;
        let decode = |rules: Rules| {
            let decoded =
                rules.decode(stream.as_str(), *content_type, bytes, body.time.as_millis());
            let json = serde_json::to_vec(&decoded).ok()?;
            (json.len() <= DECODED_BYTES_MAX).then_some(decoded)
        };
        // Added values must not remove a field that clients got without them.
        let decoded = decode(Rules::LATEST).or_else(|| decode(Rules::V1)).unwrap_or_default();
        let (text, data) = text_or_hex(bytes);
        Some(Self {
            stream: stream.as_str().to_owned(),
            content_type: content_type.0,
            content_type_name: content_type.name(),
            text,
            data,
            decoded,
            agreement: match &body.payload {
                Payload::AgreementCall(call) => Some(call.agreement.to_string()),
                _ => None,
            },
        })
    }
}

/// Reading with its transaction.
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
    /// Reading from the store; `None` for other bodies.
    pub(crate) fn stored(entry: &LogEntry, body: Authentic<'_>, kind: NetworkKind) -> Option<Self> {
        Some(Self {
            cursor: Cursor::of(entry.position),
            id: entry.id.to_string(),
            body: entry.body.to_string(),
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: body.time.as_millis(),
            size: entry.bytes.into(),
            kind: "data",
            content: Content::of(&body)?,
            attached_at: None,
            source: None,
        })
    }

    /// Size of the decoded content in memory, in bytes.
    pub(super) fn decoded_bytes(&self) -> usize {
        self.content.decoded.iter().map(Decoded::memory_bytes).sum()
    }

    /// Reading from the event feed; `None` for other bodies.
    pub(crate) fn live(
        event: &crate::pipeline::feed::Attachment,
        kind: NetworkKind,
    ) -> Option<Self> {
        let (tx, body) = (&event.tx, &event.tx.transaction().body);
        Some(Self {
            cursor: Cursor::of(event.position),
            id: tx.id().to_string(),
            body: tx.body_id().to_string(),
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: body.time.as_millis(),
            size: tx.bytes().len() as u64,
            kind: "data",
            content: Content::of(body)?,
            attached_at: Some(event.at.as_millis()),
            source: Some(crate::ops::metrics::source_kind(&event.source)),
        })
    }
}

/// Transaction.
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
    /// Decodes the transaction of `entry` from its bytes; `None` if they are invalid.
    pub(crate) fn of(
        entry: &LogEntry,
        bytes: &[u8],
        kind: NetworkKind,
        tx_status: TxStatus,
        authentic: bool,
    ) -> Option<Self> {
        let Transaction { attachment, body, seal } = Transaction::from_bytes(bytes).ok()?;
        Some(Self {
            id: entry.id.to_string(),
            body: entry.body.to_string(),
            position: Cursor::of(entry.position),
            parents: attachment.transactions().map(|parent| parent.to_string()).collect(),
            anchor: HEXLOWER.encode(&attachment.anchor.to_bytes()),
            nonce: attachment.nonce.to_string(),
            authentic,
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: body.time.as_millis(),
            expires: body.expires.as_millis(),
            size: bytes.len() as u64,
            content: PayloadView::of(&body, kind),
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
        let attachments = attachments.iter().map(ToString::to_string).collect();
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
