//! Accounts for commands: the arguments that select one, and the account of `weft-bench`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_client::host::{Attach, DEFAULT_NODES, NodeClient, Poster};
use weft_core::{address::NetworkKind, keys::HostKey};
use weft_keys::Key;
use weft_sdk::{
    Error, Notes, Settings,
    account::{self, address_of, named_or_default_key},
    addresses::remembered_kind,
    advertise::PROBE_TIME,
    devices::resolver,
};

use crate::{failure::Failure, output::Output};

/// Arguments that select an account.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct AccountArgs {
    /// Address, label or device name of the account [default: the account of the key]
    address: Option<String>,
    /// Key file of the account [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
}

impl AccountArgs {
    /// Creates the default key file if the arguments select it and it is missing.
    pub(crate) fn create_default_key(&self, output: Output) -> Result<(), Failure> {
        if self.address.is_none() {
            named_or_default_key(self.key.as_deref(), output.notes())?;
        }
        Ok(())
    }

    /// Reports the transactions that the selected key has left open.
    pub(crate) async fn report_open(
        &self,
        node: &NodeClient,
        output: Output,
    ) -> Result<(), Failure> {
        if self.address.is_none() {
            account::report_open(self.key.as_deref(), node, output.notes()).await?;
        }
        Ok(())
    }

    /// The address in the form of the network of `node`.
    pub(crate) async fn address(&self, node: &NodeClient) -> Result<String, Failure> {
        match &self.address {
            Some(address) => Ok(resolver::account(node, address, self.key.as_deref()).await?),
            None => Ok(address_of(self.key.as_deref())?.text(node.tips().await?.kind)),
        }
    }
}

/// An account with its key, ready to post. Applications use `weft_sdk::Client`.
pub struct Account(account::Account);

impl Account {
    /// Opens the account of the key file or URI `named`, or of the default key file, which is
    /// created if it is missing.
    pub fn open(named: Option<&Path>, output: Output) -> Result<Self, Failure> {
        Ok(Self(account::Account::open(named, output.notes())?))
    }

    /// The key, for tasks that sign later.
    pub fn signer(&self) -> Arc<Key> {
        self.0.signer()
    }

    /// The key of a key file or a credential.
    ///
    /// # Panics
    /// If an agent or a token keeps the key, or its scheme is Dilithium2.
    #[deprecated(note = "use `signer`, which also supports agents and tokens")]
    pub fn shared_key(&self) -> Arc<HostKey> {
        self.0.key().host_key().expect("the key is in a file")
    }

    /// Returns a poster for this account at `node`.
    pub async fn poster(&mut self, node: NodeClient, attach: Attach) -> Result<Poster, Failure> {
        Ok(self.0.poster(node, attach).await?)
    }

    /// Stores the next sequence number of `poster`, durably.
    pub async fn remember(&mut self, poster: &Poster) -> Result<(), Failure> {
        Ok(self.0.remember(poster).await?)
    }
}

/// Asks the nodes of `settings` for the kind of their network; `None` if none answers soon.
pub(crate) async fn ask_kind(settings: &Settings) -> Result<Option<NetworkKind>, Error> {
    let node = settings.node_client()?;
    let tips = tokio::time::timeout(PROBE_TIME, node.tips()).await;
    Ok(tips.ok().and_then(Result::ok).map(|tips| tips.kind))
}

/// The kind for a command that also works without a node. Asks only nodes that the user selected.
pub(crate) async fn selected_kind(
    settings: &Settings,
    notes: Notes,
) -> Result<Option<NetworkKind>, Error> {
    let remembered = remembered_kind(settings);
    if remembered.is_some() || settings.nodes.as_deref().is_none_or(|urls| urls == DEFAULT_NODES) {
        return Ok(remembered);
    }
    let kind = ask_kind(settings).await?;
    if kind.is_none() {
        notes.note(
            "note: the node does not answer, so the form of its addresses is unknown; save it with \
             `weft context save NAME --network public` or `--network test`",
        );
    }
    Ok(kind)
}
