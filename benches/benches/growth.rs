//! Question: does a transaction cost the same with a million stored transactions as with ten
//! thousand?
//!
//! A single validator orders, executes and records all transactions. The time of the state machine
//! is its total time without reads. The time of the store consists of reads and commits; the
//! reference for commits are the same records in a plain fjall database of the same size.
//! Signatures are simulated, because verifying them costs the same at any size. All results are CPU
//! time of this thread, because both databases compact in background threads.
//!
//! A second, small machine runs alternately with the large one, group by group, so caches and clock
//! speed affect both. It also grows alternately: otherwise the machine that grew first took up to a
//! fifth longer, because of its memory pages.
//!
//! Estimate: trees of live transactions do not grow, trees on disk grow by a level or two.
//! Expected: at most 15 % more time than the small machine, and than the plain database.

#![expect(clippy::disallowed_methods, reason = "bare fjall is the bound of the comparison")]

use std::{cell::Cell, sync::Arc, time::Duration};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use tempfile::TempDir;
use weft_benches::cpu::ThreadTime;
use weft_core::{
    admit::{Rules, Verified, admit},
    codec::Encode as _,
    committee::Committee,
    digest::{KeyId, NodeId},
    genesis::Genesis,
    keys::{Scheme, Sign as _},
    machine::{Batch, Input, Limits, Machine, Outbox, Reads, Setup, Source},
    params::Params,
    time::{Span, Time},
    units::Position,
};
use weft_sim_kernel::random::{Dice, Seed};
use weft_sim_network::world::{
    device::{self, Device},
    reading::{Answer, Through},
    toy::{ToyKey, ToyVerifier},
};
use weft_storage::{Config, FjallStore, Store as _};

/// Inputs per batch, as in a node under load.
const GROUP: usize = 256;

/// Readings per measurement.
const SAMPLE_READINGS: usize = 10_000;

/// Numbers of stored transactions at which to measure.
const SIZES: [usize; 3] = [10_000, 100_000, 1_000_000];

const DEVICES: u8 = 64;

fn main() {
    // `cargo test --benches` runs this program too, with a small load.
    let is_bench = std::env::args().any(|arg| arg == "--bench");
    let sizes: &[usize] = if is_bench { &SIZES } else { &[500, 1_000] };
    let sample = if is_bench { SAMPLE_READINGS } else { 500 };
    let smallest = sizes.first().copied().unwrap_or_default();
    let mut world = World::new();
    println!("growth: CPU time per transaction in us, over {sample} readings at each size");
    for size in sizes {
        world.grow(size - smallest);
        let mut small = World::new();
        run_alternately(&mut world, &mut small, smallest);
        let start = world.count;
        let [cost, of_small] = run_alternately(&mut world, &mut small, sample);
        let per = |time: Duration| time.as_secs_f64() * 1e6 / (world.count - start) as f64;
        println!(
            "  at {start}: machine {:.1} ({:.2} of the small machine), reads {:.1}, commits {:.1} \
             ({:.2} of plain fjall)",
            per(cost.machine),
            over(cost.machine, of_small.machine),
            per(cost.reads),
            per(cost.commits),
            over(cost.commits, cost.bare),
        );
    }
}

/// Adds `count` readings to both machines alternately.
fn run_alternately(world: &mut World, small: &mut World, count: usize) -> [Cost; 2] {
    let mut costs = [Cost::default(), Cost::default()];
    let [old, new] = &mut costs;
    let end = small.count + count;
    while small.count < end {
        world.group(old);
        small.group(new);
    }
    costs
}

fn over(time: Duration, bound: Duration) -> f64 {
    time.as_secs_f64() / bound.as_secs_f64()
}

/// CPU time by component.
#[derive(Default)]
struct Cost {
    machine: Duration,
    reads: Duration,
    commits: Duration,
    bare: Duration,
}

/// A node with its devices, its store, and the plain database.
struct World {
    machine: Machine,
    store: Through<Timed>,
    bare: Keyspace,
    database: Database,
    rules: Rules,
    devices: Vec<Device>,
    dice: Dice,
    now: Time,
    count: usize,
    _dirs: [TempDir; 2],
}

