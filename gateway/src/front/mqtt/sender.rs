//! Sender session: serves a client that logs in with a command token.
//!
//! The client publishes to `command/DEVICE/NAME`, and reads the results at `result/DEVICE/NAME`.
//! The session needs no node, and ends with its connection or with the Grant of its token.
//!
//! Invariant: a message that MQTT repeats sends no command. That is each retained message, which a
//! bridge repeats at each connection, and each one with the flag DUP.

use std::{collections::BTreeSet, num::NonZeroU16, sync::Arc, time::Duration};

use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use rmqtt_codec::types::QoS;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    time::{Instant, interval},
};
use weft_api::commands::{Command, CommandReport, CommandResult};
use weft_tls::wait_until_set;

use super::{
    Mqtt,
    link::{CloseReason, Link, keep_alive_expired},
    packets::{Connect, DisconnectReason, FilterResult, Inbound, Outbound, Publish},
    refusal_log::RefusalLog,
    topics,
};
use crate::{
    commands::{CommandCode, CommandRefusal, Commands, Sender, Ticket},
    front::command_text,
    upload::Refusal,
};

const COMMANDS: &str = "command/";
const RESULTS: &str = "result/";

/// Maximum filters of a session, and commands without a result.
const FILTERS_MAX: usize = 16;
const OPEN_MAX: usize = 1_024;

/// Interval at which the Grant of an idle session is checked.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

struct SenderSession<'a, Io> {
    link: Link<Io>,
    commands: &'a Arc<Commands>,
    sender: Sender,
    filters: BTreeSet<String>,
    refusals: RefusalLog,
    /// The results to come, with their topics.
    open: FuturesUnordered<BoxFuture<'static, (String, CommandReport)>>,
}

/// Serves a sender until its connection ends. A will is ignored.
pub(super) async fn run<Io: AsyncRead + AsyncWrite + Unpin>(
    mqtt: &Mqtt,
    mut link: Link<Io>,
    connect: Connect,
    is_confidential: bool,
    mut stop: watch::Receiver<bool>,
) -> Result<(), CloseReason> {
    let commands = &mqtt.control.commands;
    let opened = commands.open_token(&connect.password, is_confidential);
    if opened == Err(CommandRefusal::Insecure) {
        tracing::warn!("refused an MQTT client: {}", CommandRefusal::Insecure.detail());
    }
    let Some(sender) = opened.ok().filter(|sender| commands.is_in_force(sender)) else {
        mqtt.ingest.refused(&Refusal::Login);
        link.send(Outbound::ConnectRefused(Refusal::Login)).await?;
        return Err("authentication failed");
    };
    let assigned = connect.client.is_empty().then(|| mqtt.connections.new_client_id());
    link.send(Outbound::ConnectAccepted { assigned, is_present: false }).await?;
    let (filters, open) = Default::default();
    let refusals = RefusalLog::new(None, &connect.client, &connect.password);
    let mut session = SenderSession { link, commands, sender, filters, refusals, open };
    let mut last_received = Instant::now();
    let mut checks = interval(CHECK_PERIOD);
    loop {
        let reason = tokio::select! {
            biased;
            Some((topic, report)) = session.open.next() => {
                session.send_result(topic, &report).await?;
                continue;
            }
            _ = checks.tick() => match commands.is_in_force(&sender) {
                true => continue,
                false => DisconnectReason::NotAuthorized,
            },
            () = wait_until_set(&mut stop) => DisconnectReason::ShuttingDown,
            received = session.link.next() => match received? {
                Inbound::Disconnect(_) => return Ok(()),
                packet => {
                    session.handle_packet(packet).await?;
                    last_received = Instant::now();
                    continue;
                }
            },
            () = keep_alive_expired(connect.keep_alive, last_received) => {
                DisconnectReason::KeepAliveTimeout
            }
        };
        return session.link.close(reason).await;
    }
}

