//! Report: the figures of a verified proof under the settings, with their verdict.
//!
//! The document and the command line show the same sentences.

use serde::Serialize;
use weft_formats::{foreign, series::Selector};

use crate::{
    Choices, Evidence, Figures, Finding, Format, Journal, Owner, ReportError, Review, Settings,
    Signatures, Stamps, Tone,
    figures::{Series, others_of, unit_symbol},
    log::{Log, Row},
    review::OtherSeries,
    settings::Method,
    stamp_list::StampList,
    text::{Clock, counted, duration, number},
};

/// A verified proof with its figures.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The result in a few words.
    pub verdict: String,
    pub tone: Tone,
    findings: Vec<Finding>,
    /// Whether the proof opens each entry that can belong to the period, up to its cut-off.
    pub complete: bool,
    /// The digest of the attachments, and the format of their file. A bare range proof has neither.
    pub id: Option<String>,
    pub format: Option<Format>,
    #[serde(flatten)]
    pub evidence: Evidence,
    pub owner: Option<Owner>,
    pub journal: Option<Journal>,
    pub stamps: Stamps,
    pub signatures: Signatures,
    pub settings: Settings,
    pub figures: Figures,
    /// `None` for a bare range proof, and for the page of format 1.
    pub review: Option<Review>,
    #[serde(skip)]
    pub(crate) log: Log,
    #[serde(skip)]
    pub(crate) method: Method,
}

/// The verified attachments of format 2 besides the proof.
#[derive(Default)]
pub(crate) struct Annexes {
    pub(crate) owner: Option<Owner>,
    pub(crate) journal: Option<Journal>,
    pub(crate) stamps: StampList,
    pub(crate) signatures: Signatures,
}

impl Report {
    /// The report before its [review](Self::reviewed), as a page of format 1 shows it.
    pub(crate) fn new(
        evidence: Evidence,
        log: Log,
        settings: Settings,
    ) -> Result<Self, ReportError> {
        Self::by(settings.method(), evidence, log, settings)
    }

    fn by(
        method: Method,
        evidence: Evidence,
        mut log: Log,
        settings: Settings,
    ) -> Result<Self, ReportError> {
        log.rules = settings.check()?;
        log.declares_probes = false;
        if method == Method::Latest {
            log.declares_probes = log.has_undeclared_probes(&settings.choices.tags);
        }
        let period = settings.period;
        let figures = Figures::by(method, &log, period, &settings.choices);
        check_series(&figures.series, &settings.choices)?;
        let is_covered = !evidence.omits_start(period) && !evidence.omits_end(period);
        let mut report = Self { method, ..Self::of_figures(evidence, log, settings, figures) };
        report.complete &= is_covered;
        Ok(report.assessed())
    }

    /// The report of a bare range proof: all its readings, without limits. The proof claims a span
    /// of ledger time, so no entry outside of that span is missing.
    pub fn of_range(evidence: Evidence, log: Log, signatures: Signatures) -> Self {
        let figures = Figures::of_whole(&log);
        let settings = Settings::new(figures.period, Clock::default(), Choices::default());
        let report = Self::of_figures(evidence, log, settings, figures);
        let report = Self { signatures, ..report }.assessed();
        Self { verdict: report.result(), ..report }
    }

    /// Adds the rules and the attachments of format 2.
    pub(crate) fn reviewed(mut self, annexes: Annexes) -> Self {
        let Annexes { owner, journal, stamps, signatures } = annexes;
        let choices = &self.settings.choices;
        let review = Review::new(&mut self.figures, &self.log, &self.evidence, choices);
        let stamps = Stamps::new(stamps, &self, review.assessed_until);
        Self { review: Some(review), owner, journal, stamps, signatures, ..self }.assessed()
    }

    /// Applies the latest findings to an earlier page, which a forger can still write.
    pub(crate) fn updated(self) -> Result<Self, ReportError> {
        if self.method != Method::Early {
            return Ok(self);
        }
        let settings = self.settings.clone();
        self.reassessed(settings, Method::Updated)
    }

    /// The reviewed report of the same attachments.
    pub(crate) fn reassessed(
        self,
        settings: Settings,
        method: Method,
    ) -> Result<Self, ReportError> {
        let Self { id, format, evidence, owner, journal, stamps, signatures, log, .. } = self;
        let report = Self { id, format, ..Self::by(method, evidence, log, settings)? };
        Ok(report.reviewed(Annexes { owner, journal, stamps: stamps.list, signatures }))
    }

    /// The report for a reader who must learn nothing of the other sensors in its stream.
    pub(crate) fn without_proof(mut self) -> Self {
        if let Some(review) = &mut self.review {
            review.other_series = OtherSeries::default();
        }
        let mut report = Self { id: None, format: None, ..self }.assessed();
        let text = "This file cannot be verified. Its proof stays with the author, because it \
                    also has the readings of other sensors.";
        report.findings.insert(0, Finding::remark("No proof", text.to_owned()));
        report
    }

    /// Whether the page of the file follows earlier rules than these findings.
    pub fn has_earlier_page(&self) -> bool {
        self.method == Method::Updated
    }

    /// All entries of the proof.
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// The findings, the gravest first.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// Whether an excursion exceeds the tolerance.
    pub fn exceeds_limits(&self) -> bool {
        let mut excursions = self.figures.series.iter().flat_map(|series| &series.excursions);
        excursions.any(|excursion| !excursion.is_tolerated)
    }

