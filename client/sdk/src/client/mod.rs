//! Client: the nodes and the key of an application, with one method per operation.

mod agreements;
mod bill;
mod buy;
mod counts;
mod devices;
mod follow;
mod grants;
#[doc(hidden)]
pub mod internal;
mod post;
mod read;
mod sell;
mod settings;
mod wallet;

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::sync::Mutex;
use weft_api::NodeClient;
use weft_core::address::NetworkKind;

use self::{internal::Consent, post::PostState};
use crate::{
    Error, Notes, addresses::remembered_kind, advertise::Advertiser,
    devices::names::default_registry,
};

pub use self::{
    agreements::AcceptOptions,
    bill::BillOptions,
    follow::{FollowCursor, FollowEvent, FollowOptions, FollowedReading, Follower},
    grants::NewGrant,
    read::Readings,
    settings::Settings,
    wallet::Transfer,
};

/// A client of one network with one key.
///
/// Clones share their connections, and tasks may use them at the same time. The key is locked only
/// during a call, so commands and other programs can use it too.
#[derive(Clone)]
pub struct Client {
    node: NodeClient,
    /// Completed by the variables and the context.
    settings: Arc<Settings>,
    notes: Notes,
    /// Locked while a call uses the key. Unlike the wait for its file, this one can be cancelled.
    posts: Arc<Mutex<PostState>>,
    /// `None` if no person watches.
    consent: Option<Consent>,
}

impl Client {
    /// Creates a client, which connects with its first call and prints its notes to standard error.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let settings = settings.complete()?;
        let node = settings.node_client()?;
        Ok(Self::with_node(settings, node).with_notes(Notes::STDERR))
    }

    /// Passes warnings and explanations to `notes`.
    #[must_use]
    pub fn with_notes(self, notes: Notes) -> Self {
        Self { notes, node: notes.attach(self.node), ..self }
    }

    /// The settings in use, with the values of the variables and of the context.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The client of the node's API, for requests that this library has no method for.
    pub const fn node(&self) -> &NodeClient {
        &self.node
    }

    fn with_node(settings: Settings, node: NodeClient) -> Self {
        let settings = settings.into();
        Self { node, settings, notes: Notes::NONE, posts: Arc::default(), consent: None }
    }

    fn ask(&self, question: &str) -> Result<(), Error> {
        self.consent.map_or(Ok(()), |consent| consent(question))
    }

    fn advertiser(&self, kind: NetworkKind) -> Result<Advertiser, Error> {
        Advertiser::new(self.settings.advertise.as_deref(), &self.node, kind, self.notes)
    }

    /// As [`Self::advertiser`], for a call that makes no request to a node.
    fn offline_advertiser(&self) -> Result<Advertiser, Error> {
        self.advertiser(remembered_kind(&self.settings).unwrap_or(NetworkKind::Test))
    }

    /// `None` for the default key file.
    fn key(&self) -> Option<&Path> {
        self.settings.key.as_deref()
    }

    /// The registry with the names of devices.
    fn registry_path(&self) -> PathBuf {
        self.settings.devices.clone().unwrap_or_else(default_registry)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("settings", &self.settings).finish_non_exhaustive()
    }
}
