//! Second history: the text about it, and the files with which a node leaves its own history.
//!
//! The file `abandoned` beside the store has the time in ms and the last signed round of a history
//! that the operator has given up.
//!
//! Invariant: that round is on disk before the store with the signing memory moves.

use std::{
    fmt, io,
    path::{Path, PathBuf},
};

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_api::{machine_time, status::SecondHistoryView};
use weft_core::{
    codec::Encode as _,
    commit::Signer,
    machine::{AbandonedHistory, Archive, HistoryEvidence, Reads, SecondHistory},
    time::Time,
    units::Round,
};
use weft_storage::{FjallStore, Store as _};

use super::chain_marker::ChainMarker;

const FILE: &str = "abandoned";

/// Name of the store in a data directory.
const STORE: &str = "store";

/// The cache of a store that is read once.
const CACHE_BYTES: u64 = 8 << 20;

/// The signed votes of two histories.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = HistoryEvidence))]
pub struct HistoryEvidenceView {
    /// The discovery.
    history: SecondHistoryView,
    /// Votes for the chain of this node, each encoded as a signer of a certificate, in hexadecimal.
    own: Vec<String>,
    /// Votes for the other chain, in the same form.
    other: Vec<String>,
}

/// A store that no node runs on.
pub struct StoppedStore {
    store: FjallStore,
    dir: PathBuf,
    is_cut: bool,
}

pub(crate) fn describe_discovery(history: SecondHistory) -> SecondHistoryView {
    SecondHistoryView {
        commit: history.commit.index.0,
        id: history.commit.id,
        seen_at: history.seen_at.as_millis(),
        stopped: history.is_stopped,
    }
}

impl From<&HistoryEvidence> for HistoryEvidenceView {
    fn from(evidence: &HistoryEvidence) -> Self {
        let encode = |signers: &[Signer]| {
            signers.iter().map(|signer| HEXLOWER.encode(&signer.to_bytes())).collect()
        };
        let history = describe_discovery(evidence.history);
        Self { history, own: encode(&evidence.own), other: encode(&evidence.other) }
    }
}

impl StoppedStore {
    /// Opens the store in the folder `dir`; `None` if that folder has none. Blocks.
    pub fn open(dir: &Path) -> io::Result<Option<Self>> {
        if !Self::exists(dir)? {
            return Ok(None);
        }
        let config = weft_storage::Config { cache_bytes: CACHE_BYTES };
        let opened = FjallStore::open(&dir.join(STORE), config).map_err(io::Error::other)?;
        Ok(Some(Self { store: opened.store, dir: dir.to_owned(), is_cut: opened.lost.is_some() }))
    }

    /// Whether the folder `dir` has a store.
    pub fn exists(dir: &Path) -> io::Result<bool> {
        dir.join(STORE).try_exists()
    }

    /// Whether the disk has lost the end of the store.
    pub const fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// The records, in which a failed read looks like a missing one until [`Self::check`].
    pub fn reads(&self) -> &dyn Reads {
        &self.store
    }

    /// Fails if a read has failed.
    pub fn check(&self) -> io::Result<()> {
        self.store.health().map_err(io::Error::other)
    }

    /// Runs `read`, to which a failed read looks like a missing record. Blocks.
    pub fn read<T>(&self, read: impl FnOnce(&dyn Reads) -> T) -> io::Result<T> {
        let found = read(&self.store);
        self.check().map(|()| found)
    }

    /// Moves the store from its data directory into the folder `to`. The node then starts empty,
    /// fetches the chain of its peers, and signs no round again.
    pub fn abandon(self, to: &Path) -> io::Result<()> {
        let signed = self.read(|store| Archive::new(store).last_signed_round())?;
        let Self { store, dir, .. } = self;
        drop(store);
        write(&dir, signed.unwrap_or_default())?;
        ChainMarker::Started.write(&dir)?;
        weft_durable::rename(&dir.join(STORE), &to.join(STORE))?;
        weft_durable::sync_parent(&dir.join(STORE))
    }
}

impl fmt::Debug for StoppedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoppedStore").field("dir", &self.dir).finish_non_exhaustive()
    }
}

/// Gives up each other history that the committee has signed until now. The store stays.
pub fn accept(data_dir: &Path) -> io::Result<()> {
    write(data_dir, Round::ZERO)
}

/// The history that the operator has given up. The default stands for none.
pub(crate) fn read(data_dir: &Path) -> io::Result<AbandonedHistory> {
    let text = match weft_durable::read_text(data_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(AbandonedHistory::default());
        }
        text => text?,
    };
    let parse = || {
        let (until, signed) = text.trim().split_once(' ')?;
        let until = Time::from_millis(until.parse().ok()?);
        Some(AbandonedHistory { until, signed: Round(signed.parse().ok()?) })
    };
    parse().ok_or_else(|| {
        let path = data_dir.join(FILE);
        io::Error::other(format!("{} has no time and round; restore it", path.display()))
    })
}

/// The cause and the next step.
pub(crate) fn describe(history: &SecondHistory) -> String {
    let commit = history.commit.index;
    if history.is_stopped {
        return format!(
            "the committee has signed a second history, which does not continue commit {commit} of \
             this node, so the node has stopped; ask the other operators what happened, and keep \
             /v1/second-history as evidence; to follow the other history, restart a site with \
             `weft up --rejoin`, and another node with an empty data directory"
        );
    }
    String::from(
        "the committee has signed a second history: a peer has commits that the validators have \
         replaced, as from older copies of their stores, and that peer is cut off; tell the other \
         operators; to keep the present history, restart a site with `weft up --accept-rollback`, \
         or begin an epoch with `weft committee`",
    )
}

fn write(data_dir: &Path, signed: Round) -> io::Result<()> {
    let before = read(data_dir)?;
    let until = machine_time().max(before.until).as_millis();
    let signed = signed.max(before.signed).0;
    weft_durable::replace_file(&data_dir.join(FILE), format!("{until} {signed}\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_acceptance_keeps_the_signed_round_and_a_damaged_file_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), AbandonedHistory::default());
        write(dir.path(), Round(70)).unwrap();
        accept(dir.path()).unwrap();
        assert_eq!(read(dir.path()).unwrap().signed, Round(70));
        std::fs::write(dir.path().join(FILE), "70\n").unwrap();
        assert!(read(dir.path()).is_err() && accept(dir.path()).is_err());

        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/compat/files");
        assert_eq!(read(Path::new(samples)).unwrap().signed, Round::new(1, 70));
    }
}
