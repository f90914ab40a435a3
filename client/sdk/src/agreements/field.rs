//! Fields: select the value of each source, and name its unit.

use weft_api::{
    content::{self, Decoded, unit},
    derived::{DerivedStream, Field, FieldError},
    machine_time,
    series::Tags,
};
use weft_core::{agreement::Spec, tx::ContentType};
use weft_templates::SourceRules;
use weft_text::{
    argument::{Argument, FIELD, FIELD_UNIT, TAG, UNIT},
    measurement::guess,
};

use super::{rules::Rules, source::DefinedSource};
use crate::Error;

/// Counters of Shelly and Tasmota, whose payloads state no unit.
const KNOWN_UNITS: [(&str, &str); 4] = [
    ("aenergy.total", "Wh"),
    ("total_act", "Wh"),
    ("total_act_energy", "Wh"),
    ("ENERGY.Total", "kWh"),
];

/// Paths, units and tags of values, each once for all sources, or for each source.
#[derive(Clone, Copy)]
pub struct Fields<'a> {
    pub paths: &'a [String],
    pub units: &'a [String],
    pub tags: &'a [String],
}

/// The value that one source counts.
pub struct Selection {
    pub field: Field,
    /// The stream of the whole readings, if the source takes only the field of each.
    pub origin: Option<String>,
}

impl Fields<'_> {
    pub const fn is_given(&self) -> bool {
        !self.paths.is_empty() || !self.units.is_empty() || !self.tags.is_empty()
    }

    /// The field of the source `index` of `count`, for terms in `unit`.
    pub fn field(&self, index: usize, count: usize, unit: Option<&str>) -> Result<Field, Error> {
        let path = select(FIELD, self.paths, index, count)?.unwrap_or_default();
        let named = select(FIELD_UNIT, self.units, index, count)?.filter(|it| !it.is_empty());
        let sent = named.or(known_unit(path));
        if let Some((from, to)) = sent.zip(unit) {
            unit::convert(0.0, from, to).map_err(|error| {
                Error::usage(error).next(format!("check {FIELD}, {FIELD_UNIT} and {UNIT}"))
            })?;
        }
        Ok(Field::new(path, sent, unit.or(named)).with_tags(self.tags(index, count)?))
    }

    /// As in a query, an only source must have all tags.
    fn tags(&self, index: usize, count: usize) -> Result<Tags, Error> {
        let list = match count {
            1 => self.tags.join(","),
            _ => select(TAG, self.tags, index, count)?.unwrap_or_default().to_owned(),
        };
        list.parse().map_err(|error| Error::usage(error).during(TAG))
    }
}

impl Selection {
    /// The selection of the source `index` of an agreement.
    pub fn of(rules: &Rules, spec: &Spec, sources: &[DefinedSource], index: usize) -> Self {
        let derived = sources.get(index).and_then(DefinedSource::derived);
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
        let is_sensor = |row: &Decoded| self.field.selects(&row.series().tags);
        let with_field = rows.iter().filter(|row| self.field.find(origin, row).is_some());
        let row = with_field.max_by_key(|row| is_sensor(row));
        Ok(self.field.number(origin, row.ok_or(FieldError::Missing)?)?.to_string())
    }

    /// The unit in which a payload counts, if that unit is known.
    pub fn unit(&self, payload: &str) -> Option<String> {
        self.field.unit.clone().or_else(|| {
            let stream = self.origin.as_deref().unwrap_or("value");
            let now_ms = machine_time().as_millis();
            let rows =
                content::decode(stream, guess(payload.as_bytes()), payload.as_bytes(), now_ms);
            rows.iter().find_map(|row| counted_unit(&self.field, stream, row))
        })
    }

    /// The number that a reading of the sensor in `stream` gives to a template with `rules`.
    pub(super) fn number(
        &self,
        rules: Option<SourceRules>,
        stream: &str,
        reading: &Decoded,
    ) -> Result<f64, String> {
        if self.origin.is_some() {
            return self.field.number(stream, reading).map_err(|error| error.to_string());
        }
        // The node shows SenML in CBOR as JSON.
        let content_type = match ContentType(reading.content_type) {
            ContentType::SENML_CBOR => ContentType::SENML_JSON,
            other => other,
        };
        let input = rules.zip(reading.text.as_ref());
        let number = input.and_then(|(rules, text)| rules.number(content_type.0, text.as_bytes()));
        number.map(in_units).ok_or_else(|| "the content is not one number in the unit".to_owned())
    }

    /// The same units for another path, of any sensor.
    pub fn at(&self, path: &str) -> Self {
        let mut field = self.field.clone().with_tags(Tags::default());
        field.path = path.to_owned();
        Self { field, origin: Some("value".to_owned()) }
    }
}

/// The unit of the number that `field` takes from a reading, if the terms or the reading tell it.
pub(super) fn counted_unit(field: &Field, stream: &str, reading: &Decoded) -> Option<String> {
    let stated = || field.find(stream, reading)?.unit.as_deref();
    field.unit.as_deref().or_else(stated).or_else(|| known_unit(&field.path)).map(str::to_owned)
}

fn known_unit(path: &str) -> Option<&'static str> {
    let path = path.replace('/', ".");
    KNOWN_UNITS.iter().find(|(end, _)| path.ends_with(end)).map(|(_, unit)| *unit)
}

pub(super) fn in_units(thousandths: i64) -> f64 {
    thousandths as f64 / 1000.0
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
