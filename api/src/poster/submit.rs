//! Submission: attaches sealed bodies and sends them, alone or in batches, until a node has them.
//!
//! Invariant: in a batch or a chain, each body has its predecessor as a parent, so the ledger keeps
//! their order. A batch shares one request and one disk sync of the node.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{task::spawn_blocking, time::sleep};
use weft_core::{
    codec::Encode as _,
    digest::{BodyId, TxId},
    time::Backoff,
    tx::{SealedBody, choose_parents},
};

use super::{Attach, Posted, Poster, Retry};
use crate::{
    ClientError, Submitted, SubmittedBodies, attach_on_all_cores, codes, work::random_number,
};
use weft_device::AttachPoint;

/// Time for which `unknown_key` is retried: the registration may reach this node through another.
const KEY_PATIENCE: Duration = Duration::from_secs(3);

/// Maximum bodies per request, as in the node.
const BODIES_MAX: usize = 64;

/// Maximum size of the bodies of a request, in bytes: the node's 1 MiB less the attachments.
const BYTES_MAX: usize = 1_000_000;

/// Time for which received tips are reused, so that bursts of readings need one request.
const TIPS_FRESH: Duration = Duration::from_millis(200);

/// Cached bodies, of at most 32 KiB each. The oldest is evicted.
const CACHED_MAX: usize = 64;

/// Bodies of one poster that the ledger orders as they are sent.
///
/// If a node refuses the predecessor as a parent or takes no batches, a body is sent alone, after
/// its predecessor was acknowledged.
pub struct Chain<'a> {
    poster: &'a Poster,
    last: Option<(TxId, SealedBody)>,
}

impl<'a> Chain<'a> {
    /// Begins an empty chain.
    pub const fn new(poster: &'a Poster) -> Self {
        Self { poster, last: None }
    }

    /// Continues after a body that the node already has as the transaction `id`.
    pub fn continue_after(&mut self, id: TxId, sealed: SealedBody) {
        self.last = Some((id, sealed));
    }

    /// Sends the first of `bodies`, at least one, with the retry policy of the poster. Returns the
    /// acknowledged ones; the caller sends the others next.
    pub async fn send(&mut self, bodies: &[SealedBody]) -> Result<Vec<Posted>, ClientError> {
        let Some(first) = bodies.first() else { return Ok(Vec::new()) };
        let is_alone = self.last.is_none() && bodies.len() == 1;
        let mut sent = if is_alone { Vec::new() } else { self.send_linked(bodies).await? };
        if sent.is_empty() {
            sent.push(self.poster.send(first).await?);
        }
        if let Some((posted, sealed)) = sent.iter().zip(bodies).next_back() {
            self.continue_after(posted.id, sealed.clone());
        }
        Ok(sent)
    }

    /// Returns nothing after a refusal, which [`Poster::send`] can repair or report.
    async fn send_linked(&self, bodies: &[SealedBody]) -> Result<Vec<Posted>, ClientError> {
        let mut tries = Tries::new(self.poster.retry);
        loop {
            let error =
                match self.poster.send_batch_after(self.last.as_ref(), bodies.to_vec()).await {
                    Ok(SubmittedBodies { submitted, refused: Some(problem) })
                        if submitted.is_empty() =>
                    {
                        problem.into()
                    }
                    Ok(answer) => {
                        let pairs = answer.submitted.into_iter().zip(bodies);
                        return Ok(pairs.map(|(one, sealed)| posted(one, sealed)).collect());
                    }
                    Err(error) => error,
                };
            if !error.is_transient() {
                return Ok(Vec::new());
            }
            tries.pause(error).await?;
        }
    }
}

/// Tries of one submission.
struct Tries {
    policy: Retry,
    start: Instant,
    backoff: Backoff,
    count: u32,
}

impl Tries {
    fn new(policy: Retry) -> Self {
        let backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
        Self { policy, start: Instant::now(), backoff, count: 0 }
    }

