//! Health checks of a node, as `/readyz` reports them.
//!
//! Invariant: each failed check names the cause and the next step.

use weft_api::{Readiness, ReadinessCheck as Check};
use weft_core::committee::{Author, Committee};
use weft_core::digest::NodeId;
use weft_core::machine::{
    By, Signing, SplitStatus, Status, SubmissionStatus, SyncStatus, WaitsFor,
};
use weft_core::time::{Span, Time};
use weft_core::units::CommitIndex;
use weft_storage::{Stats, StoreError};

use super::peer_check::describe_wait;
use super::{history, split};
use crate::clock::ClockState;
use crate::ops::peer_check::describe_missing_chain;

/// Longest time to handle one group of inputs before the machine counts as hanging.
const GROUP_TIME_MAX: Span = Span::from_secs(10);

/// Longest time without a commit while transactions are unordered. A working committee commits
/// within a second, and within a few seconds after the loss of a validator.
pub(crate) const COMMIT_PAUSE_MAX: Span = Span::from_secs(10);

/// The same at a site, whose pause at rest alone takes 10 s.
pub(crate) const SITE_COMMIT_PAUSE_MAX: Span = Span::from_secs(15);

/// Rounds of 50 ms that the committee may be ahead of the last commit of this node: some seconds.
/// Three or four rounds are normal.
const BEHIND_MAX: u64 = 32;

/// Time after an epoch change in which a node may still wait for the new committee. Without this
/// time, a load balancer would remove all nodes at once.
const SWITCH_TIME_MAX: Span = Span::from_secs(10);

/// Journals of the store above which the disk counts as too slow.
const JOURNALS_MAX: u64 = 12;

/// State of a validator that could start a second chain, and the next step.
pub(crate) const LACKS_CHAIN: &str = "signing paused: the store is empty, and this validator alone \
    would start a second chain; connect a node that has the chain, or restore a backup; if the \
    network has never run, start once with --new-chain";

/// Cause of the end of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StopCause {
    /// The owner shut the node down.
    #[error("the node was shut down")]
    Shutdown,
    /// The store failed. After that the node neither writes nor sends.
    #[error("the store failed: {cause}")]
    Store {
        /// The error of the store.
        cause: String,
    },
    /// The network uses a newer protocol. The node continues after its upgrade.
    #[error(
        "cannot execute commit {commit}: it uses protocol {protocol}, and this program supports \
         protocol {supported} at most. All earlier data is kept."
    )]
    Unsupported {
        /// The first commit under the newer protocol.
        commit: CommitIndex,
        /// The newer protocol version.
        protocol: u16,
        /// The value of `machine.protocol_max`.
        supported: u16,
    },
    /// A bug ended a thread.
    #[error("a bug ended the {thread} thread: {message}; restart the node and report this")]
    Panic {
        /// The thread.
        thread: &'static str,
        /// The message of the panic.
        message: String,
    },
}

impl From<StoreError> for StopCause {
    fn from(error: StoreError) -> Self {
        Self::Store { cause: error.to_string() }
    }
}

/// State of a node that the checks read.
pub(crate) struct HealthSnapshot<'a> {
    pub(crate) stopped: Option<String>,
    pub(crate) store: Result<Stats, String>,
    pub(crate) busy_since: Option<Time>,
    pub(crate) now: Time,
    pub(crate) clocks: ClockState,
    pub(crate) status: &'a Status,
    pub(crate) submissions: SubmissionStatus,
    pub(crate) split: SplitStatus,
    /// The reason why the key of `market.key_file` cannot buy.
    pub(crate) buyer: Option<String>,
    /// Peers in the configuration.
    pub(crate) fixed_peers: usize,
    pub(crate) own: NodeId,
    /// The start protocol of a new network, until it is in force.
    pub(crate) awaited_protocol: Option<u16>,
    pub(crate) committee: &'a Committee,
    /// Time of the last commit, or of the start.
    pub(crate) committed_at: Time,
    /// Longest time between two commits of a working committee.
    pub(crate) commit_pause_max: Span,
    /// Time of the last epoch change without state sync.
    pub(crate) switched_at: Time,
    /// Standstill from which a recovery is allowed.
    pub(crate) recovery_after: Span,
}

