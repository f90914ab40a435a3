//! Erasures, retention and Grants with a start: all readers and the disk agree with a model.

use std::{fs, io::Read as _, ops::Range, path::Path};

use proptest::prelude::*;
use weft_core::{
    codec::Reader,
    market::batch::{Chunk, key_commitment},
    tx::{Body, CommitRef, Data, NetworkId, Payload},
    units::Sequence,
};
use weft_formats::signed::{self, Signatures};
use weft_sealed::access::{Deletion, Erasure};
use weft_sealed::store::FjallStore;
use weft_views::ReadScope;

use super::*;

/// Readings have times below this number of seconds after [`NOW`].
const SECONDS: u64 = 24;

/// A message: the second of its reading, and that of an older SenML record in it.
type Message = (u64, Option<u64>);

#[derive(Clone, Debug)]
enum Step {
    /// Seals a chunk, and finishes all chunks if the flag is set.
    Seal(Vec<Message>, bool),
    /// Loses this number of chunks in a restore.
    Lose(u64),
    /// Erases a span in all streams, in the stream of the test, or in another one.
    Erase(Option<&'static str>, Range<u64>),
    /// Sweeps, in a process that crashes after this number of writes.
    Sweep(i64, bool),
    Expire(u64),
    /// Reads with a Grant that opens the readings from this second on.
    Read(Option<u64>),
}

#[derive(Clone)]
struct ModelChunk {
    sequence: u64,
    commitment: [u8; 32],
    messages: Vec<(u16, Message)>,
    /// The first message in the queue, while the chunk is pending.
    pending: Option<u64>,
}

#[derive(Default)]
struct Model {
    chunks: Vec<ModelChunk>,
    erased: Vec<Range<u64>>,
    length: u64,
    messages: u64,
}

fn time(second: u64) -> Time {
    Time::from_millis(NOW.as_millis() + 1_000 * second)
}

fn message((second, older): Message) -> Reading {
    let Some(older) = older else { return Reading { time: time(second), ..reading(second) } };
    let [older, newer] = [older, second].map(|second| time(second).as_millis() / 1_000);
    let pack = format!(r#"[{{"n":"a","v":1,"t":{older}}},{{"n":"a","v":2,"t":{newer}}}]"#);
    Reading { time: time(second), content_type: ContentType::SENML_JSON, bytes: pack.into() }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let message = (0..SECONDS, proptest::option::weighted(0.2, 0..SECONDS));
    let messages = proptest::collection::vec(message, 1..5);
    let streams = proptest::sample::select(vec![None, Some("hall/temp"), Some("hall/door")]);
    let step = prop_oneof![
        5 => (messages, proptest::bool::weighted(0.8)).prop_map(|(all, is)| Step::Seal(all, is)),
        1 => (1..4_u64).prop_map(Step::Lose),
        2 => (streams, 0..SECONDS, 1..6_u64)
            .prop_map(|(stream, start, length)| Step::Erase(stream, start..start + length)),
        2 => (0..3_i64, any::<bool>()).prop_map(|(writes, keeps)| Step::Sweep(writes, keeps)),
        1 => (0..=SECONDS).prop_map(Step::Expire),
        2 => proptest::option::of(0..SECONDS).prop_map(Step::Read),
    ];
    proptest::collection::vec(step, 1..30)
}

impl Model {
    fn is_visible(&self, (second, older): Message, since: u64) -> bool {
        let is_open = |at: u64| at >= since && !self.erased.iter().any(|span| span.contains(&at));
        is_open(second) && older.is_none_or(is_open)
    }

    fn finals(&mut self) -> impl Iterator<Item = &mut ModelChunk> {
        self.chunks.iter_mut().take_while(|chunk| chunk.pending.is_none())
    }

    /// The readings for a reader, as chunk, index and content.
    fn visible(&self, since: u64) -> Vec<(u64, u16, Reading)> {
        let finals = self.chunks.iter().take_while(|chunk| chunk.pending.is_none());
        let all = finals.flat_map(|one| one.messages.iter().map(|it| (one.sequence, it)));
        let visible = all.filter(|(_, (_, one))| self.is_visible(*one, since));
        visible.map(|(sequence, (item, one))| (sequence, *item, message(*one))).collect()
    }

    async fn seal(&mut self, store: &PrivateStore, messages: Vec<Message>, finishes: bool) {
        let readings = (self.messages..).zip(messages.iter().copied().map(message)).collect();
        let commitment = store.seal(&stream(), readings).await.unwrap().batch.key_commitment;
        let (sequence, pending) = (self.length, Some(self.messages));
        self.length += 1;
        self.messages += messages.len() as u64;
        let messages = (0..).zip(messages).collect();
        self.chunks.push(ModelChunk { sequence, commitment, messages, pending });
        for chunk in self.chunks.iter_mut().filter(|_| finishes) {
            if let Some(first) = chunk.pending.take() {
                store.finish(&stream(), first, BodyId([0xb0; 32])).await.unwrap();
            }
        }
    }

    /// Sweeps, and checks that the disk has the key of a chunk exactly if the chunk is intact.
    async fn sweep(&mut self, gateway: &Gateway) {
        gateway.store.sweep(&stream()).await.unwrap();
        // These chunks are small. A block has their count, and then 66 bytes for each.
        let blocks = gateway.disk.list_between(Table::Single, b"B", b"C", usize::MAX).unwrap();
        let first_pieces = blocks.iter().filter(|(key, _)| key.ends_with(&[0, 0]));
        let heads = first_pieces.flat_map(|(_, it)| it[1..].chunks(66).take(it[0].into()));
        let key_of = |head: &[u8]| key_commitment(head[2..34].try_into().unwrap());
        let stored = Vec::from_iter(heads.map(key_of));
        let spans = Self { erased: self.erased.clone(), ..Self::default() };
        for chunk in self.finals() {
            let count = chunk.messages.len();
            chunk.messages.retain(|(_, one)| spans.is_visible(*one, 0));
            if chunk.messages.len() < count {
                chunk.commitment = [0; 32];
            }
        }
        self.chunks.retain(|chunk| !chunk.messages.is_empty());
        let intact = self.chunks.iter().map(|chunk| chunk.commitment).filter(|it| *it != [0; 32]);
        assert_eq!(stored, Vec::from_iter(intact));
        let ciphertexts = gateway.disk.list(Table::Ciphertext, &[], usize::MAX).unwrap();
        assert_eq!(stored.len() + ciphertexts.len(), self.chunks.len(), "the others are remnants");
    }

    fn expire(&mut self, limit: u64) -> u64 {
        let is_old = |chunk: &ModelChunk| chunk.messages.iter().all(|(_, (at, _))| *at < limit);
        let count = self.finals().take_while(|chunk| is_old(chunk)).count();
        self.chunks.drain(..count).count() as u64
    }

    async fn read(&self, gateway: &Gateway, since: Option<u64>) {
        let scope = ReadScope::new(Scope::parse("hall/*").unwrap(), since.map(time));
        gateway.change(|view| view.chain[0].grant.rights.scope = scope.to_scope().unwrap());
        let (start, expected) = (scope.since.unwrap_or_default(), self.visible(since.unwrap_or(0)));
        let new = Received::of(gateway, Query::Readings(whole_stream())).await;
        assert_eq!(new.readings, expected);
        for second in since.unwrap_or(0)..SECONDS {
            let is_told = new.erased.iter().any(|span| span.contains(&time(second)));
            let is_erased = self.erased.iter().any(|span| span.contains(&second));
            let may_be_expired = new.erased.first().is_some_and(|first| first.start == start);
            assert!(is_told == is_erased || (is_told && may_be_expired), "second {second}");
        }
        assert!(new.erased.iter().all(|span| span.start >= start));
        // A released reader gets the whole chunks, and gaps for all others.
        let old = Received::of(gateway, Query::Chunks(whole_stream())).await;
        let whole = expected.iter().filter(|(chunk, ..)| !new.cut.contains(chunk));
        assert_eq!((old.readings, old.next), (Vec::from_iter(whole.cloned()), new.next));
        assert!(old.cut.is_empty() && old.erased.is_empty() && !old.has_skipped);
        let page = gateway.store.read_remaining(&stream(), start, 0..u64::MAX).await.unwrap();
        let local = page.chunks.into_iter().flat_map(|chunk| {
            chunk.readings.into_iter().map(move |(item, one)| (chunk.batch.chunk, item, one))
        });
        assert_eq!((Vec::from_iter(local), page.erased), (expected, new.erased));
    }
}

/// The content of a session, whose frames must cover each sequence once.
#[derive(Default)]
struct Received {
    readings: Vec<(u64, u16, Reading)>,
    cut: Vec<u64>,
    erased: Vec<Range<Time>>,
    has_skipped: bool,
    next: u64,
}

impl Received {
    async fn of(gateway: &Gateway, query: Query) -> Self {
        let request = SignedRequest::from_bytes(&signed(READER, query).to_bytes()).unwrap();
        let mut all = Self::default();
        for response in gateway.responses(&request).await {
            match Response::from_bytes(&response.to_bytes()).unwrap() {
                Response::Accepted { .. } => {}
                Response::Chunk(chunk) => {
                    all.add(chunk.batch.chunk, (0..).zip(chunk.open().unwrap()).collect());
                }
                Response::Cut(chunk) => {
                    all.cut.push(chunk.batch.chunk);
                    all.add(chunk.batch.chunk, chunk.readings);
                }
                Response::Erased(spans) => all.erased = spans,
                frame @ (Response::Pruned { first: next } | Response::Skipped { next }) => {
                    assert!(next > all.next);
                    all.has_skipped |= matches!(frame, Response::Skipped { .. });
                    all.next = next;
                }
                Response::UpToDate { next } if next == all.next => return all,
                other => panic!("{other:?}"),
            }
        }
        panic!("the session has no end")
    }

    fn add(&mut self, chunk: u64, readings: Vec<(u16, Reading)>) {
        assert_eq!(chunk, self.next);
        self.next += 1;
        self.readings.extend(readings.into_iter().map(|(item, one)| (chunk, item, one)));
    }
}

async fn run(steps: Vec<Step>) {
    let (mut gateway, mut model) = (Gateway::with_chunks(0).await, Model::default());
    model.seal(&gateway.store, vec![(0, None)], true).await;
    for step in steps.into_iter().chain([Step::Read(None)]) {
        match step {
            Step::Seal(messages, finishes) => model.seal(&gateway.store, messages, finishes).await,
            Step::Lose(count) => {
                model.length += count;
                gateway.store.skip_to(&stream(), model.length).await.unwrap();
            }
            Step::Erase(name, span) => {
                let name = name.map(|name| StreamName::parse(name).unwrap());
                let erasure = [Erasure::new(name.as_ref(), time(span.start)..time(span.end))];
                gateway.store.add_erasures(stream().device, &erasure).await.unwrap();
                assert!(!gateway.store.add_erasures(stream().device, &erasure).await.unwrap());
                model.erased.extend(name.is_none_or(|name| name == stream().name).then_some(span));
            }
            Step::Sweep(writes, keeps_last) => {
                let crashing = Gateway::open(gateway.disk.clone(), writes, keeps_last);
                let _may_crash = crashing.store.sweep(&stream()).await;
                gateway = Gateway::open(gateway.disk, i64::MAX, false);
                model.sweep(&gateway).await;
            }
            Step::Expire(limit) => {
                let count = gateway.store.expire(&stream(), time(limit)).await.unwrap();
                assert_eq!(count, model.expire(limit));
            }
            Step::Read(since) => model.read(&gateway, since).await,
        }
    }
    // A sale leaves only the receipts, the erasures of the device and the marks for a purge.
    model.seal(&gateway.store, vec![(0, None)], true).await;
    assert!(gateway.store.erase(&stream()).await.unwrap());
    for table in [Table::Single, Table::Chunk, Table::Ciphertext] {
        let left = gateway.disk.list(table, &[], usize::MAX).unwrap();
        assert!(left.iter().all(|(key, _)| b"rlxd".contains(&key[0])), "{left:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn readers_and_disk_have_exactly_the_readings_that_remain(steps in steps()) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.unwrap().block_on(run(steps));
    }
}

#[tokio::test]
async fn a_backlog_is_erased_by_the_times_of_its_points_and_not_by_its_arrival() {
    let gateway = Gateway::with_chunks(0).await;
    let point = |second| {
        let bytes = format!("temp v=1 {}", time(second).as_millis()).into();
        Reading { time: time(20), content_type: ContentType::TEXT, bytes }
    };
    let untimed = Reading { bytes: "temp v=1".into(), ..point(0) };
    gateway.store.seal(&stream(), vec![(0, point(1)), (1, point(2)), (2, untimed)]).await.unwrap();
    gateway.store.finish(&stream(), 0, BodyId([0xb0; 32])).await.unwrap();
    let erasures = [2, 20].map(|second| Erasure::new(None, time(second)..time(second + 1)));
    gateway.store.add_erasures(stream().device, &erasures).await.unwrap();
    gateway.store.sweep(&stream()).await.unwrap();
    let received = Received::of(&gateway, Query::Readings(whole_stream())).await;
    assert_eq!(received.readings, [(0, 0, point(1))]);
}

#[tokio::test]
async fn the_filter_of_live_readings_has_new_erasures_and_those_from_before_a_start() {
    let records = Arc::new(MemoryStore::default());
    let reading = Reading { time: time(1), content_type: ContentType::TEXT, bytes: "1".into() };
    let allows = async |store: &PrivateStore| {
        store.erasure_filters(vec![stream()]).await.unwrap().pop().unwrap().allows(&reading)
    };
    let store = PrivateStore::open(records.clone());
    assert!(allows(&store).await);
    store.add_erasures(stream().device, &[Erasure::new(None, time(0)..time(2))]).await.unwrap();
    assert!(!allows(&store).await);
    assert!(!allows(&PrivateStore::open(records)).await);
}

#[tokio::test]
async fn sweep_and_retention_pass_many_pages() {
    let (gateway, mut model) = (Gateway::with_chunks(0).await, Model::default());
    for number in 0..900 {
        model.seal(&gateway.store, vec![(number / 300, None)], true).await;
    }
    model.erased.push(0..1);
    let erasure = [Erasure::new(None, time(0)..time(1))];
    gateway.store.add_erasures(stream().device, &erasure).await.unwrap();
    model.sweep(&gateway).await;
    assert_eq!(gateway.store.expire(&stream(), time(2)).await.unwrap(), model.expire(2));
    let received = Received::of(&gateway, Query::Readings(whole_stream())).await;
    assert_eq!((received.readings.len(), &received.readings), (300, &model.visible(0)));
    let after_newest = Time::from_millis(time(1).as_millis() + 1);
    assert_eq!(received.erased, std::slice::from_ref(&(Time::ZERO..after_newest)));
}

/// The sample has each record of a store as table, key and value. Its chunks had the seconds 0 and
/// 1, 2, 4 to 6, and 8; then 2 and 5 were erased and swept, and the first chunk expired.
#[tokio::test]
async fn the_sample_of_a_store_with_erasures_is_read() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/compat/files/erasures.records");
    let sample = fs::read(path).unwrap();
    let (mut reader, mut writes) = (Reader::new(&sample), WriteBatch::default());
    while reader.remaining() > 0 {
        let table =
            [Table::Single, Table::Chunk, Table::Ciphertext][usize::from(reader.u8().unwrap())];
        let key = reader.blob("key", 1_024).unwrap();
        writes.put(table, key, reader.blob("value", 1_024).unwrap().to_vec());
    }
    let gateway = Gateway::with_chunks(0).await;
    gateway.disk.write(&writes).unwrap();
    let received = Received::of(&gateway, Query::Readings(whole_stream())).await;
    let left = [(2, 0, 4), (2, 2, 6), (3, 0, 8)];
    assert_eq!(received.readings, left.map(|(chunk, item, at)| (chunk, item, message((at, None)))));
    let expired = Time::ZERO..Time::from_millis(time(1).as_millis() + 1);
    assert_eq!(received.erased, [expired, time(2)..time(3), time(5)..time(6)]);
    assert!(gateway.store.needs_purge(Deletion::Erasure).await.unwrap());
}

/// The message of a sensor with the readings of these seconds.
fn signed_message(seconds: Range<u64>) -> signed::Message {
    let readings = Vec::from_iter(seconds.map(|second| message((second, None))));
    let bytes = Chunk::new(readings).unwrap().to_bytes().into();
    let body = Body {
        network: NetworkId([1; 4]),
        issuer: address(STRANGER),
        signer: None,
        sequence: Sequence(1),
        time: NOW,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
        payload: Payload::Data(Data {
            stream: stream().name,
            content_type: ContentType::BATCH,
            bytes,
        }),
    };
    let sensor = key(STRANGER);
    signed::Message::new(&body, sensor.public_key().clone(), sensor.sign_body(&body).unwrap())
        .unwrap()
}

#[tokio::test]
async fn a_cut_chunk_keeps_the_signatures_of_its_whole_messages() {
    let gateway = Gateway::with_chunks(0).await;
    let mut signatures = Signatures::default();
    let mut readings = Vec::new();
    for first in [0, 2, 4, 6] {
        let message = signed_message(first..first + 2);
        signatures.add(readings.len(), &message);
        readings.extend_from_slice(message.readings());
    }
    gateway.store.seal_signed(&stream(), (0..).zip(readings).collect(), &signatures).await.unwrap();
    gateway.store.finish(&stream(), 0, BodyId([0xb0; 32])).await.unwrap();
    let marks = async |kind: fn(ChunkQuery) -> Query| {
        let request = signed(READER, kind(whole_stream())).to_bytes();
        let frames = gateway.responses(&SignedRequest::from_bytes(&request).unwrap()).await;
        let cut = frames.iter().find(|frame| matches!(frame, Response::Cut(_))).unwrap();
        let Ok(Response::Cut(chunk)) = Response::from_bytes(&cut.to_bytes()) else { panic!() };
        let marks = chunk.marks("hall/temp", &DeviceVerifier).unwrap();
        Vec::from_iter(marks.into_iter().map(signed::Mark::name)).join(" ")
    };

    for (second, expected) in [
        (2, "signed signed cut signed signed signed signed"),
        (5, "signed signed cut cut signed signed"),
    ] {
        let erasure = [Erasure::new(None, time(second)..time(second + 1))];
        gateway.store.add_erasures(stream().device, &erasure).await.unwrap();
        assert_eq!(marks(Query::Signed).await, expected, "before the sweep");
        assert_eq!(gateway.store.sweep(&stream()).await.unwrap(), 1);
        assert_eq!(marks(Query::Signed).await, expected);
    }
    let late = ReadScope::new(Scope::parse("hall/*").unwrap(), Some(time(1)));
    gateway.change(|view| view.chain[0].grant.rights.scope = late.to_scope().unwrap());
    assert_eq!(marks(Query::Signed).await, "cut cut cut signed signed");
    assert_eq!(marks(Query::Copy).await, "cut cut cut signed signed");
    assert_eq!(marks(Query::Readings).await, "cut cut cut cut cut", "a released reader");
}

/// Whether a file in `dir` has `key`. The filler of a purge follows the records of a journal.
fn is_in_files(dir: &Path, key: &[u8; 32]) -> bool {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        if path.is_dir() {
            return is_in_files(&path, key);
        }
        let mut start = Vec::new();
        fs::File::open(path).unwrap().take(1 << 20).read_to_end(&mut start).unwrap();
        start.windows(key.len()).any(|window| window == key)
    })
}