    /// Waits for the next try. Returns `error` if the policy allows none.
    async fn pause(&mut self, error: ClientError) -> Result<(), ClientError> {
        self.count += 1;
        let asked = error.problem().and_then(|problem| problem.retry_after);
        let wait = asked.unwrap_or(self.backoff.next_pause());
        if self.count >= self.policy.tries || self.start.elapsed() + wait > self.policy.patience {
            return Err(error);
        }
        sleep(wait).await;
        Ok(())
    }
}

/// The newest acknowledged bodies of a poster. After a failover the next node may lack a body, and
/// a node with reader tokens withholds it.
#[derive(Default)]
pub(super) struct SentBodies(Mutex<VecDeque<(BodyId, SealedBody)>>);

impl SentBodies {
    fn insert(&self, id: BodyId, sealed: &SealedBody) {
        let mut bodies = self.0.lock();
        bodies.truncate(CACHED_MAX - 1);
        bodies.push_front((id, sealed.clone()));
    }

    pub(super) fn find(&self, id: BodyId) -> Option<SealedBody> {
        let bodies = self.0.lock();
        bodies.iter().find(|(cached, _)| *cached == id).map(|(_, sealed)| sealed.clone())
    }
}

impl Poster {
    /// Sends a sealed body until it is acknowledged or the retry policy ends. Sending it again is
    /// safe.
    pub async fn send(&self, sealed: &SealedBody) -> Result<Posted, ClientError> {
        self.send_from(self.attach, sealed).await
    }

    pub(super) async fn send_from(
        &self,
        place: Attach,
        sealed: &SealedBody,
    ) -> Result<Posted, ClientError> {
        let mut attached = None;
        let mut tries = Tries::new(self.retry);
        loop {
            let error = match self.send_once(place, sealed, &mut attached).await {
                Ok(submitted) => {
                    self.sent.insert(submitted.body, sealed);
                    return Ok(posted(submitted, sealed));
                }
                Err(error) => error,
            };
            let code = error.problem().map_or("", |problem| problem.code.as_str());
            match code {
                // The body is stored, with the maximum number of attachments.
                codes::ENOUGH_ATTACHMENTS => {
                    let known = self.node.body(sealed.body.id()).await?;
                    let id = known.id;
                    let body = known.body;
                    let position = known.position;
                    return Ok(posted(Submitted { id, body, position }, sealed));
                }
                // The node lacks the parent, or after a failover the epoch of the anchor. The body
                // needs another attachment.
                codes::UNKNOWN_PARENT | codes::ANCHOR => {
                    attached = None;
                    self.forget_tips();
                }
                codes::UNKNOWN_KEY if self.supply_key(sealed).await => {}
                codes::UNKNOWN_KEY if tries.start.elapsed() < KEY_PATIENCE => {}
                _ if error.is_transient() => {}
                _ => return Err(error),
            }
            tries.pause(error).await?;
        }
    }

    /// Sends the body once. `attached` caches the transaction, so that a retry sends the same
    /// bytes.
    async fn send_once(
        &self,
        place: Attach,
        sealed: &SealedBody,
        attached: &mut Option<Vec<u8>>,
    ) -> Result<Submitted, ClientError> {
        if place == Attach::AtNode {
            return self.node.submit_body(sealed).await;
        }
        let bytes = match attached {
            Some(bytes) => bytes,
            None => attached.insert(self.attach(sealed.clone()).await?),
        };
        self.node.submit_transaction(bytes.clone()).await
    }

    async fn attach(&self, sealed: SealedBody) -> Result<Vec<u8>, ClientError> {
        let point = self.attach_point().await?;
        let work = spawn_blocking(move || attach_on_all_cores(sealed, point).to_bytes());
        Ok(work.await.expect("the search for work has no way to fail"))
    }

    /// Supplies the own key if it signed `sealed`. Returns whether another try can succeed.
    pub(crate) async fn supply_key(&self, sealed: &SealedBody) -> bool {
        let key = self.key.public_key();
        let issuer = sealed.body.issuer.text(self.kind);
        key.id() == sealed.body.signing_key()
            && self.node.supply_key(&issuer, key).await.err().is_none_or(|it| it.is_transient())
    }

