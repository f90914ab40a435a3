//! Growth: the size of a store against its live data, under the writes of one of four validators.
//!
//! The records have the sizes and lifetimes that a node writes with rounds of 5 ms. The tests
//! shrink the tree, so that seconds of work reach its second level. `measure` has the real sizes.

use std::{
    collections::HashMap,
    env, fs,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use fjall::{KeyspaceCreateOptions, KvSeparationOptions, compaction::Leveled};
use weft_core::{
    digest::{Domain, TxId, digest},
    machine::{Attached, Batch, Reads as _, Table},
    units::Position,
};
use weft_durable::Database;
use weft_storage::{CompactionSchedule, FjallStore, Store as _};

use super::{
    opening::open,
    support::{attach, reading},
};

const VALIDATORS: u8 = 4;
const CHECKPOINT_BYTES: usize = 2_810;
/// Commits between snapshots. Checkpoints stay until the second snapshot after them.
const SNAPSHOT_EVERY: u64 = 2_560;
const CERTIFICATE_EVERY: u64 = 160;
/// Keys and values of a transaction beside its body: `b`, `l`, `t`, `s` and `i`.
const LISTED_BYTES: u64 = 41 + 214 + 41 + 41 + 81;

/// A table that the store keeps whole, as it kept checkpoints up to format 10.
const WHOLE: Table = Table::Evidence;

/// Commits and transactions per 100 s, and the content bytes of a transaction.
type Load = (u64, u64, usize);
const IDLE: Load = (100, 0, 0);
const SINGLE: Load = (450, 100, 61);
const BATCHED: Load = (130, 10, 700);

/// A store with the writes of a node.
struct Node {
    store: FjallStore,
    load: Load,
    checkpoints: Table,
    snapshot_every: u64,
    commits: u64,
    /// Bytes of key and value of each live record.
    records: HashMap<(Table, Vec<u8>), u64>,
    transaction_bytes: u64,
    schedule: CompactionSchedule,
    start: Instant,
}

impl Node {
    fn open(dir: &Path, load: Load, checkpoints: Table) -> Self {
        let store = open(dir).unwrap().store;
        let (records, schedule, commits, transaction_bytes) = Default::default();
        let start = Instant::now();
        Self {
            store,
            load,
            checkpoints,
            snapshot_every: SNAPSHOT_EVERY,
            commits,
            records,
            transaction_bytes,
            schedule,
            start,
        }
    }

    /// A store in which memtables, tables and the interval of snapshots are divided by `scale`. A
    /// database keeps the options of its creation.
    fn shrunk(dir: &Path, load: Load, checkpoints: Table, scale: u64) -> Self {
        let tables = Leveled::default().with_table_target_size((16 << 20) / scale);
        let blobs = KvSeparationOptions::default().file_target_size((64 << 20) / scale);
        let options = KeyspaceCreateOptions::default()
            .with_kv_separation(Some(blobs))
            .compaction_strategy(Arc::new(tables.with_l0_threshold(16)))
            .max_memtable_size((23 << 20) / scale);
        fs::write(dir.join("format"), "weft-store 10\n").unwrap();
        let created = Database::open(&dir.join("data"), ("records", options), 1 << 20, 1 << 20);
        created.unwrap().1.remove("no record").unwrap();
        Self { snapshot_every: SNAPSHOT_EVERY / scale, ..Self::open(dir, load, checkpoints) }
    }

    fn commit(&mut self) {
        self.commits += 1;
        let (index, mut batch) = (self.commits, Batch::default());
        let (at, next) = (index.to_be_bytes(), self.store.next_position());
        let mut records = vec![(Table::Commit, at.to_vec(), Some(169))];
        records.extend((0..9).map(|letter| (Table::State, vec![letter], Some(90))));
        let heights = 0..=index.trailing_zeros() as u8;
        records.extend(heights.map(|h| (Table::Mountain, [&[h], &at[..]].concat(), Some(32))));
        if index.is_multiple_of(CERTIFICATE_EVERY) {
            records.push((Table::Certificate, at.to_vec(), Some(7_950)));
        }
        let (table, every) = (self.checkpoints, self.snapshot_every);
        records.extend(checkpoints(index).map(|key| (table, key, Some(CHECKPOINT_BYTES))));
        if index.is_multiple_of(every) {
            let gc_round = |snapshots: u64| index.saturating_sub(snapshots * every + every / 4);
            let pruned = (gc_round(2) + 1..=gc_round(1)).flat_map(checkpoints);
            records.extend(pruned.map(|key| (table, key, None)));
        }
        let (commits, transactions, content_bytes) = self.load;
        let has_transaction = next.0 < index * transactions / commits;
        records.push((Table::Leaves, at.to_vec(), Some(if has_transaction { 67 } else { 2 })));
        if has_transaction {
            let stream = format!("sensor-{}", next.0 % 1_000);
            let sealed = reading(0, next.0 + 1, &stream, vec![7; content_bytes]);
            let tx = attach(sealed, [TxId::ZERO; 2], 0);
            records.push((Table::Ordered, tx.id().as_bytes().to_vec(), Some(13)));
            records.push((Table::Consumed, [&[1; 32][..], &at].concat(), Some(32)));
            self.transaction_bytes += tx.sealed_body().len() as u64 + LISTED_BYTES;
            batch.attached.push(Attached { position: next, first_of_body: true, is_own: true, tx });
        }
        for (table, key, bytes) in records {
            batch.records.set(table, &key, bytes.map(|bytes| vec![at[7]; bytes].into()));
            match bytes {
                Some(bytes) => {
                    self.records.insert((table, key.clone()), (key.len() + bytes) as u64)
                }
                None => self.records.remove(&(table, key)),
            };
        }
        self.store.commit(&batch, false).unwrap();
    }

    fn follow_schedule(&mut self, seconds: u64) {
        let (now, space) = (self.start + Duration::from_secs(seconds), self.store.space().unwrap());
        self.schedule.run(now, &self.store, &space, false).unwrap();
    }

    /// Live bytes: those that stay, and those of checkpoints.
    fn live_bytes(&self) -> [u64; 2] {
        let of = |is_checkpoint| -> u64 {
            let records = self.records.iter();
            let found =
                records.filter(|((table, _), _)| (*table == self.checkpoints) == is_checkpoint);
            found.map(|(_, bytes)| bytes).sum()
        };
        [self.transaction_bytes + of(false), of(true)]
    }

    /// Tables and blob files per live byte. The journals have a fixed limit.
    fn ratio(&self) -> f64 {
        self.store.dead_space().database_bytes as f64 / self.live_bytes().iter().sum::<u64>() as f64
    }
}

fn checkpoints(round: u64) -> impl Iterator<Item = Vec<u8>> {
    (0..VALIDATORS).map(move |author| {
        let slot = [&round.to_be_bytes()[..], &[0, author]].concat();
        [&slot[..], &digest(Domain::Content, &slot)].concat()
    })
}

#[test]
fn one_compaction_frees_all_deleted_checkpoints() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::shrunk(dir.path(), SINGLE, Table::Checkpoint, 256);
    (0..900).for_each(|_| node.commit());
    node.store.compact().unwrap();
    assert!(node.ratio() <= 1.2, "{:.2} bytes per live byte", node.ratio());
    let blobs = fs::read_dir(dir.path().join("data/keyspaces/1/blobs")).unwrap();
    let blob_bytes: u64 = blobs.map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert!(blob_bytes < node.transaction_bytes * 6 / 5, "{blob_bytes} bytes in blob files");
    // The estimate has the deletions only after a flush, which runs in the background. Without a
    // pause, all commits could end before a busy host gives that thread a turn.
    let becomes_due = (0..200).any(|_| {
        node.commit();
        thread::sleep(Duration::from_millis(50));
        let dead = node.store.dead_space();
        dead.dead_bytes > dead.database_bytes / 5
    });
    assert!(becomes_due, "{:?}", node.store.dead_space());
}

