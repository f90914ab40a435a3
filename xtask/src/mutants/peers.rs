//! Mutants of the handshake between devices and of delegation tokens (docs/spec/peers.md).

use super::Mutant;
use super::change::Change::{Swap, Without};

const HANDSHAKE: &str = "--test handshake";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "peer-signature-unchecked",
        invariant: "D11 the peer signed this handshake",
        package: "api/device",
        function: "Statement::verify",
        change: Without("verify"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "peer-transcript-unsigned",
        invariant: "D11 a signature is valid for one handshake",
        package: "api/device",
        function: "Context::message",
        change: Swap("self.transcript.with(statement).0", "statement"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "peer-key-unchecked",
        invariant: "D11 the key that signed is the key of the Device",
        package: "api/device",
        function: "Decision::signer",
        change: Swap("device.key != Some(key)", "key.is_zero()"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "peer-one-key-for-both-directions",
        invariant: "D11 a reflected frame is discarded",
        package: "api/device",
        function: "Transcript::derive",
        change: Swap("label as u8", "(label as u8 + 1) / 2"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "peer-time-decreases",
        invariant: "an old proof does not move time backwards",
        package: "api/device",
        function: "Verifier::raise_time",
        change: Swap("self.now(uptime).max(time)", "self.now(uptime).min(Time::ZERO).max(time)"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "token-giver-unchecked",
        invariant: "D3 a token ends with the key of its giver",
        package: "api/device",
        function: "Decision::token_chain",
        change: Swap("is_within && is_from_giver", "is_within"),
        tests: HANDSHAKE,
    },
    Mutant {
        name: "token-exceeds-parent",
        invariant: "D4 a token allows no more than its parent",
        package: "api/device",
        function: "Decision::token_chain",
        change: Swap("is_within && is_from_giver", "is_from_giver"),
        tests: HANDSHAKE,
    },
];
