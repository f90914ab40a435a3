//! Mutants of the way from a sensor to a webhook: reports of a gateway, steps in the API.

use super::Mutant;
use super::change::Change::{Body, Swap};

const API: &str = "--test node -- agreements::";
const REPORTS: &str = "--test processes -- reports::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "report-without-fuel-limit",
        invariant: "a report has fuel for its readings at the first try",
        package: "gateway",
        function: "ActiveReport::payload",
        change: Swap(".min(FUEL_MAX)", ".min(self.base_fuel)"),
        tests: "-p weft-gateway --lib -- agreements::report::",
    },
    Mutant {
        name: "report-not-awaited",
        invariant: "a gateway reports a reading after the previous one is final",
        package: "gateway",
        function: "InFlightBody::is_report",
        change: Body("false"),
        tests: REPORTS,
    },
    Mutant {
        name: "webhook-redirect-accepted",
        invariant: "a step is delivered until its receiver accepts it",
        package: "api",
        function: "WebhookEndpoint::outcome",
        change: Swap("200..300", "200..308"),
        tests: REPORTS,
    },
    Mutant {
        name: "compute-limit-not-attached-again",
        invariant: "a body that lacked compute budget gets a lasting outcome",
        package: "core",
        function: "OpenBodies::handle_void",
        change: Body("self.bodies.remove(key);"),
        tests: API,
    },
];
