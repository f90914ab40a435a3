//! Making of a report: finds the part of the ledger that has the readings of a period.
//!
//! A reading can reach the ledger at any time after its measurement. So the search runs up to the
//! newest certified state, and the proof then ends after the last entry of the period.
//!
//! Invariant: the file has the plaintext of a sealed batch only if that batch concerns the period,
//! the time before it that the limits need, or the time by which a stamp moves the cut-off.

use std::time::Duration;

use tokio::task::spawn_blocking;
use weft_api::{
    StreamCount, codes,
    content::{CLOCK_AHEAD_MAX, foreign},
    machine_time,
    time_text::{TimeZone, parse_past},
};
use weft_core::{
    codec::Encode as _, count::RangeProof, epoch::Trust, keys::HostVerifier, time::Time,
};
use weft_report::{
    Evidence, Figures, Period, Report, ReportError, ReportOptions, Settings,
    file::{Draft, PROOF_BYTES_MAX},
    log::{HALT_LEAD_MS, LATE_MS, Log},
    text::{Clock, counted},
};
use weft_site_api::reports::{ReportContext, ReportSubject};
use weft_text::{
    argument::{CUT_OFF, FIELD, SHARE, SINCE, TAG, UNTIL},
    format::{date, quote},
};

use super::{
    download::RangeParts,
    manage::list,
    report_parts::{first_needed, prove_journal, prove_manufacturers, prove_owner},
    stamps::{self, OfferedStamps, StampSource},
    verified::verify,
};
use crate::{Error, ErrorKind, Notes, query::Query};

/// A report with its file.
pub struct ReportFile {
    pub report: Report,
    pub html: String,
    /// The epoch of the committee that a verifier must trust.
    pub epoch: u32,
    /// The facts that the author must know before handing the file over.
    pub notes: Vec<String>,
}

/// A report with its proof, which awaits the statements of the author's site.
pub struct PendingReport {
    pub subject: ReportSubject,
    /// Whether the readings of the only series state their unit.
    states_unit: bool,
    draft: Draft,
    settings: Settings,
    bounds: Bounds,
    query: Query,
    patience: Duration,
    verifier: &'static [u8],
    trust: Trust,
    remarks: Vec<String>,
}

/// The search for the entries of a period.
#[derive(Clone, Copy)]
struct Search<'a> {
    query: &'a Query,
    trust: &'a Trust,
    issuer: &'a str,
    period: Period,
    /// The period with the earlier time that its first value and its tolerance need.
    needed: Period,
    /// The end of the period with the later time that its tolerance needs.
    assessed_until: u64,
    /// The ledger time from which each batch keeps its chunk.
    opened_since: u64,
    cut_off: Option<u64>,
    patience: Duration,
    notes: Notes,
}

/// The result of a search through a span of one count.
#[derive(Default)]
struct Scan {
    count: Option<StreamCount>,
    span: Period,
    /// The first parts, until their size exceeds [`PROOF_BYTES_MAX`].
    parts: Vec<RangeProof>,
    /// Number of the entries that concern the period.
    matches: usize,
    /// The ledger times of the last needed entry, and of the last one of all.
    last_match: u64,
    last_entry: u64,
    /// The ledger time of the last entry with a reading on which the verdict can rest.
    last_reading: u64,
    /// The ledger time of the first batch after the period whose chunk is left out.
    first_withheld: Option<u64>,
    /// The start of a halt during which the span begins.
    halted_since: Option<u64>,
}

/// The requested period. A missing bound follows from the readings.
struct Bounds {
    since: Option<u64>,
    until: Option<u64>,
    zone: TimeZone,
}

