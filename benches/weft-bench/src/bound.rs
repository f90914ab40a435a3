//! Lower bound: CPU time of bare libraries for the same transactions, by stage.
//!
//! Measures the CPU time of this process on one thread, so waiting does not count. The store is a
//! plain fjall database with the records that any node needs for a transaction: its bytes, an index
//! by issuer and sequence, and a link from each parent. The result is the median of three stores,
//! because the time of a merge varies: a single store gives 6 us or 20 us.
//!
//! Signatures are checked with expanded keys, as a node checks those of known issuers.

#![expect(clippy::disallowed_methods, reason = "bare fjall is the bound of the comparison")]

use std::{collections::HashMap, path::Path};

use bytes::Bytes;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use weft_benches::cpu::process_time;
use weft_core::{
    codec::Decode as _,
    digest::{Domain, Hasher, KeyId, TxId, digest},
    keys::{HostVerifier, PublicKey, Scheme, Signature, Verify as _},
    pow::trailing_zero_bits,
    tx::{Attachment, Transaction},
};
use weft_mldsa::{ExpandedKey, ParameterSet};

use crate::stats::median;
use weft_cli::failure::Failure;

/// Number of measured stores; odd, for the median.
const STORES: usize = 3;

/// Transactions per batch, and batches per sync.
const BATCH: usize = 256;
const SYNC_EVERY: usize = 4;

/// Maximum number of readings that aws-lc checks for comparison.
const AWS_LC_CHECKS_MAX: usize = 5_000;

/// Processing stages of a transaction, in order.
pub(super) const STAGES: [&str; 5] = ["parse", "hash", "work", "verify", "store"];

/// CPU time per transaction in microseconds: by stage, and of a check by aws-lc.
#[derive(Clone, Copy, Debug)]
pub(super) struct Split(pub(super) [f64; STAGES.len()], f64);

impl Split {
    /// Total of all stages.
    pub(super) fn sum(&self) -> f64 {
        self.0.iter().sum()
    }

    /// A signature check from the bytes of the key by aws-lc, in the same run. Not part of the sum.
    pub(super) const fn aws_lc_check_us(&self) -> f64 {
        self.1
    }
}

/// Measures all stages on `readings`. `keys` are the keys of the issuers, `work_bits` is the proof
/// of work, and `dir` gets the stores.
pub(super) fn measure(
    readings: &[Bytes],
    keys: &HashMap<KeyId, PublicKey>,
    work_bits: u8,
    dir: &Path,
) -> Result<Split, Failure> {
    let stores = (0..STORES)
        .map(|number| Bare::open(&dir.join(number.to_string()))?.store(readings))
        .collect::<Result<Vec<f64>, _>>()?;
    measure_with(median(stores), readings, keys, work_bits)
}

/// Measures all stages except the store, whose time per transaction is `store` microseconds.
pub(super) fn measure_with(
    store: f64,
    readings: &[Bytes],
    keys: &HashMap<KeyId, PublicKey>,
    work_bits: u8,
) -> Result<Split, Failure> {
    let count = readings.len();
    let parse = cpu(count, || {
        readings.iter().try_for_each(|bytes| Transaction::from_bytes(bytes).map(drop))
    })
    .map_err(Failure::failed)?;
    let pieces: Vec<Pieces<'_>> = readings.iter().map(Pieces::of).collect();
    let mut ids = Vec::with_capacity(count);
    let hash = cpu(count, || {
        ids.extend(pieces.iter().map(Pieces::ids));
        Ok::<(), Failure>(())
    })?;
    let work = cpu(count, || {
        let all = ids.iter().all(|(_, id)| trailing_zero_bits(id) >= work_bits);
        all.then_some(()).ok_or_else(|| Failure::failed("the readings lack work"))
    })?;
    let expand = |key: &PublicKey| ExpandedKey::new(ParameterSet::MlDsa44, key.as_bytes());
    let expanded = keys.iter().filter_map(|(id, key)| Some((*id, expand(key)?))).collect();
    let signed = || pieces.iter().zip(ids.iter().map(|(body, _)| body));
    let verify =
        cpu(count, || signed().try_for_each(|(pieces, body)| pieces.verify(&expanded, body)))?;
    let sample = count.min(AWS_LC_CHECKS_MAX);
    let aws_lc = cpu(sample, || {
        signed().take(sample).try_for_each(|(pieces, body)| pieces.verify_from_bytes(keys, body))
    })?;
    Ok(Split([parse, hash, work, verify, store], aws_lc))
}

/// Runs `work` and returns its CPU time divided by `count`, in microseconds.
fn cpu<E>(count: usize, work: impl FnOnce() -> Result<(), E>) -> Result<f64, E> {
    let before = process_time();
    work()?;
    let took = process_time().saturating_sub(before);
    Ok(took.as_secs_f64() * 1e6 / count as f64)
}

