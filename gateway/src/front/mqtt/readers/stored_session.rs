//! Stored session of a reader: its lifetime, its resumption, and when it is written to disk.
//!
//! Invariants: a session is on disk before its CONNACK, and a subscription before its SUBACK. The
//! stored cursor can lag, so a crash repeats readings but skips none. A session that cannot
//! continue without a gap is not reported as present.

use std::{
    num::{NonZeroU16, NonZeroU32},
    sync::Arc,
    time::Duration,
};

use rmqtt_codec::{types::QoS, v5::SubscriptionOptions};
use tokio::{
    sync::{SemaphorePermit, mpsc},
    time::{Instant, sleep_until},
};
use weft_api::{LedgerCursor, NodeClient, codes};
use weft_core::time::Time;

use super::{
    UNAVAILABLE,
    feed::Feed,
    follower::{Follower, Place, Step},
    refusal,
    send_window::SendWindow,
    subscriber::Subscriber,
};
use crate::{
    front::mqtt::{
        Connections, Mqtt,
        packets::{Connect, Subscription},
        state::blocking,
    },
    hosted::Rewind,
    queue::{ReaderKey, ReaderProgress, ReaderRecord, SubscriptionRecord},
    upload::Refusal,
};

/// Maximum lifetime of a session without a connection, in seconds.
const EXPIRY_MAX_S: u32 = 7 * 86_400;

/// Interval of writes while messages flow.
const BUSY_PERIOD: Duration = Duration::from_secs(10);

/// Interval of writes without messages, which keep the cursor ahead of pruning.
const IDLE_PERIOD: Duration = Duration::from_secs(600);

/// Session of a connected reader.
pub(super) struct StoredSession<'a> {
    connections: &'a Connections,
    subscriber: &'a Subscriber,
    key: ReaderKey,
    /// Lifetime without a connection, in seconds.
    pub(super) expiry_s: u32,
    /// Whether the connection continues an earlier session.
    pub(super) is_present: bool,
    pub(super) window: SendWindow,
    steps: mpsc::Receiver<Step>,
    saved: Instant,
    /// Whether a message was sent or acknowledged since `saved`.
    pub(super) is_busy: bool,
    _slot: SemaphorePermit<'a>,
}

/// Work of a session.
pub(super) enum SessionEvent {
    Step(Step),
    SaveDue,
}

impl<'a> StoredSession<'a> {
    /// Resumes or creates the session that `connect` asks for. `None` if the reader wants none, or
    /// a limit allows no further one.
    pub(super) async fn open(
        mqtt: &'a Mqtt,
        feed: &Feed,
        key: ReaderKey,
        subscriber: &'a Arc<Subscriber>,
        connect: &Connect,
    ) -> Result<Option<(Self, Follower)>, Refusal> {
        let connections = &*mqtt.connections;
        let expiry_s = connect.expiry_s.min(EXPIRY_MAX_S);
        let mut earlier = match load(connections, key, connect.is_clean).await {
            // Such a reader needs no disk.
            Err(_) if connect.is_clean && expiry_s == 0 => None,
            loaded => loaded?,
        };
        if earlier.is_none() && expiry_s == 0 {
            return Ok(None);
        }
        earlier.iter_mut().try_for_each(|record| rewind(connections, record))?;
        let Ok(slot) = mqtt.readers.follower_slots.try_acquire() else {
            tracing::warn!(
                client = connect.client,
                "too many readers with a session are connected"
            );
            return if earlier.is_some() { Err(UNAVAILABLE) } else { Ok(None) };
        };
        let start = Start::find(&feed.node, earlier, &connect.client).await?;
        let Start { mut follower, steps, progress, subscriptions } = start;
        let mut window = SendWindow::new(progress, connect.receive_max);
        if let Some(private) = &feed.private {
            let local = private.follow(Some((subscriber, &progress))).await;
            follower.local = local.map_err(|_| UNAVAILABLE)?;
            follower.local.iter().for_each(|local| window.advance(Place::of(local)));
        }
        let mut session = Self {
            connections,
            subscriber,
            key,
            expiry_s,
            is_present: subscriptions.is_some(),
            window,
            steps,
            saved: Instant::now(),
            is_busy: false,
            _slot: slot,
        };
        for record in subscriptions.into_iter().flatten() {
            subscriber.subscribe(&record.into());
        }
        if !session.save().await? {
            tracing::warn!(client = connect.client, "too many sessions of readers are stored");
            return Ok(None);
        }
        Ok(Some((session, follower)))
    }

    /// Waits for the next work. Cancel safe.
    pub(super) async fn next(&mut self) -> SessionEvent {
        let period = if self.is_busy { BUSY_PERIOD } else { IDLE_PERIOD };
        tokio::select! {
            biased;
            () = sleep_until(self.saved + period) => SessionEvent::SaveDue,
            Some(step) = self.steps.recv(), if !self.window.is_full() => SessionEvent::Step(step),
        }
    }

