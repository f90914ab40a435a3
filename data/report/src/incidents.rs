//! Incidents and notes of a report, from the range proof of its device's journal.
//!
//! Invariant: the journal explains a verdict, and never changes it.

use serde::Serialize;
use serde_json::Value;
use weft_core::{count::CountedReading, epoch::Trust, keys::Verify};
use weft_formats::series::Selector;

use crate::{
    Evidence, Owner, Period, Report, ReportError, Series,
    journal::{Entry, FileDigest, INCIDENT, NOTE, device_of, device_stream},
    log::{Log, unopened},
    order::sort_by,
};

/// The statements of the attachment `journal`. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Journal {
    /// The incidents of the report's series that overlap the period, by their start.
    pub incidents: Vec<Incident>,
    /// The notes on the device that were written in the period.
    pub notes: Vec<Note>,
    /// The ledger time at which the proof ends.
    pub until: u64,
    /// Whether the proof opens each entry that was written in the period.
    pub complete: bool,
    /// Number of the entries that the proof reveals, and that the report does not show.
    pub revealed_others: usize,
}

/// The newest description of an incident, with the notes of its acknowledgements.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Incident {
    pub id: u64,
    pub rule: String,
    /// A word such as `above` or `silence`.
    pub cause: String,
    pub limit: Option<f64>,
    pub start: u64,
    pub end: Option<u64>,
    /// A word such as `recovered` or `rule_removed`.
    pub ending: Option<String>,
    pub notes: Vec<Note>,
    #[serde(skip)]
    stream: String,
    #[serde(skip)]
    field: Option<String>,
    /// The time of the reading that has opened the incident.
    #[serde(skip)]
    reading: Option<u64>,
    /// The indexes of its entries.
    #[serde(skip)]
    entries: Vec<usize>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Note {
    /// The ledger time of the entry, which its author cannot choose.
    pub recorded: u64,
    pub by: Option<String>,
    /// `None` for an acknowledgement without a note.
    pub text: Option<String>,
    pub file: Option<FileDigest>,
}

impl Journal {
    pub(crate) fn read(
        attachment: &[u8],
        report: &Report,
        owner: Option<&Owner>,
        trust: &Trust,
        verify: &dyn Verify,
    ) -> Result<Option<Self>, ReportError> {
        if attachment.is_empty() {
            return Ok(None);
        }
        let invalid = || ReportError::Attachment("journal");
        let (evidence, log) = Evidence::verify(attachment, trust, verify).map_err(|_| invalid())?;
        if !is_of_device(&evidence, &report.evidence, owner) {
            return Err(invalid());
        }
        Ok(Some(Self::new(&evidence, &log, report)))
    }

    pub(crate) fn new(evidence: &Evidence, log: &Log, report: &Report) -> Self {
        let period = report.settings.period;
        let (times, entries): (Vec<_>, Vec<_>) = log.entries.iter().flat_map(entries_of).unzip();
        let note = |index: usize| {
            let Entry { by, note, file, .. } = entries.get(index)?.clone();
            Some(Note { recorded: *times.get(index)?, by, text: note, file })
        };
        let mut incidents = gather(&entries, &report.evidence.stream, period);
        incidents.retain(|incident| report.figures.series.is_empty() || incident.is_of(report));
        sort_by(&mut incidents, |incident| (incident.start, incident.id));
        for incident in &mut incidents {
            let is_acknowledgement =
                |index: &usize| entries.get(*index).is_some_and(|it| it.action == "acknowledged");
            let own = incident.entries.iter().copied();
            incident.notes = own.filter(is_acknowledgement).filter_map(note).collect();
        }
        let notes = Vec::from_iter(notes_in(&entries, period).filter_map(note));
        let shown = incidents.iter().map(|it| it.entries.len()).sum::<usize>() + notes.len();
        let mut withheld = log.entries.iter().filter_map(unopened);
        let complete = !withheld.any(|stated| stated.from < period.to && stated.to > period.from)
            && !evidence.omits_start(period)
            && evidence.span.to >= period.to;
        let until = evidence.span.to;
        Self { incidents, notes, until, complete, revealed_others: entries.len() - shown }
    }

