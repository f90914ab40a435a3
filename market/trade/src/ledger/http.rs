//! HTTP implementation of the ledger interface for sellers and buyers.
//!
//! Invariant: responses are verified against ids: a body against its id, and a key against the id
//! of the account's current key. With [`HttpLedger::proving`], batches are also verified against
//! the committee, so that a dishonest node cannot make a buyer pay for a batch that does not exist.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{
    sync::{Mutex, Semaphore},
    time::{Instant, sleep},
};
use weft_api::{ClientError, FinalOutcome, NodeClient, Poster, machine_time};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    digest::BodyId,
    epoch::Trust,
    genesis::Genesis,
    market::objects::{Channel, Listing},
    outcome::Outcome,
    time::{Span, Time},
    tx::{Data, NetworkId, Offer, Payload, SealedBody, Transaction},
    units::{Amount, Sequence},
};
use weft_formats::offer::Sensor;
use weft_market::ledger::OpenChannel;
use weft_readings::{BatchProver, found_or_none, ledger_error};
use weft_sealed::ledger_error::{LedgerError, LedgerFuture};
use weft_text::Error;

use super::{
    Ledger, Resumption, convert, history,
    kept_proofs::{self, KeptProofVerifier},
    other_work::{self, SoldStreams},
    resume,
};
use crate::{PAGE, buy::StreamPurchase};

/// Timeout for a final outcome.
const FINAL_TIME: Duration = Duration::from_secs(60);

/// Time for which an added deposit can take effect, so that a lost body does not stay open.
const TOP_UP_LIFETIME: Span = Span::from_secs(600);

/// Interval and time limit of polls for a new commit.
const COMMIT_POLL: Duration = Duration::from_millis(500);
const COMMIT_TIME: Duration = Duration::from_secs(5);

/// Code with which a [`SealGuard`] refuses a call whose id stands for another one.
pub const INVALID_CALL: &str = "id_used";

/// Code of any other failure of a [`SealGuard`] before a body is sent.
pub const LOCAL_FAILURE: &str = "failed";

/// Ledger interface over HTTP, for the account of a poster.
#[derive(Clone)]
pub struct HttpLedger {
    node: NodeClient,
    poster: Arc<Poster>,
    kind: NetworkKind,
    /// Committee that must certify batches; `None` to trust the node.
    prover: Option<Arc<BatchProver>>,
    kept_proofs: Arc<KeptProofVerifier>,
    guard: Option<Arc<dyn SealGuard>>,
    pub(crate) sold: Arc<SoldStreams>,
    /// Limits the lookups of batches in flight.
    lookups: Arc<Semaphore>,
    /// Highest commit index that a node has reported.
    newest_commit: Arc<AtomicU64>,
    /// The last poll for a commit, with its ledger time. All that wait for a commit share it.
    polled: Arc<Mutex<Option<(Instant, Time)>>>,
}

/// Code around each signature of an [`HttpLedger`], such as a lock of a key that programs share.
pub trait SealGuard: Send + Sync {
    /// Refuses `payload`, or awaits `seal`, which signs the payload with the next sequence.
    fn guard<'a>(
        &'a self,
        payload: &'a Payload,
        seal: LedgerFuture<'a, SealedBody>,
    ) -> LedgerFuture<'a, SealedBody>;

    /// Sends a body that the guard follows itself. `None` leaves the body to the ledger.
    fn send(&self, body: BodyId) -> Option<LedgerFuture<'_, ()>>;

    /// Waits until such a body took effect, and returns the index of its commit.
    fn finish(&self, body: BodyId) -> Option<LedgerFuture<'_, u64>>;

    /// Lets other programs use the key between two signatures. Until then, it stays locked.
    fn share(&self) -> BoxFuture<'_, Result<(), Error>>;

    /// Runs the `opening` of a purchase. Its error gets the state of the body that it has signed.
    fn track_opening<'a>(
        &self,
        opening: BoxFuture<'a, Result<StreamPurchase, Error>>,
    ) -> BoxFuture<'a, Result<StreamPurchase, Error>>;
}

