//! `weft post`: posts a reading, lines, the readings of a file, or the digests of files.
//!
//! `import` posts a file without the rows that the stream has, and resumes from its `journal`.
//! A file of timed rows for a private device of a site is imported instead, as by `weft import`.
//!
//! Invariant: ids are printed in the order of the readings, each after the node has stored its
//! reading. The first error ends the command, and so does a reading that the ledger refused.
//!
//! Invariant: `--digest` hashes all files, and stores their salts, before the first one is posted.

mod import;
mod journal;

use std::{fs, iter, path::PathBuf, time::Duration};

use clap::ArgGroup;
use futures_util::{
    FutureExt as _, StreamExt as _,
    stream::{self, FusedStream},
};
use serde_json::json;
use tokio::time::{Instant, timeout_at};
use weft_api::{Attach, Posted, Poster, content::batch::READINGS_MAX};
use weft_core::{
    digest::KeyId,
    keys::Sign as _,
    tx::{ContentType, StreamName},
};
use weft_import::{file::Form, options::FormatOptions};
use weft_input::Item;
use weft_sdk::{
    CountOptions,
    account::Account,
    content::Destination,
    session::{
        key_check,
        sender::{Member, Sender},
    },
};
use weft_text::{clock::clock_correction, format::hex, parse::parse_content_type};

use self::{
    import::{Importer, Overlap},
    journal::{Import, Journal},
};
use crate::{
    args::declaration::DeclarationArgs,
    failure::Failure,
    files::digest::{FileDigest, hash_all, is_salt},
    import::{
        site::{self, Consent},
        source::{self, Items, Source},
    },
    output::Output,
    signals::shutdown_signal,
    target::Target,
};

/// Readings of a pipe that are sent together: the node syncs them to disk at once.
const CHUNK_MAX: usize = 64;

/// Default time to wait for the outcomes, at the end.
const OUTCOME_TIME: Duration = Duration::from_secs(5);

/// Longest time for which a row of a pipe waits for further rows.
const GATHER_TIME: Duration = Duration::from_secs(1);

/// Maximum number of rows that are read already, and are still posted after a signal.
const WAITING_MAX: usize = 4_096;

/// Size in bytes below which a file could be a short text or a filled form, which others can guess.
const GUESSABLE_BYTES: u64 = 1 << 20;

