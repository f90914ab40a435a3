//! Buyers: each handle stands for one state machine, which the caller drives step by step.

use std::{cell::RefCell, sync::Arc};

use data_encoding::HEXLOWER;
use serde_json::Value;
use weft_core::{
    codec::Encode as _,
    epoch::Trust,
    market::{
        batch::SealLevel,
        objects::{Channel, Listing},
        terms::GRACE_MAX,
    },
    time::Time,
    tx::NetworkId,
};
use weft_market::{
    PaidChunk,
    buyer::{
        Buyer, Counter, EndReason, Event, Exposure, Input, Out, PurchaseOptions, Settings, Ticket,
    },
    frame::{Code, Refusal, ToSeller},
    hello::{http_exporter, request_commitment},
};

use super::{batch, channel, chunk_view, listing, split};
use crate::{
    Answer,
    json::{Argument, hex, object},
    key::{self, parse_address},
};

struct Session {
    buyer: Buyer,
    listing: Listing,
    trust: Trust,
    /// Whether the session buys nothing, and asks for the close of its channel.
    refunds: bool,
}

thread_local! {
    static SESSIONS: RefCell<Vec<Option<Session>>> = const { RefCell::new(Vec::new()) };
}

/// Creates a buyer, and returns its handle.
pub(crate) fn start(request: Argument<'_>) -> Answer {
    let (listing, is_net) = listing(request.field("offer"))?;
    let stored = request.field("channel");
    let signer = request.field("signer");
    let mut wanted = PurchaseOptions::new(listing.clone());
    wanted.spend_max = Some(request.field("spendMax").amount()?);
    if let Some(exposure) = request.field("exposure").optional() {
        wanted.exposure = Exposure::AtMost(exposure.amount()?);
    }
    wanted.level = match request.field("level").text()? {
        "gateway" => SealLevel::Gateway,
        "batch" => SealLevel::Batch,
        "message" => SealLevel::Message,
        _ => return Err("invalid level; pass gateway, batch or message".into()),
    };
    let (terms, chain) = channel::terms(&listing, stored, Time::ZERO)?;
    let id = stored.field("id").decode()?;
    let payer = parse_address(signer.field("address").text()?)?;
    let channel = Channel { id, payer, terms, claimed: 0 };
    let network = signer.field("network").array()?;
    let mut counter = counter(stored.field("counter"))?;
    let refunds = request.field("refunds").optional();
    if refunds.is_some() {
        // The seller then sends no chunk.
        counter = Counter { paid: counter.paid, ..Counter::starting_at(u64::MAX) };
    }
    let settings = Settings { network: NetworkId(network), channel, wanted };
    let mut buyer = Buyer::new(settings, chain, Arc::new(key::open(signer)?.0), counter);
    if let Some(released) = stored.field("counter").field("released").optional()
        && refunds.is_none()
    {
        buyer.restore_released(released.number()?.try_into()?);
    }
    if is_net {
        buyer.count_net_readings();
    }
    if let Some(end) = request.field("end").optional() {
        buyer.stop_before(end.number()?);
    }
    let session =
        Session { buyer, listing, trust: batch::trust(request)?, refunds: refunds.is_some() };
    SESSIONS.with_borrow_mut(|sessions| {
        while sessions.pop_if(|last| last.is_none()).is_some() {}
        sessions.push(Some(session));
        Ok((sessions.len() - 1).into())
    })
}

pub(crate) fn end(handle: Argument<'_>) -> Answer {
    let handle = usize::try_from(handle.number()?)?;
    SESSIONS.with_borrow_mut(|sessions| sessions.get_mut(handle).map(Option::take));
    Ok(Value::Null)
}

/// Returns the commitment to the secret of a request.
pub(crate) fn commitment(secret: Argument<'_>) -> Answer {
    Ok(HEXLOWER.encode(&request_commitment(&secret.array()?)).into())
}

/// Passes one input to a buyer, and returns its outputs.
pub(crate) fn step(request: Argument<'_>) -> Answer {
    let handle = usize::try_from(request.field("handle").number()?)?;
    let now = request.field("now").time()?;
    SESSIONS.with_borrow_mut(|sessions| {
        let session = sessions.get_mut(handle).and_then(Option::as_mut).ok_or("unknown buyer")?;
        let mut out = Out::default();
        for input in session.inputs(request.field("input"))? {
            session.buyer.handle(now, input, &mut out);
        }
        Ok(session.view(out))
    })
}

