//! Series mark: the member `_weft`, in which a reading declares its tags and record names.
//!
//! `{"ID":7,"kWh":3,"_weft":"tag:ID"}` has the tag `ID=7`. The mark is a part of the signed
//! content, so all readers agree without a setting, and no later declaration changes a reading.
//!
//! Invariant: the mark is an ordinary text for decoding, and neither a tag nor a field.

use super::records::{is_in_list, is_position};
use crate::NamedValue;

pub(super) const MEMBER: &str = "_weft";
pub(super) const TAG: &str = "tag:";
pub(super) const NAME: &str = "name:";
pub(super) const SEPARATOR: char = '|';

/// Maximum number of entries. Further ones have no effect.
pub(super) const ENTRIES_MAX: usize = 16;

/// Maximum length of a path, in bytes. A longer one has no effect.
pub(super) const PATH_BYTES_MAX: usize = 128;

/// The entries of the mark of one reading; none without a mark.
#[derive(Default)]
pub(super) struct Mark<'a> {
    /// The full names of the values that are tags.
    pub(super) tags: Vec<&'a str>,
    /// The members whose values form the name of a record, in this order.
    pub(super) names: Vec<&'a str>,
}

impl<'a> Mark<'a> {
    pub(super) fn of(values: &'a [NamedValue]) -> Self {
        let mut mark = Self::default();
        let Some(text) = values.iter().find_map(text_of) else { return mark };
        for entry in text.split(SEPARATOR).take(ENTRIES_MAX) {
            let path = |kind| entry.strip_prefix(kind).filter(|it| it.len() <= PATH_BYTES_MAX);
            mark.tags.extend(path(TAG));
            mark.names.extend(path(NAME));
        }
        mark
    }

    pub(super) fn is_tag(&self, value: &NamedValue) -> bool {
        self.tags.contains(&value.name.as_str()) && is_stated(value)
    }

    /// The place of `value` in the name of its record.
    pub(super) fn name_rank(&self, value: &NamedValue) -> Option<usize> {
        self.names.iter().position(|member| is_record_member(member, value) && is_stated(value))
    }
}

/// The text of `value` if that value is a mark. An outermost list and a point put a path before
/// its name.
pub(crate) fn text_of(value: &NamedValue) -> Option<&str> {
    let path = value.name.strip_suffix(MEMBER)?;
    let text = value.text.as_deref()?;
    let is_member = path.is_empty() || path.ends_with('.');
    (is_member && (text.starts_with(TAG) || text.starts_with(NAME))).then_some(text)
}

/// Whether `value` is in a record, and its path ends in `member`. Positions make no difference, so
/// `kind`, `list.kind`, `list.0.kind` and `list[*].kind` all fit `list.3.kind`.
pub(super) fn is_record_member(member: &str, value: &NamedValue) -> bool {
    fn parts(path: &str) -> impl Iterator<Item = &str> {
        let mut parts = path.rsplit(['.', '[', ']']);
        // The last part is a position if the record is a list itself.
        let last = parts.next();
        let is_name = |part: &&str| !matches!(*part, "" | "*" | "$") && !is_position(part);
        last.into_iter().chain(parts.filter(is_name))
    }
    let mut actual = parts(&value.name);
    parts(member).all(|part| actual.next() == Some(part)) && is_in_list(&value.name)
}

/// Whether the value is neither null nor empty.
fn is_stated(value: &NamedValue) -> bool {
    value.text.as_ref().map_or(value.value.is_some(), |text| !text.is_empty())
}
