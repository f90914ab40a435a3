//! `weft dev --protocol`: upgrades the local network with the keys of its validators.

use weft_client::host::NodeClient;
use weft_core::{address::Address, digest::KeyId, epoch::ConfigChange};

use crate::{
    failure::Failure,
    governance::{DialogArgs, GovernorArgs, GovernorSession, progress::fetch},
    network::Network,
    output::Output,
};

/// Returns once the selected protocol is in force.
pub(super) async fn run(
    protocol: Option<u16>,
    network: &Network,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let Some(protocol) = protocol else { return Ok(()) };
    let config = fetch(node).await?.config;
    if config.protocol > protocol {
        let cause = format!("cannot lower the protocol from {} to {protocol}", config.protocol);
        return Err(Failure::usage(cause).next("omit --protocol, or start again with --reset"));
    }
    if config.protocol == protocol {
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
    session.propose(ConfigChange::Protocol(protocol), None).await.map(drop)
}
