//! Private streams: a gateway releases chunks to readers with a Grant, and records each release.
//!
//! ```text
//!  request, response   frames of a session                             (no I/O)
//!  permit              decides a request by the state of the ledger    (no I/O)
//!  erasure, cut        erased spans, and chunks that lack readings     (no I/O)
//!  blinding            hides the readings behind the root of a batch   (no I/O)
//!  fleet               chunks with the readings of all devices     (no I/O)
//!  receipt             receipts, and the roots over them               (no I/O)
//!  token               bearer secrets for queries over HTTP            (no I/O)
//!  audit               the owner's check of receipts                   (no I/O)
//!  store               chunks and receipts                             (disk)
//!  service, session    the gateway's side of a session                 (disk, ledger, QUIC)
//!  token_session       rights and receipts of one query over HTTP      (disk, ledger)
//!  client              the side of a reader or owner                   (QUIC)
//! ```
//!
//! **Invariant: no chunk key leaves without a receipt on disk.** The only function that returns
//! keys takes the result of an access check, and returns after the sync of the receipt.
//! docs/spec/private-streams.md has the rules and bytes.
//!
//! Left out on purpose: payments. A paid stream has a seller of its own.

mod audit;
mod blinding;
mod client;
mod cut;
mod erasure;
mod fleet;
mod permit;
mod receipt;
mod request;
mod response;
mod service;
mod session;
mod store;
mod token;
mod token_session;

pub use self::erasure::is_outside;
pub use self::store::{
    ChunkMessages, CopiedPart, CopyState, ErasureFilter, SegmentHead, StreamLayout,
};
pub use self::{
    audit::{Finding, ReceiptAudit},
    client::{AccessClient, AccessClientError, ChunkEvent, ReceiptEvent},
    cut::CutChunk,
    erasure::Erasure,
    fleet::{
        Excerpt, FLEET_BYTES_MAX, FLEET_DEVICE, FLEET_READINGS_MAX, FLEET_STREAM, FleetReading,
        ProvenReading,
    },
    permit::LedgerView,
    receipt::{ROOT_STREAM, Receipt, ReceiptLog, ReceiptRoot},
    request::{ChunkQuery, Query, Request, SignedRequest},
    response::{Denial, ReceiptPage, ReleasedChunk, Response},
    service::{AccessHost, AccessService, SESSIONS_MAX, TokenRules},
    store::{
        CommandPage, Deletion, LocalChunk, PendingChunk, PrivateStore, PrivateStream,
        RemainingPage, RescuedChunk, StoredCommand,
    },
    token::{QueryToken, TokenGroup, TokenQuery},
    token_session::{ReadableStream, TokenSession},
};
use crate::seal::random;
