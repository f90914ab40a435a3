//! Payload decoding: converts received bytes to the stored form of a reading.
//!
//! | Sent | Stored |
//! |---|---|
//! | SenML in JSON or CBOR | resolved SenML in deterministic CBOR |
//! | JSON | the same JSON without white space; numbers stay digit for digit |
//! | a body that the device sealed | that body, unchanged |
//! | declared text | the text in UTF-8, without white space around it |
//! | any other bytes | those bytes |
//!
//! Invariant: the stored form depends only on the bytes, their declared type and, for SenML with
//! relative times, the time of arrival. No decoder panics or recurses.
//!
//! Invariant: a payload without a declared type counts as SenML, JSON or a sealed body only if all
//! its bytes are valid as such. Otherwise it is stored unchanged, apart from the NUL that ends
//! a C string. An empty payload is a reading too, because devices send one as a signal.
//!
//! Left out on purpose: units and plausibility checks. The ledger stores the values of the device.

mod charset;
mod declared;
mod json;
mod sealed;
mod senml;
mod text;
mod times;

use std::time::Duration;

use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    market::batch::READING_BYTES_MAX,
    time::Time,
    tx::{ContentType, NetworkId, SealedBody},
};
use weft_formats::{
    check::{ContentError, check_cbor},
    without_final_nul,
};

use crate::upload::Defect;

pub(crate) use declared::Declared;
pub(crate) use times::{has_wrong_time, replace_wrong_times};
pub use weft_formats::detect_content_type;

/// Maximum lengths of a message, in bytes. A longer one is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SizeLimit {
    /// Of the payload as it is sent.
    pub(crate) payload: usize,
    /// Of its stored form, which resolved SenML and a conversion to UTF-8 make longer.
    pub(crate) stored: usize,
}

impl SizeLimit {
    /// The reading fits into a transaction with its stream name.
    pub(crate) const PUBLIC: Self = Self { payload: 16 * 1024, stored: 20 * 1024 };

    /// The reading fits into a chunk, which buyers and partners of each version can read.
    pub(crate) const PRIVATE: Self = Self { payload: READING_BYTES_MAX, stored: READING_BYTES_MAX };
}

/// Maximum difference between the clocks of device and gateway at which the device's time
/// identifies a reading. Clocks that restart at each boot usually differ more.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(7 * 86_400);

/// Decoded payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decoded {
    /// Reading that the gateway signs.
    Reading {
        /// Content type of the stored form.
        content_type: ContentType,
        /// Stored form.
        bytes: Vec<u8>,
        /// Time of the measurement, if the payload states an absolute one.
        time: Option<Time>,
        /// Why a stated time is unusable, if the sender can correct that.
        time_error: Option<Box<FormatError>>,
    },
    /// Body that the device sealed, with its id.
    Sealed(Box<SealedBody>, BodyId),
}

impl Decoded {
    fn untimed(content_type: ContentType, bytes: impl Into<Vec<u8>>) -> Self {
        Self::Reading { content_type, bytes: bytes.into(), time: None, time_error: None }
    }
}

/// Decodes a payload that arrived at `now`. `network` is the network of the ledger, if known.
pub(crate) fn decode(
    payload: &[u8],
    declared: Declared,
    network: Option<NetworkId>,
    now: Time,
    limit: SizeLimit,
) -> Result<Decoded, FormatError> {
    check_length(payload, limit.payload)?;
    let decoded = decode_as(payload, declared, network, now, limit)?;
    match &decoded {
        Decoded::Reading { bytes, .. } => check_length(bytes, limit.stored)?,
        // Such a body has the form of a transaction, also if its device is private.
        Decoded::Sealed(..) => check_length(payload, SizeLimit::PUBLIC.payload)?,
    }
    Ok(decoded)
}

pub(crate) const fn check_length(bytes: &[u8], limit: usize) -> Result<(), FormatError> {
    if bytes.len() > limit {
        return Err(FormatError::TooLong { actual: bytes.len(), limit });
    }
    Ok(())
}

fn decode_as(
    payload: &[u8],
    declared: Declared,
    network: Option<NetworkId>,
    now: Time,
    limit: SizeLimit,
) -> Result<Decoded, FormatError> {
    let (content_type, charset) = match declared {
        Declared::Nothing => return decode_undeclared(payload, network, now, limit),
        Declared::Sealed => return sealed::decode(payload, network),
        Declared::Type(content_type) => (content_type, None),
        Declared::Encoded(content_type, charset) => (content_type, Some(charset)),
    };
    match content_type {
        ContentType::TEXT => text::decode(payload, charset),
        ContentType::JSON => {
            json::decode(payload, charset).map(|json| senml::check_json(json, now))
        }
        ContentType::SENML_JSON => {
            senml::decode_json(text::trim_nul(&charset::to_utf8(payload, charset)?), now)
        }
        ContentType::SENML_CBOR => senml::decode_cbor(payload, now),
        ContentType::CBOR => {
            check_cbor(payload)?;
            Ok(Decoded::untimed(content_type, payload))
        }
        _ => Ok(Decoded::untimed(content_type, payload)),
    }
}

