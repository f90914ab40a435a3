//! Saved agreements: `weft agree save` downloads the proof, and `weft verify` checks it offline.
//!
//! Invariant: a valid file has the committee's certificate. If the file has all steps, its module
//! gives each stated answer with the stated fuel on this machine.

use std::path::Path;

use serde_json::json;
use weft_core::{
    agreement::{
        Action, Agreement, AgreementProof, FUEL_MAX, PartialProof, ProvenAgreement, Step, Topic,
    },
    checkpoint::Vote,
    codec::Decode as _,
    epoch::Trust,
    keys::HostVerifier,
    state_proof::StateProof,
};
use weft_sdk::{
    StepLine,
    agreements::{
        rules::Rules,
        source::DefinedSource,
        view::{Overview, table},
    },
};
use weft_text::format::{minute, missing_text};
use weft_vm::Entry;

use super::witness::Witness;
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// The first bytes of an [`AgreementProof`].
const HEADER: &[u8] = b"weft.agr\x01";

/// Width of the labels of an agreement, with the gap after them.
const LABEL_WIDTH: usize = 11;

/// Whether `bytes` are a saved agreement, even one with a damaged byte in its header.
pub(super) fn is_agreement(bytes: &[u8]) -> bool {
    HEADER.iter().zip(bytes).filter(|(expected, actual)| expected == actual).count() + 1
        >= HEADER.len()
}

/// The commits on which a saved agreement rests; none for a damaged file.
pub(super) fn commits(bytes: &[u8]) -> Vec<Vote> {
    let partial = PartialProof::from_bytes(bytes).map(|proof| proof.state);
    let state = partial.or_else(|_| AgreementProof::from_bytes(bytes).map(|proof| proof.state));
    state.map(|state| state.commits().into()).unwrap_or_default()
}

/// Verifies and prints the saved agreement `bytes` from `file`.
pub(super) fn verify(
    file: &Path,
    bytes: &[u8],
    trust: &Trust,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let invalid = |cause: String| {
        Failure::new(Exit::NotProven, format!("invalid proof {}: {cause}", file.display())).next(
            "save the agreement again; the file was changed, or needs the committee that signed it \
             (`weft committee save`)",
        )
    };
    let committee = |state: &StateProof| match trust.config_for(state.certificate()) {
        Ok(config) => Ok(&config.committee),
        Err(error) => Err(invalid(error.to_string())),
    };
    if bytes.starts_with(&PartialProof::HEADER) {
        let proof = PartialProof::from_bytes(bytes).map_err(|error| invalid(error.to_string()))?;
        let proven = proof.verify(committee(&proof.state)?, trust.network(), &HostVerifier);
        let proven = proven.map_err(|error| invalid(error.to_string()))?;
        return show_partial(&proven, &proof.steps, trust, witness, output);
    }
    let proof = AgreementProof::from_bytes(bytes).map_err(|error| invalid(error.to_string()))?;
    let proven = proof.verify(committee(&proof.state)?, trust.network(), &HostVerifier);
    let proven = proven.map_err(|error| invalid(error.to_string()))?;
    let rules = Rules::load(proven.module)?;
    for call in &proven.invocations {
        let run = rules.module.call(Entry::Step, &call.input, FUEL_MAX);
        if run.output.as_ref() != Ok(&call.answer) || run.fuel_used != call.fuel {
            let cause = format!("the module gives another answer or fuel in step {}", call.step);
            return Err(invalid(cause).next("keep the file, and report this error"));
        }
    }
    let (first, further) = proof.steps.split_first().expect("a valid proof has a proposal");
    let proposal = Agreement::proposed(first).expect("a valid proof has a proposal");
    let mut replayed = proposal.clone();
    let mut lines = rules.lines(first, &[], &proposal);
    let mut last_state = Vec::new();
    for (step, number) in further.iter().zip(2..) {
        // A settlement or an expiry drops the state without a last word of the module.
        let is_last = number == proof.steps.len() && proven.agreement.has_ended();
        if is_last && replayed.start.is_some() && !matches!(step.action, Action::Run { .. }) {
            last_state = rules.describe(&replayed, step.time, Topic::State);
        }
        let effects = replayed.apply(step).expect("the proof has applied the same steps");
        lines.extend(rules.lines(step, &effects, &replayed));
    }
    let summary = format!("the module gave the same {} answers here", proven.invocations.len());
    let course = Course { proposal: Some(&proposal), lines, last_state, missing: 0, summary };
    show(&proven, &rules, &course, trust, witness, output)
}

/// The steps of a verified file, as they are printed.
struct Course<'a> {
    proposal: Option<&'a Agreement>,
    lines: Vec<StepLine>,
    /// The state before an end that the module did not decide, as rows of cells.
    last_state: Vec<Vec<String>>,
    /// Number of steps before those of the file.
    missing: u64,
    summary: String,
}

/// Prints a verified file that has only the last `steps`.
fn show_partial(
    proven: &ProvenAgreement<'_>,
    steps: &[Step],
    trust: &Trust,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let rules = Rules::load(proven.module)?;
    let agreement = proven.agreement;
    let missing = agreement.steps - steps.len() as u64;
    let mut lines = vec![StepLine::pruned(&(0..missing), agreement)];
    for (step, count) in steps.iter().zip(missing + 1..) {
        lines.extend(rules.lines_without_replay(step, agreement, count == agreement.steps));
    }
    let summary = format!(
        "the committee certified this state; {}, so the module was not run here",
        missing_text(&(0..missing))
    );
    let proposal = Some(agreement).filter(|agreement| !agreement.has_ended());
    let course = Course { proposal, lines, last_state: Vec::new(), missing, summary };
    show(proven, &rules, &course, trust, witness, output)
}

fn show(
    proven: &ProvenAgreement<'_>,
    rules: &Rules,
    Course { proposal, lines, last_state, missing, summary }: &Course<'_>,
    trust: &Trust,
    witness: &Witness,
    output: Output,
) -> Result<(), Failure> {
    let agreement = proven.agreement;
    let kind = trust.kind;
    let now = proven.time;
    let proposal = *proposal;
    let devices = Vec::new();
    let sensors = Vec::new();
    let is_early_protocol = false;
    let sources = agreement.spec.sources.iter().map(DefinedSource::named).collect();
    let overview = Overview {
        rules,
        agreement,
        proposal,
        sources,
        devices,
        sensors,
        kind,
        now,
        is_early_protocol,
    };
    let commit = proven.commit;
    let calls = proven.invocations.len();
    let mut value = json!(overview.summary());
    let verdict = json!({
        "ok": true, "commit": commit.0, "commit_time": now.as_millis(), "invocations": calls,
        "lines": lines, "missing_steps": missing, "last_state": last_state,
    });
    if let (Some(all), Some(verdict)) = (value.as_object_mut(), verdict.as_object()) {
        all.extend(verdict.clone());
    }
    witness.show(output, &value, LABEL_WIDTH, || {
        format!(
            "agreement  {}\n{}{}{}verified   {} steps until commit {commit} of {}; {summary}",
            agreement.id,
            overview.text(),
            String::from_iter(lines.iter().map(|line| line.dated() + "\n")),
            table("last state", last_state),
            agreement.steps - missing,
            minute(now),
        )
    })
}
