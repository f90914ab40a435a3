//! Devices and Grants of protocol 4: responses of the node API, and the request for a grant token.
//!
//! An owner posts device and grant payloads like any other payload:
//!
//! ```no_run
//! use weft_api::{NodeClient, Poster};
//! use weft_core::{device::DisableReason, tx::{DeviceOperation, DeviceUpdate, Payload}};
//!
//! # async fn example(node: NodeClient, owner: Poster) -> Result<(), Box<dyn std::error::Error>> {
//! let device = node.device("tweft1...").await?.id;
//! let operation = DeviceOperation::Disable(DisableReason::Stolen);
//! let update = Payload::DeviceUpdate(Box::new(DeviceUpdate { device, grant: None, operation }));
//! owner.post_draft(|builder, next| builder.payload(next, update.clone())).await?;
//! # Ok(())
//! # }
//! ```

use serde::{Deserialize, Serialize};
use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    device::{Grant, Scope},
    digest::{BodyId, NodeId, TxId},
    keys::{KeyError, PublicKey, Sign, Signature},
    time::Time,
    tx::KeyRotate,
};

use super::{
    payloads::DevicePayload,
    text::{self, encoded::Encoded},
};

/// A Grant or request, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct GrantInfo {
    /// Whether a change of an owner, or the end of the parent, has voided the Grant for good.
    pub void: bool,
    bytes: Encoded<Grant>,
}

/// An applied change of a device or of Grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceEvent {
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit. Effects of agreements follow the last transaction.
    pub leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub time: u64,
    /// Transaction id; zero for the effect of a timer.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub id: TxId,
    /// Body id; zero for the effect of a timer.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub body: BodyId,
    /// Address of the issuer; for the effect of an agreement, of its first party.
    pub issuer: String,
    /// The change.
    pub content: DeviceChange,
}

/// The change in a device event.
// The kind is text, so that a gateway also heeds the kinds of a newer node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceChange {
    /// `device_claim`, `device_update`, `device_purchase`, `grant_request`, `grant_issuance`,
    /// `grant_update`, or `agreement_effect` for a transfer or Grant by an agreement.
    pub kind: String,
    /// The changed device and Grants.
    #[serde(flatten)]
    pub payload: DevicePayload,
}

/// Reader token for a Grant.
// No `Debug`, because the token is a secret.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = IssuedToken))]
#[non_exhaustive]
pub struct GrantToken {
    /// The token, for the header `Authorization`. Valid only at the node that issued it.
    pub token: String,
    /// Streams of the device that the token opens. A final `*` matches any suffix.
    pub scope: String,
    /// Expiry of the Grant, in ms since the Unix epoch; null until its revocation.
    pub until: Option<u64>,
}

impl GrantToken {
    /// Describes a token that a node has sealed.
    #[doc(hidden)]
    pub fn new(token: String, scope: &Scope, until: Option<Time>) -> Self {
        Self { token, scope: scope.to_string(), until: until.map(Time::as_millis) }
    }
}

/// A signed request for a [`GrantToken`], valid at one node for 60 s of ledger time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TokenRequest {
    /// The account that reads.
    pub account: Address,
    /// The Grant `read`.
    pub grant: BodyId,
    /// The device whose readings the token opens.
    pub device: Address,
    /// The ledger time.
    pub time: Time,
    /// The current key of the account.
    pub key: PublicKey,
    /// The signature of the key over [`Self::message`].
    pub signature: Signature,
}

impl GrantInfo {
    /// The Grant.
    pub const fn decoded(&self) -> &Grant {
        &self.bytes.0
    }
}

impl TokenRequest {
    /// Signs a request to `node`, whose ledger time is `time`.
    pub fn sign(
        (node, time): (&NodeId, Time),
        (account, key): (Address, &dyn Sign),
        grant: BodyId,
        device: Address,
    ) -> Result<Self, KeyError> {
        let signature = key.sign(&message(node, &fields(&account, &grant, &device, time)))?;
        Ok(Self { account, grant, device, time, key: key.public_key().clone(), signature })
    }

    /// The signed bytes: `weft.rdr`, node id, account, Grant, device and time. No other message of
    /// the protocol has their length and their first bytes.
    pub fn message(&self, node: &NodeId) -> Vec<u8> {
        message(node, &fields(&self.account, &self.grant, &self.device, self.time))
    }
}

fn message(node: &NodeId, fields: &[u8]) -> Vec<u8> {
    [b"weft.rdr".as_slice(), node.as_bytes(), fields].concat()
}

fn fields(account: &Address, grant: &BodyId, device: &Address, time: Time) -> Vec<u8> {
    [account.to_bytes(), grant.to_bytes(), device.to_bytes(), time.to_bytes()].concat()
}

impl Encode for TokenRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(fields(&self.account, &self.grant, &self.device, self.time));
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for TokenRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let account = Address::decode(reader)?;
        let grant = BodyId::decode(reader)?;
        let device = Address::decode(reader)?;
        let time = Time::decode(reader)?;
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(reader)?;
        Ok(Self { account, grant, device, time, key, signature })
    }
}
