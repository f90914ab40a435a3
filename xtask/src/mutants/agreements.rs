//! Mutants of the ledger rules of agreements (docs/spec/agreements.md).

use super::Mutant;
use super::change::Change::{Body, If, Swap, Without};

const LEDGER: &str = "-p weft-core --all-features --lib -- ledger::tests::agreements";
const STEPS: &str = "-p weft-core --all-features --lib -- agreement::tests";
const CAMPAIGN: &str = "--test worlds agreements::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "agreement-cached-fuel",
        invariant: "A1 the cache of a node does not change the cost of a body",
        package: "core",
        function: "Meter::load_cost",
        change: If(0, "self.modules.0.contains_key(id)"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-evidence-of-any-age",
        invariant: "A1 evidence names only commits that every node stores",
        package: "core",
        function: "recent_record",
        change: Swap("!round.is_older(lag, last.leader.round)", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-history-omits-step",
        invariant: "A1 the history is a digest over each byte of each step",
        package: "core",
        function: "history_after",
        change: Swap(".chain(&step.to_bytes())", ""),
        tests: STEPS,
    },
    Mutant {
        name: "agreement-paid-deposit-returned",
        invariant: "A2 a payment reduces the remaining deposit",
        package: "core",
        function: "Agreement::book",
        change: Swap("deposit.and(Some(left))", "deposit.or(Some(left))"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-payment-to-payer",
        invariant: "A2 a payment reaches the party that the module names",
        package: "core",
        function: "Course::take",
        change: Swap("Effect::Pay { to, amount, .. }", "Effect::Pay { from: to, amount, .. }"),
        tests: CAMPAIGN,
    },
    Mutant {
        name: "agreement-failed-timer-repeats",
        invariant: "A3 a timer whose module fails is dropped",
        package: "core",
        function: "Agreement::apply",
        change: Swap("next.use_timer().map(|()| Vec::new())?", "Vec::new()"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-never-expires",
        invariant: "A3 the ledger ends an agreement at its end",
        package: "core",
        function: "Modules::run_timer",
        change: Swap("!course.agreement().is_open(at.time)", "false"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-device-stays-locked",
        invariant: "A3 an ended agreement locks no device",
        package: "core",
        function: "Course::take",
        change: Swap("self.agreement.has_ended()", "false"),
        tests: CAMPAIGN,
    },
    Mutant {
        name: "agreement-module-expires-first",
        invariant: "A3 a module outlasts its agreements",
        package: "core",
        function: "propose",
        change: Without("keep_until"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-evidence-without-paths",
        invariant: "only an applied reading is evidence",
        package: "core",
        function: "call",
        change: Swap("evidence.leads_to(recent)", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "agreement-compute-limit-is-final",
        invariant: "a body with the outcome compute_limit can be attached again",
        package: "core",
        function: "Outcome::is_void",
        change: Body("matches!(self, Self::BadAnchor | Self::NoAccount)"),
        tests: CAMPAIGN,
    },
];
