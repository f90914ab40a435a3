//! Reader session: serves the connection of a reader from CONNECT to its end.
//!
//! Invariant: a filter is active before its last values are requested, so no reading is lost
//! between the two. A reading of that moment may arrive twice.

use std::{future::pending, num::NonZeroU16, sync::Arc, time::Duration};

use rmqtt_codec::{types::QoS, v5::RetainHandling};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{mpsc, watch},
    time::{Instant, timeout},
};
use weft_api::StreamPattern;
use weft_tls::wait_until_set;

use super::{
    Credential, ReadingMessage,
    feed::Feed,
    flagged,
    follower::Step,
    message::{self, TopicForm},
    retained::RetainedValues,
    stored_session::{SessionEvent, StoredSession},
    subscriber::{QueuedMessage, Subscriber},
};
use crate::{
    front::mqtt::{
        Mqtt,
        link::{CloseReason, Link, keep_alive_expired},
        packets::{
            ClientDisconnect, Connect, DisconnectReason, FilterResult, Inbound, Outbound, Publish,
            PublishOptions, Subscription,
        },
        refusal_log::RefusalLog,
        topics,
    },
    upload::Refusal,
};

/// Timeout for DISCONNECT. Short, because the reader may have stopped reading.
const DISCONNECT_TIME: Duration = Duration::from_millis(500);

/// Cause of the end of a session.
enum SessionError {
    /// The connection is unusable.
    Link(CloseReason),
    /// The gateway ends the session, and tells the reader.
    Disconnect(DisconnectReason),
}

struct ReaderSession<'a, Io> {
    link: Link<Io>,
    feed: &'a Feed,
    subscriber: &'a Subscriber,
    refusals: RefusalLog,
    /// `None` if the feed supplies the readings, and the session ends with the connection.
    stored: Option<StoredSession<'a>>,
}

/// Serves a reader until its connection ends. A will is ignored.
pub(in crate::front::mqtt) async fn run<Io: AsyncRead + AsyncWrite + Unpin>(
    mqtt: &Mqtt,
    mut link: Link<Io>,
    connect: Connect,
    credential: Credential,
    mut stop: watch::Receiver<bool>,
) -> Result<(), CloseReason> {
    let assigned = connect.client.is_empty().then(|| mqtt.connections.new_client_id());
    let client = assigned.clone().unwrap_or_else(|| connect.client.clone());
    let key = credential.key(&client);
    let (handle, _slot) = match mqtt.readers.log_in(credential).await {
        Ok(admitted) => admitted,
        Err(refusal) => return refuse(mqtt, link, refusal).await,
    };
    let refusals = RefusalLog::new(None, &client, &connect.password);
    let (subscriber, queue) = Subscriber::new(client, mqtt.readers.metrics.clone());
    let feed = &*handle.feed;
    let _turn = mqtt.readers.take_over(key, &subscriber).await;
    let (stored, follower) = match StoredSession::open(mqtt, feed, key, &subscriber, &connect).await
    {
        Ok(opened) => opened.unzip(),
        Err(refusal) => return refuse(mqtt, link, refusal).await,
    };
    if stored.is_none() {
        feed.add(&subscriber);
    }
    let (is_present, expiry_s) =
        stored.as_ref().map_or((false, 0), |it| (it.is_present, it.expiry_s));
    link.send(Outbound::ReaderAccepted { assigned, is_present, expiry_s }).await?;
    let mut session = ReaderSession { link, feed, subscriber: &subscriber, refusals, stored };
    let follow = async {
        match follower {
            Some(follower) => follower.run(feed, &subscriber).await,
            None => pending().await,
        }
    };
    // These signals also interrupt a blocked write.
    let ended = tokio::select! {
        biased;
        reason = wait_for_reason(&feed.closed) => Err(SessionError::Disconnect(reason)),
        reason = wait_for_reason(&subscriber.closed) => Err(SessionError::Disconnect(reason)),
        () = wait_until_set(&mut stop) => {
            Err(SessionError::Disconnect(DisconnectReason::ShuttingDown))
        }
        Err(reason) = follow => Err(SessionError::Disconnect(reason)),
        served = session.serve(queue, connect.keep_alive) => served,
    };
    if let Some(stored) = session.stored.take() {
        stored.close(ended.as_ref().ok().and_then(|disconnect| disconnect.expiry_s)).await;
    }
    match ended {
        Ok(_) => Ok(()),
        Err(SessionError::Link(reason)) => Err(reason),
        Err(SessionError::Disconnect(reason)) => {
            timeout(DISCONNECT_TIME, session.link.close(reason))
                .await
                .unwrap_or(Err("write timeout"))
        }
    }
}

async fn refuse<Io: AsyncRead + AsyncWrite + Unpin>(
    mqtt: &Mqtt,
    mut link: Link<Io>,
    refusal: Refusal,
) -> Result<(), CloseReason> {
    mqtt.ingest.refused(&refusal);
    link.send(Outbound::ConnectRefused(refusal)).await?;
    Err("reader refused")
}

