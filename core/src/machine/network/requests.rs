//! Request manager: tracks missing transactions, ancestors and keys, and fetches them from peers
//! with retries.
//!
//! Each missing item is remembered with the peers that should have it. It is requested after a
//! delay, and again from another peer if the answer did not contain it. Missing ancestors are
//! fetched as one self-contained set, never parent by parent: an attacker could make that cost one
//! round trip per level.
//!
//! Invariant: an item is requested from one peer at a time. A second request for ancestors is sent
//! only if the open ones stall, so a long history is not fetched twice and no peer can block it.
//! A request between validators does not wait for other peers, unless those send a long history.
//! Items per peer, items in all, and attempts are limited. Requests for ancestors alternate between
//! peers.

mod item;
mod open_request;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use self::item::{MissingItem, SOURCES_MAX};
use self::open_request::{OpenRequest, RequestOutcome, USELESS_ANSWERS_MAX};
use crate::digest::{NodeId, TxId};
use crate::machine::interface::{Limits, Outbox, RequestId, Source};
use crate::message::{End, GetAncestors, Message};
use crate::params::WANTS_MAX;
use crate::time::{Span, Time};

pub(crate) use self::item::Item;

/// Missing items and open requests.
#[derive(Debug)]
pub(crate) struct RequestManager {
    missing: BTreeMap<Item, MissingItem>,
    by_owner: BTreeMap<NodeId, usize>,
    open: BTreeMap<RequestId, OpenRequest>,
    next_id: u64,
    /// The peer that got the last request for ancestors. Others come first next time.
    last_peer: NodeId,
    limits: Limits,
}

/// Open requests for ancestors that may precede a further one, each to another peer.
const ANCESTOR_REQUESTS_MAX: usize = 4;

impl RequestManager {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            missing: BTreeMap::new(),
            by_owner: BTreeMap::new(),
            open: BTreeMap::new(),
            next_id: 0,
            last_peer: NodeId::ZERO,
            limits: limits.clone(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.missing.len()
    }

    /// Whether a request for ancestors is open.
    pub(crate) fn is_fetching_ancestors(&self) -> bool {
        self.open.values().any(OpenRequest::is_for_ancestors)
    }

    /// Whether `peer` is sending a long history.
    pub(crate) fn is_bulk(&self, peer: &NodeId) -> bool {
        self.open
            .values()
            .any(|request| request.to == *peer && request.is_for_ancestors() && request.is_bulk())
    }

    /// Adds a missing item that `source` should have, and that may still arrive by itself within
    /// `delay`. Returns the time of the request.
    pub(crate) fn add(
        &mut self,
        now: Time,
        item: Item,
        source: NodeId,
        delay: Span,
    ) -> Option<Time> {
        let due = self.add_unclaimed(now, item, source, delay)?;
        if let Some(missing) = self.missing.get_mut(&item)
            && missing.sources.contains(&source)
            && !missing.claims.contains(&source)
        {
            missing.claims.push(source);
        }
        Some(due)
    }

    /// Adds a missing item that `source` once sent, and may have lost since.
    pub(crate) fn add_unclaimed(
        &mut self,
        now: Time,
        item: Item,
        source: NodeId,
        delay: Span,
    ) -> Option<Time> {
        if let Some(missing) = self.missing.get_mut(&item) {
            if !missing.sources.contains(&source) && missing.sources.len() < SOURCES_MAX {
                missing.sources.push(source);
            }
            return Some(missing.due);
        }
        if self.capacity_for(&source) == 0 {
            return None;
        }
        let sources = [source].into();
        let due = now + delay;
        let claims = Vec::new();
        let missing =
            MissingItem { sources, claims, owner: source, due, attempts: 0, request: None };
        self.missing.insert(item, missing);
        *self.by_owner.entry(source).or_default() += 1;
        Some(due)
    }

    fn remove(&mut self, item: &Item) -> Option<MissingItem> {
        let missing = self.missing.remove(item)?;
        let of_peer = self.by_owner.entry(missing.owner).or_default();
        *of_peer -= 1;
        if *of_peer == 0 {
            self.by_owner.remove(&missing.owner);
        }
        Some(missing)
    }

