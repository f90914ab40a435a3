//! Sender: signs readings and submits them as one chain.
//!
//! Invariant: the ledger has the readings in the order of the input. That order decides between
//! readings with equal times.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rayon::prelude::*;
use weft_api::{Chain, ClientError, NewReading, NodeClient, Posted, Poster, content::batch};
use weft_core::{
    digest::{BodyId, TxId},
    keys::Sign,
    market::batch::Reading,
    tx::SealedBody,
    units::Sequence,
};
use weft_device::Builder;

use super::{owner::OwnerSigner, readings::ReadingOutcomes};
use crate::{ChangeResult, Error, account::Account};

/// Pause after which a new chain begins. The last reading is long ordered, and may be pruned.
const LINK_AGE_MAX: Duration = Duration::from_secs(30);

/// Pause after which the node is asked for the next sequence: another machine may have the key.
const IDLE_TIME: Duration = Duration::from_millis(100);

/// The content of one body with its place in the input, for error messages.
pub struct Member {
    place: String,
    reading: NewReading,
    /// Number of readings of the input; above 1 for a batch.
    count: usize,
}

impl Member {
    pub const fn new(place: String, reading: NewReading) -> Self {
        Self { place, reading, count: 1 }
    }

    /// Packs single readings into batches, in their order. A batch has one stream.
    pub fn pack(members: &[Self]) -> Vec<Self> {
        let mut batches = Vec::new();
        for run in members.chunk_by(|one, next| one.reading.stream == next.reading.stream) {
            let readings = run.iter().map(|Self { reading, .. }| Reading {
                time: reading.time,
                content_type: reading.content_type,
                bytes: reading.bytes.clone(),
            });
            let mut rest = run;
            for batch::Packed { content, count, .. } in batch::pack(readings) {
                let first = rest.first().expect("a batch has a reading");
                let place = match count {
                    1 => first.place.clone(),
                    _ => format!("the batch that begins with {}", first.place),
                };
                let Reading { time, content_type, bytes } = content;
                let stream = first.reading.stream.clone();
                let reading = NewReading { stream, content_type, bytes, time };
                batches.push(Self { place, reading, count });
                rest = rest.split_at(count).1;
            }
        }
        batches
    }
}

/// The last acknowledged reading, which becomes a parent of the next one.
pub struct Link {
    id: TxId,
    sealed: SealedBody,
    acknowledged: Instant,
}

/// Receiver of each acknowledgement, with the number of its readings. An error ends the posts.
type Report<'a> = &'a mut (dyn FnMut(&Posted, usize) -> Result<(), Error> + Send + Sync);

/// Posts the readings of one account.
pub struct Sender<'a> {
    pub poster: &'a Poster,
    /// Number of acknowledged readings.
    pub count: u64,
    pub link: Option<Link>,
    pub node: &'a NodeClient,
    pub outcomes: ReadingOutcomes,
    idle_since: Instant,
    builder: Builder,
    key: Arc<dyn Sign>,
    /// The site that assigns the sequences of the account.
    site: Option<Arc<dyn OwnerSigner>>,
    report: Report<'a>,
}

impl<'a> Sender<'a> {
    pub fn new(
        account: &Account,
        poster: &'a Poster,
        node: &'a NodeClient,
        report: Report<'a>,
    ) -> Self {
        let key = account.signer();
        let builder =
            Builder::new(poster.network(), account.address()).signed_by(key.public_key().id());
        let outcomes = ReadingOutcomes::default();
        let idle_since = Instant::now();
        let site = account.site().cloned();
        Self {
            poster,
            count: 0,
            link: None,
            node,
            outcomes,
            idle_since,
            builder,
            key,
            site,
            report,
        }
    }

    /// Posts readings under the next sequence numbers, which `account` stores first.
    pub async fn post_next(
        &mut self,
        account: &mut Account,
        mut members: &[Member],
    ) -> Result<(), Error> {
        while !members.is_empty() {
            let (first, count) = self.reserve(members.len()).await;
            account.remember(self.poster).await?;
            let (group, rest) = members.split_at(count);
            self.post(first, group, false).await?;
            members = rest;
        }
        Ok(())
    }

    /// As [`Self::post_next`], in batches. The reading that registers the account stays alone,
    /// because the size of a batch would multiply the work of the registration.
    pub async fn post_batches(
        &mut self,
        account: &mut Account,
        members: &[Member],
    ) -> Result<(), Error> {
        let registers = self.poster.next_sequence().await.registers();
        let (alone, rest) = members.split_at(usize::from(registers).min(members.len()));
        self.post_next(account, alone).await?;
        self.post_next(account, &Member::pack(rest)).await
    }

