//! Send streams of one direction: their order, their flow control, and their gaps.
//!
//! Lost data goes first, then the control stream and requests. Gossip and answers share the rest,
//! packet by packet in turn. Invariant: a gap holds back the later frames of its own stream only.

use std::collections::{BTreeMap, VecDeque};

use weft_core::machine::{LinkWindow, Ticket};

/// The windows of a new connection, and of a stranger.
pub(super) const BASE_WINDOW: LinkWindow = LinkWindow::base(LinkWindow::BASE_BYTES);

/// A stream of a connection. Tickets are those of the requesting side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stream {
    Control,
    Gossip,
    Request(Ticket),
    Answer(Ticket),
}

impl Stream {
    const fn is_bulk(self) -> bool {
        matches!(self, Self::Gossip | Self::Answer(_))
    }
}

/// A range of a stream within one packet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Piece {
    stream: Stream,
    offset: u64,
    pub(super) bytes: u64,
    pub(super) is_repeat: bool,
}

impl Piece {
    /// Whether the piece is new data of gossip or of an answer.
    pub(super) const fn is_bulk(self) -> bool {
        self.stream.is_bulk() && !self.is_repeat
    }
}

/// State of one stream; positions are byte offsets.
#[derive(Debug)]
struct SendStream<T> {
    id: Stream,
    /// Frames that have not left, each with its end.
    frames: VecDeque<(u64, T)>,
    written: u64,
    sent: u64,
    /// End of the highest acknowledged piece.
    acknowledged: u64,
    /// Lost pieces until their acknowledgement, each with whether a repeat has got through.
    gaps: BTreeMap<u64, bool>,
    /// Bytes that have arrived and wait for the receiver.
    unread: u64,
    /// Number of the piece that this stream sent last.
    turn: u64,
}

impl<T> SendStream<T> {
    /// End of the bytes that are acknowledged without a gap.
    fn settled(&self) -> u64 {
        let gap = self.gaps.first_key_value().map_or(u64::MAX, |(offset, _)| *offset);
        self.acknowledged.min(gap)
    }

    /// Bytes that count against flow control.
    fn credit_used(&self) -> u64 {
        self.sent - self.settled() + self.unread
    }

    fn is_finished(&self) -> bool {
        let is_permanent = matches!(self.id, Stream::Control | Stream::Gossip);
        !is_permanent && self.settled() == self.written && self.unread == 0
    }
}

/// All streams of one direction, with frames of the type `T`.
#[derive(Debug)]
pub(super) struct Streams<T> {
    streams: Vec<SendStream<T>>,
    repeats: VecDeque<Piece>,
    /// The windows that the receiver grants. None, if the model has no flow control.
    pub(super) window: Option<LinkWindow>,
    turns: u64,
}

impl<T> Streams<T> {
    pub(super) const fn new(has_flow_control: bool) -> Self {
        let window = if has_flow_control { Some(BASE_WINDOW) } else { None };
        Self { streams: Vec::new(), repeats: VecDeque::new(), window, turns: 0 }
    }

    fn stream(&mut self, id: Stream) -> &mut SendStream<T> {
        let index = self.streams.iter().position(|stream| stream.id == id).unwrap_or_else(|| {
            self.streams.push(SendStream {
                id,
                frames: VecDeque::new(),
                written: 0,
                sent: 0,
                acknowledged: 0,
                gaps: BTreeMap::new(),
                unread: 0,
                turn: self.turns,
            });
            self.streams.len() - 1
        });
        self.streams.get_mut(index).expect("the stream was found or added")
    }

    pub(super) fn write(&mut self, id: Stream, bytes: u64, frame: T) {
        let stream = self.stream(id);
        stream.written += bytes;
        stream.frames.push_back((stream.written, frame));
    }