/// Number of new rows from which a file counts as large.
const LARGE_ROWS: u64 = 10_000;

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("what").required(true)
        .args(["data", "file", "csv", "lines", "digest", "stdin"]),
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
    #[command(flatten)]
    digests: DigestArgs,
    /// Confirm that each partner may read the stream, for good. A site needs this for your first
    /// post to a stream
    #[arg(long)]
    public: bool,
    /// Post up to 256 rows per transaction, and print one id per batch. Rows keep their times. A
    /// row from a pipe waits up to 1 s for further ones
    #[arg(long, conflicts_with_all = ["data", "file"])]
    batch: bool,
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
    /// First make the stream counted, so that `weft proof STREAM` can prove it complete; locks a
    /// bond once
    #[arg(long)]
    counted: bool,
    #[command(flatten)]
    declaration: DeclarationArgs,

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

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    StreamName::parse(&args.stream).map_err(Failure::usage)?;
    let node = args.target.client()?;
    let library = args.target.library(args.key.as_deref(), output)?;
    if let Some(path) = history_file(&args)?
        && library.internal().private_device_of(&args.stream).await?.is_some()
    {
        let settings = args.options.to_settings(&args.stream);
        let site = library.internal().require_site()?;
        return site::import(&site, path, &settings, Consent::Given, output).await;
    }
    library.internal().check_public(&args.stream, args.public).await?;
    let clock = clock_correction(&node, output.notes()).await;
    let destination = Destination {
        stream: &args.stream,
        content_type: args.content_type,
        clock,
        declaration: args.declaration.declaration()?,
    };
    let source = open_source(&args, destination, output)?;
    let source = check_declared(source, destination, output).await?;
    if args.counted {
        start_count(&args, output).await?;
    }
    if matches!(&source, Source::File(file) if file.count == 0) {
        return Ok(());
    }
    let mut account = Account::open(args.key.as_deref(), output.notes())?;
    let attach = match args.attach {
        AttachAt::Here => Attach::Here,
        AttachAt::Node => Attach::AtNode,
    };
    let poster = account.poster(node.clone(), attach).await?;
    let address = poster.address();
    let key = account.key().public_key().id();
    key_check::require_in_force(&node, &address, key).await?;
    let mut report =
        |posted: &Posted, count| show(posted, count, &args, output).map_err(|failure| failure.0);
    let mut sender = Sender::new(&account, &poster, &node, &mut report);
    let overlap = Overlap::new(&node, &poster, destination, &args.options.time, output).await;
    let import = matches!(source, Source::File(_)).then(|| import_name(&args, &poster));
    let posted = match source {
        Source::Stream(items) => {
            let overlap = (args.csv.is_some() || args.lines.is_some()).then_some(overlap);
            let posted = post_all(
                items,
                args.batch,
                destination,
                overlap,
                &mut account,
                &mut sender,
                output,
            );
            posted.await.map_err(|failure| match sender.count {
                0 => failure,
                count => failure.during(format!("after {count} readings")),
            })
        }
        Source::File(file) => {
            let account = &mut account;
            let sender = &mut sender;
            let importer =
                Importer { account, sender, overlap, destination, output, is_unwritten: false };
            importer.run(import_name(&args, &poster), &file, args.batch).await
        }
    };
    account.remember(&poster).await?;
    posted?;
    // Other commands can use the key during the wait.
    drop(account);
    conclude(&args, &mut sender, key, import, output).await
}

/// The file of timed rows, if a private device can import them with all given options.
fn history_file(args: &Args) -> Result<Option<&PathBuf>, Failure> {
    let is_importable = !args.public
        && !args.options.time.is_empty()
        && args.content_type.is_none()
        && args.declaration.declaration()?.is_empty();
    let path = args.csv.as_ref().or(args.lines.as_ref());
    Ok(path.filter(|path| is_importable && path.is_file()))
}

/// Waits for the outcomes. A refused reading fails the command, and an open one gives a warning.
async fn conclude(
    args: &Args,
    sender: &mut Sender<'_>,
    key: KeyId,
    import: Option<Import>,
    output: Output,
) -> Result<(), Failure> {
    let node = sender.node;
    let address = sender.poster.address();
    let Err(failure) = sender.outcomes.wait(node, &address, OUTCOME_TIME).await else {
        return Ok(());
    };
    if failure.code() != Some("late") {
        if let Some(import) = import {
            // The next command must compare the rows with the stream.
            let account = Account::open(args.key.as_deref(), output.notes())?;
            Journal::open(account.stem()).forget(&import).map_err(Failure::failed)?;
        }
        return Err(failure.into());
    }
    let body = failure.body().map(|body| body.to_string());
    let fields = [("result", json!("open")), ("body", json!(body))];
    output.note_with(&format!("warning: {failure}"), &fields);
    // The key can change during a long input. A lost connection takes no acknowledgement back.
    match key_check::require_in_force(node, &address, key).await {
        Err(failure) if failure.code() == Some("bad_key") => Err(failure.into()),
        _ => Ok(()),
    }
}

/// Opens the input that the arguments select.
fn open_source(
    args: &Args,
    destination: Destination<'_>,
    output: Output,
) -> Result<Source, Failure> {
    if let Some(text) = &args.data {
        return Ok(Source::Stream(source::one("--data", text.clone().into_bytes())));
    }
    if !args.digests.digest.is_empty() {
        return args.digests.items(output).map(Source::Stream);
    }
    let (path, form) = match (&args.file, &args.csv, &args.lines) {
        (Some(path), ..) => {
            return source::whole_file(path, args.content_type, output).map(Source::Stream);
        }
        (_, Some(path), _) => (path, Form::Table),
        (.., Some(path)) => (path, Form::Lines(args.content_type)),
        _ => return Ok(Source::Stream(source::standard_input())),
    };
    source::readings(path, form, &args.options, |item| Ok(destination.check(item)?), output)
}

