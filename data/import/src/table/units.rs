//! Units of columns: from a row of units, or from the unit column of each channel.
//!
//! A unit is posted beside its number as `NAME_unit`, which nodes decode. Names stay as they are.

use weft_formats::unit;
use weft_input::InputError;

use super::{cell::Cell, layout::Layout, records::Record};

/// End of the name of the member with the unit of another member.
pub(crate) const UNIT_SUFFIX: &str = "_unit";

/// Names of columns with the unit of the column before them.
const UNIT_COLUMNS: [&str; 3] = ["unit", "units", "einheit"];

/// Words that loggers write in place of a value, in lower case and without punctuation.
const PLACEHOLDERS: &str = "e err error erreur fehler fail failed fault invalid timeout nodata \
    novalue unknown unavailable offline off open short over under overflow overrange ovf ol inf";

/// The unit of each column whose name states none.
#[derive(Clone, Debug)]
pub(super) struct Units(Vec<Option<Source>>);

#[derive(Clone, Debug)]
enum Source {
    Fixed(String),
    NextColumn,
}

impl Units {
    /// Refuses a `row` of units that contradicts a column name.
    pub(super) fn new(layout: &Layout, row: Option<&Record>) -> Result<Self, InputError> {
        let has_units = |name: &&String| {
            let stem = name.trim_end_matches(|one: char| one == '_' || one.is_ascii_digit());
            UNIT_COLUMNS.iter().any(|word| stem.eq_ignore_ascii_case(word))
        };
        // Nodes decode a single column of units by themselves.
        let has_channels = layout.names.iter().filter(has_units).count() > 1;
        let source = |(at, name): (usize, &String)| {
            let field = row.and_then(|row| Some((row.line, bare(row.fields.get(at)?))));
            let stated =
                field.filter(|(_, unit)| Cell::of(unit) == Cell::Text && !is_placeholder(unit));
            Ok(match (unit::of_name(name), stated) {
                (Some(named), Some((line, stated))) if differ(named, stated) => {
                    let cause =
                        format!("line {line} gives the column {name:?} the unit {stated:?}");
                    return Err(InputError::usage(cause).next("correct the name or the unit"));
                }
                _ if layout.names.contains(&format!("{name}{UNIT_SUFFIX}")) => None,
                (Some(_), _) => None,
                (None, Some((_, stated))) => Some(Source::Fixed(stated.to_owned())),
                (None, None) => layout
                    .names
                    .get(at + 1)
                    .filter(|next| has_channels && has_units(next))
                    .map(|_| Source::NextColumn),
            })
        };
        layout.names.iter().enumerate().map(source).collect::<Result<_, _>>().map(Self)
    }

    /// The unit of a field of `row`.
    pub(super) fn of<'a>(&'a self, row: &'a Record, column: usize) -> Option<&'a str> {
        match self.0.get(column)?.as_ref()? {
            Source::Fixed(unit) => Some(unit),
            Source::NextColumn => row.fields.get(column + 1).filter(|unit| !unit.is_empty()),
        }
    }
}

/// Whether a field is a known unit, with or without brackets.
pub(super) fn is_unit(field: &str) -> bool {
    unit::is_known(bare(field))
}

/// Whether a field reports a failed measurement, such as `ERR`, `E01` or `no data`.
pub(super) fn is_placeholder(field: &str) -> bool {
    let word = field.replace(|one: char| !one.is_alphabetic(), "").to_lowercase();
    PLACEHOLDERS.split(' ').any(|known| known == word) && !is_unit(field)
}

/// Whether a field is in brackets, as tables write units.
pub(super) fn is_bracketed(field: &str) -> bool {
    bare(field) != field.trim()
}

fn bare(field: &str) -> &str {
    let inner = field.strip_prefix(['[', '(']).and_then(|rest| rest.strip_suffix([']', ')']));
    inner.unwrap_or(field).trim()
}

fn differ(named: &str, stated: &str) -> bool {
    unit::is_known(stated) && unit::convert(1.0, named, stated) != Ok(1.0)
}
