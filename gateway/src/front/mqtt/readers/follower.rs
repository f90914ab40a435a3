//! Follower: reads ledger and private streams for one stored session, at its reader's speed.
//!
//! Invariant: the follower has the reader's credential of this connection, so missed readings are
//! subject to the present rights.

use std::{mem, sync::Arc};

use futures_util::future::try_join_all;
use tokio::sync::mpsc;
use weft_api::{
    ClientError, FeedEvent, FinalFeed, FinalReadings, LedgerCursor, NodeClient, SignerCache,
    StreamOrigin,
};
use weft_formats::signed::SeenReadings;

use super::{ReadingMessage, feed::Feed, issuers::Origin, message, subscriber::Subscriber};
use crate::{front::mqtt::packets::DisconnectReason, local::LocalFollower};

/// Maximum steps that wait for the session.
const STEPS_MAX: usize = 64;

/// Message or progress for the session.
pub(super) struct Step {
    pub(super) message: Option<Arc<ReadingMessage>>,
    /// Place at which to continue once the reader has this message.
    pub(super) after: Place,
}

/// Place in one of the sources of a session.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Ledger(LedgerCursor),
    Local(StreamOrigin, u64),
}

impl Place {
    pub(super) const fn of(follower: &LocalFollower) -> Self {
        Self::Local(follower.origin(), follower.position())
    }
}

pub(super) struct Follower {
    events: FinalFeed,
    start: LedgerCursor,
    issuers: SignerCache,
    seen: SeenReadings,
    steps: mpsc::Sender<Step>,
    /// Empty unless the session gets private and shared readings.
    pub(super) local: Vec<LocalFollower>,
}

impl Follower {
    /// Subscribes at the node. Fails with the code `pruned` if readings from `start` on are gone.
    pub(super) async fn open(
        node: &NodeClient,
        start: LedgerCursor,
    ) -> Result<(Self, mpsc::Receiver<Step>), ClientError> {
        let events = node.final_feed(None, None, start.feed_position()).await?;
        let (steps, receiver) = mpsc::channel(STEPS_MAX);
        let issuers = SignerCache::default();
        let seen = SeenReadings::default();
        Ok((Self { events, start, issuers, seen, steps, local: Vec::new() }, receiver))
    }

    /// Passes on the messages of `subscriber` until the node refuses for good.
    pub(super) async fn run(
        mut self,
        feed: &Feed,
        subscriber: &Subscriber,
    ) -> Result<!, DisconnectReason> {
        let steps = self.steps.clone();
        let seen = self.seen.clone();
        let local = mem::take(&mut self.local).into_iter();
        let local = try_join_all(local.map(|it| follow_local(it, feed, subscriber, &seen, &steps)));
        tokio::select! {
            ended = self.follow_ledger(feed, subscriber) => ended,
            Err(reason) = local => Err(reason),
        }
    }

    async fn follow_ledger(
        &mut self,
        feed: &Feed,
        subscriber: &Subscriber,
    ) -> Result<!, DisconnectReason> {
        loop {
            match self.events.next_or_progress().await? {
                Some(FeedEvent::Readings(readings)) => {
                    self.route(readings, feed, subscriber).await?
                }
                Some(FeedEvent::Cut(error)) => {
                    tracing::debug!(%error, "a reader waits for the node")
                }
                None => {
                    let after =
                        Place::Ledger(LedgerCursor::after_commit(self.events.complete_commit()));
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
        let sequence = readings.sequence();
        let FinalReadings { committed, stream, issuer, decoded, .. } = readings;
        let origin = Origin { stream: &stream, issuer: &issuer, committed_ms: committed };
        let Some(content_type) = decoded.first().map(|row| row.content_type) else { return Ok(()) };
        let mut targets = Vec::new();
        for target in feed.streams_of(origin, content_type) {
            let wanted = subscriber.forms(&message::topic(&target.name));
            let forms = feed.forms_of(&target, origin, sequence, wanted, &mut self.issuers).await?;
            if !forms.is_empty() {
                let copy = feed.ledger_copy(&target.name, &issuer, sequence);
                targets.push((target, forms, copy));
            }
        }
        for (row, reading) in (0..).zip(decoded) {
            let at = LedgerCursor { row, ..first };
            let is_own_batch = feed.is_own_batch(&stream, &issuer, reading.content_type);
            if at < self.start || is_own_batch {
                continue;
            }
            let mut messages = Vec::new();
            for (target, forms, copy) in &targets {
                let of_target = target.messages(&issuer, reading.clone(), forms);
                messages.extend(of_target.into_iter().map(|message| (message, *copy)));
            }
            messages.retain(|(message, _)| subscriber.options(message).is_some());
            // A reading can have several topics, and is complete with the last one.
            let count = messages.len();
            for (sent, (message, copy)) in (1..).zip(messages) {
                let after =
                    Place::Ledger(LedgerCursor { row: row + u32::from(sent == count), ..at });
                // Only now, or the private copy could be passed over before this step is queued.
                let is_new = self.seen.admit(copy, &message.topic, &reading);
                let message = is_new.then(|| Arc::new(message));
                send(&self.steps, Step { message, after }).await?;
            }
        }
        Ok(())
    }
}

async fn follow_local(
    mut follower: LocalFollower,
    feed: &Feed,
    subscriber: &Subscriber,
    seen: &SeenReadings,
    steps: &mpsc::Sender<Step>,
) -> Result<(), DisconnectReason> {
    let Some(private) = &feed.private else { return Ok(()) };
    loop {
        let before = Place::of(&follower);
        let mut messages = Vec::new();
        if let Some(reading) = follower.next().await? {
            let wanted = subscriber.forms(&message::topic(reading.stream()));
            let copy = follower.copy_of(&reading);
            messages = private.messages(&reading, wanted, seen, copy).await?;
            messages.retain(|message| subscriber.options(message).is_some());
        }
        // A reading can have several messages, and is complete with the last one.
        let last = messages.pop().map(Arc::new);
        for message in messages {
            send(steps, Step { message: Some(Arc::new(message)), after: before }).await?;
        }
        send(steps, Step { message: last, after: Place::of(&follower) }).await?;
    }
}

async fn send(steps: &mpsc::Sender<Step>, step: Step) -> Result<(), DisconnectReason> {
    steps.send(step).await.map_err(|_| DisconnectReason::Unavailable)
}
