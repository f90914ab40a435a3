//! Command changes: define or remove commands of a claimed device, or set its offline limit.

use std::{collections::BTreeMap, path::Path};

use serde::{Deserialize, Serialize};

use super::ChangeError;
use crate::{
    Claims, CommandDefinition, CommandName, Commands, DeviceCommands, DeviceName, Registrar,
    Registry,
};

/// Change of the commands of a device. The default changes nothing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct CommandChange {
    /// Defines or replaces each command, or removes it with `None`.
    pub commands: BTreeMap<CommandName, Option<CommandDefinition>>,
    /// Sets [`DeviceCommands::max_age_ms`].
    pub max_age_ms: Option<u64>,
}

impl CommandChange {
    /// Changes the device `name` in the files of `registry`, durably.
    pub fn apply(&self, registry: &Path, name: &DeviceName) -> Result<(), ChangeError> {
        // The lock would create a file beside a registry that does not exist.
        if !registry.exists() && !Claims::path(registry).exists() {
            Registry::load(registry)?;
            return Err(ChangeError::unknown(registry, name));
        }
        let registrar = Registrar::open(registry)?;
        let claims = Claims::load(registry)?;
        let Some(claim) = claims.devices.get(name) else {
            if !registrar.registry.devices.contains_key(name) {
                return Err(ChangeError::unknown(registry, name));
            }
            return Err(ChangeError::Invalid(format!(
                "{name} has no owner, so nobody could command it; run `weft device claim {name} \
                 --plain`"
            )));
        };
        let mut all = Commands::load(registry)?;
        all.devices.retain(|name, set| claims.devices.get(name) == Some(&set.claim));
        let set = all.devices.entry(name.clone());
        let set = set.or_insert_with(|| DeviceCommands::new(claim.clone()));
        set.max_age_ms = self.max_age_ms.unwrap_or(set.max_age_ms);
        for (command, definition) in &self.commands {
            set.commands.remove(command);
            set.commands.extend(definition.clone().map(|one| (command.clone(), one)));
        }
        set.check(name).map_err(ChangeError::Invalid)?;
        Ok(registrar.store_commands(&all)?)
    }
}
