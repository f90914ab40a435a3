//! Transaction and sealed body: the composed parts.
//!
//! Invariant: decoded values encode to the same bytes.

use alloc::vec::Vec;

use super::{Attachment, Body, Payload, Seal};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    digest::{BodyId, TxId},
    keys::PublicKey,
};

/// One attachment of one sealed body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The attachment with its proof of work.
    pub attachment: Attachment,
    /// The body.
    pub body: Body,
    /// The device's signature.
    pub seal: Seal,
}

impl Transaction {
    /// The id of the body.
    pub fn body_id(&self) -> BodyId {
        self.body.id()
    }

    /// The transaction id.
    pub fn id(&self) -> TxId {
        self.attachment.id(&self.body_id())
    }

    /// The key that the transaction introduces for its issuer: the first key, or the next one.
    /// Never two, since a rotation cannot register an account.
    pub const fn new_key(&self) -> Option<&PublicKey> {
        match &self.body.payload {
            Payload::KeyRotate(rotation) => Some(&rotation.key),
            _ => self.seal.key.as_ref(),
        }
    }

    /// The keys that later bodies can name: the new key of the issuer, and that of a device.
    #[cfg(feature = "machine")]
    pub(crate) fn new_keys(&self) -> impl Iterator<Item = &PublicKey> {
        self.seal.key.iter().chain(self.body.payload.next_key().map(|next| &next.key))
    }
}

impl Encode for Transaction {
    fn encode(&self, out: &mut Vec<u8>) {
        self.attachment.encode(out);
        self.body.encode(out);
        self.seal.encode(out);
    }
}

impl Decode for Transaction {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let attachment = Attachment::decode(reader)?;
        let sealed = SealedBody::decode(reader)?;
        Ok(Self { attachment, body: sealed.body, seal: sealed.seal })
    }
}

/// A body with its seal: the output of a device, and the unit that is stored once per body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedBody {
    /// The body.
    pub body: Body,
    /// The device's signature.
    pub seal: Seal,
}

impl SealedBody {
    /// Attaches this body to the Tangle.
    pub fn attach(self, attachment: Attachment) -> Transaction {
        Transaction { attachment, body: self.body, seal: self.seal }
    }
}

impl Encode for SealedBody {
    fn encode(&self, out: &mut Vec<u8>) {
        self.body.encode(out);
        self.seal.encode(out);
    }
}

impl Decode for SealedBody {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let body = Body::decode(reader)?;
        let seal = Seal::decode(reader, body.sequence.registers())?;
        Ok(Self { body, seal })
    }
}
