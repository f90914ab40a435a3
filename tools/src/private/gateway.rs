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
use weft_sdk::{account::open_unlocked, devices::Ledger, files::committee_file};

use crate::{
    args::resolve_endpoint,
    devices::SignerArgs,
    failure::{Exit, Failure},
};

/// Arguments that select a gateway, an account, a node and the trusted committee.
#[derive(Debug, clap::Args)]
pub(crate) struct GatewayArgs {
    /// Endpoint of the gateway, as `weft device new --private` prints it [default: that of
    /// private.toml beside the registry]
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Genesis or committee file; that committee or a successor must certify the proofs [default:
    /// the genesis that the node reports]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) signer: SignerArgs,
}

/// A gateway, with the account that asks it and the node that proves its answers.
pub(crate) struct RemoteGateway {
    pub(crate) account: Address,
    key: Arc<Key>,
    endpoint: PeerAddress,
    socket: Arc<BuyerEndpoint>,
    node: NodeClient,
    prover: BatchProver,
}

impl GatewayArgs {
    pub(crate) async fn open(
        &self,
        registry: &Path,
        ledger: &Ledger,
    ) -> Result<RemoteGateway, Failure> {
        let peer = self.gateway.clone().map_or_else(|| local_endpoint(registry), Ok)?;
        let trust = self.committee.as_deref().map(committee_file::load).transpose()?;
        let reader = open_unlocked(self.signer.key.as_deref(), ledger.notes)?;
        RemoteGateway::open(&ledger.node, &peer, reader, trust).await
    }
}

impl RemoteGateway {
    /// Opens a socket. The default of `trust` is the genesis that the node reports.
    pub(crate) async fn open(
        node: &NodeClient,
        peer: &FixedPeer,
        (account, key): (Address, Arc<Key>),
        trust: Option<Trust>,
    ) -> Result<Self, Failure> {
        let trust = match trust {
            Some(trust) => trust,
            None => Trust::from(&node.genesis().await?),
        };
        let (endpoint, socket) = (resolve_endpoint(peer).await?, BuyerEndpoint::open().await?);
        Ok(Self {
            account,
            key,
            endpoint,
            socket,
            node: node.clone(),
            prover: BatchProver::new(trust),
        })
    }

    /// Opens a session about `device`.
    pub(crate) async fn connect(
        &self,
        device: Address,
        query: Query,
    ) -> Result<AccessClient, AccessClientError> {
        let request = Request { account: self.account, device, query };
        AccessClient::connect(&*self.socket, self.endpoint, request, &*self.key).await
    }

    /// Returns whether the committee proves that `issuer` posted `expected` in `body`. False if the
    /// node has no proof, or withholds it. Fails if the body has another content.
    pub(crate) async fn prove(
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

/// The endpoint of the gateway that reads `registry`, for a reader on this machine.
pub(crate) fn local_endpoint(registry: &Path) -> Result<FixedPeer, Failure> {
    let private = PrivateDevices::load(registry)?.ok_or_else(|| {
        let path = PrivateDevices::path(registry);
        Failure::usage(format!("no gateway is selected, and {} does not exist", path.display()))
            .next("pass --gateway ID@HOST:PORT; `weft device new --private` printed the value")
    })?;
    let mut endpoint = private.endpoint()?;
    if endpoint.address.ip().is_unspecified() {
        endpoint.address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{}@{}", endpoint.id, endpoint.address).parse().map_err(Failure::usage)
}

impl From<AccessClientError> for Failure {
    fn from(error: AccessClientError) -> Self {
        let (exit, next) = match &error {
            AccessClientError::Unreachable(_) => (
                Exit::Unreachable,
                "check that the gateway runs, and id and address of its endpoint",
            ),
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
