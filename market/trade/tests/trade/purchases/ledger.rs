//! A ledger in memory, whose time and history a test controls.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use weft_core::{
    address::Address,
    digest::BodyId,
    keys::{DeviceKey, Scheme, Sign as _},
    market::objects::{Channel, Listing},
    time::{Span, Time},
    tx::{Body, CommitRef, Data, NetworkId, Offer, Payload, Seal, SealedBody},
    units::{Amount, Sequence},
};
use weft_market::ledger::OpenChannel;
use weft_sealed::ledger_error::{LedgerError, LedgerFuture};
use weft_trade::ledger::Ledger;

pub(crate) const DUST: u64 = 100;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) time: Time,
    /// Newest ledger time that the seller knows.
    pub(crate) seen: Time,
    pub(crate) listing: Option<Listing>,
    pub(crate) channels: BTreeMap<BodyId, Channel>,
    /// Number of opened channels.
    pub(crate) opened: usize,
    /// Amount that has left the buyer's balance, and its highest value.
    pub(crate) outflow: u64,
    pub(crate) outflow_max: u64,
    /// Number of submitted closes, which claim but leave the channel open.
    pub(crate) closes: usize,
    /// Whether claims have no effect, as those of a seller that is offline.
    pub(crate) drops_claims: bool,
    /// Whether lookups of channels that are not open get no answer.
    pub(crate) ignores_strangers: bool,
    /// Whether the node gives the seller proofs, and whether those are valid.
    pub(crate) gives_proofs: bool,
    pub(crate) forges_proofs: bool,
    /// Number of searches for the first batch that is not pruned. At a node, each takes seconds.
    pub(crate) searches: usize,
    /// The bodies whose proofs the seller has fetched.
    pub(crate) proved: BTreeMap<BodyId, Body>,
    settled: BTreeMap<BodyId, u32>,
    pub(crate) bodies: BTreeMap<BodyId, Body>,
    sequence: u64,
}

impl State {
    /// Lets time pass, and settles the channels that are due.
    pub(crate) fn advance(&mut self, minutes: u64) {
        self.time = self.time + Span::from_secs(minutes * 60);
        for (id, channel) in self.channels.extract_if(.., |_, one| one.is_over(self.time)) {
            self.outflow -= channel.rest().0;
            self.settled.insert(id, channel.claimed);
        }
    }

    pub(crate) fn prune(&mut self) {
        self.bodies.clear();
        self.settled.clear();
    }

    fn apply(&mut self, body: &Body) -> Result<(), &'static str> {
        match &body.payload {
            Payload::ChannelOpen(terms) if terms.deposit.0 < DUST => return Err("small_deposit"),
            Payload::ChannelOpen(terms) => {
                let (id, payer, terms) = (body.id(), body.issuer, terms.clone());
                self.opened += 1;
                self.outflow += terms.deposit.0;
                self.outflow_max = self.outflow_max.max(self.outflow);
                self.channels.insert(id, Channel { id, payer, terms, claimed: 0 });
            }
            Payload::ChannelTopUp(more) => {
                assert_eq!(more.amount, Amount::ZERO);
                self.channels.get_mut(&more.channel).ok_or("no_channel")?.terms.expiry =
                    more.expiry;
            }
            Payload::ChannelClaim(claim) if !self.drops_claims => {
                let channel = self.channels.get_mut(&claim.channel).ok_or("no_channel")?;
                assert!(channel.holds(&claim.claim));
                channel.claimed = channel.claimed.max(claim.claim.index);
            }
            Payload::ChannelClose(close) => {
                self.closes += 1;
                let channel = self.channels.get_mut(&close.channel).ok_or("no_channel")?;
                channel.claimed = close.claim.as_ref().map_or(channel.claimed, |claim| claim.index);
            }
            _ => {}
        }
        Ok(())
    }
}

/// One account is both seller and buyer.
pub(crate) struct MemoryLedger {
    state: Mutex<State>,
    pub(crate) key: Arc<DeviceKey>,
}

