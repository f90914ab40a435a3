//! `weft agree report` and `evidence`: present new or earlier readings to an agreement.
//!
//! Invariant: a body is posted after the previous one is final, so the module gets the readings in
//! the order of their times.
//!
//! Invariant: `evidence` skips a body that changes nothing, so a repeated command continues where
//! an interrupted one stopped.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use clap::ArgGroup;
use data_encoding::HEXLOWER_PERMISSIVE;
use futures_util::future::try_join_all;
use serde::Deserialize;
use serde_json::Value;
use weft_api::{
    TimeQuery,
    agreements::member_body_id,
    time_text::{self, TimeZone},
};
use weft_core::{
    agreement::ReadingEvidence,
    codec::Decode as _,
    digest::{BodyId, TxId},
    market::batch::{Chunk, Reading},
    time::Time,
    tx::{Body, CallInput, ContentType, Data, StreamName},
};
use weft_import::text::lines;
use weft_sdk::{
    agreements::{
        sensors::SourceKind,
        session::{AGREEMENTS, AgreementSession},
    },
    devices::PAGE,
    ids::IdKind,
    query::retry,
};
use weft_text::{ids::ShortId, parse::parse_content_type};

use super::{AgreementId, change::show_change, reading_file::FileFormat};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Maximum number of bodies that one command presents, and of rows in the file of chunks.
const ITEMS_MAX: usize = 1_000_000;

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("input").required(true).args(["value", "readings"]))]
pub(super) struct ReportArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// One reading, measured now, such as 4.1
    #[arg(allow_negative_numbers = true)]
    value: Option<String>,
    /// CSV or JSON Lines with times and values
    #[arg(long, value_name = "FILE")]
    readings: Option<PathBuf>,
    /// Skip the readings of the file before this time, to continue an interrupted command
    #[arg(long, value_name = "TIME", conflicts_with = "value")]
    since: Option<String>,
    /// Stream of the source [default: the only one of your account in the agreement]
    #[arg(long, value_parser = StreamName::parse)]
    stream: Option<StreamName>,
    #[command(flatten)]
    format: FileFormat,
}

pub(super) async fn report(
    args: &ReportArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let id = &args.agreement.id;
    let Some(file) = &args.readings else {
        let value = args.value.as_deref().unwrap_or_default();
        let stream = args.stream.as_ref().map(StreamName::as_str);
        return show_change(&signer.client(output)?.report(id, value, stream).await?, output);
    };
    let mut open = open(id, signer, output).await?;
    let (stream, selection) = open.own_source(args.stream.as_ref())?;
    let spec = &open.agreement.spec;
    let index = spec.sources.iter().position(|source| source.stream == stream).unwrap_or_default();
    let kind = SourceKind::of(&open.rules, spec, index);
    let (mut readings, sensors) = args.format.read(file, &selection, kind, output)?;
    if kind == SourceKind::Tickets
        && selection.field.unit.is_none()
        && let Some(unit) = sensors.unit()
    {
        output.note(&format!(
            "warning: the file counts in {unit:?}, but the terms have no unit; check that the \
             other source and the price have the same one"
        ));
    }
    if let Some(text) = &args.since {
        let since = time_text::parse_past(text, open.now(), &TimeZone::UTC);
        let since = since.map_err(|error| Failure::usage(error).during("--since"))?;
        readings.retain(|reading| reading.time >= since);
    }
    let mut rest = readings.as_slice();
    while let [next, ..] = rest {
        if open.agreement.has_ended() {
            let count = rest.len();
            output.note(&format!("note: the agreement has ended; {count} readings are not posted"));
            break;
        }
        let posted = readings.len() - rest.len();
        let sent = open.report(&stream, rest).await;
        let (count, change) = sent.map_err(|error| interrupted(error.into(), posted, next.time))?;
        show_change(&change, output)?;
        rest = rest.split_at(count).1;
    }
    Ok(())
}

fn interrupted(failure: Failure, posted: usize, next: Time) -> Failure {
    if posted == 0 {
        return failure;
    }
    let again = format!("continue with --since {}", time_text::format(next, &TimeZone::UTC));
    let step = failure.next_step().map_or(again.clone(), |step| format!("{step}; then {again}"));
    failure.during(format!("after {posted} readings")).next(step)
}

