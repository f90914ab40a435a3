//! The reader of private streams: sessions with a gateway, and chunks with their proofs.
//!
//! Left out on purpose: the search for device, gateway, key and Grant, which depends on the
//! settings of a user. `weft-sdk` does that, and passes a [`StreamAccess`].

mod access;
mod chunks;
mod gateway;
mod share;

pub use self::{
    access::{Gateways, StreamAccess},
    chunks::{CUT_NOTE, ChunkReader, OpenedReading, PostedBatch, ReaderEvent},
    gateway::{BodyProver, RemoteGateway, SignFallback, access_error, resolve_endpoint},
    share::Share,
};
