//! Files of readings for agreements: one value and its time from each row of CSV or JSON Lines.
//!
//! Invariant: a file with several candidates for the value, or with several series, is refused.
//! A value that states its unit is converted to the unit of the terms, or the file is refused.

use std::{collections::BTreeMap, path::Path};

use clap::{Arg, Id, builder::Resettable};
use serde_json::value::{RawValue, to_raw_value};
use weft_api::{
    content::{
        self, Decoded,
        series::{Declaration, DeclarationError},
        unit,
    },
    derived::{Field, FieldError},
    series::Tags,
};
use weft_core::{market::batch::Reading, params::PAYLOAD_BYTES_MAX};
use weft_import::options::FormatOptions;
use weft_sdk::agreements::{
    field::Selection,
    sensors::{Examined, Mix, Sensors, SourceKind},
};
use weft_text::measurement::guess;

use crate::{failure::Failure, import::source::timed_rows, output::Output};

/// Maximum number of readings in a file, which is sorted in memory.
const READINGS_MAX: usize = 1_000_000;

/// Maximum length of a value, in bytes. A body has space for one such reading.
const VALUE_BYTES_MAX: usize = PAYLOAD_BYTES_MAX - 256;

/// Columns of `weft export` that name the series of a row.
const SERIES: [&str; 3] = ["stream", "issuer", "name"];

type Row = BTreeMap<String, Box<RawValue>>;

/// The value of one row.
struct RowValue {
    content: Result<String, FieldError>,
    /// The unit in which the value counts, if that unit is known.
    unit: Option<String>,
}

impl RowValue {
    fn of(selection: &Selection, payload: &str) -> Self {
        Self { content: selection.content(payload), unit: selection.unit(payload) }
    }
}

/// Format of the files of `--readings`.
#[derive(Debug, clap::Args)]
#[command(mut_args(adapt_option))]
pub(super) struct FileFormat {
    /// Column or JSON member with the value [default: content, value, or the only other column]
    #[arg(long, value_name = "COLUMN", global = true, help_heading = HEADING)]
    column: Option<String>,
    /// Member that names each record of a list, such as measurand; can be repeated
    #[arg(long, value_name = "MEMBER", global = true, help_heading = HEADING)]
    name_field: Vec<String>,
    /// Continue although the readings are of several sensors, or in different units
    #[arg(long, global = true, help_heading = HEADING)]
    unchecked: bool,
    #[command(flatten)]
    options: FormatOptions,
}

const HEADING: &str = "Options for --readings";

/// Detaches an option of `weft post` from the flags of that command.
fn adapt_option(arg: Arg) -> Arg {
    if arg.get_help_heading().is_none() {
        return arg;
    }
    let arg = arg.requires(Resettable::<Id>::Reset).global(true).help_heading(HEADING);
    match arg.get_id().as_str() {
        "time" => arg.help("Column or JSON member with the time; twice for two [default: time]"),
        _ => arg,
    }
}