impl MemoryLedger {
    pub(crate) fn new(time: Time) -> Self {
        let key = Arc::new(DeviceKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap());
        Self { state: Mutex::new(State { time, ..State::default() }), key }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

fn ready<'a, T: Send + 'a>(value: T) -> LedgerFuture<'a, T> {
    Box::pin(async { Ok(value) })
}

impl Ledger for MemoryLedger {
    fn network(&self) -> NetworkId {
        NetworkId(*b"mkt1")
    }

    fn account(&self) -> Address {
        Address::of(self.key.public_key().id())
    }

    fn seal(&self, payload: Payload) -> LedgerFuture<'_, SealedBody> {
        let mut state = self.state();
        state.sequence += 1;
        let body = Body {
            network: self.network(),
            issuer: self.account(),
            signer: None,
            sequence: Sequence(state.sequence),
            time: state.time,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload,
        };
        let seal = Seal::new(&body, &*self.key).unwrap();
        ready(SealedBody { body, seal })
    }

    fn send<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()> {
        let mut state = self.state();
        let is_new = state.bodies.insert(sealed.body.id(), sealed.body.clone()).is_none();
        let applied = if is_new { state.apply(&sealed.body) } else { Ok(()) };
        let refusal = |code: &str| LedgerError::refused(code, code);
        Box::pin(std::future::ready(applied.map_err(refusal)))
    }

    fn finish(&self, _: BodyId) -> LedgerFuture<'_, ()> {
        ready(())
    }

    fn listing(&self, _: BodyId) -> LedgerFuture<'_, Option<Listing>> {
        ready(self.state().listing.clone())
    }

    fn channel(&self, id: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>> {
        let (channel, payer_key) =
            (self.state().channels.get(&id).cloned(), self.key.public_key().clone());
        if channel.is_none() && self.state().ignores_strangers {
            return Box::pin(std::future::pending());
        }
        ready(channel.map(|channel| Box::new(OpenChannel { channel, payer_key })))
    }

    fn data(&self, id: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>> {
        let body = self.state().bodies.get(&id).cloned();
        ready(body.and_then(|body| Some((body.issuer, body.payload.reading()?.clone()))))
    }

    fn is_proving(&self) -> bool {
        false
    }

    fn committed(&self, last: Time) -> LedgerFuture<'_, Time> {
        Box::pin(async move {
            if last > Time::ZERO {
                self.state().seen = last;
            }
            if self.state().time == last {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Ok(self.state().time)
        })
    }

    fn deposit_min(&self) -> LedgerFuture<'_, Amount> {
        ready(Amount(DUST))
    }

    fn channels_for(&self, _: BodyId) -> LedgerFuture<'_, Vec<Channel>> {
        ready(self.state().channels.values().cloned().collect())
    }

    fn settled_ticks(&self, channel: BodyId) -> LedgerFuture<'_, Option<u32>> {
        ready(self.state().settled.get(&channel).copied())
    }

    /// The proof of a body is its id.
    fn batch_proof(&self, id: BodyId) -> LedgerFuture<'_, Option<Vec<u8>>> {
        let mut state = self.state();
        let body = state.bodies.get(&id).filter(|_| state.gives_proofs).cloned();
        ready(body.map(|body| {
            state.proved.insert(id, body);
            id.0.to_vec()
        }))
    }

    fn verify_proof<'a>(
        &'a self,
        file: &'a [u8],
    ) -> LedgerFuture<'a, Option<(BodyId, Address, Data)>> {
        let id = BodyId(file.try_into().unwrap());
        let state = self.state();
        let body = state.proved.get(&id).filter(|_| !state.forges_proofs);
        ready(body.and_then(|body| Some((id, body.issuer, body.payload.reading()?.clone()))))
    }

    fn first_unpruned<'a>(&'a self, _: &'a Offer, from: u64) -> LedgerFuture<'a, u64> {
        let mut state = self.state();
        state.searches += 1;
        let batches =
            state.bodies.values().filter_map(|body| body.payload.reading()?.sealed_batch());
        let chunks = batches.map(|batch| batch.chunk).filter(|chunk| *chunk >= from);
        ready(chunks.min().unwrap_or(u64::MAX))
    }
}
