//! Declaration: the members that a user names as tags or record names, written as a series mark.
//!
//! Invariant: a mark is added after all members, so each value keeps its name and its digits.
//!
//! Left out on purpose: SenML, whose names already contain sender and quantity.

use minicbor::{Decoder, Encoder};
use weft_core::tx::ContentType;

use super::{
    mark::{self, ENTRIES_MAX, MEMBER, Mark, NAME, PATH_BYTES_MAX, SEPARATOR, TAG},
    records::{RecordNames, is_in_list},
};
use crate::{Decoded, NamedValue, decode, form, json::quote, line_protocol};

/// The end of a CBOR map or array without a length.
const CBOR_BREAK: u8 = 0xff;

/// Time of arrival for decoding. It changes no name, but SenML is valid only at a plausible time.
const ANY_TIME_MS: u64 = 1_800_000_000_000;

/// The paths of the members that tell series apart.
#[derive(Clone, Copy, Debug, Default)]
pub struct Declaration<'a> {
    /// Members that are tags.
    pub tags: &'a [String],
    /// Members that name the records of a list.
    pub names: &'a [String],
}

/// Cause for which a declaration is invalid, or lacks its effect on a reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum DeclarationError {
    /// The declaration exceeds a limit.
    #[error(
        "invalid tag fields or name fields; declare at most {ENTRIES_MAX} paths, each of 1 to \
         {PATH_BYTES_MAX} bytes and without {SEPARATOR}"
    )]
    Invalid,
    /// The reading has several values, and none is declared.
    #[error(
        "the reading has no declared member; check the spelling, and declare a member in a list \
         as a name field, and any other as a tag field"
    )]
    Absent,
    /// The reading is marked, but some of its records keep their positions.
    #[error(
        "records of one list have equal or overlong names, so they keep their positions; declare \
         each member that tells them apart as a name field"
    )]
    UnnamedRecords,
    /// The reading is marked, but without a tag whose member is in a list.
    #[error(
        "a tag field is in a list; write its position, as in 3.connectorId, or declare it as a \
         name field"
    )]
    TagInList,
    /// The reading has another mark.
    #[error("the reading declares other members in {MEMBER}; remove one of the two declarations")]
    Conflict,
    /// The format has no place for a mark.
    #[error("the reading cannot hold a declaration; send JSON, CBOR, a form or line protocol")]
    Format,
    /// The mark does not fit.
    #[error("the reading is too long to hold its declaration; split it")]
    TooLong,
}

impl<'a> Declaration<'a> {
    /// Whether no member is declared.
    pub const fn is_empty(&self) -> bool {
        self.tags.is_empty() && self.names.is_empty()
    }

    /// Checks that a mark can hold the paths.
    pub fn check(&self) -> Result<(), DeclarationError> {
        let fits =
            |it: &String| (1..=PATH_BYTES_MAX).contains(&it.len()) && !it.contains(SEPARATOR);
        let is_valid = self.tags.len() + self.names.len() <= ENTRIES_MAX
            && self.tags.iter().chain(self.names).all(fits);
        if is_valid { Ok(()) } else { Err(DeclarationError::Invalid) }
    }

