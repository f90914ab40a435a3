//! Import into a site: uploads a file, shows its preview, and follows the progress.
//!
//! Invariant: success means that each reading of the file is proved, or is named as left out.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read as _},
    path::Path,
    time::Duration,
};

use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use weft_api::content::foreign;
use weft_core::units::Amount;
use weft_input::ImportSettings;
use weft_sdk::Error;
use weft_site_api::{
    SiteClient,
    imports::{ImportCounts, ImportPreview, ImportStage, ImportStatus, NewImport, PIECE_BYTES_MAX},
};
use weft_text::format::{date, grouped};

use crate::{failure::Failure, files::platform, output::Output, signals::shutdown_signal};

/// Pause between two requests for the status: at first, and at most.
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(500);

/// Pause between two lines about the progress.
const PROGRESS_PERIOD: Duration = Duration::from_secs(3);

/// Time for the request that ends an import.
const END_TIME: Duration = Duration::from_secs(5);

/// Number of streams that the preview describes.
const SHOWN_STREAMS_MAX: usize = 20;

const REPEAT: &str = "repeat the command, which stores only the missing readings";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consent {
    PreviewOnly,
    AskAtTerminal,
    Given,
}

/// The site parses these options, as it does for the console.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options for rows")]
pub(crate) struct RowArgs {
    /// Column or JSON member with the time, also as a path such as rx.0.time [default: the only
    /// one with times]. Use it twice for a date column and a time column
    #[arg(long, value_name = "COLUMN")]
    time: Vec<String>,
    /// Time zone of times without one, such as Europe/Berlin, UTC or -05:00 [default: an offset in
    /// the name of the time column]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    zone: Option<String>,
    /// Format of ambiguous times: day-first, month-first, year-first, excel or unix
    #[arg(long, value_name = "FORMAT")]
    time_format: Option<String>,
    /// Encoding of the text, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Column separator: one character, or `tab`
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// Decimal mark of numbers: point or comma
    #[arg(long, value_name = "MARK")]
    decimal: Option<String>,
    /// Line number of the column names
    #[arg(long, value_name = "LINE")]
    header: Option<u64>,
}

impl RowArgs {
    pub(crate) fn into_settings(self, from: Option<String>, to: Option<String>) -> ImportSettings {
        let Self { time, zone, time_format, encoding, separator, decimal, header } = self;
        ImportSettings { to, from, time, zone, time_format, encoding, separator, decimal, header }
    }
}

/// One import at a site.
struct Session<'a> {
    site: &'a SiteClient,
    id: &'a str,
    output: Output,
    last_progress: Instant,
}

pub(crate) async fn import(
    site: &SiteClient,
    path: &Path,
    settings: &ImportSettings,
    consent: Consent,
    output: Output,
) -> Result<(), Failure> {
    let unreadable = |error| Failure::usage(format!("cannot read {}: {error}", path.display()));
    let file = File::open(path).map_err(unreadable)?;
    if !platform::is_regular(&file).map_err(unreadable)? {
        return Err(Failure::usage(format!("{} is no regular file", path.display()))
            .next("check the name, or save the readings in a file"));
    }
    let bytes = file.metadata().map_err(unreadable)?.len();
    let begun: ImportStatus = site.post(&["imports"], &NewImport { bytes }).await?;
    let mut session = Session { site, id: &begun.id, output, last_progress: Instant::now() };
    let result = async {
        let preview = until_signal(session.check(file, bytes, settings)).await;
        let preview = preview.map_err(|failure| failure.during(path.display()))?;
        if consent == Consent::PreviewOnly {
            return output.show(&preview, || describe(&preview));
        }
        let asks = consent == Consent::AskAtTerminal && io::stdin().is_terminal();
        output.require_consent(!asks, &describe(&preview), "Import these readings?")?;
        let counts = until_signal(session.store(preview.readings)).await?;
        report(&preview, counts, output)
    };
    let result = result.await;
    // Without this request, the site deletes an idle import later, and completes a running one.
    let _ = timeout(END_TIME, site.delete::<ImportStatus>(&["imports", &begun.id], &[])).await;
    result
}

async fn until_signal<T>(step: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    tokio::select! {
        result = step => result,
        signal = shutdown_signal() => {
            signal?;
            Err(Failure::failed("a signal has ended the import").next(REPEAT))
        }
    }
}