/// A plain fjall database with the records that any node needs.
pub(super) struct Bare {
    database: Database,
    bodies: Keyspace,
    links: Keyspace,
}

impl Bare {
    /// Creates a database in `dir`.
    pub(super) fn open(dir: &Path) -> Result<Self, Failure> {
        Self::try_open(dir).map_err(Failure::failed)
    }

    fn try_open(dir: &Path) -> fjall::Result<Self> {
        // One worker thread, as in a node (docs/decisions/storage.md).
        let database = Database::builder(dir).worker_threads(1).open()?;
        let separated = || {
            let separation =
                KvSeparationOptions::default().compression(fjall::CompressionType::None);
            KeyspaceCreateOptions::default().with_kv_separation(Some(separation))
        };
        let bodies = database.keyspace("tx", separated)?;
        let links = database.keyspace("links", KeyspaceCreateOptions::default)?;
        Ok(Self { database, bodies, links })
    }

    /// Stores `readings` and returns the CPU time per transaction in microseconds.
    pub(super) fn store(&self, readings: &[Bytes]) -> Result<f64, Failure> {
        let pieces: Vec<Pieces<'_>> = readings.iter().map(Pieces::of).collect();
        let ids: Vec<TxId> = pieces.iter().map(|pieces| pieces.ids().1).collect();
        cpu(readings.len(), || self.try_store(&pieces, &ids)).map_err(Failure::failed)
    }

    fn try_store(&self, pieces: &[Pieces<'_>], ids: &[TxId]) -> fjall::Result<()> {
        for (number, (pieces, ids)) in pieces.chunks(BATCH).zip(ids.chunks(BATCH)).enumerate() {
            let mut writes = self.database.batch();
            for (pieces, id) in pieces.iter().zip(ids) {
                writes.insert(&self.bodies, id.as_bytes(), pieces.all);
                let place = [pieces.issuer, pieces.sequence].concat();
                writes.insert(&self.links, place, id.as_bytes());
                for parent in pieces.parents {
                    writes.insert(&self.links, [parent, id.as_bytes()].concat(), []);
                }
            }
            writes.commit()?;
            if number % SYNC_EVERY == SYNC_EVERY - 1 {
                self.database.persist(PersistMode::SyncAll)?;
            }
        }
        self.database.persist(PersistMode::SyncAll)
    }
}

/// Fields of a reading that is signed with the issuer's first key, split at the offsets of
/// docs/spec/transactions.md without decoding.
struct Pieces<'a> {
    all: &'a [u8],
    parents: [&'a [u8]; 2],
    before_nonce: &'a [u8],
    nonce: &'a [u8],
    body: &'a [u8],
    issuer: &'a [u8],
    sequence: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Pieces<'a> {
    /// # Panics
    /// If `bytes` is shorter than any transaction. This program creates no such transactions.
    fn of(bytes: &'a Bytes) -> Self {
        let (attachment, sealed) = bytes.split_at(Attachment::BYTES);
        let (before_nonce, nonce) = attachment.split_at(96);
        let (first, second) = before_nonce.split_at(32);
        let seal = 1 + Scheme::MlDsa44.signature_bytes();
        let (body, seal) = sealed.split_at(sealed.len() - seal);
        Self {
            all: bytes,
            parents: [first, second.split_at(32).0],
            before_nonce,
            nonce,
            body,
            issuer: body.split_at(5).1.split_at(32).0,
            sequence: body.split_at(38).1.split_at(8).0,
            signature: seal.split_at(1).1,
        }
    }

    /// Ids of the body and the transaction.
    fn ids(&self) -> ([u8; 32], TxId) {
        let body = digest(Domain::Body, self.body);
        let hasher = Hasher::new(Domain::Transaction).chain(self.before_nonce).chain(&body);
        (body, TxId(hasher.chain(self.nonce).finish()))
    }

    fn verify(&self, keys: &HashMap<KeyId, ExpandedKey>, body: &[u8; 32]) -> Result<(), Failure> {
        let is_valid = self.key(keys)?.verify(body, self.signature);
        is_valid.then_some(()).ok_or_else(|| Failure::failed("a reading has an invalid signature"))
    }

    fn verify_from_bytes(
        &self,
        keys: &HashMap<KeyId, PublicKey>,
        body: &[u8; 32],
    ) -> Result<(), Failure> {
        let signature = Bytes::copy_from_slice(self.signature);
        let signature = Signature::new(Scheme::MlDsa44, signature).map_err(Failure::failed)?;
        HostVerifier.verify(self.key(keys)?, body, &signature).map_err(Failure::failed)
    }

    fn key<'k, K>(&self, keys: &'k HashMap<KeyId, K>) -> Result<&'k K, Failure> {
        let key = self.issuer.try_into().ok().and_then(|id| keys.get(&KeyId(id)));
        key.ok_or_else(|| Failure::failed("the readings have another issuer"))
    }
}
