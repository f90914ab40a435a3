//! Coverage: keeps the values of a schedule in step with the sensors that match it.
//!
//! Invariants: each matching sensor has a report, is named as left out, or was excluded by an
//! owner. Only an owner lets a further sensor into an e-mail.

use std::collections::BTreeSet;

use weft_api::StreamFilter;
use weft_sdk::{Error, ErrorKind, Tags};

use super::state::{BoundValue, ReportedValue, Schedule};

/// Maximum number of values in one schedule. A request with more is refused, and a further sensor
/// is left out.
pub(super) const VALUES_MAX: usize = 200;

/// A sensor that matches a selection today.
#[derive(Clone, Debug)]
pub(super) struct Match {
    pub(super) selection: ReportedValue,
    /// As in [`BoundValue::device`].
    pub(super) device: Option<String>,
    pub(super) stream: String,
    pub(super) tags: Tags,
    /// The selected fields that have a number in the newest reading.
    pub(super) numbers: BTreeSet<String>,
}

impl Match {
    /// `None` if the limits have no number to apply to. Among several numbers, a field of `others`
    /// is taken; without one, the report of the value names the choices.
    pub(super) fn value(&self, others: &[BoundValue]) -> Option<BoundValue> {
        let mut value = ReportedValue {
            stream: self.stream.clone(),
            tags: self.tags.clone(),
            ..self.selection.clone()
        };
        if value.has_limits() {
            let is_usual = |field: &&String| {
                others.iter().any(|other| other.value.field.as_ref() == Some(*field))
            };
            let field = match self.numbers.len() {
                0 => return None,
                1 => self.numbers.first(),
                _ => self.numbers.iter().find(is_usual),
            };
            value.field = field.cloned().or(value.field);
        }
        Some(BoundValue { device: self.device.clone(), value })
    }

    fn is_sensor_of(&self, value: &BoundValue) -> bool {
        value.is_of(self.device.as_deref(), &self.stream, &self.tags)
    }

    fn is_covered_by(&self, other: &BoundValue) -> bool {
        self.is_sensor_of(other) && self.selection.selects_field_of(&other.value)
    }
}

impl Schedule {
    /// The selections of the owner. Release 0.4.0 did not store them, so its schedules ask for the
    /// same topics at any device.
    pub(super) fn wanted(&self) -> Vec<ReportedValue> {
        if !self.selections.is_empty() {
            return self.selections.clone();
        }
        let mut guessed = Vec::new();
        for BoundValue { value, .. } in &self.values {
            let topic = value.stream.split_once('/').map_or("#", |(_, topic)| topic);
            let stream = format!("+/{topic}");
            let selection = ReportedValue { stream, tags: Tags::default(), ..value.clone() };
            if !guessed.contains(&selection) {
                guessed.push(selection);
            }
        }
        guessed
    }

    pub(super) fn knows(&self, found: &Match) -> bool {
        self.values.iter().chain(&self.excluded).any(|other| found.is_covered_by(other))
    }

    /// Takes the sensors that match today. A new value comes last, because the progress of an
    /// e-mail counts values.
    pub(super) fn follow(&mut self, matches: &[Match]) {
        let is_guess = self.selections.is_empty();
        let mut new = Vec::<BoundValue>::new();
        for found in matches.iter().filter(|found| !self.knows(found)) {
            // Guessed selections overlap where sensors have different limits.
            if is_guess && new.iter().any(|other| found.is_covered_by(other)) {
                continue;
            }
            // A sensor stays left out while it sends an error in place of its number.
            let earlier = || self.left_out.iter().find(|it| found.is_covered_by(it)).cloned();
            if let Some(value) = found.value(&self.values).or_else(earlier)
                && !new.contains(&value)
            {
                new.push(value);
            }
        }
        if !is_guess && !self.sends_mail() {
            let room = VALUES_MAX.saturating_sub(self.values.len());
            self.values.extend(new.drain(..room.min(new.len())));
        }
        new.truncate(VALUES_MAX);
        self.left_out = new;
        self.repeat_unproved();
    }

