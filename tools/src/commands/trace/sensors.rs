//! Sensors of a trace: summarizes the readings of each logger while it was with the goods.
//!
//! Invariant: a gap includes the time before the first reading and after the last one, so a logger
//! that stopped early does not look complete.

use std::collections::BTreeMap;

use serde::Serialize;
use weft_api::{NodeClient, TimeQuery, content::Decoded};
use weft_sdk::{
    Client, ReadOptions,
    query::{is_sealed, retry},
};
use weft_text::format::{date, span};
use weft_trace::{LoggerSpan, Trace, format_time};

use crate::{
    failure::Failure,
    output::Output,
    print::trace::{TraceText, counted},
    time::now_ms,
};

/// Fields of one logger in a summary. Further fields are left out.
const FIELDS_MAX: usize = 64;

/// The readings of one logger in one interval.
#[derive(Serialize)]
pub(super) struct LoggerSummary {
    #[serde(flatten)]
    span: LoggerSpan,
    /// `None` for a private stream that the user cannot open.
    #[serde(flatten)]
    statistics: Option<Statistics>,
    private: bool,
}

#[derive(Default, Serialize)]
struct Statistics {
    readings: usize,
    fields: BTreeMap<String, Extremes>,
    longest_gap_ms: u64,
    /// Time before which the node has deleted readings, if that is after the start.
    pruned_before: Option<u64>,
    #[serde(skip)]
    last_ms: u64,
}

#[derive(Serialize)]
struct Extremes {
    min: f64,
    max: f64,
}

/// Reads all loggers. Each unreadable one becomes a warning, and the first one also the result.
pub(super) async fn summarize(
    client: &Client,
    node: &NodeClient,
    trace: &mut Trace,
    output: Output,
) -> (Vec<LoggerSummary>, Result<(), Failure>) {
    let mut summaries = Vec::new();
    let mut result = Ok(());
    if trace.loggers.is_empty() {
        trace.warnings.push("no event puts a logger beside these goods".to_owned());
    }
    for span in trace.loggers.iter().cloned() {
        match read(client, node, &span, output).await {
            Ok(statistics) => {
                summaries.push(LoggerSummary { span, private: statistics.is_none(), statistics })
            }
            // The share of this logger has ended.
            Err(failure) if failure.code() == Some("sealed") => {
                summaries.push(LoggerSummary { span, private: true, statistics: None })
            }
            Err(failure) => {
                let failure = failure.during(format!("logger {:?}", span.stream));
                trace.warnings.push(failure.cause().to_owned());
                result = result.and(Err(failure));
            }
        }
    }
    (summaries, result)
}

/// `None` if the user cannot open the readings.
async fn read(
    client: &Client,
    node: &NodeClient,
    span: &LoggerSpan,
    output: Output,
) -> Result<Option<Statistics>, Failure> {
    let LoggerSpan { stream, address, .. } = span;
    let last = TimeQuery { issuer: Some(address.clone()), last: Some(1), ..TimeQuery::default() };
    let newest = retry(false, output.notes(), || node.readings_by_time(stream, &last)).await?;
    let open = async |mut options: ReadOptions| {
        options.issuer = Some(address.clone());
        client.internal().read(stream, &options, None).await
    };
    if newest.readings.iter().any(|reading| is_sealed(&reading.decoded)) {
        let opened = open(ReadOptions::last(1)).await?.next().await?;
        if opened.is_some_and(|reading| is_sealed(&reading.decoded)) {
            return Ok(None);
        }
    }

    let unsigned = |ms: i64| ms.max(0).cast_unsigned();
    let since = unsigned(span.from);
    let until = span.until.map_or_else(now_ms, unsigned);
    let pruned_before = newest.pruned_before.filter(|before| *before > since);
    let mut statistics = Statistics { pruned_before, last_ms: since, ..Statistics::default() };
    if since < until && !newest.readings.is_empty() {
        let mut range = ReadOptions::since(&format_time(since.cast_signed()));
        range.until = Some(format_time(until.cast_signed()));
        let mut rows = open(range).await?;
        while let Some(reading) = rows.next().await? {
            // Figures of the public part alone could hide a thaw.
            if is_sealed(&reading.decoded) {
                return Ok(None);
            }
            statistics.add(&reading.decoded);
        }
    }
    statistics.advance(until);
    Ok(Some(statistics))
}

impl LoggerSummary {
    pub(super) fn line(&self, text: &TraceText<'_>) -> String {
        let LoggerSpan { stream, from, until, .. } = &self.span;
        let private =
            || format!("private: weft grant read '{}' --grant ID", stream.replace('\'', r"'\''"));
        let result = self.statistics.as_ref().map_or_else(private, Statistics::text);
        format!("{stream}  {}  {result}", text.interval(*from, *until))
    }
}

impl Statistics {
    fn add(&mut self, reading: &Decoded) {
        self.readings += 1;
        self.advance(reading.time);
        for field in &reading.values {
            let (name, Some(value)) = (reading.label(field), field.value) else { continue };
            if let Some(Extremes { min, max }) = self.fields.get_mut(&name) {
                *min = min.min(value);
                *max = max.max(value);
            } else if self.fields.len() < FIELDS_MAX {
                self.fields.insert(name, Extremes { min: value, max: value });
            }
        }
    }

    fn advance(&mut self, time_ms: u64) {
        self.longest_gap_ms = self.longest_gap_ms.max(time_ms.saturating_sub(self.last_ms));
        self.last_ms = time_ms;
    }

    fn text(&self) -> String {
        let mut parts = vec![counted(self.readings, "reading", "readings")];
        parts.extend(
            self.fields
                .iter()
                .map(|(name, Extremes { min, max })| format!("{name} min {min}  max {max}")),
        );
        parts.push(format!("longest gap {}", span(self.longest_gap_ms)));
        parts.extend(self.pruned_before.map(|ms| format!("deleted before {}", date(ms))));
        parts.join("  ")
    }
}
