//! Workload: signed and attached transactions, parents before children.
//!
//! All transactions of a portion refer to the same anchor. A workload that lasts longer than some
//! seconds needs new tips for each portion, because attachments to old anchors expire.
//!
//! Invariant: only the requested transactions are in memory.

use std::collections::HashMap;

use bytes::Bytes;
use clap::value_parser;
use weft_api::Tips;
use weft_core::{
    codec::Encode as _, digest::KeyId, genesis::Genesis, keys::PublicKey,
    params::PAYLOAD_BYTES_MAX, tx::SealedBody,
};

use crate::{
    attach::Attacher,
    issuers::{Issuers, Timeline},
};
use weft_cli::failure::Failure;

/// Number of accounts that sign in turn.
pub(super) const ISSUERS: usize = 16;

/// Argument for the size of readings.
#[derive(Debug, clap::Args)]
pub(super) struct ReadingSize {
    /// Size of a reading, in bytes
    #[arg(
        long,
        value_name = "B",
        default_value_t = 32,
        value_parser = value_parser!(u16).range(0..PAYLOAD_BYTES_MAX as i64 - 64),
    )]
    bytes: u16,
}

impl ReadingSize {
    pub(super) fn bytes(&self) -> usize {
        usize::from(self.bytes)
    }
}

/// Creates transactions of several accounts in turn.
pub(super) struct Workload {
    issuers: Issuers,
    attacher: Attacher,
    /// Size of a reading, in bytes.
    bytes: usize,
}

impl Workload {
    /// Creates new accounts for readings with `bytes` bytes of content.
    pub(super) fn new(genesis: &Genesis, bytes: usize) -> Result<Self, Failure> {
        let issuers = Issuers::generate(genesis, ISSUERS)?;
        Ok(Self { issuers, attacher: Attacher::new(genesis), bytes })
    }

    /// Dates all readings by `timeline`.
    pub(super) const fn with_timeline(mut self, timeline: Timeline) -> Self {
        self.issuers.timeline = Some(timeline);
        self
    }

    /// Public keys of the accounts, by id.
    pub(super) fn keys(&self) -> HashMap<KeyId, PublicKey> {
        self.issuers.keys()
    }

    /// Creates the first transaction of each account, which contains its key. Must be sent before
    /// all others.
    pub(super) fn registrations(&mut self) -> Result<Vec<Bytes>, Failure> {
        let bodies = self.issuers.register()?;
        Ok(self.attach_body(bodies))
    }

    /// Creates the next `count` readings.
    pub(super) fn readings(&mut self, count: usize) -> Result<Vec<Bytes>, Failure> {
        let bodies = self.issuers.sign(count, self.bytes)?;
        Ok(self.attach_body(bodies))
    }

    /// Attaches the next transactions to these tips.
    pub(super) fn update_tips(&mut self, tips: &Tips) {
        self.attacher.update_tips(tips);
    }

    fn attach_body(&mut self, bodies: Vec<SealedBody>) -> Vec<Bytes> {
        bodies
            .into_iter()
            .map(|sealed| self.attacher.attach_body(sealed).to_bytes().into())
            .collect()
    }
}
