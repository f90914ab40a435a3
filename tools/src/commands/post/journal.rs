//! Import journal: the progress of each file import, in `KEYFILE.imports` beside the key file.
//!
//! Readings are posted in groups. The sequence numbers and the time of a group are on disk before
//! it is posted. A command that resumes an import builds the same bodies from them, and a node
//! stores a body only once.
//!
//! Invariant: no other command uses the sequence numbers of a group in the journal.

use std::{
    hash::Hasher as _,
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128 as _, SipHasher24};
use weft_api::NewReading;
use weft_text::files::beside;

/// Maximum number of imports in the journal. Beyond it, the oldest one is dropped.
const IMPORTS_MAX: usize = 64;

/// Identity of an import: the same command gives the same identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Import {
    pub(super) genesis: String,
    pub(super) stream: String,
    pub(super) file: PathBuf,
}

/// Progress of an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    #[serde(flatten)]
    pub(super) import: Import,
    /// Readings before the last group. All of them are posted.
    pub(super) posted: u64,
    /// Readings of the last group; 0 if the import is complete.
    pub(super) count: u64,
    /// Sequence number of the first reading of the group.
    pub(super) sequence: u64,
    /// Time of its readings without a timestamp, in ms since 1970.
    pub(super) time: u64,
    /// Whether the group is posted in batches, each under one sequence number.
    #[serde(default)]
    pub(super) batch: bool,
    /// Digest of all readings up to the end of the group.
    pub(super) digest: String,
}

impl Progress {
    /// Readings up to the end of the last group.
    pub(super) const fn end(&self) -> u64 {
        self.posted.saturating_add(self.count)
    }
}

/// The journal of one key.
pub(super) struct Journal {
    path: PathBuf,
    imports: Vec<Progress>,
}

impl Journal {
    /// Reads the journal beside a key file. An unreadable journal counts as empty.
    pub(super) fn open(key: &Path) -> Self {
        let path = beside(key, ".imports");
        let text = weft_durable::read_text(&path).unwrap_or_default();
        Self { path, imports: serde_json::from_str(&text).unwrap_or_default() }
    }

    /// The progress of an import that ended or was interrupted.
    pub(super) fn find(&self, import: &Import) -> Option<&Progress> {
        self.imports.iter().find(|progress| progress.import == *import)
    }

    /// Writes the progress of an import to disk.
    pub(super) fn keep(&mut self, progress: Progress) -> io::Result<()> {
        self.imports.retain(|other| other.import != progress.import);
        if self.imports.len() >= IMPORTS_MAX {
            self.imports.remove(0);
        }
        self.imports.push(progress);
        self.write()
    }

    /// Removes an import.
    pub(super) fn forget(&mut self, import: &Import) -> io::Result<()> {
        let count = self.imports.len();
        self.imports.retain(|other| other.import != *import);
        if self.imports.len() == count { Ok(()) } else { self.write() }
    }

    fn write(&self) -> io::Result<()> {
        weft_durable::replace_file(&self.path, &serde_json::to_vec_pretty(&self.imports)?)
    }
}

/// Digest of readings in their order.
#[derive(Clone, Default)]
pub(super) struct Digest(SipHasher24);

impl Digest {
    /// Adds a reading. `has_time`: its time comes from the file.
    pub(super) fn add(&mut self, reading: &NewReading, has_time: bool) {
        let time = if has_time { reading.time.as_millis() } else { 0 };
        self.0.write(&time.to_le_bytes());
        self.0.write(&reading.content_type.0.to_le_bytes());
        self.0.write(&(reading.bytes.len() as u64).to_le_bytes());
        self.0.write(&reading.bytes);
    }

    /// The text for a group. Its ending keeps a program without batches from resuming such a group.
    pub(super) fn text(&self, group: &Progress) -> String {
        let ending = if group.batch { "-batch" } else { "" };
        format!("{:032x}{ending}", self.0.finish128().as_u128())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn progress(name: usize, posted: u64) -> Progress {
        let import = Import { genesis: "g".to_owned(), stream: name.to_string(), file: "f".into() };
        let digest = "d".to_owned();
        Progress { import, posted, count: 1, sequence: 2, time: 3, batch: true, digest }
    }

    #[test]
    fn journal_keeps_the_last_progress_of_each_import() {
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("my.key");
        let mut journal = Journal::open(&key);
        for name in 0..=IMPORTS_MAX {
            journal.keep(progress(name, 1)).unwrap();
            journal.keep(progress(name, 5)).unwrap();
        }
        let mut journal = Journal::open(&key);
        assert_eq!(journal.find(&progress(0, 0).import), None, "the oldest");
        assert_eq!(journal.find(&progress(9, 0).import), Some(&progress(9, 5)));
        journal.forget(&progress(9, 0).import).unwrap();
        assert_eq!(Journal::open(&key).find(&progress(9, 0).import), None);
        fs::write(beside(&key, ".imports"), "scribble").unwrap();
        assert_eq!(Journal::open(&key).find(&progress(8, 0).import), None);
    }
}
