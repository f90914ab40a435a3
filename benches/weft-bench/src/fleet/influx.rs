//! Comparison with InfluxDB 1: one server gets the readings of a fleet, at the same times.
//!
//! Each reading is one request on one connection, which the server answers after its sync.

use std::{
    fs, io,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{sleep, sleep_until, timeout},
};
use weft_cli::failure::Failure;
use weft_testing::ChildProcess;

use super::{report::mib, sensor};
use crate::{
    gateway::DeviceLog,
    process::free_ports,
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

/// Whether `influxd` of version 1 is in `PATH`. Later versions have other settings.
pub(super) fn is_installed() -> bool {
    let version = Command::new("influxd").arg("version").stdin(Stdio::null()).output();
    version.is_ok_and(|version| version.stdout.starts_with(b"InfluxDB v1."))
}

/// Writes the readings of `warmup` at once, and then measures those of `logs`.
pub(super) async fn measure(
    dir: &Path,
    warmup: &[DeviceLog],
    logs: &[DeviceLog],
) -> Result<Value, Failure> {
    let failed = |error: io::Error| {
        Failure::failed(format!("the comparison with InfluxDB failed: {error}"))
            .next(format!("check {}, or pass --no-influxdb", dir.join("influxd.log").display()))
    };
    let ports = free_ports(2)?;
    let [api, rpc] = ports.as_slice() else { return Err(Failure::failed("no free ports")) };
    let (server, mut writer) =
        start(dir, api.api_address(), rpc.api_address()).await.map_err(failed)?;
    let mut schedule = Vec::new();
    let mut written = 0;
    for (sensor, (first, log)) in (0..).zip(warmup.iter().zip(logs)) {
        let earlier = first.published.count();
        for number in 0..earlier {
            writer.write(&sensor::line(sensor, number)).await.map_err(failed)?;
            written += 1;
        }
        let times = (0..).map_while(|number| log.published.time(number));
        schedule.extend(times.zip(earlier..).map(|(time, number)| (time, sensor, number)));
    }
    schedule.sort_unstable();

    writer.bytes = 0;
    let before = Usage::of(server.id())?;
    let latencies = writer.replay(&schedule).await.map_err(failed)?;
    let after = Usage::of(server.id())?;
    let stored = query(api.api_address(), "select+count(rssi)+from+env").await.map_err(failed)?;
    let stored = stored.pointer("/results/0/series/0/values/0/1").and_then(Value::as_u64);
    let expected = (written + schedule.len()) as u64;
    if stored != Some(expected) {
        let stored = stored.unwrap_or_default();
        return Err(failed(io::Error::other(format!("it has {stored} of {expected} readings"))));
    }
    let each = |sum: u64| tenths(sum as f64 / schedule.len().max(1) as f64);
    Ok(json!({
        "cpu_us": tenths(after.cpu_us(&before, schedule.len())),
        "wire_bytes": each(writer.bytes as u64),
        "written_bytes": each(after.written_bytes.saturating_sub(before.written_bytes)),
        "memory_mib": tenths(mib(&after)), "publish_to_ack": latencies.value(),
    }))
}

/// Starts a server with the database `fleet`, without usage reports and without self-monitoring.
async fn start(dir: &Path, api: SocketAddr, rpc: SocketAddr) -> io::Result<(ChildProcess, Writer)> {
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
    /// Writes each reading at its distance from the first one. Returns the times to the answers.
    async fn replay(&mut self, schedule: &[(Instant, u32, u32)]) -> io::Result<Latencies> {
        let delay = schedule.first().map_or(Duration::ZERO, |(first, ..)| first.elapsed());
        let mut latencies = Latencies::default();
        for (time, sensor, number) in schedule {
            let due = *time + delay;
            sleep_until(due.into()).await;
            self.write(&sensor::line(*sensor, *number)).await?;
            latencies.record(due.elapsed());
        }
        Ok(latencies)
    }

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
