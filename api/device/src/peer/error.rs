//! Errors of a handshake or session, and the refusal codes of the frame Result.

use weft_core::{codec::DecodeError, keys::KeyError, tx::NetworkId};

/// Error in a handshake or session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PeerError {
    /// The frame is not the next frame of the peer. The state is unchanged.
    #[error("frame discarded: altered, repeated, out of order, or from another handshake")]
    Discarded,
    /// The peer sent bytes that do not decode.
    #[error("malformed frame: {0}")]
    Malformed(#[from] DecodeError),
    /// The Hello is for another network.
    #[error("the peer is on network {actual}, this device on network {expected}")]
    OtherNetwork {
        /// The network of this side.
        expected: NetworkId,
        /// The network in the Hello.
        actual: NetworkId,
    },
    /// The responder is not the account that the initiator named.
    #[error("the responder has another address than the initiator expects; check the address")]
    OtherAddress,
    /// The peer did not sign this handshake.
    #[error("invalid signature of the peer over this handshake")]
    Signature,
    /// The credentials of the responder do not prove its key.
    #[error("cannot verify the peer: {0}")]
    Unverified(Refusal),
    /// The responder refused the initiator or its request.
    #[error("the peer refused: {0}")]
    Refused(Refusal),
    /// The validity of the session has ended.
    #[error("the session has expired; repeat the handshake")]
    Expired,
    /// The caller passed more than a frame can contain.
    #[error("too many {what}: {actual}, at most {limit} fit into a frame")]
    TooLarge {
        /// The counted items.
        what: &'static str,
        /// The limit.
        limit: usize,
        /// The number found.
        actual: usize,
    },
    /// The own key did not sign.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// Reason why a peer or its request is refused. The number is the code in the frame Result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[repr(u8)]
pub enum Refusal {
    /// No proof of a trusted committee contains the Device.
    #[error("no state proof of a trusted committee shows the device; refresh the credentials")]
    Unproved = 1,
    /// A necessary proof exceeds the maximum age.
    #[error("a state proof is too old; refresh the credentials")]
    Stale = 2,
    /// The Device is disabled.
    #[error("the device is disabled; ask its owner")]
    Disabled = 3,
    /// The key that signed is not the key of the account.
    #[error("the key is not the active key of the account; use the current key")]
    WrongKey = 4,
    /// The Grants and tokens have no effect.
    #[error("the grant or token is not in force, or an owner has changed; ask for a new one")]
    GrantVoid = 5,
    /// No Grant or token covers the request.
    #[error("no grant or token covers the request; ask the owner for a grant")]
    NotCovered = 6,
    /// The responder lacks the state that the decision needs.
    #[error("the responder lacks a current state of the ledger, or is disabled; retry later")]
    Unavailable = 7,
    /// The policy of the responder excludes the initiator or the request.
    #[error("the responder does not serve this account or request; ask its operator")]
    Declined = 8,
}

impl Refusal {
    pub(super) fn from_code(code: u8) -> Result<Self, DecodeError> {
        use Refusal::{
            Declined, Disabled, GrantVoid, NotCovered, Stale, Unavailable, Unproved, WrongKey,
        };
        [Unproved, Stale, Disabled, WrongKey, GrantVoid, NotCovered, Unavailable, Declined]
            .into_iter()
            .find(|refusal| *refusal as u8 == code)
            .ok_or(DecodeError::UnknownTag { field: "refusal", actual: code.into() })
    }
}

impl PeerError {
    pub(super) const fn check_limit(
        what: &'static str,
        actual: usize,
        limit: usize,
    ) -> Result<(), Self> {
        if actual > limit { Err(Self::TooLarge { what, limit, actual }) } else { Ok(()) }
    }
}
