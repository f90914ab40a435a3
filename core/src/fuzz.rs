//! Fuzz targets: properties that hold for any input bytes. Fuzzers and tests call them; each panics
//! on a violation.
//!
//! Left out on purpose: the machine, which never sees bytes; the simulator feeds it.

mod golden;

use alloc::{string::ToString as _, vec::Vec};

use bytes::Bytes;

pub use golden::Golden;

use crate::{
    address::{Address, NetworkKind},
    admit::{Candidate, Rules, reattached},
    agreement::{AgreementProof, PartialProof, Step},
    codec::{Decode, Encode as _},
    commit::{Certificate, CommitRecord},
    committee::Committee,
    count::RangeProof,
    device::BatchProof,
    epoch::{Handover, InclusionProof},
    genesis::Genesis,
    keys::{DeviceVerifier, PublicKey, Scheme},
    market::{
        batch::{CHUNK_BYTES_MAX, Chunk, SealedBatch},
        terms::Unit,
    },
    message::Message,
    object::Object,
    outcome::Outcome,
    params::{FRAME_BYTES_MAX, LEAVES_MAX, Params, TRANSACTION_BYTES_MAX},
    proof::Proof,
    state_proof::StateProof,
    trie::TrieProof,
    tx::{Attachment, Claim, Payload, SealedBody, Transaction},
};

/// Decoded values encode to the same bytes again.
pub fn round_trip<T: Decode + crate::codec::Encode>(data: &[u8]) {
    if let Ok(value) = T::from_bytes(data) {
        assert_eq!(value.to_bytes(), data, "one value, one byte string");
    }
}

/// Transaction: decoding never panics, decoded values encode to the same bytes, and their parts are
/// at the documented offsets.
pub fn transaction_round_trip(data: &[u8]) {
    round_trip::<Transaction>(data);
    round_trip::<Payload>(data);
    if let Ok(tx) = Transaction::from_bytes(data) {
        let (attachment, sealed) = data.split_at(Attachment::BYTES);
        assert_eq!(tx.attachment.to_bytes(), attachment);
        let sealed = SealedBody::from_bytes(sealed).expect("a transaction ends in a sealed body");
        assert_eq!(sealed.body.id(), tx.body_id());
        assert_eq!(tx.id(), tx.attachment.id(&sealed.body.id()));
    }
}

/// Message: like [`transaction_round_trip`], and within the frame limit.
pub fn message_round_trip(data: &[u8]) {
    round_trip::<Message>(data);
    if let Ok(message) = Message::from_bytes(data) {
        assert!(data.len() <= FRAME_BYTES_MAX, "{} of {} bytes", message.name(), data.len());
    }
}

/// Public key: like [`transaction_round_trip`].
pub fn key_round_trip(data: &[u8]) {
    round_trip::<PublicKey>(data);
}

/// Genesis and parameters: like [`transaction_round_trip`]. Decoded parameters pass their own
/// check.
pub fn params_round_trip(data: &[u8]) {
    round_trip::<Genesis>(data);
    round_trip::<Params>(data);
    if let Ok(params) = Params::from_bytes(data) {
        assert_eq!(params.check(), Ok(()));
    }
}

/// Commit record: like [`transaction_round_trip`], and within its limit.
pub fn record_round_trip(data: &[u8]) {
    round_trip::<CommitRecord>(data);
    if let Ok(record) = CommitRecord::from_bytes(data) {
        assert!(record.leaves as usize <= LEAVES_MAX && record.reference().index == record.index);
    }
}

/// Certificate: like [`transaction_round_trip`]. A committee that did not sign rejects it.
pub fn certificate_round_trip(data: &[u8]) {
    round_trip::<Certificate>(data);
    if let Ok(certificate) = Certificate::from_bytes(data) {
        let verdict =
            certificate.verify(&unsigned_committee(), genesis().network(), &DeviceVerifier);
        assert!(verdict.is_err(), "the committee has not signed");
    }
}

/// Proof: like [`certificate_round_trip`].
pub fn proof_round_trip(data: &[u8]) {
    round_trip::<Proof>(data);
    round_trip::<InclusionProof>(data);
    round_trip::<RangeProof>(data);
    round_trip::<Handover>(data);
    round_trip::<StateProof>(data);
    round_trip::<BatchProof>(data);
    round_trip::<AgreementProof>(data);
    round_trip::<PartialProof>(data);
    round_trip::<Step>(data);
    if let Ok(proof) = Proof::from_bytes(data) {
        let verdict =
            proof.verify(&unsigned_committee(), genesis().network(), &DeviceVerifier, None);
        assert!(verdict.is_err(), "the committee has not signed");
    }
}

