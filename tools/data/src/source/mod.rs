//! Sources: the ledger at a node, or a sealed stream at a gateway or site, as a series of records.
//!
//! Invariant: the position of a record is one above the cursor of the previous record, unless the
//! origin has deleted data. Consumers detect that gap, and [`Feed::gap`] describes it.

mod commit;
mod history;
mod ledger;
mod locator;
#[cfg(test)]
pub(crate) mod samples;
mod sealed;
mod site;

use std::{sync::Arc, time::Duration};

use data_encoding::HEXLOWER;
use weft_api::{ClientError, NodeClient};
use weft_core::{
    address::Address,
    codec::Encode as _,
    commit::CommitRecord,
    device::AccountRef,
    digest::Hasher,
    genesis::Genesis,
    keys::PublicKey,
    market::batch::{Chunk, SealedBatch},
    time::Time,
    tx::{BodyReading, StreamName},
    units::CommitIndex,
};
use weft_formats::{
    BodyItems,
    history::{CertifiedCommit, CommitLink, HistoryPosition, HistoryTransaction},
};
use weft_job::CommitMark;
use weft_sealed::access::CutChunk;

use self::{history::HistoryGuard, ledger::LedgerReader, sealed::SealedReader, site::SiteReader};
pub(crate) use self::{
    history::Resume,
    site::{ERASURE_NOTE, Site, SiteStream},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    remote::http_authorities,
    retry::Retry,
};

/// The commit of a chunk whose batch the node lacks. The chunk is not proved.
pub(crate) const UNPROVED: CommitIndex = CommitIndex(0);

const SEALED_PREFIX: &str = "weft.sealed-";

/// Transaction, member of a bundle, empty commit or chunk.
pub(crate) struct Record {
    /// Position in the feed, above 0.
    pub(crate) position: u64,
    /// Last position that the record covers; one below `position` if the record only ends a gap.
    pub(crate) cursor: u64,
    /// The commit of the transaction; `None` for a chunk that is not proved.
    pub(crate) mark: Option<CommitMark>,
    /// Index of the transaction in its commit; for a chunk that is not proved, its sequence.
    pub(crate) leaf: u32,
    /// Ledger time of the commit.
    pub(crate) committed: Time,
    pub(crate) content: Content,
}

pub(crate) enum Content {
    Empty,
    Transaction(TransactionPart),
    Chunk(Box<OpenedChunk>),
    Cut(Box<CutReadings>),
}

/// A transaction, or one member of its bundle.
pub(crate) struct TransactionPart {
    pub(crate) whole: Arc<Transaction>,
    /// Index in [`BodyItems::readings`].
    member: usize,
}

pub(crate) struct Transaction {
    pub(crate) ordered: HistoryTransaction,
    /// The readings that took effect.
    items: Option<BodyItems>,
    /// Confirmation time of the commit.
    pub(crate) confirmed: Option<Time>,
    /// With proofs: the key, unless the seal contains it.
    pub(crate) key: Option<PublicKey>,
    /// With proofs, for the first transaction of a commit.
    pub(crate) commit: Option<(CommitRecord, CommitLink, Arc<CertifiedCommit>)>,
}

/// Decrypted chunk.
pub(crate) struct OpenedChunk {
    pub(crate) issuer: Address,
    pub(crate) stream: StreamName,
    pub(crate) batch: SealedBatch,
    /// All readings; the last one is the blinding.
    pub(crate) chunk: Chunk,
    /// Whether the batch is a member of a bundle, so that other streams have the same leaf.
    pub(crate) is_member: bool,
}

/// The readings that an erasure has left of a chunk.
pub(crate) struct CutReadings {
    pub(crate) issuer: Address,
    pub(crate) stream: StreamName,
    pub(crate) chunk: CutChunk,
}

/// Sequence of records with a cursor of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Feed {
    /// Positions are those of the ledger, and each member of a bundle has one.
    Ledger,
    /// The position is one above the sequence of a chunk. The text identifies the sealed stream.
    Sealed(String),
}

/// Reader of one feed.
pub(crate) struct Source {
    pub(crate) node: NodeClient,
    pub(crate) genesis: Genesis,
    pub(crate) feed: Feed,
    reader: Reader,
    guard: HistoryGuard,
}

enum Reader {
    Ledger(Box<LedgerReader>),
    Sealed(Box<SealedReader>),
    Site(Box<SiteReader>),
}

impl Record {
    /// Index of the commit.
    pub(crate) fn commit(&self) -> u64 {
        self.mark.map_or(UNPROVED.0, |mark| mark.index)
    }

    /// A time at which the record was final, if the source has one. `committed` is none, because
    /// that time stands still with the network.
    pub(crate) fn final_by(&self) -> Option<Time> {
        match &self.content {
            Content::Transaction(part) => part.whole.confirmed,
            Content::Empty | Content::Chunk(_) | Content::Cut(_) => None,
        }
    }

    /// Whether the rows of another feed can have the same commit, leaf, item and part.
    pub(crate) const fn shares_row_keys(&self) -> bool {
        match &self.content {
            // Without a commit, the leaf is the number of the chunk, which counts from 0.
            Content::Chunk(opened) => opened.is_member || self.mark.is_none(),
            Content::Cut(_) => true,
            Content::Empty | Content::Transaction(_) => false,
        }
    }

    /// Whether the record is the batch of private or paid readings, which the ledger lacks.
    pub(crate) fn is_sealed(&self) -> bool {
        let Content::Transaction(part) = &self.content else { return false };
        part.readings().any(|(_, reading)| reading.data.sealed_batch().is_some())
    }
}

impl TransactionPart {
    /// Whether this part has the rows that describe the whole transaction.
    pub(crate) const fn is_first(&self) -> bool {
        self.member == 0
    }

