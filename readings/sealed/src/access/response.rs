//! Responses of a gateway: frames 22 to 31, 33 and 38.

use std::{fmt, ops::Range};

use bytes::Bytes;
use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list, encode_option},
    commit::merkle::Path,
    digest::BodyId,
    market::batch::{CHUNK_READINGS_MAX, SealedBatch},
    time::Time,
};
use weft_formats::signed::Signatures;

use super::{CutChunk, Excerpt, QueryToken, Receipt, ReceiptRoot, receipt::ROOT_RECEIPTS_MAX};
use crate::frame::{REQUEST_BYTES_MAX, SEALED_BYTES_MAX, encode_sized, sized, tag};

/// Maximum number of spans in a frame, far above the erasures that a gateway accepts.
pub(super) const SPANS_MAX: usize = 16_384;

/// Frame from a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The request is allowed.
    Accepted {
        /// Account that posts the batches and roots of the gateway.
        gateway: Address,
    },
    /// A chunk with its key.
    Chunk(Box<ReleasedChunk>),
    /// Receipts, in ascending order.
    Receipts(ReceiptPage),
    /// All stored chunks or receipts were sent. Sent once per session.
    UpToDate {
        /// Sequence of the next chunk, or number of the next receipt.
        next: u64,
    },
    /// The gateway refuses the request, or ends the session.
    Denied(Denial),
    /// Readings of one stream from a fleet chunk.
    Excerpt(Box<Excerpt>),
    /// The gateway has deleted or lost the requested chunk, and continues with a later one.
    Pruned {
        /// Sequence of the next chunk that the gateway has or will seal.
        first: u64,
    },
    /// All spans in which the owner has erased readings, ascending. Sent after each change.
    Erased(Vec<Range<Time>>),
    /// The readings of a chunk whose other readings are erased, or earlier than the Grant allows.
    Cut(Box<CutChunk>),
    /// All readings of the next chunks are erased, or earlier than the Grant allows.
    Skipped {
        /// Sequence of the chunk after them.
        next: u64,
    },
    /// The requested token.
    Token(Box<QueryToken>),
    /// The chunk in the next frame has imported readings. Only the session of a copy gets this.
    Imported {
        /// Sequence of that chunk.
        chunk: u64,
    },
}

/// Sealed chunk with its key.
#[derive(Clone, PartialEq, Eq)]
pub struct ReleasedChunk {
    /// Body that contains the batch.
    pub body: BodyId,
    /// The batch, as on the ledger.
    pub batch: SealedBatch,
    /// Key of the chunk.
    pub key: [u8; 32],
    /// Ciphertext of the chunk.
    pub ciphertext: Bytes,
}

/// The receipts under one root, or receipts that have no root yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiptPage {
    /// The root.
    pub root: Option<ReceiptRoot>,
    /// At most 1,024 receipts with their Merkle paths, which are empty without a root.
    pub receipts: Vec<(Receipt, Path)>,
}

/// Reason why a gateway refuses a request or ends a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[repr(u8)]
pub enum Denial {
    /// The frame is no request.
    #[error("invalid request")]
    Malformed = 1,
    /// The signature is invalid, or belongs to another connection or an earlier key.
    #[error("the request is not signed with the current key of the account")]
    BadSignature = 2,
    /// The ledger has no such Device.
    #[error("the device is not claimed, or retired")]
    NoDevice = 3,
    /// A Grant has ended, or the device has a new owner.
    #[error(
        "the grant is suspended or not approved, was revoked, has expired, or an owner has changed"
    )]
    Void = 4,
    /// The Grant is for another device, account, action or stream.
    #[error("the grant does not allow this account to read this stream")]
    NotCovered = 5,
    /// The device is disabled.
    #[error("the device is disabled")]
    Disabled = 6,
    /// The request needs the owner of the device.
    #[error("the account does not own the device")]
    NotOwner = 7,
    /// The gateway has no chunk of the stream from the time of the current owner.
    #[error("the gateway has no private stream of this name for the device and its owner")]
    NoStream = 8,
    /// The gateway knows no commit of the last 60 s, so it could miss a revocation.
    #[error("the gateway has no current state of the ledger")]
    Stale = 9,
    /// The gateway has reached its limit of sessions, or the client does not read.
    #[error("the gateway has too many sessions, or this client reads too slowly")]
    Busy = 10,
    /// The store of the gateway has failed.
    #[error("the gateway cannot use its disk")]
    Storage = 11,
    /// The request skips more fleet chunks than the gateway has sealed.
    #[error("the gateway has sealed fewer chunks than the reader has received")]
    NoChunk = 12,
}

impl Denial {
    /// All reasons, ascending.
    pub const ALL: &[Self] = &[
        Self::Malformed,
        Self::BadSignature,
        Self::NoDevice,
        Self::Void,
        Self::NotCovered,
        Self::Disabled,
        Self::NotOwner,
        Self::NoStream,
        Self::Stale,
        Self::Busy,
        Self::Storage,
        Self::NoChunk,
    ];

    /// Whether the same request may succeed later, without a change on the ledger.
    pub const fn is_transient(self) -> bool {
        matches!(self, Self::Stale | Self::Busy | Self::Storage)
    }
}

