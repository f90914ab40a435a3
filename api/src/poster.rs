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

mod outcome;
mod submit;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync, task::spawn_blocking};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{BodyId, GenesisId, TxId},
    keys::{KeyError, Sign},
    replay::SequenceRestart,
    time::Time,
    tx::{ContentType, NetworkId, SealedBody},
    units::Sequence,
};

use super::{ClientError, Cursor, NodeClient, Tips, machine_time};
use weft_device::{Builder, Draft, DraftError};

pub use outcome::{FinalOutcome, Resumption};
pub use submit::Chain;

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
    sent: submit::SentBodies,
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
            sent: submit::SentBodies::default(),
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
                *self.root.lock() = Some(posted.id);
            }
            // The body was not stored, so the next reading may register the account instead.
            Err(ClientError::Refused(problem)) if !problem.is_transient() => {
                count.registration = None;
            }
            Err(_) => {}
        }
        sent.map_err(|error| post_error(error, sealed))
    }

    /// Continues at sequence `next` if that is higher than the node's. Bodies that were posted
    /// through another node may not have reached this node yet. After a change of the key has
    /// lowered the sequences of the account, a `next` far above the node's is ignored.
    pub async fn count_from(&self, next: Sequence) {
        let mut count = self.count.lock().await;
        count.next = weft_delivery::next_sequence(count.next, next, self.restart.is_some());
    }

    /// Returns the sequence of the next reading.
    pub async fn next_sequence(&self) -> Sequence {
        self.count.lock().await.next
    }

    /// Returns the account that issues the bodies.
    pub const fn issuer(&self) -> Address {
        self.builder.issuer()
    }

    /// Returns the client of the node.
    pub const fn node(&self) -> &NodeClient {
        &self.node
    }

    /// Returns the kind of the node's network.
    pub const fn kind(&self) -> NetworkKind {
        self.kind
    }

    /// Signs the body that `draft` creates for the next sequence, without sending it.
    /// [`Self::send`] sends it, again after a restart if necessary.
    pub async fn seal_draft(
        &self,
        draft: impl Fn(&Builder, Sequence) -> Result<Draft, DraftError>,
    ) -> Result<SealedBody, PostError> {
        let mut count = self.count.lock().await;
        if let Some(sealed) = count.registration.clone() {
            self.register(&mut count, sealed).await?;
        }
        let sealed = self.seal(draft(&self.builder, count.next)?).await?;
        if count.next.registers() {
            // The registration must be sent first.
            count.registration = Some(sealed.clone());
        } else {
            count.next = count.next.checked_add(1).unwrap_or(count.next);
        }
        Ok(sealed)
    }

    /// Gives the last commit as a beacon to each draft that the ledger would otherwise take for a
    /// body from before a restart of the sequences. Such a beacon counts for about 30 s.
    pub async fn add_beacons(&self, drafts: Vec<Draft>) -> Result<Vec<Draft>, ClientError> {
        let needs_beacon = |draft: &Draft| {
            self.restart.as_ref().is_some_and(|restart| !restart.admits(draft.body(), |_| false))
        };
        if !drafts.iter().any(needs_beacon) {
            return Ok(drafts);
        }
        let beacon = self.node.commit(None).await?.beacon();
        let beacon = beacon.ok_or_else(|| self.node.invalid("reference of the last commit"))?;
        let add = |draft| if needs_beacon(&draft) { draft.beacon(beacon) } else { draft };
        Ok(drafts.into_iter().map(add).collect())
    }

    /// Signs a body that is to take effect.
    async fn seal(&self, draft: Draft) -> Result<SealedBody, ClientError> {
        let draft = self.add_beacons(vec![draft]).await?.pop().expect("each draft is returned");
        self.sign(draft).await
    }

    /// Signs a draft as it is.
    async fn sign(&self, draft: Draft) -> Result<SealedBody, ClientError> {
        let key = Arc::clone(&self.key);
        let scheme = key.public_key().scheme();
        let sealed = spawn_blocking(move || draft.seal(&*key)).await;
        Ok(sealed.unwrap_or(Err(KeyError::Signing { scheme }.into()))?)
    }
}

async fn is_governor(node: &NodeClient, account: Address) -> bool {
    let network = node.network().await;
    network.is_ok_and(|network| network.config.decoded().approval_weight(&[account]) > 0)
}

fn post_error(error: ClientError, sealed: SealedBody) -> PostError {
    PostError { error, sealed: Some(Box::new(sealed)) }
}