pub(crate) async fn begin(
    query: &Query,
    trust: Trust,
    options: ReportOptions,
    stamps: Option<&dyn StampSource>,
    notes: Notes,
) -> Result<PendingReport, Error> {
    options.choices.check().map_err(refusal)?;
    let now = machine_time().as_millis();
    let since = query.selection.since.map(Time::as_millis);
    if let Some(since) = since.filter(|since| *since >= now) {
        let cause = format!("the period begins in the future, at {}", date(since));
        return Err(Error::usage(cause).next(format!("set an earlier {SINCE}")));
    }
    let mut remarks = Vec::new();
    let mut until = query.selection.until.map(Time::as_millis);
    if until.is_some_and(|until| until > now) {
        until = None;
        remarks.push("note: the period is not over, so the report ends now".to_owned());
    }
    let cut_off =
        options.cut_off.as_ref().map(|text| parse_past(text, machine_time(), &query.zone));
    let cut_off = cut_off.transpose().map_err(|error| Error::usage(error).during(CUT_OFF))?;
    let cut_off = cut_off.map(Time::as_millis);
    let issuer = &query.only_issuer(notes).await?;
    let period = Period { from: since.unwrap_or(0), to: until.unwrap_or(u64::MAX) };
    let needed =
        Period { from: first_needed(query, &options.choices, period.from).await, ..period };
    let patience = options.patience;
    // First, because the handovers of the range proof must also lead to this proof.
    let owner = prove_owner(query, issuer, &trust, patience).await.unwrap_or_else(|error| {
        remarks.push(format!("warning: the report does not prove the owner: {}", error.cause()));
        None
    });
    let assessed_until = period.to.saturating_add(options.choices.margin_ms());
    let search = Search {
        query,
        trust: &trust,
        issuer,
        period,
        needed,
        assessed_until,
        opened_since: u64::MAX,
        cut_off,
        patience,
        notes,
    };
    let scan = search.scan_counts(&mut remarks).await?;
    let stamps = match stamps.zip(scan.count.as_ref()) {
        Some((source, count)) => {
            OfferedStamps::fetch(source, count, search.stamped_moments(), scan.last_reading).await?
        }
        None => OfferedStamps::default(),
    };
    let proof = match search.anchored_proof(&scan, &stamps).await? {
        Some(proof) => proof,
        None => search.cut(scan, &stamps).await?,
    };

    let bounds = Bounds { since, until, zone: query.zone.clone() };
    let query = query.clone();
    let drafting =
        spawn_blocking(move || PendingReport::new(proof, &stamps, query, trust, bounds, options));
    let mut pending = drafting.await.map_err(Error::failed)??;
    match prove_manufacturers(&pending.query, &pending.draft.log, &pending.trust, patience).await {
        Ok(proofs) => pending.draft.sensors = proofs,
        Err(error) => {
            let cause = error.cause();
            remarks.push(format!("warning: the report shows no manufacturer: {cause}"));
        }
    }
    pending.remarks = remarks;
    if let Some(owner) = owner {
        pending.subject.owner = Some(owner.address);
        pending.draft.owner = owner.bytes;
    }
    Ok(pending)
}

