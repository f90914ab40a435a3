//! Offline decisions: authentication and access, from the objects of several state proofs.
//!
//! Invariants: the newest version of an object counts, whichever side showed it. A permission ends
//! when a proof that it rests on exceeds the maximum age, or when one of its Grants expires.

use alloc::vec::Vec;
use core::{cell::Cell, cmp::Reverse};

use weft_core::{
    address::Address,
    device::{AccessError, Device, DeviceState, Grant, GrantLink, check_access},
    digest::{BodyId, KeyId},
    object::Object,
    state_proof::ProvenState,
    time::{Span, Time},
};

use super::{DelegationToken, Policy, Refusal, Request};

/// The objects of a verified proof.
#[derive(Clone)]
pub(super) struct Snapshot {
    time: Time,
    objects: Vec<Object>,
}

/// All snapshots of one handshake.
pub(super) struct Evidence {
    /// The newest first. Each commit has a later time than the one before.
    snapshots: Vec<Snapshot>,
    now: Time,
    max_age: Span,
    /// An account that has proved its key, and that no snapshot shows as a Device.
    pub(super) plain_account: Option<Address>,
}

/// One decision. Records the end of the earliest proof or Grant that the decision reads.
struct Decision<'a> {
    evidence: &'a Evidence,
    until: Cell<Time>,
}

impl From<ProvenState<'_>> for Snapshot {
    fn from(state: ProvenState<'_>) -> Self {
        Self { time: state.time, objects: state.objects().cloned().collect() }
    }
}

impl Evidence {
    pub(super) fn new(mut snapshots: Vec<Snapshot>, now: Time, max_age: Span) -> Self {
        snapshots.sort_by_key(|snapshot| Reverse(snapshot.time));
        Self { snapshots, now, max_age, plain_account: None }
    }

    /// The Device of `address` if `key` signs for it, and the validity of that statement.
    pub(super) fn authenticate(
        &self,
        address: &Address,
        key: KeyId,
    ) -> Result<(Device, Span), Refusal> {
        let decision = self.decision();
        let device = decision.signer(address, key).ok_or(Refusal::Unproved)?;
        // Age comes first: the state in an old proof is no reason for another refusal.
        let validity = decision.validity()?;
        Ok((device?.clone(), validity))
    }

    /// The validity of the permission for `request` of `requester` on the device `own`. The caller
    /// has verified the signatures of `tokens`.
    pub(super) fn authorize(
        &self,
        own: &Address,
        requester: &Address,
        request: &Request,
        tokens: &[&DelegationToken],
        policy: &Policy,
    ) -> Result<Span, Refusal> {
        let decision = self.decision();
        let device = decision.device(own).filter(|device| device.state == DeviceState::Enabled);
        let (Some(device), Ok(validity)) = (device, decision.validity()) else {
            return Err(Refusal::Unavailable);
        };
        if device.owner == *requester && request.action.are_on_devices() {
            return Ok(validity);
        }
        let check = |decision: Decision<'_>, chain: Vec<GrantLink>| {
            let name = policy.name_of(request);
            match check_access(device, &chain, requester, request.action, name, self.now) {
                Ok(()) if chain.iter().any(|link| policy.excludes(&link.grant, request)) => {
                    Err(Refusal::NotCovered)
                }
                Ok(()) => decision.permit(&chain),
                Err(AccessError::NotCovered) => Err(Refusal::NotCovered),
                Err(_) => Err(Refusal::GrantVoid),
            }
        };
        let stored = self.grant_ids().map(|id| self.decision().stored_chain(id));
        let signed = tokens.iter().map(|token| self.decision().token_chain(token));
        let verdicts: Vec<_> = stored.chain(signed).map(|(by, chain)| check(by, chain)).collect();
        let longest = verdicts.iter().filter_map(|verdict| verdict.ok()).max();
        longest.map(|longest| longest.min(validity)).ok_or_else(|| {
            let mut reasons = [Refusal::Stale, Refusal::GrantVoid].into_iter();
            reasons.find(|reason| verdicts.contains(&Err(*reason))).unwrap_or(Refusal::NotCovered)
        })
    }

    fn grant_ids(&self) -> impl Iterator<Item = &BodyId> {
        let objects = self.snapshots.iter().flat_map(|snapshot| &snapshot.objects);
        objects.filter_map(as_grant).map(|grant| &grant.id)
    }

    const fn decision(&self) -> Decision<'_> {
        Decision { evidence: self, until: Cell::new(Time::from_millis(u64::MAX)) }
    }
}

