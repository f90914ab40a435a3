//! Byzantine validators: an honest machine whose outgoing checkpoints are withheld, delayed or
//! replaced.
//!
//! An equivocating validator signs a different checkpoint for each receiver, or consists of two
//! machines with one key (`twins`).
//!
//! At the end of an epoch, a validator can ambush the last leader, and forge reports.
//!
//! If the validator leads the first round of its ambush, one honest validator can commit that
//! leader directly. The others need further rounds, in which the first one must still sign.

use serde::{Deserialize, Serialize};
use weft_core::checkpoint::{Checkpoint, CheckpointCore, Content, Vote};
use weft_core::codec::{Decode as _, Encode as _, Reader};
use weft_core::commit::{CommitRecord, Signer};
use weft_core::committee::Committee;
use weft_core::digest::NodeId;
use weft_core::epoch::{Handover, NetworkConfig};
use weft_core::keys::Sign;
use weft_core::machine::{Archive, Reads, ToNet};
use weft_core::message::Message;
use weft_core::time::Span;
use weft_core::units::Round;

use super::epochs::KnownEpochs;
use super::outgoing::parts;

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
    #[serde(alias = "many_faced")]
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

/// Distorts an action with own checkpoints. `first` is the first round of the last ambush.
fn ambush(
    validator: &ByzantineValidator<'_>,
    after: u64,
    delay: Span,
    first: &mut Option<Round>,
    mut said: ToNet,
) -> Option<(Span, ToNet)> {
    let ByzantineValidator { own, epochs, key, .. } = *validator;
    if let ToNet::Answer { parts, .. } = &mut said {
        parts.retain(|part| {
            epochs.signed_by(own, part).is_none_or(|core| stage(*first, core.round).is_none())
        });
    }
    let ToNet::Send { to, message: Message::Checkpoint(bytes) } = &mut said else {
        return Some((Span::default(), said));
    };
    let checkpoint = Checkpoint::from_bytes(bytes).ok()?;
    let round = checkpoint.core.round;
    let is_ready = |vote: &Vote| vote.is_signal() && vote.supported_protocol().is_none();
    if checkpoint.votes.iter().any(is_ready) && first.map(Round::epoch) < Some(round.epoch()) {
        *first = round.checked_add(after);
    }
    let Some(stage) = stage(*first, round) else { return Some((Span::default(), said)) };
    let committee = epochs.committee(round.epoch())?;
    let rank = committee.nodes().iter().filter(|node| **node != own).position(|node| node == to)?;
    match stage {
        0 | 1 if rank as u64 + 1 < committee.quorum() => return Some((delay, said)),
        2 if rank == 0 => {}
        2 => *bytes = second_version(checkpoint, committee, key)?.to_bytes().into(),
        _ => return None,
    }
    Some((Span::default(), said))
}

/// The number of rounds since the start of the ambush in the epoch of `round`.
fn stage(first: Option<Round>, round: Round) -> Option<u64> {
    round.since(first.filter(|first| first.epoch() == round.epoch())?)
}

/// The checkpoint at a later time, and with one reference less if a quorum remains.
fn second_version(first: Checkpoint, committee: &Committee, key: &dyn Sign) -> Option<Checkpoint> {
    let Checkpoint { core, mut refs, tips, votes, .. } = first;
    let dropped = committee.authors().find(|author| *author != core.author)?;
    let kept = refs.iter().filter(|to| to.author != dropped && to.round.0 + 1 == core.round.0);
    if committee.weigh(kept.map(|to| to.author)) >= committee.quorum() {
        refs.retain(|to| to.author != dropped);
    }
    let slot = (core.round, core.author);
    let time = core.time + Span::from_millis(1);
    Checkpoint::sign(core.network, slot, time, Content { refs, tips, votes }, key).ok()
}

/// Changes a parameter of each known config in a part of an answer.
fn forge_configs(epochs: &KnownEpochs, message: &mut Message) {
    let Message::Part(part) = message else { return };
    for epoch in epochs.all().skip(1) {
        let real = epoch.config.to_bytes();
        let mut forged = NetworkConfig::clone(&epoch.config);
        forged.params.dust.0 += 1;
        if let Some(at) = part.windows(real.len()).position(|window| window == real) {
            let mut bytes = part.to_vec();
            bytes.splice(at..at + real.len(), forged.to_bytes());
            *part = bytes.into();
        }
    }
}

/// Appends a handover without signatures to an answer that is a report.
fn invent_recovery(validator: &ByzantineValidator<'_>, parts: &mut Vec<Message>) {
    let invent = |report: &[u8]| {
        let last = reported_commit(validator, report)?;
        let newest = &validator.epochs.all().last()?.config;
        let config = newest.successor(newest.number + 1);
        Some(Handover { config, last, signers: Vec::new() })
    };
    if let [Message::Part(report), ..] = parts.as_slice()
        && let Some(handover) = invent(report)
    {
        parts.insert(parts.len() - 1, Message::Part(handover.to_bytes().into()));
    }
}

/// The answer of a boasting node: a report with a far commit, an inventory without checkpoints, an
/// offer, or none. Every other node claims in its offer to have pruned the commits before.
fn boast(validator: &ByzantineValidator<'_>, mut parts: Vec<Message>) -> Option<Vec<Message>> {
    parts.retain(|part| !matches!(part, Message::Checkpoint(_)));
    let Some(Message::Part(value)) = parts.first_mut() else { return None };
    if reported_commit(validator, value).is_some() {
        let mut report = value.to_vec();
        report.splice(4..12, u64::from(u32::MAX).to_le_bytes());
        *value = report.into();
        return Some(parts);
    }
    if let Some(snapshot) = offered_commit(validator, value) {
        if validator.own.0[0].is_multiple_of(2) {
            let mut offer = value.to_vec();
            offer.splice(..8, snapshot.index.to_bytes());
            *value = offer.into();
        }
        return Some(parts);
    }
    // Only an inventory begins with a signature.
    Reader::new(value).option::<Signer>("signature").ok().flatten().map(|_| parts)
}

/// The commit of an offer. Only an offer begins with an index and a stored commit.
fn offered_commit(validator: &ByzantineValidator<'_>, offer: &[u8]) -> Option<CommitRecord> {
    let mut reader = Reader::new(offer);
    let _lowest = reader.u64().ok()?;
    let record = CommitRecord::decode(&mut reader).ok()?;
    Archive::new(validator.store).record(record.index).filter(|stored| *stored == record)
}

/// The last commit in a report. Only a report begins with an epoch and the id of a stored commit.
fn reported_commit(validator: &ByzantineValidator<'_>, report: &[u8]) -> Option<CommitRecord> {
    let mut reader = Reader::new(report);
    let _epoch = reader.u32().ok()?;
    let commit = Vote::decode(&mut reader).ok()?;
    Archive::new(validator.store).record(commit.index).filter(|last| last.vote() == commit)
}
