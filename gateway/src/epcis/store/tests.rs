//! Tests of the trace store, and its fixture.

use serde_json::json;
use tempfile::TempDir;
use weft_core::{
    digest::KeyId,
    market::batch::{Chunk, SealLevel},
    tx::ContentType,
};
use weft_sealed::seal::{StreamSecret, seal};
use weft_trace::{Entry, Query, Record};

use super::*;

pub(crate) const OWN: &str = "packer/epcis";
pub(crate) const SHOP: &str = "packer/epcis/0000000a";
const FARM: &str = "farm/epcis/0000000b";

const PACKER: Address = Address::of(KeyId([1; 32]));

pub(crate) fn open(dir: &TempDir) -> TraceStore {
    TraceStore::open(dir.path(), PACKER, NetworkKind::Test).unwrap()
}

pub(crate) fn stream(name: &str) -> StreamName {
    StreamName::parse(name).unwrap()
}

pub(crate) fn event(id: usize, content: usize) -> Record {
    let event = json!({
        "type": "ObjectEvent", "eventID": format!("urn:event:{id}"), "action": "OBSERVE",
        "eventTime": "2026-06-01T08:00:00Z", "eventTimeZoneOffset": "+00:00",
        "epcList": [format!("urn:crate:{content}")],
    });
    Record::from_event(event).unwrap()
}

fn origin(name: &str) -> Origin {
    let device = if name.starts_with(OWN) { PACKER } else { Address::of(KeyId([2; 32])) };
    Origin { device, stream: stream(name), name: name.split('/').next().unwrap().to_owned() }
}

/// Appends a chunk without a proof. Equal readings give the same body.
pub(crate) fn append(store: &TraceStore, stream: &str, readings: Vec<Vec<u8>>) {
    let reading = |bytes| Reading { time: Time::ZERO, content_type: ContentType::JSON, bytes };
    let chunk = Chunk::new(readings.into_iter().chain([vec![7; 32]]).map(reading).collect());
    let chunk = chunk.unwrap();
    let batch = seal(&StreamSecret::new([3; 32]), 0, SealLevel::Gateway, &chunk).batch;
    let posted = PostedBatch { issuer: PACKER, body: BodyId(chunk.root()), batch };
    let chunk = FinalChunk { posted, readings: chunk.into_readings(), proof: None };
    store.append(&origin(stream), &[0; 32], chunk, Time::ZERO).unwrap();
}

/// Returns company, id and state of the proof of each event.
fn events(store: &TraceStore, scope: &Scope) -> Vec<String> {
    let page = Query::parse([("perPage", "100")]).unwrap().run(&store.view(scope)).unwrap();
    let line = |Entry { record, company, proved, .. }: &Entry| {
        format!("{} {} {proved}", company.name, record.event().unwrap().id())
    };
    page.entries.iter().map(line).collect()
}

#[test]
fn views_show_each_event_once_also_after_a_restart_and_a_rebuild() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(&dir);
    let reading = |id, content| event(id, content).to_reading([0; 16]);
    append(&store, OWN, vec![reading(1, 1), reading(2, 2)]);
    append(&store, SHOP, vec![reading(2, 2)]);
    // A new Grant repeats the chunks, and a second stream of a source repeats its events.
    let faulty = vec![reading(1, 3), reading(1, 3), reading(1, 4), b"21.4".to_vec()];
    append(&store, FARM, faulty.clone());
    append(&store, FARM, faulty);
    append(&store, "farm/epcis", vec![reading(1, 3)]);
    let (first, _) = store.next_unproved(&origin(OWN), 0).unwrap().unwrap();
    store.add_proof(first, vec![1]).unwrap();

    let check = |store: TraceStore| {
        let all = ["packer urn:event:1 true", "packer urn:event:2 true", "farm urn:event:1 false"];
        assert_eq!(events(&store, &Scope::All), all);
        assert_eq!(events(&store, &Scope::Own), all[..2]);
        assert_eq!(events(&store, &Scope::Partner(stream(SHOP))), ["packer urn:event:2 false"]);
        assert!(events(&store, &Scope::Partner(stream("packer/epcis/0000000c"))).is_empty());
        assert!(store.warnings().unwrap().concat().contains("farm: invalid events skipped: 2;"));
        assert_eq!(store.next_unproved(&origin(OWN), 0).unwrap(), None);
        assert_eq!(*store.next_position.lock(), 12);
        store
    };
    drop(check(store));
    let store = check(open(&dir));
    let mut batch = store.database.batch();
    batch.remove(&store.records, index::VERSION);
    store
        .database
        .prefix("ie")
        .for_each(|entry| batch.remove(&store.records, entry.key().unwrap()));
    store.commit(batch).unwrap();
    drop(store);
    check(open(&dir));
}

#[test]
fn a_failed_store_only_reads_until_it_is_opened_again() {
    let dir = tempfile::tempdir().unwrap();
    let (store, token) = (open(&dir), TokenHash::of(b"token"));
    append(&store, OWN, vec![event(1, 1).to_reading([0; 16])]);
    assert!(!store.needs_reopening());
    store.failed.set(Instant::now()).unwrap();
    assert!(store.add_token(&token).is_err() && !store.has_token(&token).unwrap());
    assert_eq!(store.next_unproved(&origin(OWN), 0).unwrap(), None);
    assert_eq!(events(&store, &Scope::All), ["packer urn:event:1 false"]);
    drop(store);
    let store = open(&dir);
    store.add_token(&token).unwrap();
    assert!(store.next_unproved(&origin(OWN), 0).unwrap().is_some());
}

#[test]
fn a_store_of_a_newer_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("format"), "weft-trace 2\n").unwrap();
    assert!(lock_directory(dir.path()).unwrap_err().contains("run a newer version"));
}
