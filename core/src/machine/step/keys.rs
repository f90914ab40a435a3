//! Key sync: audits the store, and requests the missing keys from the peers that list them.
//!
//! Key sync runs beside consensus. Until a key is here, the transaction of a peer or a client that
//! needs the key causes a request of its own.

use alloc::vec::Vec;

use super::super::{
    components::Components,
    interface::{Context, Input, RequestId, Tables, Timer},
    network::Item,
};
use crate::{
    digest::{KeyId, NodeId},
    time::{Span, Time},
};

/// Delay of the next step, so that many answers share one.
const STEP_DELAY: Span = Span::from_millis(5);

/// Missing items from which no key is requested for a client, who then has to retry or to supply
/// the key.
const CLIENT_REQUESTS_MAX: usize = 64;

impl Components {
    /// Runs one step of the audit, or requests pages of key ids. Returns the time of the next step.
    pub(in crate::machine) fn continue_key_sync(&mut self, cx: &mut Context<'_>) -> Option<Time> {
        // The ledger can be incomplete. The end of state sync sets the timer again.
        if self.sync.is_active() {
            return None;
        }
        if self.keys.missing.is_auditing() {
            let writes = &mut cx.out.writes;
            let mut tables = Tables { pending: &mut writes.records, store: cx.reads };
            self.keys.missing.audit(&writes.keys, &mut tables);
            return Some(cx.now + STEP_DELAY);
        }
        if self.keys.missing.count() == 0 {
            return None;
        }
        for peer in Vec::from_iter(self.network.peers.connected()) {
            let is_open = |id: &KeyId| self.network.requests.is_active(&Item::Key(*id));
            if let Some((id, message)) = self.keys.listings.next_request(cx.now, peer, is_open) {
                cx.out.ask(peer, id, message);
            }
        }
        self.keys.listings.next_due(cx.now)
    }

    /// Continues the key sync soon, after a change of peers or requests.
    pub(super) fn wake_key_sync(&self, cx: &mut Context<'_>) {
        if self.keys.missing.count() > 0 {
            cx.timers.set(Timer::Keys, cx.now + STEP_DELAY);
        }
    }

    /// Requests the missing keys in a page of ids.
    pub(super) fn end_key_listing(&mut self, from: NodeId, id: RequestId, cx: &mut Context<'_>) {
        let Self { keys, network, .. } = self;
        let has_ended = keys.listings.end_request(cx.now, from, id, |key| {
            keys.missing.contains(key, &cx.tables())
                && network.request_unclaimed(Item::Key(*key), from, cx)
        });
        if has_ended {
            keys.missing.begin_review();
        }
    }

    /// Requests a missing key that a client needs, from random peers.
    pub(super) fn request_client_key(&mut self, id: KeyId, cx: &mut Context<'_>) {
        if self.keys.missing.contains(&id, &cx.tables())
            && self.network.requests.count_of(&Input::CLIENT) < CLIENT_REQUESTS_MAX
        {
            self.network.request_unclaimed(Item::Key(id), Input::CLIENT, cx);
        }
    }
}
