//! Missed commits: tells the owner of a site that returns after its members have pruned them.
//!
//! Only a snapshot then leads on, and it replaces the earlier ledger. So the node waits, unless its
//! owner has set a limit.

use std::time::Duration;

use tokio::time::Instant;
use weft_core::{
    machine::{SyncStatus, WaitsFor},
    units::CommitIndex,
};

use crate::{backup::BackupHealth, site::Site};

const SUBJECT: &str = "missed commits";

/// Time without progress before the alarm. A site with a limit turns to a snapshot sooner.
const PATIENCE: Duration = Duration::from_secs(45);

#[derive(Default)]
pub(crate) struct SyncWatch {
    /// The commit at which state sync stands, and the first look at it with a member connected.
    standing: Option<(CommitIndex, Instant)>,
    /// The last commit at the previous look.
    committed: u64,
}

impl SyncWatch {
    /// Raises and ends the alarm about a node that waits.
    pub(crate) fn report(&mut self, site: &Site) {
        let health = self.health(site.node.sync_status(), !site.node.peers().is_empty());
        site.alarms.report_problem(SUBJECT, health);
    }

    /// The notice about a node that has just continued from a snapshot, in place of its history.
    pub(crate) async fn lost_history(&mut self, site: &Site) -> Option<String> {
        let finality = site.node_client().status().await.ok()?.finality;
        let oldest = site.node.oldest_commit().await?;
        let before = std::mem::replace(&mut self.committed, finality.committed);
        (before > 0 && oldest > before + 1).then(|| {
            format!(
                "the site has a limit and was far behind, so it has continued from a snapshot: its \
                 ledger now begins at commit {oldest}, without the earlier proofs and public \
                 readings; keep the newest backup from before, which has them"
            )
        })
    }

    fn health(&mut self, sync: Option<SyncStatus>, has_peer: bool) -> BackupHealth {
        let before = self.standing.take();
        let Some(SyncStatus { at, waits_for, .. }) = sync else { return BackupHealth::Fine };
        let since = match before {
            Some((commit, _)) if commit != at => return BackupHealth::Fine,
            Some((_, since)) if has_peer => since,
            _ => Instant::now(),
        };
        self.standing = Some((at, since));
        match waits_for {
            WaitsFor::Commits(next) if since.elapsed() >= PATIENCE => {
                BackupHealth::Problem(describe(next))
            }
            _ => BackupHealth::Pending,
        }
    }
}

/// The warning about a node that waits.
pub(crate) fn warning(site: &Site) -> Option<String> {
    site.alarms.problem(SUBJECT)
}

fn describe(next: CommitIndex) -> String {
    format!(
        "the ledger waits, because the connected members have deleted commit {next}, which this \
         site has missed: it keeps its earlier proofs, and still records and alarms, but proves \
         and shares nothing new; start a member that has kept that commit, or else save the \
         earlier ledger with `weft backup site FILE`, and restart with a limit such as \
         `weft up --set node.node.disk_max=SIZE`, which replaces the ledger by a snapshot"
    )
}

#[cfg(test)]
mod tests {
    use weft_core::{machine::By, time::Time};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_wait_beside_a_member_is_a_problem() {
        let lacks = |at| Some((CommitIndex(at), WaitsFor::Commits(CommitIndex(at + 1))));
        let mut watch = SyncWatch::default();
        let mut found = Vec::new();
        for (sync, has_peer) in [
            (lacks(7), false),
            (lacks(7), false),
            (lacks(7), false),
            (lacks(7), true),
            (Some((CommitIndex(7), WaitsFor::Answers)), true),
            (lacks(7), true),
            (lacks(8), true),
            (None, true),
        ] {
            let sync = sync.map(|(at, waits_for)| SyncStatus {
                by: By::Commits,
                from: at,
                at,
                to: CommitIndex(9_000),
                parts: 0,
                since: Time::ZERO,
                waits_for,
            });
            found.push(match watch.health(sync, has_peer) {
                BackupHealth::Fine => "fine",
                BackupHealth::Pending => "open",
                BackupHealth::Problem(_) => "problem",
            });
            tokio::time::advance(Duration::from_secs(30)).await;
        }
        assert_eq!(found, ["open", "open", "open", "open", "open", "problem", "fine", "fine"]);
    }
}