    /// The readings of this part that took effect, each with the number of its first item.
    pub(crate) fn readings(&self) -> impl Iterator<Item = (u16, BodyReading<'_>)> {
        let all = self.whole.items.iter().flat_map(BodyItems::readings);
        all.skip(self.member).take(1)
    }
}

impl Feed {
    /// The feed of a sealed stream. The chunks of each generation of a device begin at 0.
    fn sealed(issuer: Address, device: AccountRef, stream: &StreamName) -> Self {
        let digest = Hasher::personal(b"weft.fed")
            .chain(&issuer.to_bytes())
            .chain(&device.address.to_bytes())
            .chain(&device.generation.to_le_bytes())
            .chain(stream.as_str().as_bytes())
            .finish();
        Self::Sealed(HEXLOWER.encode(digest.split_at(16).0))
    }

    /// Name of the cursor, in a Delta log or a cursor file.
    pub(crate) fn app_id(&self) -> String {
        match self {
            Self::Ledger => "weft.ledger".to_owned(),
            Self::Sealed(id) => format!("{SEALED_PREFIX}{id}"),
        }
    }

    /// The feed whose cursor has this name.
    pub(crate) fn of_app_id(app_id: &str) -> Option<Self> {
        match app_id.strip_prefix(SEALED_PREFIX) {
            Some(id) => (!id.contains('.')).then(|| Self::Sealed(id.to_owned())),
            None => Some(Self::Ledger).filter(|ledger| ledger.app_id() == app_id),
        }
    }

    /// The position before the first record of the feed.
    pub(crate) const fn origin(&self) -> u64 {
        match self {
            Self::Ledger => HistoryPosition::end_of(CommitIndex(0)).0,
            Self::Sealed(_) => 0,
        }
    }

    /// Unique name of a position, for files and messages.
    pub(crate) fn name(&self, position: u64) -> String {
        match self {
            Self::Ledger => HistoryPosition(position).to_string(),
            Self::Sealed(id) => format!("sealed-{id}-{}", position.saturating_sub(1)),
        }
    }

    /// Error for deleted data after `cursor` and before `position`.
    pub(crate) fn gap(&self, cursor: u64, position: u64) -> Failure {
        let wanted = self.name(cursor + 1);
        let oldest = self.name(position);
        let (cause, other) = match self {
            Self::Ledger => ("the node has deleted", "select an archive node with --node"),
            Self::Sealed(_) => ("the gateway has deleted", "restore the deleted data"),
        };
        Failure::new(Exit::NotFound, format!("{cause} {wanted}, and continues with {oldest}"))
            .next(format!("{other}, or pass --accept-gap to continue without this data"))
    }
}

impl Source {
    /// Connects to the origin. `pause` is the time between requests for the newest commits.
    pub(crate) async fn open(
        job: &weft_job::Source,
        proofs: bool,
        pause: Duration,
        output: Output,
    ) -> Result<Self, Failure> {
        let (node, genesis) = open_node(&job.node).await?;
        let (feed, reader) = match &job.sealed {
            Some(sealed) => {
                let committee = job.committee.as_deref();
                let reader =
                    SealedReader::open(&node, genesis.kind, sealed, committee, job.once, output)
                        .await?;
                (reader.feed.clone(), Reader::Sealed(Box::new(reader)))
            }
            None => {
                let reader = LedgerReader::open(&node, proofs, job.once, pause, output).await?;
                (Feed::Ledger, Reader::Ledger(Box::new(reader)))
            }
        };
        Ok(Self { guard: HistoryGuard::new(&node, output), node, genesis, feed, reader })
    }

    /// Continues after a cursor. Waits for a node that lags, and refuses another history.
    pub(crate) async fn resume(&mut self, resume: Resume) -> Result<(), Failure> {
        match &mut self.reader {
            Reader::Ledger(reader) => reader.seek(resume.cursor),
            Reader::Sealed(reader) => reader.seek(resume.cursor),
            Reader::Site(reader) => reader.seek(resume.cursor),
        }
        self.guard.resume(resume).await
    }

    /// Returns the next records, which are none after about 20 s without data. Returns `None` at
    /// the end of a job with `once`.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Record>>, Failure> {
        match &mut self.reader {
            Reader::Ledger(reader) => reader.next(&mut self.guard).await,
            Reader::Sealed(reader) => reader.next(&mut self.guard).await,
            Reader::Site(reader) => reader.next(&mut self.guard).await,
        }
    }
}

async fn open_node(job: &weft_job::Node) -> Result<(NodeClient, Genesis), Failure> {
    let authorities = http_authorities(job.ca.as_deref())?;
    let mut node = NodeClient::with_authorities(&job.url, authorities)?;
    if let Some(token) = &job.token {
        node = node.with_token(token);
    }
    let genesis = node.genesis().await?;
    node.select_network(genesis.id());
    Ok((node, genesis))
}

/// The note of a job that reads only the ledger. `streams` counts the private ones of its site.
pub(crate) fn omission_note(streams: usize) -> String {
    if streams == 0 {
        return "note: private and paid readings are omitted, because the ledger has only their \
                digests; --with-private adds those of a site, and --gateway those of a gateway"
            .to_owned();
    }
    format!(
        "note: the private streams of the site ({streams}) are omitted; --with-private adds them"
    )
}

/// Repeats a request to the node during an outage.
pub(crate) async fn ask_node<T>(
    output: Output,
    request: impl AsyncFn() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let mut retry = Retry::new(output);
    loop {
        match request().await {
            Err(error) if error.is_transient() => {
                retry.wait(Failure::failed(&error)).await.map_err(|_| error)?;
            }
            answer => return answer,
        }
    }
}
