//! The transport against theory, on links with a round trip of 100 ms.

use std::collections::BTreeMap;

use weft_core::{machine::Ticket, time::Span};

use super::{
    Bottleneck, Line, LinkLoad, Medium, PACKET_BYTES, Sender, Stream, Transport,
    congestion::WINDOW_FIRST, sender::PAYLOAD_BYTES, streams::BASE_WINDOW,
};
use crate::{kernel::random::Seed, world::costs::Micros};

const DELAY_MS: u64 = 50;
const ANSWER: Stream = Stream::Answer(Ticket(1));

const STREAM_WINDOW_BYTES: u64 = BASE_WINDOW.stream_bytes();
const CONNECTION_WINDOW_BYTES: u64 = BASE_WINDOW.connection_bytes();

fn medium(rates: [Option<u64>; 2], loss_ppm: u64, transport: &Transport) -> Medium {
    let streams = ["loss", "jitter"].map(|label| Seed::new(1).dice(label, 0));
    Medium::new(rates, loss_ppm, Span::default(), transport, streams)
}

fn with_queue(ms: u64) -> Transport {
    Transport { queue: Some(Span::from_millis(ms)), ..Transport::default() }
}

/// One direction of a connection, driven as the world drives it.
struct Flow {
    sender: Sender<(Stream, u64)>,
    line: Line,
    next: Option<u64>,
    /// Arrival time in ms and size of each frame, by stream.
    arrivals: BTreeMap<Stream, Vec<(u64, u64)>>,
}

/// A node with its flows.
struct Host {
    medium: Medium,
    uplink: Bottleneck,
    flows: Vec<Flow>,
    now: u64,
    events: u64,
}

impl Host {
    fn new(count: usize, rates: [Option<u64>; 2], loss_ppm: u64, transport: &Transport) -> Self {
        let flow = || Flow {
            sender: Sender::new(Micros(0), 2_000 * DELAY_MS, transport.window),
            line: Line::default(),
            next: None,
            arrivals: BTreeMap::new(),
        };
        let flows = std::iter::repeat_with(flow).take(count).collect();
        let medium = medium(rates, loss_ppm, transport);
        Self { medium, uplink: Bottleneck::default(), flows, now: 0, events: 0 }
    }

    fn perfect() -> Self {
        Self::new(1, [None; 2], 0, &Transport::default())
    }

    fn transmit(&mut self, index: usize) {
        let Flow { sender, line, next, arrivals } = &mut self.flows[index];
        let mut path = self.medium.path(&mut self.uplink, line, 1_000 * DELAY_MS, 0);
        let due = sender.transmit(Micros(self.now * 1_000), &mut path, |left, (stream, bytes)| {
            arrivals.entry(stream).or_default().push((left.0 / 1_000 + DELAY_MS, bytes));
        });
        *next = due.map(|due| due.0.div_ceil(1_000));
    }

    /// Sends `count` frames on each flow.
    fn send(&mut self, stream: Stream, count: u64, bytes: u64) {
        for index in 0..self.flows.len() {
            (0..count).for_each(|_| self.flows[index].sender.write(stream, bytes, (stream, bytes)));
            self.transmit(index);
        }
    }

    /// Sends one frame whose packets are lost.
    fn lose(&mut self, stream: Stream, bytes: u64) {
        let lossy = medium([None; 2], 1_000_000, &Transport::default());
        let before = std::mem::replace(&mut self.medium, lossy);
        self.send(stream, 1, bytes);
        self.medium = before;
    }

    fn run_until(&mut self, end: u64) {
        let due = |(index, flow): (usize, &Flow)| Some((flow.next?, index));
        while let Some((at, index)) = self.flows.iter().enumerate().filter_map(due).min()
            && at <= end
        {
            self.now = at;
            self.events += 1;
            self.transmit(index);
        }
        self.now = end;
    }

    fn times(&self, stream: Stream) -> Vec<u64> {
        self.flows[0].arrivals[&stream].iter().map(|(at, _)| *at).collect()
    }

