//! Journal of changes: the signed bodies of a key, in the folder `KEYFILE.changes`.
//!
//! Each account on each network has two folders. `open` has a record of each body without a known
//! result. `done` keeps the records of call ids after that. A record is one file, which is replaced
//! whole, so a reader needs no lock. The TypeScript package reads and writes the same files.
//!
//! Invariant: the record of a call id enters `done` before it leaves `open`.

use std::{
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use weft_client::host::{Finding, NodeClient, Poster, TxOutcome, TxStatus};
use weft_core::{
    codec::{Decode as _, Encode as _},
    digest::{GenesisId, TxId},
    tx::{Payload, SealedBody},
};
use weft_delivery::{Origin, Verdict};
use weft_text::{files::beside, format::hex};

use super::once;
use crate::{ChangeResult, Error, Notes, argument::ONCE};

const ENDING: &str = ".changes";
const OPEN: &str = "open";
const DONE: &str = "done";

/// Records in `open`. Beyond, a new change is refused before it is sent.
const OPEN_MAX: usize = 1_024;

/// Age at which an open body is reported for the last time.
const OPEN_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Bodies that one call reports as open, and its time for all reports. The others are counted.
const REPORTS_MAX: usize = 8;
const REPORT_TIME: Duration = Duration::from_secs(3);

/// A call id is deleted once it has this age and so many newer ones exist. The count also protects
/// the ids from a clock that is wrong by years.
const DONE_AGE_MIN: Duration = Duration::from_secs(90 * 24 * 3_600);
const DONE_COUNT_MIN: usize = 10_000;

/// A signed body.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    body: String,
    sequence: u64,
    /// In ms since the Unix epoch; 0 = never.
    expires: u64,
    /// Receivers and amounts, if the body moves money.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) summary: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) once: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) settled: Option<Settled>,
    #[serde(with = "sealed_hex")]
    pub(super) sealed: SealedBody,
}

/// A status that can never change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Settled {
    /// The transaction id, if a node has attached the body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<String>,
    #[serde(flatten)]
    pub(super) status: TxStatus,
}

/// The records of one account on one network.
pub struct Journal {
    folder: PathBuf,
    address: String,
}

impl Record {
    pub(super) fn new(sealed: SealedBody, summary: Option<String>, once: Option<String>) -> Self {
        Self {
            body: sealed.body.id().to_string(),
            sequence: sealed.body.sequence.0,
            expires: sealed.body.expires.as_millis(),
            summary,
            once,
            settled: None,
            sealed,
        }
    }

    /// Tells the running call the state of the body, if the body moves money.
    pub(super) fn announce(&self) {
        let result = match self.settled.as_ref().map(Settled::refusal) {
            None => ChangeResult::Open,
            Some(None) => ChangeResult::Applied,
            Some(Some(_)) => ChangeResult::Refused,
        };
        if self.summary.is_some() || matches!(self.sealed.body.payload, Payload::ChannelOpen(_)) {
            once::record(Some((self.sealed.body.id(), result)));
        }
    }

    fn name(&self) -> String {
        self.once.as_deref().map_or_else(|| format!("{}.json", self.body), name_of_id)
    }
}

impl Settled {
    pub(super) fn of(id: Option<TxId>, status: TxStatus) -> Self {
        Self { id: id.map(|id| id.to_string()), status }
    }

    /// The outcome, unless the body took effect.
    pub(super) fn refusal(&self) -> Option<&TxOutcome> {
        self.status.outcome.as_ref().filter(|outcome| !outcome.is_applied())
    }
}

impl Journal {
    /// The journal beside the key `stem`, for the account and the network of `poster`.
    pub fn of(stem: &Path, poster: &Poster) -> Self {
        Self::new(stem, poster.genesis(), poster.address())
    }

    pub fn new(stem: &Path, genesis: GenesisId, address: String) -> Self {
        let network = String::from_iter(genesis.to_string().chars().take(16));
        let account = String::from_iter(address.chars().skip(address.len().saturating_sub(16)));
        Self { folder: folder_of(stem).join(format!("{network}-{account}")), address }
    }

    /// Whether the key `stem` has a journal on any network.
    pub fn exists(stem: &Path) -> bool {
        folder_of(stem).is_dir()
    }

