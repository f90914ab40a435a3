//! Agreement payloads: publication of a module, proposal, calls and settlement
//! (docs/spec/agreements.md).
//!
//! ```text
//! 24 publication   expiry 8 | code
//! 25 proposal      fuel 4 | specification
//! 26 to 29 call    agreement 32 | fuel 4 | nothing, content of a reading, text, or evidence
//! 30 settlement    agreement 32 | effects
//! 31 vote          settlement | expiry 8 | deposits
//! 32 top-up        agreement 32 | amount 8
//! 34 call          agreement 32 | fuel 4 | evidence of a member
//! 39 selector      expiry 8 | selector
//! ```

use alloc::{boxed::Box, vec::Vec};

use bytes::Bytes;

use super::{Data, Payload};
use crate::{
    agreement::{
        ComputeBudget, Effect, FUEL_MAX, LONG_CODE_BYTES_MAX, MemberEvidence, PARTIES_MAX,
        ReadingEvidence, STATEMENT_BYTES_MAX, Selector, Spec, TIMER_FUEL, decode_short,
        encode_short,
    },
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::BodyId,
    time::Time,
    units::Amount,
};

/// Fuel that costs as much as one byte in fair queueing. At the default rate of 32 MiB/s, a node
/// then admits less than the compute budget gains, so its queue decides between issuers.
const FUEL_PER_QUEUE_BYTE: u64 = 2;

/// Stores a module, or extends its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModulePublication {
    /// Last ledger time at which the issuer needs the module.
    pub expiry: Time,
    /// WebAssembly 1.0 without floats and imports.
    pub code: Bytes,
}

/// Stores a selector, or extends its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectorPublication {
    /// Last ledger time at which the issuer needs the selector.
    pub expiry: Time,
    /// The selector.
    pub selector: Selector,
}

/// Proposes an agreement, and accepts it as party 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementProposal {
    /// Fuel for the start, if no other party must accept.
    pub fuel: u32,
    /// The specification.
    pub spec: Spec,
}

/// A payload that can cause an event of an agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementCall {
    /// The agreement.
    pub agreement: BodyId,
    /// Fuel for the event.
    pub fuel: u32,
    /// The content.
    pub input: CallInput,
}

/// The content of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallInput {
    /// The issuer accepts, and locks its deposit and devices (kind 26).
    Acceptance,
    /// A reading of the issuer, which is applied even if it causes no event (kind 27).
    Reading(Data),
    /// A statement of the issuer (kind 28).
    Statement(Bytes),
    /// Evidence of an earlier reading (kind 29).
    Evidence(Box<ReadingEvidence>),
    /// Evidence of one member of an earlier bundle (kind 34).
    MemberEvidence(Box<MemberEvidence>),
}

/// A vote of a party or an arbiter to end an agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementSettlement {
    /// The agreement.
    pub agreement: BodyId,
    /// Payments and transfers. All remaining deposits return afterwards.
    pub effects: Vec<Effect>,
}

/// A vote for a settlement, with an expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementVote {
    /// The settlement.
    pub settlement: AgreementSettlement,
    /// Last ledger time at which the vote counts. A past time withdraws the last vote.
    pub expiry: Time,
    /// The remaining deposits that the voter saw, from party 0 on. The vote fails if one is lower.
    pub deposits: Vec<Amount>,
}

/// Adds to the deposit of the issuer, which has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgreementTopUp {
    /// The agreement.
    pub agreement: BodyId,
    /// The added amount.
    pub amount: Amount,
}

impl Payload {
    /// Whether the payload concerns a module or an agreement.
    pub const fn is_agreement_operation(&self) -> bool {
        matches!(
            self,
            Self::ModulePublication(_)
                | Self::AgreementProposal(_)
                | Self::AgreementCall(_)
                | Self::AgreementSettlement(_)
                | Self::AgreementVote(_)
                | Self::AgreementTopUp(_)
        )
    }

    /// The fuel that the payload declares.
    pub const fn fuel(&self) -> u32 {
        match self {
            Self::AgreementProposal(proposal) => proposal.fuel,
            Self::AgreementCall(call) => call.fuel,
            _ => 0,
        }
    }

    /// The cost for the compute budget, without fuel, answer and the load of a stored module.
    pub fn fixed_cost(&self) -> u64 {
        match self {
            Self::ModulePublication(module) => {
                ComputeBudget::call_cost(0, 0) + ComputeBudget::load_cost(module.code.len())
            }
            other if other.is_agreement_operation() => {
                ComputeBudget::call_cost(0, other.content_bytes())
            }
            _ => 0,
        }
    }

    /// The cost of computing in fair queueing, in bytes. A proposal also pays for its timers.
    #[inline]
    pub fn fuel_bytes(&self) -> u32 {
        let timers = match self {
            Self::AgreementProposal(proposal) => u64::from(proposal.spec.timers),
            other if other.is_agreement_operation() => 0,
            _ => return 0,
        };
        let timers = timers * ComputeBudget::call_cost(TIMER_FUEL, 0);
        let cost = self.fixed_cost() + u64::from(self.fuel()) + timers;
        u32::try_from(cost / FUEL_PER_QUEUE_BYTE).unwrap_or(u32::MAX)
    }
}

