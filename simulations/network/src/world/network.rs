//! Network of connections with ordered streams, over a `transport` and `links` with faults.
//!
//! QUIC retransmits lost packets, so single frames are never lost. A stream delivers all frames in
//! order, or the connection breaks and all frames in flight are lost. While a direction is blocked,
//! frames wait; the world breaks the connection after a timeout. Frames also wait while a busy
//! receiver does not read.
//!
//! Invariant: frames of a stream arrive in order. The number of bytes in flight to a peer is
//! limited, except for answers, which are limited by their requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use weft_core::machine::{LinkWindow, Ticket};
use weft_core::time::{Span, Time};

use crate::world::WorldEvent;
use crate::world::costs::Micros;
use crate::world::links::LinkModel;
use crate::world::shared::Encoded;
use crate::world::transport::{Line, LinkLoad, Sender, Stream};
use crate::world::usage::LinkUsage;

/// Length prefix of each frame, in bytes.
pub(crate) const LENGTH_BYTES: usize = 4;

/// Id of a connection, never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnId(u64);

/// A frame in flight.
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    pub(crate) conn: ConnId,
    pub(crate) to: usize,
    pub(crate) stream: Stream,
    pub(crate) message: Arc<Encoded>,
}

impl Frame {
    /// Size on its stream.
    fn stream_bytes(&self) -> u64 {
        (self.message.length + LENGTH_BYTES) as u64
    }
}

#[derive(Debug)]
struct Conn {
    ends: [usize; 2],
    /// Ends that have not noticed that the connection is broken.
    up: BTreeSet<usize>,
    /// Arrival time of the last frame of each stream.
    latest: BTreeMap<(usize, Stream), Micros>,
    /// The directions towards each of `ends`; none once the connection is broken.
    directions: Option<Box<[Direction; 2]>>,
    stalled: Vec<Frame>,
    /// Open requests of each end, with the time of the last activity.
    asks: BTreeMap<(usize, Ticket), Time>,
    /// Received requests of each end: its own ticket, and the ticket of the requesting side.
    serving: BTreeMap<(usize, Ticket), Ticket>,
}

/// All connections.
#[derive(Debug)]
pub(crate) struct Network {
    links: LinkModel,
    conns: BTreeMap<ConnId, Conn>,
    /// Connections by pair of parties, the lower number first.
    between: BTreeMap<[usize; 2], BTreeSet<ConnId>>,
    blocked: BTreeSet<[usize; 2]>,
    next: u64,
    /// Connections with unread frames, by receiver, in order of reading.
    unread: BTreeMap<usize, VecDeque<ConnId>>,
    /// Counters by sender and receiver.
    pub(super) usage: BTreeMap<[usize; 2], LinkUsage>,
}

impl Network {
    pub(crate) const fn new(links: LinkModel) -> Self {
        Self {
            links,
            conns: BTreeMap::new(),
            between: BTreeMap::new(),
            blocked: BTreeSet::new(),
            next: 0,
            unread: BTreeMap::new(),
            usage: BTreeMap::new(),
        }
    }

    /// Round trip between two parties without jitter.
    pub(crate) fn round_trip(&mut self, a: usize, b: usize) -> Span {
        self.links.round_trip(a, b)
    }

    pub(crate) fn open(&mut self, now: Time, a: usize, b: usize) -> ConnId {
        let id = ConnId(self.next);
        self.next += 1;
        let direction = |()| Direction::new(self.links.sender(Micros::of(now), a, b));
        let conn = Conn {
            ends: [a, b],
            up: [a, b].into(),
            latest: BTreeMap::new(),
            directions: Some(Box::new([(); 2].map(direction))),
            stalled: Vec::new(),
            asks: BTreeMap::new(),
            serving: BTreeMap::new(),
        };
        self.conns.insert(id, conn);
        self.between.entry(pair(a, b)).or_default().insert(id);
        id
    }

    /// The connection to `peer` that `of` considers open.
    pub(crate) fn seen_by(&self, of: usize, peer: usize) -> Option<ConnId> {
        let open = |id: &&ConnId| self.conns.get(id).is_some_and(|conn| conn.up.contains(&of));
        self.between.get(&pair(of, peer))?.iter().find(open).copied()
    }