/// A committee whose key has no known secret.
fn unsigned_committee() -> Committee {
    let bytes = Bytes::from_static(&[7; 1_312]);
    let key = PublicKey::new(Scheme::MlDsa44, bytes).expect("the length of the scheme");
    Committee::of([key]).expect("a committee of one")
}

/// Ledger data in snapshots and proofs: like [`transaction_round_trip`].
pub fn ledger_round_trip(data: &[u8]) {
    round_trip::<Object>(data);
    round_trip::<Outcome>(data);
    round_trip::<TrieProof>(data);
}

/// Sealed market data: like [`transaction_round_trip`], within the limits, and with a price above
/// zero.
pub fn market_round_trip(data: &[u8]) {
    round_trip::<Chunk>(data);
    round_trip::<Claim>(data);
    round_trip::<SealedBatch>(data);
    if let Ok(chunk) = Chunk::from_bytes(data) {
        assert!(data.len() <= CHUNK_BYTES_MAX && !chunk.readings().is_empty());
    }
    if let Ok(batch) = SealedBatch::from_bytes(data) {
        assert!(Unit::ALL.iter().all(|unit| unit.ticks(&batch, data.len()) > 0));
    }
}

/// Address: parsed addresses format to the same text, apart from letter case.
pub fn address_round_trip(data: &[u8]) {
    let Ok(text) = core::str::from_utf8(data) else { return };
    for kind in [NetworkKind::Public, NetworkKind::Test] {
        if let Ok(address) = Address::parse(text, kind) {
            assert_eq!(address.text(kind), text.to_lowercase());
        }
    }
}

/// Admission checks: no input makes them panic, accepted transactions are within the length limit,
/// and their sealed bodies pass again under the same attachment.
pub fn admit_never_panics(data: &[u8]) {
    let rules = Rules::new(&genesis());
    let Ok(candidate) = Candidate::parse(Bytes::copy_from_slice(data), &rules) else { return };
    assert!(data.len() <= TRANSACTION_BYTES_MAX);
    assert_eq!(candidate.bytes(), data);
    let tx = Transaction::from_bytes(data).expect("a candidate was decoded before");
    assert_eq!((candidate.id(), candidate.body_id()), (tx.id(), tx.body_id()));
    let (_, sealed) = data.split_at(Attachment::BYTES);
    let again = reattached(&tx.attachment, sealed, &rules).expect("the body was checked above");
    assert_eq!(again.id(), tx.id());
    if let Some(key) = candidate.own_key().cloned() {
        // The verdict on the signature is open for random bytes; the check must only return.
        drop(candidate.verify(&key, &DeviceVerifier).map_err(|refusal| refusal.to_string()));
    }
}

/// A network without proof of work, so that random bytes can pass.
pub fn genesis() -> Genesis {
    Genesis::without_finality(
        "fuzz",
        Params { work_bits: 0, schemes: Scheme::ALL.into(), ..Params::dev() },
    )
}

/// A fuzz target.
pub type Target = fn(&[u8]);

/// All fuzz targets by name.
pub const TARGETS: [(&str, Target); 11] = [
    ("transaction", transaction_round_trip),
    ("message", message_round_trip),
    ("key", key_round_trip),
    ("params", params_round_trip),
    ("record", record_round_trip),
    ("certificate", certificate_round_trip),
    ("proof", proof_round_trip),
    ("ledger", ledger_round_trip),
    ("market", market_round_trip),
    ("address", address_round_trip),
    ("admit", admit_never_panics),
];

/// Runs all `targets` on each sample, and on copies with one of the first `prefix_bytes` bytes
/// changed.
pub fn run_changed(
    targets: &[(&str, Target)],
    samples: &[(impl AsRef<str>, Vec<u8>)],
    prefix_bytes: usize,
) {
    let run = |data: &[u8]| targets.iter().for_each(|(_, target)| target(data));
    for (_, sample) in samples {
        run(sample);
        let mut changed = sample.clone();
        for (at, byte) in sample.iter().enumerate().take(prefix_bytes) {
            for other in [byte ^ 1, byte ^ 0x80, 0, 0xff] {
                changed.splice(at..=at, [other]);
                run(&changed);
            }
            changed.splice(at..=at, [*byte]);
        }
    }
}