impl AgreementCall {
    pub(super) const ACCEPTANCE: u8 = 26;
    const READING: u8 = 27;
    const STATEMENT: u8 = 28;
    pub(super) const EVIDENCE: u8 = 29;
    pub(super) const MEMBER_EVIDENCE: u8 = 34;

    /// The kind and the content's bytes.
    pub(super) fn content(&self) -> (u8, Vec<u8>) {
        let mut out = self.agreement.to_bytes();
        self.fuel.to_le_bytes().encode(&mut out);
        let kind = match &self.input {
            CallInput::Acceptance => Self::ACCEPTANCE,
            CallInput::Reading(data) => {
                data.encode(&mut out);
                Self::READING
            }
            CallInput::Statement(text) => {
                encode_short(text, &mut out);
                Self::STATEMENT
            }
            CallInput::Evidence(evidence) => {
                evidence.encode(&mut out);
                Self::EVIDENCE
            }
            CallInput::MemberEvidence(evidence) => {
                evidence.encode(&mut out);
                Self::MEMBER_EVIDENCE
            }
        };
        (kind, out)
    }

    /// Decodes the content of a payload of `kind` 26 to 29, or 34.
    pub(super) fn from_content(kind: u8, mut content: Reader<'_>) -> Result<Self, DecodeError> {
        let reader = &mut content;
        let agreement = BodyId::decode(reader)?;
        let fuel = decode_fuel(reader)?;
        let input = match kind {
            Self::ACCEPTANCE => CallInput::Acceptance,
            Self::READING => CallInput::Reading(Data::decode(reader)?),
            Self::STATEMENT => {
                CallInput::Statement(decode_short(reader, "statement", STATEMENT_BYTES_MAX)?)
            }
            Self::MEMBER_EVIDENCE => {
                CallInput::MemberEvidence(MemberEvidence::decode(reader)?.into())
            }
            _ => CallInput::Evidence(ReadingEvidence::decode(reader)?.into()),
        };
        content.finish().map(|()| Self { agreement, fuel, input })
    }
}

fn decode_fuel(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    match reader.u32()? {
        fuel @ ..=FUEL_MAX => Ok(fuel),
        _ => Err(DecodeError::NotCanonical { field: "fuel", rule: "at most 1,000,000" }),
    }
}

impl Encode for ModulePublication {
    fn encode(&self, out: &mut Vec<u8>) {
        self.expiry.encode(out);
        encode_short(&self.code, out);
    }
}

impl Decode for ModulePublication {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let expiry = Time::decode(reader)?;
        Ok(Self { expiry, code: decode_short(reader, "code", LONG_CODE_BYTES_MAX)? })
    }
}

impl Encode for SelectorPublication {
    fn encode(&self, out: &mut Vec<u8>) {
        self.expiry.encode(out);
        self.selector.encode(out);
    }
}

impl Decode for SelectorPublication {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { expiry: Time::decode(reader)?, selector: Selector::decode(reader)? })
    }
}

impl Encode for AgreementProposal {
    fn encode(&self, out: &mut Vec<u8>) {
        self.fuel.to_le_bytes().encode(out);
        self.spec.encode(out);
    }
}

impl Decode for AgreementProposal {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { fuel: decode_fuel(reader)?, spec: Spec::decode(reader)? })
    }
}

impl Encode for AgreementSettlement {
    fn encode(&self, out: &mut Vec<u8>) {
        self.agreement.encode(out);
        Effect::encode_all(&self.effects, out);
    }
}

impl Decode for AgreementSettlement {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let agreement = BodyId::decode(reader)?;
        let effects = Effect::decode_all(reader)?;
        if !effects.iter().all(Effect::is_for_settlement) {
            let rule = "payments and transfers only";
            return Err(DecodeError::NotCanonical { field: "settlement", rule });
        }
        Ok(Self { agreement, effects })
    }
}

impl Encode for AgreementVote {
    fn encode(&self, out: &mut Vec<u8>) {
        self.settlement.encode(out);
        self.expiry.encode(out);
        encode_list(&self.deposits, out);
    }
}

impl Decode for AgreementVote {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let settlement = AgreementSettlement::decode(reader)?;
        let expiry = Time::decode(reader)?;
        Ok(Self { settlement, expiry, deposits: reader.list("deposits", PARTIES_MAX)? })
    }
}

impl Encode for AgreementTopUp {
    fn encode(&self, out: &mut Vec<u8>) {
        self.agreement.encode(out);
        self.amount.encode(out);
    }
}

impl Decode for AgreementTopUp {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { agreement: BodyId::decode(reader)?, amount: Amount::decode(reader)? })
    }
}
