//! Line-based files: one reading per line, in JSON Lines or plain text.
//!
//! Invariant: either all lines of a file are JSON or none. A malformed JSON line would otherwise be
//! posted as text without a warning.

use std::io::{BufRead, ErrorKind};

use serde_json::Value;
use weft_core::{params::PAYLOAD_BYTES_MAX, tx::ContentType};
use weft_formats::{NamedValue, decode};
use weft_input::InputError;

use super::entry::Entry;

/// The readings of a text with `\n` line ends. `times`: JSON members with the time.
pub(crate) fn entries(
    mut text: impl BufRead,
    times: Vec<String>,
) -> impl Iterator<Item = Result<Entry, InputError>> {
    let mut line = 0;
    std::iter::from_fn(move || {
        loop {
            let bytes = match next_line(&mut text, b'\n') {
                Ok(bytes) => bytes?,
                Err(error) => {
                    return Some(Err(InputError::usage(format!("cannot read it: {error}"))));
                }
            };
            line += 1;
            if !bytes.trim_ascii().is_empty() {
                return Some(entry(line, bytes, &times));
            }
        }
    })
}

/// Reads the next line without its line end. A line above the maximum length is cut and refused
/// later.
pub fn next_line(input: &mut impl BufRead, end: u8) -> std::io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    loop {
        let limit = PAYLOAD_BYTES_MAX as u64 + 2;
        match std::io::Read::take(&mut *input, limit).read_until(end, &mut bytes) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
            Ok(0) => return Ok(None),
            Ok(_) => break,
        }
    }
    while bytes.ends_with(b"\n") || bytes.ends_with(b"\r") {
        bytes.pop();
    }
    Ok(Some(bytes))
}

fn entry(line: u64, bytes: Vec<u8>, times: &[String]) -> Result<Entry, InputError> {
    if times.is_empty() {
        return Ok(Entry { line, bytes, stamp: None });
    }
    serde_json::from_slice::<serde::de::IgnoredAny>(&bytes)
        .map_err(|error| not_json(line, &cause(&error)))?;
    let rows = decode("line", ContentType::JSON, &bytes, 0);
    let is_senml = rows
        .first()
        .is_some_and(|row| row.text.as_ref().is_some_and(|text| text.as_bytes() != bytes));
    if is_senml {
        return Err(InputError::usage(format!("line {line} is SenML, which has its own times"))
            .next("leave out --time"));
    }
    let part = |name: &String| {
        let found = rows.first().and_then(|row| row.find(name)).map(time_text);
        found.filter(|text| !text.is_empty()).ok_or_else(|| {
            InputError::usage(format!("line {line} has no time in the JSON member {name:?}")).next(
                "set the member with the time: --time NAME, or a path such as --time rx.0.time",
            )
        })
    };
    let parts = times.iter().map(part).collect::<Result<Vec<_>, _>>()?;
    Ok(Entry { line, bytes, stamp: Some(parts.join(" ")) })
}

/// The text of a value; a number has no exponent.
fn time_text(value: &NamedValue) -> String {
    let text = value.to_string();
    value.value.filter(|_| text.contains(['e', 'E'])).map_or(text, |number| number.to_string())
}

pub fn is_json(content_type: ContentType) -> bool {
    [ContentType::JSON, ContentType::SENML_JSON].contains(&content_type)
}

/// Checks whether all lines have the same format.
#[derive(Debug, Default)]
pub(crate) struct Shapes {
    /// The first JSON line.
    json: Option<u64>,
    /// The first line that is not a JSON object, and the reason.
    text: Option<(u64, String)>,
    lines: u64,
    /// Number of objects of the last line, if it is an array of them.
    objects: usize,
}

impl Shapes {
    /// Checks a line. `declared`: the content type from the arguments.
    pub(crate) fn add(
        &mut self,
        line: u64,
        bytes: &[u8],
        declared: Option<ContentType>,
    ) -> Result<(), InputError> {
        if declared.is_some_and(|declared| !is_json(declared)) {
            return Ok(());
        }
        self.lines += 1;
        let is_object = bytes.trim_ascii_start().starts_with(b"{");
        let is_array = bytes.trim_ascii_start().starts_with(b"[");
        match serde_json::from_slice::<serde::de::IgnoredAny>(bytes) {
            Ok(_) if is_object || is_array || declared.is_some() => {
                self.json.get_or_insert(line);
            }
            // A number or a word counts as text, as on standard input.
            Ok(_) => drop(self.text.get_or_insert((line, "no object".to_owned()))),
            Err(error) => {
                let text = self.text.get_or_insert_with(|| (line, cause(&error)));
                if is_object || declared.is_some() {
                    return Err(not_json(text.0, &text.1));
                }
            }
        }
        if let (Some(_), Some((line, cause))) = (self.json, &self.text) {
            return Err(not_json(*line, cause));
        }
        let objects = is_array.then(|| serde_json::from_slice::<Vec<Value>>(bytes).ok()).flatten();
        let objects = objects.filter(|all| all.iter().all(Value::is_object));
        self.objects = objects.filter(|_| declared.is_none()).map_or(0, |all| all.len());
        Ok(())
    }

