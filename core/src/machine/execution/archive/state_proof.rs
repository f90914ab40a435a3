//! Creation of state proofs from the last state root.

use alloc::{collections::BTreeSet, vec::Vec};

use super::Archive;
use crate::{
    commit::Certificate,
    object::{Object, ObjectKey},
    proof::Linked,
    state_proof::{ObjectProof, StateProof},
    trie::TrieProof,
    units::CommitIndex,
};

impl Archive<'_> {
    /// Proof of 1 to [`StateProof::OBJECTS_MAX`] objects under the newest state root that
    /// `certificate` covers. `None` if an object is missing, or if the store has a later root or a
    /// later version of an object: a later certificate then gives a proof.
    pub fn state_proof(
        &self,
        keys: &BTreeSet<ObjectKey>,
        certificate: &Certificate,
    ) -> Option<StateProof> {
        self.state_proof_with(keys, certificate, |key| self.object(key).zip(self.prove(key)))
    }

    /// The same, with the values and paths that `prove` finds.
    pub(super) fn state_proof_with(
        &self,
        keys: &BTreeSet<ObjectKey>,
        certificate: &Certificate,
        prove: impl Fn(&ObjectKey) -> Option<(Object, TrieProof)>,
    ) -> Option<StateProof> {
        if !(1..=StateProof::OBJECTS_MAX).contains(&keys.len()) {
            return None;
        }
        let certified = self.record(certificate.vote.index);
        let certified = certified.filter(|record| record.vote() == certificate.vote)?;
        // The search ends within one interval of state roots.
        let mut earlier =
            (1..=certified.index.0).rev().map_while(|at| self.record(CommitIndex(at)));
        let record = earlier.find(|record| record.state_root.is_some())?;
        let prove = |key: &ObjectKey| {
            let (object, path) = prove(key)?;
            Some(ObjectProof { key: *key, object, path }).filter(|proof| proof.leads_to(&record))
        };
        let objects = keys.iter().map(prove).collect::<Option<Vec<_>>>()?;
        let later = if record.index == certified.index {
            None
        } else {
            Some(Linked { path: self.path(record.index, certified.index)?, record: certified })
        };
        Some(StateProof { record, later, certificate: certificate.clone(), objects })
    }
}