impl HealthSnapshot<'_> {
    /// Runs all checks.
    pub(crate) fn readiness(&self) -> Readiness {
        let [store, machine, peers] = [self.store(), self.machine(), self.peers()];
        let mut checks = vec![store, machine, peers];
        checks.extend(self.history());
        // The advice of these checks would be wrong for a node that has stopped on purpose.
        if !self.submissions.witness.second_history.is_some_and(|history| history.is_stopped) {
            checks.extend([self.sync(), self.finality(), self.validator()]);
        }
        checks.extend([self.evidence(), self.clock()]);
        checks.extend(self.awaited_protocol.map(|protocol| {
            let next = "wait, and check their state with `weft committee`";
            Check::failed("protocol", format!("the validators start protocol {protocol}; {next}"))
        }));
        if let Some(detail) = split::describe(&self.split) {
            checks.push(match self.split.awaits_operator() {
                true => Check::failed("recovery", detail),
                false => Check::warned("recovery", detail),
            });
        }
        // These pass, because a load balancer would move the connections to the other nodes.
        checks.extend(self.buyer.clone().map(|cause| Check::warned("buyer", cause)));
        checks.extend(weft_tls::file_shortage().map(|cause| Check::warned("files", cause)));
        Readiness { ready: checks.iter().all(|check| check.ok), checks }
    }

    fn store(&self) -> Check {
        match &self.store {
            Err(cause) => Check::failed("store", cause.clone()),
            Ok(stats) if stats.journals > JOURNALS_MAX => {
                let journals = stats.journals;
                let detail = format!(
                    "disk too slow: {journals} journals wait for compaction, normal are at most \
                     {JOURNALS_MAX}; reduce the load on the disk or use a faster one"
                );
                Check::failed("store", detail)
            }
            Ok(_) => Check::passed("store", "reads and writes succeed"),
        }
    }

    fn machine(&self) -> Check {
        if let Some(cause) = &self.stopped {
            return Check::failed("machine", format!("the node has stopped: {cause}"));
        }
        let busy = self.busy_since.map(|since| self.now.since(since));
        match busy.filter(|busy| *busy > GROUP_TIME_MAX) {
            None => Check::passed("machine", "running"),
            Some(busy) => {
                let seconds = busy.as_millis() / 1_000;
                let detail = format!(
                    "one step has taken {seconds} s so far; check the load on the disk and the \
                     log for `key does not sign`, and restart the node if the step does not end"
                );
                Check::failed("machine", detail)
            }
        }
    }

    /// A node without configured and known peers is the first of its network.
    fn peers(&self) -> Check {
        let connected = self.status.peers.len();
        if connected > 0 {
            return Check::passed("peers", format!("{connected} connected"));
        }
        if self.fixed_peers == 0 && self.status.known_addresses == 0 {
            return Check::passed("peers", "none configured or known: first node of its network");
        }
        let own_weight = self.committee.weigh(self.committee.author_of(&self.own));
        if own_weight >= self.committee.quorum() {
            return Check::passed("peers", "none connected; this validator is a quorum alone");
        }
        let detail = "no peer connected; check p2p.peers, that those nodes run with the same \
                      genesis, and that UDP reaches them";
        Check::failed("peers", detail)
    }

    fn sync(&self) -> Check {
        if let Some(sync) = &self.status.sync {
            return Check::failed("sync", sync_progress(sync, self.now));
        }
        if let Some(behind) = self.behind() {
            return Check::failed("sync", behind);
        }
        if self.submissions.is_joining && describe_wait(&self.submissions).is_none() {
            return Check::failed("sync", "the store was empty: waiting for the commits of a peer");
        }
        if !self.status.fetching {
            return Check::passed("sync", "synced");
        }
        let waiting = self.status.waiting_count;
        let detail = format!(
            "fetching missing ancestors; {waiting} transactions are blocked; wait, and check the \
             network if the number does not change"
        );
        Check::failed("sync", detail)
    }
}