    /// Reserves up to `wanted` sequence numbers; returns the first one and their count. The reading
    /// that registers the account is alone, and keeps its number free until a node accepts it.
    pub async fn reserve(&self, wanted: usize) -> (Sequence, usize) {
        // A site that does not answer signs no reading either.
        if let Some(site) = &self.site
            && let Ok(reserved) = site.reserve(u32::try_from(wanted).unwrap_or(u32::MAX)).await
        {
            return (Sequence(reserved.first), reserved.count as usize);
        }
        if self.idle_since.elapsed() > IDLE_TIME
            && let Ok(account) = self.node.account(&self.poster.address()).await
        {
            self.poster.count_from(Sequence(account.next)).await;
        }
        let first = self.poster.next_sequence().await;
        if first.registers() {
            return (first, 1);
        }
        self.poster.count_from(Sequence(first.0.saturating_add(wanted as u64))).await;
        (first, wanted)
    }

    /// Posts readings under the sequence numbers from `first` on. `is_resumed`: the node may
    /// already have some of the bodies.
    pub async fn post(
        &mut self,
        first: Sequence,
        members: &[Member],
        is_resumed: bool,
    ) -> Result<(), Error> {
        self.link.take_if(|link| link.acknowledged.elapsed() > LINK_AGE_MAX);
        let bodies = self.seal(first, members).await?;
        let mut done = 0;
        while let Some((member, sealed)) = members.get(done).zip(bodies.get(done)) {
            let sent = self.send(bodies.split_at(done).1, is_resumed).await;
            let sent = sent
                .map_err(|error| unacknowledged(error, sealed.body.id()).during(&member.place))?;
            if sent.is_empty() {
                self.poster.count_from(Sequence(first.0.saturating_add(done as u64 + 1))).await;
                done += 1;
            }
            for posted in sent {
                self.poster.count_from(Sequence(posted.sequence.0.saturating_add(1))).await;
                let id = posted.id;
                let acknowledged = Instant::now();
                self.link =
                    bodies.get(done).cloned().map(|sealed| Link { id, sealed, acknowledged });
                self.outcomes.insert(&posted);
                let count = members.get(done).map_or(1, |member| member.count);
                (self.report)(&posted, count)?;
                self.count += count as u64;
                done += 1;
            }
        }
        self.outcomes.check_if_due(self.node, &self.poster.address()).await;
        self.idle_since = Instant::now();
        Ok(())
    }

    /// Returns nothing if an earlier run posted the first body, and the node has pruned it since.
    async fn send(
        &self,
        bodies: &[SealedBody],
        is_resumed: bool,
    ) -> Result<Vec<Posted>, ClientError> {
        if let Some(sealed) = bodies.first().filter(|_| is_resumed) {
            match self.node.body(sealed.body.id()).await {
                Ok(known) => {
                    let id = known.id;
                    let body = known.body;
                    let position = known.position;
                    return Ok(vec![Posted { id, body, position, sequence: sealed.body.sequence }]);
                }
                Err(error) if error.is_missing() => {
                    if self.poster.is_outcome_pruned(sealed).await? {
                        return Ok(Vec::new());
                    }
                }
                Err(error) => return Err(error),
            }
        }
        let mut chain = Chain::new(self.poster);
        if let Some(Link { id, sealed, .. }) = &self.link {
            chain.continue_after(*id, sealed.clone());
        }
        chain.send(bodies).await
    }

    async fn seal(&self, first: Sequence, members: &[Member]) -> Result<Vec<SealedBody>, Error> {
        let mut drafts = Vec::with_capacity(members.len());
        for (sequence, member) in (first.0..=u64::MAX).zip(members) {
            let NewReading { stream, content_type, bytes, time } = &member.reading;
            let draft = self.builder.reading(Sequence(sequence), stream, *content_type, bytes);
            drafts.push(draft.map_err(ClientError::from)?.time(*time));
        }
        if drafts.len() < members.len() {
            return Err(Error::failed("the account has no sequence numbers left")
                .next("post with a new key"));
        }
        let drafts = self.poster.add_beacons(drafts).await?;
        let key = Arc::clone(&self.key);
        let seal = move || drafts.into_par_iter().map(|draft| draft.seal(&*key)).collect();
        let sealed: Result<_, _> =
            tokio::task::spawn_blocking(seal).await.map_err(Error::failed)?;
        Ok(sealed.map_err(ClientError::from)?)
    }
}

/// The error of a signed reading, which is open unless the node itself has declined it.
fn unacknowledged(error: ClientError, body: BodyId) -> Error {
    match &error {
        _ if error.declined().is_some() => error.into(),
        // These errors keep their kind, their code and their next step.
        ClientError::Unreachable { .. } | ClientError::NotANode { .. } => {
            Error::from(error).with_result(body, ChangeResult::Open)
        }
        ClientError::Refused(problem) if problem.status != 404 => {
            Error::from(error).with_result(body, ChangeResult::Open)
        }
        _ => Error::from(error).left_open(body),
    }
}
