//! Arguments that select an account, a node and a gateway, and open a client with them.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use weft_api::Authorities;
use weft_core::address::Address;
use weft_sdk::{
    Client, Settings,
    account::address_of,
    devices::{
        Feature, Ledger, Session, manage::Manager, names::REGISTRY, registry::RegistryAccess,
    },
};

use crate::{
    failure::Failure,
    output::Output,
    target::{Target, open_client},
};

/// Argument that selects the registry, and with it the names.
#[derive(Debug, clap::Args)]
pub(crate) struct RegistryArgs {
    /// Registry file with the devices; without one in this folder, that of `weft dev`
    #[arg(
        long,
        value_name = "FILE",
        env = "WEFT_DEVICES",
        default_value = REGISTRY,
        global = true
    )]
    pub(crate) devices: PathBuf,
}

/// Arguments that select an account and a node.
#[derive(Debug, clap::Args)]
pub(crate) struct SignerArgs {
    /// Key file of your account [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: Target,
}

impl SignerArgs {
    /// The address of the account.
    pub(crate) fn address(&self) -> Result<Address, Failure> {
        Ok(address_of(self.key.as_deref())?)
    }

    pub(crate) fn client(&self, output: Output) -> Result<Client, Failure> {
        self.target.library(self.key.as_deref(), output)
    }

    /// A client with the registry or the gateway `devices`.
    pub(crate) fn client_for(
        &self,
        devices: Option<&Path>,
        output: Output,
    ) -> Result<Client, Failure> {
        let mut settings = self.target.settings();
        settings.key.clone_from(&self.key);
        settings.devices = devices.map(Path::to_owned);
        open_client(settings, output)
    }

    /// A client that manages the devices of `gateway`.
    pub(crate) fn managing(&self, gateway: &ManageArgs, output: Output) -> Result<Client, Failure> {
        let mut settings = gateway.add_to(self.target.settings());
        settings.key.clone_from(&self.key);
        open_client(settings, output)
    }

    /// The same node, with the account of `key`.
    pub(crate) fn with_key(&self, key: PathBuf) -> Self {
        Self { key: Some(key), target: self.target.clone() }
    }

    /// The authorities of `--ca`.
    pub(crate) fn authorities(&self) -> Result<Authorities, Failure> {
        self.target.authorities()
    }

    /// The account and the node, for the devices of `registry`.
    pub(crate) fn manager(&self, registry: &RegistryAccess) -> Result<Manager, Failure> {
        let node = self.target.client()?;
        Ok(Manager { registry: registry.clone(), node, key: self.key.clone() })
    }

    /// Connects to the node. `registry` selects the names of devices.
    pub(crate) async fn read(
        &self,
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Ledger, Failure> {
        self.connect(Feature::DEVICES, registry, output).await
    }

    /// Connects to the node of a network with `feature`.
    pub(crate) async fn connect(
        &self,
        feature: Feature,
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Ledger, Failure> {
        let node = self.target.client()?;
        Ok(Ledger::connect(node, feature, registry, self.key.as_deref(), output.notes()).await?)
    }

    /// Connects to the node, and opens the account.
    pub(crate) async fn open(
        &self,
        registry: Option<&Path>,
        output: Output,
    ) -> Result<Session, Failure> {
        Ok(Session::open(self.read(registry, output).await?, self.key.as_deref()).await?)
    }
}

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
    /// A client without an account or a node. `ca` has further authorities for a URL.
    pub(crate) fn client(&self, ca: Option<&Path>, output: Output) -> Result<Client, Failure> {
        let mut settings = self.add_to(Settings::default());
        settings.ca_file = ca.map(Path::to_owned);
        Ok(Client::of_gateway(settings)?.with_notes(output.notes()))
    }

    pub(crate) fn open(
        &self,
        ca: Option<&Path>,
        output: Output,
    ) -> Result<RegistryAccess, Failure> {
        Ok(RegistryAccess::open(self.client(ca, output)?.settings(), output.notes())?)
    }

    pub(crate) fn add_to(&self, mut settings: Settings) -> Settings {
        settings.devices.clone_from(&self.devices);
        settings.operator_token.clone_from(&self.operator_token);
        settings
    }
}

/// Omits the token.
impl fmt::Debug for ManageArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManageArgs").field("devices", &self.devices).finish_non_exhaustive()
    }
}
