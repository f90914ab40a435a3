//! SenML (RFC 8428): parses, validates and resolves packs (section 4.6).
//!
//! Invariant: a [`Pack`] has no base fields, and all its times are absolute and ascending.
//!
//! Unknown fields are ignored, as section 4.4 requires. A pack with an unknown field that ends in
//! `_` is refused, because such a field must be understood.
//!
//! Two rules differ from the RFC, because readings would otherwise be lost or get wrong times.
//! Names may begin with a slash, as LwM2M devices write them, and relative times are never in the
//! future.

mod cbor;
mod encode;
mod json;

use weft_core::time::Time;

pub use self::cbor::transcode;
pub(crate) use self::{encode::to_json, json::has_known_fields_only};
use crate::{
    check::{TimeError, TimeUnit},
    decimal::Decimal,
};

/// Maximum records per pack.
const RECORDS_MAX: usize = 1_024;

/// Maximum length of the resolved names and units of a pack, in bytes. Without a limit, a long base
/// name would multiply the size of a pack by the number of its records.
const NAME_BYTES_MAX: usize = 64 * 1024;

/// Limit below which times, in seconds, are relative to now (section 4.5.3).
const RELATIVE_BELOW: i128 = 1 << 28;

/// Version of RFC 8428. Resolved records omit this default (section 4.6).
const VERSION: i128 = 10;

/// CBOR labels of the fields (section 6, table 4).
const BASE_VERSION: i64 = -1;
const BASE_NAME: i64 = -2;
const BASE_TIME: i64 = -3;
const BASE_UNIT: i64 = -4;
const BASE_VALUE: i64 = -5;
const BASE_SUM: i64 = -6;
const NAME: i64 = 0;
const UNIT: i64 = 1;
const VALUE: i64 = 2;
const TEXT: i64 = 3;
const BOOL: i64 = 4;
const SUM: i64 = 5;
const TIME: i64 = 6;
const UPDATE: i64 = 7;
const DATA: i64 = 8;

/// Names of the fields in JSON, with their labels.
const FIELDS: [(&str, i64); 15] = [
    ("bver", BASE_VERSION),
    ("bn", BASE_NAME),
    ("bt", BASE_TIME),
    ("bu", BASE_UNIT),
    ("bv", BASE_VALUE),
    ("bs", BASE_SUM),
    ("n", NAME),
    ("u", UNIT),
    ("v", VALUE),
    ("vs", TEXT),
    ("vb", BOOL),
    ("s", SUM),
    ("t", TIME),
    ("ut", UPDATE),
    ("vd", DATA),
];

/// Resolved pack.
#[derive(Debug)]
pub struct Pack {
    pub(crate) records: Vec<Resolved>,
    /// Whether all records were sent with absolute times.
    is_absolute: bool,
    /// Lowest and highest time that was not sent as a relative time, in whole seconds.
    stated: Option<(i128, i128)>,
}

impl Pack {
    /// Parses SenML in JSON. Relative times count from `now`.
    pub fn from_json(text: &str, now: Time) -> Result<Self, SenmlError> {
        Self::new(json::parse(text)?, now)
    }

    /// Parses SenML in CBOR. Relative times count from `now`.
    pub fn from_cbor(bytes: &[u8], now: Time) -> Result<Self, SenmlError> {
        Self::new(cbor::parse(bytes)?, now)
    }

    /// Encodes the pack as deterministic CBOR (RFC 8949 section 4.2).
    pub fn to_cbor(&self) -> Vec<u8> {
        encode::to_cbor(&self.records)
    }

    /// Time of the newest record, if all records were sent with absolute times.
    pub fn absolute_time(&self) -> Option<Time> {
        self.records.last().filter(|_| self.is_absolute).map(Resolved::time)
    }

    /// Checks that the absolute times of the pack are plausible at `now`.
    pub fn check_times(&self, now: Time) -> Result<(), TimeError> {
        let Some((lowest, highest)) = self.stated else { return Ok(()) };
        TimeUnit::Seconds.check(highest, now)?;
        TimeUnit::Seconds.check(lowest, now).map(drop)
    }

    fn new(records: Vec<Record>, now: Time) -> Result<Self, SenmlError> {
        let now = Decimal::new(i128::from(now.as_millis()), -3).unwrap_or(Decimal::ZERO);
        let mut records = resolve(records)?;
        let is_absolute = records.iter().all(|record| is_absolute(record.time));
        let seconds = records.iter().filter_map(|record| record.time.scaled(0));
        let seconds = seconds.filter(|seconds| *seconds >= RELATIVE_BELOW);
        let stated = seconds.clone().min().zip(seconds.max());
        date(&mut records, now)?;
        Ok(Self { records, is_absolute, stated })
    }
}

