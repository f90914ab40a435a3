//! Added values: elements of arrays and fields of forms and points, which rules 1 left as text.
//!
//! Invariant: added values follow the values of rules 1, which keep their names and positions. The
//! exception is a field with the name of the whole text: that field replaces the text.

use std::collections::BTreeSet;

use crate::{NamedValue, Rules, form, json, line_protocol::Point, plain_number, unit};

/// Maximum number of values that are added to one reading; a payload of 16 KiB has fewer. A reading
/// with more values keeps its texts only.
pub const ADDED_VALUES_MAX: usize = 8_192;

/// Maximum length of all added names, in bytes per byte of content. Without a limit, a long path
/// would multiply the size of an array.
const NAME_BYTES_PER_BYTE: usize = 40;

/// Collector that enforces the limits.
pub(crate) struct AddedValues {
    values: Vec<NamedValue>,
    name_bytes_left: usize,
}

impl AddedValues {
    /// `None` beyond a limit.
    pub(crate) fn push(&mut self, value: NamedValue) -> Option<()> {
        self.name_bytes_left = self.name_bytes_left.checked_sub(value.name.len())?;
        (self.values.len() < ADDED_VALUES_MAX).then(|| self.values.push(value))
    }

    /// Returns all values that `fill` finds in `content`, or none.
    fn collect(content: &str, fill: impl FnOnce(&mut Self) -> Option<()>) -> Vec<NamedValue> {
        let mut added =
            Self { values: Vec::new(), name_bytes_left: content.len() * NAME_BYTES_PER_BYTE };
        fill(&mut added).map(|()| added.values).unwrap_or_default()
    }
}

/// Completes the `values` that rules 1 found in `json`. `binary` has the texts of byte strings.
pub(crate) fn to_members(
    rules: Rules,
    mut values: Vec<NamedValue>,
    json: &str,
    bare_name: &str,
    binary: &BTreeSet<String>,
) -> Vec<NamedValue> {
    values
        .extend(AddedValues::collect(json, |added| json::expand_arrays(json, bare_name, 0, added)));
    with_numbers_and_units(rules, values, binary)
}

/// Completes `whole`, the only value that rules 1 found in `text`.
pub(crate) fn to_whole(
    rules: Rules,
    mut whole: NamedValue,
    text: &str,
    binary: &BTreeSet<String>,
) -> Vec<NamedValue> {
    let added = AddedValues::collect(text, |added| {
        if text.starts_with(['{', '[']) {
            return json::expand_document(text, &whole.name, added);
        }
        let fields = form::parse(text)?;
        fields.iter().try_for_each(|field| added.push(NamedValue::text(&field.name, &field.value)))
    });
    whole.value = whole.value.or_else(|| plain_number(text.strip_prefix('"')?.strip_suffix('"')?));
    with_numbers_and_units(rules, join(whole, added), binary)
}

/// Returns the line, the tags and the fields of a point. The name of a field begins with the
/// measurement, unless the stream has that name.
pub(crate) fn to_point(
    rules: Rules,
    point: &Point<'_>,
    stream: &str,
    bare_name: &str,
) -> Vec<NamedValue> {
    let is_named = point.measurement == bare_name
        || (rules >= Rules::V3 && ends_in(stream, &point.measurement));
    let tags = point.tags.iter().map(|(name, value)| NamedValue::text(name, value));
    let mut values: Vec<_> = tags.chain(point.fields.iter().cloned()).collect();
    unit::assign(rules, &mut values);
    let added = AddedValues::collect(point.line, |added| {
        values.into_iter().enumerate().try_for_each(|(index, mut value)| {
            if index >= point.tags.len() && !is_named {
                value.name = format!("{}.{}", point.measurement, value.name);
            }
            added.push(value)
        })
    });
    join(NamedValue::text(bare_name, point.line), added)
}

/// Whether the last levels of a stream name are the measurement.
pub(crate) fn ends_in(stream: &str, measurement: &str) -> bool {
    stream.strip_suffix(measurement).is_some_and(|start| start.is_empty() || start.ends_with('/'))
}

fn join(whole: NamedValue, mut added: Vec<NamedValue>) -> Vec<NamedValue> {
    if added.iter().all(|value| value.name != whole.name) {
        added.insert(0, whole);
    }
    added
}

fn with_numbers_and_units(
    rules: Rules,
    mut values: Vec<NamedValue>,
    binary: &BTreeSet<String>,
) -> Vec<NamedValue> {
    for value in values.iter_mut().filter(|value| value.value.is_none()) {
        value.value =
            value.text.as_deref().filter(|text| !binary.contains(*text)).and_then(plain_number);
    }
    unit::assign(rules, &mut values);
    values
}
