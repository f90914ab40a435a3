//! Execution outcome of an ordered body (docs/spec/ledger.md).
//!
//! An outcome is final and the same on every node, since it follows from the ledger alone. The
//! first failed check determines it. Outcomes are part of the leaves of commit records.

use alloc::vec::Vec;
use core::fmt;

use crate::codec::{Decode, DecodeError, Encode, Reader};

/// Execution outcome of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
#[non_exhaustive]
pub enum Outcome {
    /// The body took effect.
    Applied = 0,
    /// The anchor names no commit of this chain. Another attachment of the same body can still take
    /// effect.
    BadAnchor = 1,
    /// The issuer has no account, and the body does not register one.
    NoAccount = 2,
    /// The signing key is not the account's current key.
    BadKey = 3,
    /// The body had expired.
    Expired = 4,
    /// The sequence was used by another body, or its gap was closed.
    SeqUsed = 5,
    /// The amount exceeds the issuer's balance.
    Insufficient = 6,
    /// An opened account gets less than the minimum balance.
    Dust = 7,
    /// The offer is not listed: never made, ended, or expired.
    NoOffer = 8,
    /// Price or payee of the channel differ from the offer.
    OfferDiffers = 9,
    /// The channel is not open: never opened, closed, or past its grace period.
    NoChannel = 10,
    /// The offer, channel, device or Grant exists, but belongs to another account.
    NotYours = 11,
    /// The expiry is in the past or too far ahead.
    BadExpiry = 12,
    /// The element or its path does not belong to the channel's pay chain.
    BadClaim = 13,
    /// The deposit is below the minimum balance of an account.
    SmallDeposit = 14,
    /// The network admits only members, and the issuer is none.
    NotMember = 15,
    /// The device is not claimed or is retired, or has another owner or generation.
    NoDevice = 16,
    /// The Grant does not exist, is not approved, has expired, or an owner has changed.
    NoGrant = 17,
    /// The Grant or batch does not cover the operation, the device needs a new key, or a Device
    /// would own devices.
    NotAllowed = 18,
    /// An agreement locks the device.
    DeviceLocked = 19,
    /// The device has an owner and is not for sale to the issuer.
    DeviceTaken = 20,
    /// The issuer is not a governor of the config in force.
    NotGovernor = 21,
    /// The proposal is not open: never made, applied, or expired.
    NoProposal = 22,
    /// The changes of the proposal give no valid config.
    BadConfig = 23,
    /// Too many proposals are open.
    ProposalLimit = 24,
    /// The module is not on the ledger, or the published code is invalid.
    NoModule = 25,
    /// A party of the proposal has no account.
    NoParty = 26,
    /// The agreement does not exist, has ended, or has not started.
    NoAgreement = 27,
    /// The evidence is of no source, or its paths or its chunk do not match.
    BadEvidence = 28,
    /// The module rejected the event.
    Rejected = 29,
    /// The module trapped, used all fuel, or returned an invalid answer.
    ModuleFailed = 30,
    /// The compute budget is too low. Another attachment of the same body can still take effect.
    ComputeLimit = 31,
    /// The account has no recovery policy, or its policy does not allow the step.
    RecoveryRefused = 32,
    /// Like [`Self::NotMember`], but the body used its sequence, and so never takes effect.
    NotMemberFinal = 33,
    /// The agreement has paid from a deposit since the voter saw it.
    OutdatedVote = 34,
}

impl Outcome {
    /// All outcomes of protocol 1, each at the index of its tag.
    pub const ALL: [Self; 15] = [
        Self::Applied,
        Self::BadAnchor,
        Self::NoAccount,
        Self::BadKey,
        Self::Expired,
        Self::SeqUsed,
        Self::Insufficient,
        Self::Dust,
        Self::NoOffer,
        Self::OfferDiffers,
        Self::NoChannel,
        Self::NotYours,
        Self::BadExpiry,
        Self::BadClaim,
        Self::SmallDeposit,
    ];

