//! Client of the live DAG view: collects changes and sends them at a fixed interval.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    mem,
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::{
        OwnedSemaphorePermit,
        broadcast::{self, error::RecvError},
    },
    time::{Interval, MissedTickBehavior, interval},
};
use weft_core::{
    address::NetworkKind,
    commit::{CommitRecord, Leaf},
    digest::TxId,
    outcome::Outcome,
    time::Time,
    tx::{Body, CallInput, Payload},
    units::{CommitIndex, Position},
};

use super::{CheckpointView, OrderedVertex, Update, Vertex, sample::Sample, stored::StoredVertex};
use crate::{
    api::context::SharedApi,
    pipeline::feed::{Attachment, Finality},
    stop::StopSignal,
};

/// Interval of the events.
const BEAT: Duration = Duration::from_millis(250);
/// Maximum number of remembered vertices; the oldest are evicted. At the highest rate these are the
/// vertices of 20 s, longer than a browser shows them.
const SHOWN_MAX: usize = 4_096;

/// One client.
pub(super) struct Watcher {
    api: SharedApi,
    live: broadcast::Receiver<Arc<Attachment>>,
    finality: broadcast::Receiver<Finality>,
    stop: StopSignal,
    beats: Interval,
    picture: Picture,
    _slot: OwnedSemaphorePermit,
}

impl Watcher {
    pub(super) fn new(api: SharedApi, rate: u32, slot: OwnedSemaphorePermit) -> Self {
        let live = api.feed.subscribe();
        let finality = api.feed.finality();
        let mut beats = interval(BEAT);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let sample = Sample::new(rate, api.wall.now());
        let picture = Picture::new(sample, api.genesis.kind);
        Self { live, finality, stop: api.stopping.clone(), beats, picture, _slot: slot, api }
    }

    /// Adds stored transactions, parents first, to the first event.
    pub(super) fn replay(&mut self, stored: &[StoredVertex]) {
        self.picture.replay(stored, self.api.wall.now());
    }

    /// Returns the next event, or `None` when the node stops.
    pub(super) async fn next_beat(&mut self) -> Option<Update> {
        loop {
            tokio::select! {
                biased;
                () = self.stop.wait() => return None,
                _ = self.beats.tick() => {
                    let at = self.api.wall.now().as_millis();
                    return Some(Update { at, ..mem::take(&mut self.picture.beat) });
                }
                // Before finality: a transaction is attached before it is ordered.
                attached = self.live.recv() => match attached {
                    Ok(attachment) => self.picture.attached(&attachment),
                    Err(RecvError::Lagged(count)) => self.picture.beat.missed += count,
                    Err(RecvError::Closed) => return None,
                },
                reached = self.finality.recv() => match reached {
                    Ok(Finality::Committed { record, leaves }) => {
                        self.picture.committed(&record, &leaves, self.api.wall.now());
                    }
                    Ok(Finality::Stale(ids)) => self.picture.stale(&ids),
                    Err(RecvError::Lagged(count)) => self.picture.beat.missed += count,
                    Err(RecvError::Closed) => return None,
                },
            }
        }
    }
}

/// The sample that a client has received, and the next event.
struct Picture {
    sample: Sample,
    network: NetworkKind,
    shown: HashMap<TxId, Shown>,
    /// The ids in `shown`, oldest first.
    order: VecDeque<TxId>,
    /// Newest position and commit from the store. The feed can repeat them and older ones.
    replayed_position: Option<Position>,
    replayed_commit: Option<CommitIndex>,
    beat: Update,
}

#[derive(Clone, Copy)]
struct Shown {
    number: u64,
    is_tip: bool,
}

impl Picture {
    fn new(sample: Sample, network: NetworkKind) -> Self {
        let shown = HashMap::new();
        let order = VecDeque::new();
        Self {
            sample,
            network,
            shown,
            order,
            replayed_position: None,
            replayed_commit: None,
            beat: Update::default(),
        }
    }

    fn replay(&mut self, stored: &[StoredVertex], now: Time) {
        let mut commits = BTreeMap::new();
        for StoredVertex { entry, body, is_authentic, ordered, is_stale } in stored {
            let parents = self.approve(entry.attachment.transactions());
            let at = ordered.as_ref().map_or(now, |(record, _)| record.time);
            self.show(entry.position, entry.id, parents, is_authentic.then_some(body), at);
            let number = entry.position.0;
            if let Some((record, outcome)) = ordered {
                self.beat.settled.push(OrderedVertex { number, outcome: outcome.code() });
                commits.insert(record.index, checkpoint(record, at));
            } else if *is_stale {
                self.beat.stale.push(number);
            }
        }
        self.replayed_position = stored.last().map(|vertex| vertex.entry.position);
        self.replayed_commit = commits.keys().next_back().copied();
        self.beat.checkpoints.extend(commits.into_values());
    }

