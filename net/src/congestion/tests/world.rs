//! QUIC connections with the transport settings of a node, over a modelled link in virtual time.

use std::{
    collections::VecDeque,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use quinn_proto::{
    ClientConfig, Connection, ConnectionHandle, DatagramEvent, Dir, Endpoint, ServerConfig,
    StreamId, congestion::CubicConfig,
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

use super::link::{Counts, Link, Shape};
use crate::{
    config::NetConfig,
    endpoint::transport,
    gauge::{Blocked, Gauge},
    identity::Identity,
    tls::{SERVER_NAME, Tls},
};

/// Size of a transaction.
const FRAME_BYTES: usize = 2_700;

/// Resolution of the timers of tokio.
const TIMER_LATENESS: Duration = Duration::from_millis(1);

static ZEROS: [u8; 1 << 16] = [0; 1 << 16];

/// Congestion control of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The controller behind the gate, as between peers.
    Peer,
    /// The controller alone, as on a paid stream.
    Stream,
    /// quinn's default.
    Cubic,
}

/// Traffic of one end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    Idle,
    /// Transactions at random times, 100 kB/s on average.
    Frames,
    Bulk,
}

/// One end of a flow.
pub(super) struct End {
    pub(super) gauge: Arc<Gauge>,
    pub(super) traffic: Traffic,
    /// Stream bytes of this end that the other end has read since the last measurement began.
    pub(super) delivered: usize,
    /// Time from the creation of each of these frames to its delivery.
    pub(super) latencies: Vec<Duration>,
    kind: Kind,
    endpoint: Endpoint,
    connection: Option<(ConnectionHandle, Connection)>,
    timeout: Option<Instant>,
    outgoing: Option<StreamId>,
    incoming: Option<StreamId>,
    unwritten: usize,
    /// Creation time and missing bytes of each frame in flight.
    frames: VecDeque<(Instant, usize)>,
    next_frame: Instant,
    next_write: Option<Instant>,
    random: StdRng,
}

/// Flows that share one link. Index 0 of each pair is the dialler, or its direction.
pub(super) struct World {
    pub(super) now: Instant,
    pub(super) links: [Link; 2],
    pub(super) flows: Vec<[End; 2]>,
}

const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

impl World {
    /// Connects the flows. The handshakes, whose sizes vary, see only the delay of `shape`.
    pub(super) fn new(shape: Shape, kinds: &[Kind], seed: u8) -> Self {
        let now = Instant::now();
        let clean = Shape { delay_ms: shape.delay_ms, ..Shape::CLEAN };
        let links = [0, 1].map(|side| Link::new(clean, u64::from(seed) * 2 + side, now));
        let seeds = (seed * 8..).step_by(2);
        let flows = kinds.iter().zip(seeds).map(|(&kind, seed)| connect(kind, seed, now)).collect();
        let mut world = Self { now, links, flows };
        world.run(2);
        world.reshape(shape);
        world
    }

    pub(super) fn reshape(&mut self, shape: Shape) {
        self.links.iter_mut().for_each(|link| link.shape = shape);
    }

    /// Sets the traffic of the diallers and of the listeners.
    pub(super) fn offer(&mut self, traffic: [Traffic; 2]) {
        for (end, traffic) in self.flows.iter_mut().flat_map(|flow| flow.iter_mut().zip(traffic)) {
            end.traffic = traffic;
            end.next_frame = self.now;
        }
    }

    /// Clears all counts and advances the time.
    pub(super) fn run(&mut self, seconds: u32) {
        self.links.iter_mut().for_each(|link| link.counts = Counts::default());
        for end in self.flows.iter_mut().flatten() {
            end.delivered = 0;
            end.latencies.clear();
        }
        let until = self.now + Duration::from_secs(seconds.into());
        for flow in 0..self.flows.len() {
            self.drive(flow, 0);
            self.drive(flow, 1);
        }
        while self.now < until {
            let arrivals = self.links.iter().filter_map(Link::next_arrival);
            let timers = self.flows.iter().flatten().filter_map(End::next_timer);
            self.now = arrivals.chain(timers).fold(until, Instant::min).max(self.now);
            for side in 0..2 {
                while let Some((flow, packet)) = self.links[1 - side].receive(self.now) {
                    self.flows[flow][side].receive(self.now, packet);
                    self.drive(flow, side);
                }
                for flow in 0..self.flows.len() {
                    if self.flows[flow][side].next_timer().is_some_and(|due| due <= self.now) {
                        self.drive(flow, side);
                    }
                }
            }
        }
    }

    /// Does the work of quinn's driver and of the tasks of one end.
    fn drive(&mut self, flow: usize, side: usize) {
        let (now, link) = (self.now, &mut self.links[side]);
        let [end, other] = self.flows[flow].get_disjoint_mut([side, 1 - side]).unwrap();
        end.transmit(now, |packet| link.send(now, flow, packet));
        let read = end.read();
        other.record_delivery(now, read);
        if end.write(now) + read > 0 {
            end.transmit(now, |packet| link.send(now, flow, packet));
        }
    }
}

