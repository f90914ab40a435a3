//! Credentials: the state proofs, handovers and tokens that a device shows to its peers.
//!
//! ```text
//! handovers | 0, or 1 and proof of the Device | proofs of Grants | tokens      (lists: count 2)
//! ```
//!
//! Credentials are not secret, and are of no use without the key of the device.

use alloc::vec::Vec;

use weft_core::{
    address::Address,
    codec::{DecodeError, Reader, encode_list, encode_option},
    epoch::Handover,
    keys::Sign,
    state_proof::StateProof,
};

use super::{DelegationToken, PeerError};

/// The evidence of one side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Credentials {
    /// The handovers up to the committee that signed the proofs, ascending by epoch. A peer gets
    /// the first [`Self::HANDOVERS_MAX`] after its own epoch.
    pub handovers: Vec<Handover>,
    /// The proof of the own Device, or that of an account that is no Device.
    pub device: Option<StateProof>,
    /// Proofs of Grants and of the parents of tokens, with the Devices that the Grants name. An
    /// initiator with a request sends all, a responder none.
    pub grants: Vec<StateProof>,
    /// Delegation tokens, sent like [`Self::grants`].
    pub tokens: Vec<DelegationToken>,
}

/// One side of a handshake.
#[derive(Clone, Copy)]
pub struct Identity<'a> {
    /// The own account.
    pub address: Address,
    /// The active key of the account.
    pub key: &'a dyn Sign,
    /// The evidence for the peer.
    pub credentials: &'a Credentials,
}

impl Credentials {
    /// Maximum number of handovers in a frame. A peer that lacks more needs several handshakes.
    pub const HANDOVERS_MAX: usize = 16;
    /// Maximum number of proofs of Grants in a frame, and of tokens.
    pub const GRANTS_MAX: usize = 4;

    /// The part for a peer that trusts the committee of `epoch`.
    pub(super) fn select(&self, epoch: u32, with_grants: bool) -> Result<Self, PeerError> {
        let later = self.handovers.iter().filter(|handover| handover.config.number > epoch);
        let handovers = later.take(Self::HANDOVERS_MAX).cloned().collect();
        let mut selected = Self { handovers, device: self.device.clone(), ..Self::default() };
        if with_grants {
            PeerError::check_limit("proofs of grants", self.grants.len(), Self::GRANTS_MAX)?;
            PeerError::check_limit("tokens", self.tokens.len(), Self::GRANTS_MAX)?;
            selected.grants = self.grants.clone();
            selected.tokens = self.tokens.clone();
        }
        Ok(selected)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        encode_list(&self.handovers, out);
        encode_option(self.device.as_ref(), out);
        encode_list(&self.grants, out);
        encode_list(&self.tokens, out);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            handovers: reader.list("handovers", Self::HANDOVERS_MAX)?,
            device: reader.option("proof of the device")?,
            grants: reader.list("proofs of grants", Self::GRANTS_MAX)?,
            tokens: reader.list("tokens", Self::GRANTS_MAX)?,
        })
    }
}