    /// The times of the first and the last of `entries` that a report of `stream` needs.
    pub fn needed(entries: &[Entry], stream: &str, period: Period) -> Period {
        let indexes = gather(entries, stream, period).into_iter().flat_map(|it| it.entries);
        let times = indexes.filter_map(|index| Some(entries.get(index)?.time));
        times.fold(period, |needed, time| Period::including(Some(needed), time))
    }
}

impl Incident {
    /// The journal has no tags, so the first reading tells the sensors of a stream apart.
    fn is_of(&self, report: &Report) -> bool {
        let fields = Selector::new(<_>::default(), Vec::from_iter(self.field.clone()));
        let has_reading = |series: &Series| {
            let time = self.reading.filter(|time| report.settings.period.contains(*time));
            let Some(time) = time else { return true };
            let first = series.points.partition_point(|point| point.time < time);
            let mut points = series.points.iter().skip(first).take_while(|it| it.time == time);
            points.any(|point| match (self.cause.as_str(), self.limit) {
                ("above", Some(limit)) => point.value > limit,
                ("below", Some(limit)) => point.value < limit,
                _ => true,
            })
        };
        report.figures.series.iter().any(|series| {
            fields.matches_field(&series.field) && (series.tags.is_empty() || has_reading(series))
        })
    }

    fn update(&mut self, entry: &Entry, facts: &Value) {
        let text = |name| facts.get(name).and_then(Value::as_str).map(str::to_owned);
        let time = |name| facts.get(name).and_then(Value::as_u64);
        self.rule.clone_from(&entry.subject);
        self.cause = text("cause").unwrap_or_default();
        self.stream = text("stream").unwrap_or_default();
        self.field = text("field");
        self.limit = facts.get("limit").and_then(Value::as_f64);
        self.start = time("start").unwrap_or(entry.time);
        self.end = time("end");
        self.ending = text("ending");
        self.reading =
            self.reading.or(facts.get("reading").and_then(|it| it.get("time")?.as_u64()));
    }
}

/// Whether a journal is that of the report's device. Its gateway writes it, also for a sensor that
/// signs by itself, and the same owner pays for both counts.
fn is_of_device(journal: &Evidence, readings: &Evidence, owner: Option<&Owner>) -> bool {
    let Some((name, _)) = readings.stream.split_once('/') else { return false };
    let has_name = match owner {
        Some(owner) => journal.stream == device_stream(name, Some(owner.claim)),
        None => device_of(&journal.stream) == Some(name),
    };
    has_name && (journal.issuer == readings.issuer || journal.payer == readings.payer)
}

/// The entries of the journal in an opened batch, each with its ledger time.
fn entries_of(batch: &CountedReading) -> impl Iterator<Item = (u64, Entry)> {
    let readings = batch.opened().unwrap_or_default().into_iter();
    readings.filter_map(|one| Some((batch.committed.as_millis(), Entry::parse(&one.bytes)?)))
}

fn notes_in(entries: &[Entry], period: Period) -> impl Iterator<Item = usize> {
    let all = entries.iter().enumerate();
    all.filter(move |(_, it)| it.kind == NOTE && period.contains(it.time)).map(|(index, _)| index)
}

/// The incidents of `stream` that overlap `period`, ascending by id.
fn gather(entries: &[Entry], stream: &str, period: Period) -> Vec<Incident> {
    let mut all = Vec::<Incident>::new();
    for (index, entry) in entries.iter().enumerate() {
        let Some(facts) = entry.new.as_ref().filter(|_| entry.kind == INCIDENT) else { continue };
        let Some(id) = facts.get("incident").and_then(Value::as_u64) else { continue };
        let place = all.partition_point(|incident| incident.id < id);
        if all.get(place).is_none_or(|incident| incident.id != id) {
            all.insert(place, Incident { id, ..Incident::default() });
        }
        if let Some(incident) = all.get_mut(place) {
            incident.update(entry, facts);
            incident.entries.push(index);
        }
    }
    all.retain(|it| {
        it.stream == stream && it.start < period.to && it.end.is_none_or(|end| end >= period.from)
    });
    all
}
