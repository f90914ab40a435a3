//! `weft agree report`: posts readings of a source, each also as an event of an agreement.
//!
//! Invariant: a body is posted after the previous one is final, so the module gets the readings in
//! the order of their times.

use std::path::PathBuf;

use clap::ArgGroup;
use weft_client::host::time_text::{self, TimeZone};
use weft_core::{
    agreement::FUEL_MAX,
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{CallInput, ContentType, Data, StreamName},
};
use weft_sdk::{agreements::source::carries, content::guess};

use super::{AgreementId, field::Selection, reading_file::FileFormat, session::AgreementSession};
use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Maximum number of readings in a body.
const BATCH_READINGS_MAX: usize = 512;

/// Maximum length of a batch, in bytes. The rest of a payload has the stream and the agreement.
const BATCH_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - 128;

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("input").required(true).args(["value", "readings"]))]
pub(super) struct Args {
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

pub(super) async fn run(args: &Args, signer: &SignerArgs, output: Output) -> Result<(), Failure> {
    let mut open = AgreementSession::open(&args.agreement.id, signer, output).await?;
    let stream = select_stream(args.stream.as_ref(), &open)?;
    let index = open.agreement.spec.source(&open.session.account.address(), &stream);
    let selection = Selection::of(&open.rules, &open.agreement.spec, index.unwrap_or(0).into());
    let mut readings = match &args.readings {
        Some(file) => args.format.read(file, &selection, output)?,
        None => {
            vec![one_reading(args.value.as_deref().unwrap_or_default(), selection, open.now())?]
        }
    };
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
        let (count, sent) = match next_batch(rest, &stream, &open) {
            Ok((count, data, fuel)) => {
                (count, open.call(CallInput::Reading(data), fuel, output).await)
            }
            Err(failure) => (0, Err(failure)),
        };
        sent.map_err(|failure| interrupted(failure, readings.len() - rest.len(), next.time))?;
        rest = rest.split_at(count).1;
    }
    Ok(())
}

/// A bare number is the value of the field.
fn one_reading(value: &str, selection: Selection, time: Time) -> Result<Reading, Failure> {
    let is_bare = selection.origin.is_some() && value.parse::<f64>().is_ok();
    let content = if is_bare { selection.at("") } else { selection }.content(value);
    let content = content.map_err(|error| {
        Failure::usage(error).next("send a number, or a payload with the field of the source")
    });
    let bytes = content?.into_bytes();
    Ok(Reading { time, content_type: guess(&bytes), bytes })
}

fn select_stream(
    named: Option<&StreamName>,
    open: &AgreementSession,
) -> Result<StreamName, Failure> {
    let own = open.session.account.address();
    let sources = open.agreement.spec.sources.iter().filter(|source| source.account == own);
    let streams = sources.map(|source| &source.stream);
    let mut streams =
        streams.filter(|stream| named.is_none_or(|named| carries(stream.as_str(), named.as_str())));
    match (streams.next(), streams.next()) {
        (Some(only), None) => Ok(only.clone()),
        (Some(first), Some(second)) => {
            let cause = format!("this account is the source of {first} and of {second}");
            Err(Failure::usage(cause).next("select one with --stream"))
        }
        (None, _) => {
            let stream = named.map_or(String::new(), |stream| format!("{stream} of "));
            let account = open.session.ledger.named(&own);
            Err(Failure::new(
                Exit::Refused,
                format!("{stream}{account} is no source of the agreement"),
            )
            .next("check --key and --stream; `weft agree show` lists the sources"))
        }
    }
}

/// The first readings that fit into one body and its fuel: their count, batch and fuel.
fn next_batch(
    readings: &[Reading],
    stream: &StreamName,
    open: &AgreementSession,
) -> Result<(usize, Data, u32), Failure> {
    let try_first = |count: usize| {
        let chunk = Chunk::new(readings.iter().take(count).cloned().collect());
        let bytes = chunk.ok().map(|chunk| chunk.to_bytes());
        let bytes = bytes.filter(|bytes| bytes.len() <= BATCH_BYTES_MAX).ok_or_else(|| {
            Failure::usage("the reading is too long for one body").next("send one number")
        })?;
        let (stream, content_type) = (stream.clone(), ContentType::BATCH);
        let data = Data { stream, content_type, bytes: bytes.into() };
        let (own, now) = (open.session.account.address(), open.now());
        let event = open.agreement.live_reading(&own, &data, now, now);
        let step = open.try_event(event.expect("the data is a batch of a source"))?;
        Ok((count, data, step.declared_fuel()))
    };
    let mut count = readings.len().min(BATCH_READINGS_MAX);
    loop {
        match try_first(count) {
            Ok(batch @ (_, _, ..FUEL_MAX)) => return Ok(batch),
            last if count == 1 => return last,
            _ => count /= 2,
        }
    }
}

fn interrupted(failure: Failure, posted: usize, next: Time) -> Failure {
    if posted == 0 {
        return failure;
    }
    let again = format!("continue with --since {}", time_text::format(next, &TimeZone::UTC));
    let step = failure.next_step().map_or(again.clone(), |step| format!("{step}; then {again}"));
    failure.during(format!("after {posted} readings")).next(step)
}
