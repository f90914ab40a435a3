//! Key listings: pages through the ids of the keys that each peer has.
//!
//! The request for a page is a `GetCommits` under the commit 2^64 - 1, whose range is the first 8
//! bytes of an id. Older programs give an empty answer to it, as to a part of an unknown snapshot.
//!
//! Invariant: each peer has its own position and one open request at most, so no peer can delay the
//! listing of another.

use alloc::{collections::BTreeMap, vec::Vec};

use crate::{
    codec::{Encode, Reader},
    digest::{DIGEST_BYTES, KeyId, NodeId},
    machine::interface::{Reads, RequestId},
    message::{GetCommits, Message},
    time::{Span, Time},
    units::CommitIndex,
};

const RESERVED: CommitIndex = CommitIndex(u64::MAX);

/// Ids per page. The rest of a longer answer is dropped.
const IDS_MAX: usize = 64;

/// Pause after the first pass through the ids of a peer, which may still be fetching keys itself.
/// Each further pause is twice as long.
const PAUSE_MIN: Span = Span::from_secs(2);

/// Longest pause between two passes.
const PAUSE_MAX: Span = Span::from_secs(86_400);

/// A page of key ids, ascending.
pub(crate) struct KeyList(pub(crate) Vec<KeyId>);

impl KeyList {
    /// Whether `request` asks for key ids instead of commits.
    pub(crate) fn is_requested(request: &GetCommits) -> bool {
        request.under == RESERVED
    }

    /// The answer to a request.
    pub(crate) fn of(request: &GetCommits, reads: &dyn Reads) -> Self {
        let mut from = KeyId::ZERO;
        from.0[..8].copy_from_slice(&request.from.0.to_be_bytes());
        Self(reads.key_ids(&from, IDS_MAX))
    }
}

impl Encode for KeyList {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.iter().for_each(|id| id.encode(out));
    }
}

/// The listings of the connected peers.
#[derive(Debug, Default)]
pub(crate) struct Listings {
    peers: BTreeMap<NodeId, Listing>,
    next_id: u64,
}

#[derive(Debug, Default)]
struct Listing {
    /// First 8 bytes of the id at which the next page begins.
    from: u64,
    /// The open request, with the bytes of its answer.
    open: Option<(RequestId, Vec<u8>)>,
    /// Keys of the last page that are requested.
    requested: Vec<KeyId>,
    due: Time,
    pause: Span,
}

impl Listings {
    /// The request for the next page of `peer`, if it is due and no key of the last page is open.
    pub(crate) fn next_request(
        &mut self,
        now: Time,
        peer: NodeId,
        is_open: impl Fn(&KeyId) -> bool,
    ) -> Option<(RequestId, Message)> {
        let listing = self.peers.entry(peer).or_default();
        listing.requested.retain(is_open);
        if listing.open.is_some() || listing.due > now || !listing.requested.is_empty() {
            return None;
        }
        let id = RequestId::Keys(self.next_id);
        let from = CommitIndex(listing.from);
        self.next_id += 1;
        listing.open = Some((id, Vec::new()));
        Some((id, Message::GetCommits(GetCommits { from, to: from, under: RESERVED })))
    }

    /// The time at which the next pause ends.
    pub(crate) fn next_due(&self, now: Time) -> Option<Time> {
        self.peers.values().map(|listing| listing.due).filter(|due| *due > now).min()
    }

    /// Adds bytes of an answer.
    pub(crate) fn add_bytes(&mut self, from: &NodeId, id: RequestId, more: &[u8]) {
        let open = self.peers.get_mut(from).and_then(|listing| listing.open.as_mut());
        if let Some((_, bytes)) = open.filter(|(open, _)| *open == id) {
            bytes.extend(more.iter().take(IDS_MAX * DIGEST_BYTES - bytes.len()));
        }
    }

    /// Ends a request, and offers each listed id to `request`, which returns whether it has
    /// requested the key. Returns whether the pass through the ids of the peer has ended.
    pub(crate) fn end_request(
        &mut self,
        now: Time,
        from: NodeId,
        id: RequestId,
        request: impl FnMut(&KeyId) -> bool,
    ) -> bool {
        let Some(listing) = self.peers.get_mut(&from) else { return false };
        let Some((_, bytes)) = listing.open.take_if(|(open, _)| *open == id) else { return false };
        let mut reader = Reader::new(&bytes);
        let ids: Vec<KeyId> = core::iter::from_fn(|| reader.array().ok().map(KeyId)).collect();
        let next = ids.get(IDS_MAX - 1).map(prefix).filter(|next| *next > listing.from);
        listing.requested = ids.iter().copied().filter(request).collect();
        if let Some(next) = next {
            listing.from = next;
            return false;
        }
        // A page repeats the id at its start. An empty one was lost, and is requested again.
        if !ids.is_empty() {
            listing.from = 0;
        }
        let doubled = Span::from_millis(listing.pause.as_millis().saturating_mul(2));
        listing.pause = doubled.clamp(PAUSE_MIN, PAUSE_MAX);
        listing.due = now + listing.pause;
        true
    }

    /// Forgets a peer. It may return with a newer program or with more keys.
    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) {
        self.peers.remove(peer);
    }
}

fn prefix(id: &KeyId) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = id.0;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId([1; 32]);

    /// Answers the request that is due at `now`. Returns its start, and the offered ids.
    fn answer(listings: &mut Listings, now: Time, bytes: &[u8]) -> Option<(u64, usize)> {
        let (id, message) = listings.next_request(now, PEER, |_| false)?;
        let Message::GetCommits(request) = message else { panic!("{message:?}") };
        listings.add_bytes(&PEER, id, bytes);
        listings.add_bytes(&NodeId([2; 32]), id, &[7; 32]);
        let mut offered = 0;
        listings.end_request(now, PEER, id, |_| {
            offered += 1;
            true
        });
        Some((request.from.0, offered))
    }

    #[test]
    fn a_listing_is_bounded_and_pauses_without_progress() {
        let (mut listings, now) = (Listings::default(), Time::ZERO);
        let (long, ones) = ([1; 10_000], u64::from_be_bytes([1; 8]));
        assert_eq!(answer(&mut listings, now, &long), Some((0, IDS_MAX)));
        assert_eq!(listings.next_request(now, PEER, |_| true), None, "keys are open");
        assert_eq!(answer(&mut listings, now, &[]), Some((ones, 0)));
        assert_eq!(answer(&mut listings, now, &long), None);
        let later = listings.next_due(now).unwrap();
        assert_eq!(answer(&mut listings, later, &long), Some((ones, IDS_MAX)));
        assert_eq!(listings.next_due(later), Some(later + PAUSE_MIN + PAUSE_MIN));
        listings.handle_disconnect(&PEER);
        assert_eq!(answer(&mut listings, later, &[1; 40]), Some((0, 1)));
    }
}
