//! JSON view of an agreement, for web pages. Amounts are decimal strings in base units.

use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{Agreement, Member, Spec, Status},
    time::Time,
};

/// An agreement. Times are milliseconds since the Unix epoch.
#[derive(Serialize)]
pub(super) struct AgreementView {
    module: String,
    /// `proposed`, `active` or `ended`.
    status: &'static str,
    result: Option<u16>,
    deadline: u64,
    start: Option<u64>,
    /// The latest end, or the actual end of an ended agreement.
    end: u64,
    /// Last ledger time of the status.
    until: u64,
    timer: Option<u64>,
    bond: String,
    steps: u64,
    parties: Vec<PartyView>,
    /// Address and owning party of each device, and whether that party has locked the device.
    devices: Vec<(String, u8, bool)>,
    /// Account and stream of each source.
    sources: Vec<(String, String)>,
    arbiters: Vec<String>,
    arbiters_required: u8,
    /// The accounts whose last vote for a settlement counts.
    voters: Vec<String>,
}

#[derive(Serialize)]
struct PartyView {
    address: String,
    must_accept: bool,
    deposit: String,
    /// `None` before the party accepts.
    remaining: Option<String>,
}

impl AgreementView {
    pub(super) fn of(agreement: &Agreement, now: Time, kind: NetworkKind) -> Self {
        let Agreement { spec, deposits, holders, .. } = agreement;
        let (status, result, end) = match agreement.status {
            Status::Proposed => ("proposed", None, spec.end),
            Status::Active => ("active", None, agreement.end_in_force()),
            Status::Ended { result, at } => ("ended", Some(result), at),
        };
        let parties = spec.parties.iter().zip(deposits).map(|(party, remaining)| PartyView {
            address: party.address.text(kind),
            must_accept: party.must_accept,
            deposit: party.deposit.0.to_string(),
            remaining: remaining.map(|amount| amount.0.to_string()),
        });
        let devices = spec.devices.iter().zip(holders).map(|(pledge, holder)| {
            (pledge.device.text(kind), holder.unwrap_or(pledge.party), holder.is_some())
        });
        let sources = spec.sources.iter();
        Self {
            module: spec.module.to_string(),
            status,
            result,
            deadline: spec.deadline.as_millis(),
            start: agreement.start.map(Time::as_millis),
            end: end.as_millis(),
            until: agreement.status_until().as_millis(),
            timer: agreement.timer_in_force().map(Time::as_millis),
            bond: agreement.bond.0.to_string(),
            steps: agreement.steps,
            parties: parties.collect(),
            devices: devices.collect(),
            sources: sources.map(|one| (one.account.text(kind), one.stream.to_string())).collect(),
            arbiters: spec.arbiters.iter().map(|arbiter| arbiter.text(kind)).collect(),
            arbiters_required: spec.arbiters_required,
            voters: agreement.voters(now).filter_map(|voter| account(spec, voter, kind)).collect(),
        }
    }
}

/// The address of a party or an arbiter.
pub(super) fn account(spec: &Spec, member: Member, kind: NetworkKind) -> Option<String> {
    spec.account(member).map(|address| address.text(kind))
}
