//! Attacher: builds attachments for bodies that were signed before, with little proof of work.
//!
//! Each transaction approves the one attached [`WIDTH`] transactions before it and its successor.
//! So every transaction is approved, and the DAG keeps a constant width. The tips of a node replace
//! these parents regularly, because an anchor becomes stale.

use weft_api::Tips;
use weft_core::{
    digest::{BodyId, TxId},
    genesis::Genesis,
    pow::{Search, required_bits},
    tx::{Attachment, CommitRef, SealedBody, Transaction},
};

/// Tips that are approved in turn.
const WIDTH: usize = 64;

/// Nonces per search step.
const TRIES: u32 = 4_096;

/// State of the DAG for the next attachment.
pub(super) struct Attacher {
    tips_in_turn: [TxId; WIDTH],
    next: usize,
    anchor: CommitRef,
    work_bits: u8,
}

impl Attacher {
    /// Starts at the genesis.
    pub(super) fn new(genesis: &Genesis) -> Self {
        let anchor = genesis.commit();
        let work_bits = genesis.params.work_bits;
        Self { tips_in_turn: [TxId::ZERO; WIDTH], next: 0, anchor, work_bits }
    }

    /// Continues at the tips of a node.
    pub(super) fn update_tips(&mut self, tips: &Tips) {
        // Zero stands for the anchor, so that a single tip never becomes both parents.
        let shown = tips.tips.iter().copied().chain([TxId::ZERO]).cycle();
        self.tips_in_turn.iter_mut().zip(shown).for_each(|(end, tip)| *end = tip);
        self.anchor = tips.anchor;
    }

    /// Attaches a body.
    pub(super) fn attach_body(&mut self, sealed: SealedBody) -> Transaction {
        let body = &sealed.body;
        let content = body.payload.content_bytes();
        let registers = body.may_open_account();
        let attachment = self.next_attachment(&body.id(), content, registers);
        sealed.attach(attachment)
    }

    /// Builds the next attachment for a body of which only the id is known.
    pub(super) fn next_attachment(
        &mut self,
        body: &BodyId,
        content_bytes: usize,
        registers: bool,
    ) -> Attachment {
        let end = |at: usize| self.tips_in_turn.get(at % WIDTH).copied().unwrap_or_default();
        let first = end(self.next);
        let second = end(self.next + 1);
        let second = if first == second { TxId::ZERO } else { second };
        let mut attachment = Attachment::new([first, second], self.anchor);
        let bits = required_bits(self.work_bits, content_bytes, registers);
        let mut search = Search::new(&attachment.work_prefix(body), bits, 0);
        attachment.nonce = loop {
            if let Some(nonce) = search.step(TRIES) {
                break nonce;
            }
        };
        if let Some(end) = self.tips_in_turn.get_mut(self.next) {
            *end = attachment.id(body);
        }
        self.next = (self.next + 1) % WIDTH;
        attachment
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{admit::Rules, params::Params, pow::trailing_zero_bits};

    use super::*;
    use crate::issuers::Issuers;

    fn shown(genesis: &Genesis) -> Tips {
        Tips {
            tips: Vec::new(),
            anchor: genesis.commit(),
            work_bits: genesis.params.work_bits,
            network: genesis.network(),
            genesis: genesis.id(),
            kind: genesis.kind,
            schemes: genesis.params.schemes.clone(),
        }
    }

    #[test]
    fn attachments_have_proof_of_work_and_earlier_parents() {
        let params = Params { work_bits: 1, ..Params::dev() };
        let genesis = Genesis::without_finality("chain", params);
        let (rules, mut attacher) = (Rules::new(&genesis), Attacher::new(&genesis));
        let mut issuers = Issuers::generate(&genesis, 3).unwrap();
        let mut before = vec![TxId::ZERO];
        for sealed in issuers.sign(2 * WIDTH + 1, 32).unwrap() {
            let tx = attacher.attach_body(sealed);
            assert!(trailing_zero_bits(&tx.id()) >= rules.work_bits(&tx));
            assert!(tx.attachment.parents.iter().all(|parent| before.contains(parent)));
            before.push(tx.id());
        }
        // A node with a single tip: the two parents still differ.
        let tips = Tips { tips: vec![TxId([9; 32])], ..shown(&genesis) };
        attacher.update_tips(&tips);
        for _ in 0..WIDTH {
            let [first, second] = attacher.next_attachment(&BodyId([7; 32]), 0, false).parents;
            assert_ne!(first, second);
        }
    }
}
