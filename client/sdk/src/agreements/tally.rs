//! Tally: the readings of each source that a template counted, and the causes of the others.
//!
//! The tally applies the rules for missing data to the steps. A cause that depends on the state of
//! a module comes from the notifications of that module.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use weft_api::{TimeQuery, content::Decoded, series::Tags};
use weft_core::{
    agreement::{Action, Agreement, Answer, Effect, Event, Origin, Spec, Status, Step},
    market::batch::Reading,
    time::Time,
    tx::ContentType,
};
use weft_templates::{IgnoreCause, SourceRules};
use weft_text::{argument::OFFLINE, format::span};

use super::{
    field::{Selection, in_units},
    recent::successor,
    rules::{Rules, clean},
    sensors::{Examined, Mix, Sensors, SourceKind},
    session::{STEP_PATIENCE, missing_step},
    source::LastOf,
    step_text::measured,
    units::{self, CountedValue},
    view::{Overview, table},
};
use crate::{Error, devices::Ledger};

/// Number of the newest steps, and of the newest readings of a stream, that `show` examines.
pub(super) const EXAMINED_MAX: u32 = 1_000;

/// Readings in a page of a stream.
const PAGE: u32 = 1_000;

/// The counted and the ignored readings of an agreement.
// The names of the fields are part of the interface.
#[derive(Clone, Debug, Serialize)]
pub struct Tally {
    /// One entry for each source of a template that has started.
    pub sources: Vec<SourceTally>,
    /// The first examined step.
    pub from_step: u64,
    #[serde(skip)]
    period: Period,
    /// The time of the first examined step, or of the start.
    #[serde(skip)]
    pub(super) since: Option<Time>,
}

/// The times in which readings count.
#[derive(Clone, Copy, Debug)]
struct Period {
    /// `None` before the loading.
    start: Option<Time>,
    arrival: Option<Time>,
}

/// The readings of one source.
#[derive(Clone, Debug, Serialize)]
pub struct SourceTally {
    /// The stream of the source.
    pub stream: String,
    /// The number of readings that count.
    pub counted: u64,
    /// Numbers of readings by cause.
    pub ignored: BTreeMap<String, u64>,
    /// Steps in which a meter jumped.
    pub jumps: u64,
    #[serde(skip)]
    rules: SourceRules,
    /// Whether the module takes readings in any order, and names those that it ignores.
    #[serde(skip)]
    reorders: bool,
    /// Whether the module ignores a reading that is older than an earlier one.
    #[serde(skip)]
    needs_order: bool,
    /// Times and numbers of the readings in the steps.
    #[serde(skip)]
    seen: BTreeSet<(Time, Option<i64>)>,
    /// Time of the latest live reading that counted.
    #[serde(skip)]
    latest: Time,
    /// Time and number of the newest reading that counted.
    #[serde(skip)]
    pub(super) newest: Option<(Time, f64)>,
    /// Time and number of each final reading of the agreed time that is in no step.
    #[serde(skip)]
    pub(super) unreported: Vec<(Time, f64)>,
    /// Tags and newest number of a sensor that began after the newest reading of the agreed one.
    #[serde(skip)]
    pub(super) successor: Option<(Tags, f64)>,
    /// Evidence that the readings are of several meters, quantities or units.
    #[serde(skip)]
    pub(super) mix: Option<Mix>,
    /// The conflict between the unit of the source and the one that the site has for its sensor.
    #[serde(skip)]
    pub(super) unit_conflict: Option<String>,
}

impl Tally {
    /// The tally without a step, for the terms in `spec` and the time `start`.
    #[doc(hidden)]
    pub fn new(rules: &Rules, spec: &Spec, start: Option<Time>) -> Self {
        let reorders = rules.template.is_some_and(|it| it.reorders(rules.id.as_bytes()));
        let is_haul = rules.template.is_some_and(|template| template.name == "haul");
        let sources = spec.sources.iter().enumerate().map_while(|(index, source)| {
            Some(SourceTally {
                stream: source.stream.to_string(),
                counted: 0,
                ignored: BTreeMap::new(),
                jumps: 0,
                rules: rules.of_source(spec, index).filter(|_| start.is_some())?,
                reorders,
                needs_order: !reorders && !is_haul,
                seen: BTreeSet::new(),
                latest: Time::ZERO,
                newest: None,
                unreported: Vec::new(),
                successor: None,
                mix: None,
                unit_conflict: None,
            })
        });
        let period = Period { start, arrival: None };
        Self { sources: sources.collect(), from_step: 0, period, since: start }
    }

