//! Disk of a site: the room for large writes, and the alarm about a disk that fills.
//!
//! Invariant: a lack of space is one incident. Each worse [`Shortage`] repeats its alarm, and its
//! other effects, such as a refusing queue, raise none of their own.
//!
//! [`DiskLevel`] has the thresholds. The node and the gateway refuse public posts by themselves.

use std::{collections::BTreeMap, path::Path, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use weft_durable::{DiskSpace, FREE_BYTES_MIN};
use weft_node::{DiskLevel, config::ByteSize};

use crate::{alarms::AlarmStore, backup::BackupHealth, folder::Folder, site::Site, warnings};

/// Time with room after which an alarm ends. Merges and backups make the free space flap.
const RECOVERY: Duration = Duration::from_secs(300);

/// The same after a stop, if the disk has much more room now. The owner waits for that message.
const RESUMPTION: Duration = Duration::from_secs(30);

/// Pause between two searches for the members that fill the ledger.
const SEARCH_PAUSE: Duration = Duration::from_secs(30);

pub(crate) const SUBJECT: &str = "disk";

/// The subject of the alarm about a member begins with this.
const POSTS_PREFIX: &str = "posts of ";

/// A member fills the disk if its posts have one part in this many of the recent ledger, and matter
/// beside the free space. Otherwise a quiet partner would be blamed for the files of others.
const LEDGER_PART: u64 = 4;
const FREE_PART: u64 = 50;
const POSTED_BYTES_MIN: u64 = 4_000_000;

/// The effect of a lack of space, as far as the receivers hear of it. The mildest is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Shortage {
    Filling,
    NoPublicPosts,
    NotRecording,
}

/// The state of the alarms about the disk.
#[derive(Default)]
pub(crate) struct DiskWatch {
    /// The first of the looks that have found less of a shortage than the reported one.
    eased: Option<Instant>,
    searched: Option<Instant>,
}

impl DiskWatch {
    /// Raises and ends the alarms.
    pub(crate) async fn report(&mut self, site: &Site) {
        let Some(space) = DiskSpace::of(site.plan.folder.path()) else { return };
        let found = shortage(space, warnings::refuses_readings(site));
        if self.is_due(site.alarms.shortage(), found.as_ref().map(|(shortage, _)| *shortage)) {
            site.alarms.report_disk(found);
        }
        if site.alarms.shortage().is_none() {
            site.alarms.report_problems(POSTS_PREFIX, BTreeMap::new());
        } else if self.searched.is_none_or(|at| at.elapsed() >= SEARCH_PAUSE) {
            self.searched = Some(Instant::now());
            report_posters(site, space.free).await;
        }
    }

    /// Whether `found` takes the place of `reported`. An improvement has to last first.
    fn is_due(&mut self, reported: Option<Shortage>, found: Option<Shortage>) -> bool {
        if found < reported {
            let has_resumed =
                reported == Some(Shortage::NotRecording) && found <= Some(Shortage::Filling);
            let patience = if has_resumed { RESUMPTION } else { RECOVERY };
            if self.eased.get_or_insert_with(Instant::now).elapsed() < patience {
                return false;
            }
        }
        self.eased = None;
        true
    }
}

/// For a part that takes no readings: raises the alarm of the disk if that is full. Returns whether
/// it is.
pub(crate) fn report_if_full(alarms: &AlarmStore, folder: &Folder) -> bool {
    let Some(space) = DiskSpace::of(folder.path()) else { return false };
    if is_full(space) {
        alarms.report_disk(shortage(space, true));
    }
    is_full(space)
}

/// Whether the lack of space explains a failed write, or a queue that refuses readings.
pub(crate) fn is_full(DiskSpace { free, total, .. }: DiskSpace) -> bool {
    free < FREE_BYTES_MIN && DiskLevel::of(free, total) >= DiskLevel::NoPublicPosts
}

/// The free space that is kept for private readings, in bytes. A demo keeps none.
pub(crate) fn kept_bytes(site: &Site) -> u64 {
    match DiskSpace::of(site.plan.folder.path()) {
        Some(space) if site.settings().is_ok() => DiskLevel::NoPublicPosts.threshold(space.total),
        _ => 0,
    }
}

/// Whether no more than that space is left.
pub(crate) fn is_crowded(site: &Site) -> bool {
    site.settings().is_ok() && DiskLevel::at(site.plan.folder.path()) >= DiskLevel::NoPublicPosts
}

/// The warning about a disk that fills, or is full.
pub(crate) fn warning(folder: &Folder, is_refusing: bool) -> Option<String> {
    shortage(DiskSpace::of(folder.path())?, is_refusing).map(|(_, warning)| warning)
}

/// Says what the disk of `folder` lacks, if `bytes` more would bring it to the level `avoided`.
pub(crate) fn lack_of_room(folder: &Path, bytes: u64, avoided: DiskLevel) -> Option<String> {
    let space = DiskSpace::of(folder)?;
    lack(space.free, bytes.saturating_add(avoided.threshold(space.total)))
}

