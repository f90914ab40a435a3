//! Recorder: compares the site's settings with the journal's copy, and writes the differences.
//!
//! ```text
//! journal.toml          the facts as the journal has them, and the entries on their way into it
//! journal-claims.toml   the running requests, the signers of bodies, the place in the ledger
//! ```
//!
//! No handler calls the journal for a change, so none can forget it, and no kill parts the two.
//!
//! Invariants: a claim is on disk before its request begins, and leaves after its entries. One
//! write stores a fact with its entry. An entry keeps its id, so that the queue drops a repeat.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{
    sync::{Mutex as AsyncMutex, Notify},
    time::{Instant, sleep, timeout, timeout_at},
};
use weft_sdk::Error;

use super::{
    Entry,
    changes::{Claim, Facts, compare, json_text},
    facts::{DeviceFacts, Source},
    ledger::{self, LedgerNotes},
    new_entry, write,
};
use crate::{
    folder::Folder,
    site::Site,
    state_file::{State, StateFile},
};

/// Pause between two searches for the changes that no request has made, such as an edited file.
const PERIOD: Duration = Duration::from_secs(30);

/// Pause between two runs after requests. A signed body usually takes effect within it.
const PAUSE: Duration = Duration::from_secs(2);

/// Longest wait for a request that claims the same facts. Both then share their entries, because
/// the end of a login or of a share must not wait for the ledger.
const OVERLAP_TIME: Duration = Duration::from_secs(2);

/// Longest read of one source, and of the ledger.
const READ_TIME: Duration = Duration::from_secs(5);

pub(crate) struct Recorder {
    known: StateFile<Known>,
    pub(super) notes: StateFile<Notes>,
    pub(super) devices: DeviceFacts,
    /// Also has the claims that a full disk has refused.
    claims: Mutex<Vec<Claim>>,
    requests: AtomicU64,
    has_released: Notify,
    /// Held during a comparison. Has the number of the unsent entries that the queue has by now.
    comparing: AsyncMutex<usize>,
    /// Held while the ledger is read.
    pub(super) following: AsyncMutex<()>,
    /// Wakes [`run`].
    pub(super) has_work: Notify,
}

/// Content of `journal.toml`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Known {
    #[serde(with = "json_text")]
    unsent: Vec<Entry>,
    /// A missing source is new to the journal, so its present facts are no changes.
    facts: BTreeMap<Source, Facts>,
}

/// Content of `journal-claims.toml`, which is small, because each payment writes it.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Notes {
    claims: Vec<Claim>,
    pub(super) ledger: LedgerNotes,
}

impl State for Known {}
impl State for Notes {}

/// The claims of a running request. The drop ends them.
pub(super) struct ClaimGuard {
    site: Arc<Site>,
    request: u64,
}

impl Recorder {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        let notes = StateFile::<Notes>::open(folder.journal_claims())?;
        Ok(Self {
            known: StateFile::open(folder.journal())?,
            claims: Mutex::new(notes.get().claims.clone()),
            notes,
            devices: DeviceFacts::default(),
            requests: AtomicU64::new(0),
            has_released: Notify::new(),
            comparing: AsyncMutex::new(0),
            following: AsyncMutex::new(()),
            has_work: Notify::new(),
        })
    }

    /// Gives the next difference in `source` to a login whose change is over.
    pub(super) fn add_past_claim(&self, by: String, source: Source) {
        self.claims().push(Claim { by, source, device: None, request: None });
        self.store_claims();
    }

    pub(super) fn has_request_of(&self, by: &str) -> bool {
        self.claims().iter().any(|claim| claim.by == by && claim.request.is_some())
    }

    fn claims(&self) -> MutexGuard<'_, Vec<Claim>> {
        self.claims.lock()
    }

    /// A full disk must not prevent a backup. A kill then costs only the name of the login.
    fn store_claims(&self) {
        let stored = self.notes.update(|notes| {
            notes.claims =
                self.claims().iter().map(|it| Claim { request: None, ..it.clone() }).collect();
            Ok(())
        });
        if let Err(error) = stored {
            tracing::warn!(%error, "the journal cannot store who makes a change");
        }
    }

    /// Adds `wanted` once no running request claims the same facts, or after [`OVERLAP_TIME`].
    async fn await_overlaps(&self, wanted: Vec<Claim>) {
        let deadline = Instant::now() + OVERLAP_TIME;
        loop {
            let released = self.has_released.notified();
            {
                let mut claims = self.claims();
                let mut running = claims.iter().filter(|claim| claim.request.is_some());
                let is_taken = running.any(|other| wanted.iter().any(|own| own.overlaps(other)));
                if !is_taken || Instant::now() >= deadline {
                    return claims.extend(wanted);
                }
            }
            // At the deadline, the next round goes on anyway.
            let _ = timeout_at(deadline, released).await;
        }
    }
}

