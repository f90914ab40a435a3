//! Steps: the entries of the history of an agreement.
//!
//! ```text
//! step     commit 8 | time 8 | body 32 | action
//! action   0 propose: specification, bond 8 | 1 accept: party 1 | 2 run: event, fuel 4, answer
//!          | 3 timer failed | 4 vote: member 1, effects | 5 expire
//!          | 6 expiring vote: member 1, effects, expiry 8, sold voters
//!          | 7 top-up: party 1, amount 8 | 8 halt: from 8, to 8, read 1
//! ```

use alloc::{boxed::Box, vec::Vec};

use super::{ARBITERS_MAX, Answer, Effect, Event, Member, PARTIES_MAX, Spec};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    digest::BodyId,
    halt::Halt,
    time::Time,
    units::{Amount, CommitIndex},
};

/// One change of an agreement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The commit that executed the step.
    pub commit: CommitIndex,
    /// The ledger time of that commit.
    pub time: Time,
    /// The body that caused the step; `None` for a timer, a halt and the expiry.
    pub body: Option<BodyId>,
    /// The change.
    pub action: Action,
}

/// The change of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Party 0 proposed the agreement. Only step 0 has this action.
    Propose {
        /// The specification.
        spec: Box<Spec>,
        /// The locked bond.
        bond: Amount,
    },
    /// The party with this index accepted.
    Accept(u8),
    /// The module processed an event.
    Run {
        /// The event.
        event: Event,
        /// The fuel that the module used.
        fuel: u32,
        /// The answer, which is no rejection.
        answer: Answer,
    },
    /// The module rejected a timer event or failed. The timer does not repeat.
    TimerFailed,
    /// A party or an arbiter voted for a settlement under protocol 6.
    Vote {
        /// The voter.
        member: Member,
        /// The payments and transfers of the settlement.
        effects: Vec<Effect>,
    },
    /// The deadline or the end has passed. With a body, an invited party declined the proposal.
    Expire,
    /// A party or an arbiter voted for a settlement under protocol 7 or later.
    ExpiringVote {
        /// The voter.
        member: Member,
        /// The payments and transfers of the settlement.
        effects: Vec<Effect>,
        /// Last ledger time at which the vote counts. A past time withdraws the last vote.
        expiry: Time,
        /// Earlier voters whose votes are void, because they are devices and were sold since.
        sold: Vec<Member>,
    },
    /// A party added to its deposit.
    TopUp {
        /// Index of the party.
        party: u8,
        /// The added amount.
        amount: Amount,
    },
    /// A halt of the ledger extended the agreement.
    Halt {
        /// The part of the halt that extends periods.
        halt: Halt,
        /// Whether the module reads halts. Otherwise its clock stands still below its timer.
        is_read: bool,
    },
}

impl Action {
    /// The expiry of a vote under protocol 7 or later.
    pub const fn vote_expiry(&self) -> Option<Time> {
        if let Self::ExpiringVote { expiry, .. } = self { Some(*expiry) } else { None }
    }
}

impl Encode for Step {
    fn encode(&self, out: &mut Vec<u8>) {
        self.commit.encode(out);
        self.time.encode(out);
        self.body.unwrap_or(BodyId::ZERO).encode(out);
        match &self.action {
            Action::Propose { spec, bond } => {
                out.push(0);
                spec.encode(out);
                bond.encode(out);
            }
            Action::Accept(party) => [1, *party].encode(out),
            Action::Run { event, fuel, answer } => {
                out.push(2);
                event.encode(out);
                fuel.to_le_bytes().encode(out);
                answer.encode(out);
            }
            Action::TimerFailed => out.push(3),
            Action::Vote { member, effects } => {
                out.push(4);
                member.encode(out);
                Effect::encode_all(effects, out);
            }
            Action::Expire => out.push(5),
            Action::ExpiringVote { member, effects, expiry, sold } => {
                out.push(6);
                member.encode(out);
                Effect::encode_all(effects, out);
                expiry.encode(out);
                encode_list(sold, out);
            }
            Action::TopUp { party, amount } => {
                [7, *party].encode(out);
                amount.encode(out);
            }
            Action::Halt { halt, is_read } => {
                out.push(8);
                halt.encode(out);
                out.push((*is_read).into());
            }
        }
    }
}

impl Decode for Step {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let commit = CommitIndex::decode(reader)?;
        let time = Time::decode(reader)?;
        let body = Some(BodyId::decode(reader)?).filter(|body| !body.is_zero());
        let action = match reader.u8()? {
            0 => Action::Propose {
                spec: Spec::decode(reader)?.into(),
                bond: Amount::decode(reader)?,
            },
            1 => Action::Accept(reader.u8()?),
            2 => Action::Run {
                event: Event::decode(reader)?,
                fuel: reader.u32()?,
                answer: Answer::decode(reader)?,
            },
            3 => Action::TimerFailed,
            4 => Action::Vote {
                member: Member::decode(reader)?,
                effects: Effect::decode_all(reader)?,
            },
            5 => Action::Expire,
            6 => Action::ExpiringVote {
                member: Member::decode(reader)?,
                effects: Effect::decode_all(reader)?,
                expiry: Time::decode(reader)?,
                sold: reader.list("sold voters", PARTIES_MAX + ARBITERS_MAX)?,
            },
            7 => Action::TopUp { party: reader.u8()?, amount: Amount::decode(reader)? },
            8 => Action::Halt { halt: Halt::decode(reader)?, is_read: reader.flag()? },
            tag => return Err(DecodeError::UnknownTag { field: "action", actual: tag.into() }),
        };
        Ok(Self { commit, time, body, action })
    }
}
