//! Tests of the stage in which transactions wait for fuel.

use super::*;
use crate::{
    agreement::FUEL_MAX,
    digest::BodyId,
    tx::{AgreementCall, CallInput},
};

/// Fuel that the default limits admit in one second.
const RATE: u64 = 2 * (32 << 20);

fn call(issuer: u8, number: u64, fuel: u32) -> ReadyTx {
    let call = AgreementCall { agreement: BodyId::ZERO, fuel, input: CallInput::Acceptance };
    let payload = Payload::AgreementCall(call.into());
    authentic(tx_with(issuer, number, [TxId::ZERO; 2], payload))
}

/// Offers transactions as the machine does. Returns all that are admitted at this time.
fn offer(scheduler: &mut Scheduler, ms: u64, offered: Vec<ReadyTx>, weight: u64) -> Vec<ReadyTx> {
    let mut admitted = Vec::new();
    for ready in offered {
        if scheduler.try_admit(at(ms), 0, &ready) {
            admitted.push(ready);
        } else {
            scheduler.enqueue(at(ms), ready, weight);
        }
    }
    admitted.extend(core::iter::from_fn(|| scheduler.next(at(ms), 0)));
    assert!(scheduler.due(at(ms), 0).is_none_or(|due| due > at(ms)), "no busy loop");
    admitted
}

fn fuel_of(admitted: &[ReadyTx]) -> u64 {
    admitted.iter().map(|ready| 2 * ready.fuel_cost()).sum()
}

#[test]
fn an_issuer_that_burns_fuel_delays_no_modest_issuer() {
    let (mut scheduler, mut fuel) = (Scheduler::new(&Limits::default()), 0);
    for ms in 0..2_000 {
        fuel += fuel_of(&offer(&mut scheduler, ms, vec![call(1, ms, FUEL_MAX)], 64));
        if ms % 10 == 0 {
            for (honest, weight) in [(call(2, ms, 40_000), 1), (ready(3, ms), 0)] {
                let id = honest.tx.id();
                let admitted = offer(&mut scheduler, ms, vec![honest], weight);
                assert!(admitted.iter().any(|one| one.tx.id() == id), "queued at {ms} ms");
                fuel += fuel_of(&admitted);
            }
        }
    }
    // Two seconds, a burst of an eighth of a second, and as much debt.
    assert!((2 * RATE..2 * RATE + RATE / 4).contains(&fuel), "{fuel}");
}

#[test]
fn many_modest_issuers_leave_half_of_the_rate_to_the_others() {
    let (mut scheduler, mut of_large, mut all) = (Scheduler::new(&Limits::default()), 0, 0);
    for ms in 0..3_000 {
        // 100 accounts offer three times the rate, each far below its allowance.
        let modest = call(100 + u8::try_from(ms % 100).unwrap(), ms, 180_000);
        let mut admitted = offer(&mut scheduler, ms, vec![modest], 1);
        admitted.extend(offer(&mut scheduler, ms, vec![call(1, ms, FUEL_MAX)], 64));
        all += fuel_of(&admitted);
        admitted.retain(|one| one.tx.transaction().body.issuer == Address::of(KeyId([1; 32])));
        of_large += fuel_of(&admitted);
    }
    assert!(all < 3 * RATE + RATE / 4, "{all}");
    // Its weight is 64 of 164.
    assert!(of_large > 3 * RATE / 2 * 60 / 164, "{of_large}");
}

#[test]
fn a_child_does_not_carry_its_parent_past_the_rate() {
    let mut scheduler = Scheduler::new(&Limits::default());
    let calls = Vec::from_iter((0..40).map(|number| call(1, number, FUEL_MAX)));
    let parent = calls[39].tx.id();
    assert!(offer(&mut scheduler, 0, calls, 0).len() < 10);
    let child = authentic(tx(2, 0, [TxId::ZERO, parent]));
    let child_id = child.tx.id();
    assert!(offer(&mut scheduler, 0, vec![child], 64).is_empty());
    let taken = drained(&mut scheduler);
    let place = |wanted| taken.iter().position(|one| *one == wanted).unwrap();
    assert!(place(parent) < place(child_id));
    assert_eq!((scheduler.count(), scheduler.bytes()), (0, 0));
}

#[test]
fn cited_transactions_pay_their_fuel_afterwards() {
    let mut scheduler = Scheduler::new(&Limits::default());
    (0..20).for_each(|number| scheduler.charge_urgent(at(0), &call(1, number, FUEL_MAX)));
    // 20.4 million fuel, less the burst, take 179 ms.
    assert!(offer(&mut scheduler, 175, vec![call(2, 0, 1)], 0).is_empty());
    assert_eq!(offer(&mut scheduler, 185, Vec::new(), 0).len(), 1);
}

#[test]
fn a_pause_does_not_cancel_the_debt_of_cited_transactions() {
    let mut scheduler = Scheduler::new(&Limits::default());
    let calls = Vec::from_iter((0..20).map(|number| call(1, number, FUEL_MAX)));
    let ids = Vec::from_iter(calls.iter().map(|call| call.tx.id()));
    assert!(calls.into_iter().all(|call| scheduler.enqueue(at(0), call, 0).is_empty()));
    assert_eq!(scheduler.take_with_ancestors(at(5_000), ids).len(), 20);
    assert!(offer(&mut scheduler, 5_175, vec![call(2, 0, 1)], 0).is_empty());
}

#[test]
fn fuel_beyond_the_allowances_yields_to_queueing_delay() {
    // The latency is 50 ms in the first second.
    for (latency_ms, price) in [(50, 1), (89, 1), (100, 3), (1_000, 8)] {
        let (mut scheduler, mut burned, mut since) = (Scheduler::new(&Limits::default()), 0, 0);
        scheduler.handle_attached(at(0), TxId::ZERO);
        for ms in 0..12_000 {
            if ms - since == if ms <= 1_000 { 50 } else { latency_ms } {
                scheduler.handle_commit(at(ms), [TxId::ZERO].into_iter());
                scheduler.handle_attached(at(ms), TxId::ZERO);
                since = ms;
            }
            let flood = Vec::from_iter((ms % 10 == 0).then(|| call(1, ms, FUEL_MAX)));
            let admitted = offer(&mut scheduler, ms, flood, 64);
            burned += if ms >= 2_000 { fuel_of(&admitted) } else { 0 };
            if ms % 100 == 0 {
                let modest = offer(&mut scheduler, ms, vec![call(2, ms, 40_000)], 1);
                assert_eq!(modest.len(), 1, "queued at {ms} ms");
            }
        }
        let percent = 100 * burned * price / (10 * RATE);
        assert!((95..105).contains(&percent), "{percent} % at {latency_ms} ms");
    }
}

#[test]
fn a_deferred_parent_that_arrives_after_its_child_is_admitted_first() {
    let mut scheduler = Scheduler::new(&Limits::default());
    (0..20).for_each(|number| scheduler.charge_urgent(at(0), &call(1, number, FUEL_MAX)));
    let parent = call(2, 0, 1);
    let child = authentic(tx(3, 0, [TxId::ZERO, parent.tx.id()]));
    let ids = [parent.tx.id(), child.tx.id()];
    scheduler.enqueue(at(0), child, 1);
    scheduler.enqueue(at(0), parent, 0);
    assert_eq!(drained(&mut scheduler), ids);
}
