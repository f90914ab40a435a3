//! Attacher: turns a sealed body into a transaction, with proof of work in bounded steps.
//!
//! Invariant: each returned transaction has the work of [`Attacher::required_bits`], and contains
//! the given body and seal byte for byte.
//!
//! Left out on purpose: fetching tips, and threads. A device calls [`Attacher::step`]. A host runs
//! [`Attacher::search`] on each core and passes the nonce to [`Attacher::finish`].

use weft_core::{
    pow::Search,
    tx::{SealedBody, Transaction},
};

use crate::{AttachPoint, Work};

/// Attaches one sealed body to the Tangle.
pub struct Attacher {
    sealed: SealedBody,
    work: Work,
}

impl Attacher {
    /// Attaches `sealed` at `point`. The search begins at the nonce `start`. Any number is valid;
    /// use a random one if several programs may attach the same body at the same point.
    pub fn new(sealed: SealedBody, point: AttachPoint, start: u64) -> Self {
        let body = &sealed.body;
        let id = body.id();
        let content_bytes = body.payload.content_bytes();
        let work = Work::of(id, content_bytes, body.may_open_account(), point, start);
        Self { sealed, work }
    }

    /// Number of zero bits that this body needs at this point. The search takes about 2^bits tries.
    pub const fn required_bits(&self) -> u8 {
        self.work.required_bits()
    }

    /// Tries the next `tries` nonces, one BLAKE2s compression each. Returns the transaction once;
    /// further steps search for another nonce, and so for a second attachment of the same body.
    pub fn step(&mut self, tries: u32) -> Option<Transaction> {
        let attachment = self.work.step(tries)?;
        Some(self.sealed.clone().attach(attachment))
    }

    /// Starts a separate search for the same work; see [`Work::search`].
    pub fn search(&self, worker: u8) -> Search {
        self.work.search(worker)
    }

    /// Returns the transaction with a nonce that one of the searches found.
    pub fn finish(self, nonce: u64) -> Transaction {
        self.sealed.attach(self.work.with(nonce))
    }
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, collections::BTreeSet};

    use weft_core::{
        address::Address,
        admit::{Refusal, Rules, admit},
        codec::Encode as _,
        digest::TxId,
        genesis::Genesis,
        keys::{DeviceKey, DeviceVerifier, Scheme, Sign as _},
        params::Params,
        pow::trailing_zero_bits,
        tx::ContentType,
        units::Sequence,
    };

    use super::*;
    use crate::Builder;

    const WORK_BITS: u8 = 3;

    fn genesis() -> Genesis {
        Genesis::without_finality("attach", Params { work_bits: WORK_BITS, ..Params::dev() })
    }

    fn sealed(key: &DeviceKey, sequence: u64, length: usize) -> SealedBody {
        let builder = Builder::new(genesis().network(), Address::of(key.public_key().id()));
        let bytes = vec![0; length];
        let draft = builder.reading(Sequence(sequence), "a", ContentType::RAW, bytes);
        draft.unwrap().seal(key).unwrap()
    }

    fn point(parents: [u8; 2]) -> AttachPoint {
        let parents = parents.map(|byte| TxId([byte; 32]));
        AttachPoint { parents, anchor: genesis().commit(), work_bits: WORK_BITS }
    }

    fn key() -> DeviceKey {
        DeviceKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap()
    }

    #[test]
    fn attached_transactions_are_admitted_and_contain_the_sealed_body() {
        let key = key();
        let rules = Rules::new(&genesis());
        for (sequence, length, bits) in [(1, 0, 3), (1, 1_100, 4), (1, 24_000, 8), (0, 0, 13)] {
            let sealed = sealed(&key, sequence, length);
            // Parents out of order: the attachment sorts them.
            let mut attacher = Attacher::new(sealed.clone(), point([9, 4]), 0xfeed);
            assert_eq!(attacher.required_bits(), bits);
            let tx = (0..).find_map(|_| attacher.step(64)).unwrap();
            assert!(trailing_zero_bits(&tx.id()) >= bits);
            assert_eq!(tx.attachment.parents, [TxId([4; 32]), TxId([9; 32])]);
            assert_eq!((&tx.body, &tx.seal), (&sealed.body, &sealed.seal));

            let known = |_| Some(key.public_key().clone());
            let verified = admit(tx.to_bytes().into(), &rules, known, &DeviceVerifier);
            assert_eq!(verified.unwrap().unwrap().sealed_body(), sealed.to_bytes());
        }
    }

    #[test]
    fn nonces_of_all_workers_are_valid_and_distinct() {
        let sealed = sealed(&key(), 1, 0);
        let mut nonces = BTreeSet::new();
        for worker in [0, 1, 7, 255] {
            let attacher = Attacher::new(sealed.clone(), point([1, 2]), u64::MAX);
            let nonce = attacher.search(worker).step(u32::MAX).unwrap();
            assert!(trailing_zero_bits(&attacher.finish(nonce).id()) >= WORK_BITS);
            assert!(nonces.insert(nonce), "no two lanes try the same nonce");
        }
    }

    #[test]
    fn a_search_in_single_steps_finds_the_same_nonce() {
        let sealed = sealed(&key(), 1, 0);
        let mut whole = Attacher::new(sealed.clone(), point([1, 2]), 5);
        let mut pieces = Attacher::new(sealed, point([1, 2]), 5);
        assert_eq!(pieces.step(0), None);
        let expected = whole.step(u32::MAX);
        assert_eq!((0..).find_map(|_| pieces.step(1)), expected);
    }

    #[test]
    fn insufficient_work_is_refused() {
        let tx = Attacher::new(sealed(&key(), 0, 0), point([1, 2]), 0).finish(0);
        let refusal =
            admit(tx.to_bytes().into(), &Rules::new(&genesis()), |_| None, &DeviceVerifier);
        assert_matches!(refusal, Err(Refusal::Work { expected: 13, .. }));
    }
}
