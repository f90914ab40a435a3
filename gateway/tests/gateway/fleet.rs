//! Test environment of protocol 4: one node, and an owner with claimed devices.

use std::{fs, sync::Arc};

use weft_api::{Attach, FinalOutcome, NewReading, NodeClient, Poster};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Encode as _,
    digest::BodyId,
    epoch::ConfigChange,
    keys::{HostKey, Scheme, Sign},
    time::Time,
    tx::{ContentType, DeviceClaim, DeviceOperation, DeviceUpdate, GovernanceProposal, Payload},
    units::{Amount, Sequence},
};
use weft_device::Builder;
use weft_node::{Clock, Node, config::Readers};
use weft_testing::WAIT;

use crate::support::{DEADLINE, TestNetwork, seed};

pub(crate) const OWNER: u8 = 1;

pub(crate) struct Fleet {
    pub(crate) network: TestNetwork,
    pub(crate) node: Node,
    pub(crate) api: NodeClient,
    pub(crate) owner: Poster,
}

/// Returns the key of the account with this number.
pub(crate) fn key(number: u8) -> HostKey {
    HostKey::from_seed(Scheme::MlDsa44, &[number; 32]).unwrap()
}

pub(crate) fn address(number: u8) -> Address {
    Address::of(key(number).public_key().id())
}

pub(crate) fn address_text(number: u8) -> String {
    address(number).text(NetworkKind::Test)
}

/// Writes `claimed.toml` with these names and account numbers.
pub(crate) fn write_claims(network: &TestNetwork, names: &[(&str, u8)]) {
    let entry = |(name, number): &(&str, u8)| {
        format!("[devices.{name}]\naddress = '{}'\ngeneration = 1\n", address_text(*number))
    };
    fs::write(network.path("claimed.toml"), names.iter().map(entry).collect::<String>()).unwrap();
}

impl Fleet {
    /// Starts the network, and claims the accounts with the numbers `devices`.
    pub(crate) async fn start(readers: Readers, devices: &[u8]) -> Self {
        Self::start_with(4, readers, devices).await
    }

    /// As [`Self::start`], with a node that supports upgrades up to `protocol_max`.
    pub(crate) async fn start_with(protocol_max: u16, readers: Readers, devices: &[u8]) -> Self {
        let mut network = TestNetwork::new();
        network.genesis.accounts = vec![(address(OWNER), Amount(1_000_000))];
        let (node, api) = network
            .node_with(Clock::start(), |config| {
                (config.machine.protocol_max, config.api.readers) = (protocol_max, readers);
            })
            .await;
        let open = async |key: HostKey| {
            Poster::open(api.clone(), Arc::new(key), Attach::Here).await.unwrap()
        };
        let governor = open(seed().key().unwrap()).await;
        governor.post(NewReading::text("start", "1")).await.unwrap();
        upgrade(&api, 4).await;
        let (owner, genesis) = (open(key(OWNER)).await, network.genesis.id());
        for number in devices {
            let (next, device) = (owner.next_sequence().await, address(*number));
            let claim = DeviceClaim::new(&genesis, &owner.issuer(), next, device, &key(*number));
            apply(&owner, Payload::DeviceClaim(Box::new(claim.unwrap()))).await;
        }
        Self { network, node, api, owner }
    }

    pub(crate) async fn update(&self, number: u8, operation: DeviceOperation) {
        let update = DeviceUpdate { device: address(number), grant: None, operation };
        apply(&self.owner, Payload::DeviceUpdate(Box::new(update))).await;
    }

    /// Returns a body of a device whose reading is its sequence.
    pub(crate) fn reading(&self, number: u8, sequence: u64) -> Vec<u8> {
        let builder = Builder::new(self.network.genesis.network(), address(number));
        let text = sequence.to_string();
        let draft = builder.reading(Sequence(sequence), "hall/t", ContentType::TEXT, text);
        draft.unwrap().seal(&key(number)).unwrap().to_bytes()
    }
}

/// Lets the governor switch to `protocol`, and waits until bodies can use it.
pub(crate) async fn upgrade(api: &NodeClient, protocol: u16) {
    WAIT.until_async(async || api.network().await.unwrap().accepts_proposals).await;
    let epoch = async || api.tips().await.unwrap().anchor.round.epoch();
    let before = epoch().await;
    let governor = Poster::open(api.clone(), Arc::new(seed().key().unwrap()), Attach::Here).await;
    let changes = vec![ConfigChange::Protocol(protocol)];
    let upgrade = GovernanceProposal { deadline: Time::ZERO, changes };
    apply(&governor.unwrap(), Payload::GovernanceProposal(upgrade)).await;
    WAIT.until_async(async || epoch().await > before).await;
}

/// Posts a payload that must take effect, and returns its body.
pub(crate) async fn apply(poster: &Poster, payload: Payload) -> BodyId {
    let posted = poster.post_draft(|builder, next| builder.payload(next, payload.clone())).await;
    let body = posted.unwrap().body;
    let outcome = poster.finish(body, DEADLINE).await.unwrap();
    let FinalOutcome::Outcome(status) = outcome else { panic!("expired") };
    assert_eq!(status.outcome.unwrap().code, "applied");
    body
}
