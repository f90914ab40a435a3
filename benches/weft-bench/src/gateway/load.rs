//! Load generator: devices that publish within a window of unacknowledged messages.
//!
//! A device records one time per write and per read. Latencies of single readings are computed
//! after the run, so that the generator takes little CPU time from the server.
//!
//! Invariant: with a fixed rate, a reading counts as published when it is due, also if the window
//! is full. So the latencies include stalls.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::JoinSet,
    time::{sleep_until, timeout, timeout_at},
};
use weft_cli::failure::Failure;

use super::protocol::{PONG, Protocol, Response, packet_id, publish_content};

/// Free space of the receive buffer before a read, in bytes.
const READ_BYTES: usize = 4_096;

/// Timeout of a login or a request.
const REQUEST_TIME: Duration = Duration::from_secs(30);

/// Shape of the load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) devices: u32,
    pub(crate) seconds: u32,
    /// Maximum unacknowledged messages per device.
    pub(crate) window: u32,
    /// Readings per second of all devices; `None`: as fast as the server acknowledges.
    pub(crate) rate: Option<u32>,
    /// Maximum wait for results after the last message.
    pub(crate) patience: Duration,
    /// The content of an MQTT message, by device and number. Such sensors have independent timers.
    /// Without it, all devices send the same short readings in turn.
    pub(crate) sensor: Option<fn(u32, u32) -> String>,
}

/// Times of the messages 0, 1, 2 and so on: each entry has a count and the time of reaching it.
#[derive(Debug, Default)]
pub(crate) struct Timeline(Vec<(u32, Instant)>);

/// Times of the messages of a device.
#[derive(Debug, Default)]
pub(crate) struct DeviceLog {
    pub(crate) published: Timeline,
    pub(crate) acknowledged: Timeline,
    /// Bytes of the messages and their acknowledgements.
    pub(crate) wire_bytes: u64,
}

/// Connection of a device after its login.
pub(crate) struct Connection {
    socket: TcpStream,
    protocol: Protocol,
    received: Vec<u8>,
    /// Number of messages of earlier loads.
    published: u32,
    /// Bytes that were sent and received.
    wire_bytes: u64,
}

impl Timeline {
    /// Records that the messages up to `count` reached their stage at `time`.
    pub(crate) fn advance(&mut self, count: u32, time: Instant) {
        if count > self.count() {
            self.0.push((count, time));
        }
    }

    pub(crate) fn count(&self) -> u32 {
        self.0.last().map_or(0, |(count, _)| *count)
    }

    /// Time of message `number`.
    pub(crate) fn time(&self, number: u32) -> Option<Instant> {
        let at = self.0.partition_point(|(count, _)| *count <= number);
        self.0.get(at).map(|(_, time)| *time)
    }
}