#[test]
fn whole_checkpoints_of_an_earlier_format_count_as_dead_until_compactions_free_them() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::shrunk(dir.path(), SINGLE, WHOLE, 256);
    // Flushes in the background lag on a busy host, and would make too few blob files. So each
    // compaction ends a file, and all deletions come last.
    node.snapshot_every = 1_000;
    for _ in 0..30 {
        (0..20).for_each(|_| node.commit());
        node.store.compact().unwrap();
    }
    let mut deletions = Batch::default();
    for key in (1..=580).flat_map(checkpoints) {
        deletions.records.set(WHOLE, &key, None);
        node.records.remove(&(WHOLE, key));
    }
    node.store.commit(&deletions, false).unwrap();
    node.store.compact().unwrap();
    let dead = node.store.dead_space();
    assert!(node.ratio() > 2.0 && dead.dead_bytes > dead.database_bytes / 2, "{dead:?}");
    for _ in 0..16 {
        if node.store.dead_space().dead_bytes > 1_000 {
            node.store.compact().unwrap();
        }
    }
    assert!(node.store.dead_space().dead_bytes <= 1_000);
    // fjall leaves up to three fragmented files, of 256 KiB here.
    let limit = node.live_bytes().iter().sum::<u64>() * 6 / 5 + 3 * (256 << 10);
    let remaining = node.store.dead_space().database_bytes;
    assert!(remaining <= limit && limit < dead.database_bytes, "{remaining}, {limit}, {dead:?}");
    let log = node.store.log(Position::ZERO, 1_000);
    assert_eq!(log.iter().filter_map(|entry| node.store.transaction(&entry.id)).count(), 133);
}

