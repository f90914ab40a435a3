//! Tests with the answers of `openssl ts` and certomancer, and with the proof of a real network.

use aws_lc_rs::digest::{SHA256, digest};
use proptest::{
    collection::{btree_map, vec},
    prelude::*,
    sample::Index,
};
use weft_core::{
    codec::{Decode as _, Encode as _},
    count::CountedStream,
    digest::{BodyId, GenesisId},
    keys::DeviceVerifier,
    time::Time,
    tx::StreamName,
    units::Amount,
};
use weft_report::{Evidence, Period, stamp_list::StampList};

use crate::{
    Batch, CountHistory, Request, Segment, StampError, StoredStamp, Token, TrustedAuthorities,
    history::RunningTally,
};

const PROOF: &[u8] = include_bytes!("../../../testing/compat/files/counted.range");
const GENESIS: &str = "../../testing/compat/files/protocol-8.toml";

const HOUR_MS: u64 = 3_600_000;
const START: u64 = 1_796_083_200_000;

fn sample(name: &str) -> Vec<u8> {
    std::fs::read(format!("samples/{name}")).unwrap()
}

fn trusted(name: &str) -> TrustedAuthorities {
    let mut trusted = TrustedAuthorities::default();
    trusted.add(&sample(name)).unwrap();
    trusted
}

fn request() -> Request {
    Request::new(b"sample", [1; 8])
}

fn verify(answer: &[u8], root: &str) -> Result<(), StampError> {
    request().accept(answer)?.verify(Some(&trusted(root)))
}

/// A token on `message` at a full hour after [`START`]. Only its signature is wrong.
fn unsigned(message: &[u8], time: u64) -> Vec<u8> {
    let answer = sample("openssl-rsa.tsr");
    let (head, certificates, tail) = request().accept(&answer).unwrap().split();
    let mut token = [head, certificates, tail].concat();
    let mut replace = |old: &[u8], new: &[u8]| {
        let at = token.windows(old.len()).position(|found| found == old).unwrap();
        token[at..at + new.len()].copy_from_slice(new);
    };
    replace(digest(&SHA256, b"sample").as_ref(), digest(&SHA256, message).as_ref());
    let time = jiff::Timestamp::from_millisecond(time.cast_signed()).unwrap();
    replace(b"20200601", time.strftime("%Y%m%d%H%M%S").to_string().as_bytes());
    token
}

fn real_history() -> CountHistory {
    let trust = weft_keys::committee_file::load(GENESIS.as_ref()).unwrap();
    let (evidence, log) = Evidence::verify(PROOF, &trust, &DeviceVerifier).unwrap();
    CountHistory::new(&evidence, &log)
}

/// A history with one entry in each of `hours` hours, on their half.
fn hourly(hours: u64) -> CountHistory {
    let leaf = |hour: u64| {
        let time = START + hour * HOUR_MS + HOUR_MS / 2;
        [time.to_le_bytes().as_slice(), &[0; 32]].concat().try_into().unwrap()
    };
    let leaves = (0..hours).map(leaf).collect();
    CountHistory { before: RunningTally::default(), leaves, ..real_history() }
}

/// The count of `history` on the ledger, with the id `[id; 32]` and the first `entries`.
fn count(history: &CountHistory, id: u8, entries: usize, end: Option<Time>) -> CountedStream {
    let mut tally = history.before.clone();
    history.leaves.iter().take(entries).for_each(|leaf| tally.push(*leaf));
    let issuer = history.issuer.to_bytes();
    let mut bytes = [&[id; 32][..], &issuer, &history.stream.to_bytes(), &issuer].concat();
    Amount(0).encode(&mut bytes);
    history.start.encode(&mut bytes);
    weft_core::codec::encode_option(end.as_ref(), &mut bytes);
    CountedStream::from_bytes(&[bytes, tally.to_bytes()].concat()).unwrap()
}

