//! Reports: readings of the journal that are also events of an agreement.

use weft_core::{
    digest::BodyId,
    tx::{CallInput, Data, Payload},
};

use super::{super::*, world::*};
use crate::tiny::REPORT_FUEL_MAX;

/// The id has zero bytes, as the separator in a stream record.
const TRIP: BodyId = BodyId([0; 32]);

fn registered() -> World<4096, 4> {
    let mut world = World::new(8);
    world.drain();
    world
}

fn report(world: &mut World<4096, 4>, agreement: BodyId, content: &[u8], time_ms: u64) {
    let time = Time::from_millis(time_ms);
    world.start().report(&agreement, &text("t", content), time).unwrap();
}

/// Agreement, fuel and data of each applied report.
fn reports(world: &World<4096, 4>) -> Vec<(BodyId, u32, Data)> {
    let parts = |payload: &Payload| {
        let Payload::AgreementCall(call) = payload else { panic!("{payload:?}") };
        let CallInput::Reading(data) = &call.input else { panic!("{call:?}") };
        assert_eq!(data.stream.as_str(), "t");
        (call.agreement, call.fuel, data.clone())
    };
    world.network.others.iter().map(|body| parts(&body.payload)).collect()
}

fn times(data: &Data) -> Vec<u64> {
    data.batch().unwrap().readings().iter().map(|reading| reading.time.as_millis()).collect()
}

#[test]
fn each_agreement_gets_its_own_readings_with_their_times() {
    let (mut world, other) = (registered(), BodyId([2; 32]));
    report(&mut world, TRIP, b"4.1", START_MS);
    world.record("t", b"4.2").unwrap();
    report(&mut world, other, b"4.3", START_MS + 1);
    report(&mut world, TRIP, b"4.4", START_MS + 2);
    assert_eq!(world.drain(), [Progress::Applied; 3]);
    world.assert_arrived("plain reading");
    let sent = reports(&world).into_iter().map(|(id, fuel, data)| (id, fuel, times(&data)));
    let expected =
        [(TRIP, 48_400, vec![START_MS, START_MS + 2]), (other, 44_200, vec![START_MS + 1])];
    assert_eq!(Vec::from_iter(sent), expected);
}

#[test]
fn report_without_a_time_is_no_batch() {
    let mut world = registered();
    for (content, time_ms) in [(b"1", START_MS), (b"2", 0), (b"3", 5_000), (b"4", START_MS + 1)] {
        report(&mut world, TRIP, content, time_ms);
    }
    world.drain();
    let sent = reports(&world);
    assert_eq!((times(&sent[0].2), times(&sent[3].2)), (vec![START_MS], vec![START_MS + 1]));
    for ((.., data), content) in sent[1..3].iter().zip([b"2", b"3"]) {
        assert_eq!((data.content_type, &data.bytes[..]), (ContentType::TEXT, &content[..]));
    }
}

#[test]
fn backlog_is_split_by_buffer_and_by_fuel() {
    for (buffer_bytes, first) in [(4_349, 94), (MESSAGE_BYTES_MAX, 208)] {
        let mut world = registered();
        world.buffer_bytes = buffer_bytes;
        let recorded = Vec::from_iter(START_MS..START_MS + 210);
        recorded.iter().for_each(|time_ms| report(&mut world, TRIP, b"21.4", *time_ms));
        world.drain();
        let sent = Vec::from_iter(reports(&world).iter().map(|(.., data)| times(data)));
        assert_eq!((sent[0].len(), sent.concat()), (first, recorded));
    }
}

#[test]
fn failed_report_gets_all_fuel_and_then_becomes_a_plain_reading() {
    for failures in [1, 2] {
        let mut world = registered();
        report(&mut world, TRIP, b"4.1", START_MS);
        for (outcome, refusal) in
            [("compute_limit", Refusal::ComputeLimit), ("module_failed", Refusal::Fuel)]
        {
            world.network.refusal = Some(outcome);
            for _ in 0..failures {
                assert_eq!(world.exchange(), Ok(Some(Progress::Refused(refusal))));
            }
        }
        world.network.refusal = None;
        world.drain();
        report(&mut world, TRIP, b"4.2", START_MS + 1);
        world.drain();
        let fuel = Vec::from_iter(reports(&world).iter().map(|(_, fuel, _)| *fuel));
        assert_eq!(fuel, [REPORT_FUEL_MAX, 44_200][failures - 1..]);
        assert_eq!(world.network.rows.len(), failures - 1);
    }
}
