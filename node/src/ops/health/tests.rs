//! Health checks: which one fails for which fault, and its text.

use weft_core::{
    digest::CommitId,
    genesis::Genesis,
    keys::{HostKey, Scheme, Sign as _},
    machine::{By, Epoch, EpochStatus, PeerStatus, Phase, Signing, SyncStatus, WaitsFor},
    params::Params,
    tx::CommitRef,
    units::{Position, Round},
};

use super::*;

fn status() -> Status {
    let current = Epoch::from(&Genesis::without_finality("health", Params::dev()));
    Status {
        epoch: EpochStatus {
            anchor_config: current.config.clone(),
            current,
            pending: None,
            phase: Phase::Open,
            validators: Vec::new(),
            accepts_proposals: true,
            next_number: 1,
            standstill: Span::from_secs(0),
            needs_recovery_file: None,
        },
        next: Position::ZERO,
        tips: Vec::new(),
        tip_count: 0,
        anchor: CommitRef::NONE,
        committed: (CommitId([0; 32]), Time::ZERO),
        certified: CommitIndex::ZERO,
        round: Round::ZERO,
        heard: Some(Round(1)),
        unordered: 0,
        sync: None,
        lowest: CommitIndex(1),
        signing: Signing::Follower,
        signs_from: None,
        convicted: Vec::new(),
        live_count: 0,
        live_bytes: 0,
        waiting_count: 0,
        waiting_bytes: 0,
        queued_count: 0,
        queued_bytes: 0,
        rejected_count: 0,
        wanted: 0,
        fetching: false,
        peers: Vec::new(),
        known_addresses: 0,
    }
}

fn committee() -> Committee {
    let key = |seed| HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap();
    Committee::of((0..4).map(|seed| key(seed).public_key().clone())).unwrap()
}

fn snapshot<'a>(status: &'a Status, committee: &'a Committee) -> HealthSnapshot<'a> {
    let now = Time::from_millis(100_000);
    HealthSnapshot {
        stopped: None,
        submissions: SubmissionStatus::default(),
        split: SplitStatus::default(),
        buyer: None,
        store: Ok(Stats::default()),
        busy_since: None,
        now,
        clocks: ClockState::default(),
        status,
        fixed_peers: 0,
        awaited_protocol: None,
        own: NodeId([9; 32]),
        committee,
        committed_at: now,
        commit_pause_max: COMMIT_PAUSE_MAX,
        switched_at: Time::ZERO,
        recovery_after: Span::from_secs(60),
    }
}

fn failing(snapshot: &HealthSnapshot<'_>) -> Vec<String> {
    let readiness = snapshot.readiness();
    let failed = readiness.checks.iter().filter(|check| !check.ok);
    let names: Vec<String> = failed.map(|check| check.name.clone()).collect();
    assert_eq!(readiness.ready, names.is_empty());
    names
}

#[test]
fn each_fault_fails_its_own_check() {
    let (idle, mut syncing, committee) = (status(), status(), committee());
    syncing.fetching = true;
    let fine = || snapshot(&idle, &committee);
    assert!(failing(&fine()).is_empty());
    assert_eq!(failing(&snapshot(&syncing, &committee)), ["sync"]);
    assert_eq!(failing(&HealthSnapshot { fixed_peers: 1, ..fine() }), ["peers"]);
    let busy_since = Some(Time::from_millis(80_000));
    assert_eq!(failing(&HealthSnapshot { busy_since, ..fine() }), ["machine"]);
    let stats = Stats { disk_bytes: 0, journals: 100 };
    assert_eq!(failing(&HealthSnapshot { store: Ok(stats), ..fine() }), ["store"]);
    let cause = "no space left".to_owned();
    let stopped = Some(StopCause::Store { cause: cause.clone() }.to_string());
    let snapshot = HealthSnapshot { stopped, store: Err(cause), ..fine() };
    assert_eq!(failing(&snapshot), ["store", "machine"]);
}