/// The stamp after `hour` hours, in which the count of `history` is the second of three.
fn stamp(history: &CountHistory, hour: u64) -> StoredStamp {
    let entries = usize::try_from(hour).unwrap();
    let counts = [0, 1, 2].map(|id| count(history, id, entries * usize::from(id % 2), None));
    let time = START + hour * HOUR_MS;
    let batch = Batch::new(history.genesis, &counts, time, &Batch::default());
    StoredStamp::new(batch.clone(), &Token::parse(&unsigned(&batch.message(), time)).unwrap())
}

fn offered(history: &CountHistory, hours: impl IntoIterator<Item = u64>) -> StampList {
    let mut list = StampList::default();
    for stored in hours.into_iter().map(|hour| stamp(history, hour)) {
        list.push(stored.of_count(&BodyId([1; 32])).unwrap(), &stored.signer);
    }
    list
}

fn hours(from: u64, to: u64) -> Period {
    Period { from: START + from * HOUR_MS, to: START + to * HOUR_MS }
}

fn stamped_hours(list: &StampList) -> Vec<u64> {
    list.stamps.iter().map(|stamp| (stamp.time - START) / HOUR_MS).collect()
}

#[test]
fn stamps_of_both_implementations_verify_after_their_certificates_have_expired() {
    for program in ["openssl", "certomancer"] {
        for (key, other) in [("rsa", "ecdsa"), ("ecdsa", "rsa")] {
            let answer = sample(&format!("{program}-{key}.tsr"));
            assert_eq!(verify(&answer, &format!("root-{key}.pem")), Ok(()), "{program} {key}");
            assert_eq!(verify(&answer, &format!("root-{other}.pem")), Err(StampError::Untrusted));
            let token = request().accept(&answer).unwrap();
            assert_eq!(token.signer(), format!("{key} signer, Test"));
            // 2020-06-01, in the 30 days of the certificates.
            assert_eq!(token.time() / (24 * HOUR_MS), 18_414);
        }
    }
}

#[test]
fn a_signer_needs_the_key_usage_a_valid_certificate_and_trust() {
    let root = "root-ecdsa.pem";
    assert_eq!(verify(&sample("of-a-server.tsr"), root), Err(StampError::KeyUsage));
    assert_eq!(verify(&sample("after-expiry.tsr"), root), Err(StampError::Validity));
    assert_eq!(verify(&sample("lone.tsr"), root), Err(StampError::Untrusted));
    assert_eq!(verify(&sample("lone.tsr"), "lone.pem"), Ok(()));
    assert!(TrustedAuthorities::default().add(b"no certificate").is_err());
}

#[test]
fn a_wrong_oversized_or_replayed_answer_is_refused() {
    let answer = sample("openssl-rsa.tsr");
    let refusal = |request: Request, answer: &[u8]| request.accept(answer).err().unwrap();
    assert_eq!(refusal(Request::new(b"other", [1; 8]), &answer), StampError::OtherData);
    assert_eq!(refusal(Request::new(b"sample", [2; 8]), &answer), StampError::OtherNonce);
    assert_eq!(refusal(request(), &[&answer[..], &[0]].concat()), StampError::Malformed);
    assert_eq!(refusal(request(), &answer.repeat(20)), StampError::TooLarge);
    assert_eq!(refusal(request(), b"\x30\x05\x30\x03\x02\x01\x02"), StampError::Rejected(2));
    assert_eq!(refusal(request(), b"<html>"), StampError::Malformed);
}

#[test]
fn no_changed_byte_gives_a_valid_token_with_another_time_or_signer() {
    let answer = sample("openssl-ecdsa.tsr");
    let genuine = request().accept(&answer).unwrap();
    for at in 0..answer.len() {
        assert!(request().accept(&answer[..at]).is_err());
        let mut changed = answer.clone();
        changed[at] ^= 1;
        let Ok(token) = request().accept(&changed) else { continue };
        if (token.time(), token.signer()) != (genuine.time(), genuine.signer()) {
            assert_eq!(token.verify(None), Err(StampError::Signature), "byte {at}");
        }
    }
}

