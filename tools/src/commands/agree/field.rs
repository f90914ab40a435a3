//! Field flags: select the value of each source, and name its unit.

use weft_client::host::content::{self, unit};
use weft_core::agreement::Spec;
use weft_gateway::derived::{DerivedStream, Field, FieldError};
use weft_sdk::{agreements::rules::Rules, content::guess};

use crate::failure::Failure;

/// Counters of Shelly and Tasmota, whose payloads state no unit.
const KNOWN_UNITS: [(&str, &str); 4] = [
    ("aenergy.total", "Wh"),
    ("total_act", "Wh"),
    ("total_act_energy", "Wh"),
    ("ENERGY.Total", "kWh"),
];

#[derive(Debug, clap::Args)]
pub(super) struct FieldArgs {
    /// The only value of a payload that counts, such as temp or aenergy.total; once for all
    /// sources, or for each
    #[arg(long, global = true, value_name = "PATH")]
    field: Vec<String>,
    /// Unit of values that state none, such as degF or Wh; once for all sources, or for each
    /// [default: the unit of the terms, or of the Shelly or Tasmota counter]
    #[arg(long, global = true, value_name = "UNIT")]
    field_unit: Vec<String>,
}

/// The value that one source counts.
pub(super) struct Selection {
    pub(super) field: Field,
    /// The stream of the whole readings, if the source takes only the field of each.
    pub(super) origin: Option<String>,
}

impl FieldArgs {
    pub(super) const fn is_given(&self) -> bool {
        !self.field.is_empty() || !self.field_unit.is_empty()
    }

    /// The field of the source `index` of `count`, for terms in `unit`.
    pub(super) fn field(
        &self,
        index: usize,
        count: usize,
        unit: Option<&str>,
    ) -> Result<Field, Failure> {
        let path = select("--field", &self.field, index, count)?.unwrap_or_default();
        let named = select("--field-unit", &self.field_unit, index, count)?;
        let known = KNOWN_UNITS.iter().find(|(end, _)| path.replace('/', ".").ends_with(end));
        let sent = named.or(known.map(|(_, unit)| *unit));
        if let Some((from, to)) = sent.zip(unit) {
            unit::convert(0.0, from, to).map_err(|error| {
                Failure::usage(error).next("check --field, --field-unit and --unit")
            })?;
        }
        Ok(Field::new(path, sent, unit.or(named)))
    }
}

impl Selection {
    /// The selection of the source `index` of an agreement.
    pub(super) fn of(rules: &Rules, spec: &Spec, index: usize) -> Self {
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
    pub(super) fn content(&self, payload: &str) -> Result<String, FieldError> {
        let Some(origin) = &self.origin else { return Ok(payload.to_owned()) };
        let rows = content::decode(origin, guess(payload.as_bytes()), payload.as_bytes(), 0);
        let row = rows.iter().rfind(|row| self.field.find(origin, row).is_some());
        Ok(self.field.number(origin, row.ok_or(FieldError::Missing)?)?.to_string())
    }

    /// The same units for another path.
    pub(super) fn at(&self, path: &str) -> Self {
        let mut field = self.field.clone();
        field.path = path.to_owned();
        Self { field, origin: Some("value".to_owned()) }
    }
}

fn select<'a>(
    flag: &str,
    values: &'a [String],
    index: usize,
    count: usize,
) -> Result<Option<&'a str>, Failure> {
    if values.len() > 1 && values.len() != count {
        return Err(Failure::usage(format!("{} x {flag} for {count} sources", values.len()))
            .next("write the flag once, or once for each source"));
    }
    Ok(values.get(index).or(values.first()).map(String::as_str))
}
