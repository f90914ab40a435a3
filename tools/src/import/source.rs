//! Sources of readings: an argument, a file or standard input.
//!
//! Invariant: at most [`AHEAD_MAX`] readings are read ahead. A regular file is validated as a whole
//! before its first reading is posted; a line of a pipe is posted when it arrives.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
    thread,
};

use encoding_rs::{Encoding, UTF_8};
use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::sync::mpsc;
use weft_api::content::check::check_json;
use weft_core::{params::PAYLOAD_BYTES_MAX, tx::ContentType};
use weft_import::{
    file::{self, Form, ReadingFile},
    lines::{is_json, next_line},
    options::FormatOptions,
    text::{self, Text},
};
use weft_input::Item;

use crate::{failure::Failure, files::platform, output::Output};

/// Maximum number of readings that wait to be posted.
const AHEAD_MAX: usize = 64;

/// A stream of readings.
pub(crate) type Items = BoxStream<'static, Result<Item, Failure>>;

/// The input that the arguments select.
pub(crate) enum Source {
    /// Readings that are posted as they arrive.
    Stream(Items),
    /// A regular file with valid readings.
    File(Box<ReadingFile>),
}

/// The content of a file as one reading.
pub(crate) fn whole_file(
    path: &Path,
    declared: Option<ContentType>,
    output: Output,
) -> Result<Items, Failure> {
    let mut bytes = Vec::new();
    // One byte above the limit shows that a file is too long, without reading all of it.
    let limit = PAYLOAD_BYTES_MAX as u64 + 1;
    let read = File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
    read.map_err(|error| unreadable(path, &error))?;
    let name = path.display().to_string();
    if declared.is_none_or(is_json)
        && bytes.len() <= PAYLOAD_BYTES_MAX
        && let Some(json) = json_text(&bytes)
    {
        match check_json(&json) {
            Ok(()) if json.as_bytes() != bytes => {
                output.note(&format!(
                    "{name}: posting the JSON as plain UTF-8; --content-type raw keeps the bytes"
                ));
                bytes = json.into_bytes();
            }
            Err(error) if declared.is_none() => {
                output.note(&format!("{name} is not posted as JSON: {error}"))
            }
            _ => {}
        }
    }
    Ok(one(&name, bytes))
}

/// Decodes UTF-8, or the encoding of a byte-order mark, if the text begins as a JSON object or
/// array.
fn json_text(bytes: &[u8]) -> Option<String> {
    let (text, _, is_invalid) = UTF_8.decode(bytes);
    (!is_invalid && text.trim_start().starts_with(['{', '['])).then(|| text.into_owned())
}

/// The rows of the table at `path`; `-` is standard input.
pub(crate) fn table(
    path: &Path,
    options: &FormatOptions,
    output: Output,
) -> Result<Items, Failure> {
    match readings(path, Form::Table, options, |_| Ok(()), output)? {
        Source::Stream(items) => Ok(items),
        Source::File(file) => Ok(read_ahead(file.items()?).boxed()),
    }
}

/// The rows of a regular file with JSON Lines or a table, as JSON objects with their times.
pub(crate) fn timed_rows(
    path: &Path,
    options: &FormatOptions,
    output: Output,
) -> Result<impl Iterator<Item = Result<Item, Failure>> + use<>, Failure> {
    let irregular = || {
        Failure::usage(format!("{} is no regular file", path.display()))
            .next("check the name, or save the readings in a file")
    };
    let mut lines = path.is_file().then(|| text::lines(path)).ok_or_else(irregular)??;
    let first = lines.find(|line| !line.as_ref().is_ok_and(|line| line.trim().is_empty()));
    let has_objects = first.transpose()?.is_some_and(|line| line.trim_start().starts_with('{'));
    let form = if has_objects { Form::Lines(None) } else { Form::Table };
    match readings(path, form, options, |_| Ok(()), output)? {
        Source::File(file) => Ok(file.items()?.map(|item| Ok(item?))),
        Source::Stream(_) => Err(irregular()),
    }
}

/// Opens a table or lines. `check` refuses a reading that cannot be posted.
pub(crate) fn readings(
    path: &Path,
    form: Form,
    options: &FormatOptions,
    check: impl Fn(&Item) -> Result<(), Failure>,
    output: Output,
) -> Result<Source, Failure> {
    let file = match path.as_os_str() == "-" {
        true => platform::stdin_file(),
        false => File::open(path),
    };
    let file = file.map_err(|error| unreadable(path, &error))?;
    if !platform::is_regular(&file).map_err(|error| unreadable(path, &error))? {
        let (items, note) = file::live(file, form, options)?;
        if let Some(note) = note {
            output.note(&format!("{}: {note}", path.display()));
        }
        return Ok(Source::Stream(read_ahead(items).boxed()));
    }
    let name = path.display();
    let opened =
        ReadingFile::open(file, form, options, |item| check(item).map_err(|failure| failure.0));
    let (file, notes) = opened.map_err(|failure| failure.during(&name))?;
    for note in notes {
        output.note(&format!("{name}: {note}"));
    }
    if file.count == 0 {
        output.note(&format!("{name}: the file contains no readings"));
    }
    Ok(Source::File(Box::new(file)))
}

