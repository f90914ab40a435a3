//! Node API responses on epochs: configs, validators and proposals.
//!
//! Invariant: encoded configs, proposals and handovers are decoded on arrival, and not verified.

use serde::{Deserialize, Serialize};
use weft_core::{
    address::{Address, NetworkKind},
    commit::CommitRecord,
    committee::Author,
    digest::{BodyId, CommitId, ConfigId, NodeId},
    epoch::{Governors, Handover, NetworkConfig, OpenProposal, ProtocolRules},
    genesis::Genesis,
    time::Time,
    tx::GovernanceProposal,
    units::CommitIndex,
};

use crate::text::{self, encoded::Encoded};

/// The current epoch, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NetworkInfo {
    /// The config in force.
    pub config: ConfigInfo,
    /// Number of the epoch in force.
    pub epoch: u32,
    /// Index of the first commit of the epoch.
    pub first_commit: u64,
    /// State of the validators, by place.
    pub validators: Vec<ValidatorInfo>,
    /// The approved config that is not in force yet.
    pub pending: Option<PendingInfo>,
    /// Open proposals, oldest first.
    pub proposals: Vec<ProposalInfo>,
    /// `open` (leaders commit), `closing` (handover votes are missing), `recovering` (recovery
    /// votes are missing) or `switching` (commits before the handover are missing).
    pub phase: String,
    /// Weight of the recovery votes so far; null outside of the phase `recovering`.
    pub recovery_weight: Option<u64>,
    /// Whether the node takes proposals and approvals; in a new network, false until a quorum of
    /// the validators signs.
    pub accepts_proposals: bool,
    /// The lowest number that no config has used.
    pub next_number: u32,
    /// Time since the last commit, or since the start of the node or epoch, in ms.
    pub standstill_ms: u64,
    /// Standstill from which the node signs a recovery, in ms.
    pub recovery_after_ms: u64,
    /// An epoch that began with a recovery file which the node lacks, according to a peer.
    pub needs_recovery_file: Option<u32>,
    /// Reports of such a file that the operator has not answered.
    pub recovery_reports: Vec<RecoveryReportInfo>,
    /// The last commit of the node.
    pub last_commit: LastCommit,
    /// Index of the last certified commit.
    pub certified: u64,
    /// Id of the answering node.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub node: NodeId,
    /// Newest protocol version that the answering node supports.
    pub newest_protocol: u16,
    /// Random bytes that the next recovery command signs, in hexadecimal.
    pub challenge: String,
}

/// Statement of a peer that an epoch began with a recovery file. Any peer can invent one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct RecoveryReportInfo {
    /// Node id of the peer.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub reporter: NodeId,
    /// The epoch that the file starts.
    pub epoch: u32,
    /// Index of the last commit before that epoch.
    pub commit: u64,
    /// Id of the file.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub file: CommitId,
    /// Whether the node is not ready until its operator answers.
    pub awaits_operator: bool,
}

impl RecoveryReportInfo {
    /// Describes the report of a peer.
    #[doc(hidden)]
    pub const fn new(
        reporter: NodeId,
        epoch: u32,
        commit: CommitIndex,
        file: CommitId,
        awaits_operator: bool,
    ) -> Self {
        Self { reporter, epoch, commit: commit.0, file, awaits_operator }
    }
}

/// State of a validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ValidatorInfo {
    /// Index in the committee.
    pub place: u16,
    /// Node id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub node: NodeId,
    /// Weight of its votes.
    pub weight: u64,
    /// `signing`, `syncing`, `no_signing_memory`, `waiting` (answers and does not sign) or
    /// `silent`.
    pub state: String,
    /// Newest protocol version that the validator supports, if known.
    pub newest_protocol: Option<u16>,
    /// Whether the validator signals readiness for the pending config.
    pub ready: bool,
    /// The last commit of the validator, if the validator sent a recent report.
    pub commit: Option<CommitInfo>,
    /// Estimated time until a validator without signing memory signs again, in seconds.
    pub signs_in_seconds: Option<u64>,
}