    /// Copies all records to the journal of the account's next key, which keeps the call ids.
    pub fn copy_to(&self, next: &Self) -> Result<(), Error> {
        for state in [OPEN, DONE] {
            for (_, path) in self.list(state) {
                next.write(state, &read(&path)?.ok_or_else(|| unusable(&path, &"it vanished"))?)?;
            }
        }
        Ok(())
    }

    /// Reports the bodies that earlier calls left open. `closes`: a result is reported only once.
    pub async fn report(&self, node: &NodeClient, notes: Notes, closes: bool) {
        let deadline = Instant::now() + REPORT_TIME;
        let mut open = 0;
        for (age, path) in self.list(OPEN) {
            if open >= REPORTS_MAX {
                open += 1;
                continue;
            }
            // A damaged record of a call id stops the call with that id.
            let Ok(Some(mut record)) = read(&path) else { continue };
            let found = node.examine(&self.address, &record.sealed.body, Origin::Journal);
            let found = timeout_at(deadline, found).await.ok().and_then(Result::ok);
            let verdict = found.as_ref().map(|found| found.verdict);
            let is_last = match found {
                Some(Finding {
                    verdict: Verdict::Applied | Verdict::Refused(_),
                    id,
                    status,
                    ..
                }) => {
                    record.settled = Some(Settled::of(id, status));
                    true
                }
                Some(found) => found.verdict == Verdict::Pruned || age > OPEN_AGE_MAX,
                None => false,
            };
            note(&record, verdict, notes);
            if is_last && closes {
                self.close(&record);
            }
            open += usize::from(!is_last);
        }
        if open > REPORTS_MAX {
            let more = open - REPORTS_MAX;
            notes.note(&format!("warning: {more} further earlier transactions may be open"));
        }
    }

    /// Tells the running call the state of an earlier body with its id. Returns whether one exists.
    pub fn recall(&self) -> Result<bool, Error> {
        let found = self.find()?.inspect(Record::announce);
        once::mark_recalled();
        Ok(found.is_some())
    }

    /// Frees the running call's id if its body took effect only in a history that `node` has left.
    pub(crate) async fn forget_abandoned(&self, node: &NodeClient) -> Result<(), Error> {
        let Some(record) = self.find()? else { return Ok(()) };
        let (Some(id), Some(settled)) = (&record.once, &record.settled) else { return Ok(()) };
        if settled.refusal().is_none() {
            let found = node.examine(&self.address, &record.sealed.body, Origin::Journal).await?;
            if matches!(found.verdict, Verdict::Refused(_)) {
                self.forget(id);
            }
        }
        Ok(())
    }

    /// The record of the running call's id.
    pub(super) fn find(&self) -> Result<Option<Record>, Error> {
        let Some(name) = once::id().as_deref().map(name_of_id) else { return Ok(None) };
        let open = read(&self.folder.join(OPEN).join(&name))?;
        Ok(read(&self.folder.join(DONE).join(&name))?.or(open))
    }

    /// Frees an id whose body has its result.
    pub(crate) fn forget(&self, id: &str) {
        // A record that stays only lets the next call find the same body again.
        let _ = fs::remove_file(self.folder.join(DONE).join(name_of_id(id)));
    }

    /// Frees the running call's id, whose body stays open without it. Not for a payment, because
    /// the next call with that id signs a second body.
    pub(crate) fn detach(&self) -> Result<(), Error> {
        let Some(record) = self.find()? else { return Ok(()) };
        let path = self.folder.join(OPEN).join(record.name());
        self.store(&Record { once: None, ..record })?;
        fs::remove_file(&path).map_err(|error| unusable(&path, &error))
    }

    /// Fails if too many bodies are open.
    pub(super) fn require_room(&self) -> Result<(), Error> {
        if self.list(OPEN).len() < OPEN_MAX {
            return Ok(());
        }
        Err(Error::failed(format!("{OPEN_MAX} earlier transactions of this key are open"))
            .next("check `weft status`, and retry when the network makes transactions final"))
    }

    pub(super) fn store(&self, record: &Record) -> Result<(), Error> {
        self.write(OPEN, record)
    }

