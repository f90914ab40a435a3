//! Register check: finds the readings of several meters in one source, without a list of names.
//!
//! One register never falls, except at a reset or a fault. The readings of several meters fall
//! again and again, while those of each meter rise. A replaced meter leaps once, at the moment at
//! which another member changes for good.

use std::collections::BTreeMap;

use weft_api::content::NamedValue;

/// Most members that are compared, and most values of each. A member with more values is a
/// measurement or a time.
const COMPARED_MAX: usize = 64;

/// A member explains the falls if less than one of this many falls is left for each of its values.
const FALLS_PER_FAULT: usize = 4;

/// A rise is a leap if it is this many times as fast as the fastest rise of one meter.
const LEAP_FACTOR: f64 = 4.0;

/// The rise that the template `metered` permits at any time, in units, for a coarse meter.
const RESOLUTION: f64 = 1.0;
const HOUR_MS: f64 = 3_600_000.0;

/// Relative error of a converted number.
const RATIO_TOLERANCE: f64 = 1e-12;

/// The readings of a source that should be one register.
#[derive(Debug, Default)]
pub(super) struct RegisterLog {
    /// Time and number, in the order of addition.
    readings: Vec<(u64, f64)>,
    /// `None` for a member with too many values.
    members: BTreeMap<String, Option<Member>>,
}

/// Evidence of several meters.
#[derive(Debug, PartialEq)]
pub(super) struct Alternation<'a> {
    /// The numbers before and after the first fall.
    pub(super) fall: [f64; 2],
    /// The member that tells the meters apart, and its values.
    pub(super) member: Option<(&'a str, &'a [String])>,
}

/// Evidence of a new meter, whose higher count is billed as consumption.
#[derive(Debug, PartialEq)]
pub(super) struct Replacement<'a> {
    /// The last number of the old meter, and the first number of the new meter.
    pub(super) leap: [f64; 2],
    /// The member that tells the meters apart, and its values on both sides of the leap.
    pub(super) member: &'a str,
    pub(super) values: [&'a str; 2],
}

#[derive(Debug, Default)]
struct Member {
    values: Vec<String>,
    /// For each reading, the index of its value.
    indexes: Vec<Option<u8>>,
    /// The first value, divided by the register.
    ratio: Option<f64>,
    /// Whether the member is neither the register nor a copy in another unit.
    is_independent: bool,
}

/// A reading in the order of time.
#[derive(Clone, Copy)]
struct Sample {
    added: usize,
    time: u64,
    number: f64,
}

/// Two consecutive readings.
struct Step {
    from: Sample,
    to: Sample,
}

impl RegisterLog {
    /// Adds a reading with the other members of its payload.
    pub(super) fn add<'a>(
        &mut self,
        time: u64,
        number: f64,
        members: impl Iterator<Item = &'a NamedValue>,
    ) {
        // Meters send 0 while they start.
        if number <= 0.0 {
            return;
        }
        for value in members.filter(|it| it.value.is_none_or(|number| number.fract() == 0.0)) {
            if self.members.len() < COMPARED_MAX && !self.members.contains_key(&value.name) {
                self.members.insert(value.name.clone(), Some(Member::default()));
            }
            if let Some(slot) = self.members.get_mut(&value.name) {
                *slot =
                    slot.take().and_then(|member| member.with(self.readings.len(), number, value));
            }
        }
        self.readings.push((time, number));
    }

    /// `None` if the readings can be those of one meter.
    pub(super) fn alternation(&self) -> Option<Alternation<'_>> {
        let samples = self.samples();
        let numbers = Vec::from_iter(samples.iter().map(|sample| sample.number));
        let fall = falls(&numbers).next()?;
        let count = falls(&numbers).count();
        let member = self
            .members()
            .filter(|(_, member)| member.explains(&samples, count))
            .min_by_key(|(_, member)| member.values.len())
            .map(|(name, member)| (name.as_str(), member.values.as_slice()));
        (member.is_some() || has_two_levels(&numbers)).then_some(Alternation { fall, member })
    }

    /// The first replacement that is billed under a rating of `rated` units per hour.
    pub(super) fn replacement(&self, rated: f64) -> Option<Replacement<'_>> {
        let samples = self.samples();
        self.members().find_map(|(name, member)| {
            let Step { from, to } = member.billed_leap(&samples, rated)?;
            let values = [member.value(&from)?, member.value(&to)?];
            Some(Replacement { leap: [from.number, to.number], member: name, values })
        })
    }

    fn samples(&self) -> Vec<Sample> {
        let numbered = self.readings.iter().enumerate();
        let mut samples =
            Vec::from_iter(numbered.map(|(added, &(time, number))| Sample { added, time, number }));
        samples.sort_by_key(|sample| sample.time);
        samples
    }

    fn members(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.members.iter().filter_map(|(name, member)| Some((name, member.as_ref()?)))
    }
}