/// Refuses a declared member that no row of a file has. Of any other input, only the first reading
/// is known, which gives a warning.
async fn check_declared(
    source: Source,
    destination: Destination<'_>,
    output: Output,
) -> Result<Source, Failure> {
    let declaration = destination.declaration;
    if declaration.is_empty() {
        return Ok(source);
    }
    let mut absent = Vec::from_iter(declaration.tags.iter().chain(declaration.names));
    let mut examine = |item: &Item| {
        let found = destination.declared_in(item);
        absent.retain(|path| !found.contains(&path.as_str()));
        absent.first().copied()
    };
    let next = "check the spelling; a member in a list needs --name-field, any other --tag-field";
    match source {
        Source::File(file) => {
            let mut lacking = None;
            for item in file.items()? {
                lacking = examine(&item?);
                if lacking.is_none() {
                    break;
                }
            }
            match lacking {
                Some(path) => {
                    Err(Failure::usage(format!("no row has the member {path:?}")).next(next))
                }
                None => Ok(Source::File(file)),
            }
        }
        Source::Stream(mut items) => {
            let Some(first) = items.next().await.transpose()? else {
                return Ok(Source::Stream(stream::empty().boxed()));
            };
            if let Some(path) = examine(&first) {
                output.note(&format!("warning: {} has no member {path:?}; {next}", first.place));
            }
            Ok(Source::Stream(stream::iter([Ok(first)]).chain(items).boxed()))
        }
    }
}

fn import_name(args: &Args, poster: &Poster) -> Import {
    let named = args.csv.as_ref().or(args.lines.as_ref()).cloned().unwrap_or_default();
    let file = fs::canonicalize(&named).unwrap_or(named);
    Import { genesis: poster.genesis().to_string(), stream: args.stream.clone(), file }
}

/// Posts items as they arrive, up to the first invalid one.
async fn post_all(
    items: Items,
    is_batched: bool,
    mut destination: Destination<'_>,
    mut overlap: Option<Overlap<'_>>,
    account: &mut Account,
    sender: &mut Sender<'_>,
    output: Output,
) -> Result<(), Failure> {
    let items = if is_batched { until_signal(items) } else { items };
    let mut chunks = items.ready_chunks(if is_batched { 1 } else { CHUNK_MAX });
    let mut skipped = 0;
    while let Some(mut chunk) = chunks.next().await {
        if is_batched {
            gather(&mut chunk, &mut chunks).await;
        }
        destination.clock.follow_step(sender.node, output.notes()).await;
        let mut members = Vec::new();
        let collect = async {
            for item in chunk {
                let item = item?;
                destination.check(&item)?;
                if let Some(overlap) = &mut overlap
                    && overlap.is_posted(&item).await?
                {
                    skipped += 1;
                } else {
                    let reading = destination.reading(&item, destination.now());
                    members.push(Member::new(item.place, reading));
                }
            }
            Ok::<_, Failure>(())
        };
        let collected = collect.await;
        if is_batched {
            sender.post_batches(account, &members).await?;
        } else {
            sender.post_next(account, &members).await?;
        }
        collected?;
        if let Some(refusal) = sender.outcomes.refusal() {
            return Err(refusal.into());
        }
    }
    note_skipped(skipped, output);
    Ok(())
}

fn show(posted: &Posted, readings: usize, args: &Args, output: Output) -> Result<(), Failure> {
    let Posted { id, body, position, sequence } = posted;
    let value = json!({
        "id": id.to_string(), "body": body.to_string(), "position": position,
        "sequence": sequence.0, "stream": args.stream, "readings": readings,
    });
    output.show(&value, || id.to_string())
}

fn note_skipped(count: u64, output: Output) {
    if count > 0 {
        output.note(&format!("rows skipped: {count}; the stream has their time and content"));
    }
}

