//! `weft dev --protocol`: upgrades an existing local network with the keys of its validators.

use weft_client::host::NodeClient;
use weft_core::{
    address::Address,
    digest::KeyId,
    epoch::{ConfigChange, PROTOCOL_NEWEST},
    time::Time,
};
use weft_sdk::network::fetch;

use crate::{
    failure::Failure,
    governance::{DialogArgs, GovernorArgs, GovernorSession},
    network::Network,
    output::Output,
};

/// Returns once the selected protocol, or a later one, is in force.
pub(super) async fn run(
    protocol: Option<u16>,
    network: &Network,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let config = fetch(node).await?.config;
    let runs = format!("the network in this folder runs protocol {}", config.protocol);
    let Some(protocol) = protocol else {
        if config.protocol < PROTOCOL_NEWEST {
            output.note(&format!("{runs}; `weft dev --protocol {PROTOCOL_NEWEST}` upgrades it"));
        }
        return Ok(());
    };
    if config.protocol > protocol {
        output.note(&format!("{runs}; add --reset for a new one with protocol {protocol}"));
    }
    if config.protocol >= protocol {
        return Ok(());
    }
    let accounts: Vec<_> = network.members.iter().map(|one| Address::of(KeyId(one.id.0))).collect();
    if config.decoded().approval_weight(&accounts) < config.required_weight {
        let cause = format!("cannot upgrade to protocol {protocol}: too few nodes are governors");
        return Err(Failure::usage(cause).next("use `weft network upgrade`, or add --reset"));
    }
    let governs = |(_, one): &(usize, Address)| config.decoded().approval_weight(&[*one]) > 0;
    let governors = accounts.into_iter().enumerate().filter(governs);
    let key = governors.map(|(index, _)| network.key_file(index)).collect();
    let args = GovernorArgs { key, dialog: DialogArgs::CONFIRMED };
    let session = GovernorSession::open(node.clone(), args, output).await?;
    session.propose(ConfigChange::Protocol(protocol), Some(Time::ZERO)).await.map(drop)
}
