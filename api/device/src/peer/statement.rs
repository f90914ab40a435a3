//! Statement: the encrypted and signed content of the frames Answer and Finish.
//!
//! ```text
//! address 32 | key | epoch 4 | credentials | 0, or 1 and action 2, name | signature
//! signed: H("weft.m2m", role 1 | network 4 | own address 32 | peer address 32 | transcript 32)
//! ```
//!
//! Invariant: the signed transcript contains all bytes of the statement. The responder does not
//! know the initiator yet, and signs a peer address of zero.

use alloc::vec::Vec;

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    device::{Actions, Scope},
    digest::{DIGEST_BYTES, Hasher},
    keys::{PublicKey, Sign, Signature, Verify},
    tx::NetworkId,
};

use super::{Credentials, FrameKind, PeerError, schedule::Transcript};

/// The access that an initiator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The action, such as [`Actions::READ`] or [`Actions::COMMAND`].
    pub action: Actions,
    /// The name of one stream or command. A `*` in the name is not a wildcard.
    pub name: Scope,
}

impl Request {
    /// The first character of the name if the data begins with an id. A responder that knows no ids
    /// declines such a name, so it never mistakes the id for data.
    pub const ID_MARK: char = '/';

    /// Whether the name has [`Self::ID_MARK`].
    pub fn has_id(&self) -> bool {
        self.name.as_str().starts_with(Self::ID_MARK)
    }

    /// The name without [`Self::ID_MARK`].
    pub fn plain_name(&self) -> &str {
        let name = self.name.as_str();
        name.strip_prefix(Self::ID_MARK).unwrap_or(name)
    }
}

/// The claims of one side.
pub(super) struct Statement {
    pub(super) address: Address,
    pub(super) key: PublicKey,
    /// The epoch whose committee this side trusts.
    pub(super) epoch: u32,
    pub(super) credentials: Credentials,
    pub(super) request: Option<Request>,
}

/// The role of a signer.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Responder,
    Initiator { responder: Address },
}

/// The position of a statement in a handshake.
#[derive(Clone, Copy)]
pub(super) struct Context {
    pub(super) role: Role,
    pub(super) network: NetworkId,
    /// The transcript before the statement.
    pub(super) transcript: Transcript,
}

impl Statement {
    /// The bytes of the statement and of its signature.
    pub(super) fn sign(&self, context: Context, key: &dyn Sign) -> Result<Vec<u8>, PeerError> {
        let mut content = self.to_bytes();
        let signature = key.sign(&context.message(&self.address, &content))?;
        content.extend_from_slice(signature.as_bytes());
        Ok(content)
    }

    /// Reads the bytes of [`Self::sign`], and verifies the signature under the stated key. Whether
    /// that key belongs to the stated address remains open.
    pub(super) fn verify(
        content: &[u8],
        context: Context,
        verify: &dyn Verify,
    ) -> Result<Self, PeerError> {
        let mut reader = Reader::new(content);
        let statement = Self::decode(&mut reader)?;
        let (signed, signature) = content.split_at(content.len() - reader.remaining());
        let signature = Signature::new(statement.key.scheme(), signature.to_vec().into());
        let signature = signature.map_err(|_| PeerError::Signature)?;
        let message = context.message(&statement.address, signed);
        verify.verify(&statement.key, &message, &signature).map_err(|_| PeerError::Signature)?;
        Ok(statement)
    }
}

impl Context {
    fn message(&self, signer: &Address, statement: &[u8]) -> [u8; DIGEST_BYTES] {
        let (role, peer) = match self.role {
            Role::Responder => (FrameKind::Answer, [0; DIGEST_BYTES]),
            Role::Initiator { responder } => (FrameKind::Finish, responder.first_key().0),
        };
        Hasher::personal(b"weft.m2m")
            .chain(&[role as u8])
            .chain(&self.network.0)
            .chain(&signer.first_key().0)
            .chain(&peer)
            .chain(&self.transcript.with(statement).0)
            .finish()
    }
}

impl Encode for Statement {
    fn encode(&self, out: &mut Vec<u8>) {
        self.address.encode(out);
        self.key.encode(out);
        self.epoch.to_le_bytes().encode(out);
        self.credentials.write(out);
        encode_option(self.request.as_ref(), out);
    }
}

impl Decode for Statement {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            address: Address::decode(reader)?,
            key: PublicKey::decode(reader)?,
            epoch: reader.u32()?,
            credentials: Credentials::read(reader)?,
            request: reader.option("request")?,
        })
    }
}

impl Encode for Request {
    fn encode(&self, out: &mut Vec<u8>) {
        self.action.encode(out);
        self.name.encode(out);
    }
}

impl Decode for Request {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { action: Actions::decode(reader)?, name: Scope::decode(reader)? })
    }
}
