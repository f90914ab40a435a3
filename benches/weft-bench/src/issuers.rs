//! Accounts of the load generator, which sign bodies in turn.
//!
//! Invariant: each account signs consecutive sequence numbers. Its first body contains its key, and
//! must be final before nodes can verify others.

use std::collections::HashMap;

use rayon::prelude::*;
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::KeyId,
    genesis::Genesis,
    keys::{HostKey, PublicKey, Scheme, Sign as _},
    market::batch::{Chunk, Reading},
    time::{Span, Time},
    tx::{ContentType, NetworkId, SealedBody},
    units::Sequence,
};
use weft_device::{Builder, Draft, DraftError};

use weft_cli::{failure::Failure, time::now_ms};
use weft_keys::key_file::Seed;

/// Stream of the readings.
pub(super) const STREAM: &str = "bench/signed";

/// Times of readings in a long history: one reading per second, across all accounts.
#[derive(Clone, Copy)]
pub(super) struct Timeline {
    pub(super) start: Time,
    /// Readings per transaction.
    pub(super) batch: usize,
}

impl Timeline {
    /// Time of the reading with this number.
    pub(super) fn time(self, number: usize) -> Time {
        self.start + Span::from_secs(number as u64)
    }

    /// Content of the transaction at `place`, in which each reading has these `bytes`.
    fn content(self, place: usize, bytes: Vec<u8>) -> (ContentType, Vec<u8>) {
        let content_type = ContentType::TEXT;
        if self.batch == 1 {
            return (content_type, bytes);
        }
        let reading =
            |number| Reading { time: self.time(number), content_type, bytes: bytes.clone() };
        let batch = Chunk::new((place * self.batch..).take(self.batch).map(reading).collect());
        (ContentType::BATCH, batch.expect("the arguments limit the size of a batch").to_bytes())
    }
}

/// The accounts of a network, with the number of signed bodies.
pub(super) struct Issuers {
    network: NetworkId,
    keys: Vec<HostKey>,
    signed: usize,
    /// Without a timeline, a reading has the time of its signature.
    pub(super) timeline: Option<Timeline>,
}

impl Issuers {
    /// Accounts with existing keys.
    pub(super) const fn new(network: NetworkId, keys: Vec<HostKey>) -> Self {
        Self { network, keys, signed: 0, timeline: None }
    }

    /// Creates `count` accounts without a balance.
    pub(super) fn generate(genesis: &Genesis, count: usize) -> Result<Self, Failure> {
        let key = |_| Ok::<_, Failure>(Seed::generate(Scheme::MlDsa44)?.key()?);
        let keys = (0..count).map(key).collect::<Result<_, _>>()?;
        Ok(Self::new(genesis.network(), keys))
    }

    /// Public keys by id.
    pub(super) fn keys(&self) -> HashMap<KeyId, PublicKey> {
        self.keys.iter().map(|key| (key.public_key().id(), key.public_key().clone())).collect()
    }

    /// Addresses in the order in which the accounts sign.
    pub(super) fn addresses(&self) -> Vec<Address> {
        self.keys.iter().map(|key| Address::of(key.public_key().id())).collect()
    }

    /// Signs the first body of each account.
    pub(super) fn register(&mut self) -> Result<Vec<SealedBody>, Failure> {
        assert_eq!(self.signed, 0, "issuers register before they sign");
        self.sign(self.keys.len(), 0)
    }

    /// Signs the next `count` readings with `bytes` bytes of content, on all cores.
    pub(super) fn sign(&mut self, count: usize, bytes: usize) -> Result<Vec<SealedBody>, Failure> {
        let timeline = self.timeline;
        self.sign_each(count, |place| {
            let content = vec![b'7'; bytes];
            let (time, (content_type, bytes)) = match timeline {
                Some(line) => (line.time(place * line.batch), line.content(place, content)),
                None => (Time::from_millis(now_ms()), (ContentType::TEXT, content)),
            };
            (STREAM.to_owned(), Reading { time, content_type, bytes })
        })
    }

    /// Signs the next `count` bodies. `content` returns stream and reading for each place.
    pub(super) fn sign_each(
        &mut self,
        count: usize,
        content: impl Fn(usize) -> (String, Reading) + Sync,
    ) -> Result<Vec<SealedBody>, Failure> {
        self.sign_drafts(count, |place, builder, sequence| {
            let (stream, Reading { time, content_type, bytes }) = content(place);
            Ok(builder.reading(sequence, &stream, content_type, bytes)?.time(time))
        })
    }

    /// Signs the next `count` bodies. `draft` gets each place with its account and sequence.
    pub(super) fn sign_drafts(
        &mut self,
        count: usize,
        draft: impl Fn(usize, Builder, Sequence) -> Result<Draft, DraftError> + Sync,
    ) -> Result<Vec<SealedBody>, Failure> {
        let turns = self.keys.len();
        let places = self.signed..self.signed + count;
        let signed = places.into_par_iter().map(|place| {
            let key = self.keys.get(place % turns).expect("a remainder is below its divisor");
            let builder = Builder::new(self.network, Address::of(key.public_key().id()));
            draft(place, builder, Sequence((place / turns) as u64))?.seal(key)
        });
        let signed = signed.collect::<Result<_, DraftError>>().map_err(Failure::failed)?;
        self.signed += count;
        Ok(signed)
    }
}
