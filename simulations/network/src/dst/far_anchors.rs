//! Sender of far anchors: a stranger whose transactions name rounds that lie far ahead.

use weft_core::{
    digest::TxId,
    machine::ToNet,
    message::Message,
    tx::CommitRef,
    units::{CommitIndex, Round},
};

use crate::{
    kernel::random::Seed,
    world::{
        World,
        device::{Device, attach_to, bytes_of},
        measure::Issuer,
    },
};

/// Sends a parent and a child with a far anchor to each honest node: as its client, or through its
/// peers, as nodes of an earlier program would relay them.
pub(super) fn send(world: &mut World) {
    let seed = Seed::new(world.settings().seed);
    let honest = world.honest_numbers();
    let mut dice = seed.dice("far anchors", 0);
    for node in honest.iter().copied() {
        let Some((_, anchor, rules)) = world.attach_point(node) else { continue };
        let ahead = 1 << dice.between(14, 39);
        let round = Round::new(anchor.round.epoch(), anchor.round.count() + ahead);
        let anchor = CommitRef { round, index: CommitIndex(anchor.index.0 + ahead), ..anchor };
        let key = world.settings().scheme.key(&seed.bytes("far anchors", node as u64));
        // A registration contains its key, which the relaying peers lack.
        let sealed = Device::of(key, world.genesis().network()).body(vec![7; 8], world.now());
        let is_client = honest.len() == 1 || dice.chance(30);
        let mut parent = TxId::ZERO;
        for _ in 0..2 {
            let tx = attach_to(&sealed, [TxId::ZERO, parent], anchor, &rules, dice.draw());
            parent = tx.id();
            if is_client {
                // Not recorded, because recorded submissions must be valid.
                world.deliver_submission(Issuer::Nobody, node, tx.id(), bytes_of(&tx));
                continue;
            }
            for from in honest.iter().filter(|from| **from != node) {
                let to = world.id(node);
                let message = Message::Transaction(bytes_of(&tx));
                world.say(*from, ToNet::Send { to, message });
            }
        }
    }
}
