//! The verifier against that of hosts: both give the same verdict for each proof.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

mod prover;

use weft_core::{
    codec::Encode as _,
    digest::KeyId,
    epoch::{InclusionProof, Trust},
    keys::{PublicKey, Signature, SignatureError, Verify},
    outcome::Outcome,
    tx::Payload,
};

pub(in crate::tiny) use self::prover::Case;
use self::prover::{ACCOUNT, PARTS, equal, sign};
use super::*;

const ADDRESS: Address = Address::of(KeyId(ACCOUNT));

/// A payment, and the later committee of its proof.
type Verdict = Result<(Payment, Option<Vec<u8>>), PaymentError>;

struct DigestVerifier;

impl Verify for DigestVerifier {
    fn verify(&self, key: &PublicKey, text: &[u8], seal: &Signature) -> Result<(), SignatureError> {
        let scheme = key.scheme();
        let is_valid =
            seal.scheme() == scheme && is_signed(scheme, key.as_bytes(), text, seal.as_bytes());
        is_valid.then_some(()).ok_or(SignatureError::Invalid { scheme })
    }
}

fn is_signed(scheme: Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    sign(scheme, key, message) == signature
}

/// Also asserts that each byte is read at most once, in order.
fn on_device(committee: &[u8], proof: &[u8], memory_bytes: usize) -> Verdict {
    let mut next = 0;
    let mut read = |offset, out: &mut [u8]| {
        assert_eq!(offset, next);
        next += out.len();
        out.copy_from_slice(&proof[offset..next]);
        true
    };
    let mut memory = vec![0; memory_bytes];
    let verifier = PaymentVerifier::new(committee, ADDRESS, is_signed)?;
    let (payment, later) = verifier.verify(proof.len(), &mut read, &mut memory)?;
    Ok((payment, later.map(<[u8]>::to_vec)))
}

fn on_host(committee: &[u8], proof: &[u8]) -> Option<(Payment, Option<Vec<u8>>)> {
    let mut trust = Trust::from_bytes(committee).unwrap();
    let proof = InclusionProof::from_bytes(proof).ok()?;
    let (proven, config) = proof.verify(&trust, &DigestVerifier).ok()?;
    let is_later = config.number > trust.config.number;
    let inner = &proof.linked.proof;
    let Payload::Transfer(transfer) = &inner.body.payload else { return None };
    let outputs = transfer.outputs().iter().filter(|output| output.to == ADDRESS);
    let mut payment = Payment {
        payer: inner.body.issuer,
        amount: Amount(outputs.map(|output| output.amount.0).sum()),
        body: proven.body,
        commit: proven.commit,
        leaf: inner.leaf,
        time: inner.record.time,
        reference: [0; _],
        reference_bytes: transfer.reference().len(),
    };
    payment.reference[..payment.reference_bytes].copy_from_slice(transfer.reference());
    proof.linked.handovers.iter().for_each(|handover| trust.assume(handover));
    let is_paid = proven.outcome == Outcome::Applied && payment.amount > Amount::ZERO;
    is_paid.then(|| (payment, is_later.then(|| trust.to_bytes())))
}

impl Case {
    /// Returns the verdict of the device on the proof of this case, after comparing it.
    #[track_caller]
    pub(in crate::tiny) fn verdict(&self) -> Verdict {
        self.compare(&self.proof())
    }

    #[track_caller]
    fn compare(&self, proof: &[u8]) -> Verdict {
        let committee = self.committee(&self.trusted, 0);
        let validators = self.handovers.iter().map(|(_, validators)| 2 * validators.len()).max();
        let verdict = on_device(&committee, proof, validators.map_or(0, handover_bytes));
        assert!(verdict.clone().ok() == on_host(&committee, proof), "{:?} {self:?}", verdict.err());
        verdict
    }
}

fn case(change: impl FnOnce(&mut Case)) -> Case {
    let mut case = Case::default();
    change(&mut case);
    case
}

/// A short proof with each optional part, and a handover that the verifier skips.
fn complete() -> Case {
    let handovers = vec![(1, equal(0..1)), (3, equal(1..2))];
    Case { trusted: (1, equal(0..1)), handovers, is_rotated: true, ..Case::default() }
}

