//! Journal of changes: the signed bodies of a key, in the folder `KEYFILE.changes`.
//!
//! Each account on each network has two folders. `open` has a record of each body without a known
//! result. `done` keeps the records of call ids after that. A record is one file, which is replaced
//! whole, so a reader needs no lock. The TypeScript package reads and writes the same files.
//!
//! Invariant: the record of a call id enters `done` before it leaves `open`.

use std::{
    collections::BTreeSet,
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use weft_api::{Finding, NodeClient, Poster};
use weft_core::{
    digest::{BodyId, GenesisId, KeyId},
    tx::Payload,
};
use weft_delivery::{Origin, Verdict};
use weft_keys::account_file;
use weft_site_api::changes::{Record, Settled};
use weft_text::{argument::ONCE, files::beside, format::hex};

use super::{once, owner::OwnerSigner};
use crate::{ChangeResult, Error, Notes, site::OWNER_KEY};

const ENDING: &str = ".changes";
const OPEN: &str = "open";
const DONE: &str = "done";

/// File of a login's journal whose ids the site has.
const HANDED_OVER: &str = "handed-over";

/// Records in `open`. Beyond, a new change is refused before it is sent.
const OPEN_MAX: usize = 1_024;

/// Age at which an open body is reported for the last time.
pub const OPEN_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

/// Bodies that one call reports as open, and its time for all reports. The others are counted.
const REPORTS_MAX: usize = 8;
const REPORT_TIME: Duration = Duration::from_secs(3);

/// A call id is deleted once it has this age and so many newer ones exist. The count also protects
/// the ids from a clock that is wrong by years.
pub(super) const DONE_AGE_MIN: Duration = Duration::from_secs(90 * 24 * 3_600);
const DONE_COUNT_MIN: usize = 10_000;

/// Start of the call ids of a shop's top-ups. No argument of a program can contain it. These ids
/// are never deleted, because a payment provider can repeat a payment of any age.
pub const CREDIT_ID_PREFIX: &str = "\0";

/// The records of one account on one network.
pub struct Journal {
    folder: PathBuf,
    address: String,
}

impl Journal {
    /// The journal beside the key `stem`, for the account and the network of `poster`.
    pub fn of(stem: &Path, poster: &Poster) -> Self {
        Self::new(stem, poster.genesis(), poster.address())
    }

    /// The journal that this user's commands have kept for a site whose owner has the key `key`.
    pub fn of_login(key: KeyId, poster: &Poster) -> Option<Self> {
        let stem = account_file::stem(Path::new(OWNER_KEY), key)?;
        Self::exists(&stem).then(|| Self::of(&stem, poster))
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
    pub(crate) fn copy_to(&self, next: &Self) -> Result<(), Error> {
        for state in [OPEN, DONE] {
            for (_, path) in self.list(state) {
                next.write(state, &read(&path)?.ok_or_else(|| unusable(&path, &"it vanished"))?)?;
            }
        }
        Ok(())
    }

    /// Gives `site` the ids that a login has from before the site kept them, once.
    pub async fn hand_over(&self, site: &dyn OwnerSigner) -> Result<(), Error> {
        let mark = self.folder.join(HANDED_OVER);
        if mark.exists() {
            return Ok(());
        }
        for state in [OPEN, DONE] {
            for (_, path) in self.list(state) {
                // A damaged record stops the call with its id.
                if let Ok(Some(record @ Record { once: Some(_), .. })) = read(&path) {
                    site.adopt(record).await?;
                }
            }
        }
        // Without the mark, the next call only repeats this.
        let _ = fs::create_dir_all(&self.folder).and_then(|()| fs::write(mark, ""));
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
                // Only the reports end here. The id keeps its body, which may have taken effect.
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
        let found = self.find()?.inspect(announce);
        once::mark_recalled();
        Ok(found.is_some())
    }

    /// Frees or reopens the running call's id if its body took effect only in a history that `node`
    /// has left. A site that signs the change itself decides that by its own rule.
    ///
    /// A node that lags shows the body as open, which then is only sent again. One that has pruned
    /// the outcome leaves the stored result.
    pub(crate) async fn forget_abandoned(&self, node: &NodeClient) -> Result<(), Error> {
        let Some(record) = self.find()? else { return Ok(()) };
        let (Some(id), Some(settled)) = (&record.once, &record.settled) else { return Ok(()) };
        // A refusal stays, because its caller was told to take a new id and may have paid under
        // that one.
        if settled.refusal().is_none() {
            let found = node.examine(&self.address, &record.sealed.body, Origin::Journal).await?;
            match found.verdict {
                Verdict::Refused(_) => self.forget(id)?,
                Verdict::Open | Verdict::Obstructed => {
                    self.replace(&Record { settled: None, undone: true, ..record })?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The record of the running call's id.
    pub(super) fn find(&self) -> Result<Option<Record>, Error> {
        once::id().map_or(Ok(None), |id| self.find_id(&id))
    }

    pub fn find_id(&self, id: &str) -> Result<Option<Record>, Error> {
        self.find_name(&name_of_id(id))
    }

    /// As [`Self::find_id`], and also beside the earlier keys of a site. A change of the key at the
    /// site gives each login a new journal in the same folder.
    pub(crate) fn find_id_of_any_key(&self, id: &str) -> Result<Option<Record>, Error> {
        if let Some(record) = self.find_id(id)? {
            return Ok(Some(record));
        }
        let (Some(keys), Some(account)) = (self.folder.ancestors().nth(2), self.folder.file_name())
        else {
            return Ok(None);
        };
        for entry in fs::read_dir(keys).into_iter().flatten().flatten() {
            let other = Self { folder: entry.path().join(account), address: self.address.clone() };
            if other.folder.is_dir()
                && let Some(record) = other.find_id(id)?
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// The stored state of `record`, unless another body has taken over its call id.
    pub fn find_same(&self, record: &Record) -> Result<Option<Record>, Error> {
        Ok(self.find_name(&file_name(record))?.filter(|stored| stored.body == record.body))
    }

    /// The readable records without a result, with their ages.
    pub fn open_records(&self) -> Vec<(Duration, Record)> {
        let readable = |(age, path): (_, PathBuf)| Some((age, read(&path).ok()??));
        self.list(OPEN).into_iter().filter_map(readable).collect()
    }

    /// Removes from `bodies` those that have a record. Can read all records.
    pub fn remove_recorded(&self, bodies: &mut BTreeSet<BodyId>) {
        #[derive(Deserialize)]
        struct Named {
            body: String,
        }
        let newest_first = [OPEN, DONE].into_iter().flat_map(|it| self.list(it).into_iter().rev());
        for (_, path) in newest_first {
            let text = weft_durable::read_text(path).unwrap_or_default();
            let named = serde_json::from_str::<Named>(&text).ok();
            if let Some(body) = named.and_then(|named| named.body.parse::<BodyId>().ok()) {
                bodies.remove(&body);
            }
            if bodies.is_empty() {
                return;
            }
        }
    }

    /// Stores `record` in the place of an earlier one with its call id.
    pub fn replace(&self, record: &Record) -> Result<(), Error> {
        if record.settled.is_some() {
            self.close(record);
            return Ok(());
        }
        self.require_room()?;
        self.store(record)?;
        // A record in `done` hides the new one, so a crash before this leaves the earlier state.
        let done = self.folder.join(DONE).join(file_name(record));
        match fs::remove_file(&done).and_then(|()| weft_durable::sync_parent(&done)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unusable(&done, &error)),
            _ => Ok(()),
        }
    }

    fn find_name(&self, name: &str) -> Result<Option<Record>, Error> {
        // A record enters `done` before it leaves `open`, so reading in this order cannot miss a
        // record that another process is closing.
        let open = read(&self.folder.join(OPEN).join(name))?;
        Ok(read(&self.folder.join(DONE).join(name))?.or(open))
    }

    /// Frees an id. An open body stays open without it. Not for an open payment, because the next
    /// call with that id signs a second body.
    pub fn forget(&self, id: &str) -> Result<(), Error> {
        let Some(record) = self.find_id(id)? else { return Ok(()) };
        if record.settled.is_none() {
            self.store(&Record { once: None, ..record })?;
        }
        for state in [OPEN, DONE] {
            // A record that stays only lets the next call find the same body again.
            let _ = fs::remove_file(self.folder.join(state).join(name_of_id(id)));
        }
        Ok(())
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
    pub fn close(&self, record: &Record) {
        let is_freed =
            record.undone && record.settled.as_ref().and_then(Settled::refusal).is_some();
        if is_freed {
            // A body that has stayed open for a day has a record there.
            let _ = fs::remove_file(self.folder.join(DONE).join(file_name(record)));
        }
        if record.once.is_none() || is_freed || self.write(DONE, record).is_ok() {
            let _ = fs::remove_file(self.folder.join(OPEN).join(file_name(record)));
        }
        // One call in 256 pays for the listing.
        if record.once.is_some() && record.body.starts_with("00") {
            let lasting = format!("id-{}", hex(CREDIT_ID_PREFIX.as_bytes()));
            let mut files = self.list(DONE);
            files.retain(|(_, path)| {
                path.file_name().is_some_and(|name| !name.to_string_lossy().starts_with(&lasting))
            });
            let older = files.into_iter().rev().skip(DONE_COUNT_MIN);
            for (_, path) in older.filter(|(age, _)| *age > DONE_AGE_MIN) {
                let _ = fs::remove_file(path);
            }
        }
    }

    fn write(&self, state: &str, record: &Record) -> Result<(), Error> {
        let folder = self.folder.join(state);
        let path = folder.join(file_name(record));
        let write = || {
            if !folder.is_dir() {
                fs::create_dir_all(&folder)?;
                // Up to three folders are new, and a power failure would lose the record with any
                // of them.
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
pub(super) fn folder_of(stem: &Path) -> PathBuf {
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

/// Tells the running call the state of the body, if the body moves money.
pub(crate) fn announce(record: &Record) {
    let result = match record.settled.as_ref().map(Settled::refusal) {
        None => ChangeResult::Open,
        Some(None) => ChangeResult::Applied,
        Some(Some(_)) => ChangeResult::Refused,
    };
    if record.summary.is_some() || matches!(record.sealed.body.payload, Payload::ChannelOpen(_)) {
        once::record(Some((record.sealed.body.id(), result)));
    }
}

fn file_name(record: &Record) -> String {
    record.once.as_deref().map_or_else(|| format!("{}.json", record.body), name_of_id)
}

/// Hexadecimal digits are a valid name on each file system, also where case does not count.
fn name_of_id(id: &str) -> String {
    format!("id-{}.json", hex(id.as_bytes()))
}

fn read(path: &Path) -> Result<Option<Record>, Error> {
    match weft_durable::read_text(path) {
        // A damaged record must not count as missing, or its id would pay a second time.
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

#[cfg(test)]
mod tests {
    use weft_core::address::NetworkKind;

    use super::*;

    #[test]
    fn released_record_opens() {
        let text = include_str!("../../../../testing/compat/files/change.json");
        let record: Record = serde_json::from_str(text).unwrap();
        assert_eq!(record.body, record.sealed.body.id().to_string());
        assert_eq!(file_name(&record), "id-696e766f6963652037.json");
        assert!(record.settled.as_ref().unwrap().status.outcome.as_ref().unwrap().is_applied());
        let summary = once::summary(&record.sealed.body.payload, NetworkKind::Test);
        assert_eq!(summary, record.summary);
    }

    #[test]
    fn the_refusal_of_an_undone_body_frees_its_id_also_after_its_last_report() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal { folder: dir.path().join("journal"), address: String::new() };
        let text = include_str!("../../../../testing/compat/files/change.json");
        let mut record: Record = serde_json::from_str(text).unwrap();
        let id = record.once.clone().unwrap();
        let mut refused = record.settled.take().unwrap();
        refused.status.outcome.as_mut().unwrap().code = "expired".to_owned();
        record.undone = true;
        journal.close(&record);
        assert!(journal.find_id(&id).unwrap().is_some());
        record.settled = Some(refused);
        journal.close(&record);
        assert!(journal.find_id(&id).unwrap().is_none());
    }
}