    /// Removes an item that has arrived. Returns whether it was missing.
    pub(crate) fn complete(&mut self, item: Item) -> bool {
        let Some(missing) = self.remove(&item) else { return false };
        if let Some(request) = missing.request.and_then(|id| self.open.get_mut(&id)) {
            request.is_useful = true;
            request.new_count += 1;
        }
        true
    }

    /// Records that `from` sent a transaction that is not attached, while requests to it may be
    /// open. `is_new`: the transaction was not received before either.
    pub(crate) fn record_progress(&mut self, now: Time, from: NodeId, is_new: bool) {
        let is_match = |request: &&mut OpenRequest| request.to == from && !request.is_key();
        for request in self.open.values_mut().filter(is_match) {
            request.is_useful = true;
            if is_new {
                request.new_count += 1;
                request.last_progress = now;
            }
        }
    }

    /// Records whether a transaction that is not attached lacks a parent.
    pub(crate) fn record_parents(&mut self, source: Source, lacks_parent: bool) {
        for request in self.open.values_mut().filter(|open| source == Source::Answer(open.to)) {
            request.rewind.record(lacks_parent);
        }
    }

    /// The transactions whose ancestors are requested from `peer`.
    pub(crate) fn ancestors_requested_from(&self, peer: &NodeId) -> Vec<TxId> {
        let requests =
            self.open.values().filter(|request| request.to == *peer && request.is_for_ancestors());
        requests.flat_map(|request| request.items.iter().filter_map(Item::transaction)).collect()
    }

    /// Removes an item that is no longer needed. Returns whether it was missing.
    pub(crate) fn cancel(&mut self, item: Item) -> bool {
        self.remove(&item).is_some()
    }

    /// Sends all requests that are due, in as few messages as possible. Returns the time of the
    /// next call.
    pub(crate) fn send_due(
        &mut self,
        context: &RequestContext<'_>,
        out: &mut Outbox,
    ) -> Option<Time> {
        self.drop_exhausted();
        let mut batches: Vec<_> = self.due_by_peer(context).into_iter().collect();
        let rest = batches.partition_point(|((peer, _), _)| *peer <= self.last_peer);
        batches.rotate_left(rest);
        for ((peer, _), items) in batches {
            for items in items.chunks(WANTS_MAX) {
                self.send_items(peer, items, context, out);
            }
        }
        self.next_due(context.now)
    }

    fn drop_exhausted(&mut self) {
        let attempts_max = self.limits.ask_attempts;
        let exhausted =
            |missing: &MissingItem| missing.request.is_none() && missing.attempts >= attempts_max;
        let exhausted: Vec<Item> = self
            .missing
            .iter()
            .filter(|(_, missing)| exhausted(missing))
            .map(|(item, _)| *item)
            .collect();
        for item in exhausted {
            self.remove(&item);
        }
    }

    fn due_by_peer(&mut self, context: &RequestContext<'_>) -> BTreeMap<(NodeId, u8), Vec<Item>> {
        let mut by_peer: BTreeMap<(NodeId, u8), Vec<Item>> = BTreeMap::new();
        let is_due =
            |missing: &MissingItem| missing.request.is_none() && missing.due <= context.now;
        // If the only sources are disconnected and nothing here depends on the item, other peers
        // will name it again.
        let is_rumour = |item: &Item, missing: &MissingItem| {
            let has_no_source =
                !missing.sources.iter().any(|source| (context.is_connected)(source));
            has_no_source && matches!(item, Item::Ancestors(id) if !(context.is_awaited)(id))
        };
        let rumours: Vec<Item> = self
            .missing
            .iter()
            .filter(|(item, missing)| is_due(missing) && is_rumour(item, missing))
            .map(|(item, _)| *item)
            .collect();
        rumours.iter().for_each(|item| drop(self.remove(item)));
        for (item, missing) in self.missing.iter_mut().filter(|(_, missing)| is_due(missing)) {
            missing.sources.retain(|source| (context.is_connected)(source));
            missing.widen_sources(context.fallback);
            if let Some(peer) = missing.sources.first().copied().or(context.fallback) {
                by_peer.entry((peer, item.kind())).or_default().push(*item);
            } else {
                // Without any peer, the item waits for a connection.
                missing.due = context.now + self.limits.ask_again;
            }
        }
        by_peer
    }

