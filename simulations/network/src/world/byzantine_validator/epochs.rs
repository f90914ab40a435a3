//! Byzantine behaviour at the end of an epoch: the ambush on the last leader, and forged reports.
//!
//! If the validator leads the first round of its ambush, one honest validator can commit that
//! leader directly. The others need further rounds, in which the first one must still sign.

use weft_core::{
    checkpoint::{Checkpoint, Content, Vote},
    codec::{Decode as _, Encode as _, Reader},
    commit::{CommitRecord, Signer},
    committee::Committee,
    epoch::{Handover, NetworkConfig},
    keys::Sign,
    machine::{Archive, ToNet},
    message::Message,
    time::Span,
    units::Round,
};

use super::ByzantineValidator;
use crate::world::epochs::KnownEpochs;

/// Distorts an action with own checkpoints. `first` is the first round of the last ambush.
pub(super) fn ambush(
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
pub(super) fn forge_configs(epochs: &KnownEpochs, message: &mut Message) {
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
pub(super) fn invent_recovery(validator: &ByzantineValidator<'_>, parts: &mut Vec<Message>) {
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
pub(super) fn boast(
    validator: &ByzantineValidator<'_>,
    mut parts: Vec<Message>,
) -> Option<Vec<Message>> {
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
