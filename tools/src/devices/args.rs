//! Arguments that select an account, a node and a registry.

use std::path::{Path, PathBuf};

use weft_client::host::Authorities;
use weft_core::address::Address;
use weft_sdk::{
    account::address_of,
    devices::{
        Feature, Ledger, Session, manage::Manager, names::REGISTRY, registry::RegistryAccess,
    },
};

use crate::{failure::Failure, output::Output, target::Target};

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
        self.sign_at(self.read(registry, output).await?).await
    }

    /// Opens the account at a connected node.
    pub(crate) async fn sign_at(&self, ledger: Ledger) -> Result<Session, Failure> {
        Ok(Session::open(ledger, self.key.as_deref()).await?)
    }
}
