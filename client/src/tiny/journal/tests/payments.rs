//! Payments: an order pays at most once beside the readings, and a payment is accepted once.

use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    digest::{BodyId, Domain, KeyId, digest},
    keys::{DeviceKey, Scheme, SeedKey},
    tx::{Output, Payload, SealedBody, Transfer},
    units::Amount,
};

use super::{super::*, world::*};
use crate::{
    Builder,
    tiny::{
        Sealed,
        payment::{Payment, PaymentOrder, tests::Case},
    },
};

type Car = World<256, 32>;

const CHARGER: Address = Address::of(KeyId([8; 32]));

const fn order(number: u64) -> PaymentOrder<'static> {
    PaymentOrder::new(number, CHARGER, Amount(number))
}

fn registered() -> Car {
    let mut world = World::new(8);
    world.drain();
    world
}

fn seal(world: &mut Car, order: &PaymentOrder<'_>) -> Result<(Sealed, Vec<u8>), JournalError> {
    let mut out = [0; 2_700];
    let sealed = world.start().seal_payment(&sender(), order, &mut out)?;
    Ok((sealed, out[..sealed.bytes].to_vec()))
}

fn answer(world: &mut Car, number: u64, receipt: &[u8]) -> Result<PaymentProgress, JournalError> {
    world.start().handle_payment_answer(&sender(), &order(number), receipt)
}

fn pay(world: &mut Car, number: u64) -> Result<PaymentProgress, JournalError> {
    let (sealed, bytes) = seal(world, &order(number))?;
    let receipt = world.network.post(&bytes, sealed.body);
    answer(world, number, &receipt)
}

/// The amounts that the ledger has moved.
fn paid(world: &Car) -> Vec<u64> {
    let total = |payload: &Payload| match payload {
        Payload::Transfer(transfer) => transfer.total().0,
        other => panic!("{other:?}"),
    };
    world.network.others.iter().map(|body| total(&body.payload)).collect()
}

fn payment(commit: u64, leaf: u32) -> Payment {
    let mut case = Case::default();
    (case.commit, case.leaf) = (commit, leaf);
    case.verdict().unwrap().0
}

#[test]
fn transfer_has_the_bytes_of_the_builder() {
    let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32]).unwrap();
    let signer = SeedKey::new(Scheme::MlDsa44, &[7; 32]).unwrap();
    let sender = Sender::new(NETWORK, signer);
    let expires = Time::from_millis(START_MS);
    let order = PaymentOrder { reference: &[3; 64], expires, ..order(9) };
    let mut out = [0; 2_700];
    let sealed = registered().start().seal_payment(&sender, &order, &mut out).unwrap();

    let outputs = vec![Output { to: CHARGER, amount: Amount(9) }];
    let transfer = Payload::Transfer(Transfer::new(outputs, vec![3; 64].into()).unwrap());
    let draft = Builder::new(NETWORK, sender.address()).payload(sealed.sequence, transfer);
    assert!(out[..sealed.bytes] == draft.unwrap().expires(expires).seal(&key).unwrap().to_bytes());
    assert_eq!(SealedBody::from_bytes(&out[..sealed.bytes]).unwrap().body.id(), sealed.body);
}

#[test]
fn invalid_old_or_early_order_writes_nothing() {
    assert_eq!(seal(&mut World::new(8), &order(1)), Err(JournalError::Unregistered));
    let mut world = registered();
    let unnumbered = PaymentOrder { number: 0, ..order(1) };
    assert_eq!(
        seal(&mut world, &unnumbered),
        Err(JournalError::OrderNumber { last: 0, actual: 0 })
    );
    assert_eq!(pay(&mut world, 5), Ok(PaymentProgress::Paid));
    let flash = world.chip.bytes.clone();
    assert_eq!(seal(&mut world, &order(4)), Err(JournalError::OrderNumber { last: 5, actual: 4 }));
    assert!(seal(&mut world, &PaymentOrder { amount: Amount::ZERO, ..order(6) }).is_err());
    assert!(seal(&mut world, &PaymentOrder { reference: &[0; 65], ..order(6) }).is_err());
    assert!(world.start().seal_payment(&sender(), &order(6), &mut [0; 2_561]).is_err());
    assert!(world.chip.bytes == flash);
    assert_eq!(world.start().last_order_number(), 5);
}

#[test]
fn power_cut_at_each_byte_pays_once_and_loses_no_reading() {
    for power in 0.. {
        let mut world = registered();
        world.record("a", b"1").unwrap();
        world.record("b", b"2").unwrap();
        world.chip.power = power;
        let mut run = || {
            pay(&mut world, 1)?;
            // The answer to this batch is lost, so two orders arrive during its round.
            world.send()?;
            pay(&mut world, 2)?;
            pay(&mut world, 3)?;
            world.exchange()?;
            pay(&mut world, 4)
        };
        let is_complete = run().is_ok();
        world.chip.power = usize::MAX;
        for number in world.start().last_order_number().max(1)..=4 {
            assert_eq!(pay(&mut world, number), Ok(PaymentProgress::Paid), "{power} bytes");
        }
        assert!(world.drain().iter().all(|answer| *answer == Progress::Applied), "{power} bytes");
        assert_eq!(paid(&world), [1, 2, 3, 4], "{power} bytes");
        world.assert_arrived("payments");
        if is_complete {
            break;
        }
    }
}