    /// The tally of the newest `count` steps and readings. An own module has no sources here.
    pub(super) async fn fetch(
        overview: &Overview<'_>,
        count: u32,
        ledger: &Ledger,
    ) -> Result<Self, Error> {
        let Overview { rules, agreement, sources, .. } = overview;
        let spec = &overview.proposal.unwrap_or(agreement).spec;
        let from_step = agreement.steps.saturating_sub(count.into());
        // Without any stored step, the request below reports the pruning.
        let stored = ledger.node.next_stored_step(&agreement.id, from_step).await?;
        let from_step = if stored < agreement.steps { stored } else { from_step };
        let mut tally = Self { from_step, ..Self::new(rules, spec, agreement.start) };
        let mut next = from_step;
        let mut since = None;
        while next < agreement.steps && !tally.sources.is_empty() {
            let page =
                ledger.node.agreement_steps(&agreement.id, next, Some(STEP_PATIENCE)).await?;
            next = page.last().ok_or_else(|| missing_step(next))?.0 + 1;
            since = since.or(page.first().map(|(_, step)| step.time));
            page.iter().for_each(|(_, step)| tally.add(step));
        }
        let until = if let Status::Ended { at, .. } = agreement.status { Some(at) } else { None };
        tally.since = since.max(agreement.start);
        if from_step > 0 && agreement.status == Status::Active {
            tally.period = Period::of(agreement);
        }
        let since = tally.since;
        let limit = u16::try_from(count.min(PAGE)).ok();
        let query = TimeQuery { since, until, limit, descending: true, ..TimeQuery::default() };
        let mut examined = Vec::new();
        for (index, (one, source)) in tally.sources.iter_mut().zip(sources).enumerate() {
            let stream = source.origin(ledger).await?;
            let sent = source.sent_readings(
                &stream,
                query.clone(),
                LastOf::AllSeries,
                count as usize,
                ledger,
            );
            let selection = Selection::of(rules, spec, sources, index);
            let sent = sent.await?;
            one.add_sent(&selection, &stream, &sent, tally.period);
            let kind = SourceKind::of(rules, spec, index);
            let mut sensors = Sensors::of(kind, &selection.field, &stream, &sent);
            // Only the steps show the numbers of a private stream.
            if sensors.is_empty() {
                for (time, number) in one.seen.iter().filter_map(|(time, it)| Some((time, (*it)?)))
                {
                    sensors.add_number(time.as_millis(), in_units(number), None);
                }
            }
            let doubt = match kind {
                // The loads of a haul can come from each truck.
                SourceKind::Tickets => sensors.doubt(Examined::Stream),
                _ => sensors.billed_mix(Examined::Stream),
            };
            examined.push(sensors);
            one.mix = doubt.or_else(|| Mix::between(&examined));
            if until.is_none() {
                let counted = CountedValue::of(spec, index, source);
                let known =
                    units::at_site(&source.account, &stream, &counted.field, ledger).await?;
                one.unit_conflict = counted.conflict(&known);
            }
            if let Some(last) =
                one.newest.map(|(time, _)| time).or(since).filter(|_| until.is_none())
            {
                one.successor = successor(source, &stream, last, ledger).await?;
            }
        }
        Ok(tally)
    }

    /// The value and the age of the newest reading of each source.
    pub(super) fn newest_lines(&self, now: Time) -> impl Iterator<Item = String> {
        self.sources.iter().map(move |one| {
            let unit = String::from_utf8_lossy(one.rules.trace.unit());
            let reading =
                one.newest.map_or("no reading has counted".to_owned(), |(time, number)| {
                    let value = format!("{number} {unit}");
                    format!(
                        "{}, measured {} ago",
                        value.trim_end(),
                        span(now.since(time).as_millis())
                    )
                });
            let name =
                if self.sources.len() > 1 { format!("{}: ", one.stream) } else { String::new() };
            clean(&(name + &reading))
        })
    }

    /// The table for `weft agree show` and `try`.
    #[doc(hidden)]
    pub fn text(&self) -> String {
        let mut rows = Vec::new();
        for SourceTally { stream, counted, ignored, jumps, .. } in &self.sources {
            rows.push(vec![format!("{counted} counted"), clean(stream)]);
            rows.extend(
                ignored.iter().map(|(cause, count)| vec![format!("{count} ignored"), clean(cause)]),
            );
            if *jumps > 0 {
                rows.push(vec![format!("{jumps} not billed"), "the meter jumped".to_owned()]);
            }
        }
        match self.from_step {
            0 => table("readings", &rows),
            step => table(&format!("readings since step {step}"), &rows),
        }
    }

    /// Counts the readings of the next step.
    #[doc(hidden)]
    pub fn add(&mut self, step: &Step) {
        let Action::Run { event, answer, .. } = &step.action else { return };
        match event {
            Event::Start if self.sources.iter().any(|one| one.rules.starts_at_loading) => {
                self.period.start = None
            }
            Event::Statement { text, .. } => match &*text.trim_ascii().to_ascii_lowercase() {
                b"loaded" => self.period.start = Some(step.time),
                b"arrived" => self.period.arrival = self.period.arrival.or(Some(step.time)),
                _ => {}
            },
            Event::Readings { source, origin, posted, chunk, .. } => {
                let Some(source) = self.sources.get_mut(usize::from(*source)) else { return };
                let is_live = *origin == Origin::Live;
                let mut repeats = 0;
                for reading in measured(chunk, *origin) {
                    repeats += u64::from(source.add(reading, *posted, is_live, self.period));
                }
                source.add_notified(answer, repeats);
            }
            _ => {}
        }
    }
}