    /// Refuses a file that is a single array: it is unclear whether it is one reading or many.
    pub(crate) fn check(&self) -> Result<(), InputError> {
        if self.lines != 1 || self.objects < 2 {
            return Ok(());
        }
        let cause = format!("the file is one array of {} objects, not one per line", self.objects);
        let next = "post each with `jq -c '.[]' FILE | weft post STREAM -`, or all as one reading \
            with --file FILE";
        Err(InputError::usage(cause).next(next))
    }
}

/// The error without its line number: each line is parsed alone.
fn cause(error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "the value goes on in the next line, or its end is missing".to_owned();
    }
    let text = error.to_string();
    let text = text.rsplit_once(" at line ").map_or(text.as_str(), |(text, _)| text);
    format!("{text}, character {}", error.column())
}

fn not_json(line: u64, cause: &str) -> InputError {
    let next = "write one JSON object per line (`jq -c '.[]' FILE` converts an array), or post all \
        lines as text with --content-type text";
    InputError::usage(format!("line {line} is not a JSON object: {cause}")).next(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, declared: Option<ContentType>) -> Result<usize, String> {
        let mut shapes = Shapes::default();
        let mut count = 0;
        let mut all = || {
            for entry in entries(text.as_bytes(), Vec::new()) {
                let entry = entry?;
                shapes.add(entry.line, &entry.bytes, declared)?;
                count += 1;
            }
            shapes.check()
        };
        all().map_err(|failure: InputError| format!("{failure:?}"))?;
        Ok(count)
    }

    #[test]
    fn accepts_json_on_all_lines_or_on_none() {
        for (text, count) in [
            ("{\"v\":1}\n  \n\n{\"v\":2}\n", 2),
            ("[{\"n\":\"a\",\"v\":1}]\n[{\"n\":\"a\",\"v\":2},{\"n\":\"b\",\"v\":2}]\n", 2),
            ("21.4\n21.5\n", 2),
            ("[INFO] started\n12:00 [WARN] hot\n", 2),
            ("", 0),
        ] {
            assert_eq!(check(text, None), Ok(count), "{text:?}");
        }
        for (text, part) in [
            ("{\"v\":1}\n{\"v\":2,}\n", "line 2"),
            ("{\"v\":NaN}\n", "line 1"),
            ("// units: C\n{\"v\":1}\n", "line 1"),
            ("{\"v\":1}\n21.4\n", "line 2"),
            ("[\n{\"v\":1},\n{\"v\":2}\n]\n", "line 1"),
            ("[{\"v\":1},{\"v\":2}]\n", "one array of 2 objects"),
        ] {
            let failure = check(text, None).unwrap_err();
            assert!(failure.contains(part), "{text:?}: {failure}");
        }
        assert_eq!(check("{\"v\":1}\n{oops\n", Some(ContentType::TEXT)), Ok(2));
        assert_eq!(check("[{\"v\":1},{\"v\":2}]\n", Some(ContentType::JSON)), Ok(1));
        for declared in [ContentType::JSON, ContentType::SENML_JSON] {
            assert!(check("21.4\noops\n", Some(declared)).unwrap_err().contains("line 2"));
        }
    }

    #[test]
    fn reads_the_time_of_a_line_from_its_members() {
        let stamps = |text: &str, times: &[&str]| {
            let times = times.iter().map(|name| (*name).to_owned()).collect();
            let entries = entries(text.as_bytes(), times);
            entries.map(|entry| entry.map(|entry| entry.stamp).ok().flatten()).collect::<Vec<_>>()
        };
        let text = "{\"t\":1796803200.5,\"d\":\"2026-12-09\",\"c\":\"8:00\"}\n";
        assert_eq!(stamps(text, &["t"]), [Some("1796803200.5".to_owned())]);
        assert_eq!(stamps(text, &["d", "c"]), [Some("2026-12-09 8:00".to_owned())]);
        assert_eq!(stamps(text, &["x"]), [None]);
    }
}
