//! Load of protocol 8: bundles, counts, offers with their updates, and sequences far ahead.
//!
//! A client does not wait for outcomes and ignores its rights, so some operations fail.
//!
//! In a replay, a stranger attaches a body that has its outcome.

use bytes::Bytes;
use weft_core::digest::BodyId;
use weft_core::epoch::PROTOCOL_BUNDLES;
use weft_core::machine::Archive;
use weft_core::replay::SequenceRestart;
use weft_core::time::{Span, Time};
use weft_core::tx::{
    Bundle, BundleMember, ContentType, CountEnd, CountStart, Data, Payload, StreamName,
};
use weft_core::units::Sequence;

use super::{Client, World, WorldEvent};
use crate::kernel::random::Dice;
use crate::world::Node;
use crate::world::device::attach;

/// The streams of all loads, ascending.
const STREAMS: [&str; 4] = ["door", "reading", "script", "temperature"];

impl World {
    /// Adds this load to each step of the present clients. Scenarios measure without it.
    pub(crate) fn enable_stream_load(&mut self) {
        self.clients.iter_mut().for_each(|client| client.has_stream_load = true);
    }

    /// Under protocol 8, lets a funded client create a body, sometimes about the next such client.
    pub(super) fn add_funded_stream_load(&mut self, number: usize) {
        if self.clients.get(number).is_some_and(|client| client.has_stream_load) {
            let funded = usize::try_from(self.settings.clients).unwrap_or(usize::MAX);
            self.add_stream_load(number, (number + 1) % funded);
        }
    }

    /// Under protocol 8, lets a passive client post a body, sometimes about the client `other`.
    pub(crate) fn post_stream_load(&mut self, number: usize, other: usize) {
        if self.clients.get(number).is_some_and(|client| !client.is_waiting()) {
            self.put(self.now, WorldEvent::Client { client: number });
        }
        self.add_stream_load(number, other);
    }

    /// Attaches a body that node `at` stores once more.
    pub(crate) fn replay(&mut self, at: usize, body: &BodyId) {
        let sealed = Archive::new(self.node(at).store()).kept_body(body);
        if let Some((sealed, (tips, anchor, rules))) = sealed.zip(self.attach_point(at)) {
            let mut dice = self.seed.dice("replay", self.now.as_millis());
            self.submit_transaction(at, &attach(&sealed, &tips, anchor, &rules, &mut dice));
        }
    }

    fn add_stream_load(&mut self, number: usize, other: usize) {
        let protocols = self.live().filter_map(Node::status);
        if protocols.map(|it| it.epoch.anchor_config.protocol).max() < Some(PROTOCOL_BUNDLES) {
            return;
        }
        let now = self.now;
        let dice = &mut self.seed.dice("stream load", (number as u64) << 48 | now.as_millis());
        let subject = if dice.chance(60) { number } else { other };
        let Some(subject) = self.clients.get(subject).map(|one| one.device.clone()) else { return };
        let Some(client) = self.clients.get_mut(number) else { return };
        let by = client.device.address();
        let payload = match dice.below(20) {
            0..7 => bundle(now, dice),
            7..11 => {
                let start =
                    CountStart { issuer: subject.address(), streams: streams(dice), consent: None };
                let has_consent = start.issuer != by && dice.chance(60);
                client.create_next(now, |payer, sequence| {
                    let start = match has_consent {
                        true => {
                            start.with_consent(&self.genesis.id(), &payer, sequence, subject.key())
                        }
                        false => Ok(start),
                    };
                    Payload::CountStart(start.expect("a whole key signs").into())
                });
                return;
            }
            11 => Payload::CountEnd(CountEnd { issuer: subject.address(), streams: streams(dice) }),
            12..15 => self.market_load.next_revision(by, now, &self.finals, dice),
            15..18 => self.market_load.next_payload(by, now, dice),
            _ => return client.jump_ahead(now, dice),
        };
        let id = client.create_next(now, |_, _| payload.clone());
        self.market_load.record(id, by, &payload);
    }
}

impl Client {
    /// Creates a reading with a sequence that the next change of the key reopens.
    fn jump_ahead(&mut self, now: Time, dice: &mut Dice) {
        let sequence = Sequence(SequenceRestart::FLOOR_MIN.0 + dice.below(1 << 50));
        self.create(sequence, Payload::Data(data(dice)), now);
    }
}

/// A bundle, rarely of the largest number of members.
fn bundle(now: Time, dice: &mut Dice) -> Payload {
    let count = if dice.chance(2) { Bundle::MEMBERS_MAX } else { 1 + dice.index(12) };
    let seed = u128::from(dice.draw()).to_le_bytes();
    let member = |_| {
        let time = now.before(Span::from_millis(dice.below(1_000)));
        BundleMember { time, data: data(dice) }
    };
    let bundle = Bundle::new(seed, (0..count).map(member).collect());
    Payload::Bundle(bundle.expect("short members fit"))
}

fn data(dice: &mut Dice) -> Data {
    let stream = stream(dice.pick(&STREAMS).expect("the list has streams"));
    let length = dice.index(16);
    Data { stream, content_type: ContentType::RAW, bytes: Bytes::from(dice.bytes(length)) }
}

/// One or two streams, ascending.
fn streams(dice: &mut Dice) -> Vec<StreamName> {
    let named = STREAMS.iter().skip(dice.index(STREAMS.len())).take(1 + dice.index(2));
    named.map(|name| stream(name)).collect()
}

fn stream(name: &str) -> StreamName {
    StreamName::parse(name).expect("a short name without control characters")
}