    /// Stores the session, or removes one without a lifetime. `false` if there is no room.
    pub(super) async fn save(&mut self) -> Result<bool, Refusal> {
        self.saved = Instant::now();
        self.is_busy = false;
        let started = self.connections.started;
        let now = self.connections.clock.now();
        let record = ReaderRecord {
            expiry_s: self.expiry_s,
            used: now,
            progress: self.window.progress(),
            subscriptions: self.subscriber.subscriptions().into_iter().map(Into::into).collect(),
        };
        let certain = self.connections.clock.certain(now);
        let current = self.connections.current.clone();
        let key = self.key;
        blocking(move || match record.expiry_s {
            0 => current.store()?.remove_reader_session(key).map(|()| true),
            _ => current
                .store()?
                .set_reader_session(key, &record, |it| has_expired(it, started, certain)),
        })
        .await
    }

    /// Ends the connection. `expiry_s` is the new lifetime, if DISCONNECT contained one.
    pub(super) async fn close(mut self, expiry_s: Option<u32>) {
        // MQTT-3.1.2-23: a session without a lifetime cannot get one at its end.
        if let Some(expiry_s) = expiry_s.filter(|_| self.expiry_s > 0) {
            self.expiry_s = expiry_s.min(EXPIRY_MAX_S);
        }
        // The error is logged, and the earlier cursor skips no reading.
        let _ = self.save().await;
    }
}

/// Place in the ledger at which a connection begins.
struct Start {
    follower: Follower,
    steps: mpsc::Receiver<Step>,
    progress: ReaderProgress,
    /// `None` for a new session.
    subscriptions: Option<Vec<SubscriptionRecord>>,
}

impl Start {
    /// Continues an `earlier` session, or else begins now.
    async fn find(
        node: &NodeClient,
        earlier: Option<ReaderRecord>,
        client: &str,
    ) -> Result<Self, Refusal> {
        if let Some(ReaderRecord { progress, subscriptions, .. }) = earlier {
            match Follower::open(node, progress.cursor).await {
                Ok((follower, steps)) => {
                    let subscriptions = Some(subscriptions);
                    return Ok(Self { follower, steps, progress, subscriptions });
                }
                Err(error) if error.has_code(codes::PRUNED) => {
                    tracing::warn!(client, %error, "a reader has missed pruned readings");
                }
                Err(error) => return Err(refusal(&error)),
            }
        }
        let status = node.status().await.map_err(|error| refusal(&error))?;
        let cursor = LedgerCursor::after_commit(status.finality.committed);
        let progress = ReaderProgress {
            cursor,
            live: None,
            shared: None,
            packet_id: NonZeroU16::MIN,
            sent: 0,
        };
        let opened = Follower::open(node, cursor).await;
        let (follower, steps) = opened.map_err(|error| refusal(&error))?;
        Ok(Self { follower, steps, progress, subscriptions: None })
    }
}

/// Moves a cursor of an abandoned history back to where the histories part, so that it skips no
/// reading of the present one.
fn rewind(connections: &Connections, record: &mut ReaderRecord) -> Result<(), Refusal> {
    match connections.rewind_since.as_ref().map_or(Rewind::None, |since| since(record.used)) {
        Rewind::Unknown => return Err(UNAVAILABLE),
        Rewind::To(commit) if commit <= record.progress.cursor.commit => {
            record.progress.cursor = LedgerCursor::after_commit(commit.saturating_sub(1));
            record.progress.sent = 0;
        }
        Rewind::To(_) | Rewind::None => {}
    }
    Ok(())
}

/// Returns the session to resume. Removes one that has expired, or that a clean start ends.
async fn load(
    connections: &Connections,
    key: ReaderKey,
    is_clean: bool,
) -> Result<Option<ReaderRecord>, Refusal> {
    let started = connections.started;
    let now = connections.clock.certain(connections.clock.now());
    let current = connections.current.clone();
    blocking(move || {
        let store = current.store()?;
        match store.reader_session(key)? {
            Some(record) if is_clean || has_expired(&record, started, now) => {
                store.remove_reader_session(key).map(|()| None)
            }
            found => Ok(found),
        }
    })
    .await
}

/// Whether the lifetime of a session is over. No reader could connect before the gateway `started`,
/// so only the maximum lifetime counts that time.
fn has_expired(record: &ReaderRecord, started: Time, now: Time) -> bool {
    let is_over = |since: Time, lifetime_s: u32| {
        now.as_millis().saturating_sub(since.as_millis()) > u64::from(lifetime_s) * 1_000
    };
    is_over(record.used.max(started), record.expiry_s) || is_over(record.used, EXPIRY_MAX_S)
}

impl From<Subscription> for SubscriptionRecord {
    fn from(Subscription { filter, options, id }: Subscription) -> Self {
        Self {
            filter,
            is_acknowledged: options.qos != QoS::AtMostOnce,
            retain_as_published: options.retain_as_published,
            id: id.map_or(0, NonZeroU32::get),
        }
    }
}

impl From<SubscriptionRecord> for Subscription {
    fn from(record: SubscriptionRecord) -> Self {
        let options = SubscriptionOptions {
            qos: if record.is_acknowledged { QoS::AtLeastOnce } else { QoS::AtMostOnce },
            retain_as_published: record.retain_as_published,
            ..SubscriptionOptions::default()
        };
        Self { filter: record.filter, options, id: NonZeroU32::new(record.id) }
    }
}