#[test]
fn a_validator_needs_a_quorum_and_other_nodes_need_commits() {
    let committee = committee();
    let mut ids = committee.authors().filter_map(|author| committee.node(author));
    let own = ids.next().unwrap();
    let peer = |id| PeerStatus { id, address: None, fixed: true, eager: true, blame: 0 };
    let mut status = status();
    status.peers = vec![peer(ids.next().unwrap())];
    let check = HealthSnapshot { own, ..snapshot(&status, &committee) }.finality();
    assert!(
        check.detail.unwrap().starts_with("2 of 4 validators connected, 3 are needed; the node")
    );
    assert!(snapshot(&status, &committee).finality().ok, "other nodes need no quorum");
    status.peers.push(peer(ids.next().unwrap()));
    status.unordered = 1;
    let committed_at = Time::from_millis(80_000);
    let late = |own| HealthSnapshot { own, committed_at, ..snapshot(&status, &committee) };
    assert!(HealthSnapshot { own, ..snapshot(&status, &committee) }.finality().ok);
    assert_eq!(failing(&late(own)), ["finality"]);
    assert_eq!(failing(&late(NodeId([9; 32]))), ["finality"]);
    let after_rest = |commit_pause_max| {
        let committed_at = Time::from_millis(89_500);
        HealthSnapshot { committed_at, commit_pause_max, ..late(own) }.finality().ok
    };
    assert_eq!([COMMIT_PAUSE_MAX, SITE_COMMIT_PAUSE_MAX].map(after_rest), [false, true]);
    status.unordered = 0;
    assert!(failing(&HealthSnapshot { committed_at, ..snapshot(&status, &committee) }).is_empty());
    for (signing, ok) in [
        (Signing::Active, true),
        (Signing::Asking { answered: 1, quorum: 3 }, false),
        (Signing::Observer, false),
        (Signing::Alarmed, false),
    ] {
        let status = Status { signing, ..status.clone() };
        assert_eq!(snapshot(&status, &committee).validator().ok, ok, "{signing:?}");
    }
}

#[test]
fn a_syncing_node_reports_its_progress_and_the_reason_for_a_pause() {
    let (mut status, committee) = (status(), committee());
    let mut detail = |by, parts, waits_for| {
        let (from, at, to) = (CommitIndex(100), CommitIndex(300), CommitIndex(5_000));
        let since = Time::from_millis(98_000);
        status.sync = Some(SyncStatus { by, from, at, to, parts, since, waits_for });
        let check = snapshot(&status, &committee).sync();
        assert!(!check.ok);
        check.detail.unwrap()
    };
    assert_eq!(
        detail(By::Snapshot, 37, WaitsFor::Answers),
        "syncing from a snapshot: 37 ledger parts missing, at commit 300 of 5000, 100 \
         commits/s; waiting for peers to answer"
    );
    assert_eq!(
        detail(By::Commits, 0, WaitsFor::Commits(CommitIndex(301))),
        "syncing commit by commit: at commit 300 of 5000, 100 commits/s; no connected peer has \
         commit 301: connect to an archive node, or give up the earlier history by setting \
         node.disk_max without node.archive"
    );
}

#[test]
fn a_node_behind_the_committee_is_not_ready() {
    let (mut status, committee) = (status(), committee());
    let detail = |status: &Status| {
        let check = snapshot(status, &committee).sync();
        (!check.ok).then_some(check.detail.unwrap())
    };
    let id = committee.node(committee.authors().next().unwrap()).unwrap();
    status.heard = None;
    assert_eq!(detail(&status), None, "no validator is connected");
    status.peers.push(PeerStatus { id, address: None, fixed: true, eager: true, blame: 0 });
    let unsure = detail(&status).unwrap();
    assert!(unsure.starts_with("too few validators seen since the start"), "{unsure}");
    status.anchor.round = Round(100);
    status.heard = Some(Round(132));
    assert_eq!(detail(&status), None);
    status.heard = Some(Round(133));
    let behind = detail(&status).unwrap();
    assert!(
        behind.starts_with("this node is at round 100, the committee at 133; wait"),
        "{behind}"
    );
}

