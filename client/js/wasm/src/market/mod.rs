//! Purchases: the state machines of `weft-market`, with the offers and chunks of their requests.

mod batch;
mod bill;
mod buyer;
mod channel;
mod handles;
mod holdings;
mod planner;
mod purchase;
mod record;
mod sample;
mod signatures;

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
        "billApply" => bill::apply(argument),
        "billDelay" => bill::delay(argument),
        "billLine" => bill::describe(argument),
        "billOpen" => bill::open(argument),
        "billSum" => bill::sum(argument),
        "buyerEnd" => buyer::end(argument),
        "buyerStart" => buyer::start(argument),
        "buyerStep" => buyer::step(argument),
        "cells" => cells(argument),
        "channelChange" => channel::draft_change(argument),
        "channelOpen" => channel::draft_open(argument),
        "channelSettle" => record::settle(argument),
        "channelSkip" => record::skip(argument),
        "chunkExport" => holdings::admit(argument),
        "chunkExportEnd" => holdings::end_export(argument),
        "chunkExportStart" => Ok(holdings::start_export()),
        "chunkHold" => holdings::add(argument),
        "chunkHoldEnd" => holdings::end(argument),
        "chunkHoldStart" => holdings::start(argument),
        "chunkKeptProof" => batch::verify_kept(argument),
        "chunkOf" => batch::sequence(argument),
        "chunkProven" => batch::is_proven(argument),
        "chunkSet" => record::join(argument),
        "commitment" => buyer::commitment(argument),
        "periodAffords" => purchase::affords(argument),
        "periodMissing" => purchase::missing(argument),
        "plannerEnd" => planner::end(argument),
        "plannerStart" => planner::start(argument),
        "plannerStep" => planner::step(argument),
        "plannerStore" => planner::store_name(argument),
        "purchaseEnd" => purchase::end(argument),
        "purchaseStart" => purchase::start(argument),
        "purchaseStep" => purchase::step(argument),
        "sample" => sample::verify(argument),
        "sampleBatches" => sample::batches(argument),
        "signatureOfOffer" => signatures::offer_fault(argument),
        "signatureOfReading" => signatures::reading_fault(argument),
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

    fn tuple<const N: usize>(self) -> Answer<[Self; N]> {
        let items = Vec::from_iter(self.items()?);
        Ok(items.as_slice().try_into()?)
    }

    /// An amount is decimal text.
    fn amount(self) -> Answer<Amount> {
        Ok(Amount(self.text()?.parse()?))
    }
}

fn amount_view(amount: Amount) -> Value {
    amount.0.to_string().into()
}

/// An object with the field `kind`.
fn variant(kind: &str, mut fields: Vec<(&str, Value)>) -> Value {
    fields.push(("kind", kind.into()));
    object(fields)
}

/// On the ledger, a net reading is a reading.
fn ledger_unit(name: &str) -> Option<Unit> {
    if name == OfferDetails::NET_UNIT { Some(Unit::Reading) } else { Unit::from_name(name) }
}

/// Reads the parts of a node's offer that a buyer checks. The flag tells whether it is net.
fn listing(offer: Argument<'_>) -> Answer<(Listing, bool)> {
    let name = offer.field("unit").text()?;
    let is_net = name == OfferDetails::NET_UNIT;
    let unit = ledger_unit(name);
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