    /// The time at which an item becomes due, or at which an open request for ancestors counts as
    /// stalled and no longer blocks others. Items beyond the limit of open requests are sent when a
    /// request ends.
    fn next_due(&self, now: Time) -> Option<Time> {
        let unrequested = || self.missing.iter().filter(|(_, missing)| missing.request.is_none());
        let due = unrequested().map(|(_, missing)| missing.due).filter(|due| *due > now).min();
        let is_blocked =
            unrequested().any(|(item, missing)| item.is_ancestors() && missing.due <= now);
        let timeouts =
            self.open.values().filter(|request| is_blocked && request.is_for_ancestors());
        let timeouts =
            timeouts.map(|request| request.last_progress + self.limits.ancestors_patience);
        due.into_iter().chain(timeouts.filter(|at| *at > now)).min()
    }

    fn send_items(
        &mut self,
        to: NodeId,
        items: &[Item],
        context: &RequestContext<'_>,
        out: &mut Outbox,
    ) {
        match items {
            [] => {}
            // A request holds one key.
            [Item::Key(_), ..] => {
                for item in items {
                    if let Item::Key(key) = item
                        && self.has_capacity(&to)
                    {
                        let request = self.new_request(to, &[*item], context.now);
                        self.send(request, Message::GetKey(*key), out);
                    }
                }
            }
            [Item::Transaction(_), ..] if self.has_capacity(&to) => {
                let ids = items.iter().filter_map(Item::transaction).collect();
                let request = self.new_request(to, items, context.now);
                self.send(request, Message::GetTransactions(ids), out);
            }
            [Item::Ancestors(_), ..]
                if self.has_capacity(&to) && self.may_request_ancestors(&to, context) =>
            {
                let mut request = self.new_request(to, items, context.now);
                request.have = (context.have)();
                self.last_peer = to;
                self.send_ancestor_request(request, out);
            }
            // Items beyond the limit of open requests stay due.
            [Item::Transaction(_) | Item::Ancestors(_), ..] => {}
        }
    }

    fn has_capacity(&self, to: &NodeId) -> bool {
        let open = self.open.values().filter(|request| request.to == *to);
        open.count() < self.limits.requests_per_peer
    }

    /// Whether ancestors may be requested from `to` beside the open requests.
    fn may_request_ancestors(&self, to: &NodeId, context: &RequestContext<'_>) -> bool {
        let RequestContext { now, is_co_validator, .. } = *context;
        let patience = self.limits.ancestors_patience;
        let mut open = self.open.values().filter(|request| {
            request.is_for_ancestors()
                && (request.is_bulk() || is_co_validator(&request.to) || !is_co_validator(to))
        });
        open.clone().count() < ANCESTOR_REQUESTS_MAX
            && open.all(|request| request.to != *to && request.last_progress + patience <= now)
    }

    fn new_request(&self, to: NodeId, items: &[Item], now: Time) -> OpenRequest {
        let has_claimed = |item: &Item| {
            self.missing.get(item).is_some_and(|missing| missing.claims.contains(&to))
        };
        OpenRequest::new(to, items.into(), items.iter().any(has_claimed), now)
    }

    fn send_ancestor_request(&mut self, request: OpenRequest, out: &mut Outbox) {
        let want = request.items.iter().filter_map(Item::transaction).collect();
        let message = GetAncestors { want, have: request.have.clone(), from: request.from };
        self.send(request, Message::GetCone(message), out);
    }

    fn send(&mut self, request: OpenRequest, message: Message, out: &mut Outbox) {
        let id = RequestId::Items(self.next_id);
        self.next_id += 1;
        for item in &request.items {
            if let Some(missing) = self.missing.get_mut(item) {
                missing.request = Some(id);
                // A long history is one attempt, however many answers it needs.
                missing.attempts = if request.is_bulk() { 1 } else { missing.attempts + 1 };
            }
        }
        out.ask(request.to, id, message);
        self.open.insert(id, request);
    }