    /// Bytes per ms that arrived on a stream of a flow since `from`.
    fn rate(&self, index: usize, stream: Stream, from: u64) -> u64 {
        let arrivals = self.flows[index].arrivals[&stream].iter();
        let within = arrivals.filter(|(at, _)| (from..self.now).contains(at));
        within.map(|(_, bytes)| bytes).sum::<u64>() / (self.now - from)
    }

    fn load(&mut self) -> LinkLoad {
        self.flows[0].sender.load(Micros(self.now * 1_000))
    }
}

#[test]
fn an_uncongested_link_needs_no_event_and_keeps_its_window() {
    let mut host = Host::perfect();
    for step in 1..=200 {
        host.send(Stream::Gossip, 1, 3_000);
        host.run_until(step * 50);
    }
    assert_eq!(host.events, 0);
    assert!(host.times(Stream::Gossip).into_iter().eq((0..200).map(|step| step * 50 + DELAY_MS)));
    let load = host.load();
    assert_eq!((load.round_trip_us, load.window_bytes), (100_000, WINDOW_FIRST));
    // The frames of 50 and 100 ms ago; an acknowledgement takes 125 ms.
    assert_eq!(load.backlog_bytes, 6_000);
    assert_eq!(load.sent_bytes, 200 * (3_000 + 3 * (PACKET_BYTES - PAYLOAD_BYTES)));
}

/// After n round trips, 2^n - 1 first windows are sent. A round lasts 100 to 125 ms, and the pacer
/// spreads the last window over one more.
#[test]
fn slow_start_doubles_the_window_in_each_round_trip() {
    for rounds in 1..=4 {
        let mut host = Host::perfect();
        host.send(Stream::Gossip, 1, ((1 << rounds) - 1) * WINDOW_FIRST * 9 / 10);
        host.run_until(2_000);
        let waited = host.times(Stream::Gossip)[0] - DELAY_MS;
        let expected = (rounds - 1) * 100..=(rounds - 1) * 125 + 80;
        assert!(expected.contains(&waited), "{rounds} rounds: {waited} ms");
    }
    let mut host = Host::new(1, [None; 2], 0, &Transport { window: false, ..Transport::default() });
    host.send(Stream::Gossip, 1, 1 << 20);
    assert_eq!(host.times(Stream::Gossip), [DELAY_MS]);
}

#[test]
fn flow_control_limits_a_stream_and_a_connection() {
    let mut host = Host::perfect();
    host.send(Stream::Gossip, 10_000, 10_000);
    host.run_until(10_000);
    let percent = host.rate(0, Stream::Gossip, 3_000) * 100 * 100 / STREAM_WINDOW_BYTES;
    assert!((90..=101).contains(&percent), "{percent} % of a window per round trip");
    host.send(ANSWER, 10_000, 10_000);
    host.run_until(20_000);
    let both = host.rate(0, Stream::Gossip, 13_000) + host.rate(0, ANSWER, 13_000);
    let percent = both * 100 * 100 / CONNECTION_WINDOW_BYTES;
    assert!((90..=101).contains(&percent), "{percent} % of a window per round trip");
}

#[test]
fn unread_gossip_stops_its_stream_only() {
    let mut host = Host::perfect();
    host.flows[0].sender.set_unread(Stream::Gossip, STREAM_WINDOW_BYTES, true);
    host.send(Stream::Gossip, 1, 100);
    host.send(ANSWER, 1, 100);
    host.run_until(1_010);
    host.flows[0].sender.set_unread(Stream::Gossip, STREAM_WINDOW_BYTES, false);
    host.run_until(2_000);
    assert_eq!(host.times(ANSWER), [DELAY_MS]);
    let gossip = host.times(Stream::Gossip)[0];
    assert!((1_060..=1_160).contains(&gossip), "{gossip} ms");
}