impl Load {
    /// Connects all devices, runs the load, and waits for all acknowledgements. `token` returns the
    /// password of a device.
    pub(crate) async fn run<'a>(
        self,
        address: SocketAddr,
        protocol: Protocol,
        token: impl Fn(u32) -> Option<&'a str>,
    ) -> Result<Vec<DeviceLog>, Failure> {
        self.publish_all(&mut self.connect_all(address, protocol, token).await?).await
    }

    /// Connects all devices.
    pub(crate) async fn connect_all<'a>(
        self,
        address: SocketAddr,
        protocol: Protocol,
        token: impl Fn(u32) -> Option<&'a str>,
    ) -> Result<Vec<Connection>, Failure> {
        let mut connections = Vec::new();
        for device in 0..self.devices {
            let opened = Connection::open(address, protocol, device, token(device)).await;
            connections
                .push(opened.map_err(|cause| failed(device, &format!("{address}: {cause}")))?);
        }
        Ok(connections)
    }

    /// Runs the load, and waits for all acknowledgements. The connections stay open.
    pub(crate) async fn publish_all(
        self,
        connections: &mut Vec<Connection>,
    ) -> Result<Vec<DeviceLog>, Failure> {
        let start = Instant::now();
        let deadline = start + Duration::from_secs(self.seconds.into()) + self.patience;
        let mut tasks = JoinSet::new();
        for (device, mut connection) in (0..).zip(connections.drain(..)) {
            tasks.spawn(async move {
                let published = self.publish(&mut connection, device, start);
                let late = |_| Err("timeout: messages are not acknowledged".to_owned());
                let log = timeout_at(deadline.into(), published).await.unwrap_or_else(late);
                (device, connection, log)
            });
        }
        let mut ended = tasks.join_all().await;
        ended.sort_by_key(|(device, ..)| *device);
        let mut logs = Vec::new();
        for (device, connection, log) in ended {
            connections.push(connection);
            logs.push(log.map_err(|cause| failed(device, &cause))?);
        }
        Ok(logs)
    }

    async fn publish(
        self,
        connection: &mut Connection,
        device: u32,
        start: Instant,
    ) -> Result<DeviceLog, String> {
        let end = start + Duration::from_secs(self.seconds.into());
        connection.wire_bytes = 0;
        let head = connection.protocol.message_head(device);
        let mut log = DeviceLog::default();
        let mut out = Vec::new();
        loop {
            let now = Instant::now();
            let limit = log.acknowledged.count() + self.window;
            let due = |number| self.due(start, device, number).unwrap_or(now);
            let mut next = log.published.count();
            let first = next;
            while next < limit && due(next) <= now && due(next) < end {
                match self.sensor.map(|content| content(device, connection.published + next)) {
                    Some(content) => publish_content(device, next, &content, &mut out),
                    None => connection.protocol.publish(&head, next, &mut out),
                }
                if self.rate.is_some() {
                    log.published.advance(next + 1, due(next));
                }
                next += 1;
            }
            log.published.advance(next, now);
            if next > first {
                connection.send(&out).await?;
                out.clear();
            }
            let has_more = due(next) < end;
            if !has_more && log.acknowledged.count() == next {
                connection.published += next;
                return Ok(DeviceLog { wire_bytes: connection.wire_bytes, ..log });
            }
            tokio::select! {
                read = connection.read() => read?,
                () = sleep_until(due(next).into()), if has_more && next < limit => continue,
            }
            let count = connection.acknowledged(log.acknowledged.count()).await?;
            if count > next {
                return Err(format!("{count} acknowledgements for {next} messages"));
            }
            log.acknowledged.advance(count, Instant::now());
        }
    }

    /// Time, device and number of each message of a load with a fixed rate, the earliest first.
    pub(crate) fn schedule(self, start: Instant) -> Vec<(Instant, u32, u32)> {
        let end = start + Duration::from_secs(self.seconds.into());
        let mut schedule = Vec::new();
        for device in 0..self.devices {
            let times = (0..).map_while(|number| self.due(start, device, number));
            let times = times.take_while(|time| *time < end);
            schedule.extend(times.zip(0..).map(|(time, number)| (time, device, number)));
        }
        schedule.sort_unstable();
        schedule
    }

    /// Scheduled time of a message, with a fixed rate.
    fn due(self, start: Instant, device: u32, number: u32) -> Option<Instant> {
        let turn = u64::from(self.devices) * 1_000_000;
        let offset = match self.sensor {
            Some(_) => mix(device.into()) % turn,
            None => u64::from(device) * 1_000_000,
        };
        let micros = (u64::from(number) * turn + offset) / u64::from(self.rate?);
        Some(start + Duration::from_micros(micros))
    }
}

/// A number from 0 to below 1 that looks random, and that `seed` determines.
pub(crate) fn scatter(seed: u64) -> f64 {
    (mix(seed) >> 11) as f64 / (1_u64 << 53) as f64
}

