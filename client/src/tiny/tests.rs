//! Tiny client against the builder: both write the same bytes.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a test may panic")]

use std::assert_matches;

use weft_core::{
    codec::{Decode as _, Encode as _, NoRoom, Sink as _, SliceSink},
    digest::{BodyId, KeyId, TxId},
    keys::{DeviceKey, SeedKey, Sign as _},
    params::PAYLOAD_BYTES_MAX,
    tx::{AgreementCall, Attachment, CallInput, Data, Payload, SealedBody, StreamName},
};

use super::*;
use crate::{AttachPoint, Attacher, Builder};

const NETWORK: NetworkId = NetworkId([1, 2, 3, 4]);

struct Memory([[u8; RECORD_BYTES]; SLOTS]);

impl Flash for Memory {
    fn read(&mut self, slot: usize) -> Result<[u8; RECORD_BYTES], FlashError> {
        Ok(self.0[slot])
    }

    fn write(&mut self, slot: usize, record: &[u8; RECORD_BYTES]) -> Result<(), FlashError> {
        self.0[slot] = *record;
        Ok(())
    }
}

struct Stopped;

impl Clock for Stopped {
    fn now(&mut self) -> Time {
        Time::from_millis(11)
    }
}

fn device(scheme: Scheme) -> Device<SeedKey, Memory, Stopped> {
    let signer = SeedKey::new(scheme, &[7; 32]).unwrap();
    let flash = Memory([[0xff; RECORD_BYTES]; SLOTS]);
    Device::open(NETWORK, signer, flash, Stopped).unwrap()
}

/// Random source that returns fixed bytes and a fixed result.
struct FixedRandom([u8; Scheme::SEED_BYTES], bool);

impl Random for FixedRandom {
    fn fill(&mut self, bytes: &mut [u8]) -> bool {
        bytes.copy_from_slice(&self.0);
        self.1
    }
}

fn text(bytes: &[u8]) -> Reading<'_> {
    Reading { stream: "hall/temp", content_type: ContentType::TEXT, bytes }
}

#[test]
fn report_has_the_bytes_of_the_builder_and_a_refused_one_uses_no_sequence() {
    let key = DeviceKey::from_seed(Scheme::MlDsa44, &[7; 32]).unwrap();
    let (mut device, mut out) = (device(Scheme::MlDsa44), vec![0; 30_000]);
    let report = Report::new(BodyId([9; 32]), text(b"21.4"));
    let length = sealed_bytes(Scheme::MlDsa44, text(b"21.4").content_bytes(), false) + REPORT_BYTES;
    let longest_reading = vec![0; PAYLOAD_BYTES_MAX - text(b"").content_bytes()];
    assert!(device.report(&report, &mut out[..length - 1]).is_err());
    assert!(device.report(&Report { fuel: REPORT_FUEL_MAX + 1, ..report }, &mut out).is_err());
    assert!(
        device.report(&Report { reading: text(&longest_reading), ..report }, &mut out).is_err()
    );

    assert_eq!(device.report(&report, &mut out).unwrap().bytes, length);
    let (stream, bytes) = (StreamName::parse("hall/temp").unwrap(), b"21.4".to_vec().into());
    let input = CallInput::Reading(Data { stream, content_type: ContentType::TEXT, bytes });
    let call = AgreementCall { agreement: report.agreement, fuel: 44_600, input };
    let builder = Builder::new(NETWORK, device.address());
    let draft = builder.payload(Sequence(1), Payload::AgreementCall(call.into())).unwrap();
    assert!(out[..length] == draft.time(Time::from_millis(11)).seal(&key).unwrap().to_bytes());
}

#[test]
fn the_tiny_client_and_the_builder_write_the_same_bytes() {
    for scheme in [Scheme::MlDsa44, Scheme::MlDsa65] {
        let key = DeviceKey::from_seed(scheme, &[7; 32]).unwrap();
        let mut device = device(scheme);
        let builder = Builder::new(NETWORK, device.address());
        let mut out = [0; 6_000];
        let registration = device.register(&mut out).unwrap();
        let draft = builder.reading(Sequence(0), REGISTRATION_STREAM, ContentType::RAW, []);
        let expected = draft.unwrap().seal(&key).unwrap();
        assert_eq!(out[..registration.bytes], expected.to_bytes());
        assert_eq!(registration.bytes, sealed_bytes(scheme, registration.content_bytes, true));

        for sequence in [1, 2] {
            let sealed = device.seal(&text(b"21.4"), &mut out).unwrap();
            let draft =
                builder.reading(Sequence(sequence), "hall/temp", ContentType::TEXT, b"21.4");
            let expected = draft.unwrap().time(Time::from_millis(11)).seal(&key).unwrap();
            assert_eq!(out[..sealed.bytes], expected.to_bytes());
            assert_eq!((sealed.body, sealed.sequence.0), (expected.body.id(), sequence));
            assert_eq!(sealed.bytes, sealed_bytes(scheme, sealed.content_bytes, false));
        }
        assert_eq!(key.public_key().id(), device.address().first_key());
    }
}

