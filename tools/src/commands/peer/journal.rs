//! Journal of a listener: the ids of its last commands, so that a repeat runs no program.
//!
//! The file has one line of JSON when a command begins, and one with its reply.
//!
//! Invariant: the first line is on disk before the program starts.

use std::{
    collections::{HashMap, VecDeque},
    fs::File,
    io::{self, Write as _},
    path::PathBuf,
};

use serde::{Deserialize, Serialize};
use weft_core::digest::Hasher;
use weft_text::format::hex;

use crate::peers::frames::{Reply, ReplyKind};

/// Number of ids that are kept. The sender with the most ids loses its oldest one.
const IDS_MAX: usize = 10_000;

/// Number of lines from which the file is written anew.
const LINES_MAX: usize = 3 * IDS_MAX;

/// Maximum length of a kept reply, in bytes. A repeat gets its beginning.
const REPLY_BYTES_MAX: usize = 1_024;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Record {
    peer: String,
    id: String,
    /// Digest of name and data.
    request: String,
    /// The reply in hexadecimal; `None` while the program runs.
    reply: Option<String>,
}

pub(super) struct Journal {
    path: PathBuf,
    by_peer: HashMap<String, VecDeque<Record>>,
    count: usize,
    lines: usize,
}

impl Record {
    pub(super) fn new(peer: &str, id: &str, name: &str, data: &[u8]) -> Self {
        let hasher = Hasher::personal(b"weft.pid").chain(name.as_bytes()).chain(&[0]);
        let request = hex(&hasher.chain(data).finish());
        Self { peer: peer.to_owned(), id: id.to_owned(), request, reply: None }
    }

    pub(super) fn with_reply(self, reply: &Reply) -> Self {
        let bytes = reply.to_bytes();
        Self { reply: Some(hex(bytes.get(..=REPLY_BYTES_MAX).unwrap_or(&bytes))), ..self }
    }
}

impl Journal {
    /// Reads the file, if it exists. A line that a crash has cut belongs to no program that ran.
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes?,
        };
        let mut journal = Self { path, by_peer: HashMap::new(), count: 0, lines: 0 };
        let lines = bytes.split(|byte| *byte == b'\n');
        lines.filter_map(|line| serde_json::from_slice(line).ok()).for_each(|it| journal.keep(it));
        Ok(journal)
    }

    /// Returns the reply to `new` if its id is known.
    pub(super) fn repeat(&self, new: &Record) -> Option<Reply> {
        let known = self.by_peer.get(&new.peer)?.iter().find(|known| known.id == new.id)?;
        if known.request != new.request {
            return Some(Reply::new(ReplyKind::Failed, "the id belongs to another command"));
        }
        let bytes =
            known.reply.as_ref().and_then(|it| data_encoding::HEXLOWER.decode(it.as_bytes()).ok());
        let open = || Reply::new(ReplyKind::Open, "the command runs, or was interrupted");
        Some(Reply { is_repeat: true, ..bytes.map_or_else(open, |bytes| Reply::parse(&bytes)) })
    }

    /// Adds a record durably. Blocks.
    pub(super) fn store(&mut self, record: Record) -> io::Result<()> {
        if self.lines == 0 || self.lines >= LINES_MAX {
            let records = self.by_peer.values().flatten();
            let lines = records.map(line).collect::<io::Result<Vec<_>>>()?;
            weft_durable::replace_private_file(&self.path, &lines.concat())?;
            self.lines = self.count;
        }
        let mut file = File::options().append(true).create(true).open(&self.path)?;
        file.write_all(&line(&record)?)?;
        file.sync_data()?;
        self.keep(record);
        Ok(())
    }

    fn keep(&mut self, record: Record) {
        self.lines += 1;
        let own = self.by_peer.entry(record.peer.clone()).or_default();
        if let Some(known) = own.iter_mut().rfind(|known| known.id == record.id) {
            *known = record;
            return;
        }
        own.push_back(record);
        self.count += 1;
        if self.count > IDS_MAX {
            self.by_peer.values_mut().max_by_key(|own| own.len()).and_then(VecDeque::pop_front);
            self.by_peer.retain(|_, own| !own.is_empty());
            self.count -= 1;
        }
    }
}

/// The line begins with its newline, so that it does not continue a line that was cut.
fn line(record: &Record) -> io::Result<Vec<u8>> {
    Ok([&b"\n"[..], &serde_json::to_vec(record)?].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_answers_repeats_after_a_cut_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ids");
        let sample = include_str!("../../../../testing/compat/files/peer.ids");
        std::fs::write(&path, format!("{sample}\n{{\"peer\":")).unwrap();
        let record = |id| Record::new("guest", id, "open", b"");
        Journal::open(path.clone()).unwrap().store(record("c")).unwrap();
        let journal = Journal::open(path).unwrap();
        let kinds = ["a", "b", "c", "d"].map(|id| journal.repeat(&record(id)).map(|it| it.kind));
        assert_eq!(
            kinds,
            [Some(ReplyKind::Done), Some(ReplyKind::Open), Some(ReplyKind::Open), None]
        );
        assert!(journal.repeat(&Record::new("other", "a", "open", b"")).is_none());
        let other_data = journal.repeat(&Record::new("guest", "a", "open", b"x"));
        assert_eq!(other_data.unwrap().kind, ReplyKind::Failed);
    }
}
