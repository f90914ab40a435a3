//! Sites: the names and addresses that a site has for the nodes of its network.
//!
//! Invariant: a node gets a name only by its whole id.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_client::host::{FixedPeer, NodeClient};
use weft_core::{codec::Decode as _, digest::NodeId, keys::PublicKey};
use weft_text::ids::short;

use crate::{Error, Settings, site::SiteClient};

/// An entry of `GET /nodes`: the node of a member, or of the site itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SiteNode {
    pub name: String,
    pub node: FixedPeer,
    /// The encoded public key of the node, in hexadecimal.
    pub node_key: String,
}

/// The sites of a network. The default, as at a separate node, knows none.
#[derive(Clone, Debug, Default)]
pub struct Sites(pub Vec<SiteNode>);

impl Sites {
    /// The site of the context, if `node` is a part of it.
    pub fn client(node: &NodeClient) -> Option<SiteClient> {
        SiteClient::of(&Settings::default().with_nodes(node.url()))
    }

    /// Asks the site of `node`. A site of 0.3.0 lacks the route, and its nodes keep their ids.
    pub async fn load(node: &NodeClient) -> Self {
        let Some(site) = Self::client(node) else { return Self::default() };
        Self(site.get(&["nodes"]).await.unwrap_or_default())
    }

    pub fn find(&self, node: &NodeId) -> Option<&SiteNode> {
        self.0.iter().find(|site| site.node.id == *node)
    }

    /// The key of the node of the site `name`.
    pub fn key_of(&self, name: &str) -> Result<Option<PublicKey>, Error> {
        let Some(site) = self.0.iter().find(|site| site.name == name) else { return Ok(None) };
        let key = HEXLOWER.decode(site.node_key.as_bytes()).map_err(Error::failed)?;
        PublicKey::from_bytes(&key).map(Some).map_err(Error::failed)
    }

    /// The name of the site of `node`, or else the first digits of the id.
    pub fn name(&self, node: &NodeId) -> String {
        self.find(node).map_or_else(|| short(node), |site| site.name.clone())
    }

    /// Replaces the whole ids of known nodes by their names.
    pub fn with_names(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for site in &self.0 {
            text = text.replace(&site.node.id.to_string(), &site.name);
        }
        text
    }
}