impl Search<'_> {
    /// A proof is of one count. Selects the count with the most entries of the period.
    async fn scan_counts(&self, remarks: &mut Vec<String>) -> Result<Scan, Error> {
        let stream = self.query.stream.as_str();
        let counts = list(&self.query.selector.node, self.issuer, Some(stream)).await?;
        let is_relevant = |count: &&StreamCount| {
            self.end(count).is_none_or(|end| end > self.period.from.max(count.provable_since))
        };
        let mut best: Option<Scan> = None;
        for count in counts.iter().filter(is_relevant) {
            let scan = Scan { count: Some(count.clone()), ..self.scan_count(count).await? };
            let is_better = best.as_ref().is_none_or(|best| scan.matches > best.matches);
            let omitted = if is_better { best.replace(scan) } else { Some(scan) };
            if let Some(Scan { span, matches: 1.., .. }) = omitted {
                remarks.push(format!(
                    "warning: the report omits the readings of another count of this stream, from \
                     {} until {}; make a report for each count",
                    date(span.from),
                    date(span.to)
                ));
            }
        }
        best.ok_or_else(|| {
            let cause = format!("{stream} is not counted in this period, so no proof is complete");
            Error::new(ErrorKind::NotFound, cause).with_code(codes::NOT_COUNTED).next(format!(
                "`weft count start {}` makes later readings and imports provable",
                quote(stream)
            ))
        })
    }

    /// The moments that need a stamp. A cut-off within the period ends them.
    fn stamped_moments(&self) -> Period {
        let to = match self.cut_off {
            Some(cut_off) if cut_off < self.period.to => cut_off,
            cut_off => self.assessed_until.max(cut_off.unwrap_or(0)),
        };
        Period { to, ..self.period }
    }

    fn end(&self, count: &StreamCount) -> Option<u64> {
        count.end.into_iter().chain(self.cut_off).min()
    }

    async fn scan_count(&self, count: &StreamCount) -> Result<Scan, Error> {
        let end = self.period.to.min(machine_time().as_millis());
        if self.end(count).is_none() && end > count.provable_since {
            // Awaits a state that covers the period. Without one, the report shows its earlier end.
            let _ = self.scan(end - 1, Some(end)).await;
        }
        let start = self.needed.from.saturating_sub(CLOCK_AHEAD_MAX.as_millis());
        self.scan_from(start, count).await
    }

    async fn scan_from(&self, start: u64, count: &StreamCount) -> Result<Scan, Error> {
        let scan = self.scan(start.max(count.provable_since), self.end(count)).await?;
        // The readings of a halt have the ledger time of its start.
        match scan.halted_since.map(|time| time.max(count.provable_since)) {
            Some(earlier) if earlier < scan.span.from => self.scan(earlier, self.end(count)).await,
            _ => Ok(scan),
        }
    }

    async fn scan(&self, since: u64, until: Option<u64>) -> Result<Scan, Error> {
        let Self { query, trust, issuer, patience, notes, .. } = *self;
        let rest = Some((Some(Time::from_millis(since)), until.map(Time::from_millis)));
        let mut parts = RangeParts { query, trust, issuer, rest, patience, notes };
        let mut scan = Scan::default();
        let mut kept_bytes = 0;
        while let Some((mut part, _)) = parts.next().await? {
            let log = Log::new(&verify(&part, trust)?);
            scan.span = Period { from: since, to: log.span.to };
            let mut halts =
                log.halts.iter().map(|halt| halt.from.as_millis().saturating_sub(HALT_LEAD_MS));
            scan.halted_since = scan.halted_since.or(halts.find(|start| *start < since));
            for entry in part.readings_mut() {
                scan.last_entry = entry.committed.as_millis();
                let is_of_period = log.concerns(entry, self.period);
                scan.matches += usize::from(is_of_period);
                let assessed = Period { to: self.assessed_until, ..self.needed };
                if log.has_reading_before(entry, assessed.to) && log.concerns(entry, assessed) {
                    scan.last_reading = scan.last_entry;
                }
                if is_of_period || log.concerns(entry, self.needed) {
                    scan.last_match = scan.last_entry;
                } else if scan.last_entry < self.opened_since {
                    let is_later = !log.has_reading_before(entry, self.period.to);
                    if entry.chunk.take().is_some() && is_later {
                        scan.first_withheld.get_or_insert(scan.last_entry);
                    }
                }
            }
            if kept_bytes <= PROOF_BYTES_MAX {
                kept_bytes += part.to_bytes().len();
                scan.parts.push(part);
            } else if scan.last_match >= log.span.from {
                return Err(too_large());
            }
        }
        Ok(scan)
    }

    /// A proof that begins earlier than `scan`, if the stamps need one and it is not too large. The
    /// batches that it adds stay sealed.
    async fn anchored_proof(
        &self,
        scan: &Scan,
        stamps: &OfferedStamps,
    ) -> Result<Option<Vec<u8>>, Error> {
        let Some((count, part)) = scan.count.as_ref().zip(scan.parts.first()) else {
            return Ok(None);
        };
        let (Evidence { before, counted_since, .. }, _) =
            Evidence::verify(&part.to_bytes(), self.trust, &HostVerifier).map_err(refusal)?;
        let start = stamps.earlier_start(self.period.from, before.count(), counted_since);
        let Some(start) = start.filter(|start| *start < scan.span.from) else { return Ok(None) };
        let proof = Box::pin(async {
            let scan = Scan { count: Some(count.clone()), ..self.scan_from(start, count).await? };
            self.cut(scan, stamps).await
        });
        match proof.await {
            Err(error) if error.kind() == ErrorKind::Usage => Ok(None),
            proof => proof.map(Some),
        }
    }

    /// The proof without the entries that follow the period, its last reading and their stamps.
    async fn cut(&self, scan: Scan, stamps: &OfferedStamps) -> Result<Vec<u8>, Error> {
        let earliest = match self.cut_off {
            Some(_) => scan.span.to,
            None => {
                self.period.to.saturating_add(LATE_MS).max(scan.last_match.max(scan.span.from) + 1)
            }
        };
        let count_end = scan.count.as_ref().and_then(|count| count.end);
        let stamped = stamps.cut_off(earliest).min(count_end.unwrap_or(u64::MAX));
        let is_whole = self.cut_off.is_none() && scan.last_entry < stamped;
        let cut_off = if is_whole { scan.span.to } else { stamped };
        // A sealed batch is a warning, which a late stamp must not cause. After a first such
        // batch, more plaintext is of no use.
        let opens_rest = scan.first_withheld.is_none_or(|time| time >= earliest);
        let rest = Self { opened_since: if opens_rest { earliest } else { u64::MAX }, ..*self };
        let first_reopened = scan.first_withheld.filter(|_| opens_rest);
        let end_of = |part: &RangeProof| part.claimed_span().1.as_millis();
        let mut parts = scan.parts;
        parts.retain(|part| end_of(part) <= cut_off.min(first_reopened.unwrap_or(u64::MAX)));
        let reached = parts.last().map_or(scan.span.from, end_of);
        if reached < cut_off {
            parts.extend(rest.scan(reached, Some(cut_off)).await?.parts);
        }
        let mut parts = parts.into_iter();
        let mut whole = parts.next().expect("a span has a first part");
        parts.for_each(|part| whole.append(part));
        let bytes = whole.to_bytes();
        if bytes.len() > PROOF_BYTES_MAX || end_of(&whole) < cut_off {
            return Err(too_large());
        }
        Ok(bytes)
    }
}