impl Session<'_> {
    async fn check(
        &mut self,
        file: File,
        bytes: u64,
        settings: &ImportSettings,
    ) -> Result<ImportPreview, Failure> {
        self.upload(file, bytes).await?;
        self.site.post::<ImportStatus>(&["imports", self.id, "checks"], settings).await?;
        let progress = |status: &ImportStatus| format!("checked {}", readings_text(status.checked));
        let preview = self.follow(ImportStage::Checked, progress).await?.preview;
        preview.ok_or_else(|| Failure::failed("the site has sent no preview"))
    }

    /// Sends the first `bytes` of a file, to which a logger can still append.
    async fn upload(&mut self, file: File, bytes: u64) -> Result<(), Failure> {
        let mut file = file.take(bytes);
        let mut sent = 0;
        while sent < bytes {
            let mut piece = Vec::with_capacity(PIECE_BYTES_MAX);
            let read = file.by_ref().take(PIECE_BYTES_MAX as u64).read_to_end(&mut piece);
            if read.map_err(Failure::usage)? == 0 {
                return Err(Failure::usage("the file has become shorter").next(REPEAT));
            }
            sent = self.site.send_piece(self.id, sent, piece).await?.uploaded;
            self.note_progress(|| format!("sent {} of {} MiB", sent >> 20, bytes >> 20));
        }
        Ok(())
    }

    async fn store(&mut self, readings: u64) -> Result<ImportCounts, Failure> {
        self.site.post::<ImportStatus>(&["imports", self.id, "confirmation"], &()).await?;
        let progress = |status: &ImportStatus| match status.counts.total() {
            0 => "waiting for earlier readings to be proved".to_owned(),
            done if done == readings => "proving and indexing the readings".to_owned(),
            done => format!("imported {} of {} readings", count(done), count(readings)),
        };
        let status = self.follow(ImportStage::Done, progress).await;
        Ok(status
            .map_err(|failure| failure.during("the import is incomplete").next(REPEAT))?
            .counts)
    }

    /// Waits for a stage.
    async fn follow(
        &mut self,
        stage: ImportStage,
        progress: impl Fn(&ImportStatus) -> String,
    ) -> Result<ImportStatus, Failure> {
        let mut pause = POLL_MIN;
        loop {
            sleep(pause).await;
            pause = POLL_MAX.min(2 * pause);
            let status: ImportStatus = self.site.get(&["imports", self.id]).await?;
            if let Some(problem) = status.problem {
                return Err(Error::from(problem).into());
            }
            if status.stage == stage {
                return Ok(status);
            }
            self.note_progress(|| progress(&status));
        }
    }

    fn note_progress(&mut self, text: impl FnOnce() -> String) {
        if !self.output.is_json() && self.last_progress.elapsed() >= PROGRESS_PERIOD {
            self.last_progress = Instant::now();
            self.output.note(&text());
        }
    }
}

fn describe(preview: &ImportPreview) -> String {
    let ImportPreview { format, time, readings, streams, samples, notes } = preview;
    let source = match time.as_slice() {
        [] => String::new(),
        names => format!(", with the times of {}", names.join(" and ")),
    };
    let mut lines = vec![format!("{format}: {}{source}", readings_text(*readings))];
    for stream in streams.iter().take(SHOWN_STREAMS_MAX) {
        let [first, last] = [stream.first, stream.last].map(date);
        lines.push(format!("{}: {} from {first} to {last}", stream.name, count(stream.readings)));
        lines.push(format!("  fields: {}", stream.fields.join(", ")));
        if !stream.tags.is_empty() {
            lines.push(format!("  tags: {}", stream.tags.join(", ")));
        }
    }
    if streams.len() > SHOWN_STREAMS_MAX {
        lines.push(format!("and {} further streams", streams.len() - SHOWN_STREAMS_MAX));
    }
    for sample in samples {
        lines.push(format!("line {}: {}  {:.100}", sample.line, date(sample.time), sample.values));
    }
    lines.extend(notes.iter().map(|note| format!("note: {note}")));
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}

fn report(preview: &ImportPreview, counts: ImportCounts, output: Output) -> Result<(), Failure> {
    let ImportCounts { stored, repeated, erased, expired, masked } = counts;
    for (number, warning) in [
        (erased, "left out, because their span was erased"),
        (expired, "left out, because the retention of their device has passed"),
        (masked, "stored with a masked value that is named like a PIN or a password"),
    ] {
        if number > 0 {
            output.note(&format!("warning: {warning}: {}", readings_text(number)));
        }
    }
    let value = json!({
        "readings": preview.readings, "stored": stored, "repeated": repeated, "erased": erased,
        "expired": expired, "masked": masked, "streams": preview.streams,
    });
    output.show(&value, || match repeated {
        0 => format!("imported {}", readings_text(stored)),
        _ => {
            format!("imported {}; the site already had {}", readings_text(stored), count(repeated))
        }
    })
}

fn count(number: u64) -> String {
    grouped(Amount(number))
}

fn readings_text(number: u64) -> String {
    format!("{} {}", count(number), if number == 1 { "reading" } else { "readings" })
}
