//! Tests of the findings about sensors that sign.

use weft_core::{
    keys::{DeviceKey, Scheme, Sign as _},
    tx::{Body, CommitRef, Data, NetworkId, Payload},
    units::Sequence,
};
use weft_formats::signed::{self, Demand, Message, SignatureFault};

use super::*;
use crate::Tone;

/// Hourly readings of December and of the hour before it, of which the sensor signs `signed`.
fn record(signed: std::ops::Range<usize>) -> (Evidence, Log) {
    let (evidence, mut log) = imported((0..4).map(|hour| (START + hour * HOUR_MS - 1, -18)));
    let key = DeviceKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap();
    for (index, entry) in log.entries.iter_mut().enumerate() {
        let stream = log.stream.clone();
        let data = Data { stream, content_type: entry.content_type, bytes: entry.bytes.clone() };
        let body = Body {
            network: NetworkId([1; 4]),
            issuer: Address::of(key.public_key().id()),
            signer: None,
            sequence: Sequence(1),
            time: entry.time,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::Data(data),
        };
        seal(entry);
        if signed.contains(&index) {
            let signature = key.sign_body(&body).unwrap();
            let message = Message::new(&body, key.public_key().clone(), signature).unwrap();
            let mut signatures = signed::Signatures::default();
            signatures.add(0, &message);
            let record = signatures.record([0; 32], body.time);
            entry.chunk = Chunk::new(vec![message.readings()[0].clone(), record]).ok();
        }
    }
    (evidence, log)
}

fn report((evidence, log): (Evidence, Log)) -> Result<Report, ReportError> {
    let settings = Settings::new(DECEMBER, Clock::default(), at_most(-15.0));
    let report = Report::new(evidence, log, settings)?;
    let signatures = Signatures::read(&[], &report, &trust(), &DeviceVerifier)?;
    Ok(report.reviewed(Annexes { signatures, ..Annexes::default() }))
}

#[test]
fn a_report_counts_the_signed_readings_of_its_period_and_warns_of_others() {
    let any = Demand::signed_by(None);
    let whole = report(record(1..4)).unwrap();
    let finding = whole.signatures.finding().unwrap();
    assert!(finding.text.contains("has signed 3 of 3 readings itself"), "{}", finding.text);
    assert!(finding.text.contains("no manufacturer") && finding.text.contains("completeness"));
    assert!(!finding.is_warning);
    assert!(whole.document().to_string().contains("has signed 3 of 3"));
    assert_eq!(whole.signatures.require(any), Ok(()));

    let partial = report(record(2..4)).unwrap();
    assert!(partial.signatures.finding().unwrap().is_warning && partial.tone != Tone::Good);
    assert_eq!(partial.signatures.require(any), Err(SignatureFault::Unsigned));

    let plain = report(record(0..0)).unwrap();
    assert!(plain.signatures.finding().is_none());
    assert_eq!(plain.signatures.require(any), Err(SignatureFault::Unsigned));
}

#[test]
fn a_sealed_batch_of_the_period_fails_a_demand() {
    let (evidence, mut log) = record(0..4);
    log.entries[2].chunk = None;
    let signatures = report((evidence, log)).unwrap().signatures;
    assert_eq!(signatures.require(Demand::signed_by(None)), Err(SignatureFault::Cut));
}

#[test]
fn a_value_that_the_site_has_changed_gives_no_report() {
    let (evidence, mut log) = record(0..4);
    let mut readings = log.entries[2].chunk.take().unwrap().into_readings();
    readings[0].bytes = "-19".into();
    log.entries[2].chunk = Chunk::new(readings).ok();
    assert_eq!(report((evidence, log)).err(), Some(SignatureFault::Changed.into()));
}
