//! Arguments of commands that ask the gateway of a private device.

use std::path::{Path, PathBuf};

use weft_client::host::FixedPeer;
use weft_sdk::{
    account::open_unlocked,
    devices::Ledger,
    private::gateway::{RemoteGateway, local_endpoint},
};

use crate::{devices::SignerArgs, failure::Failure};

/// Arguments that select a gateway, an account, a node and the trusted committee.
#[derive(Debug, clap::Args)]
pub(crate) struct GatewayArgs {
    /// Endpoint of the gateway, as `weft device new --private` prints it [default: that of
    /// private.toml beside the registry]
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Genesis or committee file; that committee or a successor must certify the proofs [default:
    /// that of `weft committee trust`, or else the genesis that the node reports]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) signer: SignerArgs,
}

impl GatewayArgs {
    pub(crate) async fn open(
        &self,
        registry: &Path,
        ledger: &Ledger,
    ) -> Result<RemoteGateway, Failure> {
        let peer = self.gateway.clone().map_or_else(|| local_endpoint(registry), Ok)?;
        let (reader, key) = open_unlocked(self.signer.key.as_deref(), ledger.notes)?;
        Ok(RemoteGateway::open(&ledger.node, &peer, reader, key, self.committee.as_deref()).await?)
    }
}