#[test]
fn the_running_tally_is_that_of_the_ledger() {
    let CountHistory { before: mut tally, leaves, .. } = real_history();
    assert!(leaves.len() > 2);
    leaves.into_iter().for_each(|leaf| tally.push(leaf));
    // The state proof contains the count.
    let bytes = tally.to_bytes();
    assert!(PROOF.windows(bytes.len()).any(|found| found == bytes));
}

/// A site has written these files, with stamps of `openssl ts`.
#[test]
fn the_released_samples_are_valid() {
    let folder = "../../testing/compat/files/stamped";
    let read = |name| std::fs::read(format!("{folder}/{name}")).unwrap();
    let mut root = TrustedAuthorities::default();
    root.add(&read("root.pem")).unwrap();
    let mut tokens = Vec::new();
    let end = Segment::read(&read("2027-01.000.stamps"), |stamp| {
        assert!(Token::parse(&stamp.token()).unwrap().stamps(&stamp.batch.message()));
        tokens.push(stamp.token());
    });
    assert!(end.is_some());

    let trust = String::from_utf8(read("committee.toml")).unwrap().parse().unwrap();
    let (evidence, log) = Evidence::verify(&read("report.range"), &trust, &DeviceVerifier).unwrap();
    let list = StampList::from_bytes(&read("report.stamps")).unwrap();
    assert_eq!(CountHistory::new(&evidence, &log).check(&list, Some(&root)), Ok(()));
    assert_eq!(list.stamps.iter().filter(|it| tokens.contains(&list.token(it))).count(), 4);
}

#[test]
fn a_report_gets_the_first_stamp_on_each_moment_and_on_each_wanted_entry() {
    let history = hourly(12);
    let all = offered(&history, 1..=14);
    let select = |period, wanted: &[usize]| stamped_hours(&history.select(&all, period, wanted));
    assert_eq!(select(hours(2, 5), &[2, 3, 4]), [1, 3, 4, 5]);
    assert_eq!(select(hours(2, 5), &[2, 10]), [1, 3, 4, 5, 11]);
    assert_eq!(select(hours(12, 14), &[]), [11, 13, 14], "hours without a reading");
    assert!(select(hours(99, 100), &[2]).is_empty(), "only stamps from before the period");
    assert_eq!(history.select(&all, hours(0, 14), &[]).signers.len(), 1);
}

#[test]
fn a_stamp_fits_no_other_history_stream_network_or_claim() {
    let honest = hourly(6);
    let all = offered(&honest, 1..=6);
    let fitting = |history: &CountHistory, list: &StampList| {
        stamped_hours(&history.select(list, hours(0, 6), &[]))
    };
    let changed = |change: fn(&mut CountHistory)| {
        let mut history = hourly(6);
        change(&mut history);
        fitting(&history, &all)
    };
    assert_eq!(changed(|_| {}), [1, 2, 3, 4, 5, 6]);
    assert_eq!(changed(|it| it.leaves[3][39] = 1), [1, 2, 3]);
    assert_eq!(changed(|it| _ = it.leaves.remove(3)), [1, 2, 3]);
    assert_eq!(changed(|it| it.leaves.truncate(3)), [1, 2, 3]);
    assert!(changed(|it| it.stream = StreamName::parse("other/room").unwrap()).is_empty());
    assert!(changed(|it| it.genesis = GenesisId([7; 32])).is_empty());
    assert!(changed(|it| it.start = Time::ZERO).is_empty(), "a count that claims an earlier start");

    // The made-up signature is checked last.
    let refusal = |change: fn(&mut StampList)| {
        let mut list = all.clone();
        change(&mut list);
        honest.check(&list, None).unwrap_err().1
    };
    assert_eq!(refusal(|_| {}), StampError::Signature);
    assert_eq!(refusal(|it| it.stamps[0].time -= 1), StampError::OtherClaim);
    assert_eq!(refusal(|it| it.signers[0].name = "Trusted".into()), StampError::OtherClaim);
    assert_eq!(refusal(|it| it.stamps[0].as_of += 1), StampError::OtherHistory);
    assert_eq!(refusal(|it| it.stamps[0].leaves += 1), StampError::OtherHistory);
}

