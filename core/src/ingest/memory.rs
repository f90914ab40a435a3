//! State that the checks of one arrival leave for later ones: the filter and the held pool.

use super::{Checked, Held, HeldLimits, HeldPool, SeenFilter, epochs::EpochCache, seen::Tag};
use crate::{
    admit::Refusal,
    digest::TxId,
    machine::{Fault, Input, Source, SubmitRefusal},
};

/// Filter and held pool of one node.
#[derive(Debug)]
pub struct Memory {
    /// Bytes and transactions that were seen.
    pub seen: SeenFilter,
    /// Transactions that wait for their signing key.
    pub held: HeldPool,
    pub(super) epochs: EpochCache,
}

/// Effects of one checked arrival.
#[derive(Clone, Debug)]
pub struct Applied {
    /// Input for the machine. `None` if the arrival brings nothing new, or was submitted here and
    /// rejected.
    pub input: Option<Input>,
    /// Source of a rejected transaction, and the reason.
    pub rejected: Option<(Source, SubmitRefusal)>,
}

impl Memory {
    pub(super) fn new(secret: [u8; 32], seen_max: usize, held: HeldLimits) -> Self {
        Self {
            seen: SeenFilter::new(secret, seen_max),
            held: HeldPool::new(held),
            epochs: EpochCache::new(),
        }
    }

    /// Records the result of the checks, in the order of the arrivals.
    pub fn apply(&mut self, checked: Checked) -> Applied {
        let (input, rejected) = match checked {
            Checked::Ready { input, tag } => {
                if let (Some(input), Some(tag)) = (&input, tag) {
                    self.remember(input, tag);
                }
                (input, None)
            }
            Checked::KeyMissing { source, key, id, bytes, tag } => match source.peer() {
                None => (None, Some((source, SubmitRefusal::UnknownKey { key }))),
                Some(from) => {
                    if let Some(tag) = tag {
                        self.seen.add_transaction(tag, id);
                    }
                    self.held.insert(key, Held { source, bytes });
                    (Some(Input::KeyMissing { from, key }), None)
                }
            },
            Checked::Rejected { source, refusal } => {
                (misbehaved(source, &refusal), Some((source, SubmitRefusal::Refused(refusal))))
            }
        };
        Applied { input, rejected }
    }

    /// Adds a transaction that became part of the Tangle.
    pub fn attached(&mut self, id: &TxId) {
        self.seen.add_attached(id);
    }

    fn remember(&mut self, input: &Input, tag: Tag) {
        match input {
            Input::Admitted { tx, .. } => self.seen.add_transaction(tag, tx.id()),
            Input::Checkpoint { .. } => self.seen.add_checkpoint(tag),
            _ => {}
        }
    }
}

fn misbehaved(source: Source, refusal: &Refusal) -> Option<Input> {
    let from = source.peer()?;
    Some(Input::Misbehaved { from, fault: Fault::Refused(refusal.clone()) })
}
