//! Reports: a source posts readings, each also as an event of an agreement.

use weft_core::{
    agreement::FUEL_MAX,
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    params::PAYLOAD_BYTES_MAX,
    time::Time,
    tx::{CallInput, ContentType, Data, StreamName},
};
use weft_text::{
    argument::{KEY, STREAM},
    measurement::guess,
};

use super::{field::Selection, session::AgreementSession, summary::AgreementChange};
use crate::{Error, ErrorKind};

/// Maximum number of readings in a body.
const BATCH_READINGS_MAX: usize = 512;

/// Maximum length of a batch, in bytes. The rest of a payload has the stream and the agreement.
const BATCH_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - 128;

impl AgreementSession {
    /// The stream of the account's source, and the value that it counts.
    pub fn own_source(&self, named: Option<&StreamName>) -> Result<(StreamName, Selection), Error> {
        let stream = select_stream(named, self)?;
        let index = self.agreement.spec.source(&self.session.account.address(), &stream);
        let index = index.unwrap_or(0).into();
        Ok((stream, Selection::of(&self.rules, &self.agreement.spec, &self.sources, index)))
    }

    /// Posts the first of `readings` that fit into one body, and returns their number.
    pub async fn report(
        &mut self,
        stream: &StreamName,
        readings: &[Reading],
    ) -> Result<(usize, AgreementChange), Error> {
        let (count, data, fuel) = next_batch(readings, stream, self)?;
        Ok((count, self.call(CallInput::Reading(data), fuel).await?))
    }
}

/// A bare number is the value of the field.
pub(crate) fn one_reading(value: &str, selection: Selection, time: Time) -> Result<Reading, Error> {
    let is_bare = selection.origin.is_some() && value.parse::<f64>().is_ok();
    let content = if is_bare { selection.at("") } else { selection }.content(value);
    let content = content.map_err(|error| {
        Error::usage(error).next("send a number, or a payload with the field of the source")
    });
    let bytes = content?.into_bytes();
    Ok(Reading { time, content_type: guess(&bytes), bytes })
}

fn select_stream(named: Option<&StreamName>, open: &AgreementSession) -> Result<StreamName, Error> {
    let own = open.session.account.address();
    let sources = open.sources.iter().filter(|source| {
        source.account == own && named.is_none_or(|named| source.carries(named.as_str()))
    });
    let mut streams = sources.map(|source| &source.stream);
    match (streams.next(), streams.next()) {
        (Some(only), None) => Ok(only.clone()),
        (Some(first), Some(second)) => {
            let cause = format!("this account is the source of {first} and of {second}");
            Err(Error::usage(cause).next(format!("select one with {STREAM}")))
        }
        (None, _) => {
            let stream = named.map_or(String::new(), |stream| format!("{stream} of "));
            let account = open.session.ledger.named(&own);
            Err(Error::new(
                ErrorKind::Refused,
                format!("{stream}{account} is no source of the agreement"),
            )
            .next(format!("check {KEY} and {STREAM}; `weft agree show` lists the sources")))
        }
    }
}

/// The first readings that fit into one body and its fuel: their count, batch and fuel.
fn next_batch(
    readings: &[Reading],
    stream: &StreamName,
    open: &AgreementSession,
) -> Result<(usize, Data, u32), Error> {
    let try_first = |count: usize| {
        let chunk = Chunk::new(readings.iter().take(count).cloned().collect());
        let bytes = chunk.ok().map(|chunk| chunk.to_bytes());
        let bytes = bytes.filter(|bytes| bytes.len() <= BATCH_BYTES_MAX).ok_or_else(|| {
            Error::usage("the reading is too long for one body").next("send one number")
        })?;
        let stream = stream.clone();
        let content_type = ContentType::BATCH;
        let data = Data { stream, content_type, bytes: bytes.into() };
        let own = open.session.account.address();
        let now = open.now();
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