    /// Adds the left-out and the excluded values of `streams`; without any, all left-out values.
    pub(super) fn include(&mut self, streams: &[StreamFilter]) -> Result<(), Error> {
        let is_named = |it: &mut BoundValue| is_of(streams, it);
        let mut added =
            Vec::from_iter(self.left_out.extract_if(.., |it| streams.is_empty() || is_named(it)));
        added.extend(self.excluded.extract_if(.., is_named));
        self.values.extend(added);
        if self.values.len() > VALUES_MAX {
            return Err(too_many());
        }
        self.repeat_unproved();
        require_each(streams, &self.values)
    }

    /// Ends the reports of `streams` for good; without any, dismisses all left-out values.
    pub(super) fn exclude(&mut self, streams: &[StreamFilter]) -> Result<(), Error> {
        let is_named = |it: &mut BoundValue| is_of(streams, it);
        let count = self.values.len();
        self.excluded.extend(self.left_out.extract_if(.., |it| streams.is_empty() || is_named(it)));
        self.excluded.extend(self.values.extract_if(.., is_named));
        if self.values.is_empty() {
            return Err(Error::usage("the schedule would have no value")
                .next("end it with `weft schedule remove`"));
        }
        if self.values.len() < count {
            self.deliveries.iter_mut().for_each(|delivery| delivery.progress.sent = 0);
        }
        require_each(streams, &self.excluded)
    }

    /// Rules out the tags of the other sensors in the stream of `bound`. Without that, a sensor
    /// without tags would have their readings in its report.
    pub(super) fn narrow(&self, bound: &BoundValue, neighbours: &[Match]) -> BoundValue {
        let mut narrow = bound.clone();
        let known = self.values.iter().chain(&self.left_out).chain(&self.excluded);
        let known = known.map(|it| (&it.value.stream, &it.value.tags));
        for (stream, tags) in known.chain(neighbours.iter().map(|it| (&it.stream, &it.tags))) {
            if *stream == bound.value.stream && has_tags_of(tags, bound) {
                for (name, _) in tags.iter() {
                    narrow.value.tags.insert(name, bound.value.tags.get(name).unwrap_or_default());
                }
            }
        }
        narrow
    }

    /// Drops values whose sensor is `gone`, once each destination has had the same summaries. The
    /// last value stays, or a summary would say that nothing needs attention.
    pub(super) fn retire(&mut self, gone: &[BoundValue]) {
        let start = self.deliveries.first().map(|delivery| delivery.progress.next);
        let mut progress = self.deliveries.iter().map(|delivery| &delivery.progress);
        let is_between_periods = progress.all(|it| it.sent == 0 && Some(it.next) == start);
        if is_between_periods && self.values.iter().any(|value| !gone.contains(value)) {
            self.values.retain(|value| !gone.contains(value));
        }
    }
}

/// Whether the sensor of `value` has turned into several with further tags, as probes do.
pub(super) fn is_split(value: &BoundValue, matches: &[Match]) -> bool {
    !matches.iter().any(|found| found.is_sensor_of(value))
        && matches
            .iter()
            .any(|found| found.stream == value.value.stream && has_tags_of(&found.tags, value))
}

fn has_tags_of(tags: &Tags, BoundValue { value, .. }: &BoundValue) -> bool {
    value.tags.iter().all(|(name, own)| tags.get(name) == Some(own))
}

pub(super) fn too_many() -> Error {
    Error::usage(format!("a schedule has at most {VALUES_MAX} values"))
        .next("select fewer streams, or add a further schedule")
}

fn is_of(streams: &[StreamFilter], value: &BoundValue) -> bool {
    streams.iter().any(|filter| filter.matches(&value.value.stream))
}

