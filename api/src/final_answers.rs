//! Node API responses on finality: transaction status, commits and ledger accounts.

use serde::{Deserialize, Serialize};
use weft_core::{
    codec::Decode as _,
    digest::{BodyId, CommitId, TxId},
    outcome::Outcome,
    tx::CommitRef,
    units::Sequence,
};

use super::{BodyView, text};

/// Finality state of a transaction or a body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TxState {
    /// Stored on the node.
    #[default]
    Attached,
    /// Ordered, with a final outcome.
    Committed,
    /// Certified by a quorum of validators.
    Certified,
}

/// Status of a transaction or body.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Fate))]
pub struct TxStatus {
    /// `attached`: stored on disk at this node; `committed`: ordered by a commit with a final
    /// outcome; `certified`: a quorum of validators signed the commit.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = String, required = true))]
    pub state: TxState,
    /// The commit that ordered the transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<u64>,
    /// Index of the transaction in the commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaf: Option<u32>,
    /// Result of the execution.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<TxOutcome>,
    /// Whether no leader can order any attachment of the body. Attach the body again, or post it
    /// again so that the node does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// The transaction that consumed the sequence, for outcome `seq_used` and if known.
    #[serde(default, with = "text::optional", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub winner: Option<TxId>,
}

impl LedgerAccount {
    /// Whether a body has used `sequence`, or the ledger has given it up.
    pub fn has_used(&self, sequence: Sequence) -> bool {
        let is_skipped = self.gaps.iter().any(|gap| (gap.first..gap.end).contains(&sequence.0));
        sequence.0 < self.consumed && !is_skipped
    }
}

impl TxStatus {
    /// Whether the outcome is final for all attachments of the body.
    pub fn is_settled(&self) -> bool {
        self.outcome.as_ref().is_some_and(TxOutcome::is_settled)
    }

    /// Whether the body must be attached again.
    pub fn needs_attachment(&self) -> bool {
        self.stale || self.typed().needs_attachment()
    }
}

/// Result of the execution of a body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = OutcomeShown))]
pub struct TxOutcome {
    /// `applied`, `bad_anchor`, `no_account`, `bad_key`, `expired`, `seq_used`, `insufficient`,
    /// `dust`, `no_offer`, `offer_differs`, `no_channel`, `not_yours`, `bad_expiry`, `bad_claim`,
    /// `small_deposit`, `not_member`, `no_device`, `no_grant`, `not_allowed`, `device_taken`,
    /// `not_governor`, `no_proposal`, `bad_config`, `proposal_limit`, `recovery_refused`,
    /// `device_locked`, `no_module`, `no_party`, `no_agreement`, `bad_evidence`, `rejected`,
    /// `module_failed`, `outdated_vote` or `compute_limit`.
    pub code: String,
    /// Description of the code.
    pub detail: String,
}

impl TxOutcome {
    /// Whether the transaction took effect.
    pub fn is_applied(&self) -> bool {
        self.typed() == Outcome::Applied
    }

    /// Whether this outcome is final for all attachments of the body.
    pub fn is_settled(&self) -> bool {
        weft_views::is_settled(&self.code)
    }
}

/// Commit of a transaction, or of a member of a bundle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = CommittedEvent))]
pub struct Committed {
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit.
    pub leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub time: u64,
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Result of the execution.
    pub outcome: TxOutcome,
    /// Address of the issuer; only in filtered streams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// Sequence of the body; only in filtered streams.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
}

/// Account state on the ledger, as of a commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LedgerAccount {
    /// Whether the account exists on the ledger.
    pub exists: bool,
    /// Balance in base units, as a decimal string: it can exceed the integers of JSON.
    pub balance: String,
    /// One above the highest used sequence.
    pub consumed: u64,
    /// Ranges of lower sequences that are still unused, ascending.
    pub gaps: Vec<SequenceGap>,
    /// Id of the current key.
    pub key: String,
    /// Index of the commit that this state is of.
    pub commit: u64,
}

/// Range of skipped sequences that may still be used: from `first` up to, but excluding, `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Gap))]
pub struct SequenceGap {
    /// First sequence.
    pub first: u64,
    /// One above the last sequence.
    pub end: u64,
}

/// Transaction that consumed a sequence of its account.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Done))]
pub struct HistoryEntry {
    /// Sequence of the body.
    pub sequence: u64,
    /// Ordered transaction.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Time of the device's clock, in ms since the Unix epoch; 0 = no clock.
    pub time: u64,
    /// Payload of the body.
    pub content: BodyView,
    /// Status of the body.
    #[serde(flatten)]
    pub fate: TxStatus,
}

/// Transfer received by an account.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Received))]
pub struct IncomingTransfer {
    /// Address of the sender.
    pub from: String,
    /// Amount received by this account, in base units, as decimal text.
    pub amount: String,
    /// Whole transfer, with the sequence of the sender.
    #[serde(flatten)]
    pub done: HistoryEntry,
}

/// Commit with the transactions that it ordered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Commit {
    /// Index of the commit. The first commit has index 1.
    pub index: u64,
    /// Commit id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: CommitId,
    /// Id of the previous commit.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub previous: CommitId,
    /// Epoch whose committee made the commit.
    pub epoch: u32,
    /// Round of the leader.
    pub round: u64,
    /// Committee index of the leader.
    pub leader: u16,
    /// Ledger time: the median clock of the committee, in ms since the Unix epoch.
    pub time: u64,
    /// Whether a quorum certified the commit.
    pub certified: bool,
    /// Reference for bodies that name the commit as their beacon: 32 bytes in hexadecimal.
    pub reference: String,
    /// Merkle root of the ledger in hexadecimal; only in some commits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_root: Option<String>,
    /// Transactions in ledger order, at most 4,096.
    pub leaves: Vec<CommitLeaf>,
}

impl Commit {
    /// Returns the commit reference for [`Draft::beacon`](weft_device::Draft::beacon).
    pub fn beacon(&self) -> Option<CommitRef> {
        // A commit reference has the size of an id and is encoded like one.
        let reference: TxId = self.reference.parse().ok()?;
        CommitRef::from_bytes(reference.as_bytes()).ok()
    }
}

/// Transaction in a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = LeafShown))]
pub struct CommitLeaf {
    /// Transaction id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Result of the execution.
    pub outcome: TxOutcome,
}

/// Finality progress of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = FinalityStatus))]
pub struct Finality {
    /// Index of the last commit; 0 is the genesis.
    pub committed: u64,
    /// Id of the last commit; without one, the id of the genesis.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub commit: CommitId,
    /// Ledger time of the last commit, in ms since the Unix epoch.
    pub time: u64,
    /// Time at which this node made the last commit, or started, in ms since the Unix epoch.
    pub made_at: u64,
    /// Index of the last certified commit.
    pub certified: u64,
    /// Number of the epoch in force.
    pub epoch: u32,
    /// Highest round with a quorum of checkpoints.
    pub round: u64,
    /// Round that at least one honest validator has reached, as seen since the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heard: Option<u64>,
    /// Attached transactions without a commit.
    pub unordered: u64,
    /// Acknowledged bodies without a settled outcome. The node attaches them again as needed.
    pub open_bodies: u64,
    /// Index of the oldest commit that is kept; 1 for a complete history.
    pub lowest: u64,
    /// Signing state: `follower` (not a validator), `asking` (recovering its last signed round from
    /// the other validators), `active`, `observer` (its disk lacks signed checkpoints; signing
    /// resumes at `signs_from`) or `alarmed`.
    pub signing: String,
    /// Round at which an `observer` resumes signing, once enough validators have answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signs_from: Option<u64>,
}
