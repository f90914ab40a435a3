//! Start of a live purchase: the chunk at which its next session begins.
//!
//! Invariant: a requested chunk counts whatever earlier runs have left, be it an open channel or
//! the position of a period.

/// The facts from which the start follows.
#[derive(Clone, Copy, Debug)]
pub struct StartRule {
    /// The first unbought chunk at or after the requested one.
    pub requested: Option<u64>,
    /// The start that a period has interrupted.
    pub interrupted: Option<LiveStart>,
    /// The first unbought chunk at or after the position of an open channel.
    pub resumed: Option<u64>,
}

/// The chunk to which a purchase moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LiveStart {
    /// This chunk.
    At(u64),
    /// The next chunk that the seller publishes.
    Next,
}

impl StartRule {
    /// `None` if an open channel stays in its place, or a new one needs no move.
    pub fn decide(self) -> Option<LiveStart> {
        let requested = self.requested.map(LiveStart::At);
        if self.interrupted.is_some() {
            return requested.or(self.interrupted);
        }
        if self.resumed.is_none() || self.resumed == self.requested { None } else { requested }
    }
}
