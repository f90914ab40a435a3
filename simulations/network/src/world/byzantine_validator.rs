//! Byzantine validators: an honest machine whose outgoing checkpoints are withheld, delayed or
//! replaced.
//!
//! An equivocating validator signs a different checkpoint for each receiver, or consists of two
//! machines with one key (`twins`).

mod epochs;

use serde::{Deserialize, Serialize};
use weft_core::{
    checkpoint::{Checkpoint, CheckpointCore, Content},
    codec::{Decode as _, Encode as _},
    digest::NodeId,
    keys::Sign,
    machine::{Reads, ToNet},
    message::Message,
    time::Span,
    units::Round,
};

use self::epochs::{ambush, boast, forge_configs, invent_recovery};
use super::{epochs::KnownEpochs, outgoing::parts};

/// Behaviour of a Byzantine validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Behaviour {
    /// Sends no checkpoints.
    Silent,
    /// Sends its checkpoints to only f + 1 others, different ones each round.
    Withholding,
    /// Sends its checkpoints with a delay.
    Late(Span),
    /// Two machines with one key, each for a part of the network.
    Twin,
    /// Signs a different checkpoint for each validator: n - 1 per round.
    #[serde(rename = "many_faced", alias = "equivocating")]
    Equivocating,
    /// Attacks the last leader of each epoch, this many rounds after its first readiness signal:
    /// delays two checkpoints by the span, signs two versions of the third, and sends no further
    /// one.
    Ambush(u64, Span),
    /// Changes the configs in the handovers that it serves, and invents a recovery file in each
    /// report.
    Forging,
}

impl Behaviour {
    /// Whether it signs two checkpoints of a round.
    pub(crate) const fn equivocates(self) -> bool {
        matches!(self, Self::Twin | Self::Equivocating | Self::Ambush(..))
    }
}

/// A Byzantine validator.
pub(crate) struct ByzantineValidator<'a> {
    pub(crate) behaviour: Behaviour,
    /// Whether it answers as a boaster, in place of the answers of its behaviour.
    pub(crate) boasts: bool,
    pub(crate) own: NodeId,
    pub(crate) epochs: &'a KnownEpochs,
    pub(crate) key: &'a dyn Sign,
    pub(crate) store: &'a dyn Reads,
}

/// Converts the messages of an honest machine to those that leave the validator, each with a delay.
pub(crate) fn distort(
    validator: &ByzantineValidator<'_>,
    ambush_round: &mut Option<Round>,
    said: Vec<ToNet>,
) -> Vec<(Span, ToNet)> {
    let ByzantineValidator { behaviour, own, epochs, .. } = *validator;
    let mut left = Vec::new();
    for said in said {
        let signed = parts(&said).iter().find_map(|part| epochs.signed_by(own, part));
        match (behaviour, said, signed) {
            (_, ToNet::Answer { to, ticket, parts }, _) if validator.boasts => {
                let answer =
                    boast(validator, parts).map(|parts| ToNet::Answer { to, ticket, parts });
                left.extend(answer.map(|answer| (Span::default(), answer)));
            }
            (Behaviour::Silent, ToNet::Answer { to, ticket, parts }, Some(_)) => {
                let kept = |part: &Message| epochs.signed_by(own, part).is_none();
                let parts = parts.into_iter().filter(kept).collect();
                left.push((Span::default(), ToNet::Answer { to, ticket, parts }));
            }
            (Behaviour::Silent, _, Some(_)) => {}
            (Behaviour::Withholding, ToNet::Send { to, message }, Some(core)) => {
                if is_chosen(&core, epochs, &to) {
                    left.push((Span::default(), ToNet::Send { to, message }));
                }
            }
            (Behaviour::Equivocating, ToNet::Send { to, message }, Some(_)) => {
                let message = equivocate(validator, &to, &message).unwrap_or(message);
                left.push((Span::default(), ToNet::Send { to, message }));
            }
            (Behaviour::Ambush(after, delay), said, Some(_)) => {
                left.extend(ambush(validator, after, delay, ambush_round, said))
            }
            (Behaviour::Forging, ToNet::Answer { to, ticket, mut parts }, _) => {
                parts.iter_mut().for_each(|part| forge_configs(epochs, part));
                invent_recovery(validator, &mut parts);
                left.push((Span::default(), ToNet::Answer { to, ticket, parts }));
            }
            (Behaviour::Late(by), said, Some(_)) => left.push((by, said)),
            (_, said, _) => left.push((Span::default(), said)),
        }
    }
    left
}

/// The own checkpoint in `message` as signed for `to` alone: its time is later by the receiver's
/// index in milliseconds, and every other receiver gets one without tips.
fn equivocate(
    validator: &ByzantineValidator<'_>,
    to: &NodeId,
    message: &Message,
) -> Option<Message> {
    let Message::Checkpoint(bytes) = message else { return None };

    let Checkpoint { core, refs, mut tips, votes, .. } = Checkpoint::from_bytes(bytes).ok()?;
    let place = u64::from(validator.epochs.committee(core.round.epoch())?.author_of(to)?.0);
    if place % 2 == 1 {
        tips.clear();
    }
    let slot = (core.round, core.author);
    let time = core.time + Span::from_millis(place);
    let content = Content { refs, tips, votes };
    let made = Checkpoint::sign(core.network, slot, time, content, validator.key).ok()?;
    Some(Message::Checkpoint(made.to_bytes().into()))
}

fn is_chosen(core: &CheckpointCore, epochs: &KnownEpochs, to: &NodeId) -> bool {
    let own = core.author;
    let round = core.round;
    let Some(committee) = epochs.committee(round.epoch()) else { return false };
    let Some(to) = committee.author_of(to) else { return false };
    let others = committee.len() as u64 - 1;
    let place =
        (u64::from(to.0) + committee.len() as u64 - u64::from(own.0) - 1 + round.count()) % others;
    place <= committee.faulty()
}
