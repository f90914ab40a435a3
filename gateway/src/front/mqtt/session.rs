//! MQTT session handler: serves one connection from CONNECT to its end.
//!
//! Invariants: messages are submitted and answered in the order of their arrival. With
//! [`UNACKNOWLEDGED_MAX`] unanswered messages, the connection is not read, so that TCP applies
//! backpressure.

use std::{convert::Infallible, mem, num::NonZeroU16, time::Duration};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesOrdered};
use rmqtt_codec::types::QoS;
use serde_json::json;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{oneshot, watch},
    time::{Instant, timeout},
};
use weft_core::time::Time;

use super::{
    Connections, Mqtt, Registration, UNACKNOWLEDGED_MAX,
    acks::{AckTracker, SEEN_TIME},
    link::{CloseReason, Link, keep_alive_expired},
    packets::{ClientDisconnect, Connect, DisconnectReason, Inbound, Outbound, Publish},
    readers,
    state::ClientState,
    topics,
};
use crate::{
    device::{DeviceName, TokenHash},
    front::listen::wait_until_set,
    ingest::{Ingest, Submission},
    receipt::Downlink as _,
    upload::{Accepted, Delivery, PacketDelivery, Refusal, Upload, delivery_key},
};

/// Timeout for CONNECT.
const CONNECT_TIME: Duration = Duration::from_secs(10);

/// Time that received messages of a closed connection wait for space in the queue.
const FINISH_TIME: Duration = Duration::from_secs(10);

/// Maximum logged refusals per connection. All are counted in the metrics.
const LOGGED_MAX: u8 = 16;

/// State of a connection.
struct Session<'a> {
    ingest: &'a Ingest,
    connections: &'a Connections,
    device: DeviceName,
    /// Token hash at login. If the registry contains another one, the device must log in again.
    token: TokenHash,
    client: String,
    state: ClientState<'a>,
    acks: AckTracker,
    /// Closed once the previous message was submitted, which keeps the order.
    previous: oneshot::Receiver<Infallible>,
    /// Number of logged refusals.
    logged: u8,
}

/// Result of a message, with the fields of its response.
struct PublishResult {
    id: Option<NonZeroU16>,
    is_exact: bool,
    topic: String,
    result: Result<Accepted, Refusal>,
}

/// Unanswered messages in order.
type PendingResults<'a> = FuturesOrdered<BoxFuture<'a, PublishResult>>;

/// Serves an MQTT connection until it ends.
pub(super) async fn run<Io>(
    mqtt: &Mqtt,
    io: Io,
    is_local: bool,
    mut stop: watch::Receiver<bool>,
) -> Result<(), CloseReason>
where
    Io: AsyncRead + AsyncWrite + Unpin + Send,
{
    let opened = timeout(CONNECT_TIME, Link::open(io)).await;
    let (mut link, connect) = opened.map_err(|_| "CONNECT timeout")??;
    if !mqtt.ingest.is_registered(&connect.user)
        && let Some(credential) = mqtt.readers.credential(&connect, is_local)
    {
        // Boxed, so that the connections of devices do not pay for its state.
        return Box::pin(readers::session::run(mqtt, link, connect, credential, stop)).await;
    }
    let changes = mqtt.ingest.changes();
    let device = match mqtt.ingest.authenticate(&connect.user, &connect.password) {
        Ok(device) => device,
        Err(refusal) => {
            link.send(Outbound::ConnectRefused(refusal)).await?;
            return Err("authentication failed");
        }
    };
    let Some(settings) = mqtt.ingest.device(&device) else { return Err("device disabled") };
    let Connect { client, keep_alive, will, is_clean, expiry_s, .. } = connect;
    // MQTT-3.1.3-6: a client without an identifier gets a unique one.
    let assigned = client.is_empty().then(|| mqtt.connections.new_client_id());
    let client = assigned.clone().unwrap_or(client);
    let mut registration = mqtt.connections.register(device.clone(), client.clone()).await;
    let state =
        ClientState::open(&mqtt.connections, device.clone(), &client, is_clean, expiry_s).await;
    let (state, is_present) = match state {
        Ok(opened) => opened,
        Err(refusal) => {
            link.send(Outbound::ConnectRefused(refusal)).await?;
            return Err("cannot store the session");
        }
    };
    link.send(Outbound::ConnectAccepted { assigned, is_present }).await?;
    let mut session = Session {
        ingest: &mqtt.ingest,
        connections: &mqtt.connections,
        device,
        token: settings.token,
        client,
        state,
        acks: AckTracker::default(),
        previous: oneshot::channel().1,
        logged: 0,
    };
    let mut pending = PendingResults::new();
    let served =
        session.serve(&mut link, &mut registration, &mut pending, keep_alive, changes, &mut stop);
    let ended = served.await;
    session.finish(&mut link, pending, ended, will).await;
    ended.map(drop)
}