#[derive(Debug, clap::Args)]
pub(super) struct EvidenceArgs {
    #[command(flatten)]
    agreement: AgreementId,
    /// Transactions to present, in this order [default: those of all sources in the range]
    #[arg(value_name = "TRANSACTION", conflicts_with_all = ["since", "until", "stream"])]
    transactions: Vec<ShortId>,
    /// Start of the range: 2027-01-15, or a span before now [default: start of the agreement]
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// End of the range, exclusive
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Only the source with this stream
    #[arg(long, value_parser = StreamName::parse)]
    stream: Option<StreamName>,
    /// Readings of sealed batches, as `weft market buy` or `weft grant read` print them with --json
    #[arg(long, value_name = "FILE")]
    chunks: Option<PathBuf>,
}

/// A reading in the file of `--chunks`.
#[derive(Deserialize)]
struct ChunkRow {
    blinding: Option<String>,
    /// The encoded reading, if the other members do not give its exact bytes and time.
    stored: Option<String>,
    /// Above 0 in the further rows of a reading with several times.
    #[serde(default)]
    part: u16,
    #[serde(alias = "body")]
    batch: String,
    time: u64,
    /// A name or a number.
    content_type: Value,
    text: Option<String>,
    data: Option<String>,
}

/// The readings of sealed batches, by body.
type Chunks = BTreeMap<BodyId, Vec<Reading>>;

pub(super) async fn evidence(
    args: &EvidenceArgs,
    signer: &SignerArgs,
    output: Output,
) -> Result<(), Failure> {
    let chunks = args.chunks.as_deref().map(read_chunks).transpose()?.unwrap_or_default();
    let mut open = open(&args.agreement.id, signer, output).await?;
    let transactions = match args.transactions.as_slice() {
        [] => find_transactions(args, &open, output).await?,
        named => {
            let node = &open.session.ledger.node;
            try_join_all(named.iter().map(|id| IdKind::Transaction.resolve(id, node))).await?
        }
    };
    let mut presented = 0;
    let mut unchanged = 0;
    for id in &transactions {
        if open.agreement.has_ended() {
            break;
        }
        let is_new = present(id, &chunks, &mut open, output).await;
        match is_new.map_err(|failure| failure.during(format!("transaction {id}")))? {
            true => presented += 1,
            false => unchanged += 1,
        }
    }
    let count = transactions.len();
    output.note(&format!("presented {presented} of {count} bodies; {unchanged} change nothing"));
    Ok(())
}

/// The transactions with readings in the range, by the time of their first reading.
async fn find_transactions(
    args: &EvidenceArgs,
    open: &AgreementSession,
    output: Output,
) -> Result<Vec<TxId>, Failure> {
    let parse = |text: &Option<String>| {
        let parse = |text| time_text::parse_past(text, open.now(), &TimeZone::UTC);
        text.as_deref().map(parse).transpose().map_err(Failure::usage)
    };
    let since = parse(&args.since)?.or(open.agreement.start);
    let until = parse(&args.until)?;
    let ledger = &open.session.ledger;
    let mut seen = BTreeSet::new();
    let mut found = BTreeMap::new();
    let sources = open.sources.iter();
    for source in
        sources.filter(|one| args.stream.as_ref().is_none_or(|name| one.carries(name.as_str())))
    {
        let issuer = Some(source.account.text(ledger.kind));
        let limit = Some(PAGE);
        let mut query = TimeQuery { since, until, issuer, limit, ..TimeQuery::default() };
        loop {
            let request =
                async || ledger.node.readings_by_time(source.stream.as_str(), &query).await;
            let page = retry(query.after.is_some(), output.notes(), request).await?;
            if page.pruned_before.is_some_and(|ms| since < Some(Time::from_millis(ms))) {
                let next = "select an archive with --node, or a later --since";
                let cause = "the node has deleted readings of the range";
                return Err(Failure::new(Exit::NotFound, cause).next(next));
            }
            for reading in page.readings.iter().filter(|reading| seen.insert(reading.id)) {
                found.insert((reading.decoded.time, found.len()), reading.id);
            }
            if found.len() > ITEMS_MAX {
                let cause = format!("the range has more than {ITEMS_MAX} bodies");
                return Err(Failure::usage(cause).next("present it in parts, with --until"));
            }
            if !page.more {
                break;
            }
            query.after = Some(page.next);
        }
    }
    if found.is_empty() {
        return Err(Failure::new(Exit::NotFound, "no source has a final reading in the range")
            .next("compare the sources of `weft agree show` with `weft streams`"));
    }
    Ok(found.into_values().collect())
}

