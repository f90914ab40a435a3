//! State between calls: calls with equal settings share connections and the order of their posts.

use std::{
    collections::VecDeque,
    env,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use serde::Deserialize;
use weft_client::host::{DEFAULT_NODES, NodeClient};
use weft_sdk::files::contexts;

use super::post::PostState;
use crate::{failure::Failure, target::Target};

/// Clients that stay open between calls. The least recently used one is closed.
const CLIENTS_MAX: usize = 256;

/// Settings of the program. Variables and the context fill the gaps, as for a command.
#[derive(Deserialize)]
pub(super) struct Settings {
    nodes: Option<String>,
    key: Option<PathBuf>,
    token: Option<String>,
    ca_file: Option<PathBuf>,
}

/// Nodes and key of a call.
pub(super) struct Client {
    pub(super) target: Target,
    pub(super) node: NodeClient,
    /// `None` for the default key file.
    pub(super) key: Option<PathBuf>,
    /// Locked while a call uses the key. Unlike the wait for its file, this one can be cancelled.
    pub(super) posts: tokio::sync::Mutex<PostState>,
}

impl Client {
    /// Finds or opens the client for `settings`.
    pub(super) fn of(settings: Settings) -> Result<Arc<Self>, Failure> {
        static OPEN: Mutex<VecDeque<Arc<Client>>> = Mutex::new(VecDeque::new());
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        let nodes =
            settings.nodes.or_else(|| variable("WEFT_NODE")).or(contexts::active()?.node.clone());
        let target = Target {
            node: nodes.unwrap_or_else(|| DEFAULT_NODES.to_owned()),
            ca: settings.ca_file.or_else(|| contexts::path("WEFT_CA_FILE")),
            token: settings.token.or_else(|| variable("WEFT_TOKEN")),
        };
        let key = settings.key.or_else(|| contexts::path("WEFT_KEY"));
        let mut open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
        let index = open.iter().position(|client| client.target == target && client.key == key);
        let client = match index.and_then(|index| open.remove(index)) {
            Some(client) => client,
            None => {
                Arc::new(Self { node: target.client()?, target, key, posts: Default::default() })
            }
        };
        open.push_front(Arc::clone(&client));
        open.truncate(CLIENTS_MAX);
        Ok(client)
    }
}