    /// Whether the proof shows that readings were posted in advance, or to shorten an excursion.
    pub fn is_questionable(&self) -> bool {
        self.review.as_ref().is_some_and(Review::is_questionable) || self.stamps.early_readings > 0
    }

    /// The selected readings of the period, in ledger order.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let selector = self.settings.choices.selector();
        self.log.rows().filter(move |Row { decoded, .. }| {
            self.settings.period.contains(decoded.time) && selector.matches(decoded)
        })
    }

    /// The name of a series that `selector` selects and that has a number in the period, but no
    /// figures in this report.
    pub fn omitted_series(&self, selector: &Selector) -> Option<String> {
        let rows = self.log.rows().filter(|row| self.settings.period.contains(row.decoded.time));
        let mut others = rows.flat_map(|row| others_of(&row.decoded, &self.figures.series));
        let other =
            others.find(|it| selector.matches_field(&it.field) && selector.matches_tags(&it.tags));
        other.as_ref().map(Series::name)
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
        let Choices { min, max, tolerance_ms, .. } = self.settings.choices;
        let limits = match (min.map(shown), max.map(shown)) {
            (Some(min), Some(max)) => format!("{min} to {max}"),
            (Some(min), None) => format!("at least {min}"),
            (None, Some(max)) => format!("at most {max}"),
            (None, None) => "none stated".to_owned(),
        };
        match tolerance_ms {
            Some(ms) => format!("{limits}, with a tolerance of {}", duration(ms)),
            None => limits,
        }
    }

    /// The end of the proof, in ledger time.
    pub fn cut_off(&self) -> String {
        let time = self.settings.clock.time(self.evidence.span.to);
        if self.evidence.later == 0 { time } else { format!("{time}; later entries are left out") }
    }

    /// The stream, with its invisible characters shown.
    pub fn stream_name(&self) -> String {
        foreign::name(&self.evidence.stream)
    }

    /// The only series as its readings name it, and the author's statements about it.
    pub fn value(&self) -> Option<String> {
        let [series] = self.figures.series.as_slice() else { return None };
        let choices = &self.settings.choices;
        let name = choices.value_name.as_deref().map(foreign::name);
        let unit = choices.unit.as_deref().filter(|_| series.unit.is_none());
        let unit = unit.map(|unit| foreign::name(unit_symbol(unit)));
        let stated = match (name, unit) {
            (Some(name), Some(unit)) => format!("\"{name}\" in {unit}"),
            (Some(name), None) => format!("\"{name}\""),
            (None, Some(unit)) => format!("in {unit}"),
            (None, None) => return Some(series.name()),
        };
        Some(format!("{}; {stated} according to the author", series.name()))
    }

    /// The proved address of the device's owner, and the author's name for that company.
    pub fn ownership(&self) -> String {
        let address = self.owner.as_ref().map_or("not proved", |owner| &owner.address);
        match self.settings.choices.company.as_deref().map(foreign::name) {
            Some(name) => format!("{address}; \"{name}\" according to the author"),
            None => address.to_owned(),
        }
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

    pub(crate) fn series_name(&self, series: &Series) -> String {
        if self.review.is_some() { series.name() } else { series.raw_name() }
    }

    fn of_figures(evidence: Evidence, log: Log, settings: Settings, figures: Figures) -> Self {
        Self {
            verdict: String::new(),
            tone: Tone::Plain,
            findings: Vec::new(),
            complete: figures.unopened == 0,
            id: None,
            format: None,
            evidence,
            owner: None,
            journal: None,
            stamps: Stamps::default(),
            signatures: Signatures::default(),
            settings,
            figures,
            review: None,
            log,
            method: Method::Latest,
        }
    }

    fn assessed(self) -> Self {
        let doubt = match (self.complete, self.is_questionable()) {
            (true, false) => "",
            (true, true) => "Questionable evidence. ",
            (false, false) => "Incomplete evidence. ",
            (false, true) => "Incomplete and questionable evidence. ",
        };
        let findings = self.find();
        let tone = if !doubt.is_empty() || self.exceeds_limits() {
            Tone::Bad
        } else if findings.iter().any(|finding| finding.is_warning) {
            Tone::Warning
        } else if self.settings.choices.has_limits() && !self.figures.series.is_empty() {
            Tone::Good
        } else {
            Tone::Plain
        };
        Self { verdict: format!("{doubt}{}", self.result()), tone, findings, ..self }
    }

    /// The verdict on the values and on the gaps.
    fn result(&self) -> String {
        let Self { figures, settings: Settings { choices, .. }, .. } = self;
        let Figures { series, continuity, .. } = figures;
        // The permitted gap can be long. So the verdict never says "no gaps" alone.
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
        let tolerance = choices.tolerance_ms.map(|ms| format!("the tolerance of {}", duration(ms)));
        let values = match (series.first(), tolerance) {
            _ if figures.readings == 0 => return "No readings to show".to_owned(),
            _ if !choices.has_limits() => return format!("The {record} has {gaps}"),
            (None, _) => "No numbers to compare with the limits".to_owned(),
            (_, Some(tolerance)) if self.exceeds_limits() => {
                format!("Limits exceeded beyond {tolerance}")
            }
            (_, None) if self.exceeds_limits() => "Limits exceeded".to_owned(),
            (Some(series), Some(tolerance)) if !series.excursions.is_empty() => {
                format!("Excursions only within {tolerance}")
            }
            _ if figures.without_number > 0 => "Readable values within the limits".to_owned(),
            _ => "Readings within the limits".to_owned(),
        };
        format!("{values}; the {record} has {gaps}")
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
