//! Line protocol of InfluxDB: `measurement,tag=a field=1.5,count=7i 1795154400000000000`.
//!
//! A backslash escapes a comma, a space or `=` in a name, and a quote or a backslash in a string. A
//! string can contain line ends. Empty lines and lines that begin with `#` are skipped.

use std::{borrow::Cow, iter, str::FromStr};

use weft_core::time::Time;

use crate::NamedValue;

/// One line: the values of a measurement at one time.
#[derive(Clone, Debug, PartialEq)]
pub struct Point<'a> {
    /// Name of the measurement.
    pub measurement: Cow<'a, str>,
    /// Names and values of the tags.
    pub tags: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The fields; at least one.
    pub fields: Vec<NamedValue>,
    /// The line as sent.
    pub line: &'a str,
    /// The stated time, in ns since the Unix epoch.
    pub time_ns: Option<i64>,
    /// The line up to the end of its fields.
    untimed: &'a str,
}

impl Point<'_> {
    /// The stated time, rounded down to milliseconds. A time before 1970 is zero.
    pub fn time(&self) -> Option<Time> {
        self.time_ns.map(|ns| Time::from_millis(u64::try_from(ns).unwrap_or(0) / 1_000_000))
    }

    /// The line with its time in nanoseconds, so that a reader needs no precision.
    pub fn to_line(&self) -> String {
        self.time_ns.map_or_else(|| self.untimed.to_owned(), |ns| format!("{} {ns}", self.untimed))
    }

    /// The offset after the last field in `text`, from which the point was parsed.
    pub(crate) fn fields_end(&self, text: &str) -> usize {
        self.untimed.as_ptr().addr() - text.as_ptr().addr() + self.untimed.len()
    }
}

impl<'a> Point<'a> {
    /// The line up to the end of its fields.
    pub(crate) const fn untimed(&self) -> &'a str {
        self.untimed
    }

    /// The value of each field as it was written, such as `7i` or `"on"`.
    pub(crate) fn literals(&self) -> impl Iterator<Item = &'a str> {
        let mut scanner = Scanner(self.untimed);
        scanner.unescape(&[' '], &SEPARATORS);
        scanner.0 = scanner.0.trim_start_matches(BLANKS);
        iter::from_fn(move || {
            scanner.key()?;
            let start = scanner.0;
            scanner.field("").ok()?;
            let literal = scanner.since(start);
            scanner.skip(',');
            Some(literal)
        })
    }
}

/// Unit of the times of a request: `ns`, `us`, `ms`, `s`, `m` or `h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Precision {
    unit_ns: i64,
}

impl Precision {
    /// The default of InfluxDB.
    pub const NANOSECONDS: Self = Self { unit_ns: 1 };

    /// The only unit up to seconds in which a time can lie between 1974 and 2262.
    const fn of_magnitude(time: i64) -> Self {
        let unit_ns = match time.unsigned_abs().checked_ilog10() {
            None | Some(..=10) => 1_000_000_000,
            Some(11..=13) => 1_000_000,
            Some(14..=16) => 1_000,
            Some(_) => 1,
        };
        Self { unit_ns }
    }
}

impl FromStr for Precision {
    type Err = PrecisionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let unit_ns = match text.to_ascii_lowercase().as_str() {
            "n" | "ns" | "nanosecond" => 1,
            "u" | "us" | "µ" | "µs" | "microsecond" => 1_000,
            "ms" | "millisecond" => 1_000_000,
            "s" | "second" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return Err(PrecisionError(text.to_owned())),
        };
        Ok(Self { unit_ns })
    }
}

/// Text that is not a precision.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown precision {0:?}; use ns, us, ms, s, m or h")]
pub struct PrecisionError(String);

/// A line that is not a point.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid line protocol in line {line}: {cause}")]
#[non_exhaustive]
pub struct LineError {
    /// Number of the line, from 1.
    pub line: usize,
    /// The violated rule.
    pub cause: &'static str,
}

/// Parses each line, and continues after an invalid line. Without `precision`, the magnitude of
/// each time gives its unit.
pub fn parse(
    text: &str,
    precision: Option<Precision>,
) -> impl Iterator<Item = Result<Point<'_>, LineError>> {
    let mut rest = text.trim_start_matches('\u{feff}');
    let mut next_line = 1;
    iter::from_fn(move || {
        while !rest.is_empty() {
            let mut scanner = Scanner(rest.trim_start_matches(BLANKS));
            let line = next_line;
            let is_skipped = scanner.is_at_line_end() || scanner.0.starts_with('#');
            let point = (!is_skipped).then(|| scanner.point(precision));
            scanner.take_until(&['\n']);
            scanner.skip('\n');
            next_line += scanner.since(rest).matches('\n').count();
            rest = scanner.0;
            if let Some(point) = point {
                return Some(point.map_err(|cause| LineError { line, cause }));
            }
        }
        None
    })
}

/// Returns the points if all of `text` is line protocol. JSON and `a=1 b=2` are other formats.
pub fn detect(text: &str) -> Option<Vec<Point<'_>>> {
    if !text.contains('=') {
        return None;
    }
    let is_named = |point: &Point<'_>| {
        !point.measurement.contains('=') && !point.measurement.starts_with(['{', '['])
    };
    let points: Vec<_> =
        parse(text, None).map(|point| point.ok().filter(is_named)).collect::<Option<_>>()?;
    (!points.is_empty()).then_some(points)
}

