//! MQTT session handler: serves one connection from CONNECT to its end.
//!
//! Invariants: messages are submitted and answered in the order of their arrival. With
//! a full [`ReceiveWindow`], the connection is not read, so that TCP applies backpressure.
//!
//! A task keeps the memory of its largest step for the life of the connection. So the steps are
//! boxed, and an idle connection pays only for its wait.

mod commands;
mod publish;

use std::{collections::BTreeSet, num::NonZeroU16, pin::pin, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    time::{Instant, timeout},
};
use weft_core::time::Time;
use weft_registry::{DeviceName, TokenHash};
use weft_tls::{Accepted, wait_until_set};

use self::commands::CommandLink;
use super::{
    Connections, DownlinkMessage, Mqtt, Registration,
    acks::{AckTracker, SEEN_TIME},
    broker::BrokerLink,
    link::{CloseReason, Link, keep_alive_expired},
    packets::{ClientDisconnect, Connect, DisconnectReason, Inbound, Outbound, Publish},
    readers,
    refusal_log::RefusalLog,
    replays::Replays,
    sender,
    state::ClientState,
    wills::{Will, Wills},
    window::ReceiveWindow,
};
use crate::{
    commands::TOKEN_PREFIX,
    control::{Control, ControlMessage, Inbox},
    device::Mishap,
    hosted::{
        access::{MQTT_DEVICE, MQTT_READER, MQTT_SENDER},
        plain::Transport,
    },
    ingest::Ingest,
    live::LiveReadings,
    upload::{Defect, Refusal, UploadKind},
};

/// Timeout for CONNECT.
const CONNECT_TIME: Duration = Duration::from_secs(10);

/// Time that received messages of a closed connection wait for space in the queue.
const FINISH_TIME: Duration = Duration::from_secs(10);

/// State of a connection.
struct Session<'a> {
    ingest: &'a Ingest,
    live: &'a LiveReadings,
    connections: &'a Connections,
    control: &'a Control,
    inbox: Inbox<'a>,
    commands: CommandLink<'a>,
    device: DeviceName,
    /// Hash of the token of CONNECT. The connection ends when that token does.
    token: TokenHash,
    /// The token itself, which readings must not contain.
    password: Box<[u8]>,
    client: String,
    state: ClientState<'a>,
    acks: AckTracker,
    broker: BrokerLink,
    replays: Replays,
    /// Time of the last PUBLISH, or of CONNECT.
    last_published: Instant,
    /// Identifiers of the messages with QoS 2 whose PUBREL has not arrived.
    unreleased: BTreeSet<NonZeroU16>,
    window: ReceiveWindow<'a>,
    registration: Registration<'a>,
    refusals: RefusalLog,
}

