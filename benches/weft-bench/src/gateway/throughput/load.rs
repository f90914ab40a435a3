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

use super::protocol::{PONG, Protocol, Response, packet_id};

/// Free space of the receive buffer before a read, in bytes.
const READ_BYTES: usize = 4_096;

/// Timeout of a login or a request.
const REQUEST_TIME: Duration = Duration::from_secs(30);

/// Shape of the load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) devices: u32,
    pub(super) seconds: u32,
    /// Maximum unacknowledged messages per device.
    pub(super) window: u32,
    /// Readings per second of all devices; `None`: as fast as the server acknowledges.
    pub(super) rate: Option<u32>,
    /// Maximum wait for results after the last message.
    pub(super) patience: Duration,
}

/// Times of the messages 0, 1, 2 and so on: each entry has a count and the time of reaching it.
#[derive(Debug, Default)]
pub(super) struct Timeline(Vec<(u32, Instant)>);

/// Times of the messages of a device.
#[derive(Debug, Default)]
pub(super) struct DeviceLog {
    pub(super) published: Timeline,
    pub(super) acknowledged: Timeline,
}

/// Connection of a device after its login.
pub(super) struct Connection {
    socket: TcpStream,
    protocol: Protocol,
    received: Vec<u8>,
}

impl Timeline {
    /// Records that the messages up to `count` reached their stage at `time`.
    pub(super) fn advance(&mut self, count: u32, time: Instant) {
        if count > self.count() {
            self.0.push((count, time));
        }
    }

    pub(super) fn count(&self) -> u32 {
        self.0.last().map_or(0, |(count, _)| *count)
    }

    /// Time of message `number`.
    pub(super) fn time(&self, number: u32) -> Option<Instant> {
        let at = self.0.partition_point(|(count, _)| *count <= number);
        self.0.get(at).map(|(_, time)| *time)
    }
}

impl Load {
    /// Connects all devices, runs the load, and waits for all acknowledgements. `token` returns the
    /// password of a device.
    pub(super) async fn run<'a>(
        self,
        address: SocketAddr,
        protocol: Protocol,
        token: impl Fn(u32) -> Option<&'a str>,
    ) -> Result<Vec<DeviceLog>, Failure> {
        let failed = |device, cause| {
            Failure::failed(format!("device {device} failed at {address}: {cause}"))
                .next("check the log of the server, and the limit of open files (ulimit -n)")
        };
        let mut connections = Vec::new();
        for device in 0..self.devices {
            let opened = Connection::open(address, protocol, device, token(device)).await;
            connections.push(opened.map_err(|cause| failed(device, cause))?);
        }
        let start = Instant::now();
        let deadline = start + Duration::from_secs(self.seconds.into()) + self.patience;
        let mut tasks = JoinSet::new();
        for (device, connection) in (0..).zip(connections) {
            let published = timeout_at(deadline.into(), self.publish(connection, device, start));
            let late = |_| Err("timeout: messages are not acknowledged".to_owned());
            tasks.spawn(async move { (device, published.await.unwrap_or_else(late)) });
        }
        let mut logs = tasks.join_all().await;
        logs.sort_by_key(|(device, _)| *device);
        logs.into_iter().map(|(device, log)| log.map_err(|cause| failed(device, cause))).collect()
    }

    async fn publish(
        self,
        mut connection: Connection,
        device: u32,
        start: Instant,
    ) -> Result<DeviceLog, String> {
        let end = start + Duration::from_secs(self.seconds.into());
        let head = connection.protocol.message_head(device);
        let (mut log, mut out) = (DeviceLog::default(), Vec::new());
        loop {
            let (now, limit) = (Instant::now(), log.acknowledged.count() + self.window);
            let due = |number| self.due(start, device, number).unwrap_or(now);
            let mut next = log.published.count();
            let first = next;
            while next < limit && due(next) <= now && due(next) < end {
                connection.protocol.publish(&head, next, &mut out);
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
                return Ok(log);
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

    /// Scheduled time of a message, with a fixed rate. The devices publish in turn.
    fn due(self, start: Instant, device: u32, number: u32) -> Option<Instant> {
        let index = u64::from(number) * u64::from(self.devices) + u64::from(device);
        Some(start + Duration::from_micros(index * 1_000_000 / u64::from(self.rate?)))
    }
}

impl Connection {
    /// Connects and logs in.
    pub(super) async fn open(
        address: SocketAddr,
        protocol: Protocol,
        device: u32,
        token: Option<&str>,
    ) -> Result<Self, String> {
        let socket = TcpStream::connect(address).await.map_err(|error| error.to_string())?;
        socket.set_nodelay(true).map_err(|error| error.to_string())?;
        let mut connection = Self { socket, protocol, received: Vec::new() };
        let connected = |response: Response<'_>| (response == Response::Connected).then_some(());
        connection.request(&protocol.connect(device, token), connected).await?;
        Ok(connection)
    }

    /// Sends `bytes`, and returns the first response that `select` accepts.
    pub(super) async fn request<T>(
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
        self.socket.write_all(bytes).await.map_err(|error| error.to_string())
    }

    /// Receives more bytes. Cancel safe.
    async fn read(&mut self) -> Result<(), String> {
        self.received.reserve(READ_BYTES);
        match self.socket.read_buf(&mut self.received).await {
            Ok(0) => Err("the server closed the connection".to_owned()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Consumes the received responses. Returns `count` plus the number of acknowledgements.
    async fn acknowledged(&mut self, mut count: u32) -> Result<u32, String> {
        let (mut rest, mut is_pinged) = (self.received.as_slice(), false);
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
        let load = Load { devices: 10, seconds: 1, window: 1, rate: Some(1_000), patience };
        assert_eq!(load.due(start, 3, 2), Some(start + Duration::from_millis(23)));
        assert_eq!(Load { rate: None, ..load }.due(start, 3, 2), None);
    }
}