impl<Io: AsyncRead + AsyncWrite + Unpin> SenderSession<'_, Io> {
    async fn handle_packet(&mut self, packet: Inbound) -> Result<(), CloseReason> {
        match packet {
            Inbound::Publish(message) => self.handle_publish(message).await,
            Inbound::Subscribe { id, subscriptions } => {
                let results =
                    subscriptions.into_iter().map(|it| self.subscribe(it.filter)).collect();
                self.link.send(Outbound::Subscribed(id, results)).await
            }
            Inbound::Unsubscribe { id, filters } => {
                self.filters.retain(|filter| !filters.contains(filter));
                self.link.send(Outbound::Unsubscribed(id, filters.len())).await
            }
            Inbound::Release(id) => self.link.send(Outbound::Completed(id)).await,
            Inbound::Ping => self.link.send(Outbound::Pong).await,
            Inbound::Alias => self.link.close(DisconnectReason::TopicAlias).await,
            Inbound::Malformed => self.link.close(DisconnectReason::Malformed).await,
            Inbound::Acknowledged(_) | Inbound::Disconnect(_) | Inbound::Other => {
                self.link.close(DisconnectReason::ProtocolError).await
            }
        }
    }

    fn subscribe(&mut self, filter: String) -> FilterResult {
        let is_granted = (filter == "#" || filter.starts_with(RESULTS))
            && topics::is_filter(&filter)
            && self.filters.len() < FILTERS_MAX;
        let result = FilterResult::new(&filter, is_granted);
        self.filters.extend(is_granted.then_some(filter));
        result
    }

    /// Acknowledges a command once it waits for its device. Other topics keep the connection,
    /// because Home Assistant and bridges publish their status.
    async fn handle_publish(&mut self, message: Publish) -> Result<(), CloseReason> {
        let Some(path) = message.topic.strip_prefix(COMMANDS) else {
            let cause = "a command token publishes only to command/DEVICE/NAME";
            self.refusals.warn(&message.topic, cause);
            // A device with the wrong token must not take an acknowledgement for a stored reading.
            if message.topic.starts_with("up/") {
                return self.link.close(DisconnectReason::NotAuthorized).await;
            }
            return self.acknowledge(message.id, message.qos, false).await;
        };
        let is_full = self.open.len() >= OPEN_MAX;
        let ticket = match parse(path, &message) {
            Ok(_) if is_full => Ticket::ended(CommandRefusal::Limit.into()),
            Ok(command) => self.commands.accept(self.sender, command).await,
            Err(report) => Ticket::ended(*report),
        };
        if ticket.is_refused {
            let cause = "the command was not sent; subscribe to result/# for the cause";
            self.refusals.warn(&message.topic, cause);
        }
        let topic = format!("{RESULTS}{path}");
        self.open.push(ticket.report.map(|report| (topic, report)).boxed());
        self.acknowledge(message.id, message.qos, !ticket.is_refused).await
    }

    async fn acknowledge(
        &mut self,
        id: Option<NonZeroU16>,
        qos: QoS,
        is_taken: bool,
    ) -> Result<(), CloseReason> {
        let (Some(id), is_exact) = (id, qos == QoS::ExactlyOnce) else { return Ok(()) };
        let packet = match is_taken {
            true => Outbound::Acknowledged { id, is_exact, receipt: None },
            false => Outbound::ReadOnly { id, is_exact },
        };
        self.link.send(packet).await
    }

    async fn send_result(
        &mut self,
        topic: String,
        report: &CommandReport,
    ) -> Result<(), CloseReason> {
        if !self.filters.iter().any(|filter| topics::matches(filter, &topic)) {
            return Ok(());
        }
        let payload = serde_json::to_vec(report).unwrap_or_default().into();
        self.link.send(Outbound::Publish { topic, payload }).await
    }
}

/// Returns the command at `command/{path}`, or the result of a message that sends none.
fn parse(path: &str, message: &Publish) -> Result<Command, Box<CommandReport>> {
    let refuse = |refusal: CommandRefusal| Box::<CommandReport>::from(refusal);
    let invalid = |cause: &str| refuse(CommandRefusal::Invalid(cause.to_owned()));
    let (device, name) =
        path.split_once('/').ok_or_else(|| invalid("publish to command/DEVICE/NAME"))?;
    if message.is_retained {
        return Err(invalid("a retained command would be repeated; publish it without retain"));
    }
    message.declared.as_ref().map_err(|error| invalid(&error.to_string()))?;
    let mut command = command_text::parse(device, name, &message.payload).map_err(refuse)?;
    if message.is_resent && command.id.is_none() {
        let cause = "the client has resent this message, so the command may have arrived, and \
                     may be late";
        let report = CommandReport::failure(CommandResult::Open, CommandCode::Resent, cause);
        return Err(report.with_next("check the device").into());
    }
    // The client can have kept the message for hours, so a resent one only asks for its result.
    command.expires_ms = if message.is_resent { Some(0) } else { command.expires_ms };
    Ok(command)
}
