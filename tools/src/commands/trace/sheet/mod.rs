//! Spreadsheets of events: converts each row to one EPCIS event, or to master data.
//!
//! ```text
//! columns   the meaning of each column
//! row       the cells of a row as identifiers
//! event     the event of a row; words: its step, unit and document type
//! fsma      the names of columns and steps in the spreadsheets of FSMA 204
//! ```
//!
//! Invariant: the id of an event follows from the values of its row, and from the number of equal
//! rows above. So a file that is sorted, extended or saved in another form adds no event twice.

mod columns;
mod event;
mod fsma;
mod row;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use clap::{Arg, builder::Resettable};
use serde_json::Value;
use weft_import::{options::FormatOptions, table::Sheet, text::TextFile};
use weft_trace::{Record, derived_id};

use self::{
    columns::{Column, Columns},
    row::Row,
};
use crate::failure::Failure;

pub(super) const COLUMNS_HELP: &str = "\
Columns of a spreadsheet, with one row per event:
  time, step               steps: commissioning, shipping, receiving, packing, unpacking, input,
                           output, installing, removing, describe, or another step of GS1's CBV
  gtin, lot, serial, item  the goods; item also takes (01)..(10).., a URI or a container
  quantity, unit           the amount of a lot
  container                the pallet, crate or truck
  location, from, to       places
  process                  the name that joins input and output rows
  document, document_type  a delivery note or an order
  logger                   for installing and removing: a stream, such as logger-7/temp
  text                     for describe: the name of a product or a place
  share                    the partners that read the row
A sortable spreadsheet of FSMA 204 keeps its own names of columns and tracking events.";
const HEADING: &str = "Options for spreadsheets";

/// Options for spreadsheets.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = HEADING, mut_args(detach_from_post))]
pub(super) struct SheetArgs {
    /// Meaning of a column with another name, such as Charge=lot; NAME= ignores a column
    #[arg(long, value_name = "NAME=COLUMN", value_parser = columns::parse_meaning)]
    column: Vec<(String, Option<Column>)>,
    /// Step of the rows without one, such as shipping
    #[arg(long)]
    step: Option<String>,
    #[command(flatten)]
    pub(super) format: FormatOptions,
}

/// A record, and the partners that read it.
pub(super) struct SharedRecord {
    pub(super) record: Record,
    pub(super) partners: BTreeSet<String>,
}

/// The earlier records of a file.
#[derive(Default)]
struct Seen {
    /// The number of further events with the values of each first one.
    events: HashMap<String, u64>,
    /// The products that rows have described, with their readers.
    products: HashSet<([u8; 32], BTreeSet<String>)>,
    /// These follow the events of all rows, which thus keep their positions.
    consignments: Vec<SharedRecord>,
}

/// A table with the columns of events.
pub(super) struct EventSheet<'a> {
    sheet: Sheet<'a>,
    columns: Columns,
    default_step: Option<&'a str>,
}

impl<'a> EventSheet<'a> {
    pub(super) fn read(file: &TextFile, args: &'a SheetArgs) -> Result<Self, Failure> {
        let sheet = Sheet::read(file, &args.format, |name| {
            args.meaning(name).or_else(|| args.fsma_meaning(name)).is_some()
        })?;
        let columns = Columns::find(&Vec::from_iter(sheet.names()), args)?;
        if sheet.rows().next().is_none() {
            return Err(Failure::usage("the table has no rows").next("select another file"));
        }
        Ok(Self { sheet, columns, default_step: args.step.as_deref() })
    }

    /// Refuses the error values of formulas. Returns warnings for the other traces that a failed
    /// lookup can leave in the columns that a recall follows.
    pub(super) fn check_cells(&self) -> Result<Vec<String>, Failure> {
        use Column::{Container, From, Gtin, InputItem, InputLot, Item, Location, Lot, Serial, To};
        let followed =
            [Gtin, Item, Lot, Serial, InputItem, InputLot, Container, Location, From, To];
        let mut warnings = Vec::new();
        for (column, at) in self.columns.used() {
            if let Some((line, error)) = self.sheet.first_error(at) {
                let cause =
                    format!("a spreadsheet has changed the {column} to the error {error:?}");
                let next = "enter the value; if this row was captured before, first undo that \
                            capture with --withdraw";
                return Err(Failure::usage(cause).during(format!("line {line}")).next(next));
            }
            if followed.contains(&column)
                && let Some((line, mark)) = self.sheet.first_placeholder(at)
            {
                warnings.push(format!(
                    "line {line}: the column {column} has the placeholder {mark:?}; if a lookup \
                     has failed in this row or a later one, a recall can miss goods"
                ));
            }
        }
        Ok(warnings)
    }

