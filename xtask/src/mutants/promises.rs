//! Mutants of authenticity and of acknowledgements.

use super::{
    Change::{Body, Swap},
    Mutant,
};

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "open-bodies-in-memory",
        invariant: "an acknowledged body gets a settled outcome after a restart",
        package: "core",
        function: "OpenBodies::restore",
        change: Body("Self::default()"),
        tests: "--test worlds sync::acknowledged",
    },
    Mutant {
        name: "open-bodies-without-copy",
        invariant: "pruning passes only open bodies with a copy",
        package: "core",
        function: "OpenBodies::copy_old",
        change: Swap("Some(sealed));", "None);"),
        tests: "--test worlds sync::open_bodies",
    },
    Mutant {
        name: "attach-far-anchors",
        invariant: "the floor of the log advances",
        package: "core",
        function: "Components::has_far_anchor",
        change: Body("false"),
        tests: "--test worlds seeds::all_bodies_become_final_after_rare_faults",
    },
    Mutant {
        name: "trust-the-named-issuer",
        invariant: "queries count a body only under a key of its issuer",
        package: "core",
        function: "Archive::authenticate",
        change: Body("Authentic::executed(body, Outcome::Applied)"),
        tests: "--test worlds finality::",
    },
    Mutant {
        name: "trust-the-named-flow",
        invariant: "a foreign body takes nothing from the share of its issuer",
        package: "core",
        function: "Execution::flow",
        change: Body("body.issuer"),
        tests: "--test worlds fairness::foreign",
    },
];
