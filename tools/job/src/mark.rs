//! Commit mark: the commit that a cursor has reached, which tells its history from another one.
//!
//! A single validator that is restored from a backup makes other commits under the same indexes.
//! An index alone would then skip final data.

use serde::{Deserialize, Serialize};
use weft_api::{ClientError, Finality, NodeClient};
use weft_core::{commit::CommitRecord, digest::CommitId};

/// Hexadecimal digits of an id that a mark keeps. As a number, they stay exact in any JSON tool.
const ID_DIGITS: usize = 13;

/// Index, id and time of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitMark {
    /// Index of the commit.
    pub index: u64,
    /// The first 52 bits of its id.
    pub id: u64,
    /// Its ledger time, in ms since the Unix epoch.
    pub time: u64,
}

/// Relation of the history of a node to a [`CommitMark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeHistory {
    /// The node has the commit, or has passed its index and no longer shows it.
    Reached,
    /// The node can still get the commit. The number is the index of its last commit.
    Behind(u64),
    /// The node has another history.
    Other,
}

impl CommitMark {
    /// A mark from its stored parts.
    pub const fn new(index: u64, id: u64, time: u64) -> Self {
        Self { index, id, time }
    }

    /// The mark of a commit.
    pub fn of(record: &CommitRecord) -> Self {
        Self::new(record.index.0, id_prefix(record.id()), record.time.as_millis())
    }

    /// The mark of the last commit of a node.
    pub fn of_last(finality: &Finality) -> Self {
        Self::new(finality.committed, id_prefix(finality.commit), finality.time)
    }

    /// The mark of the last certified commit, which no committee recovery drops. `None` if the node
    /// does not show that commit.
    pub async fn of_certified(node: &NodeClient) -> Result<Option<Self>, ClientError> {
        let Finality { certified, committed, .. } = node.status().await?.finality;
        Self::fetch(node, certified.min(committed)).await
    }

    /// Whether one history can have this commit and that of `record`.
    pub fn admits(self, record: &CommitRecord) -> bool {
        let is_next = record.index.0.checked_sub(1) == Some(self.index);
        self.fits(Self::of(record)) && (!is_next || id_prefix(record.previous) == self.id)
    }

    /// Compares the mark with the history of a node.
    pub async fn compare(self, node: &NodeClient) -> Result<NodeHistory, ClientError> {
        let last = Self::of_last(&node.status().await?.finality);
        if !self.fits(last) {
            return Ok(NodeHistory::Other);
        }
        if last.index < self.index {
            return Ok(NodeHistory::Behind(last.index));
        }
        let found =
            if last.index == self.index { None } else { Self::fetch(node, self.index).await? };
        Ok(if found.is_none_or(|it| it.id == self.id) {
            NodeHistory::Reached
        } else {
            NodeHistory::Other
        })
    }

    /// The cause of an error for [`NodeHistory::Other`].
    pub fn describe_conflict(self) -> String {
        format!(
            "the node has another history than the cursor, which ends with commit {} ({:013x}); \
             a validator may have been restored from a backup",
            self.index, self.id
        )
    }

    /// `None` for the genesis, for a pruned commit, and with a token that does not open commits.
    async fn fetch(node: &NodeClient, index: u64) -> Result<Option<Self>, ClientError> {
        if index == 0 {
            return Ok(None);
        }
        match node.commit(Some(index)).await {
            Ok(commit) => Ok(Some(Self::new(index, id_prefix(commit.id), commit.time))),
            Err(error) if error.problem().is_some_and(|it| (401..=404).contains(&it.status)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// In one history, the times of commits ascend with their indexes.
    fn fits(self, other: Self) -> bool {
        if self.index == other.index {
            return self.id == other.id;
        }
        self.index.cmp(&other.index) == self.time.cmp(&other.time)
    }
}

fn id_prefix(id: CommitId) -> u64 {
    let id = id.to_string();
    id.get(..ID_DIGITS).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
}
