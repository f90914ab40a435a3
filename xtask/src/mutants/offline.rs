//! Mutants of offline verification: access checks and firmware releases (docs/spec/devices.md).

use super::Mutant;
use super::change::Change::{If, Swap};

const VECTORS: &str = "--test offline";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "offline-withheld-device-assumed",
        invariant: "an offline verifier accepts no Grant whose receiver the proof withholds",
        package: "api/device",
        function: "VerifiedState::check_grants",
        change: Swap("Err(OfflineError::ReceiverMissing)", "Ok(())"),
        tests: VECTORS,
    },
    Mutant {
        name: "offline-disabled-requester-acts",
        invariant: "an offline verifier accepts no request of a disabled device",
        package: "api/device",
        function: "VerifiedState::check_access",
        change: If(1, "false"),
        tests: VECTORS,
    },
    Mutant {
        name: "offline-age-ignored",
        invariant: "a revocation stays unknown for at most the age limit",
        package: "api/device",
        function: "VerifiedState::new",
        change: If(0, "false"),
        tests: VECTORS,
    },
    Mutant {
        name: "offline-firmware-parts-unproven",
        invariant: "a device installs only the image of the release",
        package: "api/device",
        function: "FirmwarePolicy::check",
        change: Swap("manifest.parts.root() != grant.rights.terms", "false"),
        tests: VECTORS,
    },
];
