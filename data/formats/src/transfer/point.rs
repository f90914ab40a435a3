//! Point writer: converts any reading to a point that InfluxDB accepts.
//!
//! InfluxDB is stricter than the parser of this package. It refuses a field that changes its type,
//! the key `time`, repeated and empty tags, unsigned integers, and some backslashes in names.

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap},
    hash::BuildHasher as _,
};

use crate::{Decoded, NamedValue, added, line_protocol::Point, series::mark};

/// Number of fields whose type is remembered, in 17 bytes each. A further field keeps each type.
const FIELDS_MAX: usize = 1 << 20;

/// Keys that InfluxDB uses itself.
const RESERVED: [&str; 3] = ["time", "_field", "_measurement"];

const NS_PER_MS: u64 = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct PointWriter {
    /// The first type of each field, by the hash of its stream and name.
    types: HashMap<u64, FieldType>,
}

pub(super) struct WrittenPoint {
    /// The line up to the end of its fields.
    pub(super) untimed: String,
    /// The digits of the time, in ns.
    pub(super) time: String,
    /// Whether the line is the reading itself, apart from the device in its measurement.
    pub(super) is_as_sent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FieldType {
    Float,
    Integer,
    Boolean,
    String,
}

/// The value of a field, as a line has it.
struct Literal<'a> {
    kind: FieldType,
    text: Cow<'a, str>,
}

impl PointWriter {
    pub(super) fn write(&mut self, stream: &str, decoded: &Decoded) -> WrittenPoint {
        let mut line = String::from(if stream.starts_with('#') { "_" } else { "" });
        push_name(&mut line, stream, &[',', ' ']);
        let point = decoded.point().map(|(point, _)| point);
        // The ledger replaces an implausible time, and the line keeps it.
        let stated = point.as_ref().and_then(|point| u64::try_from(point.time_ns?).ok());
        let stated = stated.filter(|time_ns| time_ns / NS_PER_MS == decoded.time);
        let mut is_as_sent = false;
        match point.filter(|point| has_own_series(point, stream)) {
            Some(point) => {
                push_tags(&mut line, point.tags.iter().map(|(name, value)| (&**name, &**value)));
                let fields = point.fields.iter().zip(point.literals());
                let fields = fields.map(|(field, sent)| (&*field.name, Literal::sent(field, sent)));
                self.push_fields(&mut line, stream, fields);
                is_as_sent = stated.is_some()
                    && line.split_once('/').is_some_and(|(_, rest)| rest == point.untimed());
            }
            None => self.push_series(&mut line, stream, decoded),
        }
        let time_ns = stated.unwrap_or(decoded.time.saturating_mul(NS_PER_MS));
        // A time with 20 digits is the mark of a point that merges, which an import must keep.
        let marked = format!("{time_ns:020}");
        let is_marked = is_as_sent && decoded.text.as_ref().is_some_and(|it| it.ends_with(&marked));
        let time = if is_marked { marked } else { time_ns.to_string() };
        WrittenPoint { untimed: line, time, is_as_sent }
    }

    /// Writes the tags and fields that `/query` shows.
    fn push_series(&mut self, line: &mut String, stream: &str, decoded: &Decoded) {
        let series = decoded.series();
        push_tags(line, series.tags.iter());
        let fields = series.fields.iter();
        let mut fields =
            Vec::from_iter(fields.filter_map(|it| Some((&*it.name, Literal::of(it.value)?))));
        // A point needs a field.
        if fields.is_empty() {
            fields.push(match &decoded.data {
                Some(data) => ("data (hex)", Literal::string(data)),
                None => ("content", Literal::string(decoded.text.as_deref().unwrap_or_default())),
            });
        }
        self.push_fields(line, stream, fields.into_iter());
    }

