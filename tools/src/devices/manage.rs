//! Arguments that select the gateway whose devices a command manages.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use weft_sdk::{Settings, advertise::saved_host, devices::registry::RegistryAccess};

use crate::{failure::Failure, output::Output};

/// Arguments that select a registry file, or a gateway by its URL.
#[derive(clap::Args)]
pub(crate) struct ManageArgs {
    /// Registry file with the devices, or the URL of their gateway, such as `https://HOST:4883`
    /// [default: devices.toml of this folder or of `weft dev`, then that of your running gateway]
    #[arg(long, value_name = "FILE|URL", env = "WEFT_DEVICES", global = true)]
    pub(crate) devices: Option<PathBuf>,
    /// With a URL: the content of operator.token of the gateway; prefer the variable, which other
    /// users cannot see [default: that of the context]
    #[arg(long, global = true, value_name = "TOKEN")]
    #[arg(env = "WEFT_OPERATOR_TOKEN", hide_env_values = true)]
    operator_token: Option<String>,
}

impl ManageArgs {
    /// `ca` has further authorities for a URL.
    pub(crate) fn open(
        &self,
        ca: Option<&Path>,
        output: Output,
    ) -> Result<RegistryAccess, Failure> {
        let mut settings = Settings::default();
        settings.devices.clone_from(&self.devices);
        settings.operator_token.clone_from(&self.operator_token);
        settings.ca_file = ca.map(Path::to_owned);
        settings.advertise = saved_host()?;
        Ok(RegistryAccess::open(&settings, output.notes())?)
    }
}

/// Omits the token.
impl fmt::Debug for ManageArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManageArgs").field("devices", &self.devices).finish_non_exhaustive()
    }
}
