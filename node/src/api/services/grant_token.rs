//! Grant tokens: reader tokens that an account obtains for a Grant `read`, by a signed request.
//!
//! ```text
//! grant: | hex of (account 32 | grant 32 | device 32 | key id 32 | HMAC-SHA256 32)
//! ```
//!
//! The node stores nothing. Invariant: each use of a token repeats the access check on the ledger,
//! so a revocation, a sale, a disabled device or a new key of the reader ends the token at once.
//!
//! A token opens the readings of one device, and none from before its current owner. Any account
//! can own a device and grant itself `*`, so a token for the stream names alone would open all.
//! The signer of such a reading is the device, or a gateway that has confirmed its name.

use std::sync::Arc;

use aws_lc_rs::{hkdf, hmac};
use axum::http::StatusCode;
use data_encoding::HEXLOWER;
use weft_api::codes;
use weft_core::{
    address::Address,
    codec::{self, Decode, DecodeError, Encode as _},
    device::{AccessError, Scope},
    digest::{BodyId, KeyId},
    machine::Archive,
    time::{Span, Time},
};
use weft_keys::Seed;
use weft_views::{ReadScope, check_read};

use super::resolution::{GrantedSensor, NameRequest};
use crate::{api::http::problem::Problem, pipeline::indexer::NameIndex};

/// Start of each grant token. No name of another token contains a colon.
pub(crate) const PREFIX: &str = "grant:";

/// Maximum distance of the ledger time from the time of a request, and from the clock. A node that
/// is further behind can miss a revocation.
pub(crate) const AGE_MAX: Span = Span::from_secs(60);

/// Authenticates the grant tokens of one node.
#[derive(Clone)]
pub(crate) struct TokenKey(hmac::Key);

/// The content of a token.
#[derive(Clone, Copy)]
pub(crate) struct Claims {
    pub(crate) account: Address,
    pub(crate) grant: BodyId,
    pub(crate) device: Address,
    /// The key that signed the request.
    pub(crate) key: KeyId,
}

/// The readings that a grant token opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GrantAccess {
    pub(crate) grant: BodyId,
    sensor: Arc<GrantedSensor>,
    /// The later of two times: the current owner got the device, and the Grant opens readings.
    pub(crate) since: Time,
    pub(crate) scope: Scope,
    pub(crate) until: Option<Time>,
}

impl GrantAccess {
    /// The request for the device of the token. Refuses a request for any other sensor.
    pub(crate) fn restrict(&self, request: &NameRequest) -> Result<NameRequest, Problem> {
        request.within(&self.sensor).ok_or_else(|| self.refusal())
    }

    /// The error for a request that the token does not open.
    pub(crate) fn refusal(&self) -> Problem {
        let detail = format!(
            "this grant token opens only queries by time for the streams {} of its device; use \
             `weft streams`, `weft read` or `weft export`, without another owner or --issuer",
            self.scope
        );
        Problem::new(StatusCode::FORBIDDEN, codes::FORBIDDEN, detail)
    }
}

impl TokenKey {
    /// Derives the key from the seed of the node, so that tokens survive a restart. Another `salt`
    /// ends all of them.
    pub(crate) fn derive(seed: &Seed, salt: &[u8]) -> Self {
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, b"weft grant token").extract(&seed.bytes);
        let info = [salt];
        Self(secret.expand(&info, hmac::HMAC_SHA256).expect("one block is within the limit").into())
    }

    pub(crate) fn seal(&self, Claims { account, grant, device, key }: Claims) -> String {
        let mut bytes =
            [account.to_bytes(), grant.to_bytes(), device.to_bytes(), key.to_bytes()].concat();
        bytes.extend_from_slice(hmac::sign(&self.0, &bytes).as_ref());
        format!("{PREFIX}{}", HEXLOWER.encode(&bytes))
    }

    pub(crate) fn open(&self, token: &str) -> Option<Claims> {
        let bytes = HEXLOWER.decode(token.strip_prefix(PREFIX)?.as_bytes()).ok()?;
        let (claims, tag) = bytes.split_last_chunk::<32>()?;
        hmac::verify(&self.0, claims, tag).ok()?;
        Claims::from_bytes(claims).ok()
    }
}

impl Decode for Claims {
    fn decode(reader: &mut codec::Reader<'_>) -> Result<Self, DecodeError> {
        let account = Address::decode(reader)?;
        let grant = BodyId::decode(reader)?;
        Ok(Self { account, grant, device: Address::decode(reader)?, key: KeyId::decode(reader)? })
    }
}

impl Claims {
    /// Checks the claims against the ledger. The error is the cause of the refusal.
    pub(crate) fn check(
        &self,
        archive: Archive<'_>,
        names: &Arc<NameIndex>,
        now: Time,
    ) -> Result<GrantAccess, String> {
        let account = archive.account(&self.account).unwrap_or_default();
        if account.key_in_force(&self.account) != self.key {
            return Err("the key is not the current key of the account".to_owned());
        }
        let device = archive.device(&self.device).ok_or("the device is not claimed, or retired")?;
        let chain = archive.grant_chain(&self.grant);
        let last = chain.last().ok_or_else(|| AccessError::Void.to_string())?;
        // A scope matches its own text, and the scope of a parent includes that of its child.
        let scope = ReadScope::of(&last.grant.rights.scope).streams;
        let since = check_read(&device, &chain, &self.account, scope.as_str(), now)
            .map_err(|error| error.to_string())?;
        let until = chain.iter().filter_map(|link| link.grant.expiry).min();
        let since = since.max(device.since);
        let sensor = Arc::new(GrantedSensor::of(&device, archive, names));
        Ok(GrantAccess { grant: self.grant, sensor, since, scope, until })
    }
}
