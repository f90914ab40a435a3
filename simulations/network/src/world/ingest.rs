//! The checks of a simulated node: the code of `weft-node`, run by one thread.
//!
//! `weft_core::ingest` decides; `ingest_queues` models when the checks happen and their duration.

use std::cell::RefCell;

use bytes::Bytes;
use weft_core::{
    admit::{Candidate, Rules},
    committee::Committee,
    digest::{KeyId, NodeId, TxId},
    ingest::{Applied, Arrival, Checks, HeldLimits, Memory, NodeState},
    keys::Verify,
    machine::{Reads, Source, SubmitRefusal},
    message::Message,
};

use crate::world::{costs::Costs, shared::SharedValues, signer::Verifier};

/// The checks of one node, and the state that they keep.
#[derive(Debug)]
pub(crate) struct Ingest {
    checks: Checks,
    memory: RefCell<Memory>,
    verifier: Verifier,
    shared: SharedValues,
}

/// State of the node at the time of a check.
struct State<'a> {
    memory: &'a RefCell<Memory>,
    reads: &'a dyn Reads,
}

impl NodeState for State<'_> {
    fn reads(&self) -> &dyn Reads {
        self.reads
    }

    fn memory<T>(&self, work: impl FnOnce(&mut Memory) -> T) -> T {
        work(&mut self.memory.borrow_mut())
    }
}

impl Ingest {
    /// Creates the checks with a filter of `seen_max` entries per generation.
    pub(crate) fn new(
        rules: Rules,
        committee: Committee,
        verifier: Verifier,
        seen_max: usize,
        secret: [u8; 32],
        shared: SharedValues,
    ) -> Self {
        let checks = Checks::new(rules, committee, secret);
        let memory = RefCell::new(checks.memory(seen_max, HeldLimits::default()));
        Self { checks, memory, verifier, shared }
    }

    /// A message of a peer, to be checked.
    pub(crate) fn received(&self, from: NodeId, source: Source, message: Message) -> Arrival {
        self.checks.received(from, source, message)
    }

    /// Parses a transaction that a client submits.
    pub(crate) fn parse(
        &self,
        bytes: Bytes,
        reads: &dyn Reads,
    ) -> Result<Candidate, SubmitRefusal> {
        Ok(self.checks.parse(bytes, &State { memory: &self.memory, reads })?)
    }

    /// Cost of the checks of an arrival, in microseconds.
    pub(crate) fn cost_us(&self, costs: &Costs, arrival: &Arrival) -> u64 {
        let seen = &self.memory.borrow().seen;
        let is_verified = match arrival {
            Arrival::Plain(_) => return 0,
            Arrival::Attachment { .. } => false,
            Arrival::Transaction { tag, .. } => seen.transaction(tag).is_none(),
            Arrival::Checkpoint { tag, .. } => !seen.has_checkpoint(tag),
            Arrival::Released { .. } | Arrival::Submission(_) => true,
        };
        costs.hash_us + if is_verified { costs.verify_us } else { 0 }
    }

    /// Checks an arrival and records the result.
    pub(crate) fn check(&self, arrival: Arrival, reads: &dyn Reads) -> Applied {
        let state = State { memory: &self.memory, reads };
        let bytes = match &arrival {
            Arrival::Plain(_) | Arrival::Attachment { .. } => None,
            Arrival::Transaction { bytes, .. }
            | Arrival::Released { bytes, .. }
            | Arrival::Checkpoint { bytes, .. } => Some(bytes.clone()),
            Arrival::Submission(candidate) => Some(candidate.bytes().clone()),
        };
        let checks = |verifier: &dyn Verify| self.checks.check(arrival, &state, verifier);
        let checked = match bytes {
            Some(bytes) => self.shared.check(&bytes, &self.verifier, checks),
            None => checks(&self.verifier),
        };
        self.memory.borrow_mut().apply(checked)
    }

    /// Adds a transaction that became part of the Tangle to the filter.
    pub(crate) fn attached(&self, tx: &TxId) {
        self.memory.borrow_mut().attached(tx);
    }

    /// Takes the transactions that waited for a key which the store holds now.
    pub(crate) fn key_known(&self, key: &KeyId) -> Vec<Arrival> {
        let held = &mut self.memory.borrow_mut().held;
        held.release(key);
        let (released, _) = held.take(usize::MAX);
        released.into_iter().map(|held| self.checks.released(held)).collect()
    }