    /// Ends a request, and continues a truncated answer with ancestors by the next request. Returns
    /// the outcome. `None` for an unknown request or one that is continued.
    pub(crate) fn end_request(
        &mut self,
        now: Time,
        id: RequestId,
        end: Option<End>,
        out: &mut Outbox,
    ) -> Option<RequestOutcome> {
        let request = self.open.remove(&id)?;
        let remaining: Vec<Item> =
            request.items.iter().filter(|item| self.missing.contains_key(item)).copied().collect();
        let next = end
            .and_then(|end| end.next)
            .filter(|_| request.useless_answers() <= USELESS_ANSWERS_MAX);
        if let Some(from) = next.filter(|from| *from > request.from)
            && request.is_for_ancestors()
            && !remaining.is_empty()
        {
            self.send_ancestor_request(request.after(from, remaining, now), out);
            return None;
        }
        self.retry_later(now, &remaining);
        // A timeout or a broken stream says nothing about the peer.
        let lacks_items = end.is_some() && next.is_none() && !remaining.is_empty();
        Some(RequestOutcome {
            is_empty: request.claimed && !request.is_useful && lacks_items,
            is_bulk: request.is_for_ancestors() && request.is_bulk(),
        })
    }

    /// Ends all requests to a disconnected peer. Returns whether it was sending a long history.
    pub(crate) fn handle_disconnect(&mut self, now: Time, peer: &NodeId) -> bool {
        let is_bulk = self.is_bulk(peer);
        self.missing.values_mut().for_each(|missing| missing.claims.retain(|one| one != peer));
        let gone = self.open.extract_if(.., |_, request| request.to == *peer);
        let remaining: Vec<Item> = gone.flat_map(|(_, request)| request.items).collect();
        self.retry_later(now, &remaining);
        is_bulk
    }

    /// Number of items that can still be added with `source` as their first source.
    pub(crate) fn capacity_for(&self, source: &NodeId) -> usize {
        let capacity = self.limits.missing_per_peer.saturating_sub(self.count_of(source));
        capacity.min(self.limits.missing_max.saturating_sub(self.missing.len()))
    }

    /// Number of items whose first source was `source`.
    pub(crate) fn count_of(&self, source: &NodeId) -> usize {
        self.by_owner.get(source).copied().unwrap_or(0)
    }

    /// Whether an item is in its first request, or waits for it.
    pub(crate) fn is_active(&self, item: &Item) -> bool {
        self.missing.get(item).is_some_and(|one| one.attempts <= u32::from(one.request.is_some()))
    }

    /// Whether the ancestors of a transaction are missing.
    pub(crate) fn is_missing(&self, id: &TxId) -> bool {
        self.missing.contains_key(&Item::Ancestors(*id))
    }

    fn retry_later(&mut self, now: Time, items: &[Item]) {
        for item in items {
            if let Some(missing) = self.missing.get_mut(item) {
                missing.request = None;
                missing.due = now + backoff(self.limits.ask_again, missing.attempts);
                // The next attempt goes to another peer, if one is known.
                let tried = missing.sources.len().min(1);
                missing.sources.rotate_left(tried);
            }
        }
    }
}

/// Doubles `base` with each attempt, up to 32 times.
pub(crate) fn backoff(base: Span, attempts: u32) -> Span {
    Span::from_millis(base.as_millis().saturating_mul(1 << attempts.saturating_sub(1).min(5)))
}

