//! Sender: signs readings and submits them as one chain.
//!
//! Invariant: the ledger has the readings in the order of the input. That order decides between
//! readings with equal times.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rayon::prelude::*;
use serde_json::json;
use weft_client::{
    Builder,
    host::{Chain, ClientError, NewReading, NodeClient, Posted, Poster},
};
use weft_core::{keys::Sign, tx::SealedBody, units::Sequence};

use crate::{account::Account, failure::Failure, output::Output};

/// Pause after which a new chain begins. The last reading is long ordered, and may be pruned.
const LINK_AGE_MAX: Duration = Duration::from_secs(30);

/// A reading with its place in the input, for error messages.
pub(super) struct Member {
    pub(super) place: String,
    pub(super) reading: NewReading,
}

/// Posts the readings of one command, and prints their ids.
pub(super) struct Sender<'a> {
    pub(super) poster: &'a Poster,
    /// Number of acknowledged readings.
    pub(super) count: u64,
    node: &'a NodeClient,
    chain: Chain<'a>,
    /// Time of the last acknowledgement.
    acknowledged: Instant,
    builder: Builder,
    key: Arc<dyn Sign>,
    output: Output,
}

impl<'a> Sender<'a> {
    pub(super) fn new(
        account: &Account,
        poster: &'a Poster,
        node: &'a NodeClient,
        output: Output,
    ) -> Self {
        let key = account.signer();
        let builder =
            Builder::new(poster.network(), account.address()).signed_by(key.public_key().id());
        Self {
            poster,
            count: 0,
            node,
            chain: Chain::new(poster),
            acknowledged: Instant::now(),
            builder,
            key,
            output,
        }
    }

    /// Posts readings under the next sequence numbers.
    pub(super) async fn post_next(&mut self, mut members: &[Member]) -> Result<(), Failure> {
        while !members.is_empty() {
            let (first, count) = self.reserve(members.len()).await;
            let (group, rest) = members.split_at(count);
            self.post(first, group, false).await?;
            members = rest;
        }
        Ok(())
    }

    /// Reserves up to `wanted` sequence numbers; returns the first one and their count. The reading
    /// that registers the account is alone, and keeps its number free until a node accepts it.
    pub(super) async fn reserve(&self, wanted: usize) -> (Sequence, usize) {
        let first = self.poster.next_sequence().await;
        if first.registers() {
            return (first, 1);
        }
        self.poster.count_from(Sequence(first.0.saturating_add(wanted as u64))).await;
        (first, wanted)
    }

    /// Posts readings under the sequence numbers from `first` on. `is_resumed`: the node may
    /// already have some of the bodies.
    pub(super) async fn post(
        &mut self,
        first: Sequence,
        members: &[Member],
        is_resumed: bool,
    ) -> Result<(), Failure> {
        if self.acknowledged.elapsed() > LINK_AGE_MAX {
            self.chain = Chain::new(self.poster);
        }
        let bodies = self.seal(first, members).await?;
        let mut done = 0;
        while let Some(member) = members.get(done) {
            let sent = self.send(bodies.split_at(done).1, is_resumed).await;
            for posted in sent.map_err(|error| Failure::from(error).during(&member.place))? {
                self.poster.count_from(Sequence(posted.sequence.0.saturating_add(1))).await;
                self.show(&posted, &member.reading.stream)?;
                self.count += 1;
                done += 1;
            }
            self.acknowledged = Instant::now();
        }
        Ok(())
    }

    async fn send(
        &mut self,
        bodies: &[SealedBody],
        is_resumed: bool,
    ) -> Result<Vec<Posted>, ClientError> {
        if let Some(sealed) = bodies.first().filter(|_| is_resumed) {
            match self.node.body(sealed.body.id()).await {
                Ok(known) => {
                    self.chain.continue_after(known.id, sealed.clone());
                    let (id, body, position) = (known.id, known.body, known.position);
                    return Ok(vec![Posted { id, body, position, sequence: sealed.body.sequence }]);
                }
                Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => {}
                Err(error) => return Err(error),
            }
        }
        self.chain.send(bodies).await
    }

    async fn seal(&self, first: Sequence, members: &[Member]) -> Result<Vec<SealedBody>, Failure> {
        let mut drafts = Vec::with_capacity(members.len());
        for (sequence, member) in (first.0..=u64::MAX).zip(members) {
            let NewReading { stream, content_type, bytes, time } = &member.reading;
            let draft = self.builder.reading(Sequence(sequence), stream, *content_type, bytes);
            drafts.push(draft.map_err(ClientError::from)?.time(*time));
        }
        if drafts.len() < members.len() {
            return Err(Failure::failed("the account has no sequence numbers left")
                .next("post with a new key"));
        }
        let key = Arc::clone(&self.key);
        let seal = move || drafts.into_par_iter().map(|draft| draft.seal(&*key)).collect();
        let sealed: Result<_, _> =
            tokio::task::spawn_blocking(seal).await.map_err(Failure::failed)?;
        Ok(sealed.map_err(ClientError::from)?)
    }

    fn show(&self, posted: &Posted, stream: &str) -> Result<(), Failure> {
        let Posted { id, body, position, sequence } = posted;
        let value = json!({
            "id": id.to_string(), "body": body.to_string(), "position": position,
            "sequence": sequence.0, "stream": stream,
        });
        self.output.show(&value, || id.to_string())
    }
}
