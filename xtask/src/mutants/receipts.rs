//! Mutants of private streams and access receipts (docs/spec/private-streams.md).

use super::Mutant;
use super::change::Change::{Body, If, Swap, Without};

const SESSIONS: &str = "--test access";
const GATEWAY: &str = "--test gateway -- private::";

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "receipt-failure-ignored",
        invariant: "R1 no chunk key leaves without a receipt on disk",
        package: "readings/sealed",
        function: "PrivateStore::append",
        change: Swap(".map_err(|cause| StoreError::Stopped { cause })", ".or(Ok(0))"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-number-reused",
        invariant: "R2 the numbers of a log have no gaps and no repeats",
        package: "readings/sealed",
        function: "Records::log_length",
        change: Body("Ok(0)"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-path-unchecked",
        invariant: "R3 an audit reports each altered receipt",
        package: "readings/sealed",
        function: "ReceiptRoot::contains",
        change: Body("true"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-grant-checked-once",
        invariant: "R4 a reader gets no reading that arrived after the end of its Grant",
        package: "readings/sealed",
        function: "Session::send_readable",
        change: Without("refresh"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-stale-ledger",
        invariant: "R4 a gateway without a current commit releases no key",
        package: "readings/sealed",
        function: "LedgerView::check_key",
        change: If(0, "false"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-reading-unfiltered",
        invariant: "R6 a reader gets no reading that is erased or earlier than its Grant",
        package: "readings/sealed",
        function: "Filter::allows",
        change: Body("true"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-batch-unblinded",
        invariant: "R5 a batch does not confirm a guess of its readings",
        package: "readings/sealed",
        function: "blinding_of",
        change: Swap("chain(key)", "chain(&key.map(|_| 0))"),
        tests: SESSIONS,
    },
    Mutant {
        name: "receipt-reading-published",
        invariant: "R5 the ledger gets no reading of a private device",
        package: "gateway",
        function: "PrivacyFilter::protect",
        change: If(0, "true"),
        tests: GATEWAY,
    },
    Mutant {
        name: "fleet-salt-omitted",
        invariant: "H6 a reader learns nothing about devices outside its Grant",
        package: "readings/sealed",
        function: "FleetReading::salted",
        change: Swap("random::<16>()", "random::<16>().map(|_| 0)"),
        tests: SESSIONS,
    },
];
