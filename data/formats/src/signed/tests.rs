//! Properties of the rule, with real keys and the bodies that a sensor signs.

use proptest::{prelude::*, sample::Index};
use weft_core::{
    address::NetworkKind,
    keys::{DeviceKey, DeviceVerifier, Scheme, Sign as _},
    tx::{Body, CommitRef, Data, NetworkId, Payload, StreamName},
    units::Sequence,
};

use super::*;
use crate::offer::Sensor;

const STREAM: &str = "barn/temp";
const ARRIVAL: Time = Time::from_millis(1_800_000_000_000);

/// The readings of a chunk with its record, and the marks that they deserve.
struct Sealed {
    readings: Vec<Reading>,
    record: Reading,
    marks: Vec<Mark>,
}

/// Readings that arrive together.
#[derive(Clone, Debug)]
enum Upload {
    Batch(Vec<Reading>),
    Single(Reading),
    Unsigned(Reading),
    /// A message whose readings the gateway has changed.
    Changed(Vec<Reading>),
}

fn key(seed: u8) -> DeviceKey {
    DeviceKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap()
}

fn address(key: &DeviceKey) -> Address {
    Address::of(key.public_key().id())
}

fn text(ms: u64, text: &str) -> Reading {
    Reading { time: Time::from_millis(ms), content_type: ContentType::TEXT, bytes: text.into() }
}

fn sign(key: &DeviceKey, content: Reading) -> Option<Message> {
    let stream = StreamName::parse("temp").unwrap();
    let data = Data { stream, content_type: content.content_type, bytes: content.bytes.into() };
    let body = Body {
        network: NetworkId([1; 4]),
        issuer: address(key),
        signer: None,
        sequence: Sequence(7),
        time: content.time,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload: Payload::Data(data),
    };
    Message::new(&body, key.public_key().clone(), key.sign_body(&body).unwrap())
}

fn batch(readings: &[Reading]) -> Reading {
    let bytes = Chunk::new(readings.to_vec()).unwrap().to_bytes();
    Reading { time: ARRIVAL, content_type: ContentType::BATCH, bytes }
}

fn seal(key: &DeviceKey, uploads: &[Upload]) -> Sealed {
    let mut readings = Vec::new();
    let mut marks = Vec::new();
    let mut signatures = Signatures::default();
    for upload in uploads {
        let content = match upload {
            Upload::Batch(members) => batch(members),
            Upload::Single(reading) => reading.clone(),
            Upload::Unsigned(reading) => {
                readings.push(reading.clone());
                marks.push(Mark::Unsigned);
                continue;
            }
            Upload::Changed(members) => {
                let sequence = 100 + readings.len() as u64;
                let copy = MessageCopy { route: Route::Private, issuer: address(key), sequence };
                signatures.add_unsigned(readings.len()..readings.len() + members.len(), copy);
                readings.extend_from_slice(members);
                marks.resize(readings.len(), Mark::Unsigned);
                continue;
            }
        };
        let mut message = sign(key, content).unwrap();
        let mut times = Vec::new();
        for Reading { time, .. } in message.readings() {
            let is_right = (CLOCK_SET_SINCE..ARRIVAL).contains(time);
            marks.push(if is_right {
                Mark::Signed(address(key))
            } else {
                Mark::Undated(address(key))
            });
            times.push(if is_right { *time } else { ARRIVAL });
        }
        message.date(times);
        assert_eq!(Message::from_bytes(&message.to_bytes()).as_ref(), Ok(&message));
        signatures.add(readings.len(), &message);
        readings.extend_from_slice(message.readings());
    }
    Sealed { readings, record: signatures.record([9; 32], ARRIVAL), marks }
}

impl Sealed {
    fn check(&self) -> Result<Vec<Mark>, SignatureFault> {
        check(STREAM, &self.readings, Some(&self.record), &DeviceVerifier)
    }
}

fn reading() -> impl Strategy<Value = Reading> {
    let time = prop_oneof![
        1 => 0..1_000_u64,
        1 => Just(CLOCK_SET_SINCE.as_millis() - 1),
        1 => 1_900_000_000_000..1_900_000_000_009_u64,
        8 => 1_700_000_000_000..1_700_000_000_009_u64,
    ];
    (time, "[0-9]{0,2}").prop_map(|(ms, value)| text(ms, &value))
}

