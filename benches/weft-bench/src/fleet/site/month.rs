//! `weft bench fleet --site --month`: the CPU time of a site for the mean per hour of a month, over
//! a private and a public stream with the same readings.
//!
//! The public readings go through the gateway as one backlog. The private chunks are written into
//! the store of the stopped site, because a site would seal a backlog into few large chunks.
//!
//! Invariant: each measured answer has all readings of the month.

use std::{
    collections::HashMap,
    fs,
    path::Path,
    sync::{Arc, LazyLock},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::time::sleep;
use weft_api::{NameScope, SeriesParams, SeriesRequest};
use weft_cli::{failure::Failure, output::Output, time::now_ms};
use weft_core::{digest::BodyId, market::batch::Reading, time::Time, tx::ContentType};
use weft_market::store::{MarketStore, MemoryStore, Store, StoreError, Table, WriteBatch};
use weft_sealed::access::PrivateStore;
use weft_testing::Wait;

use super::process::{POLL_INTERVAL, SiteProcess};
use crate::{
    fleet::{Args, PERIOD_SECONDS, sensor},
    gateway::{Load, Protocol, name, stream},
    stats::{hundredths, median},
};

const PUBLIC: u32 = 0;
const PRIVATE: u32 = 1;

/// Readings of 30 days.
const READINGS: u32 = 30 * 86_400 / PERIOD_SECONDS;

/// Readings of a sensor in the default proof interval of a site.
const CHUNK_READINGS: usize = 2;

/// Starts of the site for each stream. The report has their median.
const STARTS: usize = 3;

/// Queries after the first one of a start.
const REPEATS: u32 = 10;

/// Pause in which a started site ends the work of its start.
const SETTLING_TIME: Duration = Duration::from_secs(3);

/// Records per write of a copy.
const PAGE: usize = 4_096;

/// Time of the first reading, in ms.
static START: LazyLock<u64> = LazyLock::new(|| now_ms() - offset_ms(READINGS));

const SIMULATED: &str = "the public readings arrived as one backlog; the private ones were written \
                         into the store in chunks of 2, and their batches are not on the ledger";

/// CPU time of the site for one query, in ms.
struct QueryCost {
    first: f64,
    repeat: f64,
}

/// CPU time of each thread of a process, in ns. The sum that the system keeps has steps of 10 ms.
struct ThreadTimes(HashMap<String, u64>);

pub(in crate::fleet) async fn measure(
    args: &Args,
    dir: &Path,
    output: Output,
) -> Result<Value, Failure> {
    if !cfg!(target_os = "linux") {
        return Err(Failure::usage("--month reads the CPU time of threads").next("run it on Linux"));
    }
    output.note(&format!("filling two streams with {READINGS} readings in {}", dir.display()));
    let mut site = SiteProcess::create(dir, &args.set).await?;
    let patience = Duration::from_secs(args.patience.into());
    publish(args, &site).await?;
    await_month(&site, PUBLIC, patience).await?;
    site.stop().await?;
    let filled = fill_private(&site.private_store()).await;
    filled.map_err(|error| site.failure(&format!("cannot fill the private store: {error}")))?;

    output.note("querying both streams");
    // A site that has run for a month has built the index in the background.
    start(&mut site).await?;
    let before = ThreadTimes::of(site.id())?;
    await_month(&site, PRIVATE, patience).await?;
    let indexing = ThreadTimes::of(site.id())?.ms_since(&before);
    let private = query_cost(&mut site, PRIVATE).await?;
    let public = query_cost(&mut site, PUBLIC).await?;
    let compared = |private: f64, public: f64| {
        json!({
            "private_cpu_ms": hundredths(private), "public_cpu_ms": hundredths(public),
            "ratio": hundredths(private / public),
        })
    };
    Ok(json!({
        "event": "month", "readings": READINGS, "simulated": SIMULATED,
        "first": compared(private.first, public.first),
        "repeat": compared(private.repeat, public.repeat),
        "private_indexing_cpu_ms": hundredths(indexing),
    }))
}

/// Sends the first reading of the private sensor, and all readings of the public one.
async fn publish(args: &Args, site: &SiteProcess) -> Result<(), Failure> {
    let mut tokens = Vec::new();
    for sensor in [PUBLIC, PRIVATE] {
        let input = json!({ "time_field": "time" });
        let device = json!({ "name": name(sensor), "public": sensor == PUBLIC, "input": input });
        tokens.push(site.add_device(&device).await?);
    }
    let first = Load { devices: 2, sensor: Some(reading), ..args.load(2, 1) };
    let token = |sensor: u32| tokens.get(sensor as usize).map(String::as_str);
    let mut connections = first.connect_all(site.mqtt, Protocol::Mqtt, token).await?;
    first.publish_all(&mut connections).await?;
    connections.truncate(1);
    let rest = Load { devices: 1, rate: Some(READINGS - 1), ..first };
    rest.publish_all(&mut connections).await?;
    site.prove_all(rest.patience).await
}

/// Appends the rest of the month to the private sensor of a stopped site.
async fn fill_private(dir: &Path) -> Result<(), StoreError> {
    let disk = MarketStore::open(dir)?;
    // On the disk, each chunk would take two syncs.
    let memory = Arc::new(MemoryStore::default());
    copy(&disk, &*memory)?;
    let store = PrivateStore::open(memory.clone());
    // The store also has the streams of the site's journal.
    let name = stream(PRIVATE);
    let stream = store.streams().await?.into_iter().find(|it| it.name.as_str() == name);
    let stream = stream.ok_or(StoreError::Damaged { what: "the list of streams" })?;
    for numbers in Vec::from_iter(1..READINGS).chunks(CHUNK_READINGS) {
        let readings = numbers.iter().map(|number| {
            let time = Time::from_millis(*START + offset_ms(*number));
            let bytes = reading(PRIVATE, *number).into_bytes();
            // The first reading is message 0 or 1 of the queue.
            (u64::from(*number) + 1, Reading { time, content_type: ContentType::JSON, bytes })
        });
        let chunk = store.seal(&stream, readings.collect()).await?;
        let message = chunk.messages.first().copied().unwrap_or_default();
        store.finish(&stream, message, BodyId(chunk.batch.plain_root)).await?;
    }
    copy(&*memory, &disk)
}

fn copy(from: &dyn Store, to: &dyn Store) -> Result<(), StoreError> {
    for table in [Table::Single, Table::Chunk, Table::Ciphertext] {
        let mut page = from.list(table, &[], PAGE)?;
        while let Some((last, _)) = page.last() {
            let next = [last.as_slice(), &[0]].concat();
            let mut writes = WriteBatch::default();
            page.into_iter().for_each(|(key, value)| writes.put(table, &key, value));
            to.write(&writes)?;
            page = from.list(table, &next, PAGE)?;
        }
    }
    Ok(())
}

/// The reading of a room sensor, with its time. Both sensors have the same values.
fn reading(_sensor: u32, number: u32) -> String {
    let time = *START + offset_ms(number);
    sensor::json(0, number).replacen('{', &format!("{{\"time\":{time},"), 1)
}

fn offset_ms(number: u32) -> u64 {
    u64::from(number) * u64::from(PERIOD_SECONDS) * 1_000
}

async fn start(site: &mut SiteProcess) -> Result<(), Failure> {
    site.start().await?;
    sleep(SETTLING_TIME).await;
    Ok(())
}

async fn query_cost(site: &mut SiteProcess, sensor: u32) -> Result<QueryCost, Failure> {
    let mut firsts = Vec::new();
    let mut repeats = Vec::new();
    for _ in 0..STARTS {
        site.stop().await?;
        start(site).await?;
        firsts.push(cpu_ms(site, sensor).await?);
        for _ in 0..REPEATS {
            repeats.push(cpu_ms(site, sensor).await?);
        }
    }
    Ok(QueryCost { first: median(firsts), repeat: median(repeats) })
}

async fn cpu_ms(site: &SiteProcess, sensor: u32) -> Result<f64, Failure> {
    let before = ThreadTimes::of(site.id())?;
    query(site, sensor).await?;
    Ok(ThreadTimes::of(site.id())?.ms_since(&before))
}

/// Repeats the query until the index has the whole month.
async fn await_month(site: &SiteProcess, sensor: u32, patience: Duration) -> Result<(), Failure> {
    Wait::new(patience, POLL_INTERVAL).retry_async(async || query(site, sensor).await).await
}

/// Gets the temperature per hour.
async fn query(site: &SiteProcess, sensor: u32) -> Result<(), Failure> {
    let stream = stream(sensor);
    let mut request = SeriesRequest::default();
    request.every = Some("1h".to_owned());
    request.selector =
        SeriesParams::selector(None, Some("temperature")).map_err(Failure::failed)?;
    let page = site.node.series(&NameScope::default(), &stream, &request).await?;
    let intervals = page.series.iter().flat_map(|series| &series.intervals);
    let found: u64 = intervals.map(|interval| interval.count).sum();
    if found != u64::from(READINGS) {
        return Err(site.failure(&format!("{stream} has {found} of {READINGS} readings")));
    }
    Ok(())
}

impl ThreadTimes {
    fn of(process: u32) -> Result<Self, Failure> {
        let threads = fs::read_dir(format!("/proc/{process}/task")).map_err(Failure::failed)?;
        let times = threads.flatten().filter_map(|thread| {
            let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name().into_string().ok()?, text.split(' ').next()?.parse().ok()?))
        });
        Ok(Self(times.collect()))
    }

    /// Omits threads that have ended. The site keeps an idle thread for 100 ms.
    fn ms_since(&self, before: &Self) -> f64 {
        let earlier = |thread| before.0.get(thread).copied().unwrap_or_default();
        let grown = self.0.iter().map(|(thread, time)| time.saturating_sub(earlier(thread)));
        grown.sum::<u64>() as f64 / 1e6
    }
}

pub(in crate::fleet) fn text(value: &Value) -> String {
    let mut text = format!("CPU ms for the mean per hour of {} readings\n", value["readings"]);
    for (title, field) in [("first after a start", "first"), ("repeated", "repeat")] {
        let of = &value[field];
        text.push_str(&format!(
            "{title:<22}private {}, public {}, ratio {}\n",
            of["private_cpu_ms"], of["public_cpu_ms"], of["ratio"],
        ));
    }
    let indexing = &value["private_indexing_cpu_ms"];
    format!("{text}{:<22}private {indexing}\nsimulated: {SIMULATED}", "index, once")
}