    /// The outcomes of later protocols, ascending by tag.
    const LATER: [Self; 20] = [
        Self::NotMember,
        Self::NoDevice,
        Self::NoGrant,
        Self::NotAllowed,
        Self::DeviceLocked,
        Self::DeviceTaken,
        Self::NotGovernor,
        Self::NoProposal,
        Self::BadConfig,
        Self::ProposalLimit,
        Self::NoModule,
        Self::NoParty,
        Self::NoAgreement,
        Self::BadEvidence,
        Self::Rejected,
        Self::ModuleFailed,
        Self::ComputeLimit,
        Self::RecoveryRefused,
        Self::NotMemberFinal,
        Self::OutdatedVote,
    ];

    /// All outcomes, ascending by tag.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain(Self::LATER)
    }

    /// Whether the attachment is void: another attachment of the same body can still take effect.
    pub const fn is_void(self) -> bool {
        matches!(self, Self::BadAnchor | Self::NoAccount | Self::ComputeLimit)
    }

    /// Whether a change of the key or of the members can let a body with this outcome take effect.
    pub const fn is_revocable(self) -> bool {
        matches!(self, Self::BadKey | Self::NotMember)
    }

    /// The outcome with a code of the API. `not_member` gives the one that uses no sequence.
    pub fn from_code(code: &str) -> Option<Self> {
        Self::all().find(|outcome| outcome.code() == code)
    }

    /// The code in the API.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::BadAnchor => "bad_anchor",
            Self::NoAccount => "no_account",
            Self::BadKey => "bad_key",
            Self::Expired => "expired",
            Self::SeqUsed => "seq_used",
            Self::Insufficient => "insufficient",
            Self::Dust => "dust",
            Self::NoOffer => "no_offer",
            Self::OfferDiffers => "offer_differs",
            Self::NoChannel => "no_channel",
            Self::NotYours => "not_yours",
            Self::BadExpiry => "bad_expiry",
            Self::BadClaim => "bad_claim",
            Self::SmallDeposit => "small_deposit",
            Self::OutdatedVote => "outdated_vote",
            Self::NotMember | Self::NotMemberFinal => "not_member",
            Self::NoDevice => "no_device",
            Self::NoGrant => "no_grant",
            Self::NotAllowed => "not_allowed",
            Self::DeviceTaken => "device_taken",
            Self::NotGovernor => "not_governor",
            Self::NoProposal => "no_proposal",
            Self::BadConfig => "bad_config",
            Self::ProposalLimit => "proposal_limit",
            Self::RecoveryRefused => "recovery_refused",
            Self::DeviceLocked => "device_locked",
            Self::NoModule => "no_module",
            Self::NoParty => "no_party",
            Self::NoAgreement => "no_agreement",
            Self::BadEvidence => "bad_evidence",
            Self::Rejected => "rejected",
            Self::ModuleFailed => "module_failed",
            Self::ComputeLimit => "compute_limit",
        }
    }

    /// The tag on the wire.
    pub const fn tag(self) -> u8 {
        self as u8
    }

    /// Whether the body used up its sequence. Outcomes of earlier checks use none.
    pub const fn consumes_sequence(self) -> bool {
        match self {
            Self::Applied
            | Self::Insufficient
            | Self::Dust
            | Self::NoOffer
            | Self::OfferDiffers
            | Self::NoChannel
            | Self::NotYours
            | Self::BadExpiry
            | Self::BadClaim
            | Self::SmallDeposit
            | Self::NoDevice
            | Self::NoGrant
            | Self::NotAllowed
            | Self::DeviceLocked
            | Self::DeviceTaken
            | Self::NotGovernor
            | Self::NoProposal
            | Self::BadConfig
            | Self::ProposalLimit
            | Self::NoModule
            | Self::NoParty
            | Self::NoAgreement
            | Self::BadEvidence
            | Self::Rejected
            | Self::ModuleFailed
            | Self::RecoveryRefused
            | Self::OutdatedVote
            | Self::NotMemberFinal => true,
            Self::BadAnchor
            | Self::NoAccount
            | Self::BadKey
            | Self::NotMember
            | Self::Expired
            | Self::SeqUsed
            | Self::ComputeLimit => false,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Applied => "applied",
            Self::BadAnchor => {
                "the transaction refers to a commit outside this chain; submit it again"
            }
            Self::NoAccount => {
                "the account does not exist yet; submit its transaction with sequence 0 first"
            }
            Self::BadKey => "not signed by the account's current key",
            Self::Expired => "expired before it was ordered",
            Self::SeqUsed => {
                "another transaction of this account used the sequence, or the sequence is closed"
            }
            Self::Insufficient => {
                "insufficient balance: the account has less than the transaction transfers or locks"
            }
            Self::Dust => "the amount is below the minimum balance of a new account",
            Self::NoOffer => "the offer is not listed: never made, ended, or expired",
            Self::OfferDiffers => "price or payee differ from the offer; request a new quote",
            Self::NoChannel => {
                "the channel is not open: never opened, closed, or past its grace period"
            }
            Self::NotYours => {
                "only the owner of the offer, channel, device or grant, or a party of the \
                 agreement, may do this"
            }
            Self::BadExpiry => {
                "the expiry is in the past, more than 366 days ahead, or later than the request or \
                 parent grant allows"
            }
            Self::BadClaim => "the claim does not belong to this channel's pay chain",
            Self::SmallDeposit => "the deposit is below the minimum balance of an account",
            Self::NotMember | Self::NotMemberFinal => {
                "the account is not a member of this network; ask for `weft org add`"
            }
            Self::NoDevice => {
                "the device is not claimed, is retired or has a new owner; see `weft device show`"
            }
            Self::NoGrant => {
                "the grant does not exist, is not approved, was revoked or has expired, or an \
                 owner has changed; see `weft grant list`"
            }
            Self::NotAllowed => {
                "the grant or batch does not cover this operation, the device needs a new key, or \
                 a device would own devices; see `weft grant list` and `weft device show`"
            }
            Self::DeviceLocked => "an agreement locks the device; see `weft agree list`",
            Self::DeviceTaken => {
                "the device has an owner, another key or a recovery policy, or is not for sale to \
                 this account; ask its owner"
            }
            Self::NotGovernor => "the account is not a governor; `weft committee` lists them",
            Self::NoProposal => "the proposal does not exist, was applied or has expired",
            Self::BadConfig => "the resulting network config is invalid; propose allowed values",
            Self::ProposalLimit => "16 proposals are open; approve one, or wait until one expires",
            Self::NoModule => "the module is missing or invalid; see `weft agree publish`",
            Self::NoParty => "a party is retired or has no account; each must post once",
            Self::NoAgreement => "the agreement is not active; see `weft agree show`",
            Self::BadEvidence => "invalid or outdated evidence; repeat `weft agree evidence`",
            Self::Rejected => "the module rejected the event; `weft agree try` shows the reason",
            Self::ModuleFailed => "the module failed; `weft agree try` shows the cause",
            Self::OutdatedVote => "a payment came before the vote; check `weft agree show`",
            Self::ComputeLimit => "the compute budget of the network is used up; submit it again",
            Self::RecoveryRefused => {
                "the account has no recovery policy, or its policy does not allow this step now; \
                 see `weft recovery show`"
            }
        })
    }
}

impl Encode for Outcome {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.tag());
    }
}

impl Decode for Outcome {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let known = Self::all().find(|outcome| outcome.tag() == tag);
        known.ok_or(DecodeError::UnknownTag { field: "outcome", actual: tag.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_outcome_has_the_tag_of_its_index() {
        for (at, outcome) in Outcome::all().enumerate() {
            assert_eq!(usize::from(outcome.tag()), at);
            assert_eq!(Outcome::from_bytes(&outcome.to_bytes()), Ok(outcome));
        }
        assert!(Outcome::from_bytes(&[35]).is_err());
    }

    #[test]
    fn only_the_refusals_of_a_non_member_share_a_code() {
        for outcome in Outcome::all() {
            let shown =
                if outcome == Outcome::NotMemberFinal { Outcome::NotMember } else { outcome };
            assert_eq!(Outcome::from_code(outcome.code()), Some(shown));
        }
        assert_eq!(Outcome::from_code("pruned"), None);
    }
}
