//! `weft post`: posts a reading, the lines of standard input, or the readings of a file.
//!
//! `import` and `journal` post a file, and resume after an interruption.
//!
//! Invariant: ids are printed in the order of the readings, each after the node has stored its
//! reading. The first error ends the command.

mod import;
mod journal;

use std::{fs, path::PathBuf};

use clap::ArgGroup;
use futures_util::{Stream, StreamExt as _};
use serde_json::json;
use weft_client::{
    DraftError,
    host::{Attach, ClientError, NewReading, Posted, Poster},
};
use weft_core::{
    keys::Sign as _,
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{ContentType, Reading, StreamName},
};

use self::{import::Importer, journal::Import};
use crate::{
    account::Account,
    failure::{Exit, Failure},
    import::{
        entry::Item,
        file::Form,
        guess,
        options::FormatOptions,
        parse_content_type,
        source::{self, Source},
    },
    output::Output,
    session::key_check,
    target::Target,
    time::clock_correction,
};

/// Readings in flight: the node syncs many of them to disk at once.
const IN_FLIGHT_MAX: usize = 64;

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("what").required(true).args(["data", "file", "csv", "lines", "stdin"]),
    group = ArgGroup::new("rows").args(["csv", "lines"]),
)]
pub(crate) struct Args {
    /// Name of the stream: 1 to 64 bytes of UTF-8
    stream: String,
    /// Post this text
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    data: Option<String>,
    /// Post the content of a file as one reading
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Post each row of a CSV file as a JSON object with the column names of the first row; `-` =
    /// standard input
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    /// Post each line of a text file, such as JSON Lines; `-` = standard input
    #[arg(long, value_name = "FILE")]
    lines: Option<PathBuf>,
    /// `-`: post each line of standard input, as soon as it arrives
    #[arg(value_name = "-", value_parser = ["-"])]
    stdin: Option<String>,
    /// Content type of the readings: text, raw, json, cbor, senml-json, senml-cbor or a number
    /// [default: json for a JSON object or array, text for other UTF-8, raw for the rest]
    #[arg(long, value_name = "TYPE", value_parser = parse_content_type)]
    content_type: Option<ContentType>,
    /// Key file of the account [default: ~/.config/weft/key; created if it is missing]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Machine that does the proof of work: this one (self), or the node, if this one is slow
    #[arg(long, value_enum, default_value_t = AttachAt::Here)]
    attach: AttachAt,
    /// Correction of this machine's clock, in milliseconds.
    #[arg(skip)]
    correction_ms: i64,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    options: FormatOptions,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum AttachAt {
    #[value(name = "self")]
    Here,
    #[value(name = "node")]
    Node,
}

pub(crate) async fn run(mut args: Args, output: Output) -> Result<(), Failure> {
    StreamName::parse(&args.stream).map_err(Failure::usage)?;
    let node = args.target.client()?;
    let source = open_source(&args, output)?;
    if matches!(&source, Source::File(file) if file.count == 0) {
        return Ok(());
    }
    let mut account = Account::open(args.key.as_deref(), output)?;
    let attach = match args.attach {
        AttachAt::Here => Attach::Here,
        AttachAt::Node => Attach::AtNode,
    };
    let poster = account.poster(node.clone(), attach).await?;
    let (address, key) = (poster.address(), account.key().public_key().id());
    key_check::require_in_force(&node, &address, key).await?;
    args.correction_ms = clock_correction(&node, output).await;
    let posted = match source {
        Source::Stream(items) => post_all(&args, &poster, items, output).await,
        Source::File(file) => {
            let key = account.stem().to_owned();
            let (account, poster, node) = (&mut account, &poster, node.clone());
            let importer = Importer { account, poster, node, key, output, is_unwritten: false };
            let import = import_name(&args, poster);
            let show = |posted: &Posted| show(posted, &args.stream, output);
            importer.run(import, &file, |item| reading(&args, item), show).await
        }
    };
    account.remember(&poster).await?;
    posted?;
    // The key can change during a long input. A lost connection takes no acknowledgement back.
    match key_check::require_in_force(&node, &address, key).await {
        Err(failure) if failure.exit() == Exit::Refused => Err(failure),
        _ => Ok(()),
    }
}

/// Opens the input that the arguments select.
fn open_source(args: &Args, output: Output) -> Result<Source, Failure> {
    if let Some(text) = &args.data {
        return Ok(Source::Stream(source::one("--data", text.clone().into_bytes())));
    }
    let (path, form) = match (&args.file, &args.csv, &args.lines) {
        (Some(path), ..) => return source::whole_file(path).map(Source::Stream),
        (_, Some(path), _) => (path, Form::Table),
        (.., Some(path)) => (path, Form::Lines(args.content_type)),
        _ => return Ok(Source::Stream(source::standard_input())),
    };
    source::readings(path, form, &args.options, |item| check_length(args, item), output)
}

/// Refuses a reading above the maximum length before any reading is posted.
fn check_length(args: &Args, item: &Item) -> Result<(), Failure> {
    let (stream, content_type) = (args.stream.as_str(), ContentType::RAW);
    let actual = Reading { stream, content_type, bytes: &item.bytes }.content_bytes();
    if actual <= PAYLOAD_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::from(ClientError::from(DraftError::TooLong { actual })).during(&item.place))
}

fn import_name(args: &Args, poster: &Poster) -> Import {
    let named = args.csv.as_ref().or(args.lines.as_ref()).cloned().unwrap_or_default();
    let file = fs::canonicalize(&named).unwrap_or(named);
    Import { genesis: poster.genesis().to_string(), stream: args.stream.clone(), file }
}

async fn post_all(
    args: &Args,
    poster: &Poster,
    items: impl Stream<Item = Result<Item, Failure>>,
    output: Output,
) -> Result<(), Failure> {
    // Stops at the first item that cannot be read.
    let items = items.scan(false, |failed, item| {
        let item = (!*failed).then_some(item);
        *failed = matches!(item, Some(Err(_)));
        async { item }
    });
    let posts = items.map(async |item| {
        let item = item?;
        let place = item.place.clone();
        let posted = poster.post(reading(args, item)).await;
        posted.map_err(|error| Failure::from(error).during(place))
    });
    let mut results = std::pin::pin!(posts.buffered(IN_FLIGHT_MAX));
    let mut count = 0_u64;
    while let Some(result) = results.next().await {
        match result {
            Ok(posted) => show(&posted, &args.stream, output)?,
            Err(failure) if count == 0 => return Err(failure),
            Err(failure) => return Err(failure.during(format!("after {count} readings"))),
        }
        count += 1;
    }
    Ok(())
}

fn reading(args: &Args, item: Item) -> NewReading {
    let content_type = args.content_type.unwrap_or_else(|| guess(&item.bytes));
    let reading = NewReading::now(&args.stream, content_type, item.bytes);
    let now = reading.time.as_millis().saturating_add_signed(args.correction_ms);
    NewReading { time: item.time.unwrap_or(Time::from_millis(now)), ..reading }
}

fn show(posted: &Posted, stream: &str, output: Output) -> Result<(), Failure> {
    let Posted { id, body, position, sequence } = posted;
    let value = json!({
        "id": id.to_string(), "body": body.to_string(), "position": position,
        "sequence": sequence.0, "stream": stream,
    });
    output.show(&value, || id.to_string())
}
