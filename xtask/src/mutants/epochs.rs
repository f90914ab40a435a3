//! Mutants of epoch changes and recoveries (docs/spec/epochs.md).

use super::Mutant;
use super::change::Change::{Body, Swap};

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "epoch-unordered-signals-count",
        invariant: "E1 all nodes choose the same last leader",
        package: "core",
        function: "Components::config_after_leader",
        change: Swap("ordered()", "accepted()"),
        tests: "--test worlds epochs::boundary::nodes_with_different",
    },
    Mutant {
        name: "epoch-commits-after-last-leader",
        invariant: "E1 no leader commits after the last one",
        package: "core",
        function: "EpochChange::may_commit",
        change: Body("true"),
        tests: "--test worlds epochs::each_kind",
    },
    Mutant {
        name: "epoch-window-keeps-old-rounds",
        invariant: "E1 a restart does not change the window of active validators",
        package: "core",
        function: "Components::config_after_leader",
        change: Swap(
            "ready == active",
            "committee.authors().filter(|a| self.epochs.activity.round(*a).is_some()) \
             .all(|a| ready.contains(&a))",
        ),
        tests: "--test worlds epochs::stopped_validator",
    },
    Mutant {
        name: "epoch-no-signing-while-closing",
        invariant: "E2 validators sign until they have the handover",
        package: "core",
        function: "EpochChange::may_sign",
        change: Swap("!self.is_recovering()", "self.closing.is_none()"),
        tests: "--test worlds epochs::boundary::ambush",
    },
    Mutant {
        name: "epoch-handover-not-served",
        invariant: "E2 a node that has switched serves the handover",
        package: "core",
        function: "ReportAnswer::new",
        change: Swap("handovers.len() < HANDOVER_BYTES", "false"),
        tests: "--test worlds epochs::late_nodes::validator_that",
    },
    Mutant {
        name: "epoch-signal-as-handover-vote",
        invariant: "E3 a config has one handover certificate",
        package: "core",
        function: "Handover::vote",
        change: Swap(
            "Signal::Handover(self.config.number, id, self.last.id())",
            "Signal::Ready(self.config.number, id)",
        ),
        tests: "--test worlds epochs::each_kind",
    },
    Mutant {
        name: "epoch-last-round-lost",
        invariant: "E4 a validator remembers its last round in each epoch",
        package: "core",
        function: "Memory::read",
        change: Swap("Signed::last(tables)", "Signed::last(tables).filter(|_| epoch == 0)"),
        tests: "--test worlds epochs::boundary::crash",
    },
    Mutant {
        name: "epoch-memory-by-place",
        invariant: "E4 signing memory belongs to a key, not to a place",
        package: "core",
        function: "Memory::read",
        change: Swap("newest.round.epoch() == epoch", "true"),
        tests: "--test worlds epochs::new_validators",
    },
    Mutant {
        name: "epoch-resumes-at-once",
        invariant: "E5 a validator with a new disk signs again after a distance of 64 rounds",
        package: "core",
        function: "Validator::advance",
        change: Swap("JUMP_MIN", "0"),
        tests: "--test worlds epochs::recovery::two_disks",
    },
    Mutant {
        name: "epoch-recovers-from-own-commit",
        invariant: "E6 a recovery keeps every certified commit",
        package: "core",
        function: "Components::check_newest",
        change: Swap(
            "report.commit != commit || report.is_syncing",
            "node == cx.shared.own && report.commit != commit",
        ),
        tests: "--test worlds epochs::recovery::recovery_needs",
    },
    Mutant {
        name: "epoch-stops-at-the-switch",
        invariant: "E7 operators stop a removed validator after the first certified commit",
        package: "simulations/network",
        function: "may_stop",
        change: Swap("status.certified >= epoch.first_commit", "true"),
        tests: "--test worlds epochs::boundary::removed",
    },
    Mutant {
        name: "epoch-checked-with-old-committee",
        invariant: "E8 no node is banned for a checkpoint of a later epoch",
        package: "core",
        function: "Checks::checkpoint",
        change: Swap(
            "self.epoch(round.epoch(), state)",
            "self.epoch(round.epoch(), state).or(self.epoch(0, state))",
        ),
        tests: "--test worlds epochs::late_nodes::validator_that",
    },
    Mutant {
        name: "epoch-citations-kept",
        invariant: "E9 acknowledged transactions become final in the next epoch",
        package: "core",
        function: "Components::switch",
        change: Swap(
            "self.dag.citations.enter_epoch(own, validators, horizon, self.consensus.round())",
            "",
        ),
        tests: "--test worlds epochs::each_kind",
    },
    Mutant {
        name: "epoch-ready-without-quorum",
        invariant: "E10 no epoch starts without a connected quorum",
        package: "core",
        function: "Components::is_ready_for",
        change: Swap("committee.quorum()", "0"),
        tests: "--test worlds epochs::to_nobody",
    },
    Mutant {
        name: "epoch-newest-rules-for-old-anchor",
        invariant: "E11 the epoch of the anchor selects the rules of admission",
        package: "core",
        function: "Checks::parse",
        change: Swap(
            "anchor.round.epoch()",
            "crate::machine::Archive::new(state.reads()).handovers_after(0).last() \
             .map_or(0, |newest| newest.config.number)",
        ),
        tests: "--test worlds epochs::late_nodes::archive",
    },
    Mutant {
        name: "epoch-places-reassigned",
        invariant: "E12 a validator that stays keeps its place",
        package: "core",
        function: "Committee::followed_by",
        change: Body("Self::new(validators)"),
        tests: "-p weft-core --all-features --lib -- epoch::tests::remaining_validators",
    },
    Mutant {
        name: "epoch-governor-scheme-withdrawn",
        invariant: "E13 governors can pass the opposite proposal",
        package: "core",
        function: "Rules::allows",
        change: Swap("self.governors.contains(issuer)", "false"),
        tests: "-p weft-core --all-features --lib -- epoch::tests::governors_pass",
    },
];