impl<'a> Session<'a> {
    /// Serves packets. Returns `Ok` if the device sent DISCONNECT.
    async fn serve<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        registration: &mut Registration<'_>,
        pending: &mut PendingResults<'a>,
        keep_alive: u16,
        mut changes: watch::Receiver<u64>,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<ClientDisconnect, CloseReason> {
        let mut last_received = Instant::now();
        loop {
            let is_reading = pending.len() < UNACKNOWLEDGED_MAX.into();
            let idle = keep_alive_expired(keep_alive, last_received);
            let reason = tokio::select! {
                Some(answer) = pending.next(), if !pending.is_empty() => {
                    if !is_reading {
                        // The connection was not read meanwhile, so the device counts as alive.
                        last_received = Instant::now();
                        self.acks.resume(last_received);
                    }
                    self.send_result(link, answer).await?;
                    continue;
                }
                received = link.next(), if is_reading => {
                    last_received = Instant::now();
                    let received = received?;
                    self.record_confirmed_acks(&received, last_received);
                    match received {
                        Inbound::Publish(message) => {
                            pending.push_back(self.submit(message));
                            continue;
                        }
                        Inbound::Disconnect(disconnect) => return Ok(disconnect),
                        Inbound::Alias => DisconnectReason::TopicAlias,
                        Inbound::Malformed => DisconnectReason::Malformed,
                        Inbound::Other => DisconnectReason::ProtocolError,
                        other => {
                            self.handle_control(link, other).await?;
                            continue;
                        }
                    }
                }
                Some(down) = registration.down.recv() => {
                    self.forward(link, down.topic, down.payload).await?;
                    continue;
                }
                changed = changes.changed() => {
                    if changed.is_ok() && self.is_authorized() {
                        continue;
                    }
                    DisconnectReason::NotAuthorized
                }
                () = wait_until_set(&mut registration.taken_over) => DisconnectReason::TakenOver,
                () = wait_until_set(stop) => DisconnectReason::ShuttingDown,
                () = idle, if is_reading => DisconnectReason::KeepAliveTimeout,
            };
            return link.close(reason).await;
        }
    }

    fn is_authorized(&self) -> bool {
        let device = self.ingest.device(&self.device);
        device.is_some_and(|device| device.enabled && device.token == self.token)
    }

    /// Submits the messages that were read before the end, and publishes the will if it is due.
    async fn finish<Io: AsyncRead + AsyncWrite + Unpin>(
        mut self,
        link: &mut Link<Io>,
        mut pending: PendingResults<'a>,
        ended: Result<ClientDisconnect, CloseReason>,
        will: Option<Publish>,
    ) {
        // After a DISCONNECT, the device can still receive responses.
        let mut is_listening = ended.is_ok();
        let submitted = async {
            while let Some(answer) = pending.next().await {
                is_listening = is_listening && self.send_result(link, answer).await.is_ok();
            }
        };
        let _ = timeout(FINISH_TIME, submitted).await;
        // MQTT-3.1.2-8: a will is due unless the device sent DISCONNECT.
        let is_due = ended.map_or(true, |disconnect| disconnect.with_will);
        if let Some(will) = will.filter(|_| is_due) {
            let _ = timeout(FINISH_TIME, self.submit(will)).await;
        }
        self.state.close(ended.ok().and_then(|disconnect| disconnect.expiry_s)).await;
    }

    /// Records the acknowledgements that the client has received, as proven by this packet.
    fn record_confirmed_acks(&mut self, received: &Inbound, now: Instant) {
        let is_disconnect = matches!(received, Inbound::Disconnect(_));
        if let Some(id) = self.acks.confirm(now, is_disconnect) {
            let away = if is_disconnect { SEEN_TIME } else { Duration::ZERO };
            let from = self.connections.clock.now().as_millis() + away.as_secs() * 1_000;
            self.ingest.confirmed_acks.record(self.state.client(), id, Time::from_millis(from));
        }
    }

