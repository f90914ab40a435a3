//! Internal interface: the operations that only commands and sites call.
//!
//! Some are the full form of a public method, which calls them with its defaults. Others need the
//! client's turn of the key, or its queries. A released signature cannot grow, and these can change
//! in each release. Logic that needs neither belongs to its command or to the site.
//!
//! Invariant: an operation prints nothing. It returns values, and passes warnings to the notes of
//! its client.

mod agreements;
mod devices;
mod grants;
mod live;
mod market;
mod publishing;
pub(super) mod read;
mod sales;
pub mod selling;
pub(super) mod shop;
mod site;
mod wallet;

use std::sync::OnceLock;

use weft_api::{DEFAULT_NODES, NodeClient};

use crate::{
    Client, Error, Settings, advertise::saved_host, devices::registry::RegistryAccess, site::finder,
};

/// Asks a person a question. An error ends the call before anything is signed.
pub type Consent = fn(&str) -> Result<(), Error>;

/// The internal operations of a client, for one command or request.
pub struct Internal<'a> {
    client: &'a Client,
    /// Selected once, so that a check and the change after it reach the same gateway.
    registry: OnceLock<RegistryAccess>,
}

impl Client {
    /// The operations that are no released interface.
    #[doc(hidden)]
    pub const fn internal(&self) -> Internal<'_> {
        Internal { client: self, registry: OnceLock::new() }
    }

    /// Asks `consent` before a proposal, a binding statement, a top-up, a vote or a retirement.
    #[doc(hidden)]
    #[must_use]
    pub fn with_consent(self, consent: Consent) -> Self {
        Self { consent: Some(consent), ..self }
    }

    /// A client with exactly these settings, which takes nothing from variables or a context.
    /// Its node runs in this process, so it asks only once for the constants of the network.
    #[doc(hidden)]
    pub fn without_context(settings: Settings) -> Result<Self, Error> {
        let node = settings.node_client()?.with_fixed_network();
        Ok(Self::with_node(settings, node))
    }

    /// A client that only asks a gateway, and so cannot fail over the settings of a node.
    #[doc(hidden)]
    pub fn of_gateway(mut settings: Settings) -> Result<Self, Error> {
        settings.advertise = saved_host()?;
        let node = NodeClient::new(DEFAULT_NODES)?.with_site_finder(finder::absent_site);
        Ok(Self::with_node(settings, node))
    }
}
