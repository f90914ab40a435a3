//! Findings: the sentences that stand beside the verdict, in the document and in a terminal.
//!
//! Invariant: a report with a warning is not green.

use serde::Serialize;
use weft_formats::foreign;

use crate::{
    Figures, Journal, Period, Report, Settings,
    figures::{Point, SERIES_MAX, Series, total_ms},
    incidents::{Incident, Note},
    journal::FileDigest,
    log::LATE_MS,
    settings::Method,
    stamps,
    text::{counted, duration, grouped},
};

/// A statement that a reader must not miss.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub topic: &'static str,
    pub text: String,
    /// Whether the finding is a reason to object. Otherwise it only qualifies the verdict.
    pub is_warning: bool,
}

/// The colour of a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    /// The limits are kept, and there is no warning.
    Good,
    /// There are no limits, and no warning.
    Plain,
    Warning,
    /// The limits are exceeded, or the evidence is incomplete or questionable.
    Bad,
}

impl Finding {
    pub(crate) const fn warning(topic: &'static str, text: String) -> Self {
        Self { topic, text, is_warning: true }
    }

    pub(crate) const fn remark(topic: &'static str, text: String) -> Self {
        Self { topic, text, is_warning: false }
    }
}

impl Report {
    pub(crate) fn find(&self) -> Vec<Finding> {
        let omissions = self.omissions().into_iter().map(|text| ("Incomplete", Some(text)));
        let Figures { without_number, has_more_series, series, .. } = &self.figures;
        let expects_numbers = self.settings.choices.has_limits() || !series.is_empty();
        let unreadable = (*without_number > 0 && expects_numbers).then(|| {
            format!("{} no number.", counted(*without_number, "reading has", "readings have"))
        });
        let more =
            has_more_series.then(|| format!("Only the first {SERIES_MAX} series are shown."));
        let others = [
            ("Future", self.future()),
            ("Redated", self.redated()),
            ("Excursions", self.excursions()),
            ("Probes", self.mixed_probes()),
            ("Inserted", self.insertions()),
            ("Start", self.start()),
            ("Gaps", self.gaps()),
            ("Unreadable", unreadable),
            ("Not assessed", self.unassessed()),
            ("Sealed", self.sealed()),
            ("Imported", self.import()),
            ("Late count", self.late_count()),
            ("Ownership", self.late_owner()),
            ("Omitted", more),
        ];
        let warnings = omissions.chain(others);
        let mut all = Vec::from_iter(
            warnings.filter_map(|(topic, text)| Some(Finding::warning(topic, text?))),
        );
        all.extend(self.signatures.finding());
        all.extend(self.other_series().map(|text| Finding::remark("Other series", text)));
        all.extend(self.tolerated().map(|text| Finding::remark("Tolerated", text)));
        all.extend(self.journal_summary().map(|text| Finding::remark("Journal", text)));
        all.extend(self.review.is_some().then(|| stamps::finding(self)));
        all
    }

    /// Each incident and each note on the device, as a heading with its sentences.
    pub fn journal_entries(&self) -> Vec<(String, Vec<String>)> {
        let Some(journal) = &self.journal else { return Vec::new() };
        let clock = &self.settings.clock;
        let incidents = journal.incidents.iter().map(|incident| {
            let when = match incident.end {
                Some(to) => clock.period(Period { from: incident.start, to }),
                None => format!("Since {}", clock.time(incident.start)),
            };
            let notes = incident.notes.iter().map(|note| self.note("Acknowledged", note));
            (when, [self.incident(incident)].into_iter().chain(notes).collect())
        });
        let notes = journal.notes.iter();
        let notes = notes.map(|note| ("On the device".to_owned(), vec![self.note("Noted", note)]));
        incidents.chain(notes).collect()
    }

    fn incident(&self, Incident { rule, cause, limit, ending, .. }: &Incident) -> String {
        let mut text = format!("Alarm \"{}\": {cause}", foreign::name(rule));
        if let Some(limit) = limit {
            let series = self.figures.series.first().filter(|_| self.figures.series.len() == 1);
            text += &format!(" {}", self.quantity(series, *limit));
        }
        if let Some(ending) = ending.as_deref().filter(|ending| *ending != "recovered") {
            text += &format!("; ended as \"{}\"", ending.replace('_', " "));
        }
        text + "."
    }

    fn note(&self, verb: &str, Note { recorded, by, text, file }: &Note) -> String {
        let by = match by.as_deref() {
            None => "the site".to_owned(),
            // The journal's name for a command without a login. An auditor has another machine.
            Some("this machine") => "an operator at the site's computer".to_owned(),
            Some(login) => foreign::name(login),
        };
        let time = self.settings.clock.time(*recorded);
        let mut sentence = format!("{verb} by {by}, on the ledger since {time}");
        if let Some(FileDigest { name, sha256 }) = file {
            sentence += &format!(", with the file {} (SHA-256 {sha256})", foreign::name(name));
        }
        match text {
            Some(text) => format!("{sentence}: \"{}\"", text.replace(['\n', '\r'], " ")),
            None => sentence + ".",
        }
    }

