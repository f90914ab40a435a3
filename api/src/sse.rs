//! Parser for server-sent events: the part of the HTML standard that nodes use.
//!
//! Input: bytes in chunks of any size. Output: complete events. Invariant: the buffer is limited,
//! by default to [`EVENT_BYTES_MAX`]; longer events are refused.

/// Longest event in bytes: the longest reading in hexadecimal, with a margin for its fields.
pub(crate) const EVENT_BYTES_MAX: usize = 256 * 1024;

/// Server-sent event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServerEvent {
    /// Event kind; empty means `message`.
    pub(crate) kind: String,
    /// Event id, which is the cursor to resume after.
    pub(crate) id: Option<String>,
    /// Event data.
    pub(crate) data: String,
}

/// Error of an event that exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an event is longer than {0} bytes")]
pub(crate) struct TooLong(usize);

/// Incremental parser.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// Bytes of the current line.
    line: Vec<u8>,
    /// Current event.
    open: ServerEvent,
    has_data: bool,
    bytes_max: Option<usize>,
}

impl Parser {
    /// A parser for events of up to `bytes_max`.
    pub(crate) fn with_limit(bytes_max: usize) -> Self {
        Self { bytes_max: Some(bytes_max), ..Self::default() }
    }

    /// Parses the next bytes and appends the events that end in them to `events`.
    pub(crate) fn feed(
        &mut self,
        bytes: &[u8],
        events: &mut impl Extend<ServerEvent>,
    ) -> Result<(), TooLong> {
        let bytes_max = self.bytes_max.unwrap_or(EVENT_BYTES_MAX);
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if self.line.len() + self.open.data.len() > bytes_max {
                return Err(TooLong(bytes_max));
            }
            if self.line.ends_with(b"\n") {
                let line = std::mem::take(&mut self.line);
                let line = String::from_utf8_lossy(&line);
                events.extend(self.end_line(line.trim_end_matches(['\r', '\n'])));
            }
        }
        Ok(())
    }

    fn end_line(&mut self, line: &str) -> Option<ServerEvent> {
        if line.is_empty() {
            let event = std::mem::take(&mut self.open);
            return std::mem::take(&mut self.has_data).then_some(event);
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => value.clone_into(&mut self.open.kind),
            "id" => self.open.id = Some(value.to_owned()),
            "data" => {
                if self.has_data {
                    self.open.data.push('\n');
                }
                self.open.data.push_str(value);
                self.has_data = true;
            }
            // Comments are heartbeats. `retry` is ignored, because the client has its own backoff.
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = ": hello\n\nevent: attached\nid: 7\ndata: {\"a\":1}\n\n\
        id:8\r\ndata:x\r\ndata: y\r\n\r\nevent: empty\nid: 9\n\n: beat\n\ndata\n\n";

    fn event(kind: &str, id: Option<&str>, data: &str) -> ServerEvent {
        ServerEvent { kind: kind.into(), id: id.map(Into::into), data: data.into() }
    }

    #[test]
    fn events_are_independent_of_chunk_boundaries() {
        let expected = [
            event("attached", Some("7"), "{\"a\":1}"),
            event("", Some("8"), "x\ny"),
            event("", None, ""),
        ];
        for size in 1..=TEXT.len() {
            let (mut parser, mut events) = (Parser::default(), Vec::new());
            for piece in TEXT.as_bytes().chunks(size) {
                parser.feed(piece, &mut events).unwrap();
            }
            assert_eq!(events, expected, "in pieces of {size}");
        }
    }

    #[test]
    fn an_event_above_the_limit_is_refused() {
        let mut events = Vec::new();
        let endless_line = vec![b'x'; EVENT_BYTES_MAX + 1];
        assert_eq!(
            Parser::default().feed(&endless_line, &mut events),
            Err(TooLong(EVENT_BYTES_MAX))
        );
        let mut parser = Parser::default();
        let line = [b"data: ".as_slice(), &[b'x'; 1_000], b"\n"].concat();
        let fed = (0..1_000).try_for_each(|_| parser.feed(&line, &mut events));
        assert_eq!((fed, events), (Err(TooLong(EVENT_BYTES_MAX)), Vec::new()));
    }
}
