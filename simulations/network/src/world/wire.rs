//! Transport of a simulated node: framing, streams, requests, dials and broken connections.
//!
//! Models `weft-net`.

use weft_core::{
    machine::{Fault, Input, LinkWindow, Source, Ticket, ToNet, WindowBudget},
    message::{Message, PeerAddress, StreamKind},
    params::FRAME_BYTES_MAX,
    time::Span,
};

use crate::world::{
    network::{ConnId, Frame, LENGTH_BYTES, TooSlow},
    node::address_of,
    transport::{LinkLoad, Stream},
    {Party, World, WorldEvent},
};

/// Timeout of a dial to an unreachable address.
const DIAL_TIME: Span = Span::from_secs(2);

/// Maximum number of open requests per peer; a peer that exceeds it violates the protocol. Default
/// of `weft-net`.
const REQUESTS_MAX: usize = 16;

impl Stream {
    const fn message_lane(self) -> StreamKind {
        match self {
            Self::Control => StreamKind::Control,
            Self::Gossip => StreamKind::Gossip,
            Self::Request(_) => StreamKind::Request,
            Self::Answer(_) => StreamKind::Answer,
        }
    }
}

impl World {
    /// Executes a network action of a party.
    pub(crate) fn say(&mut self, from: usize, message: ToNet) {
        match message {
            ToNet::Send { to, message } => {
                let Some(conn) = self.conn(from, &to) else { return };
                let control = message.belongs_on(StreamKind::Control);
                self.send_message(
                    from,
                    conn,
                    if control { Stream::Control } else { Stream::Gossip },
                    &message,
                );
            }
            ToNet::Ask { to, ticket, message } => {
                let Some(conn) = self.conn(from, &to) else {
                    let input = Input::Answered { from: to, ticket, end: None };
                    return self.deliver_input(from, input);
                };
                self.network.asked(self.now, conn, from, ticket);
                let silence = WorldEvent::Silence { conn, asker: from, ticket };
                self.put(self.now + self.settings.answer_silence, silence);
                self.send_message(from, conn, Stream::Request(ticket), &message);
            }
            ToNet::Answer { to, ticket, parts } => {
                let Some(conn) = self.conn(from, &to) else { return };
                let Some(theirs) = self.network.served(conn, from, ticket) else { return };
                for part in parts {
                    self.send_message(from, conn, Stream::Answer(theirs), &part);
                }
            }
            ToNet::Hold { peer, waits } => {
                if let Some(conn) = self.conn(from, &peer) {
                    self.network.pause_gossip(conn, from, waits);
                    self.read_waiting(from);
                }
            }
            ToNet::Dial(to) => self.dial(from, to, true),
            ToNet::Drop { peer, .. } => {
                if let Some(conn) = self.conn(from, &peer) {
                    self.break_off(conn, Some(from));
                }
            }
        }
    }

    fn conn(&self, from: usize, to: &weft_core::digest::NodeId) -> Option<ConnId> {
        self.numbers_of(to).iter().find_map(|to| self.network.seen_by(from, *to))
    }

    fn send_message(&mut self, from: usize, conn: ConnId, stream: Stream, message: &Message) {
        let Some(to) = self.network.peer(conn, from) else { return };
        let encoded = self.shared.encode(message);
        let length = encoded.length;
        assert!(length <= FRAME_BYTES_MAX, "{} of {length} bytes", message.name());
        if let Some(sent) = self.sent.get_mut(from) {
            sent.add(message.name(), length + LENGTH_BYTES);
        }
        self.route(from, Frame { conn, to, stream, message: encoded });
    }

    pub(crate) fn route(&mut self, from: usize, frame: Frame) {
        let Frame { conn, to, .. } = frame;
        match self.network.write(self.now, from, frame) {
            Ok(()) => self.transmit(conn, to),
            // As in a real node when the send queue of a peer is full.
            Err(TooSlow) => self.break_off(conn, Some(from)),
        }
    }

    /// Sends the packets to `to` that the transport allows now.
    pub(crate) fn transmit(&mut self, conn: ConnId, to: usize) {
        let queue = &mut self.queue;
        self.network.transmit(self.now, conn, to, |at, event| queue.put(at.as_millis(), event));
    }

    /// The load of the link from `from` to `to`, as `from` sees it now; `None` without a
    /// connection. Asking does not change the run.
    pub fn link_load(&mut self, from: usize, to: usize) -> Option<LinkLoad> {
        let conn = self.network.seen_by(from, to)?;
        self.network.load(self.now, conn, to)
    }

    /// Passes an input that needs no check to the machine. Byzantine peers ignore it.
    pub(crate) fn deliver_input(&mut self, to: usize, input: Input) {
        let now = self.now;
        if let Some(node) = self.node_mut(to) {
            node.input(now, input);
        }
        self.plan(to);
    }

    /// Delivers a frame: reads it at once, unless the receiver is busy.
    pub(crate) fn arrives(&mut self, frame: Frame) {
        let Frame { conn, to, .. } = frame;
        let reads = self.node_mut(to).is_none_or(|node| node.reads());
        if reads && !self.network.is_gossip_paused(&frame) && !self.network.has_unread(conn, to) {
            self.read(frame);
        } else {
            self.network.leave_unread(frame);
        }
    }

