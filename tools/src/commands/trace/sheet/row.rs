//! Row of a spreadsheet: converts its cells to identifiers.
//!
//! Invariant: digits with the length of a GS1 key need its check digit, so a typing error makes no
//! new identifier. Any other code belongs to the company that captures the row.

use std::collections::BTreeMap;

use jiff::tz::Offset;
use weft_core::time::Time;
use weft_trace::{Id, LocalKind};

use super::{columns::Column, words::is_uri};
use crate::failure::Failure;

/// Leading zeros of a GS1 key that a spreadsheet may have dropped.
const LOST_ZEROS_MAX: usize = 3;
const SSCC: Gs1Key = Gs1Key { application: "00", digits: 18 };
const GTIN: Gs1Key = Gs1Key { application: "01", digits: 14 };
const GLN: Gs1Key = Gs1Key { application: "414", digits: 13 };

/// A row during its conversion.
#[derive(Clone)]
pub(super) struct Row<'a> {
    /// The cells that are not empty and not yet used.
    pub(super) cells: BTreeMap<Column, &'a str>,
    pub(super) time: Option<(Time, Offset)>,
    pub(super) quantity: Option<f64>,
    /// Address of the company.
    pub(super) address: &'a str,
    /// URIs of the loggers by cell.
    pub(super) loggers: &'a BTreeMap<&'a str, String>,
    /// Notes for the user.
    pub(super) remarks: Vec<String>,
}

/// A GS1 key of fixed length.
struct Gs1Key {
    application: &'static str,
    digits: usize,
}

pub(super) fn missing(what: &str) -> Failure {
    Failure::usage(format!("the row needs {what}"))
        .next("fill the cell, or name its column with --column")
}

impl<'a> Row<'a> {
    pub(super) fn take(&mut self, column: Column) -> Option<&'a str> {
        self.cells.remove(&column)
    }

    /// The identifier in a column other than those of the goods.
    pub(super) fn id(&mut self, column: Column) -> Result<Option<Id>, Failure> {
        let keys: &[_] = match column {
            Column::Container => &[SSCC],
            Column::Location | Column::From | Column::To => &[GLN],
            _ => &[],
        };
        self.code(column)?.map(|code| self.resolve(code, keys)).transpose()
    }

    /// The goods of the columns `item`, `gtin`, `lot` and `serial`.
    pub(super) fn goods(&mut self) -> Result<Option<Id>, Failure> {
        let product = match self.code(Column::Gtin)? {
            Some(gtin) => Some(format!("(01){:0>14}", gtin.replace([' ', '-'], ""))),
            None => self.code(Column::Item)?.map(str::to_owned),
        };
        let id = product.as_deref().map(|code| self.resolve(code, &[SSCC, GTIN])).transpose()?;
        let lot = self.code(Column::Lot)?;
        let serial = self.code(Column::Serial)?;
        if let Some(gtin) = id.as_ref().and_then(bare_gtin) {
            return Id::product(&gtin, lot, serial).map(Some).map_err(Failure::usage);
        }
        let article = product.filter(|code| id == Some(self.local(code)));
        Ok(Some(match (id, article, lot, serial) {
            (id, _, None, None) => return Ok(id),
            (Some(id), _, lot, None) if id.lot() == lot => id,
            (_, Some(article), Some(lot), None) => Id::local_lot(self.address, &article, lot),
            (None, _, Some(lot), None) if is_uri(lot) => self.resolve(lot, &[])?,
            (None, _, Some(lot), None) => Id::local(self.address, LocalKind::Lot, lot),
            (None, _, None, Some(serial)) => self.resolve(serial, &[])?,
            (_, Some(article), None, Some(serial)) => self.local(&format!("{article}/{serial}")),
            _ => {
                return Err(Failure::usage("item, lot and serial do not form one identifier")
                    .next("add a gtin, or keep one of the cells"));
            }
        }))
    }

    /// Splits off the input of a transformation, which leaves the output in this row. The new lot
    /// joins both unless the row has a process.
    pub(super) fn split_input(&mut self, quantity: Option<f64>) -> Result<Self, Failure> {
        const GOODS: [(Column, Column); 4] = [
            (Column::InputLot, Column::Lot),
            (Column::InputItem, Column::Item),
            (Column::InputQuantity, Column::Quantity),
            (Column::InputUnit, Column::Unit),
        ];
        let lot = self.cells.get(&Column::Lot).copied();
        let Some(lot) = lot.filter(|_| self.cells.contains_key(&Column::InputLot)) else {
            return Err(Failure::usage("a transformation needs a lot and an input_lot")
                .next("name their columns with --column, or use the steps input and output"));
        };
        let process = self.cells.get(&Column::Document).copied().unwrap_or(lot);
        self.cells.entry(Column::Process).or_insert(process);
        let mut input = Self { quantity, ..self.clone() };
        input.cells.retain(|column, _| !matches!(column, Column::Gtin | Column::Serial));
        for (own, general) in GOODS {
            input.take(general);
            input.take(own);
            input.cells.extend(self.take(own).map(|cell| (general, cell)));
        }
        Ok(input)
    }

    /// The identifier of a code of the company.
    pub(super) fn local(&self, code: &str) -> Id {
        Id::local(self.address, LocalKind::Thing, code)
    }

    pub(super) fn remark_on_unused(&mut self, step: &str) {
        let unused =
            self.cells.keys().filter(|column| !matches!(column, Column::Date | Column::Time));
        self.remarks
            .extend(unused.map(|column| format!("{column} has no effect in this {step} row")));
    }

    fn code(&mut self, column: Column) -> Result<Option<&'a str>, Failure> {
        let Some(code) = self.take(column) else { return Ok(None) };
        let is_rounded = code.contains(['+', '.', ','])
            && code.contains(['E', 'e'])
            && code.replace(',', ".").parse::<f64>().is_ok();
        if is_rounded {
            return Err(Failure::usage(format!(
                "a spreadsheet has changed the {column} to {code}"
            ))
            .next("format the column as text, and enter its values again"));
        }
        Ok(Some(code))
    }

    fn resolve(&self, code: &str, keys: &[Gs1Key]) -> Result<Id, Failure> {
        if is_uri(code)
            || code.strip_prefix('(').is_some_and(|rest| rest.starts_with(char::is_numeric))
        {
            return Id::parse(code).map_err(Failure::usage);
        }
        keys.iter().find_map(|key| key.parse(code)).unwrap_or_else(|| Ok(self.local(code)))
    }
}

/// The digits of a GTIN without lot and serial.
pub(super) fn bare_gtin(id: &Id) -> Option<String> {
    id.to_string().strip_prefix("(01)").filter(|rest| rest.len() == GTIN.digits).map(str::to_owned)
}

impl Gs1Key {
    /// `None` if `code` does not look like this key. A scanner also writes the application.
    fn parse(&self, code: &str) -> Option<Result<Id, Failure>> {
        let Self { application, digits: length } = self;
        let code = code.replace(' ', "");
        let digits = code.strip_prefix(application).filter(|rest| rest.len() == *length);
        let digits = digits.unwrap_or(&code);
        let lost = length.checked_sub(digits.len())?;
        if lost > LOST_ZEROS_MAX || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let parsed = Id::parse(&format!("({application}){digits:0>length$}"));
        let next = "format the column as text; put a letter before a code that is no GS1 key";
        (lost <= 1 || parsed.is_ok())
            .then(|| parsed.map_err(|error| Failure::usage(error).next(next)))
    }
}
