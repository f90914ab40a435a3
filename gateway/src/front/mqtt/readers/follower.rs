//! Follower: reads the ledger for one stored session, from its cursor on and at its reader's speed.
//!
//! Invariant: the follower has the reader's credential of this connection, so missed readings are
//! subject to the present rights.

use std::{convert::Infallible, sync::Arc};

use tokio::sync::mpsc;
use weft_client::host::{
    ClientError, FeedEvent, FinalFeed, FinalReadings, LedgerCursor, NodeClient, SignerCache,
};

use super::{ReadingMessage, feed::Feed, issuers::Origin, message, subscriber::Subscriber};
use crate::front::mqtt::packets::DisconnectReason;

/// Maximum steps that wait for the session.
const STEPS_MAX: usize = 64;

/// Message or progress for the session.
pub(super) struct Step {
    pub(super) message: Option<Arc<ReadingMessage>>,
    /// Place at which to continue once the reader has this message.
    pub(super) after: LedgerCursor,
}

pub(super) struct Follower {
    events: FinalFeed,
    start: LedgerCursor,
    issuers: SignerCache,
    steps: mpsc::Sender<Step>,
}

impl Follower {
    /// Subscribes at the node. Fails with the code `pruned` if readings from `start` on are gone.
    pub(super) async fn open(
        node: &NodeClient,
        start: LedgerCursor,
    ) -> Result<(Self, mpsc::Receiver<Step>), ClientError> {
        let events = node.final_feed(None, None, start.feed_position()).await?;
        let (steps, receiver) = mpsc::channel(STEPS_MAX);
        Ok((Self { events, start, issuers: SignerCache::default(), steps }, receiver))
    }

    /// Passes on the messages of `subscriber` until the node refuses for good.
    pub(super) async fn run(
        mut self,
        feed: &Feed,
        subscriber: &Subscriber,
    ) -> Result<Infallible, DisconnectReason> {
        loop {
            match self.events.next_or_progress().await? {
                Some(FeedEvent::Readings(readings)) => {
                    self.route(readings, feed, subscriber).await?
                }
                Some(FeedEvent::Cut(error)) => {
                    tracing::debug!(%error, "a reader waits for the node")
                }
                None => {
                    let after = LedgerCursor::after_commit(self.events.complete_commit());
                    send(&self.steps, Step { message: None, after }).await?;
                }
            }
        }
    }

    async fn route(
        &mut self,
        readings: FinalReadings,
        feed: &Feed,
        subscriber: &Subscriber,
    ) -> Result<(), DisconnectReason> {
        let first = LedgerCursor::first_of(&readings);
        let FinalReadings { committed, stream, issuer, decoded, .. } = readings;
        let origin = Origin { stream: &stream, issuer: &issuer, committed_ms: committed };
        let wanted = subscriber.forms(&message::topic(&stream));
        let forms = feed.admitted(origin, wanted, &mut self.issuers).await?;
        for (row, reading) in (0..).zip(decoded) {
            let at = LedgerCursor { row, ..first };
            if at < self.start || forms.is_empty() {
                continue;
            }
            let mut messages = ReadingMessage::all_of(&stream, &issuer, reading, &forms);
            messages.retain(|message| subscriber.options(&message.topic).is_some());
            // A reading can have several topics, and is complete with the last one.
            let count = messages.len();
            for (sent, message) in (1..).zip(messages) {
                let after = LedgerCursor { row: row + u32::from(sent == count), ..at };
                send(&self.steps, Step { message: Some(Arc::new(message)), after }).await?;
            }
        }
        Ok(())
    }
}

async fn send(steps: &mpsc::Sender<Step>, step: Step) -> Result<(), DisconnectReason> {
    steps.send(step).await.map_err(|_| DisconnectReason::Unavailable)
}