    /// Ends the reports of a record. After a failure it stays open, and the next call closes it.
    pub(super) fn close(&self, record: &Record) {
        if record.once.is_none() || self.write(DONE, record).is_ok() {
            let _ = fs::remove_file(self.folder.join(OPEN).join(record.name()));
        }
        // One call in 256 pays for the listing.
        if record.once.is_some() && record.body.starts_with("00") {
            let older = self.list(DONE).into_iter().rev().skip(DONE_COUNT_MIN);
            for (_, path) in older.filter(|(age, _)| *age > DONE_AGE_MIN) {
                let _ = fs::remove_file(path);
            }
        }
    }

    fn write(&self, state: &str, record: &Record) -> Result<(), Error> {
        let folder = self.folder.join(state);
        let path = folder.join(record.name());
        let write = || {
            if !folder.is_dir() {
                fs::create_dir_all(&folder)?;
                folder.ancestors().take(3).try_for_each(weft_durable::sync_parent)?;
            }
            weft_durable::replace_file(&path, &serde_json::to_vec_pretty(record)?)
        };
        write().map_err(|error: io::Error| {
            Error::failed(format!("cannot write {}: {error}", path.display()))
        })
    }

    /// The files of a folder with their ages, the oldest first.
    fn list(&self, state: &str) -> Vec<(Duration, PathBuf)> {
        let entries = fs::read_dir(self.folder.join(state)).into_iter().flatten().flatten();
        let aged = entries.filter_map(|entry| {
            let age = entry.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
            (entry.path().extension()? == "json").then(|| (age, entry.path()))
        });
        let mut files = Vec::from_iter(aged);
        files.sort_by(|one, other| other.cmp(one));
        files
    }
}

/// A link to a key file has the journal of that file, so that a repeat through it pays nothing.
fn folder_of(stem: &Path) -> PathBuf {
    let target = stem.is_symlink().then(|| fs::canonicalize(stem).ok()).flatten();
    beside(target.as_deref().unwrap_or(stem), ENDING)
}

fn note(record: &Record, verdict: Option<Verdict>, notes: Notes) {
    let (result, text) = match &record.settled {
        Some(settled) => match settled.refusal() {
            None => (ChangeResult::Applied, "took effect".to_owned()),
            Some(refusal) => (ChangeResult::Refused, format!("had no effect: {}", refusal.detail)),
        },
        None if verdict == Some(Verdict::Pruned) => {
            (ChangeResult::Open, "may have taken effect; ask an archive node".to_owned())
        }
        None => (ChangeResult::Open, "is still open, and can take effect".to_owned()),
    };
    let what = record.summary.as_ref().map(|it| format!(" ({it})")).unwrap_or_default();
    let fields = [("body", record.body.as_str().into()), ("result", result.name().into())];
    notes.note_with(&format!("the earlier transaction {}{what} {text}", record.body), &fields);
}

/// Hexadecimal digits are a valid name on each file system, also where case does not count.
fn name_of_id(id: &str) -> String {
    format!("id-{}.json", hex(id.as_bytes()))
}

fn read(path: &Path) -> Result<Option<Record>, Error> {
    match weft_durable::read_text(path) {
        Ok(text) => serde_json::from_str(&text).map_err(|error| unusable(path, &error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unusable(path, &error)),
    }
}

fn unusable(path: &Path, cause: &dyn Display) -> Error {
    Error::failed(format!("cannot read {}: {cause}", path.display())).next(format!(
        "restore the file; or check `weft history`, and remove the file, which frees its id of \
         {ONCE}"
    ))
}

mod sealed_hex {
    use serde::{Deserializer, Serializer, de::Error as _};

    use super::*;

    pub(super) fn serialize<S: Serializer>(sealed: &SealedBody, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&hex(&sealed.to_bytes()))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<SealedBody, D::Error> {
        let bytes = HEXLOWER.decode(String::deserialize(from)?.as_bytes());
        SealedBody::from_bytes(&bytes.map_err(D::Error::custom)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use weft_core::address::NetworkKind;

    use super::*;

    #[test]
    fn released_record_opens() {
        let text = include_str!("../../../../testing/compat/files/change.json");
        let record: Record = serde_json::from_str(text).unwrap();
        assert_eq!(record.body, record.sealed.body.id().to_string());
        assert_eq!(record.name(), "id-696e766f6963652037.json");
        assert!(record.settled.as_ref().unwrap().status.outcome.as_ref().unwrap().is_applied());
        let summary = once::summary(&record.sealed.body.payload, NetworkKind::Test);
        assert_eq!(summary, record.summary);
    }
}
