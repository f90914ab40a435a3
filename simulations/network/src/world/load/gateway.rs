//! Gateway model: sensors publish at a fixed interval, and the gateway signs their readings.
//!
//! The rules of gathering are those of `gateway/src/queue/backlog/bundles.rs`, and for private
//! readings those of `interval.rs` beside it. The sensors are spread evenly over their interval,
//! and have no keys.
//!
//! Left out on purpose: encryption, quotas, and batches of one stream, which need a backlog.

use std::{collections::VecDeque, ops::Range};

use weft_core::{
    digest::BodyId,
    market::batch::SealedBatch,
    time::{Span, Time},
    tx::{Bundle, BundleMember, ContentType, Data, Payload, SealedBody, StreamName},
};

use crate::{kernel::random::Dice, world::device::Device};

/// Readings within [`WINDOW`] that leave at once. Beyond this number, readings gather.
const QUIET_READINGS_MAX: u64 = 4;
const WINDOW: Span = Span::from_secs(1);

/// Age of a reading at which its bundle is due.
const GATHER: Span = Span::from_millis(900);

/// Private readings of one stream that end the proof interval early.
pub const CHUNK_READINGS_MAX: u64 = 1_024;

/// Private readings whose batches share one bundle.
const BODY_READINGS_MAX: u64 = 4_095;

/// The sensors of one gateway.
#[derive(Clone, Copy, Debug)]
pub struct Sensors {
    /// At least 1.
    pub count: u64,
    /// Time between two readings of a sensor.
    pub interval: Span,
    /// Size of a reading, in bytes.
    pub bytes: usize,
    /// Whether the protocol has bundles.
    pub bundles: bool,
    /// Time for which the readings gather, if they are private.
    pub proof_interval: Option<Span>,
}

/// The readings of one body. Consecutive readings have consecutive sensors, so the chunks of
/// several sensors have one range for each reading of a sensor.
type Readings = Vec<Range<u64>>;

/// A gateway. Its readings are numbered in the order of their publication.
#[derive(Debug)]
pub struct Gateway {
    sensors: Sensors,
    /// Publication of the first reading.
    first: Time,
    until: Time,
    /// Number of readings that fill a bundle.
    members_max: u64,
    /// The signed bodies with their readings.
    bodies: Vec<(BodyId, Readings)>,
    /// The bodies that are due, and not signed yet.
    due: VecDeque<Readings>,
    /// Number of readings in signed and due bodies.
    packed: u64,
}

impl Sensors {
    /// Size of the content of a member. A private chunk has only its batch on the ledger.
    const fn member_bytes(&self) -> usize {
        if self.proof_interval.is_some() { SealedBatch::BYTES } else { self.bytes }
    }
}

impl Gateway {
    pub(crate) fn new(sensors: Sensors, [start, until]: [Time; 2], dice: &mut Dice) -> Self {
        // The random phase keeps gateways from sealing in lock-step.
        let gap_ms = sensors.interval.as_millis() / sensors.count;
        let gather_ms = sensors.proof_interval.unwrap_or(GATHER).as_millis();
        let first = start + Span::from_millis(dice.below(gap_ms.max(gather_ms)));
        let largest = member(sensors.count - 1, Time::ZERO, vec![0; sensors.member_bytes()]);
        let fitting = Bundle::MEMBERS_BYTES_MAX / largest.encoded_bytes();
        let members_max = fitting.clamp(1, Bundle::MEMBERS_MAX) as u64;
        Self {
            sensors,
            first,
            until,
            members_max,
            bodies: Vec::new(),
            due: VecDeque::new(),
            packed: 0,
        }
    }

    /// Time at which a reading is published.
    fn published(&self, reading: u64) -> Time {
        let Sensors { count, interval, .. } = self.sensors;
        self.first + Span::from_millis(reading.saturating_mul(interval.as_millis()) / count)
    }

    /// Number of readings that are published before `time`.
    fn published_before(&self, time: Time) -> u64 {
        let Sensors { count, interval, .. } = self.sensors;
        let ms = time.min(self.until).since(self.first).as_millis();
        (ms * count).div_ceil(interval.as_millis())
    }

    /// The numbers of the readings that are published by `now`, and are in no body.
    fn waiting(&self, now: Time) -> Range<u64> {
        self.packed..self.published_before(now + Span::from_millis(1))
    }

    fn is_gathering(&self, now: Time) -> bool {
        let Range { start, end } = self.waiting(now);
        let fifth_last = end.checked_sub(QUIET_READINGS_MAX + 1);
        let is_busy = fifth_last.is_some_and(|one| now.since(self.published(one)) < WINDOW);
        self.sensors.bundles && (is_busy || end - start > QUIET_READINGS_MAX)
    }

    /// The next time at which a body can be due. `None` after the last reading has left.
    pub(crate) fn next(&self, now: Time) -> Option<Time> {
        if !self.due.is_empty() {
            return Some(now);
        }
        let oldest = self.packed;
        let published = Some(self.published(oldest)).filter(|at| *at < self.until)?;
        if let Some(proof_interval) = self.sensors.proof_interval {
            return Some((published + proof_interval).max(now));
        }
        if published > now || !self.is_gathering(now) {
            return Some(published.max(now));
        }
        let full = Some(self.published(oldest + self.members_max - 1));
        let due = published + GATHER;
        Some(full.filter(|at| *at < self.until).map_or(due, |full| full.min(due)).max(now))
    }

