//! Queries by time: measures `weft read --at` and `weft export` as whole processes, and checks
//! their results against the timeline of the workload.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tokio::time::sleep;
use weft_api::time_text::{self, TimeZone};
use weft_cli::failure::Failure;

use crate::{
    issuers::{STREAM, Timeline},
    node::Node,
    process::weft,
    stats::{Latencies, hundredths, tenths},
    usage::memory_bytes,
};

/// Number of measured commands, at times that are spread over the whole timeline.
const LOOKUPS: usize = 21;

/// Interval at which the memory of an export is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// Measures `weft read --at` over all issuers, alternating with `weft status` as the reference.
pub(super) fn read_at(node: &Node, timeline: Timeline, readings: usize) -> Result<Value, Failure> {
    let run = |args: &[&str]| {
        let began = Instant::now();
        let ended = command_at(node, args).output().map_err(Failure::failed)?;
        let failed = |_| Failure::failed(String::from_utf8_lossy(&ended.stderr));
        Ok::<(Value, _), Failure>((
            serde_json::from_slice(&ended.stdout).map_err(failed)?,
            began.elapsed(),
        ))
    };
    // Waits until the index is complete.
    run(&["read", STREAM, "--all-issuers"])?;
    let mut lookups = Latencies::default();
    let mut bare = Latencies::default();
    for number in 0..LOOKUPS {
        let expected = timeline.time(readings * number / LOOKUPS).as_millis();
        let at = (expected + 500).to_string();
        let (found, elapsed) = run(&["read", STREAM, "--all-issuers", "--at", &at])?;
        if found.get("time") != Some(&expected.into()) {
            return Err(Failure::failed(format!("wrong reading at the time {at}: {found}")));
        }
        lookups.record(elapsed);
        bare.record(run(&["status"])?.1);
    }
    let ms = |latencies: &Latencies, quantile| tenths(latencies.us(quantile) as f64 / 1e3);
    Ok(json!({
        "readings": readings, "p50_ms": ms(&lookups, 0.5), "max_ms": ms(&lookups, 1.0),
        "bare_p50_ms": ms(&bare, 0.5), "ratio": hundredths(ms(&lookups, 0.5) / ms(&bare, 0.5)),
    }))
}

/// Exports all readings to the temporary `file`.
pub(super) async fn export(
    node: &Node,
    timeline: Timeline,
    readings: usize,
    file: &Path,
) -> Result<Value, Failure> {
    let mut command = command_at(node, &["export", STREAM, "--all-issuers"]);
    command.arg("--out").arg(file).stdout(Stdio::null());
    let began = Instant::now();
    let mut peak = 0;
    let mut child = command.spawn().map_err(Failure::failed)?;
    while child.try_wait().map_err(Failure::failed)?.is_none() {
        peak = peak.max(memory_bytes(child.id()).unwrap_or_default());
        sleep(SAMPLE_INTERVAL).await;
    }
    let seconds = began.elapsed().as_secs_f64();
    let rows = BufReader::new(File::open(file).map_err(Failure::failed)?).lines().skip(1);
    let times = rows.map(|row| Some(row.ok()?.split_once(',')?.0.to_owned()));
    let expected = |number| Some(time_text::format(timeline.time(number), &TimeZone::UTC));
    if !times.eq((0..readings).map(expected)) {
        let file = file.display();
        return Err(Failure::failed(format!("{file} does not have {readings} rows in order")));
    }
    fs::remove_file(file).map_err(Failure::failed)?;
    let mib = tenths(peak as f64 / super::report::MIB);
    Ok(json!({ "rows": readings, "seconds": tenths(seconds), "peak_mib": mib }))
}

fn command_at(node: &Node, args: &[&str]) -> Command {
    let mut command = weft();
    command.args(args).args(["--json", "--node", node.client().url()]);
    command
}