#[test]
fn no_answer_gives_a_number_another_sequence() {
    use PaymentProgress::{Delayed, Failed, Unknown};
    for (outcome, is_final, progress) in [
        ("insufficient", true, Failed(PaymentFailure::Insufficient)),
        ("insufficient", false, Delayed(Refusal::Rejected)),
        ("dust", true, Failed(PaymentFailure::Receiver)),
        ("no_device", true, Failed(PaymentFailure::Receiver)),
        ("expired", true, Failed(PaymentFailure::Expired)),
        ("bad_key", true, Delayed(Refusal::BadKey)),
        ("bad_signature", false, Delayed(Refusal::Rejected)),
        ("no_account", false, Delayed(Refusal::Rejected)),
        ("not_member", false, Delayed(Refusal::NotMember)),
        ("not_member", true, Unknown),
        ("seq_used", false, Unknown),
        ("pruned", true, Unknown),
    ] {
        let mut world = registered();
        let first = seal(&mut world, &order(1)).unwrap();
        let body = first.0.body;
        let json = if is_final { receipt(body, outcome) } else { conflict(body, outcome, 1 << 50) };
        assert_eq!(answer(&mut world, 2, &json), Ok(PaymentProgress::Unrelated), "{outcome}");
        assert_eq!(answer(&mut world, 1, &json), Ok(progress), "{outcome}");
        world.record("a", b"1").unwrap();
        world.drain();
        assert!(seal(&mut world, &order(1)).unwrap() == first, "{outcome}");
        let changed = PaymentOrder { amount: Amount(99), ..order(1) };
        assert_eq!(seal(&mut world, &changed).unwrap().0.sequence, first.0.sequence, "{outcome}");
    }
}

#[test]
fn next_order_leaves_a_range_of_used_sequences() {
    for next in [1 << 50, 7] {
        let mut world = registered();
        let used = seal(&mut world, &order(1)).unwrap().0;
        answer(&mut world, 1, &conflict(used.body, "seq_used", next)).unwrap();
        let sequence = seal(&mut world, &order(2)).unwrap().0.sequence.0;
        assert!(if next == 7 { sequence > used.sequence.0 + (1 << 32) } else { sequence == next });
    }
}

#[test]
fn missing_account_is_registered_before_the_order_is_repeated() {
    let mut world = registered();
    let body = seal(&mut world, &order(1)).unwrap().0.body;
    answer(&mut world, 1, &conflict(body, "no_account", 0)).unwrap();
    assert_eq!(pay(&mut world, 1), Err(JournalError::Unregistered));
    world.drain();
    assert_eq!(pay(&mut world, 1), Ok(PaymentProgress::Paid));
}

#[test]
fn payment_is_accepted_once_and_in_order() {
    let mut world = registered();
    let steps =
        [(6, 2, true), (6, 2, false), (6, 1, false), (6, 3, true), (7, 0, true), (6, 4, false)];
    for (commit, leaf, is_new) in steps {
        let accepted = world.start().accept_payment(&payment(commit, leaf));
        assert_eq!(accepted, Ok(is_new), "commit {commit}, leaf {leaf}");
    }
    assert_eq!(world.start().last_accepted_commit().0, 7);
}

#[test]
fn power_cut_at_each_byte_accepts_a_payment_once() {
    let payment = payment(6, 2);
    for power in 0..200 {
        let mut world = registered();
        world.chip.power = power;
        let first = world.start().accept_payment(&payment);
        world.chip.power = usize::MAX;
        let second = world.start().accept_payment(&payment).unwrap();
        assert!(first.is_err() || !second, "{power} bytes");
        assert_eq!(world.start().accept_payment(&payment), Ok(false));
    }
}

#[test]
fn destroyed_cell_repeats_neither_an_order_nor_a_payment() {
    let payment = payment(6, 2);
    for is_order_last in [false, true] {
        let mut intact = registered();
        if !is_order_last {
            pay(&mut intact, 1).unwrap();
        }
        intact.start().accept_payment(&payment).unwrap();
        pay(&mut intact, 1).unwrap();
        for cell in 0..2 * 256 / 16 {
            let mut world = intact.clone();
            world.chip.bytes[16 * cell] ^= 0x0f;
            assert_eq!(world.start().last_order_number(), 1, "cell {cell}");
            assert_eq!(world.start().accept_payment(&payment), Ok(false), "cell {cell}");
        }
    }
}

/// A later version must find the same numbers, or it would pay and switch on again.
#[test]
fn flash_with_an_order_a_payment_and_a_failed_report_has_frozen_bytes() {
    let mut world = registered();
    pay(&mut world, 300).unwrap();
    world.start().accept_payment(&payment(200, 3)).unwrap();
    world.start().report(&BodyId([9; 32]), &text("t", b"1"), Time::ZERO).unwrap();
    world.network.refusal = Some("module_failed");
    world.exchange().unwrap();
    assert_eq!(
        BodyId(digest(Domain::Content, &world.chip.bytes)).to_string(),
        "a132c808251ebbc73974b231cb7507c2def32cc6e19bb467123a04a0da28cdf8"
    );
}
