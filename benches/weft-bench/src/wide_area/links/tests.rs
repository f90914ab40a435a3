//! Properties of the link model.

use proptest::{collection::vec, option, prelude::*};

use super::*;

/// Receiver, time since the previous datagram in microseconds, and size.
type Datagram = (usize, u64, usize);

fn datagrams() -> impl Strategy<Value = Vec<Datagram>> {
    vec((1..3_usize, 0..3_000_u64, 1..1_600_usize), 1..300)
}

fn conditions() -> impl Strategy<Value = Conditions> {
    let loss = (0.0..0.5, option::of(2.0..10.0));
    let bottleneck = option::of((0.5..20.0, any::<bool>(), 1..100_u32));
    (loss, 0..20_u32, bottleneck).prop_map(|((loss, loss_burst), jitter_ms, bottleneck)| {
        let mbit = |shared| bottleneck.filter(|it| it.1 == shared).map(|it| it.0);
        let (link_mbit, uplink_mbit) = (mbit(false), mbit(true));
        let queue_ms = bottleneck.map(|it| it.2);
        Conditions { loss, loss_burst, jitter_ms, link_mbit, uplink_mbit, queue_ms }
    })
}

/// Sends from node 0. Returns the time of entry and of arrival of each datagram.
fn send_all(model: &mut LinkModel, datagrams: &[Datagram]) -> Vec<(Duration, Option<Duration>)> {
    let mut now = Duration::ZERO;
    let send = |(to, gap_us, bytes): &Datagram| {
        now += Duration::from_micros(*gap_us);
        (now, model.send([0, *to], now, *bytes))
    };
    datagrams.iter().map(send).collect()
}

proptest! {
    #[test]
    fn datagrams_keep_their_order_and_wait_at_most_for_queue_and_jitter(
        conditions in conditions(), datagrams in datagrams(), seed: u64,
    ) {
        let sending_ms = conditions.mbit().map_or(0.0, |mbit| 11.777 / mbit);
        let wait_ms = f64::from(conditions.queue_ms.unwrap_or(0) + conditions.jitter_ms);
        let wait_max = Duration::from_secs_f64((wait_ms + sending_ms) / 1e3);
        let mut last = [Duration::ZERO; 3];
        let times = send_all(&mut LinkModel::new(conditions, seed), &datagrams);
        for ((to, _, bytes), (entry, arrival)) in datagrams.iter().zip(times) {
            let Some(arrival) = arrival else { continue };
            prop_assert!(*bytes <= 1_472);
            prop_assert!((entry.max(last[*to])..=entry + wait_max).contains(&arrival));
            last[*to] = arrival;
        }
    }

    #[test]
    fn each_byte_is_counted_once_and_a_seed_repeats(
        conditions in conditions(), datagrams in datagrams(), seed: u64,
    ) {
        let mut model = LinkModel::new(conditions, seed);
        let times = send_all(&mut model, &datagrams);
        prop_assert_eq!(&times, &send_all(&mut LinkModel::new(conditions, seed), &datagrams));
        let bytes = |arrives: bool| -> u64 {
            let both = datagrams.iter().zip(&times);
            both.filter(|(_, time)| time.1.is_some() == arrives).map(|(it, _)| it.2 as u64).sum()
        };
        let Traffic { passed_bytes, lost_bytes, dropped_bytes, oversized_bytes } = model.traffic();
        prop_assert_eq!(passed_bytes, bytes(true));
        prop_assert_eq!(lost_bytes + dropped_bytes + oversized_bytes, bytes(false));
        let link_use = model.link_use(times.last().unwrap().0);
        prop_assert!(link_use.is_none_or(|share| share <= 1.0 + 1e-9));
    }

    #[test]
    fn without_impairments_each_datagram_within_the_mtu_arrives_at_once(datagrams in datagrams()) {
        let times = send_all(&mut LinkModel::new(Conditions::default(), 0), &datagrams);
        for ((_, _, bytes), (entry, arrival)) in datagrams.iter().zip(times) {
            prop_assert_eq!(arrival, (*bytes <= 1_472).then_some(entry));
        }
    }
}

#[test]
fn losses_have_the_stated_share_and_burst_length() {
    for (loss, loss_burst, length) in [(0.02, None, 1.02), (0.5, None, 2.0), (0.1, Some(5.0), 5.0)]
    {
        let mut model = LinkModel::new(Conditions { loss, loss_burst, ..Conditions::default() }, 1);
        let times = send_all(&mut model, &vec![(1, 0, 1); 100_000]);
        let lost = model.traffic().lost_bytes as f64;
        let bursts = times.split(|time| time.1.is_some()).filter(|run| !run.is_empty()).count();
        assert!((lost / 1e5 / loss - 1.0).abs() < 0.1, "{lost} at {loss}");
        assert!((lost / bursts as f64 / length - 1.0).abs() < 0.1, "{lost} in {bursts} bursts");
    }
}

#[test]
fn jitter_covers_its_range_and_differs_by_seed() {
    let waits = |seed| {
        let mut model = LinkModel::new(Conditions { jitter_ms: 10, ..Conditions::default() }, seed);
        let times = send_all(&mut model, &[(1, 20_000, 1); 200]);
        Vec::from_iter(
            times
                .iter()
                .map(|(entry, arrival)| arrival.unwrap().saturating_sub(*entry).as_millis()),
        )
    };
    assert!((0..10).all(|ms| waits(1).contains(&ms)));
    assert_ne!(waits(1), waits(2));
}

/// Each of two receivers is offered 2 Mbit/s for 10 s.
#[test]
fn a_bottleneck_passes_its_rate_and_drops_the_rest() {
    let datagrams = [(1, 2_000, 1_000), (2, 2_000, 1_000)].repeat(2_500);
    for (link_mbit, uplink_mbit, link_use, dropped) in
        [(Some(4.0), None, 0.5, 0.0), (Some(1.0), None, 1.0, 0.5), (None, Some(1.0), 1.0, 0.75)]
    {
        let conditions = Conditions { link_mbit, uplink_mbit, ..Conditions::default() };
        let mut model = LinkModel::new(conditions, 0);
        send_all(&mut model, &datagrams);
        let found =
            [model.link_use(Duration::from_secs(10)).unwrap(), model.traffic().dropped_share()];
        assert!(
            (found[0] - link_use).abs() < 0.01 && (found[1] - dropped).abs() < 0.01,
            "{found:?}"
        );
    }
}

#[test]
fn shares_and_rates_may_have_their_units() {
    for text in ["0.02", "2%", "2 %"] {
        assert_eq!(parse_share(text), Ok(0.02), "{text}");
    }
    for text in ["10", "10mbit", "10 Mbit/s"] {
        assert_eq!(parse_mbit(text), Ok(10.0), "{text}");
    }
    assert!(parse_share("%").is_err() && parse_mbit("10kbit").is_err());
}
