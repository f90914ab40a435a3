//! Requests to a gateway: frames 5, 7, 8, 13 and 14 of a reader, and frame 6 of an owner.
//!
//! Invariant: the signature covers all fields and the keying material of the connection, so a
//! request is valid on one connection only.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::{BodyId, Hasher},
    keys::{KeyError, PublicKey, Sign, Signature, Verify},
    params::STREAM_BYTES_MAX,
    tx::{KeyRotate, StreamName},
};

use super::TokenQuery;
use crate::frame::{Exporter, REQUEST_BYTES_MAX, encode_sized, sized, tag};

/// Request of an account about a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Account that signs.
    pub account: Address,
    /// Address of the device.
    pub device: Address,
    /// Requested data.
    pub query: Query,
}

/// Data that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// Chunks of a private stream, with their keys.
    Chunks(ChunkQuery),
    /// All receipts from the time in which the account owned the device.
    Receipts,
    /// As [`Self::Chunks`], and also erased spans and cut chunks in place of gaps.
    Readings(ChunkQuery),
    /// A token for queries over HTTP.
    Token(TokenQuery),
    /// As [`Self::Readings`], and a cut chunk has the signatures of its whole messages.
    Signed(ChunkQuery),
    /// As [`Self::Signed`], for a reader that keeps a copy: the session ends no proof interval,
    /// and one receipt covers a period.
    Copy(ChunkQuery),
}

/// Selection of chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkQuery {
    /// The Grant `read`; `None` for the owner, who needs none.
    pub grant: Option<BodyId>,
    /// Name of the stream.
    pub stream: StreamName,
    /// Sequence of the first chunk.
    pub next: u64,
    /// Whether the session continues with new chunks.
    pub follow: bool,
}

/// Request with its signature: the first and only frame of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRequest {
    /// The request.
    pub request: Request,
    /// Current key of the account. The ledger has no key of an account that never posted.
    pub key: PublicKey,
    /// Signature over [`Request::digest`].
    pub signature: Signature,
}

impl Request {
    /// Signs the request for the connection with this keying material.
    pub fn sign(self, key: &dyn Sign, exporter: &Exporter) -> Result<SignedRequest, KeyError> {
        let signature = key.sign(&self.digest(exporter))?;
        Ok(SignedRequest { request: self, key: key.public_key().clone(), signature })
    }

    /// Signed digest: `H("weft.acc", exporter 32 | tag 1 | fields)`.
    pub fn digest(&self, exporter: &Exporter) -> [u8; 32] {
        let mut fields = vec![self.tag()];
        self.encode_fields(&mut fields);
        Hasher::personal(b"weft.acc").chain(exporter).chain(&fields).finish()
    }

    /// The Grant that the request names.
    pub const fn grant(&self) -> Option<BodyId> {
        match &self.query {
            Query::Chunks(query)
            | Query::Readings(query)
            | Query::Copy(query)
            | Query::Signed(query) => query.grant,
            Query::Token(query) => query.grant,
            Query::Receipts => None,
        }
    }

    const fn tag(&self) -> u8 {
        match self.query {
            Query::Chunks(_) => tag::ACCESS,
            Query::Receipts => tag::GET_RECEIPTS,
            Query::Readings(_) => tag::GET_READINGS,
            Query::Token(_) => tag::GET_TOKEN,
            Query::Copy(_) => tag::GET_COPY,
            Query::Signed(_) => tag::GET_SIGNED,
        }
    }

    fn encode_fields(&self, out: &mut Vec<u8>) {
        self.account.encode(out);
        self.device.encode(out);
        match &self.query {
            Query::Chunks(query)
            | Query::Readings(query)
            | Query::Copy(query)
            | Query::Signed(query) => {
                query.grant.unwrap_or(BodyId::ZERO).encode(out);
                query.next.to_le_bytes().encode(out);
                out.push(query.follow.into());
                encode_text(query.stream.as_str(), out);
            }
            Query::Token(query) => query.encode(out),
            Query::Receipts => {}
        }
    }
}

impl SignedRequest {
    /// Whether [`Self::key`] signed the request for the connection with this keying material.
    pub(super) fn is_authentic(&self, verify: &dyn Verify, exporter: &Exporter) -> bool {
        verify.verify(&self.key, &self.request.digest(exporter), &self.signature).is_ok()
    }
}

impl Encode for SignedRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_sized(self.request.tag(), out, |out| {
            self.request.encode_fields(out);
            self.key.encode(out);
            out.extend_from_slice(self.signature.as_bytes());
        });
    }
}

impl Decode for SignedRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        if !matches!(
            tag,
            tag::ACCESS
                | tag::GET_RECEIPTS
                | tag::GET_READINGS
                | tag::GET_TOKEN
                | tag::GET_COPY
                | tag::GET_SIGNED
        ) {
            return Err(DecodeError::UnknownTag { field: "frame of a reader", actual: tag.into() });
        }
        let mut body = sized(reader, REQUEST_BYTES_MAX)?;
        let account = Address::decode(&mut body)?;
        let device = Address::decode(&mut body)?;
        let query = match tag {
            tag::ACCESS => Query::Chunks(decode_chunk_query(&mut body)?),
            tag::GET_READINGS => Query::Readings(decode_chunk_query(&mut body)?),
            tag::GET_COPY => Query::Copy(decode_chunk_query(&mut body)?),
            tag::GET_SIGNED => Query::Signed(decode_chunk_query(&mut body)?),
            tag::GET_TOKEN => Query::Token(TokenQuery::decode(&mut body)?),
            _ => Query::Receipts,
        };
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(&mut body)?;
        body.finish()?;
        Ok(Self { request: Request { account, device, query }, key, signature })
    }
}

fn decode_chunk_query(body: &mut Reader<'_>) -> Result<ChunkQuery, DecodeError> {
    Ok(ChunkQuery {
        grant: Some(BodyId::decode(body)?).filter(|grant| !grant.is_zero()),
        next: body.u64()?,
        follow: body.flag()?,
        stream: StreamName::parse(body.text("stream", STREAM_BYTES_MAX)?)?,
    })
}