/// The readings are compressed, so only the keys can be found. They share records with them.
#[tokio::test]
async fn a_purge_leaves_no_key_of_an_erased_chunk_in_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let store = PrivateStore::open(Arc::new(FjallStore::open_without_bill(dir.path()).unwrap()));
    // Chunks in one block, which is rewritten for each of them, and two large ones.
    for (sequence, count) in (0..).zip([1, 20, 1, 1_000, 20, 1_000]) {
        let first = 1_000 * sequence;
        let numbers = first..first + count;
        let readings = numbers.map(|number| (number, message((sequence, None)))).collect();
        store.seal(&stream(), readings).await.unwrap();
        store.finish(&stream(), first, BodyId([0xb0; 32])).await.unwrap();
    }
    let frames = store.owner_frames(&stream(), 0).await.unwrap().into_iter();
    let keys = Vec::from_iter(frames.map(|frame| match frame {
        Response::Chunk(chunk) => chunk.key,
        other => panic!("{other:?}"),
    }));
    let found = || Vec::from_iter(keys.iter().map(|key| is_in_files(dir.path(), key)));
    store.add_erasures(stream().device, &[Erasure::new(None, time(1)..time(4))]).await.unwrap();
    assert_eq!(store.sweep(&stream()).await.unwrap(), 3);
    assert_eq!(found(), [true; 6]);
    assert!(store.purge().await.unwrap());
    assert_eq!(found(), [true, false, false, false, true, true]);
}