async fn next_event(stored: Option<&mut StoredSession<'_>>) -> SessionEvent {
    match stored {
        Some(stored) => stored.next().await,
        None => pending().await,
    }
}

/// Whether the owner in `filter`, if it has one, has published the device. Each other filter with
/// an owner would cost the feed one request per reading.
async fn is_published(feed: &Feed, filter: &str) -> bool {
    let Some((owner, device, _)) = message::split_owner(filter) else { return true };
    feed.node.names_by(owner).await.is_ok_and(|names| names.iter().any(|one| one.name == device))
}

/// Returns the options of a live message; `None` if the reader has no subscription for it.
async fn live_options(
    feed: &Feed,
    subscriber: &Subscriber,
    message: &Arc<ReadingMessage>,
) -> Result<Option<PublishOptions>, SessionError> {
    let Some(mut options) = subscriber.options(message) else { return Ok(None) };
    // The subscriptions allow the flag with Retain As Published, and the message decides.
    if options.retain {
        let is_retained = flagged::is_retained(feed, message.clone()).await;
        options.retain = is_retained.map_err(SessionError::Disconnect)?;
    }
    Ok(Some(options))
}

async fn wait_for_reason(closed: &watch::Sender<Option<DisconnectReason>>) -> DisconnectReason {
    let reason = closed.subscribe().wait_for(Option::is_some).await.ok().and_then(|set| *set);
    reason.expect("the borrowed sender keeps the channel open")
}

