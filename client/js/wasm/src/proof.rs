//! Proof verification against a trusted committee.
//!
//! Invariant: readings and payments come from the proof, and only from a body that took effect.

use serde_json::Value;
use weft_core::{
    address::NetworkKind,
    authenticity::Authentic,
    codec::Decode as _,
    epoch::{InclusionProof, Trust, TrustFileError},
    genesis::Genesis,
    keys::DeviceVerifier,
    outcome::Outcome,
    proof::Proven,
    time::Time,
    tx::{BodyReading, Output, Payload},
};

use crate::{
    Answer,
    json::{Argument, hex, object},
};

/// Returns the statements of a valid proof.
pub(crate) fn verify(request: Argument<'_>) -> Answer {
    let trust = read_trust(&request.field("trust").bytes()?)?;
    let proof: InclusionProof = request.field("proof").decode()?;
    let (proven, _) = proof.verify(&trust, &DeviceVerifier)?;
    let body = &proof.linked.proof.body;
    Authentic::executed(body, proven.outcome)
        .ok_or_else(|| format!("the body is no statement of its issuer: {}", proven.outcome))?;
    let applied = (proven.outcome == Outcome::Applied).then_some(&body.payload);
    let readings = body.readings().filter(|_| applied.is_some());
    let readings = readings.map(|reading| reading_view(&proven, reading));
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
        ("readings", readings.collect::<Answer>()?),
        ("payments", Value::Array(payments(applied, trust.kind))),
    ]))
}

/// Returns the ids of transaction and body that a proof states, without verification.
pub(crate) fn claimed_ids(proof: Argument<'_>) -> Answer {
    let ids = proof.decode::<InclusionProof>()?.claimed_ids();
    let (tx, body) = ids.ok_or("the member is in no bundle")?;
    Ok(Value::Array(vec![hex(&tx), hex(&body)]))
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

/// Each member of a whole bundle has its own ids.
fn reading_view(
    proven: &Proven,
    BodyReading { member, time, data, .. }: BodyReading<'_>,
) -> Answer {
    let stream = data.stream.as_str();
    let rows = weft_formats::decode(stream, data.content_type, &data.bytes, time.as_millis());
    Ok(object(vec![
        ("stream", stream.into()),
        ("id", hex(&proven.tx.member(member))),
        ("body", hex(&proven.body.member(member))),
        ("rows", serde_json::to_value(rows)?),
    ]))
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
