//! Comparison with InfluxDB 1: one server gets the readings of a fleet, at the same times.
//!
//! Each reading is one request on one connection, which the server answers after its sync.

use std::{
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{sleep, sleep_until, timeout},
};
use weft_cli::{failure::Failure, output::Output};
use weft_testing::ChildProcess;

use super::{Args, report::mib, sensor};
use crate::{
    gateway::{DeviceLog, Load},
    process::reserve_ports,
    stats::{Latencies, tenths},
    usage::Usage,
};

/// Longest wait for the start of the server, and for an answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// Interval between two tries to reach the starting server.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A connection for writes.
struct Writer {
    socket: TcpStream,
    /// Bytes of all requests and answers.
    bytes: usize,
}

/// A running server that has the first readings of each sensor. Killed when dropped.
pub(super) struct InfluxServer {
    process: ChildProcess,
    dir: PathBuf,
    api: SocketAddr,
    writer: Writer,
    /// Number of the first readings, by sensor.
    earlier: Vec<u32>,
}

impl InfluxServer {
    /// Starts a server, and writes the readings of `warmup` at once. `None` if the user wants no
    /// comparison, or has no server.
    pub(super) async fn start(
        args: &Args,
        dir: &Path,
        warmup: &[DeviceLog],
        output: Output,
    ) -> Result<Option<Self>, Failure> {
        if args.no_influxdb {
            return Ok(None);
        }
        if !is_installed() {
            output.note("no comparison with InfluxDB: influxd of version 1 is not in PATH");
            return Ok(None);
        }
        output.note("InfluxDB gets the same readings");
        let dir = dir.join("influxdb");
        let failed = |error| failure(&dir, &error);
        let api = reserve_ports()?.api_address();
        let rpc = reserve_ports()?.api_address();
        let (process, mut writer) = launch(&dir, api, rpc).await.map_err(failed)?;
        let earlier = Vec::from_iter(warmup.iter().map(|log| log.published.count()));
        for (sensor, count) in (0..).zip(&earlier) {
            for number in 0..*count {
                writer.write(&sensor::line(sensor, number)).await.map_err(failed)?;
            }
        }
        Ok(Some(Self { process, dir, api, writer, earlier }))
    }

    pub(super) fn usage(&self) -> Result<Usage, Failure> {
        Usage::of(self.process.id())
    }

    /// Writes each reading of `load` at its time, and returns the figures per reading.
    pub(super) async fn measure(mut self, load: Load) -> Result<Value, Failure> {
        let failed = |error| failure(&self.dir, &error);
        self.writer.bytes = 0;
        let before = self.usage()?;
        let start = Instant::now();
        let schedule = load.schedule(start);
        let mut latencies = Latencies::default();
        for &(due, sensor, number) in &schedule {
            let earlier = self.earlier.get(sensor as usize).copied().unwrap_or_default();
            sleep_until(due.into()).await;
            self.writer.write(&sensor::line(sensor, earlier + number)).await.map_err(failed)?;
            latencies.record(due.elapsed());
        }
        sleep_until((start + Duration::from_secs(load.seconds.into())).into()).await;
        let after = self.usage()?;

        let stored = query(self.api, "select+count(rssi)+from+env").await.map_err(failed)?;
        let stored = stored.pointer("/results/0/series/0/values/0/1").and_then(Value::as_u64);
        let expected = u64::from(self.earlier.iter().sum::<u32>()) + schedule.len() as u64;
        if stored != Some(expected) {
            let stored = stored.unwrap_or_default();
            let cause = format!("it has {stored} of {expected} readings");
            return Err(failed(io::Error::other(cause)));
        }
        let each = |sum: u64| tenths(sum as f64 / schedule.len().max(1) as f64);
        Ok(json!({
            "cpu_us": tenths(after.cpu_us(&before, schedule.len())),
            "wire_bytes": each(self.writer.bytes as u64),
            "written_bytes": each(after.written_bytes.saturating_sub(before.written_bytes)),
            "memory_mib": tenths(mib(&after)), "publish_to_ack": latencies.value(),
        }))
    }
}

/// Whether `influxd` of version 1 is in `PATH`. Later versions have other settings.
fn is_installed() -> bool {
    let version = Command::new("influxd").arg("version").stdin(Stdio::null()).output();
    version.is_ok_and(|version| version.stdout.starts_with(b"InfluxDB v1."))
}

fn failure(dir: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("the comparison with InfluxDB failed: {error}"))
        .next(format!("check {}, or pass --no-influxdb", dir.join("influxd.log").display()))
}

/// Starts a server with the database `fleet`, without usage reports and without self-monitoring.
async fn launch(
    dir: &Path,
    api: SocketAddr,
    rpc: SocketAddr,
) -> io::Result<(ChildProcess, Writer)> {
    fs::create_dir_all(dir)?;
    // The build of Debian names the first setting differently.
    let config = format!(
        "reporting-disabled = true\nreporting-enabled = false\nbind-address = \"{rpc}\"\n\
         [meta]\ndir = \"meta\"\n[data]\ndir = \"data\"\nwal-dir = \"wal\"\n\
         [ifql]\nenabled = false\n[monitor]\nstore-enabled = false\n\
         [http]\nbind-address = \"{api}\"\n"
    );
    fs::write(dir.join("influxd.toml"), config)?;
    let mut command = Command::new("influxd");
    command.args(["-config", "influxd.toml"]).current_dir(dir);
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let mut server = ChildProcess::spawn(&mut command, &dir.join("influxd.log"))?;
    let until = Instant::now() + PATIENCE;
    while let Err(error) = query(api, "create+database+fleet").await {
        if server.ended()?.is_some() || Instant::now() > until {
            return Err(error);
        }
        sleep(POLL_INTERVAL).await;
    }
    let socket = TcpStream::connect(api).await?;
    socket.set_nodelay(true)?;
    Ok((server, Writer { socket, bytes: 0 }))
}

/// Runs a statement, which is encoded for a URL.
async fn query(api: SocketAddr, statement: &str) -> io::Result<Value> {
    let mut socket = TcpStream::connect(api).await?;
    let request =
        format!("POST /query?db=fleet&q={statement} HTTP/1.0\r\nContent-Length: 0\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    timeout(PATIENCE, socket.read_to_string(&mut answer)).await??;
    Ok(serde_json::from_str(answer.split_once("\r\n\r\n").unwrap_or_default().1)?)
}

impl Writer {
    async fn write(&mut self, line: &str) -> io::Result<()> {
        let length = line.len();
        let request = format!(
            "POST /write?db=fleet HTTP/1.1\r\nHost: bench\r\nContent-Length: {length}\r\n\r\n{line}"
        );
        self.socket.write_all(request.as_bytes()).await?;
        let mut answer = Vec::with_capacity(1_024);
        while !answer.windows(4).any(|end| end == b"\r\n\r\n") {
            if timeout(PATIENCE, self.socket.read_buf(&mut answer)).await?? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        self.bytes += request.len() + answer.len();
        if answer.starts_with(b"HTTP/1.1 204 ") {
            return Ok(());
        }
        Err(io::Error::other(format!("unexpected answer {:?}", String::from_utf8_lossy(&answer))))
    }
}