#[test]
fn a_loss_costs_its_stream_one_round_trip_and_other_streams_nothing() {
    let mut host = Host::perfect();
    host.lose(Stream::Gossip, PAYLOAD_BYTES);
    host.run_until(1);
    host.send(Stream::Gossip, 2, PAYLOAD_BYTES);
    host.send(Stream::Control, 1, PAYLOAD_BYTES);
    host.run_until(1_000);
    assert_eq!(host.times(Stream::Control), [1 + DELAY_MS]);
    // The gap is reported at once, and counts as a loss after 9/8 round trips.
    assert_eq!(host.times(Stream::Gossip), [113 + DELAY_MS; 3]);
    let load = host.load();
    assert_eq!((load.sent_bytes, load.lost_bytes), (5 * PACKET_BYTES, PACKET_BYTES));
    assert_eq!((load.window_bytes, load.backlog_bytes), (WINDOW_FIRST, 0));
}

/// The timeout is the round trip, 1 ms and the delay of an acknowledgement. The answer to the probe
/// takes another round trip.
#[test]
fn a_tail_loss_waits_for_the_probe_timeout() {
    let mut host = Host::perfect();
    for step in 1..=40 {
        host.send(Stream::Control, 1, 100);
        host.run_until(step * 250);
    }
    host.lose(Stream::Gossip, 100);
    host.run_until(20_000);
    assert_eq!(host.times(Stream::Gossip), [10_000 + 126 + 100 + DELAY_MS]);
}

#[test]
fn control_goes_first_and_gossip_shares_with_answers() {
    let mut host = Host::new(1, [None, Some(250)], 0, &with_queue(100));
    host.send(Stream::Gossip, 1_000, 3_000);
    host.send(ANSWER, 1_000, 3_000);
    host.run_until(5_000);
    host.send(Stream::Control, 1, 3_000);
    host.send(Stream::Request(Ticket(2)), 1, 100);
    host.run_until(10_000);
    for stream in [Stream::Control, Stream::Request(Ticket(2))] {
        assert!(host.times(stream)[0] < 5_500, "{:?}", host.times(stream));
    }
    let [gossip, answers] = [Stream::Gossip, ANSWER].map(|stream| host.rate(0, stream, 1_000));
    assert!(gossip > 100 && gossip.abs_diff(answers) <= 2, "{gossip} and {answers} bytes per ms");
}

/// Mean rate of saturated flows on an unlimited link, in bytes per ms.
fn bulk_rate(loss_ppm: u64) -> u64 {
    let mut host = Host::new(4, [None; 2], loss_ppm, &Transport::default());
    host.send(Stream::Gossip, 20_000, 10_000);
    host.run_until(40_000);
    (0..4).map(|index| host.rate(index, Stream::Gossip, 20_000)).sum::<u64>() / 4
}

/// Mathis et al. 1997: where losses count, the window is 1.22 / sqrt(p) packets.
#[test]
fn only_a_high_rate_of_loss_gives_the_rate_of_mathis() {
    let share_of_mathis = |loss_ppm: u64| {
        let packets = 1.22 / (loss_ppm as f64 / 1e6).sqrt();
        bulk_rate(loss_ppm) as f64 / (packets * PAYLOAD_BYTES as f64 / 100.0)
    };
    let [ignored, counted] = [30_000, 150_000].map(share_of_mathis);
    assert!(ignored > 10.0 && (0.6..1.4).contains(&counted), "{ignored} and {counted} times");
}

/// The expected values are those of quinn with the controller of `weft-net`, in virtual time.
#[test]
fn rate_and_delay_under_loss_are_near_those_of_quinn() {
    for (loss_ppm, rate, p99_ms) in
        [(0, 2_735, 50), (10_000, 1_719, 174), (20_000, 1_523, 192), (50_000, 1_241, 278)]
    {
        let mut host = Host::new(1, [None; 2], loss_ppm, &Transport::default());
        for step in 1..=4_000 {
            host.send(Stream::Gossip, 1, 2_700);
            host.run_until(step * 27);
        }
        let times = host.times(Stream::Gossip).into_iter().zip(0..).skip(100);
        let mut delays: Vec<u64> = times.map(|(at, step)| at - step * 27).collect();
        delays.sort_unstable();
        for (model, real) in
            [(bulk_rate(loss_ppm), rate), (delays[delays.len() * 99 / 100], p99_ms)]
        {
            assert!(model.abs_diff(real) * 4 <= real, "{loss_ppm} ppm: {model}, not {real}");
        }
    }
}