    /// Reads waiting frames while there is space.
    pub(crate) fn read_waiting(&mut self, number: usize) {
        while self.node_mut(number).is_some_and(|node| node.reads()) {
            let Some(frame) = self.network.read(number) else { return };
            self.read(frame);
        }
    }

    fn read(&mut self, frame: Frame) {
        let Frame { conn, to, stream, message: encoded } = frame;
        let Some(from) = self.network.peer(conn, to) else { return };
        let id = self.party(from).id();
        let fault = match encoded.decoded.clone() {
            Ok(message) if message.belongs_on(stream.message_lane()) => {
                self.count(to, message.name(), encoded.length + LENGTH_BYTES);
                return self.heard(to, from, conn, stream, message);
            }
            Ok(message) => Fault::Misplaced { name: message.name() },
            Err(error) => Fault::Malformed(error),
        };
        self.deliver_input(to, Input::Misbehaved { from: id, fault });
    }

    fn heard(&mut self, to: usize, from: usize, conn: ConnId, stream: Stream, message: Message) {
        let now = self.now;
        let id = self.party(from).id();
        match stream {
            Stream::Control | Stream::Gossip => self.deliver(to, id, Source::Gossip(id), message),
            Stream::Request(_) if self.network.serving(conn, to) >= REQUESTS_MAX => {
                let fault = Fault::TooManyRequests { limit: REQUESTS_MAX };
                self.deliver_input(to, Input::Misbehaved { from: id, fault });
                self.break_off(conn, Some(to));
            }
            Stream::Request(theirs) => {
                let own = Ticket(self.tickets);
                self.tickets += 1;
                self.network.serve(conn, to, own, theirs);
                match self.party_mut(to) {
                    Party::Node(node) => {
                        node.input(now, Input::Request { from: id, ticket: own, message });
                    }
                    Party::Byzantine(byzantine) => byzantine.asked(id, own, message),
                }
            }
            Stream::Answer(ticket) => {
                if self.network.ask_open(conn, to, ticket).is_none() {
                    return;
                }
                if let Message::End(end) = message {
                    self.network.ask_over(conn, to, ticket);
                    self.deliver_input(to, Input::Answered { from: id, ticket, end: Some(end) });
                } else {
                    self.network.asked(now, conn, to, ticket);
                    match message {
                        Message::Part(bytes) => {
                            self.deliver_input(to, Input::Part { from: id, ticket, bytes });
                        }
                        message => self.deliver(to, id, Source::Answer(id), message),
                    }
                }
            }
        }
        self.plan(to);
    }

    fn deliver(
        &mut self,
        to: usize,
        from: weft_core::digest::NodeId,
        source: Source,
        message: Message,
    ) {
        let now = self.now;
        match self.party_mut(to) {
            Party::Node(node) => node.receive(now, from, source, message),
            Party::Byzantine(byzantine) => byzantine.receive(from, message),
        }
        self.plan(to);
    }

    fn count(&mut self, to: usize, kind: &'static str, bytes: usize) {
        if let Some(traffic) = self.traffic.get_mut(to) {
            traffic.add(kind, bytes);
        }
        if let Some(node) = self.node_mut(to).filter(|node| node.clock.is_frozen()) {
            node.received_frozen += u64::from(kind == "transaction");
        }
    }

    /// Closes a request that timed out.
    pub(crate) fn silence(&mut self, conn: ConnId, asker: usize, ticket: Ticket) {
        let Some(last) = self.network.ask_open(conn, asker, ticket) else { return };
        let due = last + self.settings.answer_silence;
        if due > self.now {
            return self.put(due, WorldEvent::Silence { conn, asker, ticket });
        }
        self.network.ask_over(conn, asker, ticket);
        if let Some(peer) = self.network.peer(conn, asker) {
            let from = self.party(peer).id();
            self.deliver_input(asker, Input::Answered { from, ticket, end: None });
        }
    }

    pub(crate) fn redial(&mut self, by: usize, to: usize) {
        let stands = self.network.seen_by(by, to).is_some();
        let runs = self.node_mut(by).is_none_or(|node| node.is_live());
        if !stands && runs && self.fixed.contains(&[by, to]) {
            let to = PeerAddress { id: self.party(to).id(), address: address_of(to as u64) };
            self.dial(by, to, false);
        }
    }

    fn dial(&mut self, by: usize, to: PeerAddress, asked: bool) {
        let reachable = self.number_of(&to).filter(|number| self.reachable(by, *number, &to));
        let takes = reachable.map_or(DIAL_TIME, |number| self.network.round_trip(by, number));
        self.put(self.now + takes, WorldEvent::Dialled { by, to, asked });
    }

    fn reachable(&self, by: usize, number: usize, to: &PeerAddress) -> bool {
        let runs = match self.party(number) {
            Party::Node(node) => node.is_live() && !node.is_paused(),
            Party::Byzantine(_) => true,
        };
        runs && to.address == address_of(number as u64) && !self.network.is_blocked(by, number)
    }

