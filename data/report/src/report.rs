//! Report: the figures of a verified proof under the settings, and the sentences that state them.
//!
//! The document and the command line show the same sentences.

use serde::Serialize;

use crate::{
    Choices, Evidence, Figures, ReportError, Settings,
    figures::{SERIES_MAX, Series, unit_symbol},
    log::{LATE_MS, Log, Row},
    text::{Clock, counted, duration, grouped, number},
};

/// A verified proof with its figures.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The result in a few words.
    pub verdict: String,
    /// Whether the proof opens each entry that can belong to the period, up to its cut-off.
    pub complete: bool,
    /// The digest of the attachments. A bare range proof has none.
    pub id: Option<String>,
    #[serde(flatten)]
    pub evidence: Evidence,
    pub settings: Settings,
    pub figures: Figures,
    #[serde(skip)]
    log: Log,
}

/// A statement that a reader must not miss.
pub struct Finding {
    pub topic: &'static str,
    pub text: String,
}

impl Report {
    pub(crate) fn new(
        evidence: Evidence,
        mut log: Log,
        settings: Settings,
    ) -> Result<Self, ReportError> {
        log.rules = settings.check()?;
        let period = settings.period;
        let figures = Figures::new(&log, period, &settings.choices);
        check_series(&figures.series, &settings.choices)?;
        let complete =
            figures.unopened == 0 && !evidence.omits_start(period) && !evidence.omits_end(period);
        let mut verdict = verdict(&figures, &settings.choices);
        if !complete {
            verdict = format!("Incomplete evidence. {verdict}");
        }
        Ok(Self { verdict, complete, id: None, evidence, settings, figures, log })
    }

    /// The report of a bare range proof: all its readings, without limits. The proof claims a span
    /// of ledger time, so no entry outside of that span is missing.
    pub fn of_range(evidence: Evidence, log: Log) -> Self {
        let figures = Figures::of_whole(&log);
        let settings = Settings::new(figures.period, Clock::default(), Choices::default());
        let verdict = verdict(&figures, &settings.choices);
        let complete = figures.unopened == 0;
        Self { verdict, complete, id: None, evidence, settings, figures, log }
    }