    fn attached(&mut self, Attachment { position, at, tx, is_authentic, .. }: &Attachment) {
        self.beat.attached += 1;
        if Some(*position) <= self.replayed_position {
            return;
        }
        let transaction = tx.transaction();
        let parents = self.approve(transaction.attachment.transactions());
        if self.sample.takes(*at, !parents.is_empty()) {
            self.show(*position, tx.id(), parents, is_authentic.then_some(&transaction.body), *at);
        }
    }

    /// Marks the parents that are in the sample as approved, and returns their numbers.
    fn approve(&mut self, ids: impl Iterator<Item = TxId>) -> Vec<u64> {
        let mut parents = Vec::new();
        for parent in ids {
            let Some(shown) = self.shown.get_mut(&parent) else { continue };
            parents.push(shown.number);
            if mem::replace(&mut shown.is_tip, false) {
                self.beat.approved.push(shown.number);
            }
        }
        parents
    }

    /// Adds a vertex. That of a foreign body has no content.
    fn show(
        &mut self,
        position: Position,
        id: TxId,
        parents: Vec<u64>,
        body: Option<&Body>,
        at: Time,
    ) {
        self.beat.vertices.push(Vertex {
            number: position.0,
            id,
            parents,
            issuer: body.map(|body| body.issuer.text(self.network)).unwrap_or_default(),
            kind: body.map_or("foreign", |body| kind(&body.payload)),
            stream: body
                .and_then(|body| body.payload.reading())
                .map(|data| data.stream.as_str().to_owned()),
            at: at.as_millis(),
        });
        self.shown.insert(id, Shown { number: position.0, is_tip: true });
        self.order.push_back(id);
        if self.order.len() > SHOWN_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.shown.remove(&oldest);
        }
    }

    fn committed(&mut self, record: &CommitRecord, leaves: &[Leaf], now: Time) {
        let rejected = leaves.iter().filter(|leaf| leaf.outcome != Outcome::Applied).count();
        self.beat.ordered += leaves.len() as u64;
        self.beat.rejected += rejected as u64;
        if Some(record.index) > self.replayed_commit {
            self.beat.checkpoints.push(checkpoint(record, now));
        }
        for leaf in leaves {
            if let Some(Shown { number, .. }) = self.shown.get(&leaf.tx) {
                let outcome = leaf.outcome.code();
                self.beat.settled.push(OrderedVertex { number: *number, outcome });
            }
        }
    }

    fn stale(&mut self, ids: &[TxId]) {
        let shown = ids.iter().filter_map(|id| self.shown.get(id));
        self.beat.stale.extend(shown.map(|shown| shown.number));
    }
}

fn checkpoint(record: &CommitRecord, at: Time) -> CheckpointView {
    CheckpointView {
        commit: record.index.0,
        round: record.leader.round.count(),
        leader: record.leader.author.0,
        at: at.as_millis(),
        ordered: record.leaves.into(),
    }
}

/// Kind of a payload, as the API names it.
const fn kind(payload: &Payload) -> &'static str {
    match payload {
        Payload::Data(_) => "data",
        Payload::Transfer(_) => "transfer",
        Payload::KeyRotate(_) => "key_rotate",
        Payload::Offer(_) => "offer",
        Payload::OfferEnd(_) => "offer_end",
        Payload::ChannelOpen(_) => "channel_open",
        Payload::ChannelTopUp(_) => "channel_top_up",
        Payload::ChannelClaim(_) => "channel_claim",
        Payload::ChannelClose(_) => "channel_close",
        Payload::ChannelWithdraw(_) => "channel_withdraw",
        Payload::GovernanceProposal(_) => "governance_proposal",
        Payload::GovernanceApproval(_) => "governance_approval",
        Payload::DeviceClaim(_) => "device_claim",
        Payload::DeviceUpdate(_) => "device_update",
        Payload::DevicePurchase(_) => "device_purchase",
        Payload::GrantRequest(_) => "grant_request",
        Payload::GrantIssuance(_) => "grant_issuance",
        Payload::GrantUpdate(_) => "grant_update",
        Payload::RecoveryPolicyUpdate(_) => "recovery_policy_update",
        Payload::RecoveryApproval(_) => "recovery_approval",
        Payload::ModulePublication(_) => "module_publication",
        Payload::AgreementProposal(_) => "agreement_proposal",
        Payload::AgreementCall(call) => match call.input {
            CallInput::Acceptance => "agreement_acceptance",
            CallInput::Reading(_) => "data",
            CallInput::Statement(_) => "agreement_statement",
            CallInput::Evidence(_) | CallInput::MemberEvidence(_) => "agreement_evidence",
            _ => "other",
        },
        Payload::AgreementTopUp(_) => "agreement_top_up",
        Payload::AgreementVote(_) | Payload::AgreementSettlement(_) => "agreement_settlement",
        Payload::Bundle(_) => "bundle",
        Payload::CountStart(_) => "count_start",
        Payload::CountEnd(_) => "count_end",
        Payload::DescribedOffer(_) => "described_offer",
        Payload::OfferUpdate(_) => "offer_update",
        Payload::SelectorPublication(_) => "selector_publication",
        Payload::GrantConfirmation(_) => "grant_confirmation",
        _ => "other",
    }
}