impl HttpLedger {
    /// Reads from `node` and posts through `poster`.
    pub async fn open(node: NodeClient, poster: Arc<Poster>) -> Result<Self, ClientError> {
        let kind = node.kind().await?;
        let (newest_commit, polled) = Default::default();
        Ok(Self {
            node,
            poster,
            kind,
            prover: None,
            kept_proofs: Arc::default(),
            guard: None,
            sold: Arc::default(),
            lookups: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            newest_commit,
            polled,
        })
    }

    /// Requires a proof by the committee of `genesis` for each batch, instead of trusting the node.
    /// One proof is fetched and verified per batch.
    #[must_use]
    pub fn proving(self, genesis: Genesis) -> Self {
        self.trusting(Trust::from(&genesis))
    }

    /// Requires a proof for each batch, by a trusted committee or by its verified successors.
    #[must_use]
    pub fn trusting(self, trust: Trust) -> Self {
        let kept_proofs = Arc::new(KeptProofVerifier::trusting(trust.clone()));
        Self { prover: Some(Arc::new(BatchProver::new(trust))), kept_proofs, ..self }
    }

    /// Signs through `guard`.
    #[must_use]
    pub fn guarded(self, guard: Arc<dyn SealGuard>) -> Self {
        Self { guard: Some(guard), ..self }
    }

    /// Looks up at most `count` batches at once, for many purchases that all keep running.
    #[must_use]
    pub(crate) fn limiting_lookups(self, count: usize) -> Self {
        Self { lookups: Arc::new(Semaphore::new(count)), ..self }
    }

    /// Returns the poster.
    pub const fn poster(&self) -> &Arc<Poster> {
        &self.poster
    }

    /// Returns the kind of the network.
    pub const fn kind(&self) -> NetworkKind {
        self.kind
    }

    /// Returns the node client.
    pub const fn node(&self) -> &NodeClient {
        &self.node
    }

    /// Lists the offers of the account for `stream`, without those of an unknown unit.
    pub(crate) async fn own_listings(&self, stream: &str) -> Result<Vec<Listing>, ClientError> {
        let page = self.node.offers(None, PAGE, Some(stream), Some(&self.poster.address())).await?;
        let known = page.items.into_iter().filter(|shown| shown.offer.ledger_unit().is_some());
        known.map(|shown| convert::listing(shown, self.kind)).collect()
    }

