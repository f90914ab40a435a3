//! Receive window of a connection: the unanswered messages, from their arrival to their result.
//!
//! The messages that arrive together share one reservation in the queue. So they reach the writer
//! in a row, and their acknowledgements share a write to the socket.
//!
//! Invariant: messages reach the writer, and results leave the window, in the order of arrival.

use std::{
    collections::VecDeque,
    future::poll_fn,
    num::NonZeroU16,
    task::{Context, Poll, ready},
};

use futures_util::{FutureExt as _, future::BoxFuture};

use super::UNACKNOWLEDGED_MAX;
use crate::{
    ingest::{Ingest, Pending, Reservation, Submission},
    upload::{Accepted, Refusal},
};

/// Fields of a PUBLISH that its response needs.
pub(super) struct PublishHead {
    pub(super) id: Option<NonZeroU16>,
    pub(super) is_exact: bool,
    pub(super) topic: String,
}

/// State of a message: its next step, `None` if it is routed or ignored, or its refusal.
pub(super) type Step<T> = Result<Option<T>, Refusal>;

/// Result of a message.
pub(super) type PublishResult = (PublishHead, Step<Accepted>);

/// Unanswered messages of a connection.
pub(super) struct ReceiveWindow<'a> {
    ingest: &'a Ingest,
    /// Messages that the writer has, or that were refused. Older than all waiting ones.
    submitted: VecDeque<(PublishHead, Step<Pending>)>,
    /// Messages that wait for space in the queue, or behind such a message.
    waiting: VecDeque<(PublishHead, Step<Submission>)>,
    /// Request for space. Stored, so that the connection keeps its place among the senders.
    reserving: Option<BoxFuture<'a, Option<Reservation<'a>>>>,
}

impl<'a> ReceiveWindow<'a> {
    pub(super) const fn new(ingest: &'a Ingest) -> Self {
        Self { ingest, submitted: VecDeque::new(), waiting: VecDeque::new(), reserving: None }
    }

    /// Whether the connection must not be read.
    pub(super) fn is_full(&self) -> bool {
        self.submitted.len() + self.waiting.len() >= UNACKNOWLEDGED_MAX.into()
    }

    /// Whether each message has its answer.
    pub(super) fn is_empty(&self) -> bool {
        self.submitted.is_empty() && self.waiting.is_empty()
    }

    /// Adds a message, which [`Self::next`] submits.
    pub(super) fn push(&mut self, head: PublishHead, submission: Step<Submission>) {
        self.waiting.push_back((head, submission));
    }

    /// Submits waiting messages, and returns the results that are ready: at least one, unless the
    /// window is empty. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Vec<PublishResult>> {
        poll_fn(|context| {
            // Earlier messages are answered while later ones wait for space.
            let _ = self.poll_submit(context);
            let mut results = Vec::new();
            while let Poll::Ready(Some(result)) = self.poll_result(context) {
                results.push(result);
            }
            if !results.is_empty() {
                return Poll::Ready(Some(results));
            }
            if !self.is_empty() {
                return Poll::Pending;
            }
            // Most connections are idle most of the time.
            self.submitted.shrink_to_fit();
            self.waiting.shrink_to_fit();
            Poll::Ready(None)
        })
        .await
    }

    /// Passes waiting messages to the writer. Ready when none waits.
    fn poll_submit(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut reserved = None::<Reservation<'a>>;
        while let Some((_, first)) = self.waiting.front_mut() {
            if let Ok(Some(submission)) = first
                && let Err(refusal) = ready!(submission.poll_examined(context))
            {
                *first = Err(refusal);
            }
            let has_space = reserved.as_ref().is_some_and(|reserved| !reserved.is_used_up());
            if matches!(first, Ok(Some(_))) && !has_space {
                reserved = ready!(self.poll_reserve(context));
            }
            let Some((head, submission)) = self.waiting.pop_front() else { break };
            let pending = submission.and_then(|submission| match (submission, &mut reserved) {
                (None, _) => Ok(None),
                (Some(submission), Some(reserved)) => reserved.submit(submission).map(Some),
                (Some(_), None) => Err(Refusal::Storage),
            });
            self.submitted.push_back((head, pending));
        }
        Poll::Ready(())
    }

    fn poll_reserve(&mut self, context: &mut Context<'_>) -> Poll<Option<Reservation<'a>>> {
        let reserving = self.reserving.get_or_insert_with(|| {
            let valid = self.waiting.iter().filter_map(|(_, step)| step.as_ref().ok()?.as_ref());
            self.ingest.reserve(valid.map(Submission::bytes).collect()).boxed()
        });
        let reserved = ready!(reserving.poll_unpin(context));
        self.reserving = None;
        Poll::Ready(reserved)
    }

    /// Removes the oldest submitted message once it has a result; `None` if there is no message.
    fn poll_result(&mut self, context: &mut Context<'_>) -> Poll<Option<PublishResult>> {
        let result = match self.submitted.front_mut() {
            None => return Poll::Ready(None),
            Some((_, Ok(Some(pending)))) => {
                ready!(self.ingest.poll_accepted(pending, context)).map(Some)
            }
            Some((_, Ok(None))) => Ok(None),
            Some((_, Err(refusal))) => Err(refusal.clone()),
        };
        Poll::Ready(self.submitted.pop_front().map(|(head, _)| (head, result)))
    }
}