impl Session {
    fn inputs(&mut self, input: Argument<'_>) -> Answer<Vec<Input>> {
        let one = match input.field("kind").text()? {
            "up" => {
                let challenge = input.field("challenge").array()?;
                let next = input.field("next").array()?;
                let Listing { id, offer, .. } = &self.listing;
                Input::Up { exporter: http_exporter(&offer.endpoint, id, &challenge, &next) }
            }
            "frames" => match split(input.field("frames").bytes()?) {
                Some(frames) if frames.is_empty() => Input::Tick,
                Some(frames) => return Ok(frames.into_iter().map(Input::Frame).collect()),
                None => Input::Malformed,
            },
            "batch" => {
                let body = input.field("body").decode()?;
                let found =
                    batch::proven(body, input.field("proof"), &self.listing, &mut self.trust)?;
                Input::Batch { body, found: found.map(Box::new) }
            }
            "synced" => Input::Synced { ticket: Ticket(input.field("ticket").number()?) },
            "settled" => Input::Channel(None),
            "stop" => Input::Stop,
            "down" => Input::Down,
            kind => return Err(format!("unknown input {kind}").into()),
        };
        Ok(vec![one])
    }

    fn view(&self, Out { write, mut frames, looks, events, close, redial }: Out) -> Value {
        if self.refunds && events.iter().any(|event| matches!(event, Event::Began { .. })) {
            frames.push(ToSeller::Error(Refusal::REFUND));
        }
        let bytes = |is_hello: bool| {
            let selected =
                frames.iter().filter(|frame| matches!(frame, ToSeller::Hello(_)) == is_hello);
            HEXLOWER.encode(&Vec::from_iter(selected.flat_map(ToSeller::to_bytes))).into()
        };
        let write = write.filter(|_| !self.refunds).map(|(Ticket(ticket), counter)| {
            let counter = counter_view(&counter, self.buyer.released());
            object(vec![("ticket", ticket.into()), ("counter", counter)])
        });
        object(vec![
            ("write", write.into()),
            ("hello", bytes(true)),
            ("frames", bytes(false)),
            ("looks", looks.iter().map(hex).collect()),
            ("events", events.iter().filter_map(event_view).collect()),
            ("closes", close.is_some().into()),
            ("redialMs", redial.map(|pause| pause.as_millis()).into()),
            ("epoch", self.trust.config.number.into()),
        ])
    }
}

fn counter(stored: Argument<'_>) -> Answer<Counter> {
    let small = |argument: Argument<'_>| Ok::<u32, crate::Refusal>(argument.number()?.try_into()?);
    let unkeyed = stored.field("unkeyed").items()?.map(|chunk| {
        let index = small(chunk.field("index"))?;
        let ticks = small(chunk.field("ticks"))?;
        let sequence = chunk.field("sequence").number()?;
        let batch = chunk.field("batch").decode()?;
        Ok(PaidChunk { index, sequence, batch, ticks })
    });
    let paid = small(stored.field("paid"))?;
    let next = stored.field("next").number()?;
    Ok(Counter { paid, next, unkeyed: unkeyed.collect::<Answer<_>>()? })
}

fn counter_view(Counter { paid, next, unkeyed }: &Counter, released: u32) -> Value {
    let view = |&PaidChunk { index, sequence, batch, ticks }: &PaidChunk| {
        let index = ("index", index.into());
        let ticks = ("ticks", ticks.into());
        object(vec![index, ticks, ("sequence", sequence.into()), ("batch", hex(&batch))])
    };
    let unkeyed = unkeyed.iter().map(view).collect();
    let paid = ("paid", (*paid).into());
    let next = ("next", (*next).into());
    object(vec![paid, next, ("unkeyed", unkeyed), ("released", released.into())])
}

fn event_view(event: &Event) -> Option<Value> {
    let note = |text: String| vec![("kind", "note".into()), ("text", text.into())];
    Some(object(match event {
        Event::Began { .. } | Event::Paid { .. } => return None,
        Event::Readings { sequence, batch, chunk, .. } => {
            vec![("kind", "chunk".into()), ("chunk", chunk_view(*sequence, *batch, chunk))]
        }
        Event::Gap { from, to } => note(format!("the seller lacks chunks {from} to {}", to - 1)),
        Event::Waiting(refusal) => note(format!("waiting: {refusal}")),
        Event::Ended(reason) => {
            let text = ("text", reason.to_string().into());
            vec![("kind", "end".into()), ("code", end_code(reason).into()), text]
        }
    }))
}

const fn end_code(reason: &EndReason) -> &'static str {
    match reason {
        EndReason::Stopped => "stopped",
        EndReason::SpendCap { .. } => "spending_limit",
        EndReason::DepositUsed | EndReason::ChainUsed => "channel_used",
        EndReason::Settled | EndReason::Refused(Refusal { code: Code::Closed, .. }) => "closed",
        // A small value is a grace, which no extension changes.
        EndReason::Refused(Refusal { code: Code::Expiring, expected, .. })
            if *expected == 0 || *expected > GRACE_MAX.as_millis() =>
        {
            "expiring"
        }
        EndReason::TooDear { .. } => "too_dear",
        EndReason::NotAsSealed { .. } => "not_as_sealed",
        EndReason::Cheated { .. } | EndReason::Silent { .. } => "cheated",
        EndReason::Broken(_) | EndReason::Unsigned(_) | EndReason::Refused(_) => "refused",
    }
}