#[test]
fn an_ended_count_is_stamped_once_and_only_up_to_its_end() {
    let history = hourly(2);
    let end = START + HOUR_MS + 1;
    let batch = |hour, end, previous: &Batch| {
        Batch::new(history.genesis, &[count(&history, 1, 1, end)], START + hour * HOUR_MS, previous)
    };
    let running = batch(1, None, &Batch::default());
    let ended = batch(2, Some(Time::from_millis(end)), &running);
    assert_eq!(ended.stamp_of(&BodyId([1; 32])).unwrap().as_of, end);
    let without = batch(3, Some(Time::from_millis(end)), &ended);
    assert_eq!(without.size() + batch(4, Some(Time::from_millis(end)), &without).size(), 0);
}

/// Each of the streams grows in each hour, and the authority signs with RSA of 3,072 bits.
#[test]
fn a_year_of_stamps_for_30_streams_takes_at_most_40_mb() {
    let history = hourly(3);
    let grown = |entries| Vec::from_iter((0..30).map(|id| count(&history, id, entries, None)));
    let token = unsigned(b"", START);
    let [first, next] = [1, 2].map(|entries| {
        let batch = Batch::new(history.genesis, &grown(entries), START, &Batch::default());
        StoredStamp::new(batch, &Token::parse(&token).unwrap())
    });
    let file = Segment::default().record(&first);
    let record = Segment::read(&file, |_| {}).unwrap().record(&next);
    let year_bytes = 12 * file.len() + (366 * 24 - 12) * record.len();
    println!("a year takes {year_bytes} bytes");
    assert!(year_bytes < 40_000_000, "{year_bytes}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each batch has some of eight counts, each with a number of entries.
    #[test]
    fn a_segment_returns_each_stamp_before_its_cut(
        batches in vec(btree_map(0..8_u8, 0..3_usize, 0..8), 1..6),
        cut: Index,
    ) {
        let history = hourly(3);
        let answers = [sample("openssl-rsa.tsr"), sample("certomancer-ecdsa.tsr")];
        let mut file = Vec::new();
        let mut written = Vec::new();
        for entries in batches {
            let counts = entries.iter().map(|(id, entries)| count(&history, *id, *entries, None));
            let counts = Vec::from_iter(counts);
            let batch = Batch::new(history.genesis, &counts, START, &Batch::default());
            let token = request().accept(&answers[counts.len() % 2]).unwrap();
            let stamp = StoredStamp::new(batch, &token);
            file.extend(Segment::read(&file, |_| {}).unwrap_or_default().record(&stamp));
            written.push((file.len(), (stamp.token(), stamp.batch)));
        }
        for length in [file.len(), cut.index(file.len())] {
            let mut read = Vec::new();
            let visit = |stamp: &StoredStamp| read.push((stamp.token(), stamp.batch.clone()));
            let rest = Segment::read(&file[..length], visit);
            let whole = written.iter().filter(|(end, _)| *end <= length).map(|(_, it)| it.clone());
            prop_assert_eq!(read, Vec::from_iter(whole));
            prop_assert_eq!(rest.is_some(), written.iter().any(|(end, _)| *end == length));
        }
    }

    #[test]
    fn no_damage_causes_a_panic(changes in vec(any::<(Index, u8)>(), 0..4)) {
        let history = hourly(2);
        let stored = stamp(&history, 1);
        let segment = Segment::default().record(&stored);
        let list = offered(&history, [1, 2]).to_bytes();
        for mut bytes in [sample("certomancer-rsa.tsr"), stored.token(), segment, list] {
            changes.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
            crate::fuzz(&bytes);
        }
    }
}
