//! Mutants of the corrections of protocol 7, which the checkers of the simulator must find.

use super::Mutant;
use super::change::Change::Swap;

const CAMPAIGN: &str = "--test worlds agreements::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "agreement-vote-survives-payment",
        invariant: "a payment ends all votes",
        package: "core",
        function: "Agreement::drop_outdated_votes",
        change: Swap("has_paid || has_stated(voter)", "has_paid && has_stated(voter)"),
        tests: CAMPAIGN,
    },
    Mutant {
        name: "agreement-source-survives-sale",
        invariant: "no reading of a buyer causes an event",
        package: "core",
        function: "is_by_later_owner",
        change: Swap("generation > 2 || since <= *posted", "generation > 99 && since <= *posted"),
        tests: CAMPAIGN,
    },
    Mutant {
        name: "agreement-refusal-is-replayed",
        invariant: "a refused payment uses its sequence",
        package: "core",
        function: "is_refusal_final",
        change: Swap("tables).is_some()", "tables).is_none()"),
        tests: CAMPAIGN,
    },
    Mutant {
        name: "agreement-refund-is-lost",
        invariant: "the last owner receives the value of a retired device",
        package: "core",
        function: "forward_balances",
        change: Swap("after.balance > Amount::ZERO", "after.balance == Amount::ZERO"),
        tests: CAMPAIGN,
    },
];
