//! Proposals of validators, and waits for epochs.

use weft_api::NodeClient;
use weft_core::{
    committee::Committee,
    epoch::ConfigChange,
    keys::{PublicKey, Sign as _},
    time::Time,
    tx::{GovernanceProposal, Payload},
};
use weft_node::Node;

use super::{World, account::Account, http::Api};

pub(crate) fn client(node: &Node) -> NodeClient {
    NodeClient::new(&node.api_addr().to_string()).unwrap()
}

pub(crate) fn node_key(name: &str) -> PublicKey {
    World::seed(name).key().unwrap().public_key().clone()
}

pub(crate) fn proposal(change: ConfigChange) -> Payload {
    Payload::GovernanceProposal(GovernanceProposal { deadline: Time::ZERO, changes: vec![change] })
}

impl World {
    /// A network whose committee consists of these nodes.
    pub(crate) fn of(names: &[&str]) -> Self {
        let mut world = Self::new();
        world.genesis.committee = Committee::of(names.iter().copied().map(node_key)).unwrap();
        world
    }

    /// The account of the key of node `name`.
    pub(crate) fn governor(&self, name: &str) -> Account {
        Account::with_key(&self.genesis, Self::seed(name).key().unwrap())
    }
}

impl Api {
    /// Posts a payload and returns the code of its outcome.
    pub(crate) async fn outcome(&self, issuer: &Account, payload: Payload) -> String {
        let done = self.settle(&issuer.say(payload)).await.expect(201);
        done.json["outcome"]["code"].as_str().unwrap().to_owned()
    }

    /// Posts a reading and waits for its certificate. Returns the id of the body.
    pub(crate) async fn certify(&self, issuer: &Account) -> weft_core::digest::TxId {
        let done = self.settle(&issuer.reading("hall/temp", "21.4")).await.expect(201);
        self.until_certified(done.json["commit"].as_u64().unwrap()).await;
        done.text("body").parse().unwrap()
    }

    /// Waits until the node is in `epoch`.
    pub(crate) async fn until_epoch(&self, epoch: u32) {
        let mut events = self.events("kinds=epochs", None).await;
        while events.next().await.expect("the stream is open").data["epoch"] != epoch {}
    }
}