#[test]
fn pruned_bodies_count_as_dead_before_a_merge_meets_them() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), (1, 1, 24_000), Table::Checkpoint);
    (0..50).for_each(|_| node.commit());
    node.store.compact().unwrap();
    let batch = Batch { drop_below: Some(Position(40)), ..Batch::default() };
    node.store.commit(&batch, false).unwrap();
    assert_eq!(node.store.dead_space().dead_bytes / 26_500, 40);
    node.store.compact().unwrap();
    assert!(node.store.dead_space().dead_bytes < 26_500);
}

#[test]
fn the_schedule_compacts_until_few_bytes_are_dead() {
    const MB: u64 = 1_000_000;
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::open(dir.path(), IDLE, WHOLE);
    let (mut removals, stays) = (Batch::default(), Bytes::from(vec![1; 2_000]));
    // Five blob files, each with one value that stays. The next compaction rewrites one.
    for key in 0..5 {
        let mut batch = Batch::default();
        batch.records.set(WHOLE, &[key], Some(vec![key; 17 * MB as usize].into()));
        batch.records.set(Table::Leaves, &[key], Some(stays.clone()));
        node.store.commit(&batch, false).unwrap();
        node.store.compact().unwrap();
        removals.records.set(WHOLE, &[key], None);
    }
    node.store.commit(&removals, false).unwrap();
    node.store.compact().unwrap();
    for (seconds, expected_mb) in [(0, 68), (9, 68), (10, 51), (20, 51), (30, 51)] {
        node.follow_schedule(seconds);
        assert_eq!(node.store.dead_space().database_bytes / MB, expected_mb);
    }
    assert!((0..5).all(|key| node.store.record(Table::Leaves, &[key]) == Some(stays.clone())));
}

/// `benches/README.md` has the command. `SCALE=N` shrinks the store and its writes, and multiplies
/// the results by N. Only real sizes follow the schedule, whose limits do not shrink.
#[test]
#[ignore = "a measurement, which writes 5 GB per day"]
fn measure() {
    let number = |name, default| env::var(name).map_or(default, |text| text.parse().unwrap());
    let (hours, scale): (u64, u64) = (number("HOURS", 24), number("SCALE", 1));
    let load = match env::var("LOAD").as_deref() {
        Ok("idle") => IDLE,
        Ok("single") | Err(_) => SINGLE,
        Ok("batched") => BATCHED,
        Ok(other) => panic!("LOAD={other}; choose idle, single or batched"),
    };
    let table = if env::var_os("WHOLE").is_some() { WHOLE } else { Table::Checkpoint };
    let dir = tempfile::tempdir().unwrap();
    let mut node = match scale {
        1 => Node::open(dir.path(), load, table),
        _ => Node::shrunk(dir.path(), load, table, scale),
    };
    println!("hour  lasting MB  checkpoints MB  database MB  counted as dead MB  per live byte");
    for seconds in (1..=hours * 360).map(|step| step * 10) {
        while node.commits < seconds * load.0 / 100 / scale {
            node.commit();
        }
        if scale == 1 && table != WHOLE {
            node.follow_schedule(seconds);
        }
        if seconds.is_multiple_of(3_600 * hours.div_ceil(30)) {
            let (dead, [lasting, checkpoints]) = (node.store.dead_space(), node.live_bytes());
            let [lasting, checkpoints, database, dead] =
                [lasting, checkpoints, dead.database_bytes, dead.dead_bytes]
                    .map(|bytes| (bytes * scale) as f64 / 1e6);
            let (hour, ratio) = (seconds / 3_600, node.ratio());
            print!("{hour:4} {lasting:11.1} {checkpoints:15.1} {database:12.1}");
            println!(" {dead:19.1} {ratio:14.2}");
        }
    }
}
