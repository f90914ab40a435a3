//! Poster: assigns sequences to the readings of one account, signs, submits and retries them.
//!
//! Invariant: each reading is signed once, under a unique sequence. Each retry sends the same
//! sealed body, and the same transaction while its parents are valid. So no reading is stored
//! twice: a node that already has the transaction acknowledges it again.
//!
//! Until the body that registers the account is ordered, each further body approves it, so that
//! none of them is ordered first. Waiting for that order instead would block all readings while
//! there is no quorum.
//!
//! Left out on purpose: sharing one key between two posters. Both would assign the same sequences,
//! and the second body with a sequence takes no effect. Any number of tasks may share one poster
//! instead.

mod batch;
mod chain;
mod count;
mod finish;
mod parents;
mod pruned;
mod resume;
mod seal;
mod sent;

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use tokio::{sync, task::spawn_blocking, time::sleep};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    digest::{BodyId, GenesisId, TxId},
    keys::Sign,
    replay::SequenceRestart,
    time::{Backoff, Time},
    tx::{ContentType, NetworkId, SealedBody},
    units::Sequence,
};

use super::{
    ClientError, Cursor, NodeClient, Submitted, Tips, attach_on_all_cores, codes, machine_time,
};
use crate::{Builder, Draft, DraftError};

pub use chain::Chain;
pub use finish::FinalOutcome;
pub use resume::Resumption;

/// Time for which `unknown_key` is retried: the registration may reach this node through another.
const KEY_PATIENCE: Duration = Duration::from_secs(3);

/// Place where attachments are created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attach {
    /// On this machine, which requests tips and searches the nonce. No quota applies.
    Here,
    /// On the node, which receives only the sealed body. Meant for machines that cannot do the
    /// work.
    AtNode,
}

/// Retry policy. The first limit that is reached ends the retries.
#[derive(Clone, Copy, Debug)]
pub struct Retry {
    /// Maximum number of tries. Default 12.
    pub tries: u32,
    /// Maximum total time. Default 30 s, in which a restarting node is available again.
    pub patience: Duration,
}

impl Default for Retry {
    fn default() -> Self {
        Self { tries: 12, patience: Duration::from_secs(30) }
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

/// Reading to be posted.
#[derive(Clone, Debug)]
pub struct NewReading {
    /// Stream name: 1 to 64 bytes of UTF-8 without control characters.
    pub stream: String,
    /// Content type of the bytes.
    pub content_type: ContentType,
    /// Content of the reading.
    pub bytes: Vec<u8>,
    /// Time of the measurement; [`Time::ZERO`] = no clock.
    pub time: Time,
}

impl NewReading {
    /// Creates a text reading with the current time.
    pub fn text(stream: &str, text: &str) -> Self {
        Self::now(stream, ContentType::TEXT, text.into())
    }

    /// Creates a reading with the current time.
    pub fn now(stream: &str, content_type: ContentType, bytes: Vec<u8>) -> Self {
        Self { stream: stream.to_owned(), content_type, bytes, time: machine_time() }
    }
}

/// Acknowledged reading, which is stored durably on the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Posted {
    /// Transaction id.
    pub id: TxId,
    /// Body id.
    pub body: BodyId,
    /// Position in the node's local order.
    pub position: Cursor,
    /// Sequence of the body.
    pub sequence: Sequence,
}

/// Error of a reading that was not acknowledged.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct PostError {
    /// Cause.
    #[source]
    pub error: ClientError,
    /// Sealed body, if the reading was signed. The node may have stored it. [`Poster::send`] may
    /// send it again later, which stores it at most once.
    pub sealed: Option<Box<SealedBody>>,
}

impl From<ClientError> for PostError {
    fn from(error: ClientError) -> Self {
        Self { error, sealed: None }
    }
}

impl From<DraftError> for PostError {
    fn from(error: DraftError) -> Self {
        ClientError::from(error).into()
    }
}

/// Posts readings of one account through one node.
pub struct Poster {
    node: NodeClient,
    key: Arc<dyn Sign>,
    attach: Attach,
    retry: Retry,
    builder: Builder,
    /// The sequences that changes of the key have reopened.
    restart: Option<SequenceRestart>,
    kind: NetworkKind,
    genesis: GenesisId,
    count: sync::Mutex<Count>,
    /// Unused tips of the last response, with its time of arrival. Each tip is used once, because
    /// many transactions on the same parents widen the Tangle, which costs all nodes.
    tips: Mutex<Option<(Instant, Tips)>>,
    /// Transaction that registers the account, until it is ordered.
    root: Mutex<Option<TxId>>,
    sent: sent::SentBodies,
}

struct Count {
    next: Sequence,
    /// Body that registers the account, if it was sent but not acknowledged. It is sent again
    /// first, because another body with sequence 0 could conflict with it.
    registration: Option<SealedBody>,
}