/// Index and id of a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CommitInfo {
    /// Index of the commit.
    pub index: u64,
    /// Commit id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: CommitId,
}

impl CommitInfo {
    /// Names a commit.
    #[doc(hidden)]
    pub const fn new(index: CommitIndex, id: CommitId) -> Self {
        Self { index: index.0, id }
    }
}

/// The last commit of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LastCommit {
    /// Index of the commit; 0 is the genesis.
    pub index: u64,
    /// Commit id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: CommitId,
    /// Ledger time, in ms since the Unix epoch.
    pub time: u64,
    /// The commit record, encoded in hexadecimal. Clients without access to all content get the
    /// record only once the standstill allows a recovery.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    record: Option<Encoded<CommitRecord>>,
}

impl LastCommit {
    /// Describes a commit, with its record if the client may see it.
    pub fn new(index: CommitIndex, id: CommitId, time: Time, record: Option<CommitRecord>) -> Self {
        Self { index: index.0, id, time: time.as_millis(), record: record.map(Encoded) }
    }

    /// The commit record, unless the node withholds it.
    pub fn record(&self) -> Option<&CommitRecord> {
        self.record.as_ref().map(|record| &record.0)
    }
}

/// An approved config that is not in force yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PendingInfo {
    /// The config.
    pub config: ConfigInfo,
    /// Ledger time from which the readiness of a quorum is enough, in ms since the Unix epoch.
    pub deadline: u64,
}

impl PendingInfo {
    /// Adds the deadline to a config.
    #[doc(hidden)]
    pub const fn new(config: ConfigInfo, deadline: Time) -> Self {
        Self { config, deadline: deadline.as_millis() }
    }
}

/// A proposal that lacks approvals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProposalInfo {
    /// Id of the body that made the proposal.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: BodyId,
    /// The changes, one line each, for people.
    pub changes: Vec<String>,
    /// The changes, with only those parameters that an approval would change now.
    pub effects: Vec<String>,
    /// Ledger time from which the readiness of a quorum is enough, in ms since the Unix epoch.
    pub deadline: u64,
    /// Addresses that approved, the proposer first.
    pub approvals: Vec<String>,
    /// Weight of the approvals.
    pub weight: u64,
    /// Ledger time at which the proposal expires, in ms since the Unix epoch.
    pub expiry: u64,
    /// The proposal, encoded in hexadecimal.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    bytes: Encoded<GovernanceProposal>,
}

impl ProposalInfo {
    /// Describes a proposal under `config`. `base` is the config that an approval would change: the
    /// pending one, or that in force.
    pub fn new(
        open: &OpenProposal,
        config: &NetworkConfig,
        base: &NetworkConfig,
        kind: NetworkKind,
    ) -> Self {
        let changes = &open.proposal.changes;
        Self {
            id: open.id,
            changes: changes.iter().map(|change| change.describe(kind)).collect(),
            effects: changes.iter().map(|change| change.describe_against(base, kind)).collect(),
            deadline: open.proposal.deadline.as_millis(),
            approvals: open.approvals.iter().map(|account| account.text(kind)).collect(),
            weight: config.approval_weight(&open.approvals),
            expiry: open.expiry.as_millis(),
            bytes: Encoded(open.proposal.clone()),
        }
    }

    /// The proposal.
    pub const fn decoded(&self) -> &GovernanceProposal {
        &self.bytes.0
    }
}

/// An epoch in the chain of epochs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EpochInfo {
    /// The config of the epoch.
    pub config: ConfigInfo,
    /// Ledger time of the start, in ms since the Unix epoch.
    pub since: u64,
    /// Index of the first commit.
    pub first_commit: u64,
    /// Number of the epoch before; missing in epoch 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<u32>,
    /// Number of the next epoch, if the node knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<u32>,
    /// Whether the epoch began with a recovery file, without signatures.
    pub from_recovery_file: bool,
    /// The handover that started the epoch, encoded in hexadecimal; missing in epoch 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    handover: Option<Encoded<Handover>>,
}