    /// Size of the held transactions of the peer that has most, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        usize::try_from(self.memory.borrow().held.largest_share()).unwrap_or(usize::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use weft_core::{
        address::Address,
        codec::Encode as _,
        genesis::Genesis,
        keys::{KeyError, Sign as _},
        machine::{Batch, Fault, Input},
        params::Params,
        time::Time,
        tx::{
            Attachment, Body, CommitRef, ContentType, Data, Payload, Seal, SealedBody, StreamName,
        },
        units::Sequence,
    };
    use weft_storage::{MemoryStore, Store as _};

    use super::*;
    use crate::world::signer::{Key, Scheme};

    const PEER: NodeId = NodeId([1; 32]);

    struct Fixture {
        ingest: Ingest,
        genesis: Genesis,
        store: MemoryStore,
        key: Key,
    }

    impl Fixture {
        fn new() -> Self {
            Self::sharing(SharedValues::default())
        }

        fn sharing(shared: SharedValues) -> Self {
            let genesis =
                Genesis::without_finality("ingest", Params { work_bits: 0, ..Params::dev() });
            let (rules, committee) = (Rules::new(&genesis), genesis.committee.clone());
            let ingest = Ingest::new(rules, committee, Scheme::Toy.verifier(), 10, [7; 32], shared);
            let (store, key) = (MemoryStore::new(), Scheme::Toy.key(&[1; 32]));
            Self { ingest, genesis, store, key }
        }

        /// The bytes of a reading, signed by `signer`.
        fn reading(&self, sequence: u64, signer: &Key) -> Result<Bytes, KeyError> {
            let body = Body {
                network: self.genesis.network(),
                issuer: Address::of(self.key.public_key().id()),
                signer: None,
                sequence: Sequence(sequence),
                time: Time::ZERO,
                expires: Time::ZERO,
                beacon: CommitRef::NONE,
                payload: Payload::Data(Data {
                    stream: StreamName::parse("s").expect("a valid name"),
                    content_type: ContentType::TEXT,
                    bytes: Bytes::new(),
                }),
            };
            let seal = Seal::new(&body, signer)?;
            let attachment = Attachment::new([TxId::ZERO; 2], self.genesis.commit());
            Ok(SealedBody { body, seal }.attach(attachment).to_bytes().into())
        }

        /// Stores the key of the account.
        fn learn_key(&self) {
            let keys = vec![self.key.public_key().clone()];
            self.store
                .commit(&Batch { keys, ..Batch::default() }, true)
                .expect("memory never fails");
        }

        fn receive(&self, source: Source, bytes: &Bytes) -> Applied {
            let message = Message::Transaction(bytes.clone());
            self.ingest.check(self.ingest.received(PEER, source, message), &self.store)
        }
    }

    #[test]
    fn repeated_gossip_is_reported_and_a_requested_copy_is_admitted_again() {
        let fixture = Fixture::new();
        fixture.learn_key();
        let bytes = fixture.reading(1, &fixture.key).unwrap();
        let first = fixture.receive(Source::Gossip(PEER), &bytes).input;
        let Some(Input::Admitted { tx, .. }) = first else { panic!("{first:?}") };
        let second = fixture.receive(Source::Gossip(PEER), &bytes).input;
        assert_matches!(second, Some(Input::Repeated { id, .. }) if id == tx.id());
        let answer = fixture.receive(Source::Answer(PEER), &bytes).input;
        assert_matches!(answer, Some(Input::Admitted { .. }), "not attached yet: {answer:?}");
        fixture.ingest.attached(&tx.id());
        assert!(fixture.receive(Source::Answer(PEER), &bytes).input.is_none());
    }

    #[test]
    fn nodes_share_a_verified_transaction_and_still_check_for_themselves() {
        let shared = SharedValues::default();
        let [first, second] = [(); 2].map(|()| Fixture::sharing(shared.clone()));
        let bytes = first.reading(1, &first.key).unwrap();
        let receive = |fixture: &Fixture, bytes: &[u8]| {
            fixture.receive(Source::Answer(PEER), &Bytes::copy_from_slice(bytes)).input
        };
        first.learn_key();
        let Some(Input::Admitted { tx, .. }) = receive(&first, &bytes) else { panic!("refused") };
        assert_matches!(receive(&second, &bytes), Some(Input::KeyMissing { .. }));
        second.learn_key();
        let again = receive(&second, &bytes);
        let is_shared = |other| std::sync::Arc::ptr_eq(&tx, other);
        assert_matches!(&again, Some(Input::Admitted { tx, .. }) if is_shared(tx));
        let mut forged = bytes.to_vec();
        *forged.last_mut().unwrap() ^= 1;
        assert_matches!(receive(&second, &forged), Some(Input::Misbehaved { .. }));
    }

    #[test]
    fn a_transaction_without_its_key_is_held_until_the_key_is_known() {
        let fixture = Fixture::new();
        let bytes = fixture.reading(1, &fixture.key).unwrap();
        let id = fixture.key.public_key().id();
        let missing = fixture.receive(Source::Gossip(PEER), &bytes).input;
        assert_matches!(missing, Some(Input::KeyMissing { key, .. }) if key == id);
        assert_eq!(fixture.ingest.held_bytes(), bytes.len());
        fixture.learn_key();
        let released = fixture.ingest.key_known(&id);
        let inputs = released.into_iter().map(|held| fixture.ingest.check(held, &fixture.store));
        let inputs: Vec<_> = inputs.map(|applied| applied.input).collect();
        assert_matches!(inputs.as_slice(), [Some(Input::Admitted { .. })], "{inputs:?}");
        assert_eq!(fixture.ingest.held_bytes(), 0);
    }

    #[test]
    fn a_rejection_has_a_code_and_blames_the_peer_but_not_a_client() {
        let fixture = Fixture::new();
        let forged = fixture.reading(1, &Scheme::Toy.key(&[2; 32])).unwrap();
        fixture.learn_key();
        let Applied { input, rejected } = fixture.receive(Source::Gossip(PEER), &forged);
        let fault = matches!(input, Some(Input::Misbehaved { fault: Fault::Refused(_), .. }));
        assert!(fault, "{input:?}");
        assert_eq!(rejected.map(|(_, reason)| reason.code()), Some("seal"));
        let submitted =
            Arrival::Submission(Box::new(fixture.ingest.parse(forged, &fixture.store).unwrap()));
        let Applied { input, rejected } = fixture.ingest.check(submitted, &fixture.store);
        assert!(input.is_none(), "{input:?}");
        let rejected = rejected.map(|(source, reason)| (source, reason.code()));
        assert_eq!(rejected, Some((Source::Local, "seal")));
    }
}
