//! Offline verifier: the trusted committee, the estimate of ledger time, and the maximum proof age.
//!
//! The time is the newest certified time that the verifier has seen, plus the local timer since.
//! The sum is a lower bound of ledger time: a verifier that starts with old credentials, no stored
//! time and no clock accepts proofs that are as old as its own.
//!
//! Invariants: the time never decreases. A former committee proves no state from after its epoch.

use alloc::vec::Vec;

use weft_core::{
    address::Address,
    codec::Encode as _,
    committee::Committee,
    digest::{DIGEST_BYTES, Domain, KeyId, digest},
    epoch::{EpochProofError, Handover, Trust},
    keys::Verify,
    object::{Object, ObjectKey},
    state_proof::{ProvenState, StateProof, StateProofError},
    time::{Span, Time},
};

use super::{
    Credentials, Policy, Refusal,
    evidence::{Evidence, Snapshot},
};

/// Maximum number of former committees. Beyond it, the proofs of the oldest are refused.
const FORMER_COMMITTEES_MAX: usize = 4;

/// The state that all handshakes of one device share.
#[derive(Clone)]
pub struct Verifier {
    trust: Trust,
    /// Earlier committees with the end of their epochs, the newest first. Peers that were offline
    /// during a handover still have proofs from them.
    former: Vec<(Committee, Time)>,
    pub(super) signatures: &'static dyn Verify,
    max_age: Span,
    pub(super) policy: Policy,
    /// The estimate of ledger time when the timer showed `uptime`.
    time: Time,
    uptime: Span,
    /// Digest and content of the own proof, which is verified once.
    own: Option<([u8; DIGEST_BYTES], Snapshot)>,
}

impl Verifier {
    /// The maximum age of a state proof unless the owner sets another.
    pub const MAX_AGE_DEFAULT: Span = Span::from_secs(24 * 3_600);

    /// Creates a verifier. `uptime`, here and in all other calls, is the reading of one monotonic
    /// timer that also runs while the device sleeps.
    pub const fn new(trust: Trust, signatures: &'static dyn Verify, uptime: Span) -> Self {
        let time = trust.since;
        let max_age = Self::MAX_AGE_DEFAULT;
        Self {
            trust,
            former: Vec::new(),
            signatures,
            max_age,
            policy: Policy::DEFAULT,
            time,
            uptime,
            own: None,
        }
    }

    /// Sets the maximum age of a state proof: the longest delay of a revocation.
    #[must_use]
    pub const fn with_max_age(mut self, max_age: Span) -> Self {
        self.max_age = max_age;
        self
    }

    /// Sets the policy for the handshakes that this side answers.
    #[must_use]
    pub fn with_policy(self, policy: Policy) -> Self {
        Self { policy, ..self }
    }

    /// The trusted committee. Handshakes can advance it.
    pub const fn trust(&self) -> &Trust {
        &self.trust
    }

    /// The estimate of ledger time. A device without a clock stores it for its next start.
    pub fn now(&mut self, uptime: Span) -> Time {
        let elapsed = uptime.as_millis().saturating_sub(self.uptime.as_millis());
        self.time = self.time + Span::from_millis(elapsed);
        self.uptime = uptime;
        self.time
    }

    /// Raises the time to at least `time`: a stored estimate, or the reading of a trusted clock.
    pub fn raise_time(&mut self, time: Time, uptime: Span) {
        self.time = self.now(uptime).max(time);
    }

    /// Verifies `handover`, then trusts its committee. Ignores a handover to a known epoch.
    pub fn advance(&mut self, handover: &Handover, uptime: Span) -> Result<(), EpochProofError> {
        if handover.config.number <= self.trust.config.number {
            return Ok(());
        }
        let before = self.trust.config.committee.clone();
        self.trust.advance(handover, self.signatures)?;
        self.raise_time(self.trust.since, uptime);
        if before != self.trust.config.committee {
            self.former.insert(0, (before, self.trust.since));
            self.former.truncate(FORMER_COMMITTEES_MAX);
        }
        Ok(())
    }

    /// Verifies `proof` of any age, and raises the time to that of the proof.
    pub fn verify<'a>(
        &mut self,
        proof: &'a StateProof,
        uptime: Span,
    ) -> Result<ProvenState<'a>, StateProofError> {
        let under = |committee| proof.verify(committee, self.trust.network(), self.signatures);
        let state = under(&self.trust.config.committee).or_else(|error| {
            let mut former = self.former.iter();
            let within_epoch = former.find_map(|(committee, end)| {
                under(committee).ok().filter(|state| state.time <= *end)
            });
            within_epoch.ok_or(error)
        })?;
        self.raise_time(state.time, uptime);
        Ok(state)
    }

    /// Collects the state that the credentials of both sides prove.
    ///
    /// Invalid handovers and proofs count as absent: the peer could as well have withheld them.
    pub(super) fn gather(
        &mut self,
        own: &Credentials,
        peer: &Credentials,
        uptime: Span,
    ) -> Evidence {
        for handovers in [&own.handovers, &peer.handovers] {
            let _ = handovers.iter().try_for_each(|handover| self.advance(handover, uptime));
        }
        let own = own.device.as_ref().and_then(|proof| self.own_snapshot(proof, uptime));
        let proofs = peer.device.iter().chain(&peer.grants);
        let states = proofs.filter_map(|proof| self.verify(proof, uptime).ok());
        let snapshots = states.map(Snapshot::from).chain(own).collect();
        Evidence::new(snapshots, self.now(uptime), self.max_age)
    }

    /// Checks that `proof` shows the account `address` with `key` in force. Returns the validity.
    pub(super) fn authenticate_account(
        &mut self,
        proof: Option<&StateProof>,
        address: &Address,
        key: KeyId,
        uptime: Span,
    ) -> Result<Span, Refusal> {
        let state = proof.and_then(|proof| self.verify(proof, uptime).ok());
        let state = state.ok_or(Refusal::Unproved)?;
        let Some(Object::Account(account)) = state.object(&ObjectKey::account(address)) else {
            return Err(Refusal::Unproved);
        };
        let now = self.now(uptime);
        let until = state.time + self.max_age;
        if until < now {
            return Err(Refusal::Stale);
        }
        if account.key_in_force(address) == key {
            Ok(until.since(now))
        } else {
            Err(Refusal::WrongKey)
        }
    }

    fn own_snapshot(&mut self, proof: &StateProof, uptime: Span) -> Option<Snapshot> {
        let id = digest(Domain::Content, &proof.to_bytes());
        if self.own.as_ref().is_none_or(|(known, _)| *known != id) {
            self.own = self.verify(proof, uptime).ok().map(|state| (id, state.into()));
        }
        self.own.as_ref().map(|(_, snapshot)| snapshot.clone())
    }
}