    /// The cells of the column `logger`.
    pub(super) fn loggers(&self) -> BTreeSet<&str> {
        self.sheet
            .rows()
            .filter_map(|(_, cells)| self.columns.assign(&cells).remove(&Column::Logger))
            .collect()
    }

    /// Converts all rows for the company at `address`. `loggers` has the URI of each logger. Also
    /// returns notes on cells without effect.
    pub(super) fn records(
        &self,
        address: &str,
        loggers: &BTreeMap<&str, String>,
    ) -> Result<(Vec<SharedRecord>, Vec<String>), Failure> {
        let times = self.sheet.times(&self.columns.positions(&[Column::Date, Column::Time]))?;
        let numbers = |column| self.sheet.numbers(self.columns.positions(&[column]).pop());
        let quantities =
            numbers(Column::Quantity)?.into_iter().zip(numbers(Column::InputQuantity)?);
        let mut records = Vec::new();
        let mut seen = Seen::default();
        let mut remarks = BTreeMap::new();
        for (((line, cells), time), (quantity, used)) in
            self.sheet.rows().zip(times).zip(quantities)
        {
            let cells = self.columns.assign(&cells);
            let mut row = Row { cells, time, quantity, address, loggers, remarks: Vec::new() };
            let converted = self.convert(&mut row, used, &mut seen);
            records.extend(converted.map_err(|failure| failure.during(format!("line {line}")))?);
            for remark in row.remarks {
                remarks.entry(remark).or_insert(line);
            }
        }
        records.append(&mut seen.consignments);
        let remarks = remarks.into_iter().map(|(remark, line)| format!("line {line}: {remark}"));
        Ok((records, self.columns.note().into_iter().chain(remarks).collect()))
    }

    /// The records of a row. `used` is the quantity of its input.
    fn convert(
        &self,
        row: &mut Row<'_>,
        used: Option<f64>,
        seen: &mut Seen,
    ) -> Result<Vec<SharedRecord>, Failure> {
        let step = row.take(Column::Step).or(self.default_step);
        let step = &words::step(step.ok_or_else(|| row::missing("a step"))?)?;
        let partners = row.take(Column::Share).unwrap_or_default().split([',', ';', '|', ' ']);
        let partners =
            BTreeSet::from_iter(partners.filter(|name| !name.is_empty()).map(str::to_owned));
        let mut records = Vec::new();
        if let Some(text) = row.take(Column::Product) {
            let product = row.clone().goods()?.map(|goods| Record::description(&goods, text));
            records.extend(
                product.filter(|one| seen.products.insert((one.fingerprint(), partners.clone()))),
            );
        }
        match step.as_str() {
            "describe" => records.push(event::description(row)?),
            "transformation" => {
                let mut input = row.split_input(used)?;
                records.push(seen.identified(event::of_row(&mut input, "input")?, row)?);
                // The rows of all inputs repeat the output, which is one event.
                let output = Record::from_event(event::of_row(row, "output")?);
                records.push(output.map_err(Failure::usage)?);
            }
            _ => {
                let consignment = event::consignment(row, step)?;
                let event = event::of_row(row, step)?;
                if let Some(consignment) = consignment {
                    let record = Record::from_event(consignment).map_err(Failure::usage)?;
                    seen.consignments.push(SharedRecord { record, partners: partners.clone() });
                }
                records.push(seen.identified(event, row)?);
            }
        }
        row.remark_on_unused(step);
        Ok(records
            .into_iter()
            .map(|record| SharedRecord { record, partners: partners.clone() })
            .collect())
    }
}

impl Seen {
    /// Gives an event its id.
    fn identified(&mut self, event: Value, row: &mut Row<'_>) -> Result<Record, Failure> {
        let first = Record::from_event(event).map_err(Failure::usage)?;
        let id = first.event().map(|event| event.id().to_owned()).unwrap_or_default();
        let count = *self.events.entry(id.clone()).and_modify(|count| *count += 1).or_default();
        if count == 0 {
            return Ok(first);
        }
        row.remarks.push("the row equals an earlier one, and counts as a further event".to_owned());
        first.with_id(&derived_id(format!("{id} {count}").as_bytes())).map_err(Failure::usage)
    }
}

/// Frees the options of the format from the flags and texts of `weft post`.
fn detach_from_post(argument: Arg) -> Arg {
    if argument.get_help_heading().is_none() {
        return argument;
    }
    let argument = argument.requires(Resettable::Reset).help_heading(HEADING);
    if argument.get_id() != "time" {
        return argument;
    }
    argument.help("Column with the time; use it twice for a date column and a time column")
}
