//! Peer check: tells the machine whether its store can be an old copy, and reports the wait.
//!
//! The file `store.seen` names the inode and the change time of the store's lock file. No tool
//! that copies files can keep both. A rollback of the whole disk keeps them, and looks like a
//! restart.
//!
//! Invariant: a store counts as a copy until one of its starts has passed the check.

use std::{
    fs,
    path::{Path, PathBuf},
};

use weft_core::{
    digest::NodeId,
    machine::{Machine, MemberCheck, StartKind, Status, SubmissionStatus},
    time::Span,
};

use super::{
    config::{Config, SitePeers},
    health::LACKS_CHAIN,
};

pub(super) const FILE: &str = "store.seen";

/// Time for which a validator waits for a silent peer, if the wait has an end.
const PATIENCE: Span = Span::from_secs(30);

/// A check that has not ended.
pub(crate) struct PeerCheck {
    /// The file and its new content, if the store is a copy.
    unseen: Option<(PathBuf, String)>,
    awaited: Option<NodeId>,
}

impl PeerCheck {
    /// Begins the check of an open store. The first start of a chain asks nobody.
    pub(crate) fn begin(machine: &mut Machine, config: &Config, is_new_chain: bool) -> Self {
        let file = config.node.data_dir.join(FILE);
        let unseen = unseen_identity(&config.node.data_dir);
        let is_copy = unseen.is_some() || identity(&config.node.data_dir).is_none();
        if !is_new_chain {
            let peers = Vec::from_iter(config.p2p.peers.iter().map(|peer| peer.id));
            match &config.site {
                Some(site) => check_members(machine, site, &peers, is_copy),
                None => machine.check_peers(&peers, is_copy, PATIENCE),
            }
        }
        let status = machine.submission_status();
        match describe_wait(&status) {
            // A site asks its members at each start, and they usually answer at once.
            Some(wait) if status.has_members && !is_copy => tracing::info!("{wait}"),
            Some(wait) => tracing::warn!(is_copy, "{wait}"),
            None => {}
        }
        let unseen = unseen.map(|identity| (file, identity));
        Self { unseen, awaited: status.awaited_peer }
    }

    /// Follows the state of the machine. Returns whether the check has ended.
    pub(crate) fn advance(&mut self, submissions: &SubmissionStatus, status: &Status) -> bool {
        let before = std::mem::replace(&mut self.awaited, submissions.awaited_peer);
        if describe_wait(submissions).is_some()
            || submissions.awaits_epoch
            || submissions.awaits_role
        {
            return false;
        }
        if let Some(peer) = before.filter(|id| status.peers.iter().all(|peer| peer.id != *id)) {
            let role = if submissions.has_members { "member" } else { "configured peer" };
            tracing::warn!(peer.id = %peer, "the validator continues without this {role}");
        }
        if let Some((file, identity)) = &self.unseen
            && let Err(error) = weft_durable::replace_file(file, identity.as_bytes())
        {
            tracing::warn!(%error, "cannot write {FILE}; the store still counts as a copy");
        }
        true
    }
}

/// Begins the check of a site. Its `configured` peers count as links.
fn check_members(machine: &mut Machine, site: &SitePeers, configured: &[NodeId], is_copy: bool) {
    let start = match (site.accepts_rollback, is_copy) {
        (true, _) => StartKind::AcceptedRollback,
        (false, true) => StartKind::Restore,
        (false, false) => StartKind::Restart,
    };
    let members = &[&site.members, configured].concat();
    let links = &[&site.links, configured].concat();
    machine.check_members(&MemberCheck { members, links, start, patience: PATIENCE });
}

/// The reason why a validator does not sign yet, and the next step.
pub(crate) fn describe_wait(status: &SubmissionStatus) -> Option<String> {
    if status.has_members {
        return describe_wait_for_members(status);
    }
    if let Some(commit) = status.awaited_commit {
        return Some(format!(
            "signing paused: a configured peer has commit {commit}, which this store lacks; keep \
             the peer running until this node has fetched the chain"
        ));
    }
    status.awaited_peer.map(|peer| {
        format!(
            "signing paused: the store can be an old copy, and the configured peer {peer} has not \
             reported its last commit; start that peer; if it is gone for good, remove it from \
             p2p.peers and restart, which loses the commits that only that peer has"
        )
    })
}

fn describe_wait_for_members(status: &SubmissionStatus) -> Option<String> {
    if status.is_stranded {
        return Some(
            "signing paused: this site has lost commits that it cannot do without, and no member \
             supplies them; start the other sites; if none has the commits, restore the backup \
             again and run `weft up --accept-rollback`, which cuts off each site that is ahead"
                .to_owned(),
        );
    }
    if let Some(commit) = status.awaited_commit {
        return Some(format!(
            "signing paused: a member reports commit {commit}, which this site lacks; keep the \
             other sites running; signing resumes 30 s after the last data has arrived"
        ));
    }
    status.awaited_peer.map(|peer| {
        format!(
            "signing paused: this site asks its members for their newest commit, and node {peer} \
             has not answered; start that site; the wait ends after 30 s, but a restored site \
             waits for each of its direct partners"
        )
    })
}

/// The reason why a validator with an empty store does not sign, and the next step.
pub(crate) const fn describe_missing_chain(status: &SubmissionStatus) -> &'static str {
    if status.has_members {
        "signing paused: the site has lost its ledger, and is the only validator; start a partner \
         that has the ledger, or run `weft restore BACKUP`"
    } else {
        LACKS_CHAIN
    }
}

/// The identity of an existing store, unless one of its starts has passed the check.
pub(super) fn unseen_identity(data_dir: &Path) -> Option<String> {
    let seen = weft_durable::read_text(data_dir.join(FILE)).ok();
    identity(data_dir).filter(|identity| seen.as_ref() != Some(identity))
}

#[cfg(not(unix))]
fn identity(data_dir: &Path) -> Option<String> {
    Some(format!("{:?}\n", fs::metadata(data_dir.join("store/lock")).ok()?.created().ok()?))
}

#[cfg(unix)]
fn identity(data_dir: &Path) -> Option<String> {
    use std::os::unix::fs::MetadataExt as _;

    let lock = fs::metadata(data_dir.join("store/lock")).ok()?;
    Some(format!("{} {}.{}\n", lock.ino(), lock.ctime(), lock.ctime_nsec()))
}
