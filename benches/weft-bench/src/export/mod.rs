//! `weft bench export`: measures `weft export --to`, and checks that each reading is one row.
//!
//! Without `--kill-every`, one exporter runs after the load. With the flag, two exporters write the
//! same tables during the load, and each gets SIGKILL at that interval.
//!
//! Invariant: a missing, repeated or altered row makes the command fail.

mod load;

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use clap::value_parser;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};
use weft_cli::{failure::Failure, output::Output, program};
use weft_client::host::time_text::{self, TimeZone};

use self::load::{STREAMS, Sender, Sensors};
use crate::{
    node::{self, Node},
    process::{FolderArgs, start_weft},
    stats::{hundredths, tenths},
    usage::Usage,
};

/// Transactions that are created and sent at once.
const PORTION: usize = 2_000;

/// Interval at which the usage of an exporter is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Number of kills of each exporter. The load lasts as long.
const KILLS: u32 = 6;

/// Number of files into which killed exporters divide the readings.
const FILES: usize = 250;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of readings, rounded up to whole batches of 64 streams
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=1_000_000_000))]
    readings: u32,
    /// Readings per transaction
    #[arg(long, value_name = "N", default_value_t = 256)]
    #[arg(value_parser = value_parser!(u16).range(1..=256))]
    batch: u16,
    /// Run two exporters during the load, and kill each one six times at this interval, in seconds
    #[arg(long, value_name = "S", value_parser = value_parser!(u32).range(1..=600))]
    kill_every: Option<u32>,
    /// Empty location for the tables, such as s3://BUCKET/PREFIX [default: a folder]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    #[command(flatten)]
    folder: FolderArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let folder = args.folder.create("export")?;
    let dir = folder.path();
    let sensors = Sensors::new(args.readings as usize, args.batch.into());
    let network = node::network(&dir.join("net"), 0)?;
    let node = Node::start(&network, 0, &dir.join("node"), &[]).await?;
    let history = args.to.clone().unwrap_or_else(|| dir.join("history").display().to_string());
    let rows = sensors.per_stream() * STREAMS;
    let log = dir.join("export.log");
    let export = ["export", "--to", &history, "--node", node.client().url()].map(str::to_owned);
    let mut sender = Sender::open(&node, &network).await?;
    output.note(&format!("sending {rows} readings; files in {}", dir.display()));
    let empty = node.usage()?;
    let kills = match args.kill_every {
        Some(seconds) => {
            let command =
                [&export[..], &[format!("--file-rows={}", rows.div_ceil(FILES))]].concat();
            let every = Duration::from_secs(seconds.into());
            let load = send_all(&mut sender, &sensors, every * KILLS);
            tokio::try_join!(load, kill_exporters(&command, &log, every)).map(|_| 2 * KILLS)?
        }
        None => send_all(&mut sender, &sensors, Duration::ZERO).await.map(|()| 0)?,
    };
    let loaded = node.wait_until_idle().await?;
    let (cpu, peak) = export_once(&[&export[..], &["--once".to_owned()]].concat(), &log).await?;
    let serving = node.usage()?.cpu.saturating_sub(loaded.cpu);
    output.note("comparing the tables with the readings");
    (0..STREAMS).try_for_each(|sensor| check_stream(&history, &sensors, sensor))?;
    let mut value =
        json!({ "bench": "export", "rows": rows, "kills": kills, "exactly_once": true });
    if let (0, Some(fields)) = (kills, value.as_object_mut()) {
        let bytes = args.to.is_none().then(|| folder_bytes(&dir.join("history/readings")));
        let ingest = loaded.cpu.saturating_sub(empty.cpu);
        fields.extend([
            ("rows_per_cpu_second".into(), json!(rows as u128 * 1_000 / cpu.as_millis())),
            ("peak_mib".into(), json!(tenths(peak as f64 / f64::from(1 << 20)))),
            ("bytes_per_row".into(), json!(bytes.map(|it| hundredths(it as f64 / rows as f64)))),
            ("node_cpu_percent".into(), json!(tenths(100.0 * serving.div_duration_f64(ingest)))),
        ]);
    }
    output.show(&value, || text(&value))?;
    drop(sender);
    node.stop().await?;
    folder.remove_if_temporary();
    Ok(())
}