    /// The declared paths that `reading` has.
    pub fn found_in(&self, reading: &Decoded) -> impl Iterator<Item = &'a str> {
        let tags = self.tags.iter().filter(|path| reading.member(path).is_some());
        tags.map(String::as_str).chain(self.names_in(reading))
    }

    /// Adds the mark to a content, which may grow to `bytes_max`. The content stays valid after an
    /// error, so the caller can store it.
    pub fn mark(
        &self,
        stream: &str,
        content_type: ContentType,
        bytes: &mut Vec<u8>,
        bytes_max: usize,
    ) -> Result<(), DeclarationError> {
        if self.is_empty() {
            return Ok(());
        }
        let readings = decode(stream, content_type, bytes, ANY_TIME_MS);
        if readings.iter().all(|reading| self.found_in(reading).next().is_none()) {
            let has_members = readings.iter().any(|reading| reading.values.len() > 1);
            return if has_members { Err(DeclarationError::Absent) } else { Ok(()) };
        }
        let marks = readings.iter().map(|reading| self.new_mark(reading));
        let marks = marks.collect::<Result<Vec<_>, _>>()?;
        if marks.iter().all(Option::is_none) {
            return Ok(());
        }
        let marked = with_marks(content_type, bytes, &marks).ok_or(DeclarationError::Format)?;
        if marked.len() > bytes_max {
            return Err(DeclarationError::TooLong);
        }
        // A limit of the decoder can hide the mark, and a stray separator can join a value.
        let results = decode(stream, content_type, &marked, ANY_TIME_MS);
        let is_read = |(result, mark): (&Decoded, &Option<String>)| {
            mark.is_none() || result.values.iter().find_map(mark::text_of) == mark.as_deref()
        };
        let is_intact =
            results.iter().flat_map(Decoded::leaves).eq(readings.iter().flat_map(Decoded::leaves));
        if !is_intact || results.len() != marks.len() || !results.iter().zip(&marks).all(is_read) {
            return Err(DeclarationError::Format);
        }
        *bytes = marked;
        if results.iter().any(has_unnamed_records) {
            return Err(DeclarationError::UnnamedRecords);
        }
        if readings.iter().any(|reading| self.has_tag_in_list(reading)) {
            return Err(DeclarationError::TagInList);
        }
        Ok(())
    }

    fn has_tag_in_list(&self, reading: &Decoded) -> bool {
        let mut unused =
            self.tags.iter().filter(|it| !self.names.contains(it) && reading.member(it).is_none());
        unused.any(|path| reading.values.iter().any(|value| mark::is_record_member(path, value)))
    }

    fn names_in(&self, reading: &Decoded) -> impl Iterator<Item = &'a str> {
        let has = |name: &&str| reading.values.iter().any(|it| mark::is_record_member(name, it));
        self.names.iter().map(String::as_str).filter(has)
    }

    /// The text of the mark that `reading` lacks.
    fn new_mark(&self, reading: &Decoded) -> Result<Option<String>, DeclarationError> {
        let tags = self.tags.iter().filter_map(|path| reading.member(path));
        let tags = Vec::from_iter(tags.map(|value| value.name.clone()));
        Declaration { tags: &tags, names: &[] }.check()?;
        let names = Vec::from_iter(self.names_in(reading));
        let own = Mark::of(&reading.values);
        if tags.iter().all(|tag| own.tags.contains(&tag.as_str()))
            && names.iter().all(|name| own.names.contains(name))
        {
            return Ok(None);
        }
        if reading.values.iter().any(|it| it.name == MEMBER || mark::text_of(it).is_some()) {
            return Err(DeclarationError::Conflict);
        }
        if reading.point().is_none() && reading.is_senml() {
            return Err(DeclarationError::Format);
        }
        let tags = tags.iter().map(|path| format!("{TAG}{path}"));
        let names = names.iter().map(|path| format!("{NAME}{path}"));
        Ok(Some(Vec::from_iter(tags.chain(names)).join(&SEPARATOR.to_string())))
    }
}

impl Decoded {
    /// The value at `path`, or else the only value outside of lists whose path ends in `path`.
    #[doc(hidden)]
    pub fn member(&self, path: &str) -> Option<&NamedValue> {
        self.find(path).or_else(|| {
            let mut inner = self.values.iter().filter(|value| {
                value.name.strip_suffix(path).is_some_and(|start| start.ends_with('.'))
                    && !is_in_list(&value.name)
            });
            let first = inner.next()?;
            inner.next().is_none().then_some(first)
        })
    }

    /// The text as it was before [`Declaration::mark`]; `None` without such a mark.
    #[doc(hidden)]
    pub fn unmarked_text(&self) -> Option<String> {
        let mark = self.values.iter().find_map(mark::text_of)?;
        let text = self.text.as_deref()?;
        Syntax::ALL.into_iter().find_map(|syntax| {
            let (before, after) = text.rsplit_once(&syntax.addition(mark))?;
            Some([before, after].concat())
        })
    }
}

