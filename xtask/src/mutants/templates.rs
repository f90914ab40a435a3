//! Mutants of the SDK and the templates of agreements (modules/README.md).

use super::Mutant;
use super::change::Change::{Body, Swap};

/// These tests run natively only. The others fail for every mutant, by the compiled modules.
const OMISSIONS: &str = "--test templates -- omissions::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "trace-value-valid-until-next-reading",
        invariant: "A4 missing data never gives fulfilled",
        package: "modules/sdk",
        function: "Trace::span",
        change: Swap("passed_ms.min(rules.max_gap_ms())", "passed_ms"),
        tests: OMISSIONS,
    },
    Mutant {
        name: "trace-extended-by-any-account",
        invariant: "evidence of the buyer turns no time into unknown time",
        package: "modules/sdk",
        function: "Window::extends",
        change: Body("true"),
        tests: OMISSIONS,
    },
    Mutant {
        name: "trace-omission-ignored",
        invariant: "an omitted reading outside of a limit never gives fulfilled",
        package: "modules/templates",
        function: "TemperatureMonitor::challenge_excursion",
        change: Swap("!excursions.iter().any(counts)", "false && excursions.iter().any(counts)"),
        tests: OMISSIONS,
    },
];