impl World {
    fn new() -> Self {
        let key = ToyKey::from_seed(&[9; 32]);
        let params = Params { work_bits: 0, schemes: vec![Scheme::MlDsa44], ..Params::dev() };
        let without = Genesis::without_finality("growth", params);
        let committee = Committee::of([key.public_key().clone()]).expect("one is a committee");
        let genesis = Genesis { committee, created: Time::from_millis(1), ..without };
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        let [own, other] = &dirs;
        let opened = FjallStore::open(own.path(), Config::default()).expect("a fresh store");
        let store = Through(Timed { store: opened.store, spent: Cell::default() });
        let database = Database::builder(other.path()).open().expect("a fresh database");
        let separated = KvSeparationOptions::default();
        let options = || KeyspaceCreateOptions::default().with_kv_separation(Some(separated));
        let bare = database.keyspace("bare", options).expect("a fresh keyspace");
        let now = Time::from_millis(1_000_000);
        let setup = Setup {
            genesis: &genesis,
            limits: Limits::default(),
            own: NodeId::from(key.public_key().id()),
            key: Some(Arc::new(key)),
            verify: Arc::new(ToyVerifier),
            seed: [0; 32],
        };
        let machine = Machine::restore(setup, now, &store);
        let devices = (0..DEVICES).map(|n| Device::new(&[n; 32], genesis.network())).collect();
        let rules = Rules::new(&genesis);
        let dice = Seed::new(1).dice("growth", 0);
        Self { machine, store, bare, database, rules, devices, dice, now, count: 0, _dirs: dirs }
    }

    /// Continues until `count` readings are stored.
    fn grow(&mut self, count: usize) {
        while self.count < count {
            self.group(&mut Cost::default());
        }
    }

    /// Processes a group of readings in one batch, as a node does.
    fn group(&mut self, cost: &mut Cost) {
        let status = self.machine.status();
        // The first reading of each device contains its key.
        let size = if self.count == 0 { usize::from(DEVICES) } else { GROUP };
        let txs: Vec<Arc<Verified>> = (0..size)
            .map(|at| {
                let which = at % self.devices.len();
                let device = self.devices.get_mut(which).expect("a place among them");
                let sealed = device.body(vec![7; 64], self.now);
                let tips = &status.tips;
                let anchor = status.anchor;
                let tx = device::attach(&sealed, tips, anchor, &self.rules, &mut self.dice);
                let known = |id: KeyId| self.store.0.store.key(&id);
                let admitted = admit(device::bytes_of(&tx), &self.rules, known, &ToyVerifier);
                Arc::new(admitted.expect("valid").expect("the first body of each brings its key"))
            })
            .collect();
        self.now = self.now + Span::from_millis(25);
        let inputs = txs.into_iter().map(|tx| Input::Admitted {
            source: Source::Local,
            tx,
            absent_below: Position::ZERO,
        });
        self.step(inputs.chain([Input::Tick]).collect(), cost);
        while self.machine.deadline().is_some_and(|at| at <= self.now) {
            self.step(vec![Input::Tick], cost);
        }
        self.count += size;
    }

    fn step(&mut self, inputs: Vec<Input>, cost: &mut Cost) {
        let mut out = Outbox::default();
        self.store.0.spent.set(Duration::ZERO);
        let began = ThreadTime::now();
        for input in inputs {
            self.machine.handle(self.now, input, &self.store, &mut out);
        }
        let all = began.elapsed();
        let reads = self.store.0.spent.get();
        cost.machine += all.saturating_sub(reads);
        cost.reads += reads;
        let began = ThreadTime::now();
        self.store.0.store.commit(&out.writes, out.durable).expect("the disk takes it");
        cost.commits += began.elapsed();
        let began = ThreadTime::now();
        self.write_bare(&out.writes, out.durable).expect("the disk takes it");
        cost.bare += began.elapsed();
    }

    /// Writes the same records to the plain database.
    fn write_bare(&self, batch: &Batch, durable: bool) -> fjall::Result<()> {
        let mut records = self.database.batch();
        for attached in &batch.attached {
            let position = attached.position.0.to_be_bytes();
            let id = attached.tx.id();
            let body = attached.tx.body_id();
            let key = |tag: u8, parts: &[&[u8]]| [&[tag], parts.concat().as_slice()].concat();
            records.insert(
                &self.bare,
                key(b'b', &[body.as_bytes()]),
                &attached.tx.sealed_body()[..],
            );
            records.insert(&self.bare, key(b'l', &[&position]), [0; 213]);
            records.insert(&self.bare, key(b't', &[id.as_bytes()]), position);
            let issuer = attached.tx.transaction().body.issuer.to_bytes();
            records.insert(&self.bare, key(b's', &[&issuer, &position]), []);
            records.insert(&self.bare, key(b'i', &[&issuer, &position]), body.as_bytes());
        }
        for (table, key, value) in batch.records.iter() {
            let key = [&[b'r', table as u8], key].concat();
            match value {
                Some(value) => records.insert(&self.bare, key, &value[..]),
                None => records.remove(&self.bare, key),
            }
        }
        records.commit()?;
        if durable { self.database.persist(PersistMode::SyncAll) } else { Ok(()) }
    }
}

/// A store that measures the time of its reads.
struct Timed {
    store: FjallStore,
    spent: Cell<Duration>,
}

impl Answer for Timed {
    fn answer<T: Default>(&self, read: impl FnOnce(&dyn Reads) -> T) -> T {
        let began = ThreadTime::now();
        let found = read(&self.store);
        self.spent.set(self.spent.get() + began.elapsed());
        found
    }
}