impl Member {
    /// Notes the value in the reading `added`. `None` beyond the limit.
    fn with(mut self, added: usize, register: f64, value: &NamedValue) -> Option<Self> {
        self.is_independent |= value.value.is_none_or(|number| {
            let first = *self.ratio.get_or_insert(number / register);
            (number / register - first).abs() > first.abs() * RATIO_TOLERANCE
        });
        let text = value.to_string();
        let index = self.values.iter().position(|known| *known == text).unwrap_or_else(|| {
            self.values.push(text);
            self.values.len() - 1
        });
        self.indexes.resize(added, None);
        self.indexes.push(index.try_into().ok());
        (self.values.len() <= COMPARED_MAX).then_some(self)
    }

    fn value(&self, sample: &Sample) -> Option<&str> {
        let index = (*self.indexes.get(sample.added)?)?;
        self.values.get(usize::from(index)).map(String::as_str)
    }

    /// The first change of the value at which a rise is billed. `None` unless the values name
    /// successive meters: no value returns, and the register falls or leaps at each change.
    fn billed_leap(&self, samples: &[Sample], rated: f64) -> Option<Step> {
        let named = Vec::from_iter(samples.iter().copied().filter(|it| self.value(it).is_some()));
        let meters =
            Vec::from_iter(named.chunk_by(|one, next| self.value(one) == self.value(next)));
        if meters.len() > self.values.len() {
            return None;
        }
        let fastest = meters.iter().map(|meter| fastest_rise(meter, rated)).fold(0.0, f64::max);
        let mut leap = None;
        for (old, new) in meters.iter().zip(meters.iter().skip(1)) {
            let step = Step { from: *old.last()?, to: *new.first()? };
            if step.rise() >= 0.0 && !step.exceeds(fastest * LEAP_FACTOR) {
                return None;
            }
            // Only a second reading on each side tells a leap from a heavy load.
            let has_rates = fastest > 0.0 && old.len() > 1 && new.len() > 1;
            if has_rates && step.is_billed(rated) {
                leap.get_or_insert(step);
            }
        }
        leap
    }

    /// Whether the values take turns, and the register falls for none of them.
    fn explains(&self, samples: &[Sample], all_falls: usize) -> bool {
        let mut meters = BTreeMap::<_, Vec<_>>::new();
        for sample in samples {
            meters.entry(self.value(sample)).or_default().push(sample.number);
        }
        // A replaced meter does not return.
        let take_turns = samples.chunk_by(|one, next| self.value(one) == self.value(next)).count()
            > meters.len();
        // A measurement, such as the power, has another value in most readings.
        let is_repeated = meters.len() <= samples.len().div_ceil(2);
        let falls_left: usize = meters.values().map(|numbers| falls(numbers).count()).sum();
        self.is_independent && take_turns && is_repeated && falls_left * FALLS_PER_FAULT < all_falls
    }
}

impl Step {
    fn rise(&self) -> f64 {
        self.to.number - self.from.number
    }

    fn hours(&self) -> f64 {
        (self.to.time - self.from.time) as f64 / HOUR_MS
    }

    fn is_billed(&self, rated: f64) -> bool {
        self.rise() > 0.0 && !self.exceeds(rated)
    }

    fn exceeds(&self, units_per_hour: f64) -> bool {
        self.rise() > units_per_hour * self.hours() + RESOLUTION
    }
}

/// The fastest billed rise of one meter, in units per hour.
fn fastest_rise(samples: &[Sample], rated: f64) -> f64 {
    let pairs = samples.iter().zip(samples.iter().skip(1));
    pairs
        .map(|(from, to)| Step { from: *from, to: *to })
        .filter(|step| step.hours() > 0.0 && step.is_billed(rated))
        .map(|step| step.rise() / step.hours())
        .fold(0.0, f64::max)
}

fn falls(numbers: &[f64]) -> impl Iterator<Item = [f64; 2]> {
    let pairs = numbers.iter().zip(numbers.iter().skip(1));
    pairs.filter(|(one, next)| next < one).map(|(one, next)| [*one, *next])
}

