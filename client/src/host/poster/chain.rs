//! Ordered submission: sends bodies over several requests, so that the ledger keeps their order.
//!
//! Invariant: each body has its predecessor as a parent. If a node refuses that parent or takes no
//! batches, the body is sent alone, after its predecessor was acknowledged.

use weft_core::{digest::TxId, tx::SealedBody};

use super::{Posted, Poster, Tries, posted};
use crate::host::{ClientError, SubmittedBodies};

/// Bodies of one poster that the ledger orders as they are sent.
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