    fn journal_summary(&self) -> Option<String> {
        if self.settings.by_partner && self.journal.is_none() && self.stamps.count == 0 {
            let text = "This report omits the incidents, notes and time stamps of the device. Only \
                        the owner's site has them, and the author is another company. Ask the \
                        owner for a report with them.";
            return Some(text.to_owned());
        }
        let Journal { incidents, notes, complete, .. } = self.journal.as_ref()?;
        let explained = incidents.iter().flat_map(|incident| &incident.notes);
        let notes = notes.len() + explained.filter(|note| note.text.is_some()).count();
        let mut text = format!(
            "The site has recorded {} and {} for this period.",
            counted(incidents.len(), "incident", "incidents"),
            counted(notes, "note", "notes")
        );
        if !complete {
            text += " The proof leaves out a part of the journal.";
        }
        (incidents.len() + notes > 0 || !complete).then_some(text)
    }

    fn future(&self) -> Option<String> {
        let review = self.review.as_ref()?;
        Some(format!(
            "{} on the ledger up to {} before the stated time, from {} on. Such readings were \
             not measured at that time.",
            counted(review.ahead.readings, "reading was", "readings were"),
            duration(review.largest_lead_ms),
            self.settings.clock.time(review.ahead.times?.from),
        ))
    }

    fn redated(&self) -> Option<String> {
        let redated = self.review.as_ref()?.redated;
        Some(format!(
            "{} the time of the ledger in place of a far later stated time, from {} on. The \
             device's clock was ahead, or the proof omits a halt of the ledger.",
            counted(redated.readings, "reading has", "readings have"),
            self.settings.clock.time(redated.times?.from),
        ))
    }

    fn other_series(&self) -> Option<String> {
        let others = &self.review.as_ref()?.other_series;
        let example = others.example.as_ref()?;
        let mut text = format!(
            "The selection leaves out {} of the same field in this period, such as {example}.",
            counted(others.values, "value", "values"),
        );
        if others.outside > 0 {
            let outside = counted(others.outside, "of them is", "of them are");
            text += &format!(" {outside} outside the limits.");
        }
        Some(text)
    }

    fn mixed_probes(&self) -> Option<String> {
        let is_reviewed = self.method == Method::Updated && self.review.is_some();
        if !is_reviewed || !self.log.has_undeclared_probes(&self.settings.choices.tags) {
            return None;
        }
        let text = "The readings come from several probes, which differ in their id. This report \
                    does not tell them all apart, so one can hide the faults of another.";
        Some(text.to_owned())
    }

    fn insertions(&self) -> Option<String> {
        let review = self.review.as_ref()?;
        let mut text = format!(
            "{} added between readings that were on the ledger already, from {} on.",
            counted(review.inserted.readings, "value was", "values were"),
            self.settings.clock.time(review.inserted.times?.from),
        );
        if let Some(outside_ms) = review.outside_before_insertions_ms {
            text += &format!(" Without them, {} are outside the limits.", duration(outside_ms));
        }
        Some(text)
    }

    fn start(&self) -> Option<String> {
        let review = self.review.as_ref()?;
        let series = self.figures.series.first()?;
        let clock = &self.settings.clock;
        let began_outside = |held: &Point| {
            let first = series.excursions.first();
            self.settings.choices.excess(held.value).is_some()
                && first.is_some_and(|first| !first.is_tolerated)
        };
        if let Some(held) = series.held.filter(began_outside) {
            return Some(format!(
                "The period began outside the limits. The last reading before it was {}, at {}.",
                self.quantity(Some(series), held.value),
                clock.time(held.time)
            ));
        }
        let unknown = review.unknown_start?;
        Some(format!(
            "The value in the first {} is unknown, because the proof leaves out earlier readings.",
            duration(unknown.length_ms())
        ))
    }

    fn late_count(&self) -> Option<String> {
        let start = self.settings.clock.time(self.evidence.counted_since);
        self.review.as_ref()?.is_counted_late.then(|| {
            format!(
                "The ledger has counted this stream only since {start}. The proof does not rule \
                 out that other readings were recorded before."
            )
        })
    }

    fn late_owner(&self) -> Option<String> {
        let owner = self.owner.as_ref().filter(|owner| !owner.owns_all_readings)?;
        Some(format!(
            "The owner has had this device only since {}. Earlier readings are of another owner \
             or device.",
            self.settings.clock.time(owner.since)
        ))
    }

