//! Second history at a site: its report, the refusal of changes, and the way back.
//!
//! ```text
//! stopped -- leave --> fetches the other history -- list --> repeats -- complete --> rejoined
//!
//! abandoned/TIME/evidence.json       the votes for both histories
//! abandoned/TIME/store/              the ledger of the abandoned history
//! abandoned/TIME/transactions.json   the site's transactions that the other history lacks
//! ```
//!
//! Invariants: the move of the store alone begins a rejoin, and nothing is deleted. Until the
//! rejoin is complete, nothing else signs for the site and no Grant opens a reading: the other
//! history can lack a revocation, and a repeat needs the sequence of its original.

mod abandoned;
mod repeat;

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, time::sleep};
use weft_core::{
    machine::{Archive, SecondHistory, SubmissionStatus},
    time::Time,
};
use weft_gateway::hosted::Rewind;
use weft_node::history::{HistoryEvidenceView, StoppedStore};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::api::{AbandonedState, AbandonedTransaction, Rejoined};
use weft_text::format::date;

use crate::{
    access::AccessStore,
    folder::{Folder, cannot_use, read_optional, write_secret},
    site::Site,
};

const EVIDENCE_FILE: &str = "evidence.json";
const LIST_FILE: &str = "transactions.json";

/// The format of [`LIST_FILE`].
const LIST_FORMAT: u32 = 1;

/// Number of lost transactions in the status. The file has all.
const SHOWN_MAX: usize = 20;

/// Pause after a step that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The findings of the node, and the histories that the site has left.
pub(crate) struct History {
    node: watch::Receiver<SubmissionStatus>,
    /// The oldest first.
    rejoins: watch::Sender<Vec<Rejoin>>,
    /// The last failure of the running rejoin.
    problem: Mutex<Option<String>>,
}

#[derive(Clone)]
struct Rejoin {
    seen_at: u64,
    folder: PathBuf,
    /// `None` until the node has the other history.
    list: Option<List>,
}

/// The content of [`LIST_FILE`].
#[derive(Clone, Serialize, Deserialize)]
struct List {
    format: u32,
    /// The first abandoned commit that the other history can lack.
    first_commit: u64,
    complete: bool,
    /// In ms since the Unix epoch; 0 until the list is complete.
    #[serde(default)]
    completed_at: u64,
    /// Number of bodies with readings that the other history has refused.
    refused_readings: u64,
    /// In the order of the abandoned ledger.
    transactions: Vec<AbandonedTransaction>,
}

/// Moves the store of a node that has stopped at a second history aside. Returns the note for the
/// owner. The caller has locked `folder`.
pub(crate) fn leave(folder: &Folder, access: &AccessStore) -> Result<String, Error> {
    let failed = |error| cannot_use(&folder.node(), &error);
    let nothing = || "note: nothing to rejoin: no second history has stopped this site".to_owned();
    let Some(store) = StoppedStore::open(&folder.node()).map_err(failed)? else {
        return Ok(nothing());
    };
    let evidence = store.read(|reads| Archive::new(reads).second_history()).map_err(failed)?;
    let Some(evidence) = evidence.filter(|evidence| evidence.history.is_stopped) else {
        return Ok(nothing());
    };
    // The name follows from the store, so a repeat after a kill uses the same folder.
    let aside = folder.abandoned().join(evidence.history.seen_at.as_millis().to_string());
    write_json(&aside.join(EVIDENCE_FILE), &HistoryEvidenceView::from(&evidence))?;
    for created in [&aside, &folder.abandoned()] {
        weft_durable::sync_parent(created).map_err(|error| cannot_use(created, &error))?;
    }
    access.update(|access| {
        access.is_behind = true;
        Ok(())
    })?;
    store.abandon(&aside).map_err(failed)?;
    Ok(format!(
        "note: the site leaves its history, and keeps it in {}; `weft status` shows when it has \
         rejoined, and the payments that the other history lacks",
        aside.display()
    ))
}

