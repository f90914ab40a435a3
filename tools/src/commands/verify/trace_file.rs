//! Trace files: verifies each event, and shows the trace that follows from the proved events.

use std::{collections::BTreeSet, path::Path};

use jiff::tz::TimeZone;
use serde_json::json;
use weft_client::host::content::foreign;
use weft_core::{epoch::Trust, keys::HostVerifier};
use weft_trace::{NOT_COVERED, TraceFile, Verification};

use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::trace::{TraceText, section},
};

/// Number of faults that an error names.
const FAULTS_SHOWN: usize = 5;

pub(super) fn verify(
    path: &Path,
    bytes: &[u8],
    trust: &Trust,
    output: Output,
) -> Result<(), Failure> {
    let name = path.display();
    let file = TraceFile::from_bytes(bytes).map_err(|error| Failure::usage(error).during(&name))?;
    let Verification { trace, mut faults, batches, notes, .. } = file.verify(trust, &HostVerifier);
    let Some(trace) = trace.filter(|_| faults.is_empty()) else {
        faults.truncate(FAULTS_SHOWN);
        let cause = format!("invalid trace file {name}: {}", foreign::line(&faults.join("; ")));
        return Err(Failure::new(Exit::NotProven, cause)
            .next("do not rely on the file; check --committee, or ask for the file again"));
    };
    let value = json!({
        "ok": true, "trace": trace, "batches": batches, "notes": notes, "not_covered": NOT_COVERED,
    });
    output.show(&value, || {
        let signers = batches.iter().map(|one| format!("{}  {}", one.company.name, one.company.id));
        let notes = notes.iter().map(|note| format!("{note} (stated by the author, not proved)"));
        TraceText { trace: &trace, zone: TimeZone::UTC, has_ids: false }.render([])
            + &section("signed", BTreeSet::from_iter(signers))
            + &section("note", notes)
            + NOT_COVERED
    })
}