impl EpochInfo {
    /// Describes the epoch that `handover` has started, or else epoch 0, without its neighbours.
    pub fn new(
        config: &NetworkConfig,
        first_commit: CommitIndex,
        handover: Option<Handover>,
        genesis: &Genesis,
    ) -> Self {
        Self {
            config: ConfigInfo::new(config, genesis),
            since: handover.as_ref().map_or(genesis.created, |one| one.last.time).as_millis(),
            first_commit: first_commit.0,
            previous: None,
            next: None,
            from_recovery_file: handover.as_ref().is_some_and(|one| one.signers.is_empty()),
            handover: handover.map(Encoded),
        }
    }

    /// The handover that started the epoch; missing in epoch 0.
    pub fn handover(&self) -> Option<&Handover> {
        self.handover.as_ref().map(|handover| &handover.0)
    }
}

/// A network config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ConfigInfo {
    /// Number of the config and of its epoch.
    pub epoch: u32,
    /// Config id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: ConfigId,
    /// Protocol version.
    pub protocol: u16,
    /// Network parameters.
    pub params: ParamsInfo,
    /// The validators, by place.
    pub committee: Vec<MemberInfo>,
    /// Weight of validators that decides.
    pub quorum: u64,
    /// Weight of validators that may fail.
    pub faulty: u64,
    /// `validators` or `accounts`.
    pub governed_by: String,
    /// The accounts that approve proposals.
    pub governors: Vec<GovernorInfo>,
    /// Weight of approvals that a proposal needs.
    pub required_weight: u64,
    /// The config, encoded in hexadecimal.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    bytes: Encoded<NetworkConfig>,
}

impl ConfigInfo {
    /// Describes a config of the network of `genesis`.
    #[doc(hidden)]
    pub fn new(config: &NetworkConfig, genesis: &Genesis) -> Self {
        let NetworkConfig { params, committee, .. } = config;
        let member = |(author, node): (Author, &NodeId)| MemberInfo {
            node: *node,
            weight: committee.weight(author),
        };
        let governor = |(account, weight): (Address, u64)| GovernorInfo {
            address: account.text(genesis.kind),
            weight,
        };
        Self {
            epoch: config.number,
            id: config.id(genesis.network()),
            protocol: config.protocol,
            params: ParamsInfo {
                work_bits: params.work_bits,
                schemes: params.schemes.iter().map(|scheme| scheme.name().to_owned()).collect(),
                dust: params.dust.to_string(),
                snapshot_every: params.snapshot_every,
                round_ms: Some(config.round_time().as_millis()),
            },
            committee: committee.authors().zip(committee.nodes()).map(member).collect(),
            quorum: committee.quorum(),
            faulty: committee.faulty(),
            governed_by: match config.governors {
                Governors::Validators => "validators".to_owned(),
                Governors::Accounts { .. } => "accounts".to_owned(),
            },
            governors: config.governor_weights().into_iter().map(governor).collect(),
            required_weight: config.required_weight(),
            bytes: Encoded(config.clone()),
        }
    }

    /// The rules of the protocol version.
    pub const fn rules(&self) -> ProtocolRules {
        ProtocolRules::of(self.protocol)
    }

    /// The config.
    pub const fn decoded(&self) -> &NetworkConfig {
        &self.bytes.0
    }
}

/// Network parameters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ParamsInfo {
    /// Proof of work for a small transaction, in zero bits.
    pub work_bits: u8,
    /// Accepted signature schemes.
    pub schemes: Vec<String>,
    /// Minimum balance of an account in base units, as a decimal string.
    pub dust: String,
    /// Interval of snapshots, in commits of 50 ms.
    pub snapshot_every: u32,
    /// Pause of a round while transactions wait, in ms. Nodes of protocol 2 do not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = u8, required = true))]
    pub round_ms: Option<u8>,
}

/// A validator in a config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct MemberInfo {
    /// Node id.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub node: NodeId,
    /// Weight of its votes.
    pub weight: u64,
}

/// An account that approves proposals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct GovernorInfo {
    /// Address.
    pub address: String,
    /// Weight of its approval.
    pub weight: u64,
}