/// Completes each rejoin. Call it once the node has caught up.
pub(crate) async fn complete(site: &Site) {
    let history = &site.history;
    while let Some(rejoin) = history.first_open() {
        let result = Box::pin(repeat::advance(site, &rejoin)).await;
        let stored = result.and_then(|list| history.store(&rejoin, list));
        let problem = stored.err().map(|error| error.to_string());
        let has_failed = problem.is_some();
        *history.problem.lock() = problem;
        if has_failed {
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl History {
    pub(crate) fn open(
        folder: &Folder,
        node: watch::Receiver<SubmissionStatus>,
    ) -> Result<Self, Error> {
        let rejoins = watch::Sender::new(read_rejoins(&folder.abandoned())?);
        Ok(Self { node, rejoins, problem: Mutex::default() })
    }

    /// The second history that needs the owner.
    pub(crate) fn second(&self) -> Option<SecondHistory> {
        self.node.borrow().witness.second_history
    }

    pub(crate) fn is_rejoining(&self) -> bool {
        self.rejoins.borrow().iter().any(Rejoin::is_open)
    }

    pub(crate) async fn await_rejoined(&self) {
        let is_done = |rejoins: &Vec<Rejoin>| !rejoins.iter().any(Rejoin::is_open);
        // This value has the sender, so the wait cannot fail.
        let _ = self.rejoins.subscribe().wait_for(is_done).await;
    }

    /// Fails while the site may sign no change.
    pub(crate) fn require_one(&self) -> Result<(), Error> {
        if self.second().is_some_and(|history| history.is_stopped) {
            let cause = "the site has stopped, because the committee has signed a second history";
            return Err(Error::new(ErrorKind::Refused, cause)
                .with_code("second_history")
                .next("nothing was changed; `weft doctor` names the way back"));
        }
        self.require_rejoined()
    }

    /// Fails while the ledger can lack shares that the rejoin brings back.
    pub(crate) fn require_rejoined(&self) -> Result<(), Error> {
        if self.is_rejoining() {
            let cause = "the site rejoins its network after a second history";
            return Err(Error::new(ErrorKind::Refused, cause)
                .with_code("rejoining")
                .next("nothing was changed; retry when `weft status` shows that it has rejoined"));
        }
        Ok(())
    }

    /// Tells whether a place in the ledger that was stored at `time` is still valid.
    pub(crate) fn rewind_since(&self, time: Time) -> Rewind {
        if self.is_rejoining() {
            return Rewind::Unknown;
        }
        let rejoins = self.rejoins.borrow();
        let lists = rejoins.iter().filter_map(|rejoin| rejoin.list.as_ref());
        let later = lists.filter(|list| list.completed_at >= time.as_millis());
        later.map(|list| list.first_commit).min().map_or(Rewind::None, Rewind::To)
    }

    pub(crate) fn warning(&self) -> Option<String> {
        if let Some(history) = self.second() {
            let seen = date(history.seen_at.as_millis());
            return Some(if history.is_stopped {
                format!(
                    "the validators have signed a second history, which this site saw at {seen}, \
                     so payments, shares and proofs have stopped; ask the other members what \
                     happened, and trust no newer report until then; `weft up --rejoin` follows \
                     the other history, and keeps your readings and the evidence"
                )
            } else {
                format!(
                    "the validators have signed a second history, as from an older copy of a \
                     folder, and at {seen} this site met a member that is cut off on the first \
                     one; each such member runs `weft up --rejoin`, which lists the payments to \
                     repeat; then restart this site with `weft up --accept-rollback`"
                )
            });
        }
        let problem = self.problem.lock().clone();
        let next = problem.unwrap_or_else(|| "keep the site and the validators running".to_owned());
        self.is_rejoining().then(|| {
            format!("the site rejoins after a second history, so changes and shares wait; {next}")
        })
    }

    /// The newest rejoin.
    pub(crate) fn rejoined(&self) -> Option<Rejoined> {
        let rejoins = self.rejoins.borrow();
        let Rejoin { seen_at, folder, list } = rejoins.last()?;
        let complete = !rejoins.iter().any(Rejoin::is_open);
        let listed = list.iter().filter(|_| complete).flat_map(|list| &list.transactions);
        let lost = listed.filter(|it| it.state != AbandonedState::Repeated);
        Some(Rejoined {
            seen_at: *seen_at,
            folder: folder.display().to_string(),
            complete,
            lost_count: lost.clone().count() as u64,
            lost: lost.rev().take(SHOWN_MAX).cloned().collect(),
            refused_readings: list.as_ref().map_or(0, |list| list.refused_readings),
        })
    }

    fn first_open(&self) -> Option<Rejoin> {
        self.rejoins.borrow().iter().find(|rejoin| rejoin.is_open()).cloned()
    }

    fn store(&self, rejoin: &Rejoin, list: List) -> Result<(), Error> {
        write_json(&rejoin.folder.join(LIST_FILE), &list)?;
        self.rejoins.send_modify(|all| {
            if let Some(stored) = all.iter_mut().find(|it| it.folder == rejoin.folder) {
                stored.list = Some(list);
            }
        });
        Ok(())
    }
}

impl Rejoin {
    fn is_open(&self) -> bool {
        self.list.as_ref().is_none_or(|list| !list.complete)
    }
}

fn read_rejoins(parent: &Path) -> Result<Vec<Rejoin>, Error> {
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| cannot_use(parent, &error))?,
    };
    let mut rejoins = Vec::new();
    for entry in entries {
        let folder = entry.map_err(|error| cannot_use(parent, &error))?.path();
        let seen_at = folder.file_name().and_then(|name| name.to_str()?.parse().ok());
        let Some(seen_at) = seen_at else { continue };
        let list = read_list(&folder.join(LIST_FILE))?;
        let has_store = StoppedStore::exists(&folder).map_err(|it| cannot_use(&folder, &it))?;
        // Without both, a kill has ended `leave` before the move.
        if has_store || list.is_some() {
            rejoins.push(Rejoin { seen_at, folder, list });
        }
    }
    rejoins.sort_by_key(|rejoin| rejoin.seen_at);
    Ok(rejoins)
}

fn read_list(path: &Path) -> Result<Option<List>, Error> {
    let Some(text) = read_optional(path)? else { return Ok(None) };
    let invalid = |cause: String| {
        Error::usage(format!("cannot read {}: {cause}", path.display()))
            .next("use the release that wrote the file, or move its folder out of the site")
    };
    let list: List = serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    if list.format != LIST_FORMAT {
        return Err(invalid(format!("it has format {}", list.format)));
    }
    Ok(Some(list))
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    write_secret(path, &(serde_json::to_string_pretty(value).map_err(Error::failed)? + "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = include_str!("../../../testing/compat/files/transactions.json");

    /// The history of a site whose folder `abandoned/7` has these entries.
    fn history_with(entries: &[(&str, &str)]) -> Result<History, Error> {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path())?;
        for (name, text) in entries {
            write_secret(&folder.abandoned().join("7").join(name), text)?;
        }
        History::open(&folder, watch::channel(SubmissionStatus::default()).1)
    }

    #[test]
    fn the_files_after_each_step_tell_whether_changes_must_wait() {
        let evidence = (EVIDENCE_FILE, "{}");
        let store = ("store/lock", "");
        let listed = SAMPLE.replace("\"complete\": true", "\"complete\": false");
        let steps: [(&[_], _); 5] = [
            (&[evidence], None),
            (&[evidence, store], Some(false)),
            (&[evidence, store, (LIST_FILE, &listed)], Some(false)),
            (&[evidence, store, (LIST_FILE, SAMPLE)], Some(true)),
            (&[evidence, (LIST_FILE, SAMPLE)], Some(true)),
        ];
        for (entries, complete) in steps {
            let history = history_with(entries).unwrap();
            assert_eq!(history.rejoined().map(|it| it.complete), complete, "{entries:?}");
            assert_eq!(history.require_one().is_err(), complete == Some(false));
            assert_eq!(history.warning().is_some(), complete == Some(false));
        }
    }

    #[test]
    fn the_released_list_is_read_and_a_later_format_is_refused() {
        let rejoined = history_with(&[(LIST_FILE, SAMPLE)]).unwrap().rejoined().unwrap();
        let amounts = Vec::from_iter(rejoined.lost.iter().map(|it| it.amount));
        assert_eq!(amounts, [Some(300), Some(7_000)]);
        let later = SAMPLE.replace("\"format\": 1", "\"format\": 2");
        assert!(history_with(&[(LIST_FILE, &later)]).is_err());
    }
}