#[test]
fn a_bottleneck_is_used_with_few_drops_and_a_short_queue() {
    for (rate, queue_ms) in [(250, 20), (250, 1_000), (1_250, 20), (1_250, 1_000)] {
        let mut host = Host::new(1, [None, Some(rate)], 0, &with_queue(queue_ms));
        host.send(Stream::Gossip, 10_000, 10_000);
        host.run_until(30_000);
        let used = host.rate(0, Stream::Gossip, 5_000) * 100 / rate;
        let load = host.load();
        let dropped = load.lost_bytes * 100 / load.sent_bytes;
        let text = format!("{rate} B/ms, {queue_ms} ms: {used} % used, {load:?}");
        // Headers take 4.3 %.
        assert!((80..=96).contains(&used) && dropped < 5, "{text}");
        assert!(load.round_trip_us < 250_000, "{text}");
        assert_eq!(load.lost_bytes > 0, queue_ms < 100, "{text}");
    }
}

#[test]
fn connections_share_an_uplink() {
    let mut host = Host::new(3, [Some(1_250), None], 0, &with_queue(200));
    host.send(Stream::Gossip, 10_000, 10_000);
    host.run_until(60_000);
    let rates = [0, 1, 2].map(|index| host.rate(index, Stream::Gossip, 20_000));
    assert!((1_100..1_200).contains(&rates.iter().sum::<u64>()), "{rates:?}");
    assert!(rates.iter().all(|rate| *rate > 300), "{rates:?}");
}

#[test]
fn losses_have_the_given_rate_and_length() {
    for (loss_burst_permille, lengths) in [(1_000, 1.0..1.1), (4_000, 3.7..4.3)] {
        let transport = Transport { loss_burst_permille, ..Transport::default() };
        let mut medium = medium([None; 2], 50_000, &transport);
        let (mut uplink, mut line) = (Bottleneck::default(), Line::default());
        let mut path = medium.path(&mut uplink, &mut line, 0, 0);
        let fates: Vec<bool> = (0..200_000).map(|_| path.send(Micros(0), 100).is_none()).collect();
        let lost = fates.iter().filter(|is_lost| **is_lost).count();
        let bursts = fates.windows(2).filter(|pair| *pair == [false, true]).count();
        assert!((9_300..10_700).contains(&lost), "{lost} of 200,000");
        assert!(lengths.contains(&(lost as f64 / bursts as f64)), "{lost} in {bursts} bursts");
    }
}

/// Also shows that asking for the load changes nothing.
#[test]
fn every_frame_arrives_once_and_in_order_on_a_bad_link() {
    let run = |asks: bool| {
        let transport = Transport { loss_burst_permille: 2_000, ..with_queue(10) };
        let mut host = Host::new(1, [Some(400), Some(250)], 100_000, &transport);
        for (bytes, stream) in (1..=600).zip([Stream::Control, Stream::Gossip, ANSWER].repeat(200))
        {
            host.send(stream, 1, bytes * 7);
            for _ in 0..20 {
                host.run_until(host.now + 1);
                asks.then(|| host.load());
            }
        }
        host.run_until(600_000);
        assert_eq!(host.load().backlog_bytes, 0);
        host.flows.remove(0).arrivals
    };
    let arrivals = run(false);
    for frames in arrivals.values() {
        assert_eq!(frames.len(), 200);
        assert!(frames.is_sorted_by(|a, b| a.0 <= b.0 && a.1 < b.1), "{frames:?}");
    }
    assert_eq!(arrivals, run(true));
}
