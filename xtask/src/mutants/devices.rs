//! Mutants of devices, Grants and networks for members (docs/spec/devices.md).

use super::Mutant;
use super::change::Change::{Body, Swap, Without};

const LEDGER: &str = "-p weft-core --all-features --lib -- ledger::tests::devices";
const ADMISSION: &str = "-p weft-core --all-features --lib -- device::tests";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "device-price-not-debited",
        invariant: "D1 the buyer pays the price once",
        package: "core",
        function: "purchase",
        change: Without("debit"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-disabled-key-stays",
        invariant: "D2 no body of a disabled device takes effect",
        package: "core",
        function: "store",
        change: Swap("device.state == DeviceState::Enabled", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-receiver-generation-ignored",
        invariant: "D3 a sale voids the Grants to a device",
        package: "core",
        function: "GrantLink::holds",
        change: Swap("Some(named.generation) == self.receiver_generation", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-generation-ignored",
        invariant: "D3 a sale voids the Grants on a device",
        package: "core",
        function: "GrantLink::holds",
        change: Swap("named.generation == device.generation", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-derived-grant-unchecked",
        invariant: "D4 a derived Grant allows no more than its parent",
        package: "core",
        function: "Rights::includes",
        change: Body("true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-sequence-not-signed",
        invariant: "D6 a claim signature is valid for one body",
        package: "core",
        function: "DeviceClaim::message",
        change: Swap("sequence.0.to_le_bytes()", "[0; 8]"),
        tests: ADMISSION,
    },
    Mutant {
        name: "device-proof-without-root",
        invariant: "D12 a state proof covers only objects under its root",
        package: "core",
        function: "ObjectProof::leads_to",
        change: Body("true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-request-never-due",
        invariant: "D8 the bond of an open request returns",
        package: "core",
        function: "Grant::due",
        change: Body("self.expiry"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-member-stays-cached",
        invariant: "D13 a revoked member has no effect",
        package: "core",
        function: "MemberCache::handle_change",
        change: Without("clear"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-withheld",
        invariant: "D5 an offline check needs the Device of the receiver",
        package: "core",
        function: "ProvenState::grant_chain",
        change: Swap(
            "Some(self.device(address)?.generation)",
            "Some(self.device(address).map_or(1, |one| one.generation))",
        ),
        tests: LEDGER,
    },
    Mutant {
        name: "device-policy-removed-at-once",
        invariant: "D10 a stolen key cannot remove the guardians",
        package: "core",
        function: "RecoveryPolicy::due",
        change: Body("self.ends"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-recovery-without-delay",
        invariant: "D10 the account has the whole delay to object",
        package: "core",
        function: "RecoveryPolicy::may_activate",
        change: Swap("pending.from <= now", "true"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-recovery-by-one-guardian",
        invariant: "D10 fewer than k guardians change nothing",
        package: "core",
        function: "RecoveryPolicy::set_approval",
        change: Swap("self.terms.required.into()", "1"),
        tests: LEDGER,
    },
    Mutant {
        name: "device-set-joined-twice",
        invariant: "D14 an address joins a privacy set once",
        package: "core",
        function: "checked_set",
        change: Swap("sequence.registers()", "true"),
        tests: LEDGER,
    },
];
