//! Mutants of key back ends and of the signing agent (docs/reference/keys.md).

use super::Mutant;
use super::change::Change::{Body, If, Swap, Without};

const KEYS: &str = "--test processes -- keys::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "key-signature-not-verified",
        invariant: "a signature of an agent or a token is verified before use",
        package: "api/keys",
        function: "ExternalKey::verify",
        change: Swap("HostVerifier.verify(&self.public, message, one).is_ok()", "true"),
        tests: KEYS,
    },
    Mutant {
        name: "key-outage-stored-as-alarm",
        invariant: "a shutdown during an outage of the key leaves no safety alarm",
        package: "api/keys",
        function: "RetryingKey::was_interrupted",
        change: Body("false"),
        tests: KEYS,
    },
    Mutant {
        name: "agent-signs-digests",
        invariant: "an agent with limits signs a body id only if it received the body",
        package: "tools",
        function: "Limits::check_message",
        change: If(0, "false"),
        tests: KEYS,
    },
    Mutant {
        name: "agent-amount-not-stored",
        invariant: "an amount is on disk before its signature leaves the agent",
        package: "tools",
        function: "Spending::record",
        change: Without("replace_private_file"),
        tests: KEYS,
    },
];
