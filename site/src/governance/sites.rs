//! Sites: the names and addresses that a site has for the nodes of its network.
//!
//! Invariants: a node gets a name only by its whole id. Only the signed card of a site shows that a
//! new key is its own, because the thief of a node key can propose a replacement too.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use weft_api::{FixedPeer, NodeClient};
use weft_core::{codec::Decode as _, committee::Committee, digest::NodeId, keys::PublicKey};
use weft_sdk::{Error, Settings, site::finder};
use weft_site_api::SiteClient;
use weft_text::ids::short;

/// An entry of `GET /nodes`: the node of a member, or of the site itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct SiteNode {
    pub name: String,
    /// As `ID@HOST:PORT`.
    #[cfg_attr(test, schema(value_type = String))]
    pub node: FixedPeer,
    /// The encoded public key of the node, in hexadecimal.
    pub node_key: String,
    /// During a renewal: the id of the new node key, as the site's card announces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_node: Option<String>,
}

/// The sites of a network. The default, as at a separate node, knows none.
#[derive(Clone, Debug, Default)]
pub struct Sites(pub Vec<SiteNode>);

impl Sites {
    /// The site of the context, if `node` is a part of it.
    pub fn client(node: &NodeClient) -> Option<SiteClient> {
        finder::selected_site(&Settings::default().with_nodes(node.url()))
    }

    /// Asks the site of `node`. Without an answer, the nodes keep their ids.
    pub async fn load(node: &NodeClient) -> Self {
        let Some(site) = Self::client(node) else { return Self::default() };
        Self(site.get(&["nodes"]).await.unwrap_or_default())
    }

    pub fn find(&self, node: &NodeId) -> Option<&SiteNode> {
        self.0.iter().find(|site| site.node.id == *node)
    }

    /// Whether `committee` has the new key that the site of `node` announces.
    pub fn is_renewed_in(&self, node: &NodeId, committee: &Committee) -> bool {
        committee.nodes().iter().any(|next| self.announces(node, next))
    }

    /// The committee `new` with the keys that run today: a site that renews its node key keeps its
    /// key of `old`, and with that key its name and its connections.
    pub(super) fn before_renewals(&self, old: &Committee, new: &Committee) -> Committee {
        let mut validators = new.validators().to_vec();
        // A replacement keeps the place of the validator.
        for (validator, before) in validators.iter_mut().zip(old.validators()) {
            let node = NodeId::from(before.key.id());
            let next = NodeId::from(validator.key.id());
            if self.announces(&node, &next) && old.author_of(&next).is_none() {
                validator.key.clone_from(&before.key);
            }
        }
        Committee::new(validators).unwrap_or_else(|_| new.clone())
    }

    /// The node of another site is nobody's new key.
    fn announces(&self, node: &NodeId, next: &NodeId) -> bool {
        let announced = self.find(node).and_then(|site| site.next_node.as_deref());
        announced == Some(next.to_string().as_str()) && self.find(next).is_none()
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