impl<Io: AsyncRead + AsyncWrite + Unpin> ReaderSession<'_, Io> {
    /// Serves packets and readings. Returns `Ok` if the reader sent DISCONNECT.
    async fn serve(
        &mut self,
        mut queue: mpsc::Receiver<QueuedMessage>,
        keep_alive: u16,
    ) -> Result<ClientDisconnect, SessionError> {
        let mut last_received = Instant::now();
        loop {
            tokio::select! {
                biased;
                received = self.link.next() => {
                    match received.map_err(SessionError::Link)? {
                        Inbound::Disconnect(disconnect) => return Ok(disconnect),
                        packet => self.handle_packet(packet).await?,
                    }
                    last_received = Instant::now();
                }
                () = keep_alive_expired(keep_alive, last_received) => {
                    return Err(SessionError::Disconnect(DisconnectReason::KeepAliveTimeout));
                }
                Some((message, _share)) = queue.recv() => {
                    let options = live_options(self.feed, self.subscriber, &message).await?;
                    if let Some(options) = options {
                        let reading = Outbound::Reading(message, options);
                        self.link.buffer(reading).await.map_err(SessionError::Link)?;
                    }
                    // The readings that arrive together share one write.
                    if queue.is_empty() {
                        self.link.flush().await.map_err(SessionError::Link)?;
                    }
                }
                event = next_event(self.stored.as_mut()) => match event {
                    SessionEvent::Step(step) => self.send_step(step).await?,
                    SessionEvent::SaveDue => self.save().await?,
                },
            }
        }
    }

    /// Sends the message of a stored session, and then moves its cursor.
    async fn send_step(&mut self, Step { message, after }: Step) -> Result<(), SessionError> {
        let Some(stored) = &mut self.stored else { return Ok(()) };
        if let Some(message) = message
            && let Some(options) = live_options(self.feed, self.subscriber, &message).await?
        {
            stored.is_busy = true;
            let (id, is_resent) =
                options.wants_acknowledgement.then(|| stored.window.push()).unzip();
            let options = PublishOptions { id, is_resent: is_resent == Some(true), ..options };
            let is_sent = self.link.offer(Outbound::Reading(message, options)).await;
            if let (false, Some(id)) = (is_sent.map_err(SessionError::Link)?, id) {
                stored.window.acknowledge(id);
            }
            self.link.flush().await.map_err(SessionError::Link)?;
        }
        stored.window.advance(after);
        Ok(())
    }

    async fn save(&mut self) -> Result<(), SessionError> {
        let Some(stored) = &mut self.stored else { return Ok(()) };
        match stored.save().await {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(SessionError::Disconnect(DisconnectReason::Unavailable)),
        }
    }

    async fn handle_packet(&mut self, packet: Inbound) -> Result<(), SessionError> {
        let disconnect = |reason| Err(SessionError::Disconnect(reason));
        match packet {
            Inbound::Subscribe { id, subscriptions } => self.subscribe(id, subscriptions).await,
            Inbound::Unsubscribe { id, filters } => {
                filters.iter().for_each(|filter| self.subscriber.unsubscribe(filter));
                self.save().await?;
                self.send(Outbound::Unsubscribed(id, filters.len())).await
            }
            // A device without its login must not take an acknowledgement for a stored reading.
            Inbound::Publish(Publish { topic, .. }) if topic.starts_with("up/") => {
                self.refusals.warn(&topic, "a reader cannot publish; log in as a device");
                disconnect(DisconnectReason::NotAuthorized)
            }
            // Home Assistant and bridges publish their status, and must stay connected.
            Inbound::Publish(Publish { topic, id, qos, .. }) => {
                let cause = "a reader cannot publish; to switch a device, log in with the token \
                             of `weft command token`, and publish to command/DEVICE/NAME";
                self.refusals.warn(&topic, cause);
                let Some(id) = id else { return Ok(()) };
                self.send(Outbound::ReadOnly { id, is_exact: qos == QoS::ExactlyOnce }).await
            }
            Inbound::Acknowledged(id) => {
                if let Some(stored) = &mut self.stored {
                    stored.window.acknowledge(id);
                    stored.is_busy = true;
                }
                Ok(())
            }
            Inbound::Release(id) => self.send(Outbound::Completed(id)).await,
            Inbound::Ping => self.send(Outbound::Pong).await,
            Inbound::Alias => disconnect(DisconnectReason::TopicAlias),
            Inbound::Malformed => disconnect(DisconnectReason::Malformed),
            Inbound::Disconnect(_) | Inbound::Other => disconnect(DisconnectReason::ProtocolError),
        }
    }

    async fn subscribe(
        &mut self,
        id: NonZeroU16,
        subscriptions: Vec<Subscription>,
    ) -> Result<(), SessionError> {
        let mut grants = Vec::new();
        for subscription in &subscriptions {
            let pattern = message::pattern(&subscription.filter).filter(|it| self.may_read(it));
            let is_known = pattern.is_some() && is_published(self.feed, &subscription.filter).await;
            let pattern = pattern.filter(|_| is_known);
            grants
                .push(pattern.and_then(|it| Some((it, self.subscriber.subscribe(subscription)?))));
        }
        self.save().await?;
        let results = subscriptions.iter().zip(&grants).map(|(it, grant)| {
            match grant.is_some() && self.stored.is_some() && it.options.qos != QoS::AtMostOnce {
                true => FilterResult::GrantedAtLeastOnce,
                false => FilterResult::new(&it.filter, grant.is_some()),
            }
        });
        let results = results.collect();
        self.send(Outbound::Subscribed(id, results)).await?;
        let mut retained: Vec<(_, Vec<_>)> = Vec::new();
        for (subscription, grant) in subscriptions.iter().zip(grants) {
            if let (RetainHandling::AtSubscribe, Some((pattern, _)))
            | (RetainHandling::AtSubscribeNew, Some((pattern, true))) =
                (subscription.options.retain_handling, grant)
            {
                let streams = (TopicForm::of(&subscription.filter), pattern);
                match retained.iter_mut().find(|(known, _)| *known == streams) {
                    Some((_, equal)) => equal.push(subscription),
                    None => retained.push((streams, vec![subscription])),
                }
            }
        }
        for ((form, pattern), subscriptions) in retained {
            self.send_retained(&subscriptions, &form, &pattern).await?;
        }
        Ok(())
    }

    /// Whether the token may open a stream of `pattern`. This only reports a useless filter early;
    /// the node enforces the token.
    fn may_read(&self, pattern: &StreamPattern) -> bool {
        let wanted = pattern.prefix();
        let mut opened = self.feed.access.read.iter().map(StreamPattern::prefix);
        opened.any(|opened| opened.starts_with(wanted) || wanted.starts_with(opened))
    }

    /// Sends the retained values of the subscriptions with one form and pattern.
    async fn send_retained(
        &mut self,
        subscriptions: &[&Subscription],
        form: &TopicForm,
        pattern: &StreamPattern,
    ) -> Result<(), SessionError> {
        let values = RetainedValues::open(self.feed, form, pattern).await;
        let mut values = values.map_err(SessionError::Disconnect)?;
        while let Some(messages) = values.next().await.map_err(SessionError::Disconnect)? {
            for message in messages {
                self.send_to_matching(subscriptions, Arc::new(message)).await?;
            }
        }
        Ok(())
    }

    /// Sends a retained message once for each subscription that selects it.
    async fn send_to_matching(
        &mut self,
        subscriptions: &[&Subscription],
        message: Arc<ReadingMessage>,
    ) -> Result<(), SessionError> {
        for subscription in subscriptions {
            if topics::matches(&subscription.filter, &message.topic) {
                let subscription_ids = Vec::from_iter(subscription.id);
                let options =
                    PublishOptions { retain: true, subscription_ids, ..PublishOptions::default() };
                self.send(Outbound::Reading(message.clone(), options)).await?;
            }
        }
        Ok(())
    }

    async fn send(&mut self, packet: Outbound) -> Result<(), SessionError> {
        self.link.send(packet).await.map_err(SessionError::Link)
    }
}