#[test]
fn evidence_names_the_validator_and_does_not_fail_the_node() {
    let (mut status, committee) = (status(), committee());
    assert!(snapshot(&status, &committee).evidence().detail.unwrap().starts_with("none"));
    status.convicted = vec![Author(2)];
    let check = snapshot(&status, &committee).evidence();
    let node = committee.node(Author(2)).unwrap();
    assert!(
        check.ok
            && check.detail.unwrap().starts_with(&format!("validator 2 (node {node}) signed two"))
    );
    assert!(failing(&snapshot(&status, &committee)).is_empty());
}

#[test]
fn a_second_history_or_too_much_convicted_weight_fails_the_node() {
    let mut status = status();
    status.convicted = vec![Author(1), Author(2)];
    let committee = committee();
    let mut snapshot = snapshot(&status, &committee);
    snapshot.submissions.witness.adoption.uncompared = Some(CommitIndex(7));
    assert!(failing(&snapshot).is_empty());
    assert!(snapshot.history().unwrap().detail.unwrap().contains("cannot tell"));
    snapshot.submissions.witness.has_too_many_faults = true;
    assert_eq!(failing(&snapshot), ["evidence"]);
    for is_stopped in [false, true] {
        let commit = weft_core::checkpoint::Vote { index: CommitIndex(7), id: CommitId([1; 32]) };
        let history =
            weft_core::machine::SecondHistory { commit, seen_at: Time::ZERO, epoch: 0, is_stopped };
        snapshot.submissions.witness.second_history = Some(history);
        assert_eq!(failing(&snapshot), ["history", "evidence"]);
    }
}

#[test]
fn a_node_stays_ready_while_an_epoch_starts() {
    let (mut status, committee) = (status(), committee());
    let own = committee.nodes()[0];
    status.signing = Signing::Asking { answered: 1, quorum: 3 };
    (status.anchor.round, status.heard) = (Round(100), Some(Round::new(1, 101)));
    let switched = |ms| {
        let switched_at = Time::from_millis(ms);
        failing(&HealthSnapshot { own, switched_at, ..snapshot(&status, &committee) })
    };
    assert!(switched(99_000).is_empty());
    assert_eq!(switched(90_000), ["finality", "validator"]);
}

#[test]
fn stopped_finality_names_the_recovery_command() {
    let (mut status, committee) = (status(), committee());
    status.anchor.index = CommitIndex(7);
    let mut failure = |seconds, file| {
        status.epoch.standstill = Span::from_secs(seconds);
        status.epoch.needs_recovery_file = file;
        let check = snapshot(&status, &committee).finality();
        (!check.ok).then_some(check.detail.unwrap())
    };
    assert_eq!(failure(60, None), None);
    assert!(failure(61, None).unwrap().contains("`weft committee recover` on every validator"));
    assert_eq!(failure(1, Some(3)), None, "a peer cannot fail a node that commits");
    assert!(failure(11, Some(3)).unwrap().contains("`weft committee recover FILE`"));
}

#[test]
fn clocks_that_differ_are_shown() {
    let (status, committee) = (status(), committee());
    let with = |system_ms, ledger_offset_ms| {
        let system = Time::from_millis(system_ms);
        let clocks = ClockState { system, ledger_offset_ms, ..ClockState::default() };
        HealthSnapshot { clocks, ..snapshot(&status, &committee) }
    };
    for (snapshot, ok, text) in [
        (with(5_000, 0), false, "weft clock accept"),
        (with(0, -60_000), false, "60 s behind"),
        (with(0, 60_000), true, "60 s ahead"),
        (HealthSnapshot { committed_at: Time::ZERO, ..with(0, -60_000) }, true, "follows"),
    ] {
        let check = snapshot.clock();
        assert!(check.ok == ok && check.detail.as_ref().unwrap().contains(text), "{check:?}");
    }
}
