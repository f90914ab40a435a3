//! Purchases: the buyer of `weft-market`, with the offers, frames and chunks of its requests.

mod batch;
mod buyer;
mod channel;
mod sample;

use data_encoding::HEXLOWER;
use serde_json::Value;
use weft_core::{
    codec::Decode as _,
    digest::BodyId,
    market::{
        batch::{Chunk, Reading},
        details::OfferDetails,
        objects::Listing,
        terms::{Sample, Unit},
    },
    time::Time,
    tx::{Offer, StreamName, Title},
    units::Amount,
};
use weft_market::frame::{Splitter, ToBuyer};

use crate::{
    Answer,
    json::{Argument, hex, object},
    key::parse_address,
};

pub(crate) fn handle_request(name: &str, argument: Argument<'_>) -> Answer {
    match name {
        "buyerEnd" => buyer::end(argument),
        "buyerStart" => buyer::start(argument),
        "buyerStep" => buyer::step(argument),
        "cells" => cells(argument),
        "channelChange" => channel::draft_change(argument),
        "channelOpen" => channel::draft_open(argument),
        "chunkOf" => batch::sequence(argument),
        "commitment" => buyer::commitment(argument),
        "sample" => sample::verify(argument),
        "sampleBatches" => sample::batches(argument),
        name => Err(crate::unknown(name)),
    }
}

/// Returns texts as cells that no spreadsheet executes.
fn cells(texts: Argument<'_>) -> Answer {
    texts
        .items()?
        .map(|text| Ok(Value::from(&*weft_formats::foreign::cell(text.text()?))))
        .collect()
}

impl Argument<'_> {
    fn array<const N: usize>(self) -> Answer<[u8; N]> {
        Ok(self.bytes()?.as_slice().try_into()?)
    }

    /// An amount is decimal text.
    fn amount(self) -> Answer<Amount> {
        Ok(Amount(self.text()?.parse()?))
    }
}

/// Reads the parts of a node's offer that a buyer checks. The flag tells whether it is net.
fn listing(offer: Argument<'_>) -> Answer<(Listing, bool)> {
    let name = offer.field("unit").text()?;
    let is_net = name == OfferDetails::NET_UNIT;
    let unit = Unit::from_name(name).or(is_net.then_some(Unit::Reading));
    let terms = Offer {
        stream: StreamName::parse(offer.field("stream").text()?)?,
        source: parse_address(offer.field("source").text()?)?,
        title: Title::parse(offer.field("title").text()?)?,
        unit: unit.ok_or_else(|| format!("unknown unit {name:?}; update the client"))?,
        price: offer.field("price").amount()?,
        sample: Sample { readings: 0, delay_s: 0 },
        endpoint: offer.field("endpoint").decode()?,
        addresses: Vec::new(),
        terms: [0; 32],
        expiry: Time::ZERO,
    };
    let id = offer.field("id").decode()?;
    let seller = parse_address(offer.field("seller").text()?)?;
    Ok((Listing { id, seller, bond: Amount::ZERO, offer: terms }, is_net))
}

/// The frames in an answer of a seller; `None` if one of them is malformed.
fn split(bytes: Vec<u8>) -> Option<Vec<ToBuyer>> {
    let mut bytes = bytes.into();
    let mut splitter = Splitter::new();
    let mut frames = Vec::new();
    while let Some(frame) = splitter.split(&mut bytes).ok()? {
        frames.push(ToBuyer::from_bytes(&frame).ok()?);
    }
    splitter.is_between_frames().then_some(frames)
}

fn chunk_view(sequence: u64, batch: BodyId, chunk: &Chunk) -> Value {
    let view = |Reading { time, content_type, bytes }: &Reading| {
        let fields =
            [time.as_millis().into(), content_type.0.into(), HEXLOWER.encode(bytes).into()];
        Value::Array(fields.into())
    };
    let readings = chunk.without_blinding().iter().map(view).collect();
    object(vec![("sequence", sequence.into()), ("batch", hex(&batch)), ("readings", readings)])
}