/// The ways to write a further member in a text.
#[derive(Clone, Copy)]
enum Syntax {
    Object,
    List,
    Point,
    Form,
    /// A form that has another separator than `&`, and no escapes.
    Pairs,
}

impl Syntax {
    const ALL: [Self; 5] = [Self::Object, Self::List, Self::Point, Self::Form, Self::Pairs];

    /// The syntax of a text that is no point, and the end of its last member.
    fn of(text: &str) -> Option<(Self, usize)> {
        let text = text.trim_end_matches('\0').trim_ascii_end();
        match text.trim_start_matches('\u{feff}').trim_ascii_start().as_bytes() {
            [b'{', .., b'}'] => Some((Self::Object, text.len() - 1)),
            [b'[', .., b']'] => Some((Self::List, text.len() - 1)),
            _ if form::parse(text)?.len() == 1 || text.contains('&') => {
                Some((Self::Form, text.len()))
            }
            _ => Some((Self::Pairs, text.len())),
        }
    }

    fn addition(self, mark: &str) -> String {
        match self {
            Self::Object => format!(",\"{MEMBER}\":{}", quote(mark)),
            Self::List => format!(",{{\"{MEMBER}\":{}}}", quote(mark)),
            Self::Point => {
                format!(",{MEMBER}=\"{}\"", mark.replace('\\', "\\\\").replace('"', "\\\""))
            }
            Self::Form => {
                let escaped = String::from_iter(form_urlencoded::byte_serialize(mark.as_bytes()));
                format!("&{MEMBER}={escaped}")
            }
            Self::Pairs => format!(";{MEMBER}={mark}"),
        }
    }
}

/// The content with the mark of each of its readings.
fn with_marks(
    content_type: ContentType,
    bytes: &[u8],
    marks: &[Option<String>],
) -> Option<Vec<u8>> {
    if content_type == ContentType::CBOR {
        return cbor_with_mark(bytes, marks.first()?.as_deref()?);
    }
    let text = str::from_utf8(bytes).ok()?;
    let places = match line_protocol::detect(text) {
        Some(points) => {
            Vec::from_iter(points.iter().map(|it| (Syntax::Point, it.fields_end(text))))
        }
        None => vec![Syntax::of(text)?],
    };
    let mut marked = text.to_owned();
    for ((syntax, at), mark) in places.into_iter().zip(marks).rev() {
        if let Some(mark) = mark {
            marked.insert_str(at, &syntax.addition(mark));
        }
    }
    Some(marked.into_bytes())
}

fn cbor_with_mark(bytes: &[u8], mark: &str) -> Option<Vec<u8>> {
    let mut decoder = Decoder::new(bytes);
    while decoder.probe().tag().is_ok() {
        decoder.tag().ok()?;
    }
    let mut encoder = Encoder::new(bytes.get(..decoder.position())?.to_vec());
    let is_map = decoder.probe().map().is_ok();
    let count = if is_map { decoder.map() } else { decoder.array() }.ok()?;
    let mut members = bytes.get(decoder.position()..)?;
    match count {
        Some(count) if is_map => encoder.map(count.checked_add(1)?),
        Some(count) => encoder.array(count.checked_add(1)?),
        None if is_map => encoder.begin_map(),
        None => encoder.begin_array(),
    }
    .ok()?;
    if count.is_none() {
        members = members.strip_suffix(&[CBOR_BREAK])?;
    }
    encoder.writer_mut().extend(members);
    if !is_map {
        encoder.map(1).ok()?;
    }
    encoder.str(MEMBER).ok()?.str(mark).ok()?;
    if count.is_none() {
        encoder.end().ok()?;
    }
    Some(encoder.into_writer())
}

fn has_unnamed_records(reading: &Decoded) -> bool {
    let mark = Mark::of(&reading.values);
    let records = RecordNames::of(reading, &mark);
    let mut naming = reading.values.iter().filter(|value| mark.name_rank(value).is_some());
    naming.any(|value| !records.is_name(value) && !mark.is_tag(value))
}
