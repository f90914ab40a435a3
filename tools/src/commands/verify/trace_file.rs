//! Trace files: verifies each event, and shows the trace that follows from the proved events.

use std::{collections::BTreeSet, path::Path};

use jiff::tz::TimeZone;
use serde_json::json;
use weft_api::content::foreign;
use weft_core::{epoch::Trust, keys::HostVerifier};
use weft_trace::{NOT_COVERED, TraceFile, Verification};

use super::witness::Witness;
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::trace::{TraceText, section},
};

/// Width of the labels of a trace, with the gap after them.
const LABEL_WIDTH: usize = 10;

/// Number of faults that an error names.
const FAULTS_SHOWN: usize = 5;

pub(super) fn verify(
    path: &Path,
    bytes: &[u8],
    trust: &Trust,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let name = path.display();
    let file = TraceFile::from_bytes(bytes).map_err(|error| Failure::usage(error).during(&name))?;
    let (verification, assessment) = file.assess(trust, &HostVerifier);
    let Verification { trace, mut faults, batches, notes, .. } = verification;
    let Some(trace) = trace.filter(|_| faults.is_empty()) else {
        faults.truncate(FAULTS_SHOWN);
        let cause = format!("invalid trace file {name}: {}", foreign::line(&faults.join("; ")));
        return Err(Failure::new(Exit::NotProven, cause)
            .next("do not rely on the file; check --committee, or ask for the file again"));
    };
    let value = json!({
        "ok": true, "trace": trace, "batches": batches, "notes": notes, "not_covered": NOT_COVERED,
        "doubts": assessment.doubts, "balances": assessment.balances,
        "not_after": assessment.not_after,
    });
    witness.show(output, &value, LABEL_WIDTH, || {
        let signers = batches.iter().map(|one| format!("{}  {}", one.company.name, one.company.id));
        let notes = notes.iter().map(|note| format!("{note} (stated by the author, not proved)"));
        let text = TraceText {
            trace: &trace,
            assessment: &assessment,
            zone: TimeZone::UTC,
            has_ids: false,
        };
        text.render([])
            + &section("filter", [format!("{} (chosen by the author, not proved)", text.filter())])
            + &section("signed", BTreeSet::from_iter(signers))
            + &section("note", notes)
            + NOT_COVERED
    })
}