    /// Completes a dial: a new connection, an existing one, or a failure.
    pub(crate) fn dialled(&mut self, by: usize, to: PeerAddress, asked: bool) {
        if self.node_mut(by).is_some_and(|node| !node.is_live()) {
            return;
        }
        let number = self.number_of(&to).filter(|number| self.reachable(by, *number, &to));
        let Some(number) = number else {
            if asked {
                self.deliver_input(by, Input::DialFailed { peer: to.id });
            }
            return self.retry(by, &to);
        };
        // Of two twins, the one that connected first keeps the connection.
        let own = self.party(by).id();
        if self.conn(by, &to.id).is_some() {
            return;
        }
        if self.has_other(number, by, &own) {
            return self.retry(by, &to);
        }
        if let Some(old) = self.network.seen_by(number, by) {
            // The other end has not noticed that the old connection is broken.
            self.network.break_off(old);
            self.noticed(old, number);
        }
        let conn = self.network.open(self.now, by, number);
        for (end, peer) in [(by, number), (number, by)] {
            self.widen_windows(end, &[conn]);
            let id = self.party(peer).id();
            let fixed = self.fixed.contains(&[end, peer]);
            let address = Some(address_of(peer as u64));
            if let Party::Byzantine(byzantine) = self.party_mut(end) {
                byzantine.met(id);
            }
            self.deliver_input(end, Input::PeerUp { peer: id, address, fixed });
        }
    }

    /// Sizes the windows that a node grants on `conns`, by its committee and its fixed peers.
    pub(crate) fn widen_windows(&mut self, number: usize, conns: &[ConnId]) {
        let Party::Node(node) = self.party(number) else { return };
        let Some(status) = node.status() else { return };
        let validators = status.epoch.current.config.committee.nodes().iter().copied();
        let fixed = self.fixed.range([number, 0]..=[number, usize::MAX]);
        let peers = validators.chain(fixed.map(|[_, peer]| self.party(*peer).id()));
        let own = self.party(number).id();
        let budget = WindowBudget::new(self.network.window_budget_bytes(), own, peers);
        for conn in conns {
            let Some(peer) = self.network.peer(*conn, number) else { continue };
            let round_trip = self.network.round_trip(number, peer);
            let window = budget.window(LinkWindow::BASE_BYTES, &self.party(peer).id(), round_trip);
            self.network.set_window(*conn, number, window);
        }
    }

    /// Whether `of` is connected to another party with the id of `than`.
    fn has_other(&self, of: usize, than: usize, id: &weft_core::digest::NodeId) -> bool {
        let others = self.numbers_of(id).iter().filter(|number| **number != than);
        others.into_iter().any(|other| self.network.seen_by(of, *other).is_some())
    }

    fn retry(&mut self, by: usize, to: &PeerAddress) {
        let Some(number) = self.number_of(to) else { return };
        if self.fixed.contains(&[by, number]) {
            let wait = self.fault_dice.span(Span::from_millis(200), Span::from_secs(2));
            self.put(self.now + wait, WorldEvent::Redial { by, to: number });
        }
    }

    /// Breaks a connection. `by` notices at once, other ends later.
    pub(crate) fn break_off(&mut self, conn: ConnId, by: Option<usize>) {
        for end in self.network.break_off(conn) {
            let wait = match by {
                Some(by) if by == end => Span::default(),
                _ => self.fault_dice.span(Span::from_millis(1), Span::from_millis(200)),
            };
            self.put(self.now + wait, WorldEvent::Noticed { conn, end });
        }
    }

    pub(crate) fn noticed(&mut self, conn: ConnId, end: usize) {
        let Some(peer) = self.network.peer(conn, end) else { return };
        let Some(tickets) = self.network.notice(conn, end) else { return };
        let id = self.party(peer).id();
        let mut inputs: Vec<Input> = tickets
            .into_iter()
            .map(|ticket| Input::Answered { from: id, ticket, end: None })
            .chain([Input::PeerDown { peer: id }])
            .collect();
        // Requests and the connection end on separate tasks, in any order.
        self.fault_dice.shuffle(&mut inputs);
        inputs.into_iter().for_each(|input| self.deliver_input(end, input));
        if let Party::Byzantine(byzantine) = self.party_mut(end) {
            byzantine.lost(&id);
        }
        let to = PeerAddress { id, address: address_of(peer as u64) };
        self.retry(end, &to);
    }

    /// Breaks a connection that was blocked, or whose end was suspended, for the idle timeout.
    pub(crate) fn idle(&mut self, conn: ConnId) {
        let ends = self.network.pair(conn).filter(|_| self.network.is_whole(conn));
        let Some([a, b]) = ends else { return };
        let sleeps =
            |number: usize| matches!(self.party(number), Party::Node(node) if node.is_paused());
        if self.network.is_blocked(a, b) || sleeps(a) || sleeps(b) {
            self.break_off(conn, None);
        }
    }
}