/// Returns the point if `text` is exactly one, with any measurement.
pub(crate) fn single(text: &str) -> Option<Point<'_>> {
    let mut points = text.contains('=').then(|| parse(text, None))?;
    points.next()?.ok().filter(|_| points.next().is_none())
}

/// Maximum number of tags, and of fields, of a point. A parsed field needs 30 times its bytes.
const PARTS_MAX: usize = 65_536;

const BLANKS: [char; 3] = [' ', '\t', '\r'];

/// Characters that a backslash escapes in a name.
const SEPARATORS: [char; 3] = [',', ' ', '='];

/// The unread text.
struct Scanner<'a>(&'a str);

impl<'a> Scanner<'a> {
    fn point(&mut self, precision: Option<Precision>) -> Result<Point<'a>, &'static str> {
        let start = self.0;
        let measurement = self.name().ok_or("the line must begin with a measurement")?;
        let mut tags = Vec::new();
        let mut fields = Vec::new();
        while self.skip(',') {
            if tags.len() == PARTS_MAX {
                return Err("too many tags; omit some");
            }
            tags.push(self.key().zip(self.name()).ok_or("write each tag as name=value")?);
        }
        self.0 = self.0.trim_start_matches(BLANKS);
        while fields.is_empty() || self.skip(',') {
            if fields.len() == PARTS_MAX {
                return Err("too many fields; split the point");
            }
            let name = self
                .key()
                .ok_or("write each field as name=value, and a space in a name as \"\\ \"")?;
            fields.push(self.field(&name)?);
        }
        let untimed = self.since(start);
        let time_ns = match self.take_until(&['\n']).trim_end_matches(BLANKS) {
            "" => None,
            time => Some(nanoseconds(time, precision)?),
        };
        let line = self.since(start).trim_end_matches(BLANKS);
        Ok(Point { measurement, tags, fields, line, untimed, time_ns })
    }

    fn name(&mut self) -> Option<Cow<'a, str>> {
        Some(self.unescape(&[',', ' ', '\n'], &SEPARATORS)).filter(|name| !name.is_empty())
    }

    fn key(&mut self) -> Option<Cow<'a, str>> {
        let key = self.unescape(&[',', ' ', '=', '\n'], &SEPARATORS);
        (!key.is_empty() && self.skip('=')).then_some(key)
    }

    fn field(&mut self, name: &str) -> Result<NamedValue, &'static str> {
        if self.skip('"') {
            let mut string = Self(self.0);
            let text = string.unescape(&['"'], &['"', '\\']);
            self.0 = string.0.strip_prefix('"').ok_or("a string lacks its closing quote")?;
            return Ok(NamedValue::quoted(name, &text));
        }
        let digits = match self.take_until(&[',', ' ', '\t', '\r', '\n']) {
            "t" | "T" | "true" | "True" | "TRUE" => "1",
            "f" | "F" | "false" | "False" | "FALSE" => "0",
            text => {
                let signed = text.strip_suffix('i').filter(|digits| digits.parse::<i64>().is_ok());
                let unsigned =
                    text.strip_suffix('u').filter(|digits| digits.parse::<u64>().is_ok());
                signed.or(unsigned).unwrap_or(text)
            }
        };
        let number = Some(NamedValue::number_or_text(name, digits)).filter(|it| it.value.is_some());
        number.ok_or("a field must be a finite number, true, false, or a string in double quotes")
    }

    /// Reads up to one of `ends` that no backslash escapes.
    fn unescape(&mut self, ends: &[char], escaped: &[char]) -> Cow<'a, str> {
        let mut text = Cow::Borrowed("");
        loop {
            text += self.take(self.0.find(|one| one == '\\' || ends.contains(&one)));
            if !self.skip('\\') {
                return text;
            }
            text += if self.0.starts_with(escaped) { self.take(Some(1)) } else { "\\" };
        }
    }

    fn take_until(&mut self, ends: &[char]) -> &'a str {
        self.take(self.0.find(ends))
    }

    /// Reads this many bytes, or all bytes.
    fn take(&mut self, bytes: Option<usize>) -> &'a str {
        let taken;
        (taken, self.0) = self.0.split_at(bytes.unwrap_or(self.0.len()));
        taken
    }

    fn skip(&mut self, character: char) -> bool {
        self.0.strip_prefix(character).map(|rest| self.0 = rest).is_some()
    }

    fn is_at_line_end(&self) -> bool {
        self.0.is_empty() || self.0.starts_with('\n')
    }

    /// The text that was read since `start` was the unread text.
    const fn since(&self, start: &'a str) -> &'a str {
        start.split_at(start.len() - self.0.len()).0
    }
}

fn nanoseconds(text: &str, precision: Option<Precision>) -> Result<i64, &'static str> {
    let time = text.strip_prefix(BLANKS).and_then(|digits| digits.trim_ascii().parse().ok());
    let time: i64 =
        time.ok_or("only an integer time can follow the fields; separate fields by commas")?;
    let Precision { unit_ns } = precision.unwrap_or_else(|| Precision::of_magnitude(time));
    time.checked_mul(unit_ns)
        .ok_or("the time is outside of the years 1678 to 2261; check the precision")
}
