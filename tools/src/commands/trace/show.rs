//! `weft trace ITEM`: prints the trace of an item, and writes recall list and trace file.
//!
//! Invariant: an unreadable logger or an incomplete recall list fails the command only after all
//! results are written.

use std::{
    io::Write as _,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use weft_api::{
    machine_time,
    time_text::{self, TimeZone},
};
use weft_text::parse::time_zone;
use weft_trace::{Assessment, Trace, TraceFile, format_time};

use super::{
    company::{self, CompanyArgs},
    recall,
    sensors::{self, LoggerSummary},
};
use crate::{
    failure::{Exit, Failure},
    files::destination::Destination,
    output::Output,
    print::trace::{TraceText, counted, section},
};

#[derive(Debug, clap::Args)]
pub(super) struct ShowArgs {
    /// Only the item and its origin
    #[arg(long)]
    backward: bool,
    /// Only the item and the goods that were made from it
    #[arg(long)]
    forward: bool,
    /// Also list the items that were in one container with it at the same time
    #[arg(long)]
    contact: bool,
    /// Only events from this time on: 2026-12-15, "2026-12-15 14:00", or a span such as 30d
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only events before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Read and show times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    local: bool,
    /// Show the id of each event
    #[arg(long)]
    ids: bool,
    /// Summarize the readings of loggers for the time that they spent with the goods
    #[arg(long)]
    sensors: bool,
    /// Write the recall list as CSV, with one row per lot and event; - for standard output
    #[arg(long, value_name = "FILE")]
    recall: Option<PathBuf>,
    /// Write the recall list so that a spreadsheet changes no text, such as the lot 007
    #[arg(long, requires = "recall")]
    spreadsheet: bool,
    /// Write a trace file with the proof of each event, for `weft verify` and the explorer
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The answer of the gateway to a request with proofs.
#[derive(Deserialize)]
struct TraceWithFile<'a> {
    #[serde(borrow)]
    trace: &'a RawValue,
    file: TraceFile,
}

/// The gateway's statement that a source or a capture is behind.
#[derive(Deserialize)]
struct Coverage {
    #[serde(default)]
    incomplete: bool,
}

/// The output as JSON.
#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    trace: &'a Trace,
    #[serde(flatten)]
    assessment: &'a Assessment,
    sensors: Option<&'a [LoggerSummary]>,
}

pub(super) async fn run(
    own: &CompanyArgs,
    item: &str,
    args: &ShowArgs,
    output: Output,
) -> Result<(), Failure> {
    if args.out.is_some() && args.out == args.recall {
        return Err(Failure::usage("--recall and --out name one file").next("select two files"));
    }
    let client = own.client()?;
    let zone = time_zone(args.local)?;
    let options = args.options(&zone)?;
    let answer: Box<RawValue> = client.trace(item, &options).await.map_err(company::failure)?;
    let (traced, file) = match args.out {
        Some(_) => parse(&answer).map(|TraceWithFile { trace, file }| (trace, Some(file)))?,
        None => (&*answer, None),
    };
    // One object has the fields of both, and `flatten` cannot read the raw events of a trace.
    let mut trace: Trace = parse(traced)?;
    let assessment: Assessment = parse(traced)?;
    let Coverage { incomplete } = parse(traced)?;
    let notes = args.write_files(&trace, &assessment, file.as_ref())?;
    let (loggers, read) = if args.sensors {
        sensors::summarize(&own.library(output)?, &own.target.client()?, &mut trace, output).await
    } else {
        (Vec::new(), Ok(()))
    };
    let text = TraceText { trace: &trace, assessment: &assessment, zone, has_ids: args.ids };
    if args.recall.iter().chain(&args.out).all(|file| file != "-") {
        let sensors = args.sensors.then_some(loggers.as_slice());
        output.show(&Report { trace: &trace, assessment: &assessment, sensors }, || {
            text.render(loggers.iter().map(|logger| logger.line(&text)))
        })?;
    } else {
        trace.warnings.iter().for_each(|warning| output.note(&format!("warning: {warning}")));
        section("balance", text.balances()).lines().for_each(|line| output.note(line));
    }
    notes.iter().for_each(|note| output.note(note));
    // The list has no place for a warning, and a recall must not miss a customer unnoticed.
    if incomplete && args.recall.is_some() {
        let cause = "the recall list is written, but can lack events; the warnings name the cause";
        return Err(Failure::new(Exit::Unreachable, cause)
            .next("repeat the command later, or end a former source with `weft trace unfollow`"));
    }
    read
}

impl ShowArgs {
    fn options(&self, zone: &TimeZone) -> Result<Vec<(&'static str, String)>, Failure> {
        let now = machine_time();
        let parse = |flag: &str, text: Option<&str>| {
            let time = text.map(|text| time_text::parse_past(text, now, zone)).transpose();
            let time = time.map_err(|error| Failure::usage(error).during(flag))?;
            Ok::<_, Failure>(time.map(|time| time.as_millis().cast_signed()))
        };
        let since = parse("--since", self.since.as_deref())?;
        let until = parse("--until", self.until.as_deref())?;
        if until.is_some() && until <= since {
            return Err(Failure::usage("the range is empty").next("set --until after --since"));
        }
        let direction = if self.backward { "backward" } else { "forward" };
        let options = [
            ("direction", (self.backward != self.forward).then(|| direction.to_owned())),
            ("contact", self.contact.then(|| "true".to_owned())),
            ("sensors", self.sensors.then(|| "true".to_owned())),
            ("proofs", self.out.is_some().then(|| "true".to_owned())),
            ("since", since.map(format_time)),
            ("until", until.map(format_time)),
        ];
        Ok(options.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
    }

    /// Returns notes for the user.
    fn write_files(
        &self,
        trace: &Trace,
        assessment: &Assessment,
        file: Option<&TraceFile>,
    ) -> Result<Vec<String>, Failure> {
        let mut notes = Vec::new();
        if let Some(path) = &self.recall {
            let rows = trace.recall_rows();
            write(path, &recall::csv(&rows, recall::doubts(trace, assessment), self.spreadsheet)?)?;
            notes.push(format!("wrote {}: {}", path.display(), counted(rows.len(), "row", "rows")));
            notes.extend(recall::empty_cells(&rows));
        }
        if let Some((path, file)) = self.out.as_ref().zip(file) {
            write(path, &file.to_bytes())?;
            notes.push(format!("wrote {}; its holder can read these events", path.display()));
            if trace.events.iter().any(|event| !event.proved) {
                notes.push("warning: the file lacks proofs; write it again later".to_owned());
            }
        }
        Ok(notes)
    }
}

fn parse<'a, T: Deserialize<'a>>(json: &'a RawValue) -> Result<T, Failure> {
    serde_json::from_str(json.get()).map_err(|error| {
        Failure::new(Exit::Unreachable, format!("the answer is no trace: {error}"))
            .next("check the address of the company")
    })
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let (destination, mut writer) = Destination::open(Some(path.to_owned()))?;
    let written = writer.write_all(bytes).and_then(|()| writer.flush());
    written.map_err(|error| destination.failure(&error))?;
    destination.complete().map(drop)
}