/// Sends all transactions, evenly over `duration`.
async fn send_all(
    sender: &mut Sender<'_>,
    sensors: &Sensors,
    duration: Duration,
) -> Result<(), Failure> {
    let start = Instant::now();
    let total = sensors.transactions;
    let portion = if duration.is_zero() { PORTION } else { total.div_ceil(FILES).min(PORTION) };
    for sent in (0..total).step_by(portion) {
        sleep_until(start + duration.mul_f64(sent as f64 / total as f64)).await;
        sender.send(sensors, portion.min(total - sent)).await?;
    }
    Ok(())
}

/// Runs two exporters, and kills them in turn.
async fn kill_exporters(command: &[String], log: &Path, every: Duration) -> Result<(), Failure> {
    let mut exporters = [start_weft(command, log)?, start_weft(command, log)?];
    for _ in 0..KILLS {
        for exporter in &mut exporters {
            sleep(every / 2).await;
            if exporter.ended().map_err(Failure::failed)?.is_some() {
                return Err(export_failure(log));
            }
            exporter.end();
            *exporter = start_weft(command, log)?;
        }
    }
    Ok(())
}

/// Runs an exporter to its end. Returns its CPU time and the peak of its memory in bytes.
async fn export_once(command: &[String], log: &Path) -> Result<(Duration, u64), Failure> {
    let mut exporter = start_weft(command, log)?;
    let mut cpu = SAMPLE_INTERVAL;
    let mut peak = 0;
    loop {
        if let Ok(usage) = Usage::of(exporter.id()) {
            cpu = cpu.max(usage.cpu);
            peak = peak.max(usage.memory_bytes);
        }
        match exporter.ended().map_err(Failure::failed)? {
            Some(status) if status.success() => return Ok((cpu, peak)),
            Some(_) => return Err(export_failure(log)),
            None => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

fn export_failure(log: &Path) -> Failure {
    let text = fs::read_to_string(log).unwrap_or_default();
    let error = text.lines().rfind(|line| line.starts_with("error")).unwrap_or("no message");
    Failure::failed(format!("an exporter stopped: {error}"))
        .next(format!("check {}", log.display()))
}

/// Compares times and values of a stream in the tables with those of its sensor.
fn check_stream(history: &str, sensors: &Sensors, sensor: usize) -> Result<(), Failure> {
    let stream = Sensors::stream(sensor);
    let mut command = Command::new(program::find("weft"));
    command.args(["export", &stream, "--history", history, "--all-issuers", "--columns=time,temp"]);
    let mut child = command.stdout(Stdio::piped()).spawn().map_err(Failure::failed)?;
    let lines = child.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
    let expected = (0..sensors.per_stream()).map(|number| {
        let (time, value) = sensors.reading(sensor, number);
        format!("{},{value}", time_text::format(time, &TimeZone::UTC))
    });
    let is_equal = lines.skip(1).map_while(Result::ok).eq(expected);
    if child.wait().map_err(Failure::failed)?.success() && is_equal {
        return Ok(());
    }
    Err(Failure::failed(format!("the rows of {stream} in {history} differ from the readings")))
}

fn folder_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| folder_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

pub(crate) fn text(value: &Value) -> String {
    let field = |name| value.get(name).unwrap_or(&Value::Null);
    let checked = format!("{} rows, each exactly once, {} kills", field("rows"), field("kills"));
    if value.get("peak_mib").is_none() {
        return checked;
    }
    format!(
        "{checked}\n{} rows/s per core, peak {} MiB, {} bytes per row\n\
         the export took the node {} % of its CPU time for these transactions",
        field("rows_per_cpu_second"),
        field("peak_mib"),
        field("bytes_per_row"),
        field("node_cpu_percent"),
    )
}