/// Presents a transaction. Returns false, and posts nothing, if the module would change nothing.
async fn present(
    id: &TxId,
    chunks: &Chunks,
    open: &mut AgreementSession,
    output: Output,
) -> Result<bool, Failure> {
    let node = &open.session.ledger.node;
    let mut input = node.evidence(id).await?;
    let (member, evidence) = match &mut input {
        CallInput::MemberEvidence(member) => (member_body_id(member), &mut member.evidence),
        CallInput::Evidence(evidence) => (None, &mut **evidence),
        _ => return Err(Failure::failed("the node returned no evidence")),
    };
    evidence.chunk = sealed_chunk(evidence, member, chunks)?;
    let event =
        evidence.event(&open.agreement, &open.session.account.address()).ok_or_else(|| {
            Failure::new(Exit::Refused, "the reading is of no source of the agreement")
                .next("`weft agree show` lists the sources")
        })?;
    let step = open.try_event(event)?;
    let before = &open.agreement;
    let after = &step.after;
    let is_same =
        (before.status, &before.state, before.timer) == (after.status, &after.state, after.timer);
    if is_same && step.effects.is_empty() {
        return Ok(false);
    }
    let change = open.call(input, step.declared_fuel()).await?;
    show_change(&change, output).map(|()| true)
}

/// The chunk that the evidence needs, if its reading is a sealed batch. `member` is the body id of
/// a reading in a bundle.
fn sealed_chunk(
    evidence: &ReadingEvidence,
    member: Option<BodyId>,
    chunks: &Chunks,
) -> Result<Option<Chunk>, Failure> {
    let body = Body::from_bytes(&evidence.body).map_err(Failure::failed)?;
    let Some(batch) = body.payload.reading().and_then(Data::sealed_batch) else { return Ok(None) };
    let readings = chunks.get(&member.unwrap_or_else(|| body.id())).cloned().unwrap_or_default();
    // A gateway blinds with raw bytes.
    let as_raw = |one: &Reading| match one.content_type {
        ContentType::BLINDING => Reading { content_type: ContentType::RAW, ..one.clone() },
        _ => one.clone(),
    };
    let private = readings.iter().map(as_raw).collect();
    let mut candidates = [readings, private].into_iter().filter_map(|all| Chunk::new(all).ok());
    candidates.find(|chunk| chunk.root() == batch.plain_root).map(Some).ok_or_else(|| {
        let cause = format!("the exact readings of sealed chunk {} are missing", batch.chunk);
        Failure::usage(cause).next("pass them with --chunks FILE; evidence makes them public")
    })
}

fn read_chunks(file: &Path) -> Result<Chunks, Failure> {
    let mut chunks = Chunks::new();
    let mut blindings = Vec::new();
    for (number, line) in (1..).zip(lines(file)?) {
        let line = line?;
        let row = serde_json::from_str::<ChunkRow>(&line).ok();
        if line.trim().is_empty() || row.as_ref().is_some_and(|row| row.part > 0) {
            continue;
        }
        let (body, reading, blinding) =
            row.and_then(parse_row).filter(|_| number <= ITEMS_MAX).ok_or_else(|| {
                Failure::usage(format!("{}, line {number}: no reading of a chunk", file.display()))
                    .next(format!("save up to {ITEMS_MAX} lines of `weft grant read --json`"))
            })?;
        chunks.entry(body).or_default().push(reading);
        blindings.extend(blinding.map(|bytes| (body, bytes)));
    }
    for (body, bytes) in blindings {
        let readings = chunks.entry(body).or_default();
        let time = readings.last().map_or(Time::ZERO, |last| last.time);
        readings.push(Reading { time, content_type: ContentType::BLINDING, bytes });
    }
    Ok(chunks)
}

fn parse_row(row: ChunkRow) -> Option<(BodyId, Reading, Option<Vec<u8>>)> {
    let ChunkRow { batch, time, content_type, text, data, blinding, stored, .. } = row;
    let unhex = |digits: String| HEXLOWER_PERMISSIVE.decode(digits.as_bytes());
    let reading = match stored {
        Some(digits) => Reading::from_bytes(&unhex(digits).ok()?).ok()?,
        None => Reading {
            time: Time::from_millis(time),
            content_type: parse_content_type(content_type.to_string().trim_matches('"')).ok()?,
            bytes: text.map(String::into_bytes).or_else(|| unhex(data?).ok())?,
        },
    };
    Some((batch.parse().ok()?, reading, blinding.map(unhex).transpose().ok()?))
}

/// Opens the account of `signer`, and an agreement that has not ended.
pub(super) async fn open(
    id: &str,
    signer: &SignerArgs,
    output: Output,
) -> Result<AgreementSession, Failure> {
    Ok(AgreementSession::open(
        id,
        signer.connect(AGREEMENTS, None, output).await?,
        signer.key.as_deref(),
    )
    .await?)
}
