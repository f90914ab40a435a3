//! JSON types by which a site signs and delivers the changes of its owner.
//!
//! Invariant: [`Record`] is also the format of the files in `KEYFILE.changes`.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_api::{Finding, NodeClient, TxOutcome, TxStatus};
use weft_core::{
    codec::{Decode, Encode},
    digest::TxId,
    tx::{Payload, SealedBody},
    units::CommitIndex,
};
use weft_delivery::{Origin, Signer};
use weft_text::{Error, format::hex};

/// Request of `POST /changes`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Order {
    /// The encoded payload, in hexadecimal.
    #[serde(with = "encoded")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub payload: Payload,
    /// A reserved sequence. By default, the site takes the next one.
    pub sequence: Option<u64>,
    /// Whether the body has no expiry.
    #[serde(default)]
    pub lasting: bool,
    /// The call id.
    pub once: Option<String>,
    /// The caller's own record of that id, which the site or its backup can lack.
    pub earlier: Option<Record>,
    /// Whether the owner confirms that no payment after the backup has paid this id.
    #[serde(default)]
    pub confirm_unpaid: bool,
}

/// A signed body, and the answer of `POST /changes`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Signed {
    /// The encoded body with its signature, in hexadecimal.
    #[serde(with = "encoded")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub sealed: SealedBody,
    /// Whether a site has signed the body for an earlier call.
    pub repeat: bool,
    /// The result, if that site has it already.
    pub settled: Option<Settled>,
}

/// Request of `POST /deliveries`.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Delivery {
    #[serde(with = "encoded")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub sealed: SealedBody,
    pub once: Option<String>,
    /// As in [`Signed`].
    #[serde(default)]
    pub repeat: bool,
    /// The transaction of an earlier answer. With it, the site waits for the outcome.
    pub id: Option<String>,
}

/// Answer of `POST /deliveries`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Delivered {
    pub id: Option<String>,
    pub settled: Option<Settled>,
}

/// Request of `POST /sequences`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Reservation {
    pub count: u32,
}

/// Answer of `POST /sequences`. The sequence that registers an account is alone.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Reserved {
    pub first: u64,
    pub count: u32,
}

/// A signed body.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = CallRecord))]
pub struct Record {
    pub body: String,
    pub sequence: u64,
    /// In ms since the Unix epoch; 0 = never.
    pub expires: u64,
    /// Receivers and amounts, if the body moves money.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub once: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<Settled>,
    /// Whether the body took effect in a history that the ledger has left. Its caller was not told
    /// to take a new id, so a refusal frees the id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undone: bool,
    #[serde(with = "encoded")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub sealed: SealedBody,
}

/// A status that can never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Settled {
    /// The transaction id, if a node has attached the body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Whether a site signs a new body for the call id, because this one has lost its sequence or
    /// has expired. After any other refusal, the caller was told to take a new id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub void: bool,
    #[serde(flatten)]
    pub status: TxStatus,
}

impl Order {
    /// A body with the next sequence and the usual expiry.
    pub const fn new(payload: Payload) -> Self {
        Self {
            payload,
            sequence: None,
            lasting: false,
            once: None,
            earlier: None,
            confirm_unpaid: false,
        }
    }
}

impl From<SealedBody> for Signed {
    fn from(sealed: SealedBody) -> Self {
        Self { sealed, repeat: false, settled: None }
    }
}

impl Record {
    pub fn new(sealed: SealedBody, summary: Option<String>, once: Option<String>) -> Self {
        Self {
            body: sealed.body.id().to_string(),
            sequence: sealed.body.sequence.0,
            expires: sealed.body.expires.as_millis(),
            summary,
            once,
            settled: None,
            undone: false,
            sealed,
        }
    }

    /// The verdict of a node that shows the whole history of the account at `address`.
    pub async fn examine(&self, node: &NodeClient, address: &str) -> Result<Finding, Error> {
        // A closed gap then counts as a refusal, as long as the node has pruned nothing.
        let origin = Origin::Queue { after: CommitIndex::ZERO, signer: Signer::Absent };
        Ok(node.examine(address, &self.sealed.body, origin).await?)
    }
}

impl Settled {
    pub fn of(id: Option<TxId>, status: TxStatus) -> Self {
        Self { id: id.map(|id| id.to_string()), void: false, status }
    }

    /// Sets [`Self::void`] for a refusal that has not used the sequence.
    #[must_use]
    pub fn at_site(self) -> Self {
        let void = self.refusal().is_some_and(|outcome| !outcome.typed().consumes_sequence());
        Self { void, ..self }
    }

    /// The outcome, unless the body took effect.
    pub fn refusal(&self) -> Option<&TxOutcome> {
        self.status.outcome.as_ref().filter(|outcome| !outcome.is_applied())
    }
}

/// The bytes of a value, in hexadecimal.
mod encoded {
    use serde::{Deserializer, Serializer, de::Error as _};

    use super::*;

    pub(super) fn serialize<S: Serializer>(value: &impl Encode, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&hex(&value.to_bytes()))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>, T: Decode>(from: D) -> Result<T, D::Error> {
        let bytes = HEXLOWER.decode(String::deserialize(from)?.as_bytes());
        T::from_bytes(&bytes.map_err(D::Error::custom)?).map_err(D::Error::custom)
    }
}