    /// Unbroken connections of a party.
    pub(crate) fn of(&self, party: usize) -> Vec<ConnId> {
        let whole = |conn: &Conn| conn.directions.is_some() && conn.ends.contains(&party);
        self.conns.iter().filter(|(_, conn)| whole(conn)).map(|(id, _)| *id).collect()
    }

    pub(crate) fn peer(&self, conn: ConnId, of: usize) -> Option<usize> {
        self.conns.get(&conn)?.ends.into_iter().find(|end| *end != of)
    }

    pub(crate) fn is_whole(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(|conn| conn.directions.is_some())
    }

    pub(crate) fn pair(&self, conn: ConnId) -> Option<[usize; 2]> {
        self.conns.get(&conn).map(|conn| conn.ends)
    }

    /// Breaks a connection: nothing more arrives on it. Returns the ends that have to notice.
    pub(crate) fn break_off(&mut self, conn: ConnId) -> Vec<usize> {
        let Some(conn) = self.conns.get_mut(&conn) else { return Vec::new() };
        conn.stalled.clear();
        conn.directions = None;
        conn.up.iter().copied().collect()
    }

    /// Marks that an end noticed a broken connection. Returns its open requests, or `None` if it
    /// had noticed before.
    pub(crate) fn notice(&mut self, id: ConnId, end: usize) -> Option<Vec<Ticket>> {
        let conn = self.conns.get_mut(&id)?;
        if !conn.up.remove(&end) {
            return None;
        }
        let open = conn.asks.keys().filter(|(asker, _)| *asker == end);
        let tickets = open.map(|(_, ticket)| *ticket).collect();
        if conn.up.is_empty() {
            let [a, b] = conn.ends;
            self.conns.remove(&id);
            if let Some(between) = self.between.get_mut(&pair(a, b)) {
                between.remove(&id);
            }
        }
        Some(tickets)
    }

    fn direction(&self, conn: ConnId, to: usize) -> Option<&Direction> {
        let Conn { ends: [first, _], directions, .. } = self.conns.get(&conn)?;
        directions.as_ref()?.get(usize::from(to != *first))
    }

    /// Stores a frame that arrived at a party that does not read now.
    pub(crate) fn leave_unread(&mut self, frame: Frame) {
        let Frame { conn: id, to, .. } = frame;
        let Some(direction) = direction_mut(&mut self.conns, id, to) else { return };
        direction.sender.set_unread(frame.stream, frame.stream_bytes(), true);
        if frame.stream == Stream::Gossip
            && let Some(paused) = &mut direction.paused
        {
            paused.push_back(frame);
            return;
        }
        if direction.unread.is_empty() {
            self.unread.entry(to).or_default().push_back(id);
        }
        direction.unread.push_back(frame);
    }

    /// Pauses or resumes reading of gossip that `to` receives over a connection.
    pub(crate) fn pause_gossip(&mut self, conn: ConnId, to: usize, waits: bool) {
        let Some(direction) = direction_mut(&mut self.conns, conn, to) else { return };
        if waits && direction.paused.is_none() {
            let is_relayed = |frame: &Frame| frame.stream == Stream::Gossip;
            let (kept, unread) = direction.unread.drain(..).partition(is_relayed);
            direction.paused = Some(kept);
            direction.unread = unread;
        }
        if !waits && let Some(kept) = direction.paused.take() {
            if direction.unread.is_empty() && !kept.is_empty() {
                self.unread.entry(to).or_default().push_back(conn);
            }
            direction.unread.extend(kept);
        }
    }

    /// Whether the frame must wait because reading of gossip is paused.
    pub(crate) fn is_gossip_paused(&self, frame: &Frame) -> bool {
        let direction = self.direction(frame.conn, frame.to);
        frame.stream == Stream::Gossip
            && direction.is_some_and(|direction| direction.paused.is_some())
    }

    /// Whether `to` has unread frames on a connection.
    pub(crate) fn has_unread(&self, conn: ConnId, to: usize) -> bool {
        let direction = self.direction(conn, to);
        direction.is_some_and(|direction| !direction.unread.is_empty())
    }