fn connect(kind: Kind, seed: u8, now: Instant) -> [End; 2] {
    let tls = [1, 2].map(|key| Tls::new(&Identity::from_seed([key; 32]).unwrap()).unwrap());
    let mut ends = [End::new(kind, seed, now), End::new(kind, seed + 1, now)];
    let [dialler, listener] = ends.each_ref().map(|end| {
        let mut transport = transport(&NetConfig::default(), Some(end.gauge.clone()));
        if kind == Kind::Cubic {
            transport.congestion_controller_factory(Arc::new(CubicConfig::default()));
        }
        Arc::new(transport)
    });
    let mut server = ServerConfig::with_crypto(Arc::new(tls[1].server().unwrap()));
    server.transport_config(listener);
    ends[1].endpoint.set_server_config(Some(Arc::new(server)));
    let mut client = ClientConfig::new(Arc::new(tls[0].client(tls[1].own()).unwrap().0));
    client.transport_config(dialler);
    ends[0].connection = Some(ends[0].endpoint.connect(now, client, ADDRESS, SERVER_NAME).unwrap());
    ends
}

impl End {
    fn new(kind: Kind, seed: u8, now: Instant) -> Self {
        Self {
            gauge: Arc::default(),
            traffic: Traffic::Idle,
            delivered: 0,
            latencies: Vec::new(),
            kind,
            endpoint: Endpoint::new(Arc::default(), None, true, Some([seed; 32])),
            connection: None,
            timeout: None,
            outgoing: None,
            incoming: None,
            unwritten: 0,
            frames: VecDeque::new(),
            next_frame: now,
            next_write: None,
            random: StdRng::from_seed([seed; 32]),
        }
    }

    fn next_timer(&self) -> Option<Instant> {
        let frame = (self.traffic == Traffic::Frames).then_some(self.next_frame);
        self.timeout.into_iter().chain(frame).chain(self.next_write).min()
    }

    fn receive(&mut self, now: Instant, packet: BytesMut) {
        let mut response = Vec::new();
        match self.endpoint.handle(now, ADDRESS, None, None, packet, &mut response) {
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = self.endpoint.accept(incoming, now, &mut response, None);
                self.connection = Some(accepted.unwrap());
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().unwrap().1.handle_event(event);
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
    }

    fn transmit(&mut self, now: Instant, mut send: impl FnMut(&[u8])) {
        let Some((handle, connection)) = &mut self.connection else { return };
        if self.timeout.is_some_and(|due| due <= now) {
            connection.handle_timeout(now);
        }
        while let Some(event) = connection.poll_endpoint_events() {
            if let Some(event) = self.endpoint.handle_event(*handle, event) {
                connection.handle_event(event);
            }
        }
        let mut buffer = Vec::new();
        while let Some(transmit) = connection.poll_transmit(now, 10, &mut buffer) {
            buffer.chunks(transmit.segment_size.unwrap_or(transmit.size)).for_each(&mut send);
            buffer.clear();
        }
        while connection.poll().is_some() {}
        assert!(!connection.is_closed(), "the connection has ended");
        self.timeout = connection.poll_timeout().map(|due| due + TIMER_LATENESS);
    }

    fn read(&mut self) -> usize {
        let Some((_, connection)) = &mut self.connection else { return 0 };
        self.incoming = self.incoming.or_else(|| connection.streams().accept(Dir::Uni));
        let Some(id) = self.incoming else { return 0 };
        let mut stream = connection.recv_stream(id);
        let mut chunks = stream.read(true).unwrap();
        let mut bytes = 0;
        while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
            bytes += chunk.bytes.len();
        }
        let _ = chunks.finalize();
        bytes
    }

    fn record_delivery(&mut self, now: Instant, mut bytes: usize) {
        self.delivered += bytes;
        while let Some((created, missing)) = self.frames.front_mut() {
            if bytes < *missing {
                *missing -= bytes;
                break;
            }
            bytes -= *missing;
            self.latencies.push(now - *created);
            self.frames.pop_front();
        }
    }

    fn create(&mut self, now: Instant, bytes: usize) {
        self.frames.push_back((now, bytes));
        self.unwritten += bytes;
    }

    /// Writes as much as the gate and quinn accept. Returns the number of bytes.
    fn write(&mut self, now: Instant) -> usize {
        while self.traffic == Traffic::Frames && self.next_frame <= now {
            self.create(now, FRAME_BYTES);
            let pause = -(1.0 - self.random.random::<f64>()).ln() * FRAME_BYTES as f64 / 100_000.0;
            self.next_frame += Duration::from_secs_f64(pause);
        }
        self.next_write = None;
        let mut total = 0;
        loop {
            if self.traffic == Traffic::Bulk && self.unwritten == 0 {
                self.create(now, ZEROS.len());
            }
            let mut offered = self.unwritten.min(ZEROS.len());
            if self.kind == Kind::Peer && offered > 0 {
                match self.gauge.request_room(now) {
                    Ok(room) => offered = offered.min(usize::try_from(room).unwrap()),
                    Err(Blocked::Window) => return total,
                    Err(Blocked::Until(due)) => {
                        self.next_write = Some(due + TIMER_LATENESS);
                        return total;
                    }
                }
            }
            let Some((_, connection)) = self.connection.as_mut().filter(|_| offered > 0) else {
                return total;
            };
            let id =
                *self.outgoing.get_or_insert_with(|| connection.streams().open(Dir::Uni).unwrap());
            let mut chunk = [Bytes::from_static(&ZEROS[..offered])];
            let Ok(written) = connection.send_stream(id).write_chunks(&mut chunk) else {
                return total;
            };
            self.gauge.record_offered(written.bytes as u64);
            self.unwritten -= written.bytes;
            total += written.bytes;
        }
    }
}