    fn tolerated(&self) -> Option<String> {
        let series = self.figures.series.first()?;
        let choices = &self.settings.choices;
        let all = Vec::from_iter(series.excursions.iter().filter(|one| one.is_tolerated));
        let worst = all.iter().map(|one| one.peak).reduce(|a, b| choices.worse(a, b))?;
        Some(format!(
            "The author's tolerance of {} excuses {}, {} in all, reaching {}.",
            duration(choices.tolerance_ms?),
            counted(all.len(), "excursion", "excursions"),
            duration(total_ms(all.iter().copied())),
            self.quantity(Some(series), worst)
        ))
    }

    fn omissions(&self) -> Vec<String> {
        if self.complete {
            return Vec::new();
        }
        let Settings { period, clock, .. } = &self.settings;
        let span = self.evidence.span;
        let mut all = Vec::new();
        if self.figures.unopened > 0 {
            let batches = counted(self.figures.unopened, "sealed batch", "sealed batches");
            all.push(format!("The readings in {batches} are erased or withheld."));
        }
        if self.evidence.omits_start(*period) {
            let start = clock.time(span.from);
            all.push(format!("The proof leaves out the entries of the ledger before {start}."));
        }
        if self.evidence.omits_end(*period) {
            let end = clock.time(span.to);
            all.push(format!("The proof leaves out the entries of the ledger from {end} on."));
        }
        all
    }

    fn excursions(&self) -> Option<String> {
        let series = self.figures.series.first()?;
        let all = Vec::from_iter(series.excursions.iter().filter(|one| !one.is_tolerated));
        let longest = all.iter().rev().max_by_key(|one| one.period.length_ms())?;
        let total = duration(total_ms(all.iter().copied()));
        let when = self.settings.clock.period(longest.period);
        let peak = self.quantity(Some(series), longest.peak);
        let mut text = match all.len() {
            1 => format!("{total} outside the limits, from {when}, reaching {peak}."),
            count => format!(
                "{total} outside the limits in {} excursions. The longest lasted from {when}, \
                 reaching {peak}.",
                grouped(count)
            ),
        };
        let Settings { period, clock, choices, .. } = &self.settings;
        let is_worse = |a, b| choices.excess(a) > choices.excess(b);
        let Series { minimum, maximum, .. } = series;
        let worst = if is_worse(minimum.value, maximum.value) { minimum } else { maximum };
        if is_worse(worst.value, longest.peak) {
            let value = self.quantity(Some(series), worst.value);
            text += &format!(" The worst value was {value}, at {}.", clock.time(worst.time));
        }
        if all.last()?.period.to == period.to {
            text += " The last reading of the period was still outside.";
        }
        Some(text)
    }

    fn gaps(&self) -> Option<String> {
        let continuity = &self.figures.continuity;
        let total = duration(continuity.gaps.iter().map(|gap| gap.length_ms()).sum());
        let when = self.settings.clock.period(continuity.longest_gap);
        let missing = match self.figures.least_continuous() {
            Some(series) if self.figures.series.len() > 1 || self.figures.without_number > 0 => {
                format!("a value of {}", self.series_name(series))
            }
            _ => "a reading".to_owned(),
        };
        match continuity.gaps.len() {
            0 => None,
            1 => Some(format!("{total} without {missing}, from {when}.")),
            count => Some(format!(
                "{total} without {missing} in {} gaps. The longest lasted from {when}.",
                grouped(count)
            )),
        }
    }

    /// A long start without a reading, which the permitted gap would hide.
    fn unassessed(&self) -> Option<String> {
        let series = self.figures.series.first()?;
        let first = series.points.first()?;
        let max_gap_ms = self.figures.continuity.max_gap_ms;
        let lead_ms = first.time - self.settings.period.from;
        let is_hidden = lead_ms > LATE_MS && lead_ms <= max_gap_ms;
        let is_bridged = series.held.is_some_and(|held| first.time - held.time <= max_gap_ms);
        (is_hidden && !is_bridged && self.settings.choices.has_limits())
            .then(|| format!("The first {} of the period have no reading.", duration(lead_ms)))
    }

    fn sealed(&self) -> Option<String> {
        let count = self.figures.unopened_later;
        let batches = counted(count, "batch", "batches");
        (count > 0).then(|| {
            format!(
                "The proof does not open {batches} of later times, which can have older readings."
            )
        })
    }

    fn import(&self) -> Option<String> {
        let Figures { late, readings, .. } = self.figures;
        let clock = &self.settings.clock;
        let mut text = format!(
            "{} of {} reached the ledger over {} late, by {}, and could be changed until then.",
            grouped(late.readings),
            counted(readings, "reading", "readings"),
            duration(LATE_MS),
            clock.time(late.times?.to - 1),
        );
        // A new count and an import could replace the readings of an ended count. Format 2 has a
        // finding of its own for that.
        if self.review.is_none() && self.evidence.span.from > self.settings.period.from {
            text += " The proof does not rule out an earlier version of them.";
        }
        Some(text)
    }
}