    /// The next unread frame of `to`, round robin over its connections.
    pub(crate) fn read(&mut self, to: usize) -> Option<Frame> {
        let queue = self.unread.get_mut(&to)?;
        while let Some(id) = queue.pop_front() {
            let Some(direction) = direction_mut(&mut self.conns, id, to) else { continue };
            let Some(frame) = direction.unread.pop_front() else { continue };
            direction.sender.set_unread(frame.stream, frame.stream_bytes(), false);
            if !direction.unread.is_empty() {
                queue.push_back(id);
            }
            return Some(frame);
        }
        None
    }

    /// Blocks or unblocks one direction between two parties. Returns their connections.
    pub(crate) fn block(&mut self, from: usize, to: usize, blocked: bool) -> Vec<ConnId> {
        if blocked {
            self.blocked.insert([from, to]);
        } else {
            self.blocked.remove(&[from, to]);
        }
        let between = self.between.get(&pair(from, to)).into_iter().flatten().copied();
        between.filter(|id| self.is_whole(*id)).collect()
    }

    pub(crate) fn is_blocked(&self, a: usize, b: usize) -> bool {
        self.blocked.contains(&[a, b]) || self.blocked.contains(&[b, a])
    }

    /// Removes and returns the blocked frames to `to`.
    pub(crate) fn take_stalled(&mut self, conn: ConnId, to: usize) -> Vec<Frame> {
        let Some(conn) = self.conns.get_mut(&conn) else { return Vec::new() };
        let (go, stay) = conn.stalled.drain(..).partition(|frame: &Frame| frame.to == to);
        conn.stalled = stay;
        go
    }

    /// Records that `asker` sent a request or received a part of its answer.
    pub(crate) fn asked(&mut self, now: Time, conn: ConnId, asker: usize, ticket: Ticket) {
        if let Some(conn) = self.conns.get_mut(&conn) {
            conn.asks.insert((asker, ticket), now);
        }
    }

    /// Time of the last activity of a request, if it is open.
    pub(crate) fn ask_open(&self, conn: ConnId, asker: usize, ticket: Ticket) -> Option<Time> {
        self.conns.get(&conn)?.asks.get(&(asker, ticket)).copied()
    }

    /// Closes a request.
    pub(crate) fn ask_over(&mut self, conn: ConnId, asker: usize, ticket: Ticket) {
        if let Some(conn) = self.conns.get_mut(&conn) {
            conn.asks.remove(&(asker, ticket));
            conn.latest.remove(&(asker, Stream::Answer(ticket)));
        }
    }

    /// Records that a request of the other end reached `server` under the ticket `own`.
    pub(crate) fn serve(&mut self, conn: ConnId, server: usize, own: Ticket, theirs: Ticket) {
        if let Some(conn) = self.conns.get_mut(&conn) {
            conn.serving.insert((server, own), theirs);
            conn.latest.remove(&(server, Stream::Request(theirs)));
        }
    }

    /// Number of unanswered requests of the other end at `server`.
    pub(crate) fn serving(&self, conn: ConnId, server: usize) -> usize {
        let open = |conn: &Conn| conn.serving.keys().filter(|(end, _)| *end == server).count();
        self.conns.get(&conn).map_or(0, open)
    }

    /// The ticket of the requesting side for the request `own` of `server`.
    pub(crate) fn served(&mut self, conn: ConnId, server: usize, own: Ticket) -> Option<Ticket> {
        self.conns.get_mut(&conn)?.serving.remove(&(server, own))
    }

    /// Hands a frame of `from` to the transport; [`Self::transmit`] sends it. The frame waits while
    /// its direction is blocked, and is lost if the connection is broken.
    pub(crate) fn write(&mut self, now: Time, from: usize, frame: Frame) -> Result<(), TooSlow> {
        let Frame { conn: id, to, stream, .. } = frame;
        let travels_us = self.links.travels_us(from, to);
        let Some(Conn { ends: [first, _], directions: Some(directions), stalled, .. }) =
            self.conns.get_mut(&id)
        else {
            return Ok(());
        };
        let [direction, _] = towards(directions, to == *first);
        let bytes = frame.stream_bytes();
        let blocked = stalled.iter().filter(|other| other.to == to).map(Frame::stream_bytes);
        let waiting = direction.sender.queued(Micros::of(now)) + blocked.sum::<u64>();
        let is_answer = matches!(stream, Stream::Answer(_));
        if !is_answer && waiting + bytes > self.links.backlog_bytes_max() as u64 {
            return Err(TooSlow);
        }
        if self.blocked.contains(&[from, to]) {
            stalled.push(frame);
        } else {
            direction.sender.write(stream, bytes, (frame, travels_us));
        }
        Ok(())
    }

