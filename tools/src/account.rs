//! Accounts for commands: the arguments that select one, and the account of `weft-bench`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_api::{Attach, DEFAULT_NODES, NodeClient, Poster};
use weft_core::address::NetworkKind;
use weft_keys::Key;
use weft_sdk::{
    Client, Error, Notes, Settings, account, addresses::remembered_kind, advertise::PROBE_TIME,
};

use crate::{failure::Failure, output::Output, target::Target};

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
    /// A client with the selected key.
    pub(crate) fn client(&self, target: &Target, output: Output) -> Result<Client, Failure> {
        target.library(self.key.as_deref(), output)
    }

    /// `None` selects the account of the key.
    pub(crate) fn named(&self) -> Option<&str> {
        self.address.as_deref()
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
    let kind = tokio::time::timeout(PROBE_TIME, node.kind()).await;
    Ok(kind.ok().and_then(Result::ok))
}

pub(crate) fn lacks_default_key() -> bool {
    account::default_key_file().is_ok_and(|file| !file.exists())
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