/// Facts of other components that requests depend on.
pub(crate) struct RequestContext<'a> {
    pub(crate) now: Time,
    pub(crate) is_connected: &'a dyn Fn(&NodeId) -> bool,
    /// Whether both this node and a peer are validators.
    pub(crate) is_co_validator: &'a dyn Fn(&NodeId) -> bool,
    /// Whether a transaction or checkpoint here waits for a transaction.
    pub(crate) is_awaited: &'a dyn Fn(&TxId) -> bool,
    /// The peer to ask if no connected peer is known to have an item.
    pub(crate) fallback: Option<NodeId>,
    /// Returns ids of transactions that this node has. Called for each new request for ancestors.
    pub(crate) have: &'a dyn Fn() -> Vec<TxId>,
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::{
        machine::interface::{Ticket, ToNet},
        units::Position,
    };

    const ALICE: NodeId = NodeId([1; 32]);
    const BOB: NodeId = NodeId([2; 32]);
    const VALIDATOR: NodeId = NodeId([0xff; 32]);

    const fn ancestors(byte: u8) -> Item {
        Item::Ancestors(TxId([byte; 32]))
    }

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    /// The requests sent at `now`: peer, message and ticket. Also the time of the next call.
    fn send_due(
        requests: &mut RequestManager,
        now: u64,
    ) -> (Vec<(NodeId, &'static str, Ticket)>, Option<u64>) {
        let mut out = Outbox::default();
        let context = RequestContext {
            now: at(now),
            is_connected: &|_| true,
            is_co_validator: &|peer| *peer == VALIDATOR,
            is_awaited: &|_| false,
            fallback: None,
            have: &Vec::new,
        };
        let due = requests.send_due(&context, &mut out);
        let sent = out.messages.into_iter().map(|message| match message {
            ToNet::Ask { to, ticket, message } => (to, message.name(), ticket),
            other => panic!("{other:?}"),
        });
        (sent.collect(), due.map(Time::as_millis))
    }

    fn end(
        requests: &mut RequestManager,
        now: u64,
        ticket: Ticket,
        end: Option<End>,
    ) -> Option<RequestOutcome> {
        requests.end_request(at(now), ticket.into(), end, &mut Outbox::default())
    }

    #[test]
    fn a_second_request_for_ancestors_is_sent_only_when_the_first_stalls() {
        let mut requests = RequestManager::new(&Limits::default());
        requests.add(at(0), ancestors(1), ALICE, Span::default());
        requests.add(at(0), ancestors(2), BOB, Span::default());
        let (sent, due) = send_due(&mut requests, 0);
        assert_eq!(sent, [(ALICE, "get_cone", Ticket(0))]);
        assert_eq!(due, Some(2_000), "not at once, to avoid a busy loop");
        requests.record_progress(at(1_000), ALICE, false);
        requests.record_progress(at(1_500), ALICE, true);
        requests.record_progress(at(1_900), ALICE, false);
        assert_eq!(send_due(&mut requests, 2_000), (vec![], Some(3_500)));
        assert_eq!(send_due(&mut requests, 3_500).0, [(BOB, "get_cone", Ticket(1))]);
    }

    #[test]
    fn only_a_long_history_of_other_peers_delays_a_request_to_a_validator() {
        for (strangers, delivered) in [(1, 0), (1, 64), (1, 65), (4, 0)] {
            let (mut requests, mut now) = (RequestManager::new(&Limits::default()), 0);
            for byte in 1..=strangers {
                now += 2_000;
                requests.add(at(now), ancestors(byte), NodeId([byte; 32]), Span::default());
                assert_eq!(send_due(&mut requests, now).0.len(), 1);
            }
            (0..delivered).for_each(|_| requests.record_progress(at(now), ALICE, true));
            requests.add(at(now), ancestors(9), VALIDATOR, Span::default());
            let asked = send_due(&mut requests, now).0.iter().any(|(to, ..)| *to == VALIDATOR);
            assert_eq!(asked, delivered <= 64, "{strangers} peers, {delivered} transactions");
        }
    }

    #[test]
    fn requests_for_ancestors_alternate_between_peers() {
        let mut requests = RequestManager::new(&Limits::default());
        for byte in 1..=200 {
            requests.add(at(0), ancestors(byte), ALICE, Span::default());
        }
        requests.add(at(0), ancestors(201), BOB, Span::default());
        let (sent, _) = send_due(&mut requests, 0);
        assert_eq!(sent, [(ALICE, "get_cone", Ticket(0))]);
        end(&mut requests, 10, Ticket(0), Some(End { next: None }));
        assert_eq!(send_due(&mut requests, 10).0, [(BOB, "get_cone", Ticket(1))]);
    }

    #[test]
    fn an_empty_answer_is_a_fault_only_of_a_peer_that_claimed_the_item() {
        let nothing = Some(End { next: None });
        let mut requests = RequestManager::new(&Limits::default());
        requests.add(at(0), ancestors(1), ALICE, Span::default());
        send_due(&mut requests, 0);
        let outcome = end(&mut requests, 10, Ticket(0), nothing);
        assert_eq!(outcome, Some(RequestOutcome { is_empty: true, is_bulk: false }));

        // Alice is disconnected. Bob is asked because no other peer is there.
        let mut out = Outbox::default();
        let context = RequestContext {
            now: at(10_000),
            is_connected: &|peer| *peer == BOB,
            is_co_validator: &|_| false,
            is_awaited: &|_| true,
            fallback: Some(BOB),
            have: &Vec::new,
        };
        requests.send_due(&context, &mut out);
        assert_eq!(out.messages.len(), 1);
        let outcome = end(&mut requests, 10_010, Ticket(1), nothing);
        assert_eq!(outcome, Some(RequestOutcome { is_empty: false, is_bulk: false }));
    }

    #[test]
    fn a_truncated_answer_is_continued_until_too_many_bring_nothing_new() {
        let mut requests = RequestManager::new(&Limits::default());
        requests.add(at(0), ancestors(1), ALICE, Span::default());
        send_due(&mut requests, 0);
        let mut pages = 0;
        let outcome = (1..).find_map(|next| {
            pages += 1;
            end(&mut requests, 10, Ticket(next - 1), Some(End { next: Some(Position(next)) }))
        });
        assert_eq!(outcome, Some(RequestOutcome { is_empty: true, is_bulk: false }));
        assert_eq!(pages, USELESS_ANSWERS_MAX + 1);
    }

    #[test]
    fn limits_hold_per_peer_and_in_all() {
        let limits = Limits { missing_per_peer: 3, missing_max: 5, ..Limits::default() };
        let mut requests = RequestManager::new(&limits);
        for byte in 0..9 {
            requests.add(at(0), ancestors(byte), ALICE, Span::default());
        }
        assert_eq!(requests.count(), 3);
        for byte in 10..19 {
            requests.add(at(0), ancestors(byte), BOB, Span::default());
        }
        assert_eq!(requests.count(), 5);
        assert!(requests.complete(ancestors(0)));
        requests.add(at(0), ancestors(20), ALICE, Span::default());
        assert_eq!((requests.count(), requests.by_owner.len()), (5, 2));
    }

    #[test]
    fn a_lost_connection_ends_its_requests() {
        let mut requests = RequestManager::new(&Limits::default());
        requests.add(at(0), ancestors(1), ALICE, Span::default());
        send_due(&mut requests, 0);
        assert!(requests.is_fetching_ancestors());
        assert!(!requests.handle_disconnect(at(10), &ALICE));
        assert!(!requests.is_fetching_ancestors());
        assert_eq!(end(&mut requests, 20, Ticket(0), None), None);
        assert_eq!(send_due(&mut requests, 1_000).0.len(), 1);
    }

    /// A peer that crashed between announcement and sync commits no fault.
    #[test]
    fn a_claim_ends_with_its_connection() {
        for (disconnects, is_empty) in [(false, true), (true, false)] {
            let mut requests = RequestManager::new(&Limits::default());
            requests.add(at(0), ancestors(1), ALICE, Span::default());
            if disconnects {
                requests.handle_disconnect(at(1), &ALICE);
            }
            let (sent, _) = send_due(&mut requests, 10);
            let (to, _, ticket) = sent[0];
            assert_eq!(to, ALICE);
            let outcome = requests.end_request(
                at(20),
                ticket.into(),
                Some(End { next: None }),
                &mut Outbox::default(),
            );
            assert_eq!(outcome.unwrap().is_empty, is_empty);
        }
    }

    #[test]
    fn only_a_complete_answer_without_a_needed_item_is_empty() {
        for (is_complete, is_needed) in [(true, true), (true, false), (false, true), (false, false)]
        {
            let mut requests = RequestManager::new(&Limits::default());
            requests.add(at(0), ancestors(1), ALICE, Span::default());
            send_due(&mut requests, 0);
            if !is_needed {
                requests.complete(ancestors(1));
            }
            let outcome =
                end(&mut requests, 10, Ticket(0), is_complete.then_some(End { next: None }));
            assert_eq!(outcome.unwrap().is_empty, is_complete && is_needed);
        }
    }
}