/// Serves an MQTT connection until it ends.
pub(super) async fn run<Io: AsyncRead + AsyncWrite + Unpin + Send>(
    mqtt: &Mqtt,
    io: Io,
    accepted: Accepted,
    transport: Transport,
    mut stop: watch::Receiver<bool>,
) -> Result<(), CloseReason> {
    let opened = timeout(CONNECT_TIME, Box::pin(Link::open(io))).await;
    let (mut link, connect) = opened.map_err(|_| "CONNECT timeout")??;
    if connect.password.starts_with(TOKEN_PREFIX.as_bytes()) && mqtt.rules.is_open(MQTT_SENDER) {
        return Box::pin(sender::run(mqtt, link, connect, accepted.is_confidential, stop)).await;
    }
    if let Some(credential) = mqtt.readers.credential(&connect, accepted.client.is_this_machine()) {
        // Before the look at the user name, so that the refusal does not tell whether it is known.
        if !mqtt.ingest.devices.plain.takes_tokens(transport) {
            mqtt.ingest.refused(&Refusal::Insecure);
            mqtt.login_log.warn_insecure();
            link.send(Outbound::ConnectRefused(Refusal::Insecure)).await?;
            return Err("a reader needs TLS");
        }
        if !mqtt.ingest.devices.is_registered(&connect.user) && mqtt.rules.is_open(MQTT_READER) {
            return Box::pin(readers::session::run(mqtt, link, connect, credential, stop)).await;
        }
    }
    if !mqtt.rules.is_open(MQTT_DEVICE) {
        link.send(Outbound::ConnectRefused(Refusal::Login)).await?;
        return Err("the site has closed this kind of session");
    }
    let changes = mqtt.ingest.devices.changes();
    let device = match mqtt.ingest.authenticate(&connect.user, &connect.password, transport) {
        Ok(device) => device,
        Err(refusal) => {
            let is_insecure = refusal == Refusal::Insecure;
            link.send(Outbound::ConnectRefused(refusal)).await?;
            if is_insecure {
                mqtt.login_log.warn_insecure();
            } else {
                mqtt.login_log.warn(&mqtt.ingest.devices, &connect.user, &connect.password);
            }
            return Err("authentication failed");
        }
    };
    let token = mqtt.ingest.devices.token_hash(device.as_str(), &connect.password);
    let Connect { client, keep_alive, will, will_delay_s, is_clean, expiry_s, .. } = connect;
    // MQTT-3.1.3-6: a client without an identifier gets a unique one.
    let assigned = client.is_empty().then(|| mqtt.connections.new_client_id());
    let client = assigned.clone().unwrap_or(client);
    let registration = mqtt.connections.register(device.clone(), client.clone()).await;
    let state =
        ClientState::open(&mqtt.connections, device.clone(), &client, is_clean, expiry_s).await;
    let (state, is_present) = match state {
        Ok(opened) => opened,
        Err(refusal) => {
            link.send(Outbound::ConnectRefused(refusal)).await?;
            return Err("cannot store the session");
        }
    };
    Box::pin(mqtt.wills.handle_connect(state.client(), is_present)).await;
    let mut session = Session {
        ingest: &mqtt.ingest,
        live: &mqtt.live,
        connections: &mqtt.connections,
        control: &mqtt.control,
        inbox: mqtt.control.inbox(device.clone()),
        commands: CommandLink::new(accepted.deadline, connect.receive_max),
        refusals: RefusalLog::new(Some(device.as_str()), &client, &connect.password),
        device,
        token,
        password: (*connect.password).into(),
        client,
        state,
        unreleased: BTreeSet::new(),
        acks: AckTracker::default(),
        broker: BrokerLink::new(Instant::now(), link.is_bridge()),
        replays: Replays::default(),
        last_published: Instant::now(),
        window: ReceiveWindow::new(&mqtt.ingest),
        registration,
    };
    session.apply_filters();
    link.send(Outbound::ConnectAccepted { assigned, is_present }).await?;
    let ended = session.serve(&mut link, keep_alive, changes, &mut stop).await;
    let lifetime_s = Box::pin(session.finish(&mut link, ended)).await;
    // MQTT-3.1.2-8: a will is due unless the device sent a normal DISCONNECT.
    if let Some(will) = will.filter(|_| ended.map_or(true, |disconnect| disconnect.with_will)) {
        let delay_s = will_delay_s.min(lifetime_s);
        Box::pin(session.leave_will(&mqtt.wills, &will, delay_s, stop)).await;
    }
    ended.map(drop)
}

/// Waits until `token` is no longer valid for `device`.
async fn revocation(
    ingest: &Ingest,
    device: DeviceName,
    token: TokenHash,
    mut changes: watch::Receiver<u64>,
) {
    while changes.changed().await.is_ok() && ingest.devices.accepts(&device, &token) {}
}