/// Reason why bytes are not a SenML pack.
#[derive(Debug, thiserror::Error)]
pub enum SenmlError {
    /// The text is not a JSON array of objects.
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The bytes are not a CBOR array of maps.
    #[error("invalid CBOR: {0}")]
    Cbor(#[from] minicbor::decode::Error),
    /// The pack violates this rule.
    #[error("invalid SenML: {0}")]
    Invalid(&'static str),
    /// SenML does not allow this name.
    #[error("invalid SenML name {0:?}")]
    Name(String),
}

/// Returns the label of the field `name`. `Err` for an unknown field that must be understood.
fn label(name: &str) -> Result<Option<i64>, SenmlError> {
    let found = FIELDS.iter().find(|(text, _)| *text == name).map(|(_, label)| *label);
    if found.is_none() && name.ends_with('_') {
        return Err(invalid("an unknown field ends with _ and must be understood"));
    }
    Ok(found)
}

/// Value of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FieldValue {
    Number(Decimal),
    Text(String),
    Bool(bool),
    Data(Vec<u8>),
}

/// Record as received.
#[derive(Clone, Debug, Default)]
struct Record {
    base_name: Option<String>,
    base_time: Option<Decimal>,
    base_unit: Option<String>,
    base_value: Option<Decimal>,
    base_sum: Option<Decimal>,
    version: Option<Decimal>,
    name: Option<String>,
    unit: Option<String>,
    value: Option<FieldValue>,
    sum: Option<Decimal>,
    time: Option<Decimal>,
    update: Option<Decimal>,
}

impl Record {
    /// Sets the field `label`, once and with a value of its type.
    fn set(&mut self, label: i64, field_value: FieldValue) -> Result<(), SenmlError> {
        match (label, field_value) {
            (BASE_VERSION, FieldValue::Number(number)) => once(&mut self.version, number),
            (BASE_NAME, FieldValue::Text(text)) => once(&mut self.base_name, text),
            (BASE_TIME, FieldValue::Number(number)) => once(&mut self.base_time, number),
            (BASE_UNIT, FieldValue::Text(text)) => once(&mut self.base_unit, text),
            (BASE_VALUE, FieldValue::Number(number)) => once(&mut self.base_value, number),
            (BASE_SUM, FieldValue::Number(number)) => once(&mut self.base_sum, number),
            (NAME, FieldValue::Text(text)) => once(&mut self.name, text),
            (UNIT, FieldValue::Text(text)) => once(&mut self.unit, text),
            (VALUE, field_value @ FieldValue::Number(_))
            | (TEXT, field_value @ FieldValue::Text(_))
            | (BOOL, field_value @ FieldValue::Bool(_))
            | (DATA, field_value @ FieldValue::Data(_)) => once(&mut self.value, field_value),
            (SUM, FieldValue::Number(number)) => once(&mut self.sum, number),
            (TIME, FieldValue::Number(number)) => once(&mut self.time, number),
            (UPDATE, FieldValue::Number(number)) => once(&mut self.update, number),
            (BASE_SUM..=DATA, _) => Err(invalid("a field has a value of the wrong type")),
            // Unknown fields are ignored.
            _ => Ok(()),
        }
    }
}

fn once<T>(field: &mut Option<T>, value: T) -> Result<(), SenmlError> {
    match field.replace(value) {
        None => Ok(()),
        Some(_) => Err(invalid("a record has a duplicate field or more than one value")),
    }
}

/// Record without base fields.
#[derive(Debug)]
pub(crate) struct Resolved {
    pub(crate) name: String,
    pub(crate) unit: Option<String>,
    pub(crate) value: Option<FieldValue>,
    pub(crate) sum: Option<Decimal>,
    time: Decimal,
    update: Option<Decimal>,
    version: Option<Decimal>,
}

impl Resolved {
    /// Time of the record, rounded down to milliseconds.
    pub(crate) fn time(&self) -> Time {
        Time::from_millis(self.time.thousandths().expect("an absolute time fits into 64 bits"))
    }
}

/// Applies the base fields. Relative times stay relative.
fn resolve(records: Vec<Record>) -> Result<Vec<Resolved>, SenmlError> {
    if records.len() > RECORDS_MAX {
        return Err(invalid("a pack has more than 1,024 records"));
    }
    let mut base = Record::default();
    let mut resolved = Vec::new();
    let mut name_bytes = 0;
    for record in records {
        if record.version.is_some() && base.version.is_some() && record.version != base.version {
            return Err(invalid("the records have different versions"));
        }
        base = Record {
            base_name: record.base_name.or(base.base_name),
            base_time: record.base_time.or(base.base_time),
            base_unit: record.base_unit.or(base.base_unit),
            base_value: record.base_value.or(base.base_value),
            base_sum: record.base_sum.or(base.base_sum),
            version: record.version.or(base.version),
            ..Record::default()
        };
        let is_named = record.name.is_some() || record.time.is_some();
        if !is_named && record.value.is_none() && record.sum.is_none() {
            // The record contains only base fields.
            continue;
        }
        let sum = total(base.base_sum, record.sum)?;
        let value = match record.value {
            Some(FieldValue::Number(value)) => {
                total(base.base_value, Some(value))?.map(FieldValue::Number)
            }
            None if sum.is_none() => base.base_value.map(FieldValue::Number),
            other => other,
        };
        if value.is_none() && sum.is_none() {
            return Err(invalid("a record has neither a value nor a sum"));
        }
        let base_time = base.base_time.unwrap_or(Decimal::ZERO);
        let time = base_time.plus_seconds(record.time.unwrap_or(Decimal::ZERO));
        let name = name(base.base_name.as_deref(), record.name.as_deref())?;
        let unit = record.unit.or_else(|| base.base_unit.clone());
        name_bytes += name.len() + unit.as_ref().map_or(0, String::len);
        if name_bytes > NAME_BYTES_MAX {
            return Err(invalid("the resolved names exceed 64 KiB; send fewer records"));
        }
        resolved.push(Resolved {
            name,
            unit,
            value,
            sum,
            time: time.ok_or_else(wrong_time)?,
            update: record.update,
            version: version(base.version)?,
        });
    }
    if resolved.is_empty() {
        return Err(invalid("the pack contains no value"));
    }
    Ok(resolved)
}

/// Adds a base value to a value; a missing one counts as zero (section 4.5.4).
fn total(base: Option<Decimal>, value: Option<Decimal>) -> Result<Option<Decimal>, SenmlError> {
    let (Some(base), Some(value)) = (base, value) else { return Ok(base.or(value)) };
    let sum = base.plus(value).ok_or_else(|| invalid("a sum exceeds the range of a binary64"));
    sum.map(Some)
}

/// Returns the version for a resolved record; `None` for the default.
fn version(field_value: Option<Decimal>) -> Result<Option<Decimal>, SenmlError> {
    match field_value.map(|version| (version, version.as_integer())) {
        None | Some((_, Some(VERSION))) => Ok(None),
        Some((version, Some(1..VERSION))) => Ok(Some(version)),
        Some(_) => Err(invalid("the version (bver) must be an integer of at most 10")),
    }
}

/// Makes all times absolute and sorts the records by time.
///
/// A relative time above zero comes from a clock that counts from the start of the device. The
/// newest of them then counts as now, and the others keep their distance to it.
fn date(records: &mut [Resolved], now: Decimal) -> Result<(), SenmlError> {
    let relative = records.iter().map(|record| record.time).filter(|time| !is_absolute(*time));
    let newest = relative.max_by_key(|time| time.scaled(PICOSECONDS));
    let is_ahead = newest.and_then(|time| time.scaled(PICOSECONDS)).is_some_and(|time| time > 0);
    let start = match newest.filter(|_| is_ahead) {
        Some(ahead) => now.plus_seconds(ahead.negated()).ok_or_else(wrong_time)?,
        None => now,
    };
    for record in records.iter_mut().filter(|record| !is_absolute(record.time)) {
        let time = start.plus_seconds(record.time).filter(|time| is_absolute(*time));
        record.time = time.ok_or_else(wrong_time)?;
    }
    // The sort is stable: records with equal times keep their order.
    records.sort_by_key(|record| record.time.scaled(PICOSECONDS));
    Ok(())
}

/// Decimal places for comparing times.
const PICOSECONDS: i32 = 12;

/// Whether a time is given in seconds since 1970.
fn is_absolute(time: Decimal) -> bool {
    let limit = i128::from(1_000_u16) * RELATIVE_BELOW;
    time.thousandths().is_some_and(|ms| i128::from(ms) >= limit)
}

const fn wrong_time() -> SenmlError {
    invalid("a time is neither in seconds since 1970 nor relative to now, or is before mid-1978")
}

/// Returns the full name of a record (section 4.5.1).
fn name(base: Option<&str>, own: Option<&str>) -> Result<String, SenmlError> {
    let name = [base.unwrap_or_default(), own.unwrap_or_default()].concat();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-:./_".contains(&byte);
    let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '/');
    if begins_well && name.bytes().all(is_plain) {
        return Ok(name);
    }
    Err(SenmlError::Name(name))
}

const fn invalid(rule: &'static str) -> SenmlError {
    SenmlError::Invalid(rule)
}
