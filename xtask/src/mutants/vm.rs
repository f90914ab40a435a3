//! Mutants of the counters and limits of modules (docs/decisions/agreements.md).

use super::Mutant;
use super::change::Change::{Body, Swap, Without};

const VM: &str = "--test vm";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "vm-engine-stack-first",
        invariant: "A5: the stack counter stops a module before the engine does",
        package: "modules/vm",
        function: "ENGINE_FRAMES_MAX",
        change: Body("200"),
        tests: VM,
    },
    Mutant {
        name: "vm-return-keeps-frame",
        invariant: "A5: each exit of a function returns its frame to the stack counter",
        package: "modules/vm",
        function: "Counters::replace",
        change: Swap("br(label)", "return_()"),
        tests: VM,
    },
    Mutant {
        name: "vm-segment-not-checked",
        invariant: "A6: creating an instance of accepted code cannot fail",
        package: "modules/vm",
        function: "check_data",
        change: Without("check_segment"),
        tests: VM,
    },
    Mutant {
        name: "vm-loop-operators-unpaid",
        invariant: "A6: an iteration pays for all operators of its loop",
        package: "modules/vm",
        function: "plan_function",
        change: Swap("Edit::Iteration(fuel)", "Edit::Iteration(ITERATION_FUEL)"),
        tests: VM,
    },
    Mutant {
        name: "vm-stored-bytes-change",
        invariant: "A7: the same code gives the same stored bytes in each release",
        package: "modules/vm",
        function: "Sections::write",
        change: Swap("Some(self.pages)", "None"),
        tests: VM,
    },
];