fn uploads() -> impl Strategy<Value = Vec<Upload>> {
    let upload = prop_oneof![
        3 => prop::collection::vec(reading(), 1..5).prop_map(Upload::Batch),
        1 => reading().prop_map(Upload::Single),
        1 => reading().prop_map(Upload::Unsigned),
        1 => prop::collection::vec(reading(), 1..5).prop_map(Upload::Changed),
    ];
    prop::collection::vec(upload, 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn an_honest_chunk_gets_its_marks_and_can_be_sealed_again(uploads in uploads()) {
        let sealed = seal(&key(1), &uploads);
        prop_assert_eq!(sealed.check(), Ok(sealed.marks.clone()));
        let mut again = Signatures::default();
        for (first, message) in Signatures::of(&sealed.record).messages(&sealed.readings) {
            again.add(first, &message);
        }
        let without_changed = Signatures { unsigned: Vec::new(), ..Signatures::of(&sealed.record) };
        prop_assert_eq!(again, without_changed);
    }

    /// A site edits the readings and the record. The sensor's mark stays only on its own readings.
    #[test]
    fn no_edit_gets_the_mark_of_the_sensor(
        uploads in uploads(),
        edits in prop::collection::vec((0..7, any::<Index>(), any::<Index>(), reading()), 1..3),
    ) {
        let key = key(1);
        let honest = seal(&key, &uploads);
        let mut forged = seal(&key, &uploads);
        for (kind, one, other, invented) in edits {
            let readings = &mut forged.readings;
            let at = one.index(readings.len());
            let other_at = other.index(readings.len());
            match kind {
                0 => readings[at].bytes = invented.bytes,
                1 => readings[at].time = invented.time,
                2 => readings[at].content_type = ContentType::JSON,
                3 => readings.insert(at, invented),
                4 => readings.swap(at, other_at),
                5 if readings.len() > 1 => drop(readings.remove(at)),
                _ => *one.get_mut(&mut forged.record.bytes) ^= 1 << other.index(8),
            }
        }
        for (reading, mark) in forged.readings.iter().zip(forged.check().unwrap_or_default()) {
            let is_original = |(signed, its): (&Reading, &Mark)| {
                let is_undated = matches!(mark, Mark::Undated(_));
                let time = if is_undated { reading.time } else { signed.time };
                *its == mark && *reading == Reading { time, ..signed.clone() }
            };
            let mut originals = honest.readings.iter().zip(&honest.marks);
            prop_assert!(mark == Mark::Unsigned || originals.any(is_original));
        }
    }

    #[test]
    fn a_cut_keeps_each_sequence_and_exactly_the_signatures_of_whole_messages(
        uploads in uploads(),
        mut is_kept in prop::collection::vec(prop::bool::weighted(0.7), 12),
    ) {
        let sealed = seal(&key(1), &uploads);
        is_kept.truncate(sealed.readings.len());
        let mut readings = Vec::new();
        let mut expected = Vec::new();
        let mut sequences = Vec::new();
        let mut end = 0;
        for upload in &uploads {
            let start = end;
            end += match upload {
                Upload::Batch(members) | Upload::Changed(members) => members.len(),
                Upload::Single(_) | Upload::Unsigned(_) => 1,
            };
            let sequence = match upload {
                Upload::Batch(_) | Upload::Single(_) => Some(7),
                Upload::Changed(_) => Some(100 + start as u64),
                Upload::Unsigned(_) => None,
            };
            let is_whole = !is_kept[start..end].contains(&false);
            for item in (start..end).filter(|item| is_kept[*item]) {
                let is_signed = is_whole && sealed.marks[item] != Mark::Unsigned;
                sequences.extend(sequence.map(|sequence| (readings.len(), sequence)));
                readings.push(sealed.readings[item].clone());
                expected.push(if is_signed { sealed.marks[item] } else { Mark::Cut });
            }
        }
        let kept = Signatures::of(&sealed.record).of_kept(&is_kept);
        prop_assert_eq!(Signatures::parse(&kept.to_bytes()), Ok(kept.clone()));
        prop_assert_eq!(kept.encoded_bytes(), kept.to_bytes().len());
        let copies = kept.copies().into_iter().map(|(index, copy)| (index, copy.sequence));
        prop_assert_eq!(Vec::from_iter(copies), sequences);
        prop_assert_eq!(kept.check_cut(STREAM, &readings, &DeviceVerifier), Ok(expected));
    }

    #[test]
    fn a_changed_value_of_a_message_is_refused(uploads in uploads(), at in any::<Index>()) {
        let mut sealed = seal(&key(1), &uploads);
        let at = at.index(sealed.readings.len());
        sealed.readings[at].bytes.push(b'0');
        let is_signed = sealed.marks[at] != Mark::Unsigned;
        prop_assert_eq!(sealed.check().err(), is_signed.then_some(SignatureFault::Changed));
    }
}

#[test]
fn unsigned_messages_fill_a_record_up_to_its_limit_and_cannot_overlap() {
    let copy = MessageCopy { route: Route::Private, issuer: address(&key(1)), sequence: 7 };
    let message = sign(&key(1), text(1, "4")).unwrap();
    let mut signatures = Signatures::default();
    let mut count = 0;
    while signatures.has_room_for_unsigned() {
        if signatures.has_room(&message) && count > 1_380 {
            signatures.add(count, &message);
        } else {
            signatures.add_unsigned(count..count + 1, copy);
        }
        count += 1;
    }
    assert_eq!(Signatures::parse(&signatures.to_bytes()).unwrap().copies().len(), count);
    assert!(signatures.record([0; 32], ARRIVAL).bytes.len() > RECORD_BYTES_MAX - 44);

    let mut overlapping = Signatures::default();
    overlapping.add_unsigned(0..2, copy);
    overlapping.add_unsigned(1..3, copy);
    assert!(Signatures::parse(&overlapping.to_bytes()).is_err());
}

#[test]
fn an_old_reading_cannot_pose_as_a_new_one() {
    let stated = 1_700_000_000_000_u64;
    let mut sealed = seal(&key(1), &[Upload::Batch(vec![text(stated, "4")])]);
    sealed.readings[0].time = ARRIVAL;
    let list = sealed.record.bytes.len() - Scheme::MlDsa44.signature_bytes() - 3;
    let undated = [[1, 0, 0, 0].as_slice(), &stated.to_le_bytes()].concat();
    sealed.record.bytes.splice(list..list + 2, undated);
    assert_eq!(sealed.check(), Err(SignatureFault::Changed));
    sealed.readings[0].time = Time::from_millis(stated - 1);
    assert_eq!(sealed.check(), Ok(vec![Mark::Undated(address(&key(1)))]));
}

#[test]
fn a_message_counts_only_in_its_stream() {
    let sealed = seal(&key(1), &[Upload::Single(text(1_700_000_000_000, "4"))]);
    let check = |stream| check(stream, &sealed.readings, Some(&sealed.record), &DeviceVerifier);
    assert!(check("temp").is_ok() && check("shed/temp").is_ok());
    assert_eq!(check("barn/humidity"), Err(SignatureFault::OtherStream));
    assert_eq!(check("barn/outside/temp"), Err(SignatureFault::OtherStream));
}

#[test]
fn a_record_takes_the_messages_of_one_key_up_to_its_limit() {
    let message = sign(&key(1), text(0, "4")).unwrap();
    let mut signatures = Signatures::default();
    let mut count = 0;
    while signatures.has_room(&message) {
        signatures.add(count, &message);
        assert!(!signatures.has_room(&sign(&key(2), text(0, "4")).unwrap()));
        count += 1;
    }
    let record = signatures.record([0; 32], ARRIVAL);
    assert_eq!((count, sensor(&record)), (25, Some(address(&key(1)))));
    assert!(Chunk::new(vec![record]).is_ok());
}

#[test]
fn a_message_cannot_contain_a_blinding() {
    let blinding = Reading { content_type: ContentType::BLINDING, ..text(0, "4") };
    assert_eq!(sign(&key(1), batch(&[blinding])), None);
}

#[test]
fn a_demand_names_the_reason_of_each_refusal() {
    let own = address(&key(1));
    let other = address(&key(2));
    let marks =
        [Mark::Signed(own), Mark::Signed(other), Mark::Undated(own), Mark::Unsigned, Mark::Cut];
    let faults = marks.map(|mark| Demand::signed_by(Some(own)).check(mark).err());
    use SignatureFault::{Cut, OtherSensor, Undated, Unsigned};
    assert_eq!(faults, [None, Some(OtherSensor), Some(Undated), Some(Unsigned), Some(Cut)]);
    assert_eq!(Demand::signed_by(None).check(Mark::Signed(other)), Ok(()));
    assert_eq!(" ANY ".parse(), Ok(Demand::signed_by(None)));
    for kind in [NetworkKind::Public, NetworkKind::Test] {
        let demand: Demand = own.text(kind).parse().unwrap();
        assert_eq!(demand.check(Mark::Signed(own)), Ok(()));
        let both = format!(": {} instead of {}", other.text(kind), own.text(kind));
        assert!(demand.explain(OtherSensor, Some(other)).ends_with(&both));
    }
    assert!("barn".parse::<Demand>().is_err());
}

#[test]
fn a_purchase_accepts_only_what_both_the_offer_and_the_user_allow() {
    let own = address(&key(1));
    let other = address(&key(2));
    let whole = Sensor::new(own.text(NetworkKind::Public), false);
    let partial = Sensor::new(own.text(NetworkKind::Public), true);
    let any = Some(Demand::signed_by(None));
    let pinned = Some(Demand::signed_by(Some(other)));
    let marks = [Mark::Signed(own), Mark::Undated(own), Mark::Signed(other), Mark::Unsigned];
    for (named, wanted, accepted) in [
        (None, None, Ok([true; 4])),
        (None, any, Err(SignatureFault::NotOffered)),
        (Some(&whole), None, Ok([true, true, false, false])),
        (Some(&whole), any, Ok([true, true, false, false])),
        (Some(&whole), pinned, Err(SignatureFault::OtherSensor)),
        (Some(&partial), None, Ok([true; 4])),
        (Some(&partial), any, Ok([true; 4])),
        (Some(&partial), pinned, Ok([true; 4])),
    ] {
        let accepts = |demand: Option<Demand>| {
            marks.map(|mark| demand.is_none_or(|demand| demand.check(mark).is_ok()))
        };
        assert_eq!(Demand::of_purchase(named, wanted).map(accepts), accepted, "{named:?}");
    }
    let ends = |sensor| marks.map(|mark| Demand::signed_by(sensor).ends_purchase(mark));
    assert_eq!(ends(None), [false, false, false, true]);
    assert_eq!(ends(Some(other)), [true, true, false, true]);
}
