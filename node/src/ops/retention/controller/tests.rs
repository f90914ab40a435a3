//! The controller against a model of a store in which only compaction frees space.

use super::*;
use crate::ops::retention::policy::tests::{MB, space};

#[derive(Clone, Copy)]
enum Compaction {
    Frees,
    FreesNothing,
    Fails,
}

/// A node that makes one commit of 1 MB per second, and prunes at most 100 commits with each.
struct Model {
    controller: Controller,
    history: StoredHistory,
    used_mb: u64,
    available_mb: u64,
    compactions: u64,
}

impl Model {
    /// A node at its limit of 60 GB.
    fn full(policy: Policy) -> Self {
        let history = StoredHistory { committed: CommitIndex(60_000), ..StoredHistory::default() };
        let controller = Controller::new(policy);
        Self { controller, history, used_mb: 60_000, available_mb: 70_000, compactions: 0 }
    }

    fn space(&self) -> Space {
        space(self.used_mb, self.available_mb - self.used_mb)
    }

    fn kept_mb(&self) -> u64 {
        self.history.committed.0 - self.history.lowest.0
    }

    fn run(&mut self, seconds: u64, compaction: Compaction) -> RetentionState {
        for _ in 0..seconds {
            let before = self.history.lowest.0;
            let lowest = self.controller.prune_below().0.clamp(before, before + 100);
            self.history.lowest.0 = lowest;
            self.history.committed.0 += 1;
            self.used_mb += 1;
            let (now, space) = (Time::from_millis(self.history.committed.0 * 1_000), self.space());
            let target = |bytes| CommitIndex(lowest + bytes / MB);
            self.controller.advance(now, &space, &self.history, target);
            if self.controller.is_compaction_due() {
                self.compactions += 1;
                match compaction {
                    Compaction::Frees => self.used_mb = self.kept_mb(),
                    Compaction::FreesNothing => {}
                    Compaction::Fails => self.controller.handle_failure(now),
                }
            }
        }
        self.controller.state(&self.space())
    }
}

#[test]
fn a_full_node_stays_within_a_step_of_its_limit_until_it_gets_space() {
    let mut node = Model::full(Policy::default());
    for _ in 0..1_000 {
        assert_eq!(node.run(10, Compaction::Frees), RetentionState::Pruning);
        assert!(node.kept_mb() >= 57_000 && node.used_mb < 60_100, "{}", node.kept_mb());
    }
    assert_eq!(node.compactions, 8, "two for each of four cycles");
    node.available_mb = 90_000;
    assert_eq!(node.run(1, Compaction::Frees), RetentionState::Keeping);
}

#[test]
fn a_lower_limit_is_reached_without_deleting_more() {
    let mut node = Model::full(Policy { disk_max_bytes: Some(20_000 * MB), ..Policy::default() });
    node.run(600, Compaction::Frees);
    assert!(node.kept_mb() >= 19_000 && node.used_mb <= 20_000, "{}", node.kept_mb());
}

#[test]
fn space_that_was_pruned_before_a_restart_is_not_pruned_again() {
    let mut node = Model::full(Policy::default());
    node.history.lowest = CommitIndex(4_000);
    assert_eq!(node.run(100, Compaction::Frees), RetentionState::Keeping);
    assert_eq!((node.history.lowest.0, node.used_mb), (4_000, 56_100));
}

#[test]
fn a_request_is_withdrawn_when_space_appears() {
    let mut node = Model::full(Policy::default());
    node.run(3, Compaction::Frees);
    node.available_mb = 90_000;
    node.run(100, Compaction::Frees);
    assert_eq!(node.history.lowest.0, 200);
}

#[test]
fn pruning_slows_down_if_no_space_returns() {
    let mut node = Model::full(Policy::default());
    assert_eq!(node.run(4_000, Compaction::FreesNothing), RetentionState::Refusing);
    assert!(node.compactions <= 20 && node.kept_mb() > 20_000, "{}", node.kept_mb());
}

#[test]
fn nothing_is_deleted_by_an_archive_or_without_a_compaction() {
    let archive = Model::full(Policy { archive: true, ..Policy::default() });
    let no_room = Model { available_mb: 62_000, ..Model::full(Policy::default()) };
    for (mut node, seconds, compaction) in [
        (archive, 100, Compaction::Frees),
        (no_room, 100, Compaction::Frees),
        (Model::full(Policy::default()), 4_000, Compaction::Fails),
    ] {
        assert_eq!(node.run(seconds, compaction), RetentionState::Refusing);
        assert_eq!(node.history.lowest, CommitIndex::ZERO);
    }
}
