//! Sensors of a trace: summarizes the readings of each logger while it was with the goods.
//!
//! Invariant: a gap includes the time before the first reading and after the last one, so a logger
//! that stopped early does not look complete.

use std::collections::BTreeMap;

use serde::Serialize;
use weft_client::host::{NodeClient, TimeQuery, content::Decoded};
use weft_core::{time::Time, tx::ContentType};
use weft_sdk::query::{PAGE_READINGS, retry};
use weft_text::format::{date, span};
use weft_trace::{LoggerSpan, Trace};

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
    /// `None` for a private stream.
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
        match read(node, &span, output).await {
            Ok(statistics) => {
                summaries.push(LoggerSummary { span, private: statistics.is_none(), statistics })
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

async fn read(
    node: &NodeClient,
    span: &LoggerSpan,
    output: Output,
) -> Result<Option<Statistics>, Failure> {
    let fetch = async |query: &TimeQuery| {
        let request = async || node.readings_by_time(&span.stream, query).await;
        retry(query.after.is_some(), output.notes(), request).await
    };
    let mut query = TimeQuery { issuer: Some(span.address.clone()), ..TimeQuery::default() };
    let is_sealed = |one: &Decoded| ContentType(one.content_type) == ContentType::SEALED_BATCH;
    let unsigned = |ms: i64| ms.max(0).cast_unsigned();
    let since = unsigned(span.from);
    let until = span.until.map_or_else(now_ms, unsigned);
    let newest = fetch(&TimeQuery { last: Some(1), ..query.clone() }).await?;
    if newest.readings.iter().any(|reading| is_sealed(&reading.decoded)) {
        return Ok(None);
    }
    let pruned_before = newest.pruned_before.filter(|before| *before > since);
    let mut statistics = Statistics { pruned_before, last_ms: since, ..Statistics::default() };
    query.since = Some(Time::from_millis(since));
    query.until = Some(Time::from_millis(until));
    query.limit = Some(PAGE_READINGS);
    let mut has_more = since < until;
    while has_more {
        let page = fetch(&query).await?;
        page.readings.iter().for_each(|reading| statistics.add(&reading.decoded));
        has_more = page.more;
        query.after = Some(page.next);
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
