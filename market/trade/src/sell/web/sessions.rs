//! Table of the sessions over HTTP, each under the commitment to the secret of its next request.
//!
//! Invariants:
//! - A request removes its session, and only its answer puts the session back, under the next
//!   commitment. So no request counts twice.
//! - Only a session with a welcome outlasts its request. So a caller without a channel holds a slot
//!   no longer than a connection.

use std::{
    collections::{HashMap, hash_map::Entry},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use weft_core::digest::BodyId;

use crate::sell::SellerSession;

/// Time after which a session without a request ends: above the timeout for a payment.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(75);

/// Maximum number of sessions. Further buyers get status 503.
const SESSIONS_MAX: usize = 4_096;

type Commitment = [u8; 32];

/// The sessions of a seller. A slot is empty during its request.
#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<Commitment, Option<KeptSession>>>);

struct KeptSession {
    session: SellerSession,
    offer: BodyId,
    answered: Instant,
}

/// The slot of a running request. A drop frees it, as when the caller disconnects.
pub(super) struct ReservedSlot<'a> {
    sessions: &'a Sessions,
    commitment: Commitment,
    kept: Option<KeptSession>,
}

impl Sessions {
    /// Whether a further session fits. A full table first drops those that the seller has ended.
    pub(super) fn make_room(&self) -> bool {
        let mut slots = self.0.lock();
        if slots.len() >= SESSIONS_MAX {
            slots.retain(|_, slot| slot.as_ref().is_none_or(|kept| !kept.session.is_closed()));
        }
        slots.len() < SESSIONS_MAX
    }

    /// Removes the session that waits under `commitment`, and returns it if it buys `offer`.
    pub(super) fn take(&self, commitment: &Commitment, offer: BodyId) -> Option<SellerSession> {
        let mut slots = self.0.lock();
        let kept = slots.get_mut(commitment)?.take()?;
        slots.remove(commitment);
        (kept.offer == offer).then_some(kept.session)
    }

    /// Reserves a free commitment. It is public, and an observer must not take it meanwhile.
    pub(super) fn reserve(&self, commitment: Commitment) -> Option<ReservedSlot<'_>> {
        match self.0.lock().entry(commitment) {
            Entry::Vacant(slot) => slot.insert(None),
            Entry::Occupied(_) => return None,
        };
        Some(ReservedSlot { sessions: self, commitment, kept: None })
    }

    pub(super) fn end_idle(&self) {
        let is_recent = |kept: &KeptSession| kept.answered.elapsed() < IDLE_TIME;
        self.0.lock().retain(|_, slot| slot.as_ref().is_none_or(is_recent));
    }
}

impl ReservedSlot<'_> {
    /// Keeps a session with a welcome for its next request, and returns whether it has one.
    pub(super) fn keep(mut self, offer: BodyId, session: SellerSession) -> bool {
        let answered = Instant::now();
        self.kept = session.is_welcomed().then_some(KeptSession { session, offer, answered });
        self.kept.is_some()
    }
}

impl Drop for ReservedSlot<'_> {
    fn drop(&mut self) {
        let mut slots = self.sessions.0.lock();
        match self.kept.take() {
            Some(kept) => slots.insert(self.commitment, Some(kept)),
            None => slots.remove(&self.commitment),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_holds_its_slot_only_while_it_runs() {
        let sessions = Sessions::default();
        let reserve = |number: usize| {
            let mut commitment = [0; 32];
            commitment[..8].copy_from_slice(&(number as u64).to_le_bytes());
            sessions.reserve(commitment)
        };
        let running: Vec<_> = (0..SESSIONS_MAX).map(|number| reserve(number).unwrap()).collect();
        assert!(sessions.take(&[0; 32], BodyId::ZERO).is_none());
        assert!(reserve(0).is_none() && !sessions.make_room());
        drop(running);
        assert!(sessions.0.lock().is_empty());
    }
}
