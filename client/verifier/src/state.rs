//! State proofs and access checks against a trusted committee, with the result as JSON.
//!
//! Fields have the names of the node's API.
//!
//! Left out on purpose: `serde_json::Value`, whose maps and floats the module has no room for.

use serde::Serialize;
use weft_core::{
    address::{Address, NetworkKind},
    codec::{Decode as _, Reader},
    device::{Actions, Grant},
    epoch::{Handover, Trust},
    keys::DeviceVerifier,
    object::Object,
    state_proof::{ProvenState, StateProof},
    time::{Span, Time},
};
use weft_device::offline::{AccessRequest, Freshness, OfflineError, VerifiedState};
use weft_views::DeviceView;

use crate::{
    check::read_trust,
    verdict::{Refusal, to_json},
};

/// The verified statements. Times are milliseconds since the Unix epoch.
#[derive(Serialize)]
struct StateView {
    genesis: String,
    label: String,
    /// The epoch to which the handovers lead.
    epoch: u32,
    /// The organisation of that epoch.
    members: Option<String>,
    commit: u64,
    time: u64,
    devices: Vec<DeviceView>,
    memberships: Vec<MembershipView>,
}

/// A Grant `member` that is in force at the time of the state.
#[derive(Serialize)]
struct MembershipView {
    organisation: String,
    member: String,
    role: String,
}

/// Verifies a state proof of any age. Arguments: a genesis or committee file, the encoded handovers
/// after it in one sequence, and the proof.
pub(crate) fn verify(evidence: [&[u8]; 3]) -> String {
    let any_age =
        Freshness { now: Time::from_millis(u64::MAX), age_max: Span::from_millis(u64::MAX) };
    to_json(read_evidence(evidence).and_then(|(trust, proof)| {
        Ok(StateView::of(&trust, VerifiedState::new(&proof, &trust, any_age)?.proven()))
    }))
}

/// Verifies a state proof, and that it allows an action. Arguments: those of [`verify`], then as
/// texts the device, the requester, the Grant id or nothing, the action, its scope, the time in ms,
/// and the maximum age of the proof in ms.
pub(crate) fn check_access([trusted, handovers, proof, texts @ ..]: [&[u8]; 10]) -> String {
    to_json(read_evidence([trusted, handovers, proof]).and_then(|(trust, proof)| {
        let (request, freshness) = read_request(texts, trust.kind)?;
        let state = VerifiedState::new(&proof, &trust, freshness)?;
        state.check_access(&request)?;
        Ok(StateView::of(&trust, state.proven()))
    }))
}

/// The committee to which the handovers lead, and the decoded proof.
pub(crate) fn read_evidence(
    [trusted, handovers, proof]: [&[u8]; 3],
) -> Result<(Trust, StateProof), Refusal> {
    let mut trust = read_trust(trusted).map_err(Refusal::argument)?;
    let mut handovers = Reader::new(handovers);
    while handovers.remaining() > 0 {
        let handover = Handover::decode(&mut handovers).map_err(OfflineError::from)?;
        trust.advance(&handover, &DeviceVerifier).map_err(OfflineError::from)?;
    }
    Ok((trust, StateProof::from_bytes(proof).map_err(OfflineError::from)?))
}

fn read_request(
    texts: [&[u8]; 7],
    kind: NetworkKind,
) -> Result<(AccessRequest<'_>, Freshness), Refusal> {
    let [device, requester, grant, action, scope, now, age_max] =
        texts.map(|bytes| str::from_utf8(bytes).map_err(Refusal::argument));
    let address = |text| Address::parse(text, kind).map_err(Refusal::argument);
    let millis = |text: &str| text.parse().map_err(Refusal::argument);
    let grant = Some(grant?).filter(|text| !text.is_empty());
    let request = AccessRequest {
        device: address(device?)?,
        requester: address(requester?)?,
        grant: grant.map(str::parse).transpose().map_err(Refusal::argument)?,
        action: match action? {
            "read" => Actions::READ,
            "command" => Actions::COMMAND,
            "disable" => Actions::DISABLE,
            "manage" => Actions::MANAGE,
            _ => return Err(Refusal::argument("expected read, command, disable or manage")),
        },
        scope: scope?,
    };
    let now = Time::from_millis(millis(now?)?);
    let age_max = Span::from_millis(millis(age_max?)?);
    Ok((request, Freshness { now, age_max }))
}

impl StateView {
    fn of(trust: &Trust, state: ProvenState<'_>) -> Self {
        let mut devices = Vec::new();
        let mut memberships = Vec::new();
        for object in state.objects() {
            match object {
                Object::Device(device) => {
                    devices.push(DeviceView::new(device, trust.kind, state.time, state.commit.0));
                }
                Object::Grant(grant) => {
                    memberships.extend(MembershipView::of(grant, state, trust.kind));
                }
                _ => {}
            }
        }
        Self {
            genesis: trust.genesis.to_string(),
            label: trust.label.clone(),
            epoch: trust.config.number,
            members: trust.config.members.map(|members| members.text(trust.kind)),
            commit: state.commit.0,
            time: state.time.as_millis(),
            devices,
            memberships,
        }
    }
}

impl MembershipView {
    /// A proof cannot show that the member is no Device, so only a proven Device voids the Grant.
    fn of(grant: &Grant, state: ProvenState<'_>, kind: NetworkKind) -> Option<Self> {
        let member = grant.member().filter(|_| !grant.is_over(state.time))?;
        let is_current = state.device(&member.address).is_none_or(|one| one.reference() == member);
        is_current.then(|| Self {
            organisation: grant.giver.text(kind),
            member: member.address.text(kind),
            role: grant.rights.scope.to_string(),
        })
    }
}