    /// Looks up an object of the ledger. Its absence counts only at a node that is not behind, as
    /// one with a replaced store is at first.
    async fn look_up<T, F>(&self, request: impl Fn() -> F) -> Result<Option<T>, LedgerError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        if let Some(found) = found_or_none(request().await)? {
            return Ok(Some(found));
        }
        let seen = self.newest_commit.load(Ordering::Relaxed);
        let status = self.node.status().await.map_err(ledger_error)?;
        if history::is_syncing(&status) || status.finality.committed < seen {
            return Err(history::behind(&self.node));
        }
        found_or_none(request().await)
    }

    async fn own_channels(&self, offer: BodyId) -> Result<Vec<Channel>, ClientError> {
        let address = self.poster.address();
        let mut after = None;
        let mut channels = Vec::new();
        loop {
            let page = self.node.channels(&address, after.as_deref(), PAGE).await?;
            let is_last = page.items.len() < PAGE.into();
            for shown in page.items {
                if shown.terms.offer == offer && shown.payer == address {
                    channels.extend(convert::channel(shown, self.kind)?);
                }
            }
            if is_last {
                return Ok(channels);
            }
            after = Some(page.next);
        }
    }

    async fn find_channel(&self, id: BodyId) -> Result<Option<Box<OpenChannel>>, LedgerError> {
        let Some(shown) = self.look_up(|| self.node.channel(id)).await? else { return Ok(None) };
        let account = self.node.account(&shown.payer).await.map_err(ledger_error)?;
        let Some(channel) = convert::channel(shown, self.kind).map_err(ledger_error)? else {
            return Ok(None);
        };
        let unreadable =
            |_| LedgerError::refused("not_a_node", "the node returned no key of the payer");
        let key = account.ledger.key.parse().map_err(unreadable)?;
        let payer_key = self.node.key(key).await.map_err(ledger_error)?;
        Ok(Some(Box::new(OpenChannel { channel, payer_key })))
    }

    async fn find_batch(&self, id: BodyId) -> Result<Option<(Address, Data)>, LedgerError> {
        let _permit = self.lookups.acquire().await;
        if let Some(prover) = &self.prover {
            return prover.proven_batch(&self.node, id).await;
        }
        let Some(known) = found_or_none(self.node.settled(id).await)? else { return Ok(None) };
        if !known.fate.outcome.as_ref().is_some_and(weft_api::TxOutcome::is_applied) {
            return Ok(None);
        }
        let bytes = self.node.transaction_bytes(known.id).await.map_err(ledger_error)?;
        let body = Transaction::from_bytes(&bytes).ok().map(|tx| tx.body);
        Ok(body.and_then(|body| {
            let whole = body.id();
            let found = body.readings().find(|reading| whole.member(reading.member) == id)?;
            Some((body.issuer, found.data.clone()))
        }))
    }

    async fn await_commit(&self, body: BodyId) -> Result<u64, LedgerError> {
        match self.poster.finish(body, FINAL_TIME).await.map_err(ledger_error)? {
            FinalOutcome::Expired => Err(LedgerError::refused(
                Outcome::Expired.code(),
                "the body expired before it was ordered",
            )),
            FinalOutcome::Outcome(fate) => match fate.outcome {
                Some(outcome) if !outcome.is_applied() => {
                    Err(LedgerError::refused(&outcome.code, &outcome.detail))
                }
                _ => Ok(fate.commit.unwrap_or_default()),
            },
        }
    }

    async fn next_commit(&self, last: Time) -> Result<Time, LedgerError> {
        let end = Instant::now() + COMMIT_TIME;
        loop {
            let time =
                if last == Time::ZERO { self.commit_time().await } else { self.poll().await }?;
            if time != last || Instant::now() >= end {
                return Ok(time);
            }
            sleep(COMMIT_POLL).await;
        }
    }

    async fn commit_time(&self) -> Result<Time, LedgerError> {
        let status = self.node.status().await.map_err(ledger_error)?;
        self.newest_commit.fetch_max(status.finality.committed, Ordering::Relaxed);
        Ok(Time::from_millis(status.finality.time))
    }

    async fn poll(&self) -> Result<Time, LedgerError> {
        let mut polled = self.polled.lock().await;
        if let Some((_, time)) = polled.filter(|(at, _)| at.elapsed() < COMMIT_POLL) {
            return Ok(time);
        }
        Ok(polled.insert((Instant::now(), self.commit_time().await?)).1)
    }
}

impl Ledger for HttpLedger {
    fn network(&self) -> NetworkId {
        self.poster.network()
    }

    fn account(&self) -> Address {
        self.poster.issuer()
    }

