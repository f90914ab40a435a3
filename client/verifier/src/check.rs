//! Proof verification against a trusted committee, with the result as JSON for web pages.
//!
//! Invariant: the displayed body comes from the proof itself, never from a statement of a node.

use serde::Serialize;
use weft_core::{
    authenticity::Authentic,
    codec::Decode as _,
    epoch::{InclusionProof, NetworkConfig, Trust, TrustFileError},
    genesis::Genesis,
    keys::DeviceVerifier,
    outcome::Outcome,
    proof::Proven,
};

use crate::body_view::BodyView;

/// Maximum size of genesis and proof together, in bytes. A proof has some kilobytes; a genesis has
/// about 40 bytes for each account that it funds.
pub const BYTES_MAX: usize = 64 << 20;

/// The result.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    /// The proof is valid.
    Proven(Box<ProofView>),
    /// The proof is invalid, with the reason.
    Refused(String),
}

/// The verified statements. Times are milliseconds since the Unix epoch; ids are hexadecimal
/// digits.
#[derive(Serialize)]
struct ProofView {
    genesis: String,
    label: String,
    network: String,
    /// Number, id and start of the trusted config.
    trusted_epoch: u32,
    trusted_config: String,
    trusted_since: u64,
    /// The epoch to which the handovers of the proof lead. `votes` refers to its committee.
    committee_epoch: u32,
    /// For a member of a bundle, the ids are those of the member.
    id: String,
    body: String,
    /// The index in the bundle, in the proof of a member.
    member: Option<u16>,
    issuer: String,
    sequence: u64,
    /// The device's clock; 0 = no clock.
    time: u64,
    #[serde(rename = "said")]
    payload: BodyView,
    /// Whether the body took effect. A refused body has a proof too.
    applied: bool,
    outcome: String,
    commit: u64,
    /// `None` if there is no lower time bound; `no_lower_bound` has the reason.
    not_before: Option<u64>,
    no_lower_bound: Option<String>,
    not_after: u64,
    /// Whether the file contains a valid signature of the device.
    signed: bool,
    certified: u64,
    /// Votes in the certificate, votes of a quorum, and all votes.
    votes: [u64; 3],
    bytes: usize,
}

/// Verifies a proof against an encoded genesis or the text of a committee file. Always returns a
/// JSON object: `proven` with the statements, or `refused` with the reason.
pub fn check_proof(genesis: &[u8], proof: &[u8]) -> String {
    let verdict = match prove(genesis, proof) {
        Ok(view) => Verdict::Proven(Box::new(view)),
        Err(reason) => Verdict::Refused(reason),
    };
    serde_json::to_string(&verdict).expect("texts, numbers and flags are JSON")
}

fn prove(trusted: &[u8], bytes: &[u8]) -> Result<ProofView, String> {
    let trust = read_trust(trusted)?;
    let proof =
        InclusionProof::from_bytes(bytes).map_err(|error| format!("invalid proof: {error}"))?;
    let (proven, signed_under) =
        proof.verify(&trust, &DeviceVerifier).map_err(|error| error.to_string())?;
    if Authentic::executed(&proof.linked.proof.body, proven.outcome).is_none() {
        return Err(format!("the proof shows no statement of the issuer: {}", proven.outcome));
    }
    Ok(view(&trust, signed_under, &proof, &proven, bytes.len()))
}

/// Reads an encoded genesis or the text of a committee file. The error is the reason.
pub fn read_trust(bytes: &[u8]) -> Result<Trust, String> {
    match str::from_utf8(bytes).map(str::parse) {
        Err(_) | Ok(Err(TrustFileError::OtherFormat)) => Genesis::from_bytes(bytes)
            .map(|genesis| Trust::from(&genesis))
            .map_err(|error| format!("invalid genesis: {error}")),
        Ok(file) => file.map_err(|error| error.to_string()),
    }
}

fn view(
    trust: &Trust,
    signed_under: &NetworkConfig,
    proof: &InclusionProof,
    proven: &Proven,
    bytes: usize,
) -> ProofView {
    let committee = &signed_under.committee;
    let body = &proof.linked.proof.body;
    ProofView {
        genesis: trust.genesis.to_string(),
        label: trust.label.clone(),
        network: trust.network().to_string(),
        trusted_epoch: trust.config.number,
        trusted_config: trust.config.id(trust.network()).to_string(),
        trusted_since: trust.since.as_millis(),
        committee_epoch: signed_under.number,
        id: proven.tx.to_string(),
        body: proven.body.to_string(),
        member: proof.member(),
        issuer: body.issuer.text(trust.kind),
        sequence: body.sequence.0,
        time: body.time.as_millis(),
        payload: BodyView::of(&body.payload, trust.kind),
        applied: proven.outcome == Outcome::Applied,
        outcome: proven.outcome.to_string(),
        commit: proven.commit.0,
        not_before: proven.not_before.ok().map(weft_core::time::Time::as_millis),
        no_lower_bound: proven.not_before.err().map(|reason| reason.to_string()),
        not_after: proven.not_after.as_millis(),
        signed: proven.signed,
        certified: proven.certified.index.0,
        votes: [proven.weight, committee.quorum(), committee.weigh(committee.authors())],
        bytes,
    }
}

#[cfg(test)]
mod tests {
    use weft_core::{codec::Encode as _, params::Params};

    use super::*;

    #[test]
    fn rejects_invalid_genesis_and_proof_with_the_reason() {
        let genesis = Genesis::without_finality("hall", Params::dev()).to_bytes();
        let refused = |genesis: &[u8], proof: &[u8]| {
            let verdict: serde_json::Value =
                serde_json::from_str(&check_proof(genesis, proof)).unwrap();
            verdict["refused"].as_str().expect("the proof is invalid").to_owned()
        };
        assert!(refused(b"", b"").starts_with("invalid genesis: truncated input"));
        assert!(refused(&genesis, b"").starts_with("invalid proof: truncated input"));
        assert!(refused(&genesis, b"weft.prf\x09").starts_with("invalid proof: unknown proof"));
        let cut = &genesis[..genesis.len() - 1];
        assert!(refused(cut, b"weft.prf").starts_with("invalid genesis"));
    }
}
