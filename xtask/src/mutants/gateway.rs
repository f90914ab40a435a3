//! Mutants of the device features of a gateway (docs/spec/devices.md, "At a gateway").

use super::Mutant;
use super::change::Change::{Body, Swap};

const DISABLED: &str = "--test gateway -- disabled::";
const CONTROL: &str = "--test gateway -- control::";
const LOGIN: &str = "--test gateway -- login::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "gateway-held-body-dropped",
        invariant: "a body of a disabled device takes effect after enable",
        package: "gateway",
        function: "Action::of",
        change: Swap("Self::Keep", "Self::Drop(\"disabled\")"),
        tests: DISABLED,
    },
    Mutant {
        name: "gateway-block-forgotten",
        invariant: "a disabled device stays refused after a restart without a node",
        package: "gateway",
        function: "Store::blocked",
        change: Body("Ok(Vec::new())"),
        tests: DISABLED,
    },
    Mutant {
        name: "gateway-pairing-mode-ignored",
        invariant: "a device signs one request per press of its button",
        package: "api/device",
        function: "PairingResponder::may_sign",
        change: Body("true"),
        tests: CONTROL,
    },
    Mutant {
        name: "gateway-any-operator",
        invariant: "only the operator sends requests to a device",
        package: "gateway/registry",
        function: "OperatorToken::matches",
        change: Body("true"),
        tests: CONTROL,
    },
    Mutant {
        name: "gateway-mailbox-unbounded",
        invariant: "a mailbox has a limit",
        package: "gateway",
        function: "Mailboxes::has_room",
        change: Body("true"),
        tests: CONTROL,
    },
    Mutant {
        name: "gateway-login-outlives-its-key",
        invariant: "the token of a login ends with a disable or a new key",
        package: "gateway",
        function: "Login::is_current",
        change: Body("true"),
        tests: LOGIN,
    },
    Mutant {
        name: "gateway-any-owner",
        invariant: "only devices of an admitted owner log in",
        package: "gateway",
        function: "LoginService::admitted_device",
        change: Swap("self.owners.contains(&device.owner)", "true"),
        tests: LOGIN,
    },
];