    /// Sends the first of `bodies` in one request, as many as fit, without a retry. The response
    /// lists the acknowledged bodies; sending the others again is safe.
    pub async fn send_batch(
        &self,
        bodies: Vec<SealedBody>,
    ) -> Result<SubmittedBodies, ClientError> {
        self.send_batch_after(None, bodies).await
    }

    /// Sends a batch whose first body has the acknowledged transaction `previous` as a parent.
    async fn send_batch_after(
        &self,
        previous: Option<&(TxId, SealedBody)>,
        mut bodies: Vec<SealedBody>,
    ) -> Result<SubmittedBodies, ClientError> {
        // A node continues the chain at a body that it already has.
        let repeated = previous.filter(|_| self.attach == Attach::AtNode);
        bodies.splice(..0, repeated.map(|(_, sealed)| sealed.clone()));
        bodies.truncate(BODIES_MAX);
        let mut bytes = 0;
        bodies.retain(|sealed| {
            bytes += sealed.to_bytes().len();
            bytes <= BYTES_MAX
        });
        let mut answer = match self.attach {
            Attach::AtNode => self.node.submit_bodies(&bodies).await?,
            Attach::Here => {
                let point = self.attach_point().await?;
                let bodies = bodies.clone();
                let previous = previous.map(|(id, _)| *id);
                let chain = spawn_blocking(move || attach_chain(previous, bodies, point)).await;
                let chain = chain.expect("the search for work has no way to fail");
                self.node.submit_transactions(chain).await?
            }
        };
        for (submitted, sealed) in answer.submitted.iter().zip(&bodies) {
            self.sent.insert(submitted.body, sealed);
        }
        if repeated.is_some() && !answer.submitted.is_empty() {
            answer.submitted.remove(0);
        }
        Ok(answer)
    }

    /// Returns an attachment point whose tips no other transaction of this poster uses, if
    /// possible.
    async fn attach_point(&self) -> Result<AttachPoint, ClientError> {
        let kept = self.tips.lock().take();
        let fresh = kept.filter(|(at, kept)| at.elapsed() < TIPS_FRESH && kept.tips.len() >= 2);
        let (at, mut tips) = match fresh {
            Some(fresh) => fresh,
            None => (Instant::now(), self.node.tips().await?),
        };
        // The node returns tips in random order.
        let pair = tips.tips.split_off(tips.tips.len().saturating_sub(2));
        let parents = choose_parents(&pair, [random_number(), random_number()]);
        let parents = below_root(self.root().await, parents);
        let point = AttachPoint { parents, anchor: tips.anchor, work_bits: tips.work_bits };
        *self.tips.lock() = Some((at, tips));
        Ok(point)
    }

    /// Returns the transaction that registers the account, until it is ordered.
    async fn root(&self) -> Option<TxId> {
        let root = (*self.root.lock())?;
        let is_ordered = self.node.transaction(root).await.is_ok_and(|tx| tx.fate.commit.is_some());
        if is_ordered {
            *self.root.lock() = None;
        }
        (!is_ordered).then_some(root)
    }

    pub(super) fn forget_tips(&self) {
        *self.tips.lock() = None;
    }
}

fn posted(submitted: Submitted, sealed: &SealedBody) -> Posted {
    let Submitted { id, body, position } = submitted;
    Posted { id, body, position, sequence: sealed.body.sequence }
}

/// Attaches each body to its predecessor and returns the encoded transactions. Slow proof of work
/// ends the chain early, so that its tips are still recent when the node receives it.
fn attach_chain(
    mut previous: Option<TxId>,
    bodies: Vec<SealedBody>,
    point: AttachPoint,
) -> Vec<u8> {
    let start = Instant::now();
    let mut bytes = Vec::new();
    for sealed in bodies {
        let parents = below_root(previous, point.parents);
        let tx = attach_on_all_cores(sealed, AttachPoint { parents, ..point });
        previous = Some(tx.id());
        tx.encode(&mut bytes);
        if start.elapsed() > TIPS_FRESH {
            break;
        }
    }
    bytes
}

/// Replaces one parent by `root`, if there is one.
fn below_root(root: Option<TxId>, parents: [TxId; 2]) -> [TxId; 2] {
    let [first, second] = parents;
    root.map_or(parents, |root| [root, if first == root { second } else { first }])
}
