//! Sessions with the gateway of a private device, and proofs of the bodies that the gateway posts.

use std::{path::Path, sync::Arc};

use weft_api::{FixedPeer, NodeClient, codes};
use weft_core::{address::Address, digest::BodyId, keys::Sign, message::PeerAddress, tx::Data};
use weft_keys::Key;
use weft_sealed::{
    access::{AccessClient, AccessClientError, ChunkQuery, Denial, Query, Request, SignedRequest},
    frame::Exporter,
    ledger_error::LedgerError,
};
use weft_text::{Error, ErrorKind, argument::GRANT};

use crate::{BatchProver, BuyerEndpoint, trusted};

/// Asks the holder of a key for the signature of a request that the key itself has refused.
pub type SignFallback = fn(&Request, &Exporter, &dyn Sign) -> Option<SignedRequest>;

/// A gateway, with the account that asks it and the node that proves its answers.
pub struct RemoteGateway {
    /// The account that asks.
    pub account: Address,
    key: Arc<Key>,
    sign_fallback: SignFallback,
    pub(super) endpoint: PeerAddress,
    socket: Arc<BuyerEndpoint>,
    /// Checks the bodies that this gateway names.
    pub prover: BodyProver,
}

/// Checks the bodies that a gateway names against the committee.
pub struct BodyProver {
    node: NodeClient,
    prover: BatchProver,
}

impl BodyProver {
    /// `committee` is a file that replaces the trusted committee.
    pub async fn open(node: &NodeClient, committee: Option<&Path>) -> Result<Self, Error> {
        let trust = trusted::select_or_genesis(node, committee).await?;
        Ok(Self { node: node.clone(), prover: BatchProver::new(trust) })
    }

    /// Returns whether the committee proves that `issuer` posted `expected` in `body`. False if the
    /// node has no proof, or withholds it. Fails if the body has another content.
    pub async fn prove(
        &self,
        body: BodyId,
        issuer: Address,
        expected: Data,
    ) -> Result<bool, Error> {
        let invalid = |cause: String| {
            Error::new(ErrorKind::NotProven, cause)
                .next("ask another node; if the error stays, tell the operator of the gateway")
        };
        match self.prover.proven_batch(&self.node, body).await {
            Ok(None) => Ok(false),
            Ok(Some(posted)) if posted == (issuer, expected) => Ok(true),
            Ok(Some(_)) => Err(invalid(format!("body {body} differs from the gateway's answer"))),
            Err(LedgerError::Refused { code, cause, .. }) if code == codes::NOT_PROVEN => {
                Err(invalid(cause))
            }
            Err(LedgerError::Refused { code, .. })
                if matches!(code.as_str(), codes::UNAUTHORIZED | codes::FORBIDDEN) =>
            {
                Ok(false)
            }
            Err(LedgerError::Refused { code, cause, .. }) => {
                Err(Error::new(ErrorKind::Refused, cause).with_code(&code))
            }
            Err(LedgerError::Passing { cause, .. }) => {
                Err(Error::new(ErrorKind::Unreachable, cause)
                    .next("check that the node is running, and repeat the command to resume"))
            }
            Err(LedgerError::Key(error)) => Err(error.into()),
        }
    }
}

impl RemoteGateway {
    /// Opens a socket. `committee` is a file that replaces the trusted committee.
    pub async fn open(
        node: &NodeClient,
        peer: &FixedPeer,
        account: Address,
        key: Arc<Key>,
        sign_fallback: SignFallback,
        committee: Option<&Path>,
    ) -> Result<Self, Error> {
        let prover = BodyProver::open(node, committee).await?;
        let endpoint = resolve_endpoint(peer).await?;
        let socket = BuyerEndpoint::open().await?;
        Ok(Self { account, key, sign_fallback, endpoint, socket, prover })
    }

    /// Opens a session about `device`.
    pub async fn connect(
        &self,
        device: Address,
        query: Query,
    ) -> Result<AccessClient, AccessClientError> {
        let request = Request { account: self.account, device, query };
        let key = &*self.key;
        // A site signs arbitrary bytes only for an owner.
        let sign = |request: Request, exporter: &_| {
            let signed = request.clone().sign(key, exporter);
            signed.or_else(|error| (self.sign_fallback)(&request, exporter, key).ok_or(error))
        };
        AccessClient::connect_with(&*self.socket, self.endpoint, request, sign).await
    }

    /// Opens a session for the readings of `device`, with their signatures.
    pub async fn read(
        &self,
        device: Address,
        query: &ChunkQuery,
    ) -> Result<AccessClient, AccessClientError> {
        self.connect(device, Query::Signed(query.clone())).await
    }
}

/// Adds the kind and the next step to the error of a session with a gateway.
pub fn access_error(error: AccessClientError) -> Error {
    let (kind, next) = match &error {
        AccessClientError::Unreachable(_) => (
            ErrorKind::Unreachable,
            "if the owner's site is away, retry when it is back; or check id and address of \
             the gateway: a partner's new address needs `weft up --set partners.NAME=HOST`",
        ),
        AccessClientError::Denied(Denial::NoStream) => {
            (ErrorKind::NotFound, "`weft streams` lists the streams, such as DEVICE/temp")
        }
        AccessClientError::Denied(Denial::NoChunk) => {
            (ErrorKind::NotFound, "begin at a lower chunk")
        }
        AccessClientError::Denied(Denial::NoDevice) => {
            (ErrorKind::NotFound, "check the device with `weft device show`")
        }
        AccessClientError::Denied(Denial::NotOwner) => {
            return Error::new(ErrorKind::Refused, error)
                .next(format!("use the key of the owner; other accounts need {GRANT}"));
        }
        AccessClientError::Denied(Denial::BadSignature) => {
            (ErrorKind::Refused, "select the current key of the account")
        }
        // A gateway states no version, and an outdated one cannot decode the request.
        AccessClientError::Denied(Denial::Malformed) => {
            (ErrorKind::Refused, "ask the operator to upgrade the gateway or its site")
        }
        AccessClientError::Denied(denial) if denial.is_transient() => {
            (ErrorKind::Refused, "retry later, or tell the operator of the gateway")
        }
        AccessClientError::Denied(_) => {
            (ErrorKind::Refused, "see `weft grant list`, or ask the owner")
        }
        AccessClientError::Key(error) => return error.clone().into(),
        _ => (ErrorKind::NotProven, "tell the operator of the gateway"),
    };
    Error::new(kind, error).next(next)
}

/// Looks up the address of an endpoint.
pub async fn resolve_endpoint(peer: &FixedPeer) -> Result<PeerAddress, Error> {
    let found = BuyerEndpoint::resolve(&format!("{}:{}", peer.host, peer.port)).await;
    let address = found.ok_or_else(|| {
        Error::new(ErrorKind::Unreachable, format!("found no IP address of {}", peer.host))
            .next("check the host of the gateway")
    })?;
    Ok(PeerAddress { id: peer.id, address })
}