    fn seal(&self, payload: Payload) -> LedgerFuture<'_, SealedBody> {
        Box::pin(async move {
            resume::refuse_futile(&self.poster, &payload).await?;
            // Another purchase may have used the key since this one opened its first channel.
            if matches!(payload, Payload::ChannelOpen(_) | Payload::ChannelTopUp(_)) {
                let account = self.node.account(&self.poster.address()).await;
                self.poster.count_from(Sequence(account.map_err(ledger_error)?.next)).await;
            } else if payload.reading().is_none() && payload.bundle().is_none() {
                // A batch needs no such request, because it is signed again after a collision.
                // Without an answer, the ledger refuses a used sequence.
                let next = self.poster.next_sequence().await;
                let _ = other_work::skip(self, next).await;
            }
            let mut expires = Time::ZERO;
            if matches!(&payload, Payload::ChannelTopUp(more) if more.amount > Amount::ZERO) {
                let ledger_time = self.node.status().await.map_err(ledger_error)?.finality.time;
                expires = machine_time().max(Time::from_millis(ledger_time)) + TOP_UP_LIFETIME;
            }
            let sealed = self.poster.seal_draft(|builder, sequence| {
                let draft = builder.payload(sequence, payload.clone())?;
                Ok(draft.time(machine_time()).expires(expires))
            });
            let seal = async { sealed.await.map_err(|error| ledger_error(error.error)) };
            match &self.guard {
                Some(guard) => guard.guard(&payload, Box::pin(seal)).await,
                None => seal.await,
            }
        })
    }

    fn send<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()> {
        let guarded = self.guard.as_ref().and_then(|guard| guard.send(sealed.body.id()));
        guarded.unwrap_or_else(|| {
            Box::pin(async move { self.poster.send(sealed).await.map(drop).map_err(ledger_error) })
        })
    }

    fn finish(&self, body: BodyId) -> LedgerFuture<'_, ()> {
        Box::pin(async move {
            let commit = match self.guard.as_ref().and_then(|guard| guard.finish(body)) {
                Some(guarded) => guarded.await?,
                None => self.await_commit(body).await?,
            };
            // A node without this commit cannot show that the new object is absent.
            self.newest_commit.fetch_max(commit, Ordering::Relaxed);
            Ok(())
        })
    }

    fn listing(&self, offer: BodyId) -> LedgerFuture<'_, Option<Listing>> {
        Box::pin(async move {
            let Some(shown) = self.look_up(|| self.node.offer(offer)).await? else {
                return Ok(None);
            };
            if shown.offer.ledger_unit().is_none() {
                let cause = format!(
                    "offer {offer} is priced per {:?}, which this program cannot buy; upgrade the \
                     program, or choose another offer",
                    shown.offer.unit
                );
                return Err(LedgerError::refused("unknown_unit", cause));
            }
            convert::listing(shown, self.kind).map(Some).map_err(ledger_error)
        })
    }

    fn channel(&self, id: BodyId) -> LedgerFuture<'_, Option<Box<OpenChannel>>> {
        Box::pin(self.find_channel(id))
    }

    fn data(&self, body: BodyId) -> LedgerFuture<'_, Option<(Address, Data)>> {
        Box::pin(self.find_batch(body))
    }

    fn is_proving(&self) -> bool {
        self.prover.is_some()
    }

    fn committed(&self, last: Time) -> LedgerFuture<'_, Time> {
        Box::pin(self.next_commit(last))
    }

    fn is_net(&self, offer: BodyId) -> LedgerFuture<'_, bool> {
        Box::pin(async move {
            let shown = self.look_up(|| self.node.offer(offer)).await?;
            Ok(shown
                .ok_or_else(|| {
                    LedgerError::refused(Outcome::NoOffer.code(), "the offer has ended")
                })?
                .offer
                .is_net())
        })
    }

    fn sensor(&self, offer: BodyId) -> LedgerFuture<'_, Option<Sensor>> {
        Box::pin(async move {
            let shown = self.look_up(|| self.node.detailed_offer(offer)).await?;
            Ok(shown.and_then(|offer| offer.described().1.sensor))
        })
    }

    fn deposit_min(&self) -> LedgerFuture<'_, Amount> {
        Box::pin(async move {
            let network = self.node.network().await.map_err(ledger_error)?;
            Ok(network.config.decoded().params.dust)
        })
    }

    fn channels_for(&self, offer: BodyId) -> LedgerFuture<'_, Vec<Channel>> {
        Box::pin(async move { self.own_channels(offer).await.map_err(ledger_error) })
    }

    fn settled_ticks(&self, channel: BodyId) -> LedgerFuture<'_, Option<u32>> {
        Box::pin(async move {
            Ok(found_or_none(self.node.channel(channel).await)?.map(|shown| shown.claimed))
        })
    }

    fn first_unpruned<'a>(&'a self, offer: &'a Offer, from: u64) -> LedgerFuture<'a, u64> {
        let source = offer.source.text(self.kind);
        Box::pin(async move {
            history::first_unpruned(&self.node, &source, offer.stream.as_str(), from).await
        })
    }

    fn batch_proof(&self, body: BodyId) -> LedgerFuture<'_, Option<Vec<u8>>> {
        Box::pin(kept_proofs::fetch(&self.node, body))
    }

    fn verify_proof<'a>(
        &'a self,
        file: &'a [u8],
    ) -> LedgerFuture<'a, Option<(BodyId, Address, Data)>> {
        Box::pin(self.kept_proofs.verify(&self.node, file))
    }

    fn resume<'a>(&'a self, refused: &'a SealedBody) -> LedgerFuture<'a, Option<Resumption>> {
        Box::pin(resume::decide(self, refused))
    }

    fn post_anew<'a>(&'a self, sealed: &'a SealedBody) -> LedgerFuture<'a, ()> {
        Box::pin(resume::post_anew(&self.poster, sealed, FINAL_TIME))
    }
}
