//! Disk of a site: the room for large writes, and the alarms about a disk that fills.
//!
//! [`DiskLevel`] has the thresholds. The node and the gateway refuse public posts by themselves.

use std::{collections::BTreeMap, path::Path, time::Duration};

use tokio::time::Instant;
use weft_durable::DiskSpace;
use weft_node::{DiskLevel, config::ByteSize};

use crate::{backup::BackupHealth, folder::Folder, site::Site};

/// Time with room after which an alarm ends. Merges and backups make the free space flap.
const RECOVERY: Duration = Duration::from_secs(300);

/// Pause between two searches for the members that fill the ledger.
const SEARCH_PAUSE: Duration = Duration::from_secs(30);

const LOW_SUBJECT: &str = "disk";
const FULL_SUBJECT: &str = "full disk";

/// The subject of the alarm about a member begins with this.
const POSTS_PREFIX: &str = "posts of ";

/// A member fills the disk if its posts have one part in this many of the recent ledger, and matter
/// beside the free space. Otherwise a quiet partner would be blamed for the files of others.
const LEDGER_PART: u64 = 4;
const FREE_PART: u64 = 50;
const POSTED_BYTES_MIN: u64 = 4_000_000;

/// The state of the alarms about the disk.
#[derive(Default)]
pub(crate) struct DiskWatch {
    seen_low: Option<Instant>,
    seen_full: Option<Instant>,
    searched: Option<Instant>,
    /// The last commit at the previous look.
    committed: u64,
}

impl DiskWatch {
    /// Raises and ends the alarms. A disk that fills at once gets only that of the full disk.
    pub(crate) async fn report(&mut self, site: &Site) {
        let Some(space) = DiskSpace::of(site.plan.folder.path()) else { return };
        let Some(warning) = describe(space) else {
            site.alarms.report_problem(FULL_SUBJECT, health_since(self.seen_full));
            site.alarms.report_problem(LOW_SUBJECT, health_since(self.seen_low));
            if matches!(health_since(self.seen_low), BackupHealth::Fine) {
                site.alarms.report_problems(POSTS_PREFIX, BTreeMap::new());
            }
            return;
        };
        self.seen_low = Some(Instant::now());
        if DiskLevel::of(space.free, space.total) >= DiskLevel::NoPublicPosts {
            self.seen_full = self.seen_low;
            site.alarms.report_problem(FULL_SUBJECT, BackupHealth::Problem(warning));
        } else {
            site.alarms.report_problem(FULL_SUBJECT, health_since(self.seen_full));
            site.alarms.report_problem(LOW_SUBJECT, BackupHealth::Problem(warning));
        }
        if self.searched.is_none_or(|at| at.elapsed() >= SEARCH_PAUSE) {
            self.searched = Some(Instant::now());
            report_posters(site, space.free).await;
        }
    }

    /// The notice about a node that has just continued from a snapshot, in place of its history.
    pub(crate) async fn lost_history(&mut self, site: &Site) -> Option<String> {
        let finality = site.node_client().status().await.ok()?.finality;
        let before = std::mem::replace(&mut self.committed, finality.committed);
        let oldest = site.node.oldest_commit().await?;
        (before > 0 && oldest > before + 1).then(|| {
            format!(
                "the site was too far behind to fetch the commits that it had missed, so its \
                 ledger now begins at commit {oldest}, without the earlier proofs and public \
                 readings; keep the newest backup from before, which has them"
            )
        })
    }
}

/// The warning about a disk that fills, or is full.
pub(crate) fn warning(folder: &Folder) -> Option<String> {
    describe(DiskSpace::of(folder.path())?)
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

fn describe(DiskSpace { free, total, .. }: DiskSpace) -> Option<String> {
    let size = |bytes| ByteSize(bytes).rounded();
    let bulk = size(DiskLevel::NoBulk.threshold(total));
    let public = size(DiskLevel::NoPublicPosts.threshold(total));
    let effect = match DiskLevel::of(free, total) {
        DiskLevel::Ample => return None,
        DiskLevel::Low => {
            format!("and the site will refuse imports below {bulk} and public posts below {public}")
        }
        DiskLevel::NoBulk => {
            format!(
                "so the site refuses imports and the history of shared devices, and will refuse \
                 public posts below {public}"
            )
        }
        DiskLevel::NoPublicPosts => {
            "so the site refuses imports and public posts, and keeps the rest for private readings"
                .to_owned()
        }
        DiskLevel::Reserve => "so the site refuses imports and all new readings".to_owned(),
    };
    Some(format!(
        "the disk has only {} of {} free, {effect}; free space or enlarge the disk",
        size(free),
        size(total)
    ))
}

fn health_since(last_problem: Option<Instant>) -> BackupHealth {
    match last_problem {
        Some(at) if at.elapsed() < RECOVERY => BackupHealth::Pending,
        _ => BackupHealth::Fine,
    }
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
    use super::*;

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
