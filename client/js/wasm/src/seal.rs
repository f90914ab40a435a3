//! Bodies: drafts without a sequence, and their signatures.
//!
//! Invariant: a draft has passed all checks, so an invalid input uses no sequence.

use serde_json::Value;
use weft_core::{
    address::Address,
    digest::KeyId,
    tx::{Body, CommitRef, ContentType, NetworkId, Output, SealedBody},
    units::{Amount, Sequence},
};
use weft_device::{Builder, REGISTRATION_STREAM};

use crate::{
    Answer,
    json::{Argument, hex, object},
    key::{self, network_kind},
};

/// Builder of drafts. [`sign`] replaces network, issuer and sequence.
pub(crate) const UNASSIGNED: Builder = Builder::new(NetworkId([0; 4]), Address::of(KeyId([0; 32])));

pub(crate) fn draft_transfer(request: Argument<'_>) -> Answer {
    let kind = network_kind(request.field("prefix").text()?)?;
    let to = Address::parse(request.field("to").text()?.trim(), kind)?;
    let digits = request.field("amount").text()?;
    let amount = digits.parse().ok().filter(|amount| *amount > 0).map(Amount).ok_or_else(|| {
        format!("invalid amount {digits}: pass whole base units from 1 to {}", u64::MAX)
    })?;
    let beacon =
        request.field("beacon").optional().map_or(Ok(CommitRef::NONE), Argument::decode)?;
    let draft = UNASSIGNED
        .transfer(Sequence::ZERO, vec![Output { to, amount }], request.field("reference").text()?)?
        .time(request.field("time").time()?)
        .expires(request.field("expires").time()?);
    Ok(hex(draft.beacon(beacon).body()))
}

/// Signs `drafts`, with consecutive sequences from `first` on.
pub(crate) fn sign(request: Argument<'_>) -> Answer {
    let (key, builder) = key::open(request.field("signer"))?;
    let first = request.field("first").number()?;
    let mut sealed = Vec::new();
    for (draft, sequence) in request.field("drafts").items()?.zip(first..) {
        let Body { time, expires, beacon, payload, .. } = draft.decode()?;
        let draft = builder.payload(Sequence(sequence), payload)?;
        sealed.push(view(&draft.time(time).expires(expires).beacon(beacon).seal(&key)?));
    }
    Ok(Value::Array(sealed))
}

/// Signs the body with sequence 0. The bytes are those of the tiny client, and the same each time.
pub(crate) fn register(signer: Argument<'_>) -> Answer {
    let (key, builder) = key::open(signer)?;
    let draft = builder.reading(Sequence::ZERO, REGISTRATION_STREAM, ContentType::RAW, [])?;
    Ok(view(&draft.seal(&key)?))
}

fn view(sealed: &SealedBody) -> Value {
    let body = hex(&sealed.body.id());
    let sequence = sealed.body.sequence.0.into();
    object(vec![("body", body), ("sequence", sequence), ("bytes", hex(sealed))])
}
