//! Erasures, and the filter that keeps erased and too early readings from a reader.
//!
//! Invariant: a message is one unit. If one of its times is hidden, the whole message is hidden.

use std::ops::Range;

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    digest::StreamId,
    market::batch::Reading,
    time::Time,
    tx::StreamName,
};

use super::FleetReading;

/// The order of an owner to erase the readings of a device in a span of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// `None` for all streams.
    stream: Option<StreamId>,
    span: Range<Time>,
}

impl Erasure {
    /// Creates the erasure of `span` in one stream, or in all streams of a device.
    pub fn new(stream: Option<&StreamName>, span: Range<Time>) -> Self {
        Self { stream: stream.map(StreamName::id), span }
    }

    /// Whether this erasure has each reading of `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.stream.is_none_or(|stream| other.stream == Some(stream))
            && self.span.start <= other.span.start
            && other.span.end <= self.span.end
    }

    /// The span, if the erasure applies to `stream`.
    pub(super) fn span_in(&self, stream: StreamId) -> Option<Range<Time>> {
        self.stream.is_none_or(|own| own == stream).then(|| self.span.clone())
    }
}

impl Encode for Erasure {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_option(self.stream.as_ref(), out);
        self.span.start.encode(out);
        self.span.end.encode(out);
    }
}

impl Decode for Erasure {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let stream = reader.option("stream")?;
        Ok(Self { stream, span: Time::decode(reader)?..Time::decode(reader)? })
    }
}

/// Sorts spans, joins those that touch, and drops empty ones.
pub(super) fn join_spans(spans: impl IntoIterator<Item = Range<Time>>) -> Vec<Range<Time>> {
    let mut spans = Vec::from_iter(spans.into_iter().filter(|span| !span.is_empty()));
    spans.sort_by_key(|span| span.start);
    spans.dedup_by(|later, earlier| {
        let touches = later.start <= earlier.end;
        if touches {
            earlier.end = earlier.end.max(later.end);
        }
        touches
    });
    spans
}

/// Whether no time that a reader sees of `reading` lies in the `hidden` spans. SenML records and
/// points have times of their own, so the time at which such a backlog arrived does not count.
pub fn is_outside(reading: &Reading, hidden: &[Range<Time>]) -> bool {
    if hidden.is_empty() {
        return true;
    }
    let fleet = FleetReading::parse(reading);
    let Reading { time, content_type, bytes } = fleet.as_ref().map_or(reading, |it| &it.reading);
    let rows = weft_formats::decode("", *content_type, bytes, time.as_millis());
    let times = rows.iter().map(|row| Time::from_millis(row.time));
    let mut times = times.chain(rows.is_empty().then_some(*time));
    !times.any(|time| hidden.iter().any(|span| span.contains(&time)))
}