impl HealthSnapshot<'_> {
    fn is_starting_epoch(&self) -> bool {
        self.now.since(self.switched_at) < SWITCH_TIME_MAX
    }

    /// The need for a recovery, with the command.
    fn recovery(&self) -> Option<String> {
        let Status { epoch, anchor, sync, .. } = self.status;
        // A peer can invent a recovery file, so the statement counts only without new commits.
        if epoch.standstill <= self.commit_pause_max.min(self.recovery_after) {
            return None;
        }
        if let Some(next) = epoch.needs_recovery_file {
            return Some(format!(
                "a peer reports that epoch {next} began with a recovery file; get the file from \
                 the other operators and run `weft committee recover FILE`"
            ));
        }
        let is_stopped = epoch.standstill > self.recovery_after.max(self.commit_pause_max);
        (is_stopped && sync.is_none() && anchor.index > CommitIndex::ZERO).then(|| {
            format!(
                "no commit for {} s; start the missing validators, and if finality stays stopped, \
                 run `weft committee recover` on every validator",
                epoch.standstill.as_millis() / 1_000
            )
        })
    }

    /// Distance to the committee if it is too large, or the reason why it is unknown.
    fn behind(&self) -> Option<String> {
        let Status { heard, anchor, peers, .. } = self.status;
        let is_validator = |id: &NodeId| self.committee.author_of(id).is_some();
        let behind_max = self.status.epoch.current.config.round_time().scale(BEHIND_MAX);
        match heard {
            Some(heard) if anchor.round.is_older(behind_max, *heard) => Some(format!(
                "this node is at round {}, the committee at {}; wait, and check the network \
                 if the first number does not change",
                anchor.round.count(),
                heard.count()
            )),
            None if self.is_starting_epoch() => None,
            // A validator asks the others at its start; the check `validator` reports the progress.
            None if !is_validator(&self.own) && peers.iter().any(|p| is_validator(&p.id)) => Some(
                "too few validators seen since the start to compare this node with the committee; \
                 wait, and check /readyz of the validators if this persists"
                    .to_owned(),
            ),
            _ => None,
        }
    }

    /// A validator needs a connected quorum; other nodes only need new commits.
    fn finality(&self) -> Check {
        let committee = self.committee;
        let peers = || self.status.peers.iter().filter_map(|peer| committee.author_of(&peer.id));
        let own = committee.author_of(&self.own);
        let connected = committee.weigh(own.into_iter().chain(peers()));
        let needed = committee.quorum();
        let all = committee.weigh(committee.authors());
        let equal = committee.validators().iter().all(|validator| validator.weight == 1);
        let unit = if equal { "validators" } else { "votes of validators" };
        let seen = format!("{connected} of {all} {unit} connected, {needed} are needed");
        let meanwhile = "the node still accepts, relays and serves transactions";
        if let Some(recovery) = self.recovery() {
            return Check::failed("finality", format!("{seen}; {recovery}; {meanwhile}"));
        }
        if own.is_some() && connected < needed && !self.is_starting_epoch() {
            return Check::failed("finality", format!("{seen}; {meanwhile}"));
        }
        let Status { unordered, anchor, certified, .. } = self.status;
        let pause = self.now.since(self.committed_at);
        if *unordered > 0 && pause > self.commit_pause_max {
            let seconds = pause.as_millis() / 1_000;
            let detail = format!(
                "no commit for {seconds} s, {unordered} transactions are unordered, {seen}; check \
                 /readyz of the validators; {meanwhile}"
            );
            return Check::failed("finality", detail);
        }
        let index = anchor.index;
        Check::passed("finality", format!("at commit {index}, certified up to {certified}"))
    }

    /// Present if the node has met a second history, or cannot rule one out.
    fn history(&self) -> Option<Check> {
        let witness = &self.submissions.witness;
        if let Some(second) = &witness.second_history {
            return Some(Check::failed("history", history::describe(second)));
        }
        if let Some(round) = witness.awaited_round {
            let detail = format!(
                "signing paused: this validator has signed up to round {} of epoch {} in the \
                 history that it left; wait until the committee has passed that round, or begin \
                 an epoch with `weft committee`",
                round.count(),
                round.epoch()
            );
            return Some(Check::failed("history", detail));
        }
        witness.adoption.uncompared.map(|commit| {
            let detail = format!(
                "this node cannot tell whether its snapshot continues its own commit {commit}, \
                 because the peer lacked the commits between them; compare your balance and an \
                 earlier proof at a node that keeps all history"
            );
            Check::warned("history", detail)
        })
    }

    /// Evidence against a validator is permanent, and does not affect this node while the committee
    /// tolerates the faults. The check then passes, with the next step as its detail.
    fn evidence(&self) -> Check {
        let convicted = &self.status.convicted;
        if convicted.is_empty() {
            return Check::passed("evidence", "none against any validator");
        }
        let name = |author: &Author| {
            let node = self.committee.node(*author).map(|node| node.to_string());
            format!("{} (node {})", author.0, node.as_deref().unwrap_or("unknown"))
        };
        let names = convicted.iter().map(name).collect::<Vec<_>>().join(", ");
        if self.submissions.witness.has_too_many_faults {
            let detail = format!(
                "validator {names} signed two checkpoints of one round, or two conflicting votes, \
                 and the committee does not tolerate that weight, so a second history can exist; \
                 keep /v1/evidence, and replace the validator with `weft committee`, or accept the \
                 risk at a site with `weft up --accept-rollback`"
            );
            return Check::failed("evidence", detail);
        }
        let detail = format!(
            "validator {names} signed two checkpoints of one round, or two conflicting votes, and \
             counts as faulty; run its key on one machine only, and never with an old copy of its \
             disk; /v1/evidence has the proof"
        );
        Check::warned("evidence", detail)
    }

    /// A ledger time that is ahead passes with its next step: after a clock was set back, only
    /// waiting helps, and a load balancer must not remove all nodes meanwhile.
    fn clock(&self) -> Check {
        if let Some(problem) = self.clocks.problem() {
            return Check::failed("clock", problem);
        }
        let offset_ms = self.clocks.ledger_offset_ms;
        let seconds = offset_ms.unsigned_abs() / 1_000;
        if offset_ms > 0 {
            let detail = format!(
                "the ledger time is {seconds} s ahead of the system clock; synchronize the clock \
                 by NTP; if it is right, the ledger time stands still until the clock reaches it"
            );
            return Check::warned("clock", detail);
        }
        // The checks `sync` and `finality` report old commits.
        let is_current = self.status.sync.is_none()
            && self.behind().is_none()
            && self.now.since(self.committed_at) <= self.commit_pause_max;
        if offset_ms < 0 && is_current {
            let detail = format!(
                "the ledger time is {seconds} s behind the system clock; synchronize the clock by \
                 NTP; if it is right, check /readyz of the validators"
            );
            return Check::failed("clock", detail);
        }
        Check::passed("clock", "the node follows the system clock")
    }

    fn validator(&self) -> Check {
        if let Some(wait) = describe_wait(&self.submissions)
            && self.status.signing != Signing::Alarmed
        {
            return Check::failed("validator", wait);
        }
        match self.status.signing {
            Signing::Follower => Check::passed(
                "validator",
                "not a validator: this node's key is not in the committee",
            ),
            Signing::Asking { .. } | Signing::Observer if self.submissions.awaits_epoch => {
                let detail = "signing paused: the disk lacked rounds that this validator signed; \
                              a new epoch starts 30 s after the last data from a peer; keep the \
                              peers running";
                Check::failed("validator", detail)
            }
            Signing::Active => Check::passed("validator", "signs checkpoints"),
            Signing::Asking { .. } if self.split.has_stopped => Check::failed(
                "validator",
                "signing paused: other validators report a recovery; see the check `recovery`",
            ),
            Signing::Asking { .. } if self.split.is_asking => {
                Check::failed("validator", split::ASKING)
            }
            Signing::Asking { .. } if self.is_starting_epoch() => {
                Check::passed("validator", "starts a new epoch")
            }
            Signing::Asking { answered, quorum } => {
                let detail = format!(
                    "recovering its last signed round from the other validators: {answered} of \
                     {quorum} needed answers; start the others and let UDP reach them, then \
                     signing resumes"
                );
                Check::failed("validator", detail)
            }
            Signing::Observer if self.submissions.lacks_chain => {
                Check::failed("validator", describe_missing_chain(&self.submissions))
            }
            Signing::Observer => {
                let detail = match self.status.signs_from {
                    None => "signing paused: the disk lacks checkpoints that this validator \
                             signed; start all other validators and let UDP reach them, then \
                             signing resumes"
                        .to_owned(),
                    Some(from) => format!(
                        "signing paused: the disk lacks checkpoints that this validator signed; \
                         signing resumes at round {}, the committee is at round {}; wait, and \
                         restart no other validator meanwhile",
                        from.count(),
                        self.status.round.count()
                    ),
                };
                Check::failed("validator", detail)
            }
            Signing::Alarmed => {
                let detail = "consensus safety violation: validator stopped signing; do not \
                              restart the node, keep its data directory and log, and tell the \
                              other operators";
                Check::failed("validator", detail)
            }
        }
    }
}

/// Progress of state sync, and the reason for a pause.
fn sync_progress(sync: &SyncStatus, now: Time) -> String {
    let SyncStatus { by, at, to, parts, waits_for, .. } = sync;
    let waits_for = match waits_for {
        WaitsFor::Answers => "waiting for peers to answer".into(),
        WaitsFor::Disk => "waiting for the disk".into(),
        WaitsFor::Offer => "waiting for a peer that offers a snapshot".into(),
        WaitsFor::Commits(index) => {
            format!(
                "no connected peer has commit {index}: connect to an archive node, or give up the \
                 earlier history by setting node.disk_max without node.archive"
            )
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

#[cfg(test)]
mod tests;