    /// Signs the body that is due at `now`, if there is one.
    pub(crate) fn take(
        &mut self,
        now: Time,
        device: &mut Device,
        dice: &mut Dice,
    ) -> Option<SealedBody> {
        self.next(now).filter(|next| *next == now)?;
        if self.due.is_empty() {
            self.pack(now);
        }
        let readings = self.due.pop_front()?;
        let count = self.sensors.count;
        let bytes = self.sensors.member_bytes();
        let of = |reading| member(reading % count, self.published(reading), dice.bytes(bytes));
        let members = Vec::from_iter(readings.first()?.clone().map(of));
        let payload = if let [only] = members.as_slice() {
            Payload::Data(only.data.clone())
        } else {
            let seed = dice.bytes(Bundle::SEED_BYTES).try_into().expect("the length of a seed");
            Payload::Bundle(Bundle::new(seed, members).expect("the members fit"))
        };
        let sequence = device.take_sequence();
        let sealed = device.say(sequence, payload, now);
        self.bodies.push((sealed.body.id(), readings));
        Some(sealed)
    }

    /// Makes one body of public readings due, or the chunks of a whole proof interval.
    fn pack(&mut self, now: Time) {
        let Range { start, end } = self.waiting(now);
        if self.sensors.proof_interval.is_none() {
            let room = if self.is_gathering(now) { self.members_max } else { 1 };
            self.packed = end.min(start + room);
            self.due.push_back(Vec::from_iter(std::iter::once(start..self.packed)));
            return;
        }
        let end = self.published_before(now);
        let count = self.sensors.count;
        let streams = count.min(end - start);
        let per_stream = (end - start).div_ceil(count).max(1);
        let members_max = if self.sensors.bundles { self.members_max } else { 1 };
        let room = (BODY_READINGS_MAX / per_stream).clamp(1, members_max);
        for offset in (0..streams.div_ceil(room)).map(|body| body * room) {
            let members = room.min(streams - offset);
            let firsts = (0..per_stream).map(|round| start + round * count + offset);
            self.due.push_back(firsts.map(|first| first..end.min(first + members)).collect());
        }
        self.packed = end;
    }

    /// Number of readings that are published in `from..to`.
    pub fn published_within(&self, [from, to]: [Time; 2]) -> u64 {
        self.published_before(to) - self.published_before(from)
    }

    /// Each signed body, with the times at which its readings were published.
    pub fn bodies(&self) -> impl Iterator<Item = (BodyId, Vec<Time>)> {
        let times = |readings: &Readings| {
            readings.iter().cloned().flatten().map(|n| self.published(n)).collect()
        };
        self.bodies.iter().map(move |(id, readings)| (*id, times(readings)))
    }
}

/// A reading in a stream whose name is as long as in `weft bench fleet`.
fn member(sensor: u64, time: Time, content: Vec<u8>) -> BundleMember {
    let stream = StreamName::parse(&format!("meter-{sensor}/n")).expect("a short name");
    let data = Data { stream, content_type: ContentType::RAW, bytes: content.into() };
    BundleMember { time, data }
}

#[cfg(test)]
mod tests {
    use weft_core::{genesis::Genesis, params::Params};

    use super::*;
    use crate::kernel::random::Seed;

    /// The readings of each body after the first second, with the wait of the oldest one in ms.
    fn bodies(per_second: u64, bytes: usize, bundles: bool) -> Vec<(usize, u64)> {
        let interval = Span::from_secs(1);
        bodies_of(Sensors { count: per_second, interval, bytes, bundles, proof_interval: None })
    }

    fn bodies_of(sensors: Sensors) -> Vec<(usize, u64)> {
        let network = Genesis::without_finality("gateway", Params::dev()).network();
        let (mut device, mut dice) = (Device::new(&[1; 32], network), Seed::new(1).dice("test", 0));
        let span = [0, 5_000].map(Time::from_millis);
        let mut gateway = Gateway::new(sensors, span, &mut dice);
        let (mut now, mut signed) = (Time::ZERO, Vec::new());
        while let Some(next) = gateway.next(now) {
            now = next;
            signed.extend(gateway.take(now, &mut device, &mut dice).map(|_| now));
        }
        let readings: usize = gateway.bodies().map(|(_, times)| times.len()).sum();
        assert_eq!(readings as u64, gateway.published_within(span), "each reading leaves once");
        let steady = gateway.bodies().zip(signed).filter(|(_, at)| *at > Time::from_millis(2_000));
        steady.map(|((_, times), at)| (times.len(), at.since(times[0]).as_millis())).collect()
    }

    #[test]
    fn private_readings_leave_once_at_the_end_of_their_proof_interval() {
        for count in [1, 7, 30, 1_000] {
            for interval in [70, 1_000, 1_900].map(Span::from_millis) {
                let proof_interval = Some(Span::from_secs(2));
                let bodies = bodies_of(Sensors {
                    count,
                    interval,
                    bytes: 61,
                    bundles: true,
                    proof_interval,
                });
                assert_eq!(bodies.iter().map(|(_, wait_ms)| *wait_ms).max(), Some(2_000));
                assert!(count > 30 || bodies.len() <= 3, "one bundle per interval: {bodies:?}");
            }
        }
    }

    #[test]
    fn readings_gather_above_four_per_second_until_a_bundle_is_due_or_full() {
        assert!(bodies(4, 61, true).iter().all(|body| *body == (1, 0)));
        assert!(bodies(50, 61, false).iter().all(|body| *body == (1, 0)));
        assert_eq!(bodies(5, 61, true)[0], (5, 900));
        assert_eq!(bodies(50, 61, true)[0], (46, 900));
        assert_eq!(bodies(1_000, 61, true)[0], (288, 287), "24 KiB");
        assert_eq!(bodies(1_000, 1, true)[0], (512, 511));
    }
}