/// Changes nothing if the stream of this account is counted already.
async fn start_count(args: &Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(args.key.as_deref(), output)?;
    let mut options = CountOptions::default();
    options.issuer = Some(client.address().await?);
    client.count_streams(&[&args.stream], &options).await?;
    Ok(())
}

/// Adds further rows to `rows`, until a batch is full or [`GATHER_TIME`] has passed.
async fn gather<T>(rows: &mut Vec<T>, further: &mut (impl FusedStream<Item = Vec<T>> + Unpin)) {
    let until = Instant::now() + GATHER_TIME;
    while rows.len() < READINGS_MAX
        && let Ok(Some(more)) = timeout_at(until, further.next()).await
    {
        rows.extend(more);
    }
}

/// Ends `rows` at a shutdown signal, so that the gathered ones are posted. The last item is then an
/// error, because the input may have had more.
fn until_signal(rows: Items) -> Items {
    let signal = Box::pin(shutdown_signal());
    let items = stream::unfold(Some((rows, signal)), async |state| {
        let (mut rows, mut signal) = state?;
        tokio::select! {
            biased;
            asked = &mut signal => {
                let ended = Failure::failed("a signal has ended the input");
                let waiting = iter::from_fn(|| rows.next().now_or_never()?).take(WAITING_MAX);
                Some((waiting.chain([Err(asked.err().unwrap_or(ended))]).collect(), None))
            }
            row = rows.next() => Some((vec![row?], Some((rows, signal)))),
        }
    });
    items.flat_map(stream::iter).boxed()
}

fn suggest(rows: u64, output: Output) {
    if rows >= LARGE_ROWS {
        output.note(&format!(
            "each of the {rows} rows becomes a transaction; --batch is faster, takes a fraction of \
             the space at each node, and prints one id per batch"
        ));
    }
}

#[derive(Debug, clap::Args)]
struct DigestArgs {
    /// Post the digest of each file, and of each file in a folder, without its content. That of a
    /// file below 1 MiB is blinded. `weft verify PROOF --content FILE` checks a file later
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with = "content_type")]
    digest: Vec<PathBuf>,
    /// With --digest: also post the name of each file
    #[arg(long, requires = "digest", alias = "name")]
    names: bool,
    /// With --digest: also blind the digests of larger files, and keep no copy of a salt. No check
    /// then works without FILE.salt
    #[arg(long, requires = "digest")]
    blind: bool,
    /// With --digest: post size and SHA-256 also of small files, if their content is no secret
    #[arg(long, requires = "digest", conflicts_with = "blind")]
    no_blind: bool,
}

impl DigestArgs {
    const fn blinds(&self, size: u64) -> bool {
        self.blind || (size < GUESSABLE_BYTES && !self.no_blind)
    }

    fn items(&self, output: Output) -> Result<Items, Failure> {
        let mut files = hash_all(&self.digest)?;
        if files.is_empty() {
            return Err(Failure::usage("--digest found no file").next("check the folder"));
        }
        // A script that posts each new file of a folder would post salts of salts without end.
        files.retain(|file| !is_salt(&file.path));
        if files.is_empty() {
            output.note("note: a salt needs no digest, so nothing is posted");
        }
        let has_salts = files.iter().any(|file| self.blinds(file.size));
        let mut items = Vec::new();
        for file in files {
            let mut digest = match self.blinds(file.size) {
                true => FileDigest {
                    sha256_blinded: Some(file.blind(self.blind)?),
                    ..FileDigest::default()
                },
                false => FileDigest {
                    size: Some(file.size),
                    sha256: Some(hex(&file.sha256)),
                    ..FileDigest::default()
                },
            };
            digest.name = self.names.then_some(file.name);
            let bytes = serde_json::to_vec(&digest).map_err(Failure::failed)?;
            items.push(Ok(Item { place: file.path.display().to_string(), bytes, time: None }));
        }
        if has_salts {
            output.note("note: pass each FILE.salt on with its file; a check needs both");
        }
        Ok(stream::iter(items).boxed())
    }
}