    /// The selected readings of the period, in ledger order.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let selector = self.settings.choices.selector();
        self.log.rows().filter(move |Row { decoded, .. }| {
            self.settings.period.contains(decoded.time) && selector.matches(decoded)
        })
    }

    /// A value of `series` with its unit.
    pub fn quantity(&self, series: Option<&Series>, value: f64) -> String {
        let stated = series.and_then(|series| series.unit.as_deref());
        match stated.or(self.settings.choices.unit.as_deref().map(unit_symbol)) {
            Some(unit) => format!("{} {unit}", number(value)),
            None => number(value),
        }
    }

    /// The limits, such as `at most -15 °C`.
    pub fn limits(&self) -> String {
        let shown = |limit| self.quantity(self.figures.series.first(), limit);
        let Choices { min, max, .. } = self.settings.choices;
        match (min.map(shown), max.map(shown)) {
            (Some(min), Some(max)) => format!("{min} to {max}"),
            (Some(min), None) => format!("at least {min}"),
            (None, Some(max)) => format!("at most {max}"),
            (None, None) => "none stated".to_owned(),
        }
    }

    /// The end of the proof, in ledger time.
    pub fn cut_off(&self) -> String {
        let time = self.settings.clock.time(self.evidence.span.to);
        if self.evidence.later == 0 { time } else { format!("{time}; later entries are left out") }
    }

    /// The findings, the gravest first.
    pub fn findings(&self) -> Vec<Finding> {
        let omissions = self.omissions().into_iter().map(|text| ("Incomplete", Some(text)));
        let Figures { without_number, has_more_series, series, .. } = &self.figures;
        let expects_numbers = self.settings.choices.has_limits() || !series.is_empty();
        let unreadable = (*without_number > 0 && expects_numbers).then(|| {
            format!("{} no number.", counted(*without_number, "reading has", "readings have"))
        });
        let more =
            has_more_series.then(|| format!("Only the first {SERIES_MAX} series are shown."));
        let others = [
            ("Excursions", self.excursions()),
            ("Gaps", self.gaps()),
            ("Unreadable", unreadable),
            ("Not assessed", self.unassessed()),
            ("Sealed", self.sealed()),
            ("Imported", self.import()),
            ("Omitted", more),
        ];
        let all = omissions.chain(others);
        all.filter_map(|(topic, text)| Some(Finding { topic, text: text? })).collect()
    }

    /// The part of the ledger that the proof has, and the entries that it leaves out.
    pub fn coverage(&self) -> String {
        let Evidence { span, later, earlier_until, commit_time, .. } = self.evidence;
        let clock = &self.settings.clock;
        let mut text = format!(
            "Each entry that this stream added to the ledger from {} to the cut-off at {}. The \
             readings of this report come from these entries, and can be older than them.",
            clock.time(span.from),
            clock.time(span.to)
        );
        if earlier_until.is_none() && span.from > self.settings.period.from {
            text += " The proof says nothing about entries before that start.";
        }
        if later > 0 {
            text += &format!(
                " By {}, the ledger had {}, which can contain late readings of the period.",
                clock.time(commit_time),
                counted(
                    usize::try_from(later).unwrap_or(usize::MAX),
                    "later entry",
                    "later entries"
                )
            );
        }
        text
    }

    /// The signers, and the trust that they need.
    pub fn certifiers(&self) -> String {
        let Evidence { network, validators, is_test_network, .. } = &self.evidence;
        let kind = if *is_test_network { "test network" } else { "network" };
        match validators.len() {
            1 => format!(
                "The only validator of the {kind} \"{network}\". Its operator alone can rewrite \
                 the past of this ledger."
            ),
            count => format!(
                "The {count} validators of the {kind} \"{network}\". An operator who controls more \
                 than two thirds of their votes can rewrite the past of this ledger."
            ),
        }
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
        let longest = series.excursions.iter().rev().max_by_key(|one| one.period.length_ms())?;
        let total = duration(series.outside_ms);
        let when = self.settings.clock.period(longest.period);
        let peak = self.quantity(Some(series), longest.peak);
        let mut text = match series.excursions.len() {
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
        if series.excursions.last()?.period.to == period.to {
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
                format!("a value of {}", series.name())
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
        let first = self.figures.series.first()?.points.first()?;
        let lead_ms = first.time - self.settings.period.from;
        let is_hidden = lead_ms > LATE_MS && lead_ms <= self.figures.continuity.max_gap_ms;
        (is_hidden && self.settings.choices.has_limits())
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
        // A new count and an import could replace the readings of an ended count.
        if self.evidence.span.from > self.settings.period.from {
            text += " The proof does not rule out an earlier version of them.";
        }
        Some(text)
    }
}

fn check_series(all: &[Series], choices: &Choices) -> Result<(), ReportError> {
    if all.len() > 1 && (choices.has_limits() || choices.unit.is_some()) {
        let names = Vec::from_iter(all.iter().map(Series::name));
        return Err(ReportError::SeveralSeries(names.join(", ")));
    }
    let stated = all.first().and_then(|series| series.unit.as_deref());
    match stated.zip(choices.unit.as_deref().map(unit_symbol)) {
        Some((stated, chosen)) if stated != chosen => Err(ReportError::Setting(format!(
            "the readings are in {stated}, not in {chosen}; state the limits in {stated}"
        ))),
        _ => Ok(()),
    }
}

fn verdict(figures: &Figures, choices: &Choices) -> String {
    let Figures { series, continuity, .. } = figures;
    // With few readings, the permitted gap is long. So the verdict never says "no gaps" alone.
    let gaps = if continuity.gaps.is_empty() {
        format!("no gap over {}", duration(continuity.max_gap_ms))
    } else {
        "gaps".to_owned()
    };
    let record = match figures.late.readings {
        0 => "record",
        late if late < figures.readings => "partly imported record",
        _ => "imported record",
    };
    let values = match series.first() {
        _ if figures.readings == 0 => return "No readings to show".to_owned(),
        _ if !choices.has_limits() => return format!("The {record} has {gaps}"),
        None => "No numbers to compare with the limits",
        Some(series) if !series.excursions.is_empty() => "Limits exceeded",
        Some(_) if figures.without_number > 0 => "Readable values within the limits",
        Some(_) => "Readings within the limits",
    };
    format!("{values}; the {record} has {gaps}")
}
