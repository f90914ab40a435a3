//! Tally: the readings of each source that a template counted, and the causes of the others.
//!
//! The ledger stores no causes, so the tally applies the rules for missing data to the steps.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use weft_client::host::{TimeQuery, content::Decoded};
use weft_core::{
    agreement::{Action, Agreement, Answer, Effect, Event, Spec, Status, Step},
    market::batch::Reading,
    time::Time,
    tx::ContentType,
};
use weft_templates::SourceRules;

use super::{
    field::Selection,
    rules::{Rules, clean},
    session::{STEP_PATIENCE, missing_step},
    source::sent_readings,
    step_text::measured,
    view::table,
};
use crate::{Error, argument::OFFLINE, devices::Ledger};

/// Number of the newest steps, and of the newest readings of a stream, that `show` examines.
const EXAMINED_MAX: u16 = 1_000;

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
    /// Times of the readings in the steps.
    #[serde(skip)]
    times: BTreeSet<Time>,
}

impl Tally {
    /// The tally of an agreement, whose terms are in `spec`. An own module has no sources here.
    pub(super) async fn fetch(
        rules: &Rules,
        spec: &Spec,
        agreement: &Agreement,
        ledger: &Ledger,
    ) -> Result<Self, Error> {
        let sources = spec.sources.iter().enumerate().map_while(|(index, source)| {
            let (stream, rules) = (source.stream.to_string(), rules.of_source(spec, index)?);
            let (ignored, times) = Default::default();
            agreement.start.map(|_| SourceTally {
                stream,
                counted: 0,
                ignored,
                jumps: 0,
                rules,
                times,
            })
        });
        let from_step = agreement.steps.saturating_sub(EXAMINED_MAX.into());
        // Without any stored step, the request below reports the pruning.
        let stored = ledger.node.next_stored_step(&agreement.id, from_step).await?;
        let from_step = if stored < agreement.steps { stored } else { from_step };
        let period = Period { start: agreement.start, arrival: None };
        let mut tally = Self { sources: sources.collect(), from_step, period };
        let (mut next, mut since) = (from_step, None);
        while next < agreement.steps && !tally.sources.is_empty() {
            let page =
                ledger.node.agreement_steps(&agreement.id, next, Some(STEP_PATIENCE)).await?;
            next = page.last().ok_or_else(|| missing_step(next))?.0 + 1;
            since = since.or(page.first().map(|(_, step)| step.time));
            page.iter().for_each(|(_, step)| tally.add(step));
        }
        let until = if let Status::Ended { at, .. } = agreement.status { Some(at) } else { None };
        let (since, limit) = (since.max(agreement.start), Some(EXAMINED_MAX));
        let query = TimeQuery { since, until, limit, descending: true, ..TimeQuery::default() };
        for (index, (one, source)) in tally.sources.iter_mut().zip(&spec.sources).enumerate() {
            let (stream, sent) = sent_readings(source, query.clone(), ledger).await?;
            one.add_sent(&Selection::of(rules, spec, index), &stream, &sent);
        }
        Ok(tally)
    }

    /// The table for `weft agree show`.
    pub(super) fn text(&self) -> String {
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

    fn add(&mut self, step: &Step) {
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
                for reading in measured(chunk, *origin) {
                    source.add(reading, *posted, self.period);
                }
                source.jumps += u64::from(has_jump(answer));
            }
            _ => {}
        }
    }
}

impl SourceTally {
    fn add(&mut self, reading: &Reading, posted: Time, period: Period) {
        let (first, last) = self.rules.trace.timely(posted.as_millis());
        let (time, ms) = (reading.time, reading.time.as_millis());
        let number = self.rules.number(reading.content_type.0, &reading.bytes);
        let causes = [
            (period.start.is_none(), "before the seller said `loaded`"),
            (Some(time) < period.start, "measured before the start"),
            (period.arrival.is_some_and(|arrival| time > arrival), "measured after the arrival"),
            (ms > self.rules.until, "measured after the deadline"),
            (ms > last, "the clock of the sensor is ahead"),
            (ms < first, &format!("posted over 24 hours late, and the terms lack {OFFLINE}")),
            (number.is_none(), "not one number in the unit of the terms"),
            (!self.times.insert(time), "the same time as an earlier reading"),
        ];
        match causes.into_iter().find(|(applies, _)| *applies) {
            Some((_, cause)) => self.ignore(cause),
            None => self.counted += 1,
        }
    }

    /// Adds those readings of the sensor that are in no step.
    fn add_sent(&mut self, selection: &Selection, stream: &str, sent: &[Decoded]) {
        for reading in sent {
            let is_sealed = reading.content_type == ContentType::SEALED_BATCH.0;
            match selection.origin.as_ref().map(|_| selection.field.number(stream, reading)) {
                Some(Err(error)) if !is_sealed => self.ignore(&error.to_string()),
                _ if self.times.contains(&Time::from_millis(reading.time)) => {}
                Some(_) if is_sealed => self.ignore("private: without the field, or not reported"),
                Some(_) => self.ignore("not reported so far; see `weft device report`"),
                None => self.ignore("not reported so far; see `weft agree evidence`"),
            }
        }
    }

    fn ignore(&mut self, cause: &str) {
        *self.ignored.entry(cause.to_owned()).or_default() += 1;
    }
}

fn has_jump(answer: &Answer) -> bool {
    let Answer::Proceed { effects, .. } = answer else { return false };
    effects.iter().any(|one| matches!(one, Effect::Notify { text, .. } if text.starts_with("jump")))
}