pub(crate) fn lack(free_bytes: u64, needed_bytes: u64) -> Option<String> {
    let [free, needed] = [free_bytes, needed_bytes].map(|bytes| ByteSize(bytes).rounded());
    (free_bytes < needed_bytes).then(|| format!("has {free} free, and needs {needed}"))
}

/// The shortage and its warning. `is_refusing` says that the site takes no readings.
fn shortage(space: DiskSpace, is_refusing: bool) -> Option<(Shortage, String)> {
    let size = |bytes| ByteSize(bytes).rounded();
    let bulk = size(DiskLevel::NoBulk.threshold(space.total));
    let public = size(DiskLevel::NoPublicPosts.threshold(space.total));
    let (shortage, effect) = match DiskLevel::of(space.free, space.total) {
        DiskLevel::Ample => return None,
        DiskLevel::Low => (
            Shortage::Filling,
            format!(
                "and the site will refuse imports below {bulk} and public posts below {public}"
            ),
        ),
        DiskLevel::NoBulk => (
            Shortage::Filling,
            format!(
                "so the site refuses imports and the history of shared devices, and will refuse \
                 public posts below {public}"
            ),
        ),
        DiskLevel::NoPublicPosts if !(is_refusing && is_full(space)) => (
            Shortage::NoPublicPosts,
            "so the site refuses imports and public posts, pauses its sales, and keeps the rest \
             for private readings"
                .to_owned(),
        ),
        DiskLevel::NoPublicPosts | DiskLevel::Reserve => {
            let warning = "the site has stopped recording, because its disk is full; free space \
                           or enlarge the disk, and the site continues by itself";
            return Some((Shortage::NotRecording, warning.to_owned()));
        }
    };
    let [free, total] = [space.free, space.total].map(size);
    let warning = format!(
        "the disk has only {free} of {total} free, {effect}; free space or enlarge the disk"
    );
    Some((shortage, warning))
}

/// Each node stores the posts of all members, so only a person can stop them. Their alarms end with
/// that of the disk.
async fn report_posters(site: &Site, free_bytes: u64) {
    let Some(by_account) = site.node.recent_bytes_by_account().await else { return };
    let roster = site.members.roster();
    let ledger_bytes = by_account.values().sum::<u64>();
    let mut by_poster = BTreeMap::<String, u64>::new();
    for (account, bytes) in by_account {
        let account = account.text(site.plan.kind);
        if account == site.owner || account == site.gateway {
            continue;
        }
        let of_gateway = roster.others().find(|member| member.card.gateway == account);
        let name = roster.name_of_account(&account).or(of_gateway.map(|it| it.name.as_str()));
        *by_poster.entry(name.unwrap_or(&account).to_owned()).or_default() += bytes;
    }
    for (poster, bytes) in by_poster {
        if !fills_disk(bytes, ledger_bytes, free_bytes) {
            continue;
        }
        let cause = format!(
            "the posts of {poster} fill the disk: they take about {} of the newest {} of the \
             ledger; ask {poster} to post less or to use private devices, or see `weft invite` to \
             end its membership",
            ByteSize(bytes).rounded(),
            ByteSize(ledger_bytes).rounded()
        );
        site.alarms
            .report_problem(&format!("{POSTS_PREFIX}{poster}"), BackupHealth::Problem(cause));
    }
}

fn fills_disk(posted_bytes: u64, ledger_bytes: u64, free_bytes: u64) -> bool {
    posted_bytes >= (ledger_bytes / LEDGER_PART).max(free_bytes / FREE_PART).max(POSTED_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::{Shortage::*, *};

    #[tokio::test(start_paused = true)]
    async fn a_worse_shortage_is_due_at_once_and_an_improvement_once_it_has_lasted() {
        let mut watch = DiskWatch::default();
        for (row, (seconds, reported, found, is_due)) in [
            (0, None, Some(Filling), true),
            (0, Some(Filling), None, false),
            (299, Some(Filling), Some(NotRecording), true),
            (10, Some(NotRecording), Some(NoPublicPosts), false),
            (299, Some(NotRecording), Some(NoPublicPosts), false),
            (1, Some(NotRecording), Some(NoPublicPosts), true),
            (10, Some(NotRecording), None, false),
            (30, Some(NotRecording), None, true),
        ]
        .into_iter()
        .enumerate()
        {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            assert_eq!(watch.is_due(reported, found), is_due, "row {row}");
        }
    }

    #[test]
    fn only_a_member_with_much_of_a_large_ledger_is_named() {
        for (posted_mb, ledger_mb, free_mb, is_named) in [
            (900, 1_000, 1_000, true),
            (30, 100, 0, true),
            (20, 100, 0, false),
            (1, 1, 0, false),
            (100, 100, 15_000, false),
        ] {
            let [posted, ledger, free] = [posted_mb, ledger_mb, free_mb].map(|mb| mb * 1_000_000);
            assert_eq!(fills_disk(posted, ledger, free), is_named, "{posted_mb} of {ledger_mb}");
        }
    }
}
