//! JSON representation of transactions and readings.
//!
//! Ids are 64 lower-case hexadecimal digits, positions are decimal strings, and times are
//! milliseconds since the Unix epoch.

pub(super) mod market;
mod payload;
pub(super) mod tx_status;

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_api::{
    self as host, BodyView, DecodedContent, ReadingView, TxDetails, TxStatus, payloads::MemberView,
};
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::Encode,
    digest::{BodyId, KeyId, TxId},
    machine::LogEntry,
    tx::{Body, BodyReading, Data, Payload, Transaction},
    units::Position,
};
use weft_formats::{Decoded, Rules};

pub(crate) use self::payload::{describe_device_change, describe_payload};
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

/// Decodes one of the readings of `body`.
fn decode_content(body: &Body, reading: &BodyReading<'_>) -> DecodedContent {
    let Data { stream, content_type, bytes } = reading.data;
    let decode = |rules: Rules| {
        let decoded = rules.decode(stream.as_str(), *content_type, bytes, reading.time.as_millis());
        let json = serde_json::to_vec(&decoded).ok()?;
        (json.len() <= DECODED_BYTES_MAX).then_some(decoded)
    };
    // Added values must not remove a field that clients got without them.
    let decoded = decode(Rules::LATEST).or_else(|| decode(Rules::V1)).unwrap_or_default();
    let (text, data) = text_or_hex(bytes);
    DecodedContent {
        raw: ReadingView {
            stream: stream.as_str().to_owned(),
            content_type: content_type.0,
            content_type_name: content_type.name().map(str::to_owned),
            text,
            data,
        },
        decoded,
        agreement: match &body.payload {
            Payload::AgreementCall(call) => Some(call.agreement),
            _ => None,
        },
    }
}

/// Reading with its transaction. A member of a bundle has its own ids, time and size.
// Clients decode a reading only on demand, so their type lacks the added fields.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Reading {
    #[serde(flatten)]
    shared: host::Reading,
    /// Index of the reading in its bundle, if it is a member of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<u16>,
    /// Always `data`.
    kind: &'static str,
    /// Decoded content: one item per member of a batch and per time of a SenML pack. Missing above
    /// 64 KiB; a query by time returns such content in pages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    decoded: Vec<Decoded>,
    /// Id of the agreement to which the issuer reports the reading.
    #[serde(with = "weft_api::text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    agreement: Option<BodyId>,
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
        self.decoded.iter().map(Decoded::memory_bytes).sum()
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
        let live = |reading| {
            let mut shown = Self::of(&entry, body, &reading, kind);
            shown.shared.attached_at = Some(event.at.as_millis());
            shown.shared.source = Some(source_kind(&event.source).to_owned());
            shown
        };
        body.readings().filter(is_selected).map(live).collect()
    }

    fn of(entry: &LogEntry, body: &Body, reading: &BodyReading<'_>, kind: NetworkKind) -> Self {
        let DecodedContent { raw, decoded, agreement } = decode_content(body, reading);
        let shared = host::Reading {
            cursor: Cursor::of(entry.position).into(),
            id: entry.id.member(reading.member),
            body: entry.body.member(reading.member),
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: reading.time.as_millis(),
            size: size(entry, body, reading.member),
            content: raw,
            attached_at: None,
            source: None,
        };
        Self { shared, member: reading.member, kind: "data", decoded, agreement }
    }
}

/// Size of a transaction or of one member, in bytes. That of a bundle would reveal the length of
/// other members.
fn size(entry: &LogEntry, body: &Body, member: Option<u16>) -> u64 {
    let member = member.and_then(|at| body.payload.bundle()?.members().get(usize::from(at)));
    member.map_or(entry.bytes.into(), |member| member.encoded_bytes() as u64)
}

/// The transaction of `entry`, or a member of it; `None` if it has no such member.
pub(crate) fn describe_transaction(
    entry: &LogEntry,
    transaction: &Transaction,
    member: Option<u16>,
    kind: NetworkKind,
    status: TxStatus,
    authentic: bool,
) -> Option<TxDetails> {
    let Transaction { attachment, body, seal } = transaction;
    let (time, mut content) = match member {
        Some(index) => {
            let plain = body.member(index)?;
            (plain.time, describe_payload(&plain, kind))
        }
        None => (body.time, describe_payload(body, kind)),
    };
    if let BodyView::Bundle(bundle) = &mut content {
        bundle.members.extend(body.readings().map(|reading| MemberView {
            id: entry.id.member(reading.member),
            body: entry.body.member(reading.member),
            time: reading.time.as_millis(),
            content: decode_content(body, &reading),
        }));
    }
    Some(TxDetails {
        id: entry.id.member(member),
        body: entry.body.member(member),
        position: Cursor::of(entry.position).into(),
        parents: attachment.transactions().collect(),
        anchor: hex(&attachment.anchor),
        nonce: attachment.nonce.to_string(),
        issuer: body.issuer.text(kind),
        authentic,
        sequence: body.sequence.0,
        time: time.as_millis(),
        expires: body.expires.as_millis(),
        size: size(entry, body, member),
        member,
        bundle: member.map(|_| entry.id),
        content,
        key: body.signing_key(),
        scheme: seal.scheme(),
        fate: status,
        attachments: Vec::new(),
    })
}

/// Keeps ids, expiry and status, which posting clients need. The other fields are empty: with them,
/// a client could test guesses of the content against the body id.
pub(crate) fn redact(details: TxDetails) -> TxDetails {
    TxDetails {
        parents: Vec::new(),
        anchor: TxId::ZERO.to_string(),
        nonce: "0".to_owned(),
        issuer: String::new(),
        sequence: 0,
        time: 0,
        size: 0,
        content: BodyView::Withheld,
        key: KeyId::ZERO,
        ..details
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