fn require_each(streams: &[StreamFilter], values: &[BoundValue]) -> Result<(), Error> {
    for filter in streams {
        if !values.iter().any(|it| filter.matches(&it.value.stream)) {
            let cause = format!("no sensor of the schedule matches {filter}");
            return Err(Error::new(ErrorKind::NotFound, cause).next(
                "`weft schedule list` shows its sensors; for others, use `weft schedule add \
                 --replace`",
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{
        super::state::{Delivery, Destination, Progress},
        *,
    };
    use crate::schedule::Interval;

    fn selection() -> ReportedValue {
        ReportedValue { stream: "+/temp".to_owned(), max: Some(-15.0), ..ReportedValue::default() }
    }

    fn sensor(number: usize, numbers: &[&str]) -> Match {
        Match {
            selection: selection(),
            device: Some(format!("address{number}:1")),
            stream: format!("freezer-{number}/temp"),
            tags: Tags::default(),
            numbers: numbers.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    fn freezer(number: usize) -> Match {
        sensor(number, &["t"])
    }

    fn schedule(sends_mail: bool) -> Schedule {
        let mut destinations = vec![Destination::Folder("/mnt".into())];
        if sends_mail {
            destinations.push(Destination::Receiver("auditor".to_owned()));
        }
        let delivery = |to| Delivery { to, progress: Progress::default() };
        Schedule {
            created: 0,
            every: Interval::Day,
            selections: vec![selection()],
            values: Vec::from_iter(freezer(0).value(&[])),
            left_out: Vec::new(),
            excluded: Vec::new(),
            deliveries: destinations.into_iter().map(delivery).collect(),
        }
    }

    fn streams(values: &[BoundValue]) -> Vec<&str> {
        values.iter().map(|it| it.value.stream.as_str()).collect()
    }

    fn filter(number: usize) -> [StreamFilter; 1] {
        [freezer(number).stream.parse().unwrap()]
    }

    #[test]
    fn a_new_sensor_needs_a_number_and_takes_the_usual_field() {
        let mut schedule = schedule(false);
        let further = [sensor(1, &[]), sensor(2, &["battery", "t"]), sensor(3, &["a", "b"])];
        schedule.follow(&[&[sensor(0, &["battery", "t"])], &further[..]].concat());
        assert_eq!(
            streams(&schedule.values),
            ["freezer-0/temp", "freezer-2/temp", "freezer-3/temp"]
        );
        let fields = Vec::from_iter(schedule.values.iter().map(|it| it.value.field.as_deref()));
        assert_eq!(fields, [Some("t"), Some("t"), None]);
    }

    #[test]
    fn another_device_of_the_same_name_is_left_out_while_it_exists() {
        let mut schedule = schedule(true);
        let successor = Match { device: Some("other:1".to_owned()), ..freezer(0) };
        schedule.follow(std::slice::from_ref(&successor));
        schedule.follow(&[Match { numbers: BTreeSet::new(), ..successor }]);
        assert_eq!(streams(&schedule.left_out), ["freezer-0/temp"]);
        schedule.follow(&[]);
        assert_eq!(schedule.left_out, []);
    }

    #[test]
    fn a_schedule_without_selections_only_asks() {
        let mut schedule = Schedule { selections: Vec::new(), ..schedule(false) };
        let [guess] = schedule.wanted().try_into().unwrap();
        assert_eq!(guess, ReportedValue { field: Some("t".to_owned()), ..selection() });
        schedule.follow(&[0, 1, 1].map(|at| Match { selection: guess.clone(), ..freezer(at) }));
        assert_eq!(
            (schedule.values.len(), streams(&schedule.left_out)),
            (1, vec!["freezer-1/temp"])
        );
    }

    #[test]
    fn a_left_out_sensor_stays_out_of_the_report_of_its_neighbour() {
        let mut schedule = schedule(true);
        schedule.follow(&[freezer(0), freezer(1)]);
        assert_eq!(schedule.narrow(&schedule.values[0], &[]), schedule.values[0]);
        assert_eq!(schedule.note_on_proofs(&[freezer(0), freezer(1)]), None);
        let office = Match { tags: "room=office".parse().unwrap(), ..freezer(0) };
        schedule.follow(&[freezer(0), office.clone()]);
        let selector = schedule.narrow(&schedule.values[0], &[]).value.selector();
        assert!(selector.matches_tags(&Tags::default()) && !selector.matches_tags(&office.tags));
        assert!(schedule.note_on_proofs(&[office]).unwrap().contains("freezer-0/temp"));
    }

    #[test]
    fn only_an_inclusion_repeats_the_periods_that_went_without_a_proof() {
        let office = Match { tags: "room=office".parse().unwrap(), ..freezer(0) };
        let sensors = [freezer(0), office];
        let mut waiting = schedule(true);
        let progress = &mut waiting.deliveries[1].progress;
        progress.next = 7;
        progress.unproved.insert(freezer(0).stream, 5);
        waiting.follow(&sensors);
        assert_eq!(waiting.deliveries[1].progress.next, 7);

        let mut excluded = waiting.clone();
        excluded.exclude(&[]).unwrap();
        excluded.follow(&sensors);
        assert_eq!(excluded.deliveries[1].progress, Progress { next: 7, ..Progress::default() });
        waiting.include(&[]).unwrap();
        let again = Progress { next: 5, rewinds: Some(1), ..Progress::default() };
        assert_eq!(waiting.deliveries[1].progress, again);
    }

    #[test]
    fn sensors_beyond_the_limit_are_left_out() {
        let mut schedule = schedule(false);
        schedule.follow(&Vec::from_iter((0..=VALUES_MAX).map(freezer)));
        assert_eq!((schedule.values.len(), schedule.left_out.len()), (VALUES_MAX, 1));
        assert!(schedule.include(&[]).is_err());
    }

    #[test]
    fn a_gone_sensor_leaves_after_each_destination_has_heard_of_it() {
        let mut schedule = schedule(true);
        let gone = schedule.values.clone();
        schedule.retire(&gone);
        assert_eq!(schedule.values, gone, "the last value stays");

        let probe = Match { tags: "id=1".parse().unwrap(), ..freezer(0) };
        assert!(!is_split(&gone[0], &[]) && !is_split(&gone[0], &[freezer(0), probe.clone()]));
        assert!(is_split(&gone[0], std::slice::from_ref(&probe)));
        schedule.follow(&[probe]);
        schedule.include(&[]).unwrap();
        for (delivery, values) in [(0, 2), (1, 1)] {
            schedule.deliveries[delivery].progress.next = 1;
            schedule.retire(&gone);
            assert_eq!(schedule.values.len(), values);
        }
    }

    proptest! {
        #[test]
        fn no_sensor_is_missed_and_none_is_mailed_unasked(
            sends_mail: bool,
            steps in prop::collection::vec((0..3, 1..6_usize), 0..20),
        ) {
            let mut schedule = schedule(sends_mail);
            let mut present = BTreeSet::from([0]);
            let mut included = BTreeSet::from([0]);
            let mut excluded = BTreeSet::new();
            for (action, number) in steps {
                let is_present = present.contains(&number);
                match action {
                    0 => drop(present.insert(number)),
                    1 => prop_assert_eq!(schedule.include(&filter(number)).is_ok(), is_present),
                    _ => prop_assert_eq!(schedule.exclude(&filter(number)).is_ok(), is_present),
                }
                if is_present && action == 1 {
                    included.insert(number);
                    excluded.remove(&number);
                } else if is_present && action == 2 {
                    excluded.insert(number);
                }
                schedule.follow(&Vec::from_iter(present.iter().copied().map(freezer)));
                for number in &present {
                    let count = |all: &[BoundValue]| {
                        all.iter().filter(|it| freezer(*number).is_sensor_of(it)).count()
                    };
                    let expected = if excluded.contains(number) {
                        [0, 0, 1]
                    } else if sends_mail && !included.contains(number) {
                        [0, 1, 0]
                    } else {
                        [1, 0, 0]
                    };
                    let Schedule { values, left_out, excluded, .. } = &schedule;
                    prop_assert_eq!([count(values), count(left_out), count(excluded)], expected);
                }
            }
        }
    }
}