/// Whether the numbers keep changing between the two sides of their widest gap, and one side is a
/// rising register. A constant side is an idle meter if it is near the other one, and else a code
/// for "not available".
fn has_two_levels(numbers: &[f64]) -> bool {
    let mut sorted = numbers.to_vec();
    sorted.sort_by(|one, other| other.total_cmp(one));
    let width = |[upper, lower]: &[f64; 2]| upper - lower;
    let widest = falls(&sorted).max_by(|one, other| width(one).total_cmp(&width(other)));
    let Some([upper, lower]) = widest else { return false };
    let is_high = |number: &f64| *number >= upper;
    let turns = numbers.chunk_by(|one, next| is_high(one) == is_high(next)).count();
    let (high, low): (Vec<_>, Vec<_>) = numbers.iter().copied().partition(is_high);
    let sides = [high, low];
    let rise = |side: &Vec<f64>| side.first().zip(side.last()).map_or(0.0, |(from, to)| to - from);
    let both_move = sides.iter().all(|side| side.first() != side.last());
    // Jitter is smaller than the rise.
    let one_idles = upper < 2.0 * lower
        && sides.iter().all(|side| side.is_sorted())
        && sides.iter().map(rise).any(|rise| 0.0 < rise && rise < upper - lower);
    // Each side has at least two turns.
    turns >= 4 && (both_move || one_idles) && sides.iter().any(|side| side.is_sorted())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Hourly readings, each with its register in `total`, and a further member `x`.
    fn log(readings: impl IntoIterator<Item = (u32, u32)>) -> RegisterLog {
        let mut log = RegisterLog::default();
        for (time, (total, x)) in (0..).step_by(3_600_000).zip(readings) {
            let members = [("total", total), ("x", x)].map(|(name, number)| NamedValue {
                name: name.to_owned(),
                value: Some(number.into()),
                ..NamedValue::default()
            });
            log.add(time, total.into(), members.iter());
        }
        log
    }

    #[test]
    fn faults_of_one_meter_are_no_alternation() {
        for (kind, totals, expected) in [
            ("two meters", &[3100, 3240, 3110, 3245][..], true),
            ("three meters", &[10, 500, 9000, 11, 505, 9001], true),
            ("idle meter", &[100, 150, 101, 150], true),
            ("reset", &[3100, 3110, 2, 12], false),
            ("daily reset", &[1, 2, 8, 9, 1, 3, 8, 10], false),
            ("zeros", &[3100, 0, 3110, 0, 3120], false),
            ("not available", &[3100, 65535, 3110, 65535, 3120], false),
            ("spike", &[3100, 9000, 3110, 3120], false),
            ("jitter", &[3100, 3101, 3100, 3101, 3100], false),
        ] {
            let log = log(totals.iter().map(|total| (*total, 0)));
            assert_eq!(log.alternation().is_some(), expected, "{kind}");
        }
        assert_eq!(log([(3100, 1), (3110, 1), (2, 2), (12, 2)]).alternation(), None);
    }

    #[test]
    fn a_change_of_the_load_is_no_replacement() {
        for (kind, totals, members, expected) in [
            ("new meter", [100, 101, 102, 150, 151, 152], [1, 1, 1, 2, 2, 2], true),
            ("lower, then higher", [100, 101, 5, 6, 50, 51], [1, 1, 2, 2, 3, 3], true),
            ("after a spike", [100, 9000, 102, 150, 151, 152], [1, 1, 1, 2, 2, 2], true),
            ("third meter", [100, 101, 150, 151, 152, 5], [1, 1, 2, 2, 2, 3], true),
            ("new tariff", [100, 101, 102, 103, 104, 105], [1, 1, 1, 2, 2, 2], false),
            ("switched on", [100, 101, 102, 150, 198, 246], [1, 1, 1, 2, 2, 2], false),
            ("just switched on", [100, 101, 102, 103, 104, 150], [1, 1, 1, 1, 1, 2], false),
            ("peak", [100, 101, 102, 150, 151, 152], [1; 6], false),
            ("peak at one midnight", [100, 101, 102, 103, 150, 151], [1, 1, 2, 2, 3, 3], false),
            ("totals of sessions", [100, 100, 100, 150, 150, 150], [1, 1, 1, 2, 2, 2], false),
            ("state", [100, 101, 150, 151, 200, 201], [1, 1, 2, 2, 1, 1], false),
        ] {
            let log = log(totals.into_iter().zip(members));
            assert_eq!(log.replacement(100.0).is_some(), expected, "{kind}");
        }
        let mut log = log([(100, 1), (101, 1), (150, 2), (151, 2)]);
        log.add(1_000, 100.0, [].iter());
        assert!(log.replacement(100.0).is_some(), "one reading lacks the member");
    }

    proptest! {
        #[test]
        fn a_replacement_is_found_if_its_leap_is_billed(
            old_readings in 2..20_u32,
            new_readings in 2..20_u32,
            usage in 1..5_u32,
            first in 150..350_u32,
        ) {
            let old = (0..old_readings).rev().map(|left| (200 - left * usage, 1));
            let new = (0..new_readings).map(|at| (first + at * usage, 2));
            let log = log(old.chain(new));
            let is_billed_leap = (202 + 4 * usage..=301).contains(&first);
            let leap = [200.0, first.into()];
            let found = Replacement { leap, member: "x", values: ["1", "2"] };
            prop_assert_eq!(log.replacement(100.0), is_billed_leap.then_some(found));
        }

        #[test]
        fn the_member_of_meters_that_take_turns_is_found(
            meters in prop::collection::vec((1..200_u32, 0..3_u32), 2..6),
            rounds in 2..20_u32,
        ) {
            let round =
                |at| (0..).zip(&meters).map(move |(x, (first, step))| (first + at * step, x));
            let readings = Vec::from_iter((0..rounds).flat_map(round));
            let falls = !readings.is_sorted_by_key(|(total, _)| *total);
            let log = log(readings);
            let member = log.alternation().and_then(|found| found.member).map(|(name, _)| name);
            prop_assert_eq!(member, falls.then_some("x"));
        }
    }
}