impl ClaimGuard {
    /// Records the earlier changes of `sources`, and claims the next ones for the login `by`.
    pub(super) async fn begin(
        site: &Arc<Site>,
        by: &str,
        sources: &[Source],
        device: Option<&str>,
    ) -> Self {
        let recorder = &site.journal;
        let request = recorder.requests.fetch_add(1, Ordering::Relaxed);
        let claim = |source: &Source| Claim {
            by: by.to_owned(),
            source: *source,
            device: device.map(str::to_owned),
            request: Some(request),
        };
        let guard = Self { site: site.clone(), request };
        observe(site, sources).await;
        recorder.await_overlaps(sources.iter().map(claim).collect()).await;
        recorder.store_claims();
        guard
    }

    /// Records the changes of the request, before the next one on the same facts begins.
    pub(super) async fn finish(self, sources: &[Source]) {
        observe_for(&self.site, sources, Some(self.request)).await;
    }
}

impl Drop for ClaimGuard {
    fn drop(&mut self) {
        let recorder = &self.site.journal;
        end_claims(&mut recorder.claims(), self.request);
        recorder.has_released.notify_waiters();
        recorder.has_work.notify_one();
    }
}

/// Records the changes that no request completes, until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    let recorder = &site.journal;
    let mut next_search = Instant::now();
    loop {
        if Instant::now() >= next_search {
            catch_up(site).await;
            next_search = Instant::now() + PERIOD;
        } else {
            follow_ledger(site).await;
            let mut sources = Vec::from_iter(recorder.claims().iter().map(|claim| claim.source));
            sources.sort();
            sources.dedup();
            observe(site, &sources).await;
        }
        if let Err(error) = forget_sent(recorder).await {
            tracing::warn!(%error, "cannot update the state of the journal");
        }
        // A timeout begins the next run, too.
        let _ = timeout_at(next_search, recorder.has_work.notified()).await;
        sleep(PAUSE).await;
    }
}

/// Records each change that is complete now.
pub(crate) async fn catch_up(site: &Site) {
    // The ledger first, because it names the logins that have changed shares.
    follow_ledger(site).await;
    observe(site, &Source::ALL).await;
}

/// Leaves the entry of a restore for the next start. The requests of the backup are long over.
pub(crate) fn note_restore(folder: &Folder, backup_time: u64) -> Result<(), Error> {
    let recorder = Recorder::open(folder)?;
    recorder.notes.update(|notes| {
        // The download of this backup is the one request that the backup is sure to contain.
        notes.claims.retain(|claim| claim.source == Source::Downloads);
        Ok(())
    })?;
    let new = Some(json!({ "backup_time": backup_time }));
    let entry = Entry { new, ..new_entry("backup", "restored", "site")? };
    recorder.known.update(|known| {
        known.unsent.push(entry);
        Ok(())
    })
}

