//! Commands on the connection of a device: sends each once, and awaits its acknowledgement.
//!
//! Invariant: a connection that has an unacknowledged command at its expiry, or at its end, is
//! reset. A normal close would leave the command in the kernel, which sends it when it can.

use std::{
    future::pending,
    num::{NonZeroU16, NonZeroU32},
};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, sleep_until},
};
use weft_registry::DeviceName;
use weft_tls::SendDeadline;

use super::Session;
use crate::{
    commands::{Commands, Delivery, Listener},
    front::mqtt::{
        link::{CloseReason, Link},
        packets::{CommandPublish, Outbound},
        topics,
    },
};

/// The commands of one connection.
pub(super) struct CommandLink<'a> {
    deadline: SendDeadline,
    /// `None` without a subscription.
    listener: Option<Listener<'a>>,
    unacknowledged: Vec<(NonZeroU16, Delivery)>,
    receive_max: NonZeroU16,
    last_id: NonZeroU16,
}

pub(super) enum CommandEvent {
    Due(Delivery),
    /// A command has expired without its acknowledgement.
    Overdue,
}

impl<'a> CommandLink<'a> {
    pub(super) fn new(deadline: SendDeadline, receive_max: NonZeroU16) -> Self {
        let unacknowledged = Vec::new();
        let last_id = NonZeroU16::MAX;
        Self { deadline, listener: None, unacknowledged, receive_max, last_id }
    }

    pub(super) fn subscribe(
        &mut self,
        commands: &'a Commands,
        device: &DeviceName,
        filters: &[String],
    ) {
        self.listener = (!filters.is_empty()).then(|| {
            let filters = filters.to_vec();
            let selects = move |topic: &str| filters.iter().any(|it| topics::matches(it, topic));
            commands.listen(device.clone(), selects)
        });
    }

    /// Cancel safe.
    pub(super) async fn next(&self) -> CommandEvent {
        let has_room = self.unacknowledged.len() < self.receive_max.get().into();
        let due = async {
            match self.listener.as_ref().filter(|_| has_room) {
                Some(listener) => listener.next().await,
                None => pending().await,
            }
        };
        let Some(deadline) = self.unacknowledged.iter().map(|(_, one)| one.deadline()).min() else {
            return CommandEvent::Due(due.await);
        };
        tokio::select! {
            biased;
            () = sleep_until(deadline) => CommandEvent::Overdue,
            delivery = due => CommandEvent::Due(delivery),
        }
    }

    /// Handles a PUBACK. Returns false if no command has its identifier.
    pub(super) fn acknowledge(&mut self, id: NonZeroU16) -> bool {
        let place = self.unacknowledged.iter().position(|(own, _)| *own == id);
        place.map(|place| self.unacknowledged.remove(place).1.mark_acknowledged()).is_some()
    }

    /// Takes no further command, and gives up those without an acknowledgement.
    pub(super) fn close(&mut self) {
        self.listener = None;
        if !std::mem::take(&mut self.unacknowledged).is_empty() {
            self.deadline.reset();
        }
    }

    fn next_id(&mut self) -> NonZeroU16 {
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(NonZeroU16::MIN);
            if self.unacknowledged.iter().all(|(id, _)| *id != self.last_id) {
                return self.last_id;
            }
        }
    }
}

impl Session<'_> {
    pub(super) async fn handle_command<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        link: &mut Link<Io>,
        event: CommandEvent,
    ) -> Result<(), CloseReason> {
        let CommandEvent::Due(delivery) = event else {
            return Err("a command expired without its acknowledgement");
        };
        let message = delivery.message();
        let deadline = delivery.deadline();
        let id = self.state.acknowledges(&message.topic).then(|| self.commands.next_id());
        let left_s = deadline.saturating_duration_since(Instant::now()).as_secs();
        let expiry_s = NonZeroU32::new(left_s.try_into().unwrap_or(0)).unwrap_or(NonZeroU32::MIN);
        let topic = message.topic.clone();
        let payload = message.payload.clone().into();
        if !link.offer(Outbound::Command(CommandPublish { topic, payload, id, expiry_s })).await? {
            return Ok(());
        }
        self.commands.deadline.set(deadline);
        link.flush().await.inspect_err(|_| self.commands.deadline.reset())?;
        match id {
            Some(id) => self.commands.unacknowledged.push((id, delivery)),
            None => delivery.mark_sent(),
        }
        Ok(())
    }
}