impl Period {
    fn of(agreement: &Agreement) -> Self {
        let weft_templates::Period { from, until, .. } = counted_period(agreement);
        Self { start: from.map(Time::from_millis), arrival: until.map(Time::from_millis) }
    }

    /// The cause for which a reading at `time` is outside of the period, which ends by `until`.
    fn excludes(self, time: Time, until: u64) -> Option<&'static str> {
        let causes = [
            (self.start.is_none(), "before the seller said `loaded`"),
            (Some(time) < self.start, "measured before the start"),
            (
                self.arrival.is_some_and(|it| time > it && it.as_millis() < until),
                "measured after the arrival",
            ),
            (time.as_millis() > until, "measured after the deadline"),
        ];
        causes.into_iter().find_map(|(applies, cause)| applies.then_some(cause))
    }
}

/// The times of the readings that count for an active agreement.
pub(super) fn counted_period(agreement: &Agreement) -> weft_templates::Period {
    let Agreement { spec, state, start, .. } = agreement;
    weft_templates::Period::of(
        spec.module.as_bytes(),
        &spec.terms,
        state,
        start.map(Time::as_millis),
    )
}

impl SourceTally {
    /// Returns whether the reading counts so far, although an earlier one was equal.
    fn add(&mut self, reading: &Reading, posted: Time, is_live: bool, period: Period) -> bool {
        let (first, last) = self.rules.trace.timely(posted.as_millis());
        let time = reading.time;
        let ms = reading.time.as_millis();
        let number = self.rules.number(reading.content_type.0, &reading.bytes);
        let is_same_time = self.has_time(time);
        let is_repeat = !self.seen.insert((time, number));
        let causes = [
            (ms > last, "the clock of the sensor is ahead"),
            (ms < first, &format!("posted over 24 hours late, and the terms lack {OFFLINE}")),
            (number.is_none(), "not one number in the unit of the terms"),
            (is_same_time && !self.reorders, "the same time as an earlier reading"),
            (self.needs_order && is_live && time < self.latest, "arrived after a newer reading"),
        ];
        let cause = causes.into_iter().find_map(|(applies, cause)| applies.then_some(cause));
        if let Some(cause) = period.excludes(time, self.rules.until).or(cause) {
            self.ignore(cause);
            return false;
        }
        self.counted += 1;
        if self.newest.is_none_or(|(newest, _)| newest <= time) {
            self.newest = number.map(|number| (time, in_units(number)));
        }
        if is_live {
            self.latest = self.latest.max(time);
        }
        is_repeat
    }

    /// Takes the causes that only the module knows. A meter names none for an earlier reading,
    /// which changes no sum, so the other `repeats` of the step are added here.
    fn add_notified(&mut self, answer: &Answer, mut repeats: u64) {
        let (Answer::Proceed { effects, .. } | Answer::End { effects, .. }) = answer else {
            return;
        };
        for effect in effects {
            let Effect::Notify { text, .. } = effect else { continue };
            self.jumps += u64::from(text.starts_with("jump"));
            match IgnoreCause::parse(text) {
                None | Some((IgnoreCause::Untimely | IgnoreCause::NoNumber, _)) => {}
                Some((cause, count)) => {
                    repeats = repeats.saturating_sub(count);
                    self.discount(cause, count);
                }
            }
        }
        self.discount(IgnoreCause::Repeat, repeats);
    }

    fn discount(&mut self, cause: IgnoreCause, count: u64) {
        if count > 0 {
            self.counted = self.counted.saturating_sub(count);
            *self.ignored.entry(cause.text().to_owned()).or_default() += count;
        }
    }

    fn has_time(&self, time: Time) -> bool {
        self.seen.range((time, None)..).next().is_some_and(|(seen, _)| *seen == time)
    }

    /// Adds those readings of the sensor that are in no step.
    fn add_sent(&mut self, selection: &Selection, stream: &str, sent: &[Decoded], period: Period) {
        for reading in sent {
            let is_sealed = reading.content_type == ContentType::SEALED_BATCH.0;
            let time = Time::from_millis(reading.time);
            let is_derived = selection.origin.is_some();
            let number = selection.number(Some(self.rules), stream, reading);
            let outside = period.excludes(time, self.rules.until);
            let cause = match (&number, outside) {
                (Err(cause), _) if is_derived && !is_sealed => cause,
                _ if self.has_time(time) => continue,
                (_, Some(cause)) => cause,
                _ if !is_derived => "not reported so far; see `weft agree evidence`",
                _ if is_sealed => "private: without the field, or not reported",
                _ => "not reported so far; see `weft device report`",
            };
            self.ignore(cause);
            self.unreported.extend(number.ok().filter(|_| outside.is_none()).map(|it| (time, it)));
        }
    }

    fn ignore(&mut self, cause: &str) {
        *self.ignored.entry(cause.to_owned()).or_default() += 1;
    }
}