/// Records the complete changes of `sources`. After a failure, a later call records them.
pub(super) async fn observe(site: &Site, sources: &[Source]) {
    observe_for(site, sources, None).await;
}

/// `finished` is a request that has made its changes, and still keeps others waiting.
async fn observe_for(site: &Site, sources: &[Source], finished: Option<u64>) {
    // `weft dev` keeps its ledger free of transactions that its user has not made.
    if site.settings().is_err() {
        return;
    }
    let recorder = &site.journal;
    let mut sent = recorder.comparing.lock().await;
    for source in sources {
        if let Err(error) = compare_source(site, *source, finished, &mut sent).await {
            tracing::debug!(%error, ?source, "changes wait for the journal");
        }
    }
    let unsent = Vec::from_iter(recorder.known.get().unsent.iter().skip(*sent).cloned());
    let count = unsent.len();
    match write(site, unsent).await {
        Ok(()) => *sent += count,
        Err(error) => tracing::warn!(%error, "entries wait for the journal"),
    }
}

async fn compare_source(
    site: &Site,
    source: Source,
    finished: Option<u64>,
    sent: &mut usize,
) -> Result<(), Error> {
    let recorder = &site.journal;
    // A request that ends during the read can have changed more than the read has seen.
    let mut claims = recorder.claims().clone();
    let present = timeout(READ_TIME, source.read(site)).await.map_err(Error::failed)??;
    let begun =
        recorder.claims().iter().filter(|it| it.request.is_some()).cloned().collect::<Vec<_>>();
    claims.extend(begun);
    finished.into_iter().for_each(|request| end_claims(&mut claims, request));

    if recorder.known.get().facts.get(&source) != Some(&present) {
        recorder.known.update(|known| {
            known.unsent.drain(..*sent);
            let facts = known.facts.entry(source).or_insert_with(|| present.clone());
            for entry in compare(source, facts, &present, &claims) {
                let Entry { id, time, .. } = new_entry("", "", "")?;
                let time = if entry.time == 0 { time } else { entry.time };
                known.unsent.push(Entry { id, time, ..entry });
            }
            Ok(())
        })?;
        *sent = 0;
    }
    claims.retain(|claim| claim.source == source && claim.request.is_none());
    if !claims.is_empty() {
        let is_used = |claim: &Claim| {
            claims.contains(claim)
                || (claim.source == source && finished.is_some() && claim.request == finished)
        };
        recorder.claims().retain(|claim| !is_used(claim));
        recorder.store_claims();
    }
    Ok(())
}

/// The queue remembers an id only for a while, so a sent entry must not stay until the next start.
async fn forget_sent(recorder: &Recorder) -> Result<(), Error> {
    let mut sent = recorder.comparing.lock().await;
    if *sent > 0 {
        recorder.known.update(|known| Ok(known.unsent.drain(..*sent).count()))?;
        *sent = 0;
    }
    Ok(())
}

async fn follow_ledger(site: &Site) {
    let followed = timeout(READ_TIME, ledger::follow(site)).await.map_err(Error::failed);
    if let Err(error) = followed.flatten() {
        tracing::debug!(%error, "transactions wait for the journal");
    }
}

fn end_claims(claims: &mut [Claim], request: u64) {
    for claim in claims.iter_mut().filter(|claim| claim.request == Some(request)) {
        claim.request = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_samples_are_read() {
        let known = include_str!("../../../testing/compat/files/journal.toml");
        let known: Known = toml::from_str(known).unwrap();
        assert_eq!(known.unsent[0].action, "added");
        assert_eq!(known.facts[&Source::Logins]["night"].value.parse()["role"], "viewer");
        let notes = include_str!("../../../testing/compat/files/journal-claims.toml");
        let notes: Notes = toml::from_str(notes).unwrap();
        assert_eq!(notes.claims[0].device.as_deref(), Some("freezer"));
        assert_eq!(notes.claims[0].request, None);
    }
}