impl FileFormat {
    /// The readings of the selected sensor in a file, by time. Rows with an empty value are no
    /// readings. Also returns their sensors, for [`Self::compare`].
    pub(super) fn read(
        &self,
        file: &Path,
        selection: &Selection,
        kind: SourceKind,
        output: Output,
    ) -> Result<(Vec<Reading>, Sensors), Failure> {
        let sensor = &selection.field;
        let mut sensors = Sensors::new(kind, sensor);
        let field = sensor.clone().with_tags(Tags::default());
        let selection = &Selection { field, origin: selection.origin.clone() };
        let mut options = self.options.clone();
        let name = file.display();
        if options.time.is_empty() {
            options.time.push("time".to_owned());
        }
        let mut readings = Vec::new();
        let mut first_series = None;
        let mut ignored = 0;
        let mut others = 0;
        for item in timed_rows(file, &options, output)? {
            let mut item = item?;
            let invalid =
                |cause: String| Failure::usage(format!("{name}, {}: {cause}", item.place));
            let mut row: Row =
                serde_json::from_slice(&item.bytes).map_err(|error| invalid(error.to_string()))?;
            let stream = row.get("stream").map_or("value".to_owned(), |cell| unquote(cell));
            let payload = self.decode(&stream, &mut row, &mut item.bytes).map_err(invalid)?;
            let Some(tags) = tags_of(&row, &payload, sensor) else {
                others += 1;
                continue;
            };
            payload.iter().for_each(|reading| sensors.add_position(sensor, &stream, reading));
            let series = SERIES.map(|column| row.get(column).map(|cell| cell.get().to_owned()));
            if *first_series.get_or_insert_with(|| series.clone()) != series {
                return Err(invalid("another stream, issuer or name than before".to_owned())
                    .next("write one file per sensor, or select one, as in --tag name=flat-1"));
            }
            let value = self
                .select(&row, &String::from_utf8_lossy(&item.bytes), &options.time, selection)
                .ok_or_else(|| {
                    let columns = Vec::from_iter(row.keys().map(String::as_str)).join(", ");
                    invalid("cannot find the value".to_owned())
                        .next(format!("select it with --column; the columns are {columns}"))
                })?;
            let (time, content) = match (item.time, value.content) {
                (Some(time), Ok(content)) => (time, content),
                (_, Err(error @ FieldError::Unit(_))) => {
                    return Err(invalid(error.to_string()).next("check --column and --field-unit"));
                }
                _ => {
                    ignored += 1;
                    continue;
                }
            };
            if readings.len() == READINGS_MAX || content.len() > VALUE_BYTES_MAX {
                let cause =
                    format!("over {READINGS_MAX} readings, or {VALUE_BYTES_MAX} bytes in one");
                return Err(invalid(cause).next("split the file, or select another --column"));
            }
            sensors.add(&tags);
            sensors.add_unit(value.unit);
            let of_payload = || selection.field.number(&stream, payload.first()?).ok();
            if let Some(number) = content::plain_number(&content).or_else(of_payload) {
                sensors.add_number(time.as_millis(), number, payload.first());
            }
            let bytes = content.into_bytes();
            readings.push(Reading { time, content_type: guess(&bytes), bytes });
        }
        if others > 0 {
            let tags = &sensor.tags;
            output.note(&format!("note: {name}: {others} rows are not of the sensor {tags}"));
        }
        if readings.is_empty() {
            let next = "check --column, --field and --tag";
            return Err(Failure::usage(format!("{name} has no readings")).next(next));
        }
        let in_file = |mix: Mix| Mix { cause: format!("in {name}, {}", mix.cause), ..mix };
        self.refuse(sensors.billed_mix(Examined::File).map(in_file))?;
        if ignored > 0 {
            output.note(&format!("note: {name}: ignored {ignored} rows without the value"));
        }
        readings.sort_by_key(|reading| reading.time);
        Ok((readings, sensors))
    }

    /// Refuses files whose numbers cannot be compared with each other.
    pub(super) fn compare(&self, files: &[Sensors]) -> Result<(), Failure> {
        self.refuse(Mix::between(files))
    }

    fn refuse(&self, mix: Option<Mix>) -> Result<(), Failure> {
        match mix {
            Some(Mix { cause, next }) if !self.unchecked => {
                Err(Failure::usage(cause).next(format!("{next}; or add --unchecked")))
            }
            _ => Ok(()),
        }
    }

    /// Adds the declared names to the payload of a row, and decodes that payload. It is the column
    /// `content` of an export, or else `json`, the whole row.
    fn decode(
        &self,
        stream: &str,
        row: &mut Row,
        json: &mut Vec<u8>,
    ) -> Result<Vec<Decoded>, String> {
        let mut content = row.get("content").map(|cell| unquote(cell).into_bytes());
        let payload = content.as_mut().unwrap_or(json);
        let content_type = guess(payload);
        let declaration = Declaration { tags: &[], names: &self.name_field };
        match declaration
            .check()
            .and_then(|()| declaration.mark(stream, content_type, payload, usize::MAX))
        {
            Ok(()) | Err(DeclarationError::Absent) => {}
            Err(error) => return Err(error.to_string()),
        }
        if let Some(cell) = row.get_mut("content")
            && !declaration.is_empty()
        {
            *cell = to_raw_value(&String::from_utf8_lossy(payload)).map_err(|it| it.to_string())?;
        }
        Ok(content::decode(stream, content_type, payload, 0))
    }

