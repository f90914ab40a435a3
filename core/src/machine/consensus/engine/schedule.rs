//! Leader schedule: assigns a leader to each round.
//!
//! Each cycle gives every validator slots in proportion to its weight, in a new pseudorandom order.
//! A fixed order over a part of the validators could prevent three honest leaders in a row, which
//! Starfish (ePrint 2025/567) needs to commit. After every [`SCHEDULE_LEADERS`] committed leaders,
//! inactive validators are demoted, up to weight f. They return as soon as they take part again
//! (docs/spec/consensus.md).
//!
//! Invariant: the schedule follows from commits alone, so it is the same on all nodes.
//!
//! Left out on purpose: counting leaders (`mod`), and leaders at or below the round at which the
//! schedule starts: those slots are decided.

use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    committee::{Author, Committee, VALIDATORS_MAX},
    digest::{Domain, Hasher},
    params::SCHEDULE_LEADERS,
    tx::NetworkId,
    units::Round,
};

/// Limit of slots in a cycle. If weights differ more, the heaviest validators lead less than their
/// share.
const SLOTS_MAX: u64 = 1_024;

const _: () = assert!(SLOTS_MAX >= VALIDATORS_MAX as u64 && SCHEDULE_LEADERS > 0);

/// Participation of one validator since the schedule started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Record {
    author: Author,
    /// Rounds with a sequenced checkpoint.
    rounds: u64,
    /// Decided slots that this validator led.
    led: u64,
    /// Skipped slots among them.
    skipped: u64,
}

impl Encode for Record {
    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        for number in [self.rounds, self.led, self.skipped] {
            out.extend_from_slice(&number.to_le_bytes());
        }
    }
}

impl Decode for Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            author: Author::decode(reader)?,
            rounds: reader.u64()?,
            led: reader.u64()?,
            skipped: reader.u64()?,
        })
    }
}

/// Leader rotation: the state of a schedule besides the committee.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rotation {
    number: u64,
    /// Leader round of the commit that started this rotation.
    start: Round,
    /// Ascending.
    demoted: Vec<Author>,
    /// Ascending by author.
    records: Vec<Record>,
}

impl Rotation {
    /// The first rotation of the epoch whose rounds follow `start`.
    pub(super) fn after(start: Round) -> Self {
        // The number seeds the order of leaders, which then differs between epochs.
        Self { number: start.0, start, ..Self::default() }
    }
}

impl Encode for Rotation {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.number.to_le_bytes());
        self.start.encode(out);
        encode_list(&self.demoted, out);
        encode_list(&self.records, out);
    }
}

impl Decode for Rotation {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let rotation = Self {
            number: reader.u64()?,
            start: Round::decode(reader)?,
            demoted: reader.list("demoted validators", VALIDATORS_MAX)?,
            records: reader.list("records of validators", VALIDATORS_MAX)?,
        };
        if !rotation.demoted.is_sorted_by(|a, b| a < b)
            || !rotation.records.is_sorted_by(|a, b| a.author < b.author)
        {
            return Err(DecodeError::NotCanonical { field: "schedule", rule: "lists ascend" });
        }
        Ok(rotation)
    }
}

/// Leaders from one round on.
#[derive(Debug)]
pub(super) struct Schedule {
    network: NetworkId,
    committee: Arc<Committee>,
    rotation: Rotation,
    slots: Vec<Author>,
    records: BTreeMap<Author, Record>,
}

impl Schedule {
    pub(super) fn new(network: NetworkId, committee: Arc<Committee>, rotation: Rotation) -> Self {
        let slots = slots(&committee, &rotation.demoted);
        let records = rotation.records.iter().map(|record| (record.author, *record)).collect();
        Self { network, committee, rotation, slots, records }
    }

    /// The state that [`Self::new`] needs.
    pub(super) fn rotation(&self) -> Rotation {
        Rotation { records: self.records.values().copied().collect(), ..self.rotation.clone() }
    }

    /// Validators that do not lead in this rotation, ascending.
    #[cfg(test)]
    pub(super) fn demoted(&self) -> &[Author] {
        &self.rotation.demoted
    }