#[test]
fn payment_has_the_sum_of_the_outputs_to_the_account() {
    let (payment, later) = Case::default().verdict().unwrap();
    assert_eq!((payment.amount, payment.reference(), later), (Amount(520), &b"plug 2"[..], None));
    assert_eq!((payment.commit.0, payment.leaf, payment.time.as_millis()), (6, 4, 6_000));
}

#[test]
fn each_refusal_has_its_error() {
    for outcome in Outcome::all().skip(1).map(Outcome::tag) {
        assert_eq!(case(|it| it.outcome = outcome).verdict(), Err(PaymentError::Refused(outcome)));
    }
    assert_eq!(case(|it| it.outputs = vec![([1; 32], 9)]).verdict(), Err(PaymentError::Receiver));
    assert_eq!(case(|it| it.outputs.clear()).verdict(), Err(PaymentError::Invalid));
    assert_eq!(case(|it| it.change = Some(("body", 1, 1))).verdict(), Err(PaymentError::Network));
    assert_eq!(case(|it| it.signers = vec![0, 1]).verdict(), Err(PaymentError::Untrusted));
    let foreign = case(|it| it.trusted.1 = equal(4..8)).proof();
    assert_eq!(Case::default().compare(&foreign), Err(PaymentError::Untrusted));

    let committee = Case::default().committee(&(1, equal(0..4)), 0);
    let verifier = PaymentVerifier::new(&committee, ADDRESS, is_signed).unwrap();
    assert_eq!(verifier.verify(99, &mut |_, _| false, &mut []), Err(PaymentError::Read));
    assert_eq!(on_device(&committee[..999], &foreign, 0), Err(PaymentError::Committee));
}

#[test]
fn seals_of_each_scheme_and_form_have_the_verdict_of_a_host() {
    for scheme in Scheme::ALL {
        for (sequence, is_rotated) in [(0, false), (0, true), (7, false), (7, true)] {
            for parts in 0..3 {
                let case = Case { scheme, sequence, is_rotated, parts, ..Case::default() };
                let has_key = parts == if sequence == 0 { 1 } else { 2 };
                let is_valid = (parts == 0 || has_key) && !(sequence == 0 && is_rotated);
                assert_eq!(case.verdict().is_ok(), is_valid, "{case:?}");
            }
        }
    }
}

#[test]
fn each_place_in_small_trees_is_proved() {
    for leaves in 1..10 {
        for leaf in 0..leaves {
            let (commit, distance) = (u64::from(leaf) + 2, u64::from(leaves - leaf) - 1);
            let has_beacon = leaf % 2 == 0;
            Case { leaves, leaf, commit, distance, has_beacon, ..complete() }.verdict().unwrap();
        }
    }
}

#[test]
fn quorum_counts_the_weight_of_distinct_signers() {
    let trusted = (1, vec![(10, 1), (11, 1), (12, 1), (13, 4)]);
    for (signers, is_quorum) in [
        (vec![1, 3], true),
        (vec![0, 1, 2, 3], true),
        (vec![3], false),
        (vec![0, 1, 2], false),
        (vec![3, 3], false),
        (vec![3, 1], false),
        (vec![], false),
    ] {
        let case = Case { trusted: trusted.clone(), signers, ..Case::default() };
        assert_eq!(case.verdict().is_ok(), is_quorum, "{case:?}");
    }
}

#[test]
fn each_limit_is_that_of_a_host() {
    type SetCount = fn(&mut Case, u16);
    let limits: [(u16, SetCount); 7] = [
        (64, |it, count| it.outputs = vec![(ACCOUNT, 1); count.into()]),
        (64, |it, count| it.reference = vec![1; count.into()]),
        (4_096, |it, count| (it.leaves, it.leaf) = (count.into(), u32::from(count) - 1)),
        (8, |it, count| (it.votes, it.commit) = (count, 20)),
        (1, |it, amount| it.outputs = vec![(ACCOUNT, u64::MAX - 1), (ACCOUNT, amount.into())]),
        (100, |it, count| (it.handovers[1].1, it.signers) = (equal(0..count), (0..68).collect())),
        (1_024, |it, count| {
            it.handovers = (1..=count).map(|at| (at.into(), equal(0..1))).collect()
        }),
    ];
    for (limit, set) in limits {
        for count in [limit, limit + 1] {
            let mut case = complete();
            set(&mut case, count);
            assert_eq!(case.verdict().is_ok(), count == limit, "{count}");
        }
    }
    let trusted = complete().committee(&complete().trusted, 0);
    for governors in [16, 17] {
        let proof = Case { governors, ..complete() }.proof();
        assert_eq!(on_host(&trusted, &proof).is_some(), governors == 16);
        assert_eq!(complete().compare(&proof).is_ok(), governors == 16);
    }
}