    /// The value of a row, whose JSON is `text`; `None` if the column of the value is unknown.
    fn select(
        &self,
        row: &Row,
        text: &str,
        times: &[String],
        selection: &Selection,
    ) -> Option<RowValue> {
        let content = row.get("content").map(|cell| unquote(cell));
        match (&self.column, &content) {
            (Some(column), _) => cell(row, text, column, selection).or_else(|| {
                let content = content.as_ref()?;
                cell(&serde_json::from_str(content).ok()?, content, column, selection)
            }),
            (None, Some(content)) if content == "null" => {
                Some(RowValue { content: Err(FieldError::Missing), unit: None })
            }
            (None, Some(content)) => {
                // A bare number has the name of its stream.
                let stream =
                    selection.origin.as_ref().and(row.get("stream")).map(|cell| unquote(cell));
                let origin = stream.or_else(|| selection.origin.clone());
                Some(RowValue::of(&Selection { origin, field: selection.field.clone() }, content))
            }
            (None, None) if !selection.field.path.is_empty() => {
                let path = column_name(row, &selection.field.path).unwrap_or(&selection.field.path);
                Some(RowValue::of(&selection.at(path), text))
            }
            (None, None) => {
                let is_time = |name: &str| times.iter().any(|time| time.eq_ignore_ascii_case(name));
                let mut others = row.keys().filter(|name| {
                    !is_time(name) && !name.ends_with("_unit") && !SERIES.contains(&name.as_str())
                });
                let only = others.next().filter(|_| others.next().is_none()).map(String::as_str);
                ["content", "value"]
                    .into_iter()
                    .chain(only)
                    .find_map(|name| cell(row, text, name, selection))
            }
        }
    }
}

/// The tags of a row with this payload; `None` if it is of another sensor than `field`. Each column
/// and each member can select a sensor.
fn tags_of(row: &Row, payload: &[Decoded], field: &Field) -> Option<Tags> {
    let mut tags = row.get("tags").and_then(|cell| unquote(cell).parse().ok()).unwrap_or_default();
    for reading in payload {
        reading.series().tags.iter().for_each(|(name, value)| Tags::insert(&mut tags, name, value));
    }
    let mut selectable = tags.clone();
    for (name, _) in field.tags.iter().filter(|(name, _)| tags.get(name).is_none()) {
        if let Some(cell) = column_name(row, name).and_then(|column| row.get(column)) {
            selectable.insert(name, &unquote(cell));
        } else if let Some(member) = payload.iter().find_map(|reading| reading.member(name)) {
            selectable.insert(name, &member.to_string());
        }
    }
    field.selects(&selectable).then_some(tags)
}

/// The cell of a column, in the unit of the terms.
fn cell(row: &Row, text: &str, column: &str, selection: &Selection) -> Option<RowValue> {
    let name = column_name(row, column)?;
    let sent = unquote(row.get(name)?);
    let mut column = selection.at(name);
    // A column such as `Wh` has no other name than its unit.
    let is_unit = |to: &String| unit::is_ambiguous(name) || unit::convert(0.0, name, to).is_ok();
    let is_resolved = unit::is_ambiguous(name) && column.field.sent_unit.is_some();
    if name.len() > 1 && !is_resolved && column.field.unit.as_ref().is_some_and(is_unit) {
        column.field.sent_unit = Some(name.to_owned());
    }
    let is_whole = selection.origin.is_none() && sent != "null";
    let content = match column.content(text) {
        Ok(_) if is_whole && selection.field.unit.is_none() => Ok(sent),
        Err(FieldError::Missing | FieldError::NoNumber) if is_whole => Ok(sent),
        converted => converted,
    };
    let of_name = || (name.len() > 1 && unit::is_known(name)).then(|| name.to_owned());
    Some(RowValue { content, unit: column.unit(text).or_else(of_name) })
}

/// The name of a column, which may differ in case, or have a unit after it.
fn column_name<'a>(row: &'a Row, column: &str) -> Option<&'a str> {
    let names = || row.keys().map(String::as_str);
    let mut similar = names().filter(|name| {
        let stem = name.split([',', '(', '[']).next().unwrap_or_default().trim_end();
        [*name, stem].iter().any(|one| one.eq_ignore_ascii_case(column))
    });
    names()
        .find(|name| *name == column)
        .or_else(|| similar.next().filter(|_| similar.next().is_none()))
}

fn unquote(cell: &RawValue) -> String {
    serde_json::from_str(cell.get()).unwrap_or_else(|_| cell.get().to_owned())
}