impl Session<'_> {
    /// Serves packets. Returns `Ok` if the device sent DISCONNECT.
    async fn serve<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        keep_alive: u16,
        changes: watch::Receiver<u64>,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<ClientDisconnect, CloseReason> {
        let mut last_received = Instant::now();
        // All connections wait for these two, so they stay registered between packets.
        let mut stopped = pin!(wait_until_set(stop));
        let mut revoked = pin!(revocation(self.ingest, self.device.clone(), self.token, changes));
        loop {
            let is_reading = !self.window.is_full();
            let was_drained = link.is_drained();
            let idle = keep_alive_expired(keep_alive, last_received);
            let reason = tokio::select! {
                Some(results) = self.window.next() => {
                    if !is_reading {
                        // The connection was not read meanwhile, so the device counts as alive.
                        last_received = Instant::now();
                        self.acks.resume(last_received);
                    }
                    Box::pin(self.send_results(link, results)).await?;
                    continue;
                }
                received = link.next(), if is_reading => {
                    last_received = Instant::now();
                    self.broker.handle_packet(last_received, was_drained && self.window.is_empty());
                    match self.receive(link, received?, last_received)? {
                        None => continue,
                        Some(Inbound::Disconnect(disconnect)) => return Ok(disconnect),
                        Some(Inbound::Acknowledged(id)) if self.commands.acknowledge(id) => {
                            continue;
                        }
                        Some(Inbound::Publish(message)) => {
                            Box::pin(self.submit_backlog(message, link.is_v5())).await;
                            continue;
                        }
                        Some(Inbound::Alias) => DisconnectReason::TopicAlias,
                        Some(Inbound::Malformed) => DisconnectReason::Malformed,
                        Some(Inbound::Acknowledged(_) | Inbound::Other) => {
                            DisconnectReason::ProtocolError
                        }
                        Some(other) => {
                            Box::pin(self.handle_control(link, other)).await?;
                            continue;
                        }
                    }
                }
                Some(down) = self.registration.down.recv() => {
                    Box::pin(self.forward(link, *down)).await?;
                    Box::pin(self.flush(link)).await?;
                    continue;
                }
                Some(message) = self.inbox.messages.recv() => {
                    let ControlMessage { kind, payload, .. } = *message;
                    let topic = kind.topic(&self.device);
                    Box::pin(link.send(Outbound::Control { topic, payload })).await?;
                    continue;
                }
                event = self.commands.next() => {
                    Box::pin(self.handle_command(link, event)).await?;
                    continue;
                }
                () = &mut revoked => DisconnectReason::NotAuthorized,
                () = wait_until_set(&mut self.registration.taken_over) => {
                    DisconnectReason::TakenOver
                }
                () = &mut stopped => DisconnectReason::ShuttingDown,
                () = idle, if is_reading => DisconnectReason::KeepAliveTimeout,
            };
            return Box::pin(link.close(reason)).await;
        }
    }

    /// Adds a PUBLISH to the window, with those that have already arrived after it. Returns the
    /// first packet of another kind, or the first retained message of a broker's backlog.
    fn receive<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        mut received: Inbound,
        now: Instant,
    ) -> Result<Option<Inbound>, CloseReason> {
        if !self.broker.is_backlog() {
            self.finish_backlog();
        }
        loop {
            self.record_confirmed_acks(&received, now);
            let Inbound::Publish(message) = received else { return Ok(Some(received)) };
            if self.broker.handle_publish(&message.topic) && message.is_retained {
                return Ok(Some(Inbound::Publish(message)));
            }
            self.submit(message, link.is_v5());
            if self.window.is_full() {
                return Ok(None);
            }
            let Some(next) = link.next().now_or_never() else { return Ok(None) };
            received = next?;
        }
    }

    /// Selects the receipts, control messages and commands that the connection receives.
    fn apply_filters(&mut self) {
        let is_below_dn = |it: &String| matches!(it.split('/').next(), Some("dn" | "#" | "+"));
        self.registration.set_subscribed(self.state.filters().iter().any(is_below_dn));
        self.commands.subscribe(&self.control.commands, &self.device, self.state.filters());
        self.inbox.subscribe(|topic| self.state.matches(topic));
    }

    /// Submits the messages that were read before the end, and closes the session. Returns the
    /// lifetime of the session, in seconds.
    async fn finish<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        ended: Result<ClientDisconnect, CloseReason>,
    ) -> u32 {
        self.commands.close();
        self.finish_backlog();
        if link.has_overrun {
            let defect = Defect::TooLong(self.ingest.size_limit(&self.device).payload);
            self.ingest.problems.note(&self.device, Mishap::Refused(defect));
        }
        // After a DISCONNECT, the device can still receive responses.
        let mut is_listening = ended.is_ok();
        let submitted = async {
            while let Some(results) = self.window.next().await {
                is_listening = is_listening && self.send_results(link, results).await.is_ok();
            }
        };
        let _ = timeout(FINISH_TIME, submitted).await;
        // Drops the messages that found no space. The device has no acknowledgement for them.
        self.window = ReceiveWindow::new(self.ingest);
        self.state.close(ended.ok().and_then(|disconnect| disconnect.expiry_s)).await
    }

    async fn leave_will(
        &mut self,
        wills: &Arc<Wills>,
        will: &Publish,
        delay_s: u32,
        stop: watch::Receiver<bool>,
    ) {
        if let Ok(Some(submission)) = self.submission(will, UploadKind::Unanswered) {
            let will = Will { device: self.device.clone(), submission };
            let delay = Duration::from_secs(delay_s.into());
            wills.schedule(self.state.client(), will, delay, stop).await;
        }
    }

    /// Records the acknowledgements that the client has received, as proven by this packet.
    fn record_confirmed_acks(&mut self, received: &Inbound, now: Instant) {
        // Only PUBREL proves that a PUBREC has arrived.
        if !self.unreleased.is_empty() {
            return;
        }
        let is_disconnect = matches!(received, Inbound::Disconnect(_));
        if let Some(id) = self.acks.confirm(now, is_disconnect) {
            let away = if is_disconnect { SEEN_TIME } else { Duration::ZERO };
            let from = self.connections.clock.now().as_millis() + away.as_secs() * 1_000;
            self.ingest.confirmed_acks.record(self.state.client(), id, Time::from_millis(from));
        }
    }

    /// Handles all packets but PUBLISH and DISCONNECT: subscriptions, pings and the end of QoS 2.
    async fn handle_control<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        received: Inbound,
    ) -> Result<(), CloseReason> {
        match received {
            Inbound::Release(id) => {
                self.unreleased.remove(&id);
                link.send(Outbound::Completed(id)).await
            }
            Inbound::Subscribe { id, subscriptions } => {
                let Ok(granted) = self.state.subscribe(subscriptions).await else {
                    return link.close(DisconnectReason::Unavailable).await;
                };
                self.apply_filters();
                self.broker.handle_answers(Instant::now());
                link.send(Outbound::Subscribed(id, granted)).await
            }
            Inbound::Unsubscribe { id, filters } => {
                if self.state.unsubscribe(&filters).await.is_err() {
                    return link.close(DisconnectReason::Unavailable).await;
                }
                self.apply_filters();
                self.broker.handle_unsubscribe(&filters);
                self.broker.handle_answers(Instant::now());
                link.send(Outbound::Unsubscribed(id, filters.len())).await
            }
            Inbound::Ping => link.send(Outbound::Pong).await,
            Inbound::Publish(_)
            | Inbound::Disconnect(_)
            | Inbound::Acknowledged(_)
            | Inbound::Alias
            | Inbound::Malformed
            | Inbound::Other => Ok(()),
        }
    }

    /// Writes the buffered packets and all queued receipts, so that the next messages find space
    /// for their receipts.
    async fn flush<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
    ) -> Result<(), CloseReason> {
        for _ in 0..self.registration.down.len() {
            let Ok(down) = self.registration.down.try_recv() else { break };
            self.forward(link, *down).await?;
        }
        link.flush().await
    }

    async fn forward<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        DownlinkMessage { topic, payload }: DownlinkMessage,
    ) -> Result<(), CloseReason> {
        if self.state.matches(&topic) {
            return link.buffer(Outbound::Publish { topic, payload }).await;
        }
        Ok(())
    }
}
