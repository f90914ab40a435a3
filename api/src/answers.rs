//! Node API responses: tips, accounts, transactions and readiness.
//!
//! Invariant: ids, cursors and schemes are parsed on arrival, so an invalid text is an error of the
//! request that returned it. Unknown fields are ignored, so that clients can use newer nodes.

use std::{fmt, num::ParseIntError, str::FromStr};

use serde::{Deserialize, Serialize, Serializer};
use weft_core::{
    address::NetworkKind,
    digest::{BodyId, GenesisId, KeyId, TxId},
    genesis::Genesis,
    keys::Scheme,
    params::Params,
    replay::SequenceRestart,
    tx::{CommitRef, NetworkId},
};

use super::{
    BodyView, LedgerAccount, Problem, ReadingView, TxStatus,
    agreements::Base64,
    text::{self, encoded::Encoded},
};

/// Position in the local transaction order of one node, counted from 1. Other nodes have other
/// orders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct Cursor(pub u64);

impl Cursor {
    /// Position before the first transaction.
    pub const START: Self = Self(0);
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Cursor {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

impl FromStr for Cursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        text.parse().map(Self).map_err(CursorError)
    }
}

impl TryFrom<String> for Cursor {
    type Error = CursorError;

    fn try_from(text: String) -> Result<Self, CursorError> {
        text.parse()
    }
}

/// Error of a text that is not a cursor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor: expected a number that a node returned: {0}")]
pub struct CursorError(ParseIntError);

/// Tips and the requirements of the network for new transactions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "TipsAnswer")]
pub struct Tips {
    /// Transactions without children, at most 64, in random order.
    pub tips: Vec<TxId>,
    /// Reference of a recent commit.
    pub anchor: CommitRef,
    /// Number of zero bits that a small transaction needs.
    pub work_bits: u8,
    /// Network id, which each body contains.
    pub network: NetworkId,
    /// Genesis id of the network.
    pub genesis: GenesisId,
    /// Kind of the network, which determines the address prefix.
    pub kind: NetworkKind,
    /// Signature schemes that the network accepts.
    pub schemes: Vec<Scheme>,
}

/// Parameters for new transactions.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Tips))]
pub struct TipsAnswer {
    /// Tips to attach to, at most 64, in random order.
    #[serde(with = "text::list")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    tips: Vec<TxId>,
    /// Anchor for new attachments: 32 bytes in hexadecimal.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    anchor: Encoded<CommitRef>,
    /// Proof of work for a small transaction, in zero bits.
    work_bits: u8,
    /// Network number in bodies: 4 bytes in hexadecimal.
    network: String,
    /// Id of the genesis.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    genesis: GenesisId,
    /// Prefix of addresses.
    prefix: String,
    /// Signature schemes that the network accepts.
    #[serde(with = "text::list")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    schemes: Vec<Scheme>,
    /// Software version of the node. Missing up to 0.4.0.
    #[serde(default)]
    version: String,
    /// Present at a site, where a client publishes to a new stream only if its user says so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub site: bool,
}

impl TipsAnswer {
    /// Describes the tips of a node. `params` are those in force at `anchor`.
    pub fn new(tips: Vec<TxId>, anchor: CommitRef, params: &Params, genesis: &Genesis) -> Self {
        Self {
            tips,
            anchor: Encoded(anchor),
            work_bits: params.work_bits,
            network: genesis.network().to_string(),
            genesis: genesis.id(),
            prefix: genesis.kind.prefix().to_owned(),
            schemes: params.schemes.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            site: false,
        }
    }
}

impl TryFrom<TipsAnswer> for Tips {
    type Error = String;

    fn try_from(answer: TipsAnswer) -> Result<Self, String> {
        let kinds = [NetworkKind::Public, NetworkKind::Test];
        let kind = kinds.into_iter().find(|kind| kind.prefix() == answer.prefix);
        let [a, b, c, d, ..] = answer.genesis.0;
        Ok(Self {
            tips: answer.tips,
            anchor: answer.anchor.0,
            work_bits: answer.work_bits,
            network: NetworkId([a, b, c, d]),
            genesis: answer.genesis,
            kind: kind.ok_or_else(|| format!("unknown address prefix {:?}", answer.prefix))?,
            schemes: answer.schemes,
        })
    }
}

/// Acknowledgement: the transaction is stored durably on the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = StoredTransaction))]
pub struct Submitted {
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Position in the node's local order.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub position: Cursor,
}

/// Response to a request with several bodies.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct SubmittedBodies {
    /// The first bodies of the request, all stored durably on the node.
    pub submitted: Vec<Submitted>,
    /// Refusal of the next body. No later one was attached.
    pub refused: Option<Problem>,
}

/// Account in the last commit, and the next sequence at this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Account {
    /// Account address.
    pub address: String,
    /// Sequence for the next body: one above the highest sequence that a key of the account signed,
    /// ordered or not. 0 if the ledger refused the registration of the account.
    pub next: u64,
    /// Whether this node has the first key of the account.
    pub registered: bool,
    /// Account state on the ledger.
    #[serde(flatten)]
    pub ledger: LedgerAccount,
    /// Present if a change of the key has lowered `next` and `consumed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartInfo>,
    /// Whether the network admits all bodies of the account. False only on a network for members.
    pub admitted: bool,
}

impl Account {
    /// The sequences that changes of the key have reopened.
    pub fn sequence_restart(&self) -> Option<&SequenceRestart> {
        self.restart.as_ref().map(|restart| &restart.bytes.0)
    }
}