impl Poster {
    /// Opens a poster for the account of `key`. The node reports its network and the next sequence.
    pub async fn open(
        node: NodeClient,
        key: Arc<dyn Sign>,
        attach: Attach,
    ) -> Result<Self, ClientError> {
        Self::open_for(key.signs_for(), node, key, attach).await
    }

    /// Opens a poster for the account `issuer`, which has rotated to `key`.
    pub async fn open_for(
        issuer: Address,
        node: NodeClient,
        key: Arc<dyn Sign>,
        attach: Attach,
    ) -> Result<Self, ClientError> {
        node.select_recovered().await?;
        let tips = node.tips().await?;
        let scheme = key.public_key().scheme();
        // Governors may use every scheme.
        if !tips.schemes.contains(&scheme) && !is_governor(&node, issuer).await {
            let admitted = tips.schemes.iter().map(|scheme| scheme.name());
            let admitted = admitted.collect::<Vec<_>>().join(", ");
            return Err(ClientError::Scheme { scheme: scheme.to_string(), admitted });
        }
        let account = node.account(&issuer.text(tips.kind)).await?;
        let restart =
            node.sequence_restart(&issuer.text(tips.kind), Sequence(account.next)).await?;
        Ok(Self {
            restart,
            builder: Builder::new(tips.network, issuer).signed_by(key.public_key().id()),
            kind: tips.kind,
            genesis: tips.genesis,
            count: sync::Mutex::new(Count { next: Sequence(account.next), registration: None }),
            tips: Mutex::new(Some((Instant::now(), tips))),
            root: Mutex::new(None),
            sent: sent::SentBodies::default(),
            node,
            key,
            attach,
            retry: Retry::default(),
        })
    }

    /// Replaces the retry policy.
    #[must_use]
    pub fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    /// Returns the address of the account as text.
    pub fn address(&self) -> String {
        self.builder.issuer().text(self.kind)
    }

    /// Returns the id of the node's network.
    pub const fn network(&self) -> NetworkId {
        self.builder.network()
    }

    /// Returns the genesis id of the node's network.
    pub const fn genesis(&self) -> GenesisId {
        self.genesis
    }

    /// Posts one reading. Returns once the reading is stored durably on the node.
    ///
    /// Any number of calls may be in flight. Sequences are assigned in the order of the first
    /// polls. Until the account is registered, all readings wait for the first one.
    pub async fn post(&self, reading: NewReading) -> Result<Posted, PostError> {
        self.post_draft(|builder, sequence| {
            let NewReading { stream, content_type, bytes, time } = &reading;
            Ok(builder.reading(sequence, stream, *content_type, bytes)?.time(*time))
        })
        .await
    }

    /// Posts the body that `draft` creates for the next sequence, as [`Self::post`] does.
    pub async fn post_draft(
        &self,
        draft: impl Fn(&Builder, Sequence) -> Result<Draft, DraftError>,
    ) -> Result<Posted, PostError> {
        let mut count = self.count.lock().await;
        if let Some(sealed) = count.registration.clone() {
            self.register(&mut count, sealed).await?;
        }
        let draft = draft(&self.builder, count.next)?;
        if count.next.registers() {
            let sealed = self.seal(draft).await?;
            return self.register(&mut count, sealed).await;
        }
        count.next = count.next.checked_add(1).unwrap_or(count.next);
        drop(count);
        let sealed = self.seal(draft).await?;
        self.send(&sealed).await.map_err(|error| post_error(error, sealed))
    }

    async fn register(&self, count: &mut Count, sealed: SealedBody) -> Result<Posted, PostError> {
        count.registration = Some(sealed.clone());
        let sent = self.send(&sealed).await;
        match &sent {
            Ok(posted) => {
                *count = Count { next: count.next.max(Sequence(1)), registration: None };
                *self.root.lock().unwrap_or_else(PoisonError::into_inner) = Some(posted.id);
            }
            // The body was not stored, so the next reading may register the account instead.
            Err(ClientError::Refused(problem)) if !problem.is_transient() => {
                count.registration = None;
            }
            Err(_) => {}
        }
        sent.map_err(|error| post_error(error, sealed))
    }

    /// Sends a sealed body until it is acknowledged or the retry policy ends. Sending it again is
    /// safe.
    pub async fn send(&self, sealed: &SealedBody) -> Result<Posted, ClientError> {
        self.send_from(self.attach, sealed).await
    }

    async fn send_from(&self, place: Attach, sealed: &SealedBody) -> Result<Posted, ClientError> {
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
}

async fn is_governor(node: &NodeClient, account: Address) -> bool {
    let network = node.network().await;
    network.is_ok_and(|network| network.config.decoded().approval_weight(&[account]) > 0)
}

fn posted(submitted: Submitted, sealed: &SealedBody) -> Posted {
    let Submitted { id, body, position } = submitted;
    Posted { id, body, position, sequence: sealed.body.sequence }
}

fn post_error(error: ClientError, sealed: SealedBody) -> PostError {
    PostError { error, sealed: Some(Box::new(sealed)) }
}
