//! Texts for agreement payloads and effects, shared by the CLI, the API and the verifier.

use alloc::{
    format,
    string::{String, ToString as _},
    vec::Vec,
};
use core::fmt;

use super::{Effect, Level, Member};
use crate::{
    address::NetworkKind,
    digest::ModuleId,
    time::Time,
    tx::{AgreementSettlement, CallInput, Payload},
};

impl Payload {
    /// One line that describes an agreement payload. `None` for other payloads. `kind` selects the
    /// prefix of addresses.
    pub fn describe_agreement(&self, kind: NetworkKind) -> Option<String> {
        Some(match self {
            Self::ModulePublication(module) => {
                let id = ModuleId::of(&module.code);
                let bytes = module.code.len();
                format!("publish module {id} of {bytes} bytes")
            }
            Self::AgreementProposal(proposal) => {
                let parties = proposal.spec.parties.iter().map(|party| party.address.text(kind));
                let module = proposal.spec.module;
                let parties = Vec::from_iter(parties).join(", ");
                format!("propose an agreement under module {module} between {parties}")
            }
            Self::AgreementCall(call) => {
                let id = call.agreement;
                match &call.input {
                    CallInput::Acceptance => format!("accept agreement {id}"),
                    CallInput::Reading(data) => format!("report {} to agreement {id}", data.stream),
                    CallInput::Statement(text) => {
                        format!("state {} bytes to agreement {id}", text.len())
                    }
                    CallInput::Evidence(evidence) => {
                        format!("present transaction {} to agreement {id}", evidence.tx)
                    }
                    CallInput::MemberEvidence(member) => {
                        let tx = member.evidence.tx.member(member.opening.index());
                        format!("present transaction {tx} to agreement {id}")
                    }
                }
            }
            Self::AgreementSettlement(settlement) => describe_vote(settlement),
            Self::AgreementVote(vote) if vote.expiry == Time::ZERO => {
                format!("withdraw the vote in agreement {}", vote.settlement.agreement)
            }
            Self::AgreementVote(vote) => describe_vote(&vote.settlement),
            Self::AgreementTopUp(more) => {
                format!("add {} to the deposit in agreement {}", more.amount, more.agreement)
            }
            _ => return None,
        })
    }
}

fn describe_vote(AgreementSettlement { agreement, effects }: &AgreementSettlement) -> String {
    let effects = effects.iter().map(Effect::to_string);
    let effects = Vec::from_iter(effects.chain(["return all remainders".into()]));
    format!("vote to settle agreement {agreement}: {}", effects.join(", "))
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pay { from, to, amount } if from == to => {
                write!(f, "return {amount} to party {to}")
            }
            Self::Pay { from, to, amount } => {
                write!(f, "pay {amount} from party {from} to party {to}")
            }
            Self::Transfer { device, to } => write!(f, "transfer device {device} to party {to}"),
            Self::Grant { device, to, actions, .. } => {
                write!(f, "grant {actions} on device {device} to party {to}")
            }
            Self::Notify { level, text } => write!(f, "{level}: {text}"),
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Violation => "violation",
        })
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Party(index) => write!(f, "party {index}"),
            Self::Arbiter(index) => write!(f, "arbiter {index}"),
            Self::Other => f.write_str("another account"),
        }
    }
}
