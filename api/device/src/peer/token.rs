//! Delegation token: a derived Grant that its giver signs and the ledger does not store.
//!
//! ```text
//! Grant | key of the giver | signature over H("weft.tok", genesis id 32 | Grant)
//! ```
//!
//! The Grant has no id and no bond, a stored parent, and an expiry within 31 days of its creation.
//!
//! Invariant: a token allows no more than its parent, and ends with the parent, with a change of
//! the giver's key, and when the giver is disabled or sold.

use alloc::vec::Vec;

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader},
    device::{Grant, GrantState, Rights},
    digest::{BodyId, DIGEST_BYTES, GenesisId, Hasher},
    keys::{KeyError, PublicKey, Sign, Signature, Verify},
    time::{Span, Time},
    units::Amount,
};

const DAY_SECS: u64 = 24 * 3_600;

/// A signed Grant off the ledger. Not secret: only its receiver can use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    grant: Grant,
    key: PublicKey,
    signature: Signature,
}

/// Reason why a token cannot be created. Always caused by the caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The parent is a request, has ended, or does not allow delegation.
    #[error(
        "the grant is not in force or does not allow delegation; ask its giver for one that does"
    )]
    NotDelegable,
    /// The rights exceed those of the parent.
    #[error("the token allows more than its grant; narrow the actions, the scope or the device")]
    ExceedsParent,
    /// The lifetime is zero or above the limit.
    #[error("a token lasts more than 0 seconds and at most 31 days")]
    Lifetime,
    /// No Grant can have these rights.
    #[error("invalid rights: {0}")]
    Rights(#[from] DecodeError),
    /// The key did not sign.
    #[error(transparent)]
    Key(#[from] KeyError),
}

impl DelegationToken {
    /// The maximum lifetime. A single token cannot be revoked.
    pub const LIFETIME_MAX: Span = Span::from_secs(31 * DAY_SECS);

    /// Derives `rights` from `parent`, from `now` for `lifetime` or until the parent expires. `key`
    /// is the active key of the parent's receiver. The field `rights.parent` is set here.
    pub fn issue(
        genesis: GenesisId,
        parent: &Grant,
        rights: Rights,
        (now, lifetime): (Time, Span),
        key: &dyn Sign,
    ) -> Result<Self, TokenError> {
        let is_in_force = parent.state != GrantState::Requested && !parent.is_over(now);
        let giver = parent.rights.receiver.account();
        let giver = giver.filter(|_| is_in_force && parent.rights.may_delegate);
        let giver = giver.ok_or(TokenError::NotDelegable)?.address;
        if !parent.rights.includes(&rights) {
            return Err(TokenError::ExceedsParent);
        }
        if lifetime.as_millis() == 0 || lifetime > Self::LIFETIME_MAX {
            return Err(TokenError::Lifetime);
        }
        // Decoding applies the rules of the ledger for the shape of rights.
        let rights = Rights::from_bytes(&Rights { parent: Some(parent.id), ..rights }.to_bytes())?;
        let expiry = parent.expiry.into_iter().chain([now + lifetime]).min();
        let id = BodyId::ZERO;
        let state = GrantState::Given;
        let bond = Amount::ZERO;
        let grant = Grant { id, giver, rights, state, bond, created: now, expiry };
        let signature = key.sign(&message(genesis, &grant))?;
        Ok(Self { grant, key: key.public_key().clone(), signature })
    }

    /// The content. Not verified.
    pub const fn grant(&self) -> &Grant {
        &self.grant
    }

    /// The key that signed. Not verified.
    pub const fn key(&self) -> &PublicKey {
        &self.key
    }

    /// Whether [`Self::key`] signed the token for this network.
    pub fn is_signed(&self, genesis: GenesisId, verify: &dyn Verify) -> bool {
        verify.verify(&self.key, &message(genesis, &self.grant), &self.signature).is_ok()
    }
}

fn message(genesis: GenesisId, grant: &Grant) -> [u8; DIGEST_BYTES] {
    Hasher::personal(b"weft.tok").chain(&genesis.0).chain(&grant.to_bytes()).finish()
}

impl Encode for DelegationToken {
    fn encode(&self, out: &mut Vec<u8>) {
        self.grant.encode(out);
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
    }
}

impl Decode for DelegationToken {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| DecodeError::NotCanonical { field: "token", rule };
        let grant = Grant::decode(reader)?;
        let is_unstored =
            grant.id.is_zero() && grant.bond == Amount::ZERO && grant.state == GrantState::Given;
        if !is_unstored || grant.rights.parent.is_none() {
            return Err(broken("a given grant with a parent, without an id and a bond"));
        }
        if grant.expiry.is_none_or(|expiry| expiry.since(grant.created) > Self::LIFETIME_MAX) {
            return Err(broken("expires within 31 days of its creation"));
        }
        let key = PublicKey::decode(reader)?;
        let signature = reader.bytes("signature", key.scheme().signature_bytes())?;
        let signature = Signature::new(key.scheme(), signature);
        Ok(Self { grant, key, signature: signature.map_err(|_| broken("sizes of its scheme"))? })
    }
}