/// The output function of SplitMix64.
const fn mix(seed: u64) -> u64 {
    let x = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

fn failed(device: u32, cause: &str) -> Failure {
    Failure::failed(format!("device {device} failed: {cause}"))
        .next("check the log of the server, and the limit of open files (ulimit -n)")
}

impl Connection {
    /// Connects and logs in.
    pub(crate) async fn open(
        address: SocketAddr,
        protocol: Protocol,
        device: u32,
        token: Option<&str>,
    ) -> Result<Self, String> {
        let socket = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
        socket.set_nodelay(true).map_err(|error| error.to_string())?;
        let mut connection =
            Self { socket, protocol, received: Vec::new(), published: 0, wire_bytes: 0 };
        let connected = |response: Response<'_>| (response == Response::Connected).then_some(());
        connection.request(&protocol.connect(device, token), connected).await?;
        Ok(connection)
    }

    /// Sends `bytes`, and returns the first response that `select` accepts.
    pub(crate) async fn request<T>(
        &mut self,
        bytes: &[u8],
        select: impl Fn(Response<'_>) -> Option<T>,
    ) -> Result<T, String> {
        self.send(bytes).await?;
        let answered = async {
            loop {
                let Some((response, length)) = self.protocol.parse(&self.received)? else {
                    self.read().await?;
                    continue;
                };
                let selected = select(response);
                self.received.drain(..length);
                if let Some(selected) = selected {
                    return Ok(selected);
                }
            }
        };
        let late = |_| Err(format!("no response within {} s", REQUEST_TIME.as_secs()));
        timeout(REQUEST_TIME, answered).await.unwrap_or_else(late)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.wire_bytes += bytes.len() as u64;
        self.socket.write_all(bytes).await.map_err(|error| error.to_string())
    }

    /// Receives more bytes. Cancel safe.
    async fn read(&mut self) -> Result<(), String> {
        self.received.reserve(READ_BYTES);
        match self.socket.read_buf(&mut self.received).await {
            Ok(0) => Err("the server closed the connection".to_owned()),
            Ok(count) => {
                self.wire_bytes += count as u64;
                Ok(())
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Consumes the received responses. Returns `count` plus the number of acknowledgements.
    async fn acknowledged(&mut self, mut count: u32) -> Result<u32, String> {
        let mut rest = self.received.as_slice();
        let mut is_pinged = false;
        while let Some((response, length)) = self.protocol.parse(rest)? {
            match response {
                Response::PubAck(id) if id != packet_id(count) => {
                    return Err(format!("PUBACK {id} is out of order"));
                }
                Response::PubAck(_) | Response::Reply(_) => count += 1,
                Response::Ping => is_pinged = true,
                Response::Connected | Response::Other => {}
            }
            rest = rest.get(length..).unwrap_or_default();
        }
        let consumed = self.received.len() - rest.len();
        self.received.drain(..consumed);
        if is_pinged {
            self.send(PONG).await?;
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeline_has_the_time_of_each_message() {
        let (mut timeline, first) = (Timeline::default(), Instant::now());
        let second = first + Duration::from_secs(1);
        timeline.advance(2, first);
        timeline.advance(2, second);
        timeline.advance(3, second);
        let times = [0, 1, 2, 3].map(|number| timeline.time(number));
        assert_eq!(times, [Some(first), Some(first), Some(second), None]);
    }

    #[test]
    fn devices_share_a_fixed_rate() {
        let (patience, start) = (Duration::ZERO, Instant::now());
        let load =
            Load { devices: 10, seconds: 1, window: 1, rate: Some(1_000), patience, sensor: None };
        assert_eq!(load.due(start, 3, 2), Some(start + Duration::from_millis(23)));
        let schedule = load.schedule(start);
        assert_eq!(schedule.len(), 1_000);
        assert_eq!(schedule.get(23), Some(&(start + Duration::from_millis(23), 3, 2)));
        assert_eq!(Load { rate: None, ..load }.due(start, 3, 2), None);
    }
}
