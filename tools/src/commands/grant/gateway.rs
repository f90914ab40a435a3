//! Sessions with the gateway of a private device, and proofs of the bodies that the gateway posts.

use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_client::host::{
    NodeClient, codes,
    market::{BatchProver, BuyerEndpoint, MarketError},
};
use weft_core::{address::Address, digest::BodyId, epoch::Trust, message::PeerAddress, tx::Data};
use weft_gateway::PrivateDevices;
use weft_keys::Key;
use weft_market::{
    access::{AccessClient, AccessClientError, Denial, Query, Request},
    drive::LedgerError,
};
use weft_node::config::FixedPeer;

use crate::{
    account::open_unlocked,
    args::resolve_endpoint,
    devices::{Ledger, SignerArgs},
    failure::{Exit, Failure},
    files::committee_file,
};

/// Arguments that select a gateway, an account, a node and the trusted committee.
#[derive(Debug, clap::Args)]
pub(super) struct GatewayArgs {
    /// Endpoint of the gateway, as `weft device new --private` prints it [default: that of
    /// private.toml beside the registry]
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Genesis or committee file; that committee or a successor must certify the proofs [default:
    /// the genesis that the node reports]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    pub(super) signer: SignerArgs,
}

/// A gateway, with the account that asks it and the node that proves its answers.
pub(super) struct RemoteGateway {
    pub(super) account: Address,
    key: Arc<Key>,
    endpoint: PeerAddress,
    socket: Arc<BuyerEndpoint>,
    node: NodeClient,
    prover: BatchProver,
}

impl GatewayArgs {
    pub(super) async fn open(
        &self,
        registry: &Path,
        ledger: &Ledger,
    ) -> Result<RemoteGateway, Failure> {
        let endpoint = match &self.gateway {
            Some(peer) => resolve_endpoint(peer).await?,
            None => local_endpoint(registry)?,
        };
        let trust = match &self.committee {
            Some(file) => committee_file::load(file)?,
            None => Trust::from(&ledger.node.genesis().await?),
        };
        let (account, key) = open_unlocked(self.signer.key.as_deref(), ledger.output)?;
        let socket = BuyerEndpoint::open().await?;
        let (node, prover) = (ledger.node.clone(), BatchProver::new(trust));
        Ok(RemoteGateway { account, key, endpoint, socket, node, prover })
    }
}

impl RemoteGateway {
    /// Opens a session about `device`.
    pub(super) async fn connect(
        &self,
        device: Address,
        query: Query,
    ) -> Result<AccessClient, AccessClientError> {
        let request = Request { account: self.account, device, query };
        AccessClient::connect(&*self.socket, self.endpoint, request, &*self.key).await
    }

    /// Returns whether the committee proves that `issuer` posted `expected` in `body`. False if the
    /// node has no proof, or withholds it. Fails if the body has another content.
    pub(super) async fn prove(
        &self,
        body: BodyId,
        issuer: Address,
        expected: Data,
    ) -> Result<bool, Failure> {
        let invalid = |cause: String| {
            Failure::new(Exit::NotProven, cause)
                .next("ask another node; if the error stays, tell the operator of the gateway")
        };
        match self.prover.proven_batch(&self.node, body).await {
            Ok(None) => Ok(false),
            Ok(Some(posted)) if posted == (issuer, expected) => Ok(true),
            Ok(Some(_)) => Err(invalid(format!("body {body} differs from the gateway's answer"))),
            Err(LedgerError::Refused { code, cause }) if code == codes::NOT_PROVEN => {
                Err(invalid(cause))
            }
            Err(LedgerError::Refused { code, .. })
                if matches!(code.as_str(), codes::UNAUTHORIZED | codes::FORBIDDEN) =>
            {
                Ok(false)
            }
            Err(error) => Err(MarketError::from(error).into()),
        }
    }
}

fn local_endpoint(registry: &Path) -> Result<PeerAddress, Failure> {
    let private = PrivateDevices::load(registry)?.ok_or_else(|| {
        let path = PrivateDevices::path(registry);
        Failure::usage(format!("no gateway is selected, and {} does not exist", path.display()))
            .next("pass --gateway ID@HOST:PORT; `weft device new --private` printed the value")
    })?;
    let mut endpoint = private.endpoint()?;
    if endpoint.address.ip().is_unspecified() {
        endpoint.address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Ok(endpoint)
}

impl From<AccessClientError> for Failure {
    fn from(error: AccessClientError) -> Self {
        let (exit, next) = match &error {
            AccessClientError::Unreachable(_) => {
                (Exit::Unreachable, "check that the gateway runs, and id and address in --gateway")
            }
            AccessClientError::Denied(Denial::NoStream) => {
                (Exit::NotFound, "`weft streams` lists the streams, such as DEVICE/temp")
            }
            AccessClientError::Denied(Denial::NoChunk) => (Exit::NotFound, "select a lower --from"),
            AccessClientError::Denied(Denial::NoDevice) => {
                (Exit::NotFound, "check the device with `weft device show`")
            }
            AccessClientError::Denied(Denial::NotOwner) => {
                (Exit::Refused, "use the key of the owner; other accounts read with --grant ID")
            }
            AccessClientError::Denied(Denial::BadSignature) => {
                (Exit::Refused, "select the current key with --key")
            }
            AccessClientError::Denied(denial) if denial.is_transient() => {
                (Exit::Refused, "retry later, or tell the operator of the gateway")
            }
            AccessClientError::Denied(_) => {
                (Exit::Refused, "see `weft grant list`, or ask the owner")
            }
            AccessClientError::Key(_) => (Exit::Failed, "check the key"),
            _ => (Exit::NotProven, "tell the operator of the gateway"),
        };
        Self::new(exit, error).next(next)
    }
}