#[test]
fn handovers_lead_to_the_next_committee() {
    let handovers = vec![(2, equal(2..6)), (5, equal(4..8)), (6, equal(6..10))];
    let chain = Case { handovers, governors: 16, ..Case::default() };
    let later = chain.verdict().unwrap().1.unwrap();
    assert_eq!(PaymentVerifier::new(&later, ADDRESS, is_signed).unwrap().epoch(), 6);
    assert_eq!(on_device(&later, &chain.proof(), handover_bytes(4)).unwrap().1, None);
    assert_eq!(on_device(&later, &Case::default().proof(), 0), Err(PaymentError::Untrusted));
    // The label has 60 bytes less than the longest one.
    assert_eq!(handover_bytes(4), 2 * (later.len() + 60));
    let trusted = chain.committee(&chain.trusted, 0);
    on_device(&trusted, &chain.proof(), 2 * later.len()).unwrap();
    for bytes in [0, 2 * later.len() - 1] {
        assert_eq!(on_device(&trusted, &chain.proof(), bytes), Err(PaymentError::Memory));
    }
    let gap =
        Case { trusted: (2, equal(2..6)), handovers: vec![(5, equal(4..8))], ..chain.clone() };
    assert_eq!(chain.compare(&gap.proof()), Err(PaymentError::Untrusted));
    for handovers in [
        vec![(3, equal(0..4)), (2, equal(0..4))],
        vec![(2, equal(0..4)), (2, equal(0..4))],
        vec![(2, vec![(0, 1), (1, 1), (2, 1), (0, 1)])],
        vec![(2, Vec::new())],
    ] {
        assert_eq!(Case { handovers, ..Case::default() }.verdict(), Err(PaymentError::Invalid));
    }
    let empty = [&b"weft.prf\x02\0\0"[..], &Case::default().proof()].concat();
    assert_eq!(Case::default().compare(&empty), Err(PaymentError::Invalid));
}

/// Changes bytes of a finished proof, and of each part before it is signed. `testing/firmware` sets
/// `PAYMENT_CHANGES`, which selects each byte.
#[test]
fn changed_proofs_have_the_verdict_of_a_host() {
    let (step, masks): (usize, &[u8]) = match std::env::var_os("PAYMENT_CHANGES") {
        None => (101, &[1]),
        Some(_) => (1, &[1, 2, 3, 4, 6, 7, 16, 128]),
    };
    let case = complete();
    let proof = case.proof();
    let strict = Case { handovers: vec![(3, equal(1..2))], ..complete() };
    let signed = strict.proof();
    assert!(case.compare(&[&proof[..], &[0]].concat()).is_err());
    for offset in (0..proof.len()).step_by(step) {
        assert!(case.compare(&proof[..offset]).is_err(), "{offset} bytes");
        let mask = masks[offset % masks.len()];
        let flip = |proof: &[u8]| {
            let mut changed = proof.to_vec();
            changed[offset % proof.len()] ^= mask;
            changed
        };
        // No signature covers a skipped handover.
        let _ = case.compare(&flip(&proof));
        assert!(strict.compare(&flip(&signed)).is_err(), "byte {offset}");
    }
    let mut verdicts = [0; 2];
    for part in PARTS {
        // The fields of a config that follow its key.
        let tail = if part == "config" { 1_335..1_420 } else { 0..0 };
        for offset in (0..270).chain(tail).step_by(step.min(11)) {
            for mask in masks {
                let changed = Case { change: Some((part, offset, *mask)), ..complete() };
                verdicts[usize::from(changed.verdict().is_ok())] += 1;
            }
        }
    }
    assert!(verdicts.iter().all(|count| *count >= 40), "{verdicts:?}");
}
