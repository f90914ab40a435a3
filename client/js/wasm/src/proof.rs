//! Proof verification against a trusted committee.
//!
//! Invariant: readings and payments come from the proof, and only from a body that took effect.

use serde_json::Value;
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::Decode as _,
    epoch::{EpochProof, Trust, TrustFileError},
    genesis::Genesis,
    keys::DeviceVerifier,
    outcome::Outcome,
    time::Time,
    tx::{Output, Payload},
};

use crate::{
    Answer,
    json::{Argument, hex, object},
};

/// Returns the statements of a valid proof.
pub(crate) fn verify(request: Argument<'_>) -> Answer {
    let trust = read_trust(&request.field("trust").bytes()?)?;
    let linked: EpochProof = request.field("proof").decode()?;
    let (proven, _) = trust.verify_proof(&linked, &DeviceVerifier)?;
    let body = &linked.proof.body;
    Authentic::executed(body, proven.outcome)
        .ok_or_else(|| format!("the body is no statement of its issuer: {}", proven.outcome))?;
    let applied = (proven.outcome == Outcome::Applied).then_some(&body.payload);
    let data = applied.and_then(Payload::reading);
    let rows = data.map(|data| {
        let (stream, time) = (data.stream.as_str(), body.time.as_millis());
        weft_formats::decode(stream, data.content_type, &data.bytes, time)
    });
    Ok(object(vec![
        ("genesis", hex(&trust.genesis)),
        ("id", hex(&proven.tx)),
        ("body", hex(&proven.body)),
        ("issuer", body.issuer.text(trust.kind).into()),
        ("commit", proven.commit.0.into()),
        ("applied", applied.is_some().into()),
        ("outcome", proven.outcome.to_string().into()),
        ("notBefore", proven.not_before.ok().map(Time::as_millis).into()),
        ("notAfter", proven.not_after.as_millis().into()),
        ("stream", data.map_or("", |data| data.stream.as_str()).into()),
        ("rows", serde_json::to_value(rows.unwrap_or_default())?),
        ("payments", Value::Array(payments(applied, trust.kind))),
    ]))
}

/// Reads the committee of a committee file, or of the bytes of a genesis.
pub(crate) fn read_trust(file: &[u8]) -> Answer<Trust> {
    let unknown = "unknown form of a committee; pass the content of the file that \
                   `weft committee save FILE --committee genesis.toml` writes";
    Ok(match String::from_utf8_lossy(file).parse() {
        Err(TrustFileError::OtherFormat) => {
            Trust::from(&Genesis::from_bytes(file).map_err(|_| unknown)?)
        }
        parsed => parsed?,
    })
}

fn payments(payload: Option<&Payload>, kind: NetworkKind) -> Vec<Value> {
    let Some(Payload::Transfer(transfer)) = payload else { return Vec::new() };
    let reference = String::from_utf8_lossy(transfer.reference());
    let view = |Output { to, amount }: &Output| {
        object(vec![
            ("to", to.text(kind).into()),
            ("amount", amount.to_string().into()),
            ("reference", (*reference).into()),
        ])
    };
    transfer.outputs().iter().map(view).collect()
}
