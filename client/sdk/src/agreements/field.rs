//! Fields: select the value of each source, and name its unit.

use weft_client::host::{
    content::{self, unit},
    derived::{DerivedStream, Field, FieldError},
};
use weft_core::agreement::Spec;

use super::rules::Rules;
use crate::{
    Error,
    argument::{Argument, FIELD, FIELD_UNIT, UNIT},
    content::guess,
};

/// Counters of Shelly and Tasmota, whose payloads state no unit.
const KNOWN_UNITS: [(&str, &str); 4] = [
    ("aenergy.total", "Wh"),
    ("total_act", "Wh"),
    ("total_act_energy", "Wh"),
    ("ENERGY.Total", "kWh"),
];

/// Paths and units of values, each once for all sources, or for each source.
#[derive(Clone, Copy)]
pub struct Fields<'a> {
    pub paths: &'a [String],
    pub units: &'a [String],
}

/// The value that one source counts.
pub struct Selection {
    pub field: Field,
    /// The stream of the whole readings, if the source takes only the field of each.
    pub origin: Option<String>,
}

impl Fields<'_> {
    pub const fn is_given(&self) -> bool {
        !self.paths.is_empty() || !self.units.is_empty()
    }

    /// The field of the source `index` of `count`, for terms in `unit`.
    pub fn field(&self, index: usize, count: usize, unit: Option<&str>) -> Result<Field, Error> {
        let path = select(FIELD, self.paths, index, count)?.unwrap_or_default();
        let named = select(FIELD_UNIT, self.units, index, count)?;
        let known = KNOWN_UNITS.iter().find(|(end, _)| path.replace('/', ".").ends_with(end));
        let sent = named.or(known.map(|(_, unit)| *unit));
        if let Some((from, to)) = sent.zip(unit) {
            unit::convert(0.0, from, to).map_err(|error| {
                Error::usage(error).next(format!("check {FIELD}, {FIELD_UNIT} and {UNIT}"))
            })?;
        }
        Ok(Field::new(path, sent, unit.or(named)))
    }
}

impl Selection {
    /// The selection of the source `index` of an agreement.
    pub fn of(rules: &Rules, spec: &Spec, index: usize) -> Self {
        let derived =
            spec.sources.get(index).and_then(|one| DerivedStream::parse(one.stream.as_str()));
        if let Some(DerivedStream { origin, field, .. }) = derived {
            return Self { field, origin: Some(origin) };
        }
        let rules = rules.of_source(spec, index);
        let unit = rules.as_ref().and_then(|rules| str::from_utf8(rules.trace.unit()).ok());
        Self { field: Field::new("", None, unit.filter(|unit| !unit.is_empty())), origin: None }
    }

    /// The content that the source posts for a payload.
    pub fn content(&self, payload: &str) -> Result<String, FieldError> {
        let Some(origin) = &self.origin else { return Ok(payload.to_owned()) };
        let rows = content::decode(origin, guess(payload.as_bytes()), payload.as_bytes(), 0);
        let row = rows.iter().rfind(|row| self.field.find(origin, row).is_some());
        Ok(self.field.number(origin, row.ok_or(FieldError::Missing)?)?.to_string())
    }

    /// The same units for another path.
    pub fn at(&self, path: &str) -> Self {
        let mut field = self.field.clone();
        field.path = path.to_owned();
        Self { field, origin: Some("value".to_owned()) }
    }
}

fn select(
    argument: Argument,
    values: &[String],
    index: usize,
    count: usize,
) -> Result<Option<&str>, Error> {
    if values.len() > 1 && values.len() != count {
        return Err(Error::usage(format!("{} x {argument} for {count} sources", values.len()))
            .next("write it once, or once for each source"));
    }
    Ok(values.get(index).or(values.first()).map(String::as_str))
}