    /// The leader of `round`, `None` for rounds before this schedule.
    pub(super) fn leader(&self, round: Round) -> Option<Author> {
        let index = round.0.checked_sub(self.rotation.start.0)?.checked_sub(1)?;
        let count = self.slots.len() as u64;
        let cycle = index / count;
        let slot = index % count;
        self.cycle(cycle).get(usize::try_from(slot).ok()?).copied()
    }

    /// The leaders of one cycle in order, by a Fisher-Yates shuffle.
    fn cycle(&self, cycle: u64) -> Vec<Author> {
        let seed = Hasher::new(Domain::Leader)
            .chain(&self.network.0)
            .chain(&self.rotation.number.to_le_bytes())
            .chain(&cycle.to_le_bytes());
        let mut order = self.slots.clone();
        let mut words = (0_u32..).flat_map(|block| {
            let bytes = seed.clone().chain(&block.to_le_bytes()).finish();
            let (words, _) = bytes.as_chunks::<4>();
            <[[u8; 4]; 8]>::try_from(words).unwrap_or_default().map(u32::from_le_bytes)
        });
        for last in (1..order.len()).rev() {
            let word = words.next().unwrap_or_default() as usize;
            order.swap(last, word % (last + 1));
        }
        order
    }

    /// Notes the decision on a slot of `leader`.
    pub(super) fn decided(&mut self, leader: Author, is_skipped: bool) {
        let record = self.record(leader);
        record.led += 1;
        record.skipped += u64::from(is_skipped);
    }

    /// Notes the first sequenced checkpoint of a slot.
    pub(super) fn sequenced(&mut self, round: Round, author: Author) {
        if round > self.rotation.start {
            self.record(author).rounds += 1;
        }
    }

    fn record(&mut self, author: Author) -> &mut Record {
        self.records.entry(author).or_insert(Record { author, ..Record::default() })
    }

    /// Starts the rotation for the rounds above `leader_round`, from the records up to it.
    pub(super) fn change(&mut self, leader_round: Round) {
        let window = leader_round.0.saturating_sub(self.rotation.start.0);
        let mut worst: Vec<(u64, Author)> = Vec::new();
        for author in self.committee.authors() {
            let record = self.records.get(&author).copied().unwrap_or_default();
            worst.extend(fault(record, window).map(|fault| (fault, author)));
        }
        worst.sort_unstable_by_key(|(fault, author)| (u64::MAX - fault, *author));
        let mut left = self.committee.faulty();
        let mut demoted = Vec::new();
        for (_, author) in worst {
            if let Some(rest) = left.checked_sub(self.committee.weight(author)) {
                left = rest;
                demoted.push(author);
            }
        }
        demoted.sort_unstable();
        self.slots = slots(&self.committee, &demoted);
        let number = self.rotation.number + 1;
        self.rotation = Rotation { number, start: leader_round, demoted, records: Vec::new() };
        self.records.clear();
    }
}

/// Share of missed work in thousandths, if it is high enough for a demotion: inactive in more than
/// half of the rounds, or at least two slots and half of all slots skipped.
fn fault(record: Record, window: u64) -> Option<u64> {
    let Record { rounds, led, skipped, .. } = record;
    let thousandths = |part: u64, whole: u64| part.saturating_mul(1_000) / whole.max(1);
    let missed = window.saturating_sub(rounds);
    let is_inactive = rounds.saturating_mul(2) < window;
    let is_skipped = skipped >= 2 && skipped.saturating_mul(2) >= led;
    let of_rounds = is_inactive.then(|| thousandths(missed, window));
    of_rounds.max(is_skipped.then(|| thousandths(skipped, led)))
}

/// Slots of a cycle: one for the lightest eligible validator, more for heavier ones.
fn slots(committee: &Committee, demoted: &[Author]) -> Vec<Author> {
    let eligible = || committee.authors().filter(|author| !demoted.contains(author));
    let lightest = eligible().map(|author| committee.weight(author)).min().unwrap_or(1);
    let unit = lightest.max(committee.total().div_ceil(SLOTS_MAX - VALIDATORS_MAX as u64));
    let share = |author| usize::try_from(committee.weight(author) / unit).unwrap_or(1).max(1);
    eligible().flat_map(|author| core::iter::repeat_n(author, share(author))).collect()
}
