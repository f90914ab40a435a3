//! Query tokens: bearer secrets with which a dashboard reads private streams over HTTP.
//!
//! ```text
//! query_ | base64url of (account 32 | key id 32 | device 36 | token query | HMAC-SHA256 32)
//! ```
//!
//! Invariant: a token only names an account and narrows its rights. The ledger decides each use.

use std::fmt;

use aws_lc_rs::hmac;
use data_encoding::BASE64URL_NOPAD;
use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
    device::{AccountRef, Scope},
    digest::{BodyId, KeyId},
};

use super::{Query, Request};

const PREFIX: &str = "query_";

/// Request for a query token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenQuery {
    /// The Grant `read`; `None` for the owner, who needs none.
    pub grant: Option<BodyId>,
    /// Name or pattern of the streams. The token opens those that the account may read.
    pub streams: Scope,
    /// Whether the token also opens the other devices of the gateway that the account may read.
    pub all_devices: bool,
    /// Whether the earlier tokens of the account for this device end.
    pub replaces: bool,
}

/// A token. The debug output omits the secret, and [`Self::to_text`] returns it.
#[derive(Clone, PartialEq, Eq)]
pub struct QueryToken {
    pub(super) claims: Claims,
    tag: [u8; 32],
}

/// The tokens that share one secret, and so end together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenGroup {
    /// The account that has asked for the tokens.
    pub account: Address,
    /// The device of that request.
    pub device: AccountRef,
    /// At a site, the login that has signed the request with the owner's key. Otherwise empty.
    pub login: String,
}

/// The content of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claims {
    pub(super) account: Address,
    /// The key that signed the request.
    pub(super) key: KeyId,
    pub(super) device: AccountRef,
    pub(super) query: TokenQuery,
}

impl TokenQuery {
    /// Asks for a further token for `streams` of one device.
    pub const fn new(grant: Option<BodyId>, streams: Scope) -> Self {
        Self { grant, streams, all_devices: false, replaces: false }
    }
}

pub(super) fn sign(secret: &[u8; 32], message: &[u8]) -> [u8; 32] {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message);
    tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
}

impl Claims {
    pub(super) fn seal(self, secret: &[u8; 32]) -> QueryToken {
        QueryToken { tag: sign(secret, &self.to_bytes()), claims: self }
    }

    /// Whether the token is for all devices of an owner, which no Grant limits.
    pub(super) const fn is_wide(&self) -> bool {
        self.query.all_devices && self.query.grant.is_none()
    }

    /// The request whose view of the ledger decides about the streams of `device`.
    pub(super) fn request(&self, device: Address) -> Request {
        Request { account: self.account, device, query: Query::Token(self.query.clone()) }
    }
}

impl QueryToken {
    /// Decodes the result of [`Self::to_text`], without a check that a gateway has issued it.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_bytes(&BASE64URL_NOPAD.decode(text.strip_prefix(PREFIX)?.as_bytes()).ok()?).ok()
    }

    /// The secret text for a client.
    pub fn to_text(&self) -> String {
        format!("{PREFIX}{}", BASE64URL_NOPAD.encode(&self.to_bytes()))
    }

    pub(super) fn is_sealed_with(&self, secret: &[u8; 32]) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
        hmac::verify(&key, &self.claims.to_bytes(), &self.tag).is_ok()
    }
}

impl fmt::Debug for QueryToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryToken").field("claims", &self.claims).finish_non_exhaustive()
    }
}

impl Encode for TokenQuery {
    fn encode(&self, out: &mut Vec<u8>) {
        self.grant.unwrap_or(BodyId::ZERO).encode(out);
        out.extend([self.all_devices, self.replaces].map(u8::from));
        self.streams.encode(out);
    }
}

impl Decode for TokenQuery {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            grant: Some(BodyId::decode(reader)?).filter(|grant| !grant.is_zero()),
            all_devices: reader.flag()?,
            replaces: reader.flag()?,
            streams: Scope::decode(reader)?,
        })
    }
}

impl Encode for Claims {
    fn encode(&self, out: &mut Vec<u8>) {
        self.account.encode(out);
        self.key.encode(out);
        self.device.encode(out);
        self.query.encode(out);
    }
}

impl Encode for QueryToken {
    fn encode(&self, out: &mut Vec<u8>) {
        self.claims.encode(out);
        self.tag.encode(out);
    }
}

impl Decode for QueryToken {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let claims = Claims {
            account: Address::decode(reader)?,
            key: KeyId::decode(reader)?,
            device: AccountRef::decode(reader)?,
            query: TokenQuery::decode(reader)?,
        };
        Ok(Self { claims, tag: reader.array()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_with_any_changed_bit_or_another_secret_is_invalid() {
        let account = Address::of(KeyId([1; 32]));
        let device = AccountRef { address: Address::of(KeyId([2; 32])), generation: 1 };
        let query = TokenQuery::new(Some(BodyId([3; 32])), Scope::parse("hall/temp").unwrap());
        let token = Claims { account, key: KeyId([4; 32]), device, query }.seal(&[5; 32]);
        assert!(QueryToken::parse(&token.to_text()).unwrap().is_sealed_with(&[5; 32]));
        assert!(!token.is_sealed_with(&[6; 32]));
        for bit in 0..token.to_bytes().len() * 8 {
            let mut bytes = token.to_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(!QueryToken::from_bytes(&bytes).is_ok_and(|it| it.is_sealed_with(&[5; 32])));
        }
    }
}