impl PendingReport {
    fn new(
        proof: Vec<u8>,
        stamps: &OfferedStamps,
        query: Query,
        trust: Trust,
        bounds: Bounds,
        options: ReportOptions,
    ) -> Result<Self, Error> {
        let proof_bytes = proof.len();
        let mut draft = Draft::new(proof, &trust, &HostVerifier).map_err(refusal)?;
        let whole = draft.log.whole_period();
        let span = draft.log.span;
        // A period with only a start lasts until now, also after an import.
        let end = if bounds.since.is_some() { span.to } else { whole.to.min(span.to) };
        let to = bounds.until.unwrap_or(end);
        let period = Period { from: bounds.since.unwrap_or(whole.from).min(to), to };
        let assessed = Period { to: to.saturating_add(options.choices.margin_ms()), ..period };
        draft.stamps = stamps.attachment(&draft, assessed)?;
        if proof_bytes + draft.stamps.len() > PROOF_BYTES_MAX {
            return Err(too_large());
        }
        let shown = Period { from: period.from, to: to.max(span.to) };
        let settings = Settings::new(period, Clock::of(&bounds.zone, shown), options.choices);

        draft.log.declares_probes = draft.log.has_undeclared_probes(&settings.choices.tags);
        let mut subject =
            ReportSubject { stream: draft.evidence.stream.clone(), ..ReportSubject::default() };
        let mut states_unit = false;
        if let [series] = Figures::new(&draft.log, period, &settings.choices).series.as_slice() {
            subject.field = Some(series.field.clone());
            subject.tags = series.tags.clone();
            states_unit = series.unit.is_some();
        }
        Ok(Self {
            subject,
            states_unit,
            draft,
            settings,
            bounds,
            query,
            patience: options.patience,
            verifier: options.verifier,
            trust,
            remarks: Vec::new(),
        })
    }

    /// The choices of the author take precedence over `context`.
    pub async fn write(mut self, context: ReportContext) -> Result<ReportFile, Error> {
        let mut named = self.settings.choices.clone();
        named.company = named.company.or(context.company);
        named.value_name = named.value_name.or(context.value_name);
        if !self.states_unit {
            named.unit = named.unit.or(context.unit);
        }
        match named.check() {
            Ok(()) => self.settings.choices = named,
            Err(error) => self.remarks.push(format!("note: the site's names are omitted: {error}")),
        }
        self.settings.by_partner = context.by_partner;
        if let Some(journal) = context.journal {
            let period = self.settings.period;
            match prove_journal(&self.query, journal, period, &self.trust, self.patience).await {
                Ok(proof) => self.draft.journal = proof,
                Err(error) => {
                    let cause = error.cause();
                    self.remarks.push(format!("warning: the report lacks the journal: {cause}"));
                }
            }
        }
        spawn_blocking(move || self.finish()).await.map_err(Error::failed)?
    }

    fn finish(self) -> Result<ReportFile, Error> {
        let written = self.draft.write(self.settings, self.verifier, &HostVerifier);
        let (report, html) = written.map_err(refusal)?;
        require_readings(&report, &self.bounds, &self.query)?;
        let notes = [notes(&report), self.remarks, Vec::from_iter(stamps::note(&report))].concat();
        Ok(ReportFile { notes, report, html, epoch: self.trust.config.number })
    }
}

