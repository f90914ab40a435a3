//! Text for the progress of state sync.

use weft_core::{
    machine::{By, SyncStatus, WaitsFor},
    time::Time,
};

/// Progress of state sync, and the reason for a pause.
pub(super) fn sync_progress(sync: &SyncStatus, now: Time) -> String {
    let SyncStatus { by, at, to, parts, waits_for, .. } = sync;
    let waits_for = match waits_for {
        WaitsFor::Answers => "waiting for peers to answer".into(),
        WaitsFor::Disk => "waiting for the disk".into(),
        WaitsFor::Offer => "waiting for a peer that offers a snapshot".into(),
        WaitsFor::Commits(index) => {
            format!("no connected peer has commit {index}: connect to an archive node")
        }
        WaitsFor::Snapshot(index) => format!("no connected peer has the snapshot of {index}"),
    };
    if *to == *at && *parts == 0 {
        return format!("syncing from commit {at}; {waits_for}");
    }
    let speed = sync.commits_per_second(now);
    let done = format!("at commit {at} of {to}, {speed} commits/s");
    match by {
        By::Commits => format!("syncing commit by commit: {done}; {waits_for}"),
        By::Snapshot => {
            format!("syncing from a snapshot: {parts} ledger parts missing, {done}; {waits_for}")
        }
    }
}
