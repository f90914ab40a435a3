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
    },
    time::Time,
    tx::NetworkId,
};
use weft_formats::signed::SignatureFault;
use weft_market::{
    buyer::{
        Buyer, ChunkFault, Counter, EndReason, Event, Exposure, Input, Out, PurchaseOptions,
        Settings, Ticket,
    },
    frame::{Code, Refusal, ToBuyer, ToSeller},
    hello::{http_exporter, request_commitment},
    purchase::{PurchaseMachine, Step},
};

use super::{
    batch, channel, chunk_view,
    handles::Handles,
    listing,
    purchase::with_machine,
    record::{counter, counter_view, range_view},
    signatures, split, variant,
};
use crate::{
    Answer,
    json::{Argument, object},
    key::{self, parse_address},
};

struct Session {
    buyer: Buyer,
    listing: Listing,
    trust: Trust,
    /// Handle of the purchase machine. Without one, the session asks for the close of its channel.
    machine: Option<u64>,
}

thread_local! {
    static SESSIONS: RefCell<Handles<Session>> = const { RefCell::new(Handles::new()) };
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
    let (mut counter, mut released) = counter(request.field("counter"))?;
    let machine = request.field("machine").optional().map(Argument::number).transpose()?;
    if machine.is_none() {
        // The seller then sends no chunk.
        counter = Counter { paid: counter.paid, ..Counter::starting_at(u64::MAX) };
        released = 0;
    }
    let settings = Settings { network: NetworkId(network), channel, wanted };
    let mut buyer = Buyer::new(settings, chain, Arc::new(key::open(signer)?.0), counter);
    buyer.restore_released(released);
    buyer.require_signatures(signatures::terms(request)??);
    if let Some(machine) = machine
        && let Step::Session(plan) = with_machine(machine, PurchaseMachine::next_step)?
    {
        buyer.set_guard(plan.guard);
    }
    if is_net {
        buyer.count_net_readings();
    }
    if let Some(end) = request.field("end").optional() {
        buyer.stop_before(end.number()?);
    }
    let session = Session { buyer, listing, trust: batch::trust(request)?, machine };
    Ok(SESSIONS.with_borrow_mut(|sessions| sessions.insert(session)))
}

pub(crate) fn end(handle: Argument<'_>) -> Answer {
    SESSIONS.with_borrow_mut(|sessions| sessions.remove(handle))
}

/// Returns the commitment to the secret of a request.
pub(crate) fn commitment(secret: Argument<'_>) -> Answer {
    Ok(HEXLOWER.encode(&request_commitment(&secret.array()?)).into())
}

/// Passes one input to a buyer, and returns its outputs.
pub(crate) fn step(request: Argument<'_>) -> Answer {
    let now = request.field("now").time()?;
    SESSIONS.with_borrow_mut(|sessions| {
        sessions.find(request.field("handle").number()?)?.handle(now, request.field("input"))
    })
}

impl Session {
    fn handle(&mut self, now: Time, input: Argument<'_>) -> Answer {
        let mut out = Out::default();
        let mut resent_above = None;
        for input in self.inputs(input)? {
            let counter = self.buyer.counter();
            match (&input, self.machine) {
                (Input::Stop, Some(machine)) => with_machine(machine, |it| it.stop())?,
                (Input::Frame(ToBuyer::Welcome(welcome)), _) if welcome.paid < counter.paid => {
                    resent_above = Some(welcome.paid.max(counter.keyed()));
                }
                _ => {}
            }
            self.buyer.handle(now, input, &mut out);
        }
        if let Some(machine) = self.machine {
            with_machine(machine, |it| out.events.iter().for_each(|event| it.handle_event(event)))?;
            if out.events.iter().any(|event| matches!(event, Event::Ended(_))) {
                with_machine(machine, |it| it.handle_guard(self.buyer.take_guard()))?;
            }
        }
        Ok(self.view(out, resent_above))
    }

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
                let found = batch::proven(body, input, &self.listing, &mut self.trust)?;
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

    /// The seller lacks the stored payments above the index `resent_above`.
    fn view(&self, out: Out, resent_above: Option<u32>) -> Value {
        let Out { mut write, mut frames, looks, events, close, redial } = out;
        let mut resent = resent_above.map(|above| variant("resent", vec![("above", above.into())]));
        let refunds = self.machine.is_none();
        if refunds {
            write = None;
            resent = None;
        }
        if refunds && events.iter().any(|event| matches!(event, Event::Began { .. })) {
            frames.push(ToSeller::Error(Refusal::REFUND));
        }
        let bytes = |is_hello: bool| {
            let selected =
                frames.iter().filter(|frame| matches!(frame, ToSeller::Hello(_)) == is_hello);
            HEXLOWER.encode(&Vec::from_iter(selected.flat_map(ToSeller::to_bytes))).into()
        };
        let write = write.map(|(Ticket(ticket), counter)| {
            let counter = counter_view(&counter, self.buyer.released());
            object(vec![("ticket", ticket.into()), ("counter", counter)])
        });
        let lookup = |body| batch::lookup_view(body, self.buyer.sequence_of(body));
        object(vec![
            ("write", write.into()),
            ("hello", bytes(true)),
            ("frames", bytes(false)),
            ("looks", looks.into_iter().map(lookup).collect()),
            (
                "events",
                resent
                    .into_iter()
                    .chain(events.iter().filter_map(|event| self.event_view(event)))
                    .collect(),
            ),
            ("closes", close.is_some().into()),
            ("redialMs", redial.map(|pause| pause.as_millis()).into()),
            ("epoch", self.trust.config.number.into()),
        ])
    }

    fn event_view(&self, event: &Event) -> Option<Value> {
        Some(match event {
            Event::Began { .. } | Event::Paid { .. } => return None,
            Event::Readings { sequence, batch, chunk, .. } => {
                let stream = self.listing.offer.stream.as_str();
                let mut view = chunk_view(*sequence, *batch, chunk);
                if let Some(marks) = signatures::marks_view(stream, chunk, self.trust.kind) {
                    view.as_object_mut()?.insert("signatures".to_owned(), marks);
                }
                variant("chunk", vec![("chunk", view)])
            }
            Event::Gap { from, to } => variant("gap", vec![("chunks", range_view(&(*from..*to)))]),
            Event::Waiting(refusal) => {
                variant("note", vec![("text", format!("waiting: {refusal}").into())])
            }
            Event::Ended(reason) => variant("end", vec![("code", end_code(reason).into())]),
        })
    }
}

pub(super) fn end_code(reason: &EndReason) -> &'static str {
    match reason {
        EndReason::Cheated {
            reason: ChunkFault::Signature(_) | ChunkFault::UnmetDemand, ..
        } => SignatureFault::CODE,
        EndReason::Stopped => "stopped",
        EndReason::SpendCap { .. } | EndReason::DepositUsed | EndReason::ChainUsed => {
            "spending_limit"
        }
        EndReason::Settled | EndReason::Refused(Refusal { code: Code::Closed, .. }) => "closed",
        EndReason::TooDear { .. } => "too_dear",
        EndReason::NotAsSealed { .. } => "not_as_sealed",
        EndReason::Cheated { .. } | EndReason::Silent { .. } => "cheated",
        EndReason::Broken(_) | EndReason::Unsigned(_) | EndReason::Refused(_) => "refused",
    }
}