impl Encode for Response {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Accepted { gateway } => {
                out.push(tag::ACCEPTED);
                gateway.encode(out);
            }
            Self::Chunk(chunk) => encode_sized(tag::RELEASED, out, |out| {
                chunk.body.encode(out);
                chunk.batch.encode(out);
                chunk.key.encode(out);
                out.extend_from_slice(&chunk.ciphertext);
            }),
            Self::Receipts(page) => encode_sized(tag::RECEIPTS, out, |out| {
                encode_option(page.root.as_ref(), out);
                let (receipts, paths): (Vec<_>, Vec<_>) = page.receipts.iter().cloned().unzip();
                encode_list(&receipts, out);
                paths.iter().for_each(|path| path.encode(out));
            }),
            Self::UpToDate { next } => {
                out.push(tag::UP_TO_DATE);
                next.to_le_bytes().encode(out);
            }
            Self::Denied(denial) => out.extend([tag::DENIED, *denial as u8]),
            Self::Excerpt(excerpt) => encode_sized(tag::EXCERPT, out, |out| {
                excerpt.body.encode(out);
                excerpt.batch.encode(out);
                out.push(excerpt.is_last.into());
                encode_list(&excerpt.readings, out);
            }),
            Self::Pruned { first } => {
                out.push(tag::PRUNED);
                first.to_le_bytes().encode(out);
            }
            Self::Erased(spans) => encode_sized(tag::ERASED, out, |out| {
                encode_list(&Vec::from_iter(spans.iter().map(|span| span.start)), out);
                spans.iter().for_each(|span| span.end.encode(out));
            }),
            Self::Cut(chunk) => encode_sized(tag::CUT, out, |out| {
                chunk.encode(out);
                out.extend(chunk.signatures.to_bytes());
            }),
            Self::Token(token) => encode_sized(tag::TOKEN, out, |out| token.encode(out)),
            Self::Skipped { next } => {
                out.push(tag::SKIPPED);
                next.to_le_bytes().encode(out);
            }
            Self::Imported { chunk } => {
                out.push(tag::IMPORTED);
                chunk.to_le_bytes().encode(out);
            }
        }
    }
}

impl Decode for Response {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let unknown = |field, actual: u8| DecodeError::UnknownTag { field, actual: actual.into() };
        Ok(match reader.u8()? {
            tag::ACCEPTED => Self::Accepted { gateway: Address::decode(reader)? },
            tag::RELEASED => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                Self::Chunk(Box::new(ReleasedChunk {
                    body: BodyId::decode(&mut body)?,
                    batch: SealedBatch::decode(&mut body)?,
                    key: body.array()?,
                    ciphertext: Bytes::copy_from_slice(body.rest()),
                }))
            }
            tag::RECEIPTS => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                let root = body.option("root")?;
                let receipts: Vec<Receipt> = body.list("receipts", ROOT_RECEIPTS_MAX as usize)?;
                let with_path = |receipt| Ok((receipt, Path::decode(&mut body)?));
                let receipts = receipts.into_iter().map(with_path);
                let receipts = receipts.collect::<Result<_, DecodeError>>()?;
                body.finish()?;
                Self::Receipts(ReceiptPage { root, receipts })
            }
            tag::UP_TO_DATE => Self::UpToDate { next: reader.u64()? },
            tag::DENIED => {
                let number = reader.u8()?;
                let denial = Denial::ALL.iter().find(|denial| **denial as u8 == number);
                Self::Denied(*denial.ok_or(unknown("denial", number))?)
            }
            tag::EXCERPT => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                let excerpt = Excerpt {
                    body: BodyId::decode(&mut body)?,
                    batch: SealedBatch::decode(&mut body)?,
                    is_last: body.flag()?,
                    readings: body.list("readings", CHUNK_READINGS_MAX)?,
                };
                body.finish()?;
                Self::Excerpt(Box::new(excerpt))
            }
            tag::PRUNED => Self::Pruned { first: reader.u64()? },
            tag::ERASED => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                let starts: Vec<Time> = body.list("spans", SPANS_MAX)?;
                let spans = starts.into_iter().map(|start| Ok(start..Time::decode(&mut body)?));
                let spans = spans.collect::<Result<_, DecodeError>>()?;
                body.finish()?;
                Self::Erased(spans)
            }
            tag::CUT => {
                let mut body = sized(reader, SEALED_BYTES_MAX)?;
                let mut chunk = CutChunk::decode(&mut body)?;
                chunk.signatures = Signatures::parse(body.rest())?;
                Self::Cut(Box::new(chunk))
            }
            tag::SKIPPED => Self::Skipped { next: reader.u64()? },
            tag::IMPORTED => Self::Imported { chunk: reader.u64()? },
            tag::TOKEN => Self::Token(Box::new(QueryToken::from_bytes(
                sized(reader, REQUEST_BYTES_MAX)?.rest(),
            )?)),
            tag => return Err(unknown("frame of a gateway", tag)),
        })
    }
}

impl fmt::Debug for ReleasedChunk {
    /// Omits the key and the ciphertext.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReleasedChunk").field("batch", &self.batch).finish_non_exhaustive()
    }
}