impl<'a> Decision<'a> {
    /// The Device of `address` if `key` signs for it. `None` if no proof contains the Device.
    fn signer(&self, address: &Address, key: KeyId) -> Option<Result<&'a Device, Refusal>> {
        let device = self.device(address)?;
        Some(match device.state {
            DeviceState::Disabled(_) => Err(Refusal::Disabled),
            DeviceState::Enabled if device.key != Some(key) => Err(Refusal::WrongKey),
            DeviceState::Enabled => Ok(device),
        })
    }

    fn stored_chain(self, id: &BodyId) -> (Self, Vec<GrantLink>) {
        let chain = GrantLink::chain(id, |id| self.grant(id).cloned(), |to| self.generation(to));
        (self, chain)
    }

    /// The parent and the token. Empty unless the ledger would store the token as a Grant.
    fn token_chain(self, token: &DelegationToken) -> (Self, Vec<GrantLink>) {
        let derived = token.grant();
        let parent = derived.rights.parent.and_then(|id| self.grant(&id));
        let is_within = parent.is_some_and(|parent| parent.rights.includes(&derived.rights));
        let is_from_giver = matches!(self.signer(&derived.giver, token.key().id()), Some(Ok(_)));
        // The giver chooses the time of creation, so the limit also counts from now.
        let is_short = derived.expiry <= Some(self.evidence.now + DelegationToken::LIFETIME_MAX);
        if !(is_within && is_from_giver && is_short) {
            return (self, Vec::new());
        }
        let grant = |id: &BodyId| if id.is_zero() { Some(derived) } else { parent }.cloned();
        let chain = GrantLink::chain(&derived.id, grant, |to| self.generation(to));
        (self, chain)
    }

    /// The validity of a permission by `chain`.
    fn permit(&self, chain: &[GrantLink]) -> Result<Span, Refusal> {
        chain.iter().filter_map(|link| link.grant.expiry).for_each(|expiry| self.limit(expiry));
        self.validity()
    }

    fn validity(&self) -> Result<Span, Refusal> {
        let now = self.evidence.now;
        let until = self.until.get();
        if until < now { Err(Refusal::Stale) } else { Ok(until.since(now)) }
    }

    fn generation(&self, address: &Address) -> Option<u32> {
        let never_claimed = (self.evidence.plain_account == Some(*address)).then_some(0);
        self.device(address).map(|device| device.generation).or(never_claimed)
    }

    fn device(&self, address: &Address) -> Option<&'a Device> {
        self.newest(|object| match object {
            Object::Device(device) if device.id == *address => Some(&**device),
            _ => None,
        })
    }

    fn grant(&self, id: &BodyId) -> Option<&'a Grant> {
        self.newest(|object| as_grant(object).filter(|grant| grant.id == *id))
    }

    fn newest<T>(&self, select: impl Fn(&'a Object) -> Option<&'a T>) -> Option<&'a T> {
        self.evidence.snapshots.iter().find_map(|snapshot| {
            let found = snapshot.objects.iter().find_map(&select)?;
            self.limit(snapshot.time + self.evidence.max_age);
            Some(found)
        })
    }

    fn limit(&self, until: Time) {
        self.until.set(self.until.get().min(until));
    }
}

fn as_grant(object: &Object) -> Option<&Grant> {
    match object {
        Object::Grant(grant) => Some(grant),
        _ => None,
    }
}
