//! Orders: checks a command against its definition and the rights, and builds its message.
//!
//! Invariant: the same check runs when a command arrives, while it waits, and when it leaves.

use std::sync::Arc;

use weft_api::commands::{Command, CommandSummary};
use weft_core::{device::AccountRef, time::Span};
use weft_registry::{CommandDefinition, DeviceCommands, DeviceName, parse_address};
use weft_sealed::access::ReceiptLog;

use super::{
    CommandRefusal, Commands, Sender,
    rights::{Asked, Permit},
};

/// A device with commands.
pub(super) struct Target {
    name: DeviceName,
    pub(super) device: AccountRef,
    set: Arc<DeviceCommands>,
}

/// An allowed command.
pub(super) struct Order {
    pub(super) permit: Permit,
    /// The canonical value.
    pub(super) value: Option<String>,
    pub(super) message: Message,
}

/// The message for a device, with the topic of its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub(super) device: DeviceName,
    pub(crate) name: String,
    pub(crate) topic: String,
    pub(crate) payload: String,
    pub(super) answer: Option<String>,
}

impl Target {
    /// Returns the value of `command` as the log would have it.
    pub(super) fn canonical(&self, command: &Command) -> Option<String> {
        let definition = command.name.parse().ok().and_then(|name| self.set.commands.get(&name));
        let value = definition.and_then(|it| it.value(command.value.as_deref()).ok());
        value.unwrap_or_else(|| command.value.clone())
    }
}

impl Commands {
    /// Finds a device by its name or its address.
    pub(super) fn target(&self, text: &str) -> Result<Target, CommandRefusal> {
        let find = || {
            let by_address = || self.devices.name_of(&parse_address(text).ok()?);
            let name = text.parse::<DeviceName>().ok().or_else(by_address)?;
            let set = self.devices.commands().get(&name)?.clone();
            let claim = self.devices.claim_entry(&name).filter(|claim| *claim == set.claim)?;
            let address = parse_address(&claim.address).ok()?;
            Some(Target { name, device: AccountRef { address, generation: claim.generation }, set })
        };
        find().ok_or_else(|| CommandRefusal::NoDevice(text.chars().take(96).collect()))
    }

    /// Returns the log of the present owner, if the gateway knows that owner.
    pub(super) fn log_of(&self, target: &Target) -> Option<ReceiptLog> {
        let state = self.follower.state();
        let device = state.rights.devices.get(&target.device.address)?.as_ref()?;
        Some(ReceiptLog { device: device.id, owner: device.owner })
    }

    /// Runs `decide`. Before a refusal, it reads the ledger again: the Grant may be a moment old.
    pub(super) async fn decide_fresh<T>(
        &self,
        sender: &Sender,
        decide: impl Fn() -> Result<T, CommandRefusal>,
    ) -> Result<T, CommandRefusal> {
        self.follower.prepare(sender).await;
        match decide() {
            Err(refusal) if refusal.may_be_outdated() => self.follower.read_again().await,
            decided => return decided,
        }
        decide()
    }

    /// Anybody can sign a request. So at a site, a stranger gets one refusal for each name.
    pub(super) async fn conceal(&self, sender: &Sender, refusal: CommandRefusal) -> CommandRefusal {
        if !refusal.tells_of_device() {
            return refusal;
        }
        self.refuse_stranger(sender).await.err().unwrap_or(refusal)
    }

    /// Refuses a sender that must not learn the names of devices.
    pub(super) async fn refuse_stranger(&self, sender: &Sender) -> Result<(), CommandRefusal> {
        let has_credential = sender.is_hosted || sender.grant.is_some();
        // Without any commands, all names get the same answer.
        if !self.is_at_site || has_credential || self.devices.commands().is_empty() {
            return Ok(());
        }
        let require_known = || self.follower.state().rights.require_known(sender, &self.ended);
        self.decide_fresh(sender, require_known).await
    }

    /// Checks a command on its arrival. A refusal of a token needs no new read, because the gateway
    /// had its Grant when it issued the token.
    pub(super) async fn first_order(
        &self,
        sender: &Sender,
        command: &Command,
    ) -> Result<Order, CommandRefusal> {
        if sender.grant.is_none() {
            return self.decide_fresh(sender, || self.order(sender, command)).await;
        }
        self.follower.prepare(sender).await;
        self.order(sender, command)
    }

    pub(super) fn order(
        &self,
        sender: &Sender,
        command: &Command,
    ) -> Result<Order, CommandRefusal> {
        let target = self.target(&command.device)?;
        let found = command.name.parse().ok();
        let found = found.and_then(|name| target.set.commands.get_key_value(&name));
        // Only a sender with the right to a name learns whether that name is defined.
        let permit = self.permit(sender, &target, &command.name, found.map(|(_, it)| it))?;
        let (name, definition) =
            found.ok_or_else(|| CommandRefusal::NoCommand(command.name.clone()))?;
        let value = definition.value(command.value.as_deref()).map_err(CommandRefusal::Invalid)?;
        let message = Message {
            name: name.to_string(),
            topic: definition.topic(&target.name, name),
            payload: definition.payload(name, value.as_deref()),
            answer: definition.answer.clone(),
            device: target.name,
        };
        Ok(Order { permit, value, message })
    }

    /// Returns the commands that `sender` may send; the first refusal if there are none.
    pub(super) fn list(
        &self,
        sender: &Sender,
        device: &str,
    ) -> Result<Vec<CommandSummary>, CommandRefusal> {
        let target = self.target(device)?;
        let mut allowed = Vec::new();
        let mut refused = None;
        for (name, definition) in &target.set.commands {
            match self.permit(sender, &target, name.as_str(), Some(definition)) {
                Ok(_) => {
                    let mut summary = CommandSummary::default();
                    summary.name = name.to_string();
                    summary.values = definition.allowed();
                    summary.tenants = definition.tenants;
                    allowed.push(summary);
                }
                Err(refusal) => refused = refused.or(Some(refusal)),
            }
        }
        refused.filter(|_| allowed.is_empty()).map_or(Ok(allowed), Err)
    }

    /// Returns the commands for the tenants of the device at `address`. A name is not enough,
    /// because anybody can guess it.
    pub(crate) fn for_tenants(&self, address: &str) -> Result<Vec<String>, CommandRefusal> {
        let invalid = |_| CommandRefusal::Invalid("name the device by its address".to_owned());
        parse_address(address).map_err(invalid)?;
        Ok(self.target(address)?.set.for_tenants())
    }

    fn permit(
        &self,
        sender: &Sender,
        target: &Target,
        name: &str,
        definition: Option<&CommandDefinition>,
    ) -> Result<Permit, CommandRefusal> {
        let asked = Asked {
            device: target.device,
            name,
            is_for_tenants: definition.is_some_and(|definition| definition.tenants),
            max_age: Span::from_millis(target.set.max_age_ms),
        };
        let state = self.follower.state();
        let now = self.follower.now();
        let permit = state.rights.permit(sender, &asked, &self.ended, state.committed, now)?;
        // A device that logs in has no entry, and no token while it is away.
        let entry = self.devices.registry().devices.get(&target.name).map(|entry| entry.enabled);
        if entry == Some(false) { Err(CommandRefusal::Disabled) } else { Ok(permit) }
    }
}