    /// Submits a message after the previous one. The result is ready once the message is stored
    /// durably.
    fn submit(&mut self, message: Publish) -> BoxFuture<'a, PublishResult> {
        let (id, is_exact) = (message.id, message.qos == QoS::ExactlyOnce);
        let topic = message.topic.clone();
        let submission = self.submission(message);
        let (done, next) = oneshot::channel();
        let previous = mem::replace(&mut self.previous, next);
        let ingest = self.ingest;
        Box::pin(async move {
            // Nothing is ever sent on this channel; its closing is the signal.
            let _ = previous.await;
            let submitted = match submission {
                Ok(submission) => ingest.submit_when_room(submission).await,
                Err(refusal) => Err(refusal),
            };
            drop(done);
            let result = match submitted {
                Ok(pending) => ingest.accepted(pending).await,
                Err(refusal) => Err(refusal),
            };
            PublishResult { id, is_exact, topic, result }
        })
    }

    fn submission(&self, message: Publish) -> Result<Submission, Refusal> {
        let upload = self.upload(message).inspect_err(|refusal| self.ingest.refused(refusal))?;
        self.ingest.decode(upload)
    }

    fn upload(&self, message: Publish) -> Result<Upload, Refusal> {
        let Publish { topic, payload, id, is_resent, declared, .. } = message;
        let Some(stream) = topics::stream(&self.device, &topic) else {
            return Err(Refusal::NotAllowed { device: self.device.clone(), topic });
        };
        let declared = declared?;
        let delivery = id.map_or(Delivery::Untracked, |id| {
            let (device, client) = (self.device.as_str().as_bytes(), self.client.as_bytes());
            let id = id.get().to_le_bytes();
            let slot = delivery_key(&[b"mqtt", device, client, &id]);
            let key = delivery_key(&[b"mqtt", device, client, &id, topic.as_bytes(), &payload]);
            let client = self.state.client();
            Delivery::Packet(PacketDelivery { client, slot, key, is_resent })
        });
        Ok(Upload {
            device: self.device.clone(),
            stream: stream.to_owned(),
            payload: payload.to_vec(),
            declared,
            delivery,
        })
    }

    async fn send_result<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        answer: PublishResult,
    ) -> Result<(), CloseReason> {
        let PublishResult { id, is_exact, topic, result } = answer;
        let refusal = match result {
            Ok(accepted) => {
                let Some(id) = id else { return Ok(()) };
                let receipt = accepted.id.to_string();
                link.send(Outbound::Acknowledged { id, is_exact, receipt }).await?;
                self.acks.record(accepted.id, Instant::now());
                return Ok(());
            }
            Err(refusal) => refusal,
        };
        // A message that may be accepted later is not acknowledged, so that the device retransmits
        // it.
        match refusal {
            Refusal::Login => return link.close(DisconnectReason::NotAuthorized).await,
            Refusal::Full { .. } | Refusal::Storage => {
                return link.close(DisconnectReason::Unavailable).await;
            }
            Refusal::NotAllowed { .. } | Refusal::Format(_) | Refusal::Quota { .. } => {}
        }
        self.log(&topic, &refusal);
        if !link.is_v5() || id.is_none() {
            self.publish_refused(&topic, &refusal);
        }
        let Some(id) = id else { return Ok(()) };
        link.send(Outbound::Refused { id, is_exact, refusal }).await
    }

    /// Publishes a `refused` receipt, for messages without a reason code.
    fn publish_refused(&self, topic: &str, refusal: &Refusal) {
        let receipt = json!({
            "state": "refused", "messages": [], "topic": topic, "code": refusal.code(),
            "reason": refusal.to_string(),
        });
        let to = format!("dn/{}/rcpt", self.device);
        self.connections.publish(&self.device, &to, receipt.to_string().into());
    }

    fn log(&mut self, topic: &str, refusal: &Refusal) {
        if self.logged < LOGGED_MAX {
            self.logged += 1;
            let (device, client) = (self.device.as_str(), self.client.as_str());
            tracing::warn!(device, client, topic, %refusal, "message refused");
        }
    }

    /// Handles all packets but PUBLISH and DISCONNECT: subscriptions, pings and the end of QoS 2.
    async fn handle_control<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        received: Inbound,
    ) -> Result<(), CloseReason> {
        match received {
            // A retransmitted PUBLISH has the DUP flag, so PUBREL needs no state.
            Inbound::Release(id) => link.send(Outbound::Completed(id)).await,
            Inbound::Subscribe { id, subscriptions } => {
                let filters = subscriptions.into_iter().map(|one| one.filter).collect();
                let Ok(granted) = self.state.subscribe(filters).await else {
                    return link.close(DisconnectReason::Unavailable).await;
                };
                link.send(Outbound::Subscribed(id, granted)).await
            }
            Inbound::Unsubscribe { id, filters } => {
                if self.state.unsubscribe(&filters).await.is_err() {
                    return link.close(DisconnectReason::Unavailable).await;
                }
                link.send(Outbound::Unsubscribed(id, filters.len())).await
            }
            Inbound::Ping => link.send(Outbound::Pong).await,
            Inbound::Publish(_)
            | Inbound::Disconnect(_)
            | Inbound::Alias
            | Inbound::Malformed
            | Inbound::Other => Ok(()),
        }
    }

    async fn forward<Io: AsyncRead + AsyncWrite + Unpin>(
        &self,
        link: &mut Link<Io>,
        topic: String,
        payload: bytes::Bytes,
    ) -> Result<(), CloseReason> {
        if self.state.matches(&topic) {
            return link.send(Outbound::Publish { topic, payload }).await;
        }
        Ok(())
    }
}