    /// Sends packets to `to`, unless that direction is blocked. Passes the arrivals of frames and
    /// the next transmission to `put`.
    pub(crate) fn transmit(
        &mut self,
        now: Time,
        conn: ConnId,
        to: usize,
        mut put: impl FnMut(Time, WorldEvent),
    ) {
        let Some(Conn { ends: [first, second], directions: Some(directions), latest, .. }) =
            self.conns.get_mut(&conn)
        else {
            return;
        };
        let from = if to == *first { *second } else { *first };
        let [direction, reverse] = towards(directions, to == *first);
        direction.planned.take_if(|planned| *planned <= now);
        let usage = self.usage.entry([from, to]).or_default();
        if self.blocked.contains(&[from, to]) {
            usage.set_wait(now, None);
            return;
        }
        let sent_before = direction.sender.sent_bytes();
        let start = Micros::of(now);
        let mut path = self.links.path(start, [from, to], &mut direction.line, reverse.line);
        let next = direction.sender.transmit(start, &mut path, |left, (frame, travels_us)| {
            let latest = latest.entry((to, frame.stream)).or_default();
            *latest = left.plus(travels_us).max(*latest);
            put(latest.rounded().max(now), WorldEvent::Arrives(frame));
        });
        usage.sent_bytes += direction.sender.sent_bytes() - sent_before;
        usage.set_wait(now, direction.sender.wait());
        let Some(next) = next.map(|next| Time::from_millis(next.0.div_ceil(1_000))) else { return };
        if direction.planned.is_none_or(|planned| planned > next) {
            direction.planned = Some(next);
            put(next, WorldEvent::Transmit { conn, to });
        }
    }

    /// Memory that each node has for wider windows.
    pub(crate) const fn window_budget_bytes(&self) -> u64 {
        self.links.window_budget_bytes
    }

    /// Sets the windows that `to` grants on a connection.
    pub(crate) fn set_window(&mut self, conn: ConnId, to: usize, window: LinkWindow) {
        if let Some(direction) = direction_mut(&mut self.conns, conn, to) {
            direction.sender.set_window(window);
        }
    }

    /// The load of the direction towards `to`, if the connection is unbroken.
    pub(crate) fn load(&mut self, now: Time, conn: ConnId, to: usize) -> Option<LinkLoad> {
        Some(direction_mut(&mut self.conns, conn, to)?.sender.load(Micros::of(now)))
    }
}

/// Too many bytes wait for the peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TooSlow;

/// One direction of a connection.
#[derive(Debug)]
struct Direction {
    /// The sender of frames, each with its travel time in microseconds.
    sender: Sender<(Frame, u64)>,
    line: Line,
    /// Time of the scheduled next transmission.
    planned: Option<Time>,
    /// Frames that arrived and are not read yet.
    unread: VecDeque<Frame>,
    /// Gossip frames that arrived while reading of gossip is paused; `None` if it is not.
    paused: Option<VecDeque<Frame>>,
}

impl Direction {
    fn new(sender: Sender<(Frame, u64)>) -> Self {
        Self { sender, line: Line::default(), planned: None, unread: VecDeque::new(), paused: None }
    }
}

/// The direction of an unbroken connection towards `to`.
fn direction_mut(
    conns: &mut BTreeMap<ConnId, Conn>,
    conn: ConnId,
    to: usize,
) -> Option<&mut Direction> {
    let Conn { ends: [first, _], directions, .. } = conns.get_mut(&conn)?;
    directions.as_mut()?.get_mut(usize::from(to != *first))
}

const fn pair(a: usize, b: usize) -> [usize; 2] {
    if a < b { [a, b] } else { [b, a] }
}

/// The direction towards an end, and its reverse.
const fn towards([first, second]: &mut [Direction; 2], is_first: bool) -> [&mut Direction; 2] {
    if is_first { [first, second] } else { [second, first] }
}