/// Decodes a payload of unknown type. Refuses only sealed bodies that nodes would reject.
fn decode_undeclared(
    payload: &[u8],
    network: Option<NetworkId>,
    now: Time,
    limit: SizeLimit,
) -> Result<Decoded, FormatError> {
    if let Ok(sealed) = SealedBody::from_bytes(payload) {
        return sealed::check(sealed, network);
    }
    // A pack that is too long when resolved stays as it was sent.
    let fits = |pack: &Decoded| match pack {
        Decoded::Reading { bytes, .. } => bytes.len() <= limit.stored,
        Decoded::Sealed(..) => false,
    };
    if let Some(senml) = senml::detect_cbor(payload, now).filter(fits) {
        return Ok(senml);
    }
    let payload = without_final_nul(payload);
    let structured = charset::to_utf8(payload, None).ok().and_then(|text| {
        senml::detect_json(&text, now).filter(fits).or_else(|| json::decode_structure(&text))
    });
    let as_sent = || Decoded::untimed(detect_content_type(payload), payload);
    Ok(structured.unwrap_or_else(as_sent))
}

/// Whether the time of a reading that arrived at `now` can help to recognise a repeat.
///
/// A device whose clock restarts at the same time at each boot sends equal payloads for different
/// readings. Storing a repeated message twice does less harm than losing one of these.
pub(crate) fn is_identity(time: Time, now: Time) -> bool {
    let difference = time.as_millis().abs_diff(now.as_millis());
    u128::from(difference) <= CLOCK_DIFFERENCE_MAX.as_millis()
}

/// Refusal of a payload. The device has to correct it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FormatError {
    /// The payload exceeds the limit.
    #[error("payload too long: {actual} bytes, the limit is {limit}; split it")]
    TooLong {
        /// Payload length, in bytes.
        actual: usize,
        /// Maximum length, in bytes.
        limit: usize,
    },
    /// The time field of the device has an unusable value.
    #[error("invalid time {actual:?} in {field}: {cause}")]
    Time {
        /// Path of the member.
        field: String,
        /// Start of its value.
        actual: String,
        /// Cause, and the next step.
        cause: &'static str,
    },
    /// The payload is not text in UTF-8 or in the declared encoding.
    #[error(
        "invalid UTF-8 text: {cause}; send UTF-8, or declare the encoding, as in \
        \"text/plain; charset=iso-8859-1\""
    )]
    Text {
        /// Position and cause.
        cause: String,
    },
    /// The payload does not have its declared type.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The payload is not a valid sealed body.
    #[error("invalid signed transaction: {cause}")]
    Sealed {
        /// Cause.
        cause: String,
    },
    /// The message of a private device cannot be kept private.
    #[error("message of a private device refused: {cause}")]
    Private {
        /// Cause, and the next step.
        cause: &'static str,
    },
    /// Points of the write API are invalid.
    #[error("{0}")]
    Points(String),
    /// The idempotency key was used with another payload.
    #[error("this Idempotency-Key was used with another payload; use a new key for each payload")]
    KeyReused,
}

impl FormatError {
    /// Returns the cause for the owner. The text of the error can quote the payload.
    pub(crate) const fn defect(&self) -> Defect {
        Defect::Invalid(match self {
            Self::TooLong { limit, .. } => return Defect::TooLong(*limit),
            Self::Time { cause, .. } | Self::Private { cause } => cause,
            Self::Text { .. } | Self::Content(ContentError::Text(_)) => {
                "it is not text in UTF-8; let the device declare its encoding"
            }
            Self::Content(ContentError::Json(_)) => {
                "it is invalid JSON; correct the payload or its content type"
            }
            Self::Content(ContentError::Cbor(_)) => {
                "it is invalid CBOR; correct the payload or its content type"
            }
            Self::Content(_) => "it is invalid SenML; correct the payload or its content type",
            Self::Sealed { .. } => {
                "it is no valid signed reading of this network; check the firmware"
            }
            Self::Points(_) => "it is invalid line protocol; see the answer in the client's log",
            Self::KeyReused => {
                "its Idempotency-Key was used with another payload; use a new key for each reading"
            }
        })
    }
}

#[cfg(test)]
mod tests;