/// Restart of the sequences of an account. In a reopened sequence, a body needs a recent beacon,
/// unless it is a new reading under a new key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = SequenceRestart))]
pub struct RestartInfo {
    /// Commit of the last restart.
    commit: u64,
    /// The SequenceRestart, encoded in Base64.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    bytes: Base64<SequenceRestart>,
}

impl From<SequenceRestart> for RestartInfo {
    fn from(restart: SequenceRestart) -> Self {
        Self { commit: restart.commit.0, bytes: Base64(restart) }
    }
}

/// Page of an ascending list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// Items in ascending order. A page may be shorter than requested, or empty, before the end.
    pub items: Vec<T>,
    /// Cursor of the next page. Unchanged at the end of the list.
    pub next: Cursor,
}

/// Reading in lists and events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ReadingFields))]
pub struct Reading {
    /// Position in the answering node's local order.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub cursor: Cursor,
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Address of the issuer.
    pub issuer: String,
    /// Sequence of the body.
    pub sequence: u64,
    /// Time of the device's clock, in ms since the Unix epoch; 0 = no clock.
    pub time: u64,
    /// Length of the transaction, in bytes.
    pub size: u64,
    /// Content of the reading.
    #[serde(flatten)]
    #[cfg_attr(feature = "openapi", schema(inline))]
    pub content: ReadingView,
    /// Time at which the answering node attached it, in ms since the Unix epoch. Live events only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attached_at: Option<u64>,
    /// Source of the transaction: `local`, `gossip` or `answer`. Live events only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

impl Reading {
    /// Decodes the content: one result per member of a batch and per time of a SenML pack.
    pub fn decoded(&self) -> Vec<weft_formats::Decoded> {
        self.content.decoded(self.time)
    }
}

/// Entry of the transaction log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LogLine {
    /// Position in the node's local order.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub cursor: Cursor,
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
}

/// Page of the transaction log.
#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LogPage {
    /// Entries in ascending order.
    pub transactions: Vec<LogLine>,
    /// Cursor of the next page.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub next: Cursor,
}

/// Transaction, or a member of a bundle as a plain reading with its own ids, time and size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Described))]
pub struct TxDetails {
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Position in the answering node's local order.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub position: Cursor,
    /// Transactions that this one approves.
    #[serde(with = "text::list")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub parents: Vec<TxId>,
    /// Commit reference of the anchor, in hexadecimal.
    pub anchor: String,
    /// Nonce of the proof of work, as a decimal string: it can exceed the integers of JSON.
    pub nonce: String,
    /// Address of the issuer that the body names.
    pub issuer: String,
    /// Whether the ledger authorises the signing key for the issuer. If not, the body is no
    /// statement of that account.
    pub authentic: bool,
    /// Sequence of the body.
    pub sequence: u64,
    /// Time of the device's clock, in ms since the Unix epoch; 0 = no clock.
    pub time: u64,
    /// Ledger time from which the body can no longer take effect, in ms since the Unix epoch; 0 =
    /// no expiry.
    pub expires: u64,
    /// Length of the transaction, in bytes.
    pub size: u64,
    /// Index in the bundle, for a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<u16>,
    /// Transaction id of the bundle, for a member.
    #[serde(default, with = "text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub bundle: Option<TxId>,
    /// Payload of the body.
    pub content: BodyView,
    /// Id of the signing key.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub key: KeyId,
    /// Scheme of the signing key.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub scheme: Scheme,
    /// Status of the transaction, or of the body if a body was requested.
    #[serde(flatten)]
    pub fate: TxStatus,
    /// Attachments of the body, oldest first; only in answers about a body.
    #[serde(default, with = "text::list", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub attachments: Vec<TxId>,
}

/// Readiness of a node, with the result of each check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Readiness {
    /// Whether all checks passed.
    pub ready: bool,
    /// The checks.
    pub checks: Vec<ReadinessCheck>,
}

/// Result of one health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Check))]
pub struct ReadinessCheck {
    /// `store`, `machine`, `peers`, `sync`, `finality`, `validator`, `evidence` or `clock`; also
    /// `protocol` while a new network starts, `recovery` after a peer has reported a committee
    /// recovery, `buyer` while the key for purchases is not in force, `history` about a second
    /// history, and `files` for a minute after a lack of open files.
    pub name: String,
    /// Whether the check passed.
    pub ok: bool,
    /// Whether the check passed, but needs attention: `detail` then has a cause and a next step. A
    /// node of 0.4.0 omits it.
    pub warning: Option<bool>,
    /// State of the node. If the check failed: the cause and the next step.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = String, required = true))]
    pub detail: Option<String>,
}

impl ReadinessCheck {
    /// A passed check, with the state of the node.
    #[doc(hidden)]
    pub fn passed(name: &str, detail: impl Into<String>) -> Self {
        Self { name: name.to_owned(), ok: true, warning: Some(false), detail: Some(detail.into()) }
    }

    /// A passed check that needs attention, with the cause and the next step.
    pub fn warned(name: &str, detail: impl Into<String>) -> Self {
        Self { warning: Some(true), ..Self::passed(name, detail) }
    }

    /// A failed check, with the cause and the next step.
    #[doc(hidden)]
    pub fn failed(name: &str, detail: impl Into<String>) -> Self {
        Self { ok: false, ..Self::passed(name, detail) }
    }
}
