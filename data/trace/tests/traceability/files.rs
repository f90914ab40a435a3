//! Verification of a trace file from the gateway of a development network.

use std::assert_matches;

use serde_json::{Value, json};
use weft_core::keys::DeviceVerifier;
use weft_trace::{FileError, TraceFile, Verification};

const FILE: &str = include_str!("../data/lot.trace");
const COMMITTEE: &str = include_str!("../data/committee.toml");

fn verify(change: impl FnOnce(&mut Value)) -> Result<Verification, FileError> {
    let mut file = serde_json::from_str(FILE).unwrap();
    change(&mut file);
    let file = TraceFile::from_bytes(file.to_string().as_bytes())?;
    Ok(file.verify(&COMMITTEE.parse().unwrap(), &DeviceVerifier))
}

#[test]
fn order_and_repetition_of_readings_change_nothing() {
    let original = verify(|_| {}).unwrap();
    let trace = original.trace.unwrap();
    let lines = Vec::from_iter(trace.events.iter().map(|one| (one.summary.as_str(), one.proved)));
    assert_eq!(lines, [("60 into crate", true), ("60 to North", true)]);
    let shuffled = verify(|file| {
        let readings = file["batches"][0]["readings"].as_array_mut().unwrap();
        readings.reverse();
        readings.extend(readings.clone());
    });
    assert_eq!((original.faults, json!(shuffled.unwrap().trace)), (vec![], json!(trace)));
}

#[test]
fn a_change_of_any_field_of_a_batch_is_a_fault() {
    let fields = ["item", "time", "content_type", "text", "path"];
    let readings = (0..3).flat_map(|index| fields.map(|field| format!("readings/{index}/{field}")));
    for pointer in readings.chain(["company".into(), "proof".into()]) {
        let changed = verify(|file| {
            let field = file["batches"][0].pointer_mut(&format!("/{pointer}")).unwrap();
            let Value::String(text) = field else {
                *field = (field.as_u64().unwrap() + 1).into();
                return;
            };
            let middle = text.len() / 2;
            text.replace_range(
                middle..=middle,
                if text[middle..].starts_with('a') { "b" } else { "a" },
            );
        });
        assert!(!changed.unwrap().faults.is_empty(), "{pointer}");
    }
}

#[test]
fn content_without_a_proof_is_marked_or_omitted() {
    assert_eq!(verify(|_| {}).unwrap().trace.unwrap().names.len(), 1);
    let unproved = verify(|file| file["batches"][0]["proof"] = Value::Null).unwrap();
    let trace = unproved.trace.unwrap();
    assert_eq!(unproved.faults, ["batch 1 of packer: the file has no proof"]);
    assert!(trace.names.is_empty() && trace.events.iter().all(|event| !event.proved));

    let noted = verify(|file| file["notes"] = json!(["all is well"])).unwrap();
    assert_eq!((noted.notes.len(), noted.trace.unwrap().warnings.len()), (1, 0));
    assert!(!verify(|file| file["batches"] = json!([])).unwrap().faults.is_empty());
    assert_matches!(verify(|file| file["events"] = json!([])), Err(FileError::Damaged(_)));
    assert_matches!(verify(|file| file["version"] = 2.into()), Err(FileError::Version(2)));
}