/// An empty report is a mistake, unless it documents an outage in a stated period.
fn require_readings(report: &Report, bounds: &Bounds, query: &Query) -> Result<(), Error> {
    let Report { figures, evidence, settings, .. } = report;
    let stream = &evidence.stream;
    let show_readings = format!("`weft read {}` shows times, fields and tags", quote(stream));
    let (cause, next) = if figures.readings > 0 {
        if !(figures.series.is_empty() && settings.choices.has_limits()) {
            return Ok(());
        }
        ("has no number to compare with the limits".to_owned(), show_readings)
    } else if figures.unopened > 0 {
        let next = query.advice_if_bought().unwrap_or_else(|| {
            format!("use the key of the owner, or {SHARE}; erased readings stay sealed")
        });
        ("has only sealed readings".to_owned(), next)
    } else if let Some(selection) = settings.choices.selection()
        && figures.revealed_others > 0
    {
        (format!("has no reading with {selection}"), show_readings)
    } else if evidence.omits_start(figures.period) {
        (
            "has no reading whose proof this node still stores".to_owned(),
            "ask an archive node".into(),
        )
    } else if bounds.since.is_some() && bounds.until.is_some() {
        return Ok(());
    } else {
        let next = format!("{show_readings}, and `weft count list` the start of the count");
        ("has no counted reading".to_owned(), next)
    };
    let cause = format!("in this period, {stream} {cause}");
    Err(Error::new(ErrorKind::NotFound, foreign::line(&cause)).next(next))
}

fn notes(report: &Report) -> Vec<String> {
    let Figures { period, revealed_before, revealed_after, revealed_others, unopened, .. } =
        report.figures;
    let clock = &report.settings.clock;
    let mut notes = Vec::new();
    for (revealed, side) in [(revealed_before, "before"), (revealed_after, "after")] {
        if let Some(times) = revealed.times {
            let when = match times.length_ms() {
                ..1_000 => format!("at {}", clock.time(times.from)),
                _ => format!("from {}", clock.period(times)),
            };
            notes.push(format!(
                "note: the proof in the file also reveals {} {side} the period, {when}",
                counted(revealed.readings, "reading", "readings"),
            ));
        }
    }
    if revealed_others > 0 {
        notes.push(format!(
            "note: the proof in the file also reveals content of {} that no chart shows, such as \
                 texts and other fields",
            counted(revealed_others, "reading", "readings")
        ));
    }
    if let Some(journal) = report.journal.as_ref().filter(|it| it.revealed_others > 0) {
        notes.push(format!(
            "note: the proof in the file also reveals {} in the journal of this device",
            counted(journal.revealed_others, "other entry", "other entries")
        ));
    }
    if report.figures.readings == 0 {
        notes.push("warning: the period has no counted reading; check its dates".to_owned());
    }
    if unopened > 0 {
        notes.push(format!(
            "warning: the report is incomplete, because the gateway does not release {}; they are \
             erased, or outside of your share",
            counted(unopened, "sealed batch", "sealed batches")
        ));
    }
    if report.evidence.omits_start(period) {
        notes.push(format!(
            "warning: the report is incomplete, because this node has deleted the proofs before \
             {}; ask an archive node, or set {SINCE} an hour after that time",
            clock.time(report.evidence.span.from)
        ));
    }
    if report.evidence.omits_end(period) {
        notes.push(format!(
            "warning: the report is incomplete, because its proof ends at {}; set {UNTIL} an hour \
             before that time",
            clock.time(report.evidence.span.to)
        ));
    }
    notes
}

fn refusal(error: ReportError) -> Error {
    let cause = foreign::line(&error.to_string()).into_owned();
    match error {
        ReportError::Setting(_) => Error::usage(cause),
        ReportError::SeveralSeries(_) => {
            Error::usage(cause).next(format!("select one with {FIELD} and {TAG}"))
        }
        _ => Error::new(ErrorKind::NotProven, cause).next("ask another node"),
    }
}

fn too_large() -> Error {
    let cause = format!("the proof of this period exceeds {} MiB", PROOF_BYTES_MAX >> 20);
    Error::usage(cause).next(format!(
        "split the period with {SINCE} and {UNTIL}, or leave out late readings with {CUT_OFF}"
    ))
}