    /// The data to send next. New data may be longer than a packet.
    pub(super) fn next(&self) -> Option<Piece> {
        if let Some(repeat) = self.repeats.front() {
            return Some(*repeat);
        }
        let waiting = self.streams.iter().filter(|stream| stream.sent < stream.written);
        let ready = waiting.map(|stream| (stream, self.stream_credit(stream)));
        let (stream, credit) = ready
            .filter(|(_, credit)| *credit > 0)
            .min_by_key(|(stream, _)| (stream.id.is_bulk(), stream.turn))?;
        let bytes = (stream.written - stream.sent).min(credit).min(self.connection_credit());
        let piece = Piece { stream: stream.id, offset: stream.sent, bytes, is_repeat: false };
        (bytes > 0).then_some(piece)
    }

    fn stream_credit(&self, stream: &SendStream<T>) -> u64 {
        let window = match self.window {
            // One stream stands for the chain of streams of a real node.
            Some(window) if stream.id == Stream::Gossip => window.gossip_bytes(),
            Some(window) => window.stream_bytes(),
            None => u64::MAX,
        };
        window.saturating_sub(stream.credit_used())
    }

    fn connection_credit(&self) -> u64 {
        let window = self.window.map_or(u64::MAX, LinkWindow::connection_bytes);
        window.saturating_sub(self.streams.iter().map(SendStream::credit_used).sum())
    }

    /// Records that `piece`, the start of [`Self::next`], was sent. Passes the frames that the
    /// piece completes to `leave`.
    pub(super) fn sent(&mut self, piece: Piece, is_lost: bool, mut leave: impl FnMut(T)) {
        if piece.is_repeat {
            self.repeats.pop_front();
        }
        self.turns += 1;
        let turn = self.turns;
        let stream = self.stream(piece.stream);
        stream.turn = turn;
        stream.sent = stream.sent.max(piece.offset + piece.bytes);
        if is_lost || piece.is_repeat {
            stream.gaps.insert(piece.offset, !is_lost);
        }
        if is_lost {
            return;
        }
        let open = stream.gaps.iter().find(|(_, is_filled)| !**is_filled);
        let complete = open.map_or(stream.sent, |(offset, _)| *offset);
        while let Some((_, frame)) = stream.frames.pop_front_if(|(end, _)| *end <= complete) {
            leave(frame);
        }
    }

    /// Queues a lost piece for its retransmission.
    pub(super) fn repeat(&mut self, piece: Piece) {
        self.repeats.push_back(Piece { is_repeat: true, ..piece });
    }

    pub(super) fn acknowledge(&mut self, piece: Piece) {
        let stream = self.stream(piece.stream);
        stream.acknowledged = stream.acknowledged.max(piece.offset + piece.bytes);
        if piece.is_repeat {
            stream.gaps.remove(&piece.offset);
        }
        if stream.is_finished() {
            self.streams.retain(|stream| stream.id != piece.stream);
        }
    }

    /// Records that a frame waits for the receiver, or that it no longer does.
    pub(super) fn set_unread(&mut self, id: Stream, bytes: u64, is_unread: bool) {
        let stream = self.stream(id);
        stream.unread =
            if is_unread { stream.unread + bytes } else { stream.unread.saturating_sub(bytes) };
        if stream.is_finished() {
            self.streams.retain(|stream| stream.id != id);
        }
    }

    /// Whether any bytes were never sent.
    pub(super) fn has_unsent(&self) -> bool {
        self.streams.iter().any(|stream| stream.sent < stream.written)
    }

    /// Bytes that were written and are not acknowledged without a gap.
    pub(super) fn backlog(&self) -> u64 {
        self.streams.iter().map(|stream| stream.written - stream.settled()).sum()
    }

    /// Bytes that count against the limit for a slow peer: the unread ones, and the backlog without
    /// answers, which their requests limit. A wider window exempts as many bytes as it adds.
    pub(super) fn queued(&self) -> u64 {
        let queued = |stream: &SendStream<T>| match stream.id {
            Stream::Answer(_) => stream.unread,
            _ => stream.unread + stream.written - stream.settled(),
        };
        let exempt = self.window.map_or(0, LinkWindow::extra_bytes);
        self.streams.iter().map(queued).sum::<u64>().saturating_sub(exempt)
    }
}