    fn push_fields<'a>(
        &mut self,
        line: &mut String,
        stream: &str,
        fields: impl Iterator<Item = (&'a str, Literal<'a>)>,
    ) {
        for (number, (name, literal)) in fields.enumerate() {
            line.push(if number == 0 { ' ' } else { ',' });
            let mut key = key_of(name, "field");
            if self.first_type(stream, &key, literal.kind) != literal.kind {
                key += literal.kind.suffix();
            }
            line.extend([&key, "=", &literal.text]);
        }
    }

    fn first_type(&mut self, stream: &str, key: &str, kind: FieldType) -> FieldType {
        let hash = self.types.hasher().hash_one((stream, key));
        if self.types.len() < FIELDS_MAX {
            return *self.types.entry(hash).or_insert(kind);
        }
        self.types.get(&hash).copied().unwrap_or(kind)
    }
}

/// Whether the series of a point have the names of its own tags and fields.
fn has_own_series(point: &Point<'_>, stream: &str) -> bool {
    added::ends_in(stream, &point.measurement)
        && point.fields.iter().all(|field| mark::text_of(field).is_none())
}

fn push_tags<'a>(line: &mut String, tags: impl Iterator<Item = (&'a str, &'a str)>) {
    let mut keys = BTreeSet::new();
    for (name, value) in tags.filter(|(_, value)| !value.is_empty()) {
        let key = key_of(name, "tag");
        if !keys.contains(&key) {
            line.extend([",", &key, "="]);
            push_name(line, value, &[',', ' ', '=']);
            keys.insert(key);
        }
    }
}

/// The escaped name of a tag or a field.
fn key_of(name: &str, role: &str) -> String {
    let mut key = String::new();
    push_name(&mut key, if name.is_empty() { "_" } else { name }, &[',', ' ', '=']);
    if RESERVED.contains(&name) {
        key.extend(["\\ (", role, ")"]);
    }
    key
}

/// A name has no escape for a line end, or for a backslash before a special character.
fn push_name(line: &mut String, name: &str, separators: &[char]) {
    let is_special = |one: &char| one.is_control() || [',', ' ', '=', '"', '\\'].contains(one);
    let mut characters = name.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\\' if characters.peek().is_none_or(is_special) => line.push('_'),
            _ if character.is_control() => line.push('_'),
            _ if separators.contains(&character) => line.extend(['\\', character]),
            _ => line.push(character),
        }
    }
}

impl FieldType {
    /// The end of the key of a field that had another type first.
    const fn suffix(self) -> &'static str {
        match self {
            Self::Float => "\\ (float)",
            Self::Integer => "\\ (integer)",
            Self::Boolean => "\\ (boolean)",
            Self::String => "\\ (string)",
        }
    }
}

impl<'a> Literal<'a> {
    /// `None` for a null.
    fn of(value: &NamedValue) -> Option<Self> {
        value.value.map(Self::float).or_else(|| value.text.as_deref().map(Self::string))
    }

    /// The field of a point, with the type that it had in the text `sent`.
    fn sent(field: &NamedValue, sent: &'a str) -> Self {
        if sent.starts_with('"') {
            return Self::string(field.text.as_deref().unwrap_or_default());
        }
        if sent.starts_with(['t', 'T', 'f', 'F']) {
            return Self { kind: FieldType::Boolean, text: sent.into() };
        }
        let number = field.value.unwrap_or_default();
        let is_plain = sent.trim_start_matches('-').starts_with(|one: char| one.is_ascii_digit())
            && sent.parse::<f64>().is_ok();
        match sent.strip_suffix(['i', 'u']).map(str::parse::<i64>) {
            Some(Ok(it)) => Self { kind: FieldType::Integer, text: format!("{it}i").into() },
            None if is_plain => Self { kind: FieldType::Float, text: sent.into() },
            _ => Self::float(number),
        }
    }

    fn float(number: f64) -> Self {
        Self { kind: FieldType::Float, text: number.to_string().into() }
    }

    /// `influx -import` splits a file at each line end, also inside of a string.
    fn string(text: &str) -> Self {
        let text = text.replace('\\', "\\\\").replace('"', "\\\"");
        let text = text.replace('\n', "\\n").replace('\r', "\\r");
        Self { kind: FieldType::String, text: format!("\"{text}\"").into() }
    }
}