/// The lines of standard input. Their bytes stay unchanged, unless a byte-order mark declares text.
pub(crate) fn standard_input() -> Items {
    read_ahead(lines(BufReader::new(io::stdin()))).boxed()
}

pub(crate) fn one(place: &str, bytes: Vec<u8>) -> Items {
    stream::iter([Ok(Item { place: place.to_owned(), bytes, time: None })]).boxed()
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read {}: {error}", path.display()))
}

/// Reads on a separate thread: a read from a terminal or a pipe may block for a long time.
pub(crate) fn read_ahead(
    items: impl Iterator<Item = Result<Item, impl Into<Failure>>> + Send + 'static,
) -> impl Stream<Item = Result<Item, Failure>> + Send {
    let (sender, receiver) = mpsc::channel(AHEAD_MAX);
    thread::spawn(move || {
        for item in items {
            if sender.blocking_send(item.map_err(Into::into)).is_err() {
                return;
            }
        }
    });
    stream::unfold(receiver, |mut receiver| async move {
        let item = receiver.recv().await?;
        Some((item, receiver))
    })
}

/// The lines that are not blank, without their line ends.
fn lines(input: impl BufRead + Send + 'static) -> impl Iterator<Item = Result<Item, Failure>> {
    let mut begun: Option<(Box<dyn BufRead + Send>, u8)> = None;
    let mut unread = Some(input);
    let mut number = 0_u64;
    let mut next = move || {
        if let Some(input) = unread.take() {
            begun = Some(begin(input)?);
        }
        let Some((input, end)) = &mut begun else { return Ok(None) };
        while let Some(bytes) = next_line(input, *end)? {
            number += 1;
            if !bytes.trim_ascii().is_empty() {
                return Ok(Some(Item { place: format!("line {number}"), bytes, time: None }));
            }
        }
        Ok(None)
    };
    std::iter::from_fn(move || {
        let failed = |error: io::Error| Failure::failed(format!("standard input: {error}"));
        next().map_err(failed).transpose()
    })
}

/// The input, decoded if it has a byte-order mark, and the byte that ends its lines.
fn begin(mut input: impl BufRead + Send + 'static) -> io::Result<(Box<dyn BufRead + Send>, u8)> {
    let head = input.fill_buf()?;
    if let Some((encoding, _)) = Encoding::for_bom(head) {
        return Ok((Box::new(BufReader::new(Text::new(input, encoding))), b'\n'));
    }
    let is_old = head.windows(2).any(|pair| pair.first() == Some(&b'\r')) && !head.contains(&b'\n');
    Ok((Box::new(input), if is_old { b'\r' } else { b'\n' }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(input: &'static [u8]) -> Vec<String> {
        let items = lines(input).map(Result::unwrap);
        items.map(|item| String::from_utf8(item.bytes).unwrap()).collect()
    }

    #[test]
    fn splits_lines_at_any_line_end_and_skips_blank_ones() {
        let input = b"one\r\n\n  \ntwo\nlast without end".as_slice();
        let items: Vec<_> = lines(input).map(Result::unwrap).collect();
        let places: Vec<_> = items.iter().map(|item| item.place.as_str()).collect();
        assert_eq!(places, ["line 1", "line 4", "line 5"]);
        assert_eq!(texts(input), ["one", "two", "last without end"]);
        assert_eq!(texts(b"one\rtwo\r"), ["one", "two"]);
    }

    #[test]
    fn skips_the_byte_order_mark() {
        assert_eq!(texts(b"\xef\xbb\xbf{}\n1\n"), ["{}", "1"]);
        assert_eq!(texts(b"\xff\xfe2\x001\x00\n\x003\x00"), ["21", "3"]);
        let raw: Vec<_> = lines(&b"\xff\x00\xb0\n"[..]).map(Result::unwrap).collect();
        assert_eq!(raw[0].bytes, b"\xff\x00\xb0");
    }

    #[test]
    fn cuts_a_line_above_the_maximum_length() {
        let mut lines = lines(BufReader::new(io::repeat(b'x')));
        let length = lines.next().unwrap().unwrap().bytes.len();
        assert!(length > PAYLOAD_BYTES_MAX && length < 2 * PAYLOAD_BYTES_MAX);
    }
}