#[test]
fn a_refused_reading_uses_no_sequence() {
    let mut device = device(Scheme::MlDsa44);
    let mut out = [0; 3_000];
    let expected = sealed_bytes(Scheme::MlDsa44, text(b"1").content_bytes(), false);
    let short = device.seal(&text(b"1"), &mut out[..expected - 1]);
    assert_eq!(short, Err(SealError::Room(NoRoom { expected, actual: expected - 1 })));
    for stream in ["", "a\nb", &"x".repeat(65)] {
        let refused = device.seal(&Reading { stream, ..text(b"1") }, &mut out);
        assert_matches!(refused, Err(SealError::Shape(_)), "{stream:?}");
    }
    let batch = Reading { content_type: ContentType::SEALED_BATCH, ..text(b"1") };
    assert_matches!(device.seal(&batch, &mut out), Err(SealError::Shape(_)));
    let sealed = device.seal(&text(b"1"), &mut out[..expected]).unwrap();
    assert_eq!(sealed.sequence, Sequence(1));
    SealedBody::from_bytes(&out[..sealed.bytes]).unwrap();
}

#[test]
fn tiny_work_and_attacher_find_the_same_transaction() {
    let mut out = [0; 3_000];
    let sealed = device(Scheme::MlDsa44).seal(&text(b"21.4"), &mut out).unwrap();
    let point = AttachPoint {
        parents: [TxId([9; 32]), TxId([4; 32])],
        anchor: CommitRef::NONE,
        work_bits: 6,
    };
    let mut work = Work::new(&sealed, point, 5);
    let attachment = (0..).find_map(|_| work.step(16)).unwrap();
    let mut bytes = [0; Attachment::BYTES];
    let mut sink = SliceSink::new(&mut bytes);
    attachment.put(&mut sink);
    sink.put(&[]);
    assert_eq!(sink.finish(), Ok(Attachment::BYTES));

    let body = SealedBody::from_bytes(&out[..sealed.bytes]).unwrap();
    let mut attacher = Attacher::new(body, point, 5);
    let transaction = (0..).find_map(|_| attacher.step(1_000)).unwrap();
    assert_eq!([&bytes, &out[..sealed.bytes]].concat(), transaction.to_bytes());
}

#[test]
fn a_failed_or_stuck_random_source_returns_no_seed() {
    let mut drawn = [0xff; Scheme::SEED_BYTES];
    assert_eq!(FixedRandom(drawn, true).seed(), None);
    drawn[31] = 0xfe;
    assert_eq!(FixedRandom(drawn, true).seed(), Some(drawn));
    assert_eq!(FixedRandom(drawn, false).seed(), None);
}

#[test]
fn replaced_key_signs_for_the_account_and_does_not_register() {
    let (mut device, account) = (device(Scheme::MlDsa44), Address::of(KeyId([9; 32])));
    let (key, reading, mut out) = (device.address().first_key(), text(b"21.4"), [0; 6_000]);
    device.sign_for(account, Sequence(5_000));
    assert_eq!(device.register(&mut out), Err(SealError::OtherKey));
    let length = sealed_bytes(Scheme::MlDsa44, reading.content_bytes(), false) + 32;
    assert!(device.seal(&reading, &mut out[..length - 1]).is_err());
    device.seal(&reading, &mut out[..length]).unwrap();
    let body = SealedBody::from_bytes(&out[..length]).unwrap().body;
    assert_eq!((body.issuer, body.signer, body.sequence), (account, Some(key), Sequence(5_000)));
    device.sign_for(account, Sequence::ZERO);
    assert_eq!(device.seal(&reading, &mut out).unwrap().sequence, Sequence(5_001));
}
