//! Columns of a spreadsheet of events, by their names in any letter case.

use std::{collections::BTreeMap, fmt};

use clap::ValueEnum;
use weft_input::timestamp::zone_of_name;

use super::{SheetArgs, fsma, words::normalized};
use crate::failure::Failure;

/// Meaning of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(super) enum Column {
    Date,
    Time,
    Step,
    Item,
    Gtin,
    Lot,
    Serial,
    Quantity,
    Unit,
    Container,
    Location,
    From,
    To,
    Process,
    Document,
    DocumentType,
    Logger,
    Text,
    Share,
    Product,
    InputItem,
    InputLot,
    InputQuantity,
    InputUnit,
}

/// The columns of one table.
pub(super) struct Columns {
    positions: BTreeMap<Column, usize>,
    ignored: Vec<String>,
}

/// Parses the value of `--column`.
pub(super) fn parse_meaning(text: &str) -> Result<(String, Option<Column>), String> {
    let parsed = text.rsplit_once('=').and_then(|(name, meaning)| {
        Some((
            normalized(name),
            if meaning.is_empty() { None } else { Some(Column::named(meaning)?) },
        ))
    });
    parsed.ok_or_else(|| {
        let known = Vec::from_iter(Column::value_variants().iter().map(Column::to_string));
        format!("expected the name in the file, `=`, and one of {}", known.join(", "))
    })
}

impl Column {
    fn named(name: &str) -> Option<Self> {
        let word = normalized(name);
        let is_zoned_time = word.starts_with("time") && zone_of_name(name).is_some();
        Self::from_str(&word, false).ok().or(is_zoned_time.then_some(Self::Time))
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

impl SheetArgs {
    /// The meaning of the column `name`; `None` for an ignored column. A column with the name
    /// `product` can also hold article numbers, so it needs `--column`.
    pub(super) fn meaning(&self, name: &str) -> Option<Column> {
        self.declared(name)
            .unwrap_or_else(|| Column::named(name).filter(|one| *one != Column::Product))
    }

    /// The meaning of the column `name` in a table of FSMA 204, unless an option names the column.
    pub(super) fn fsma_meaning(&self, name: &str) -> Option<Column> {
        fsma::column(name).filter(|_| self.declared(name).is_none())
    }

    fn declared(&self, name: &str) -> Option<Option<Column>> {
        let times = self.format.time.iter().rev().map(|name| normalized(name));
        let times = times.zip([Some(Column::Time), Some(Column::Date)]);
        let word = normalized(name);
        let declared = self.column.iter().cloned().chain(times).find(|(one, _)| *one == word);
        declared.map(|(_, meaning)| meaning)
    }
}

impl Columns {
    pub(super) fn find(names: &[&str], args: &SheetArgs) -> Result<Self, Failure> {
        let mut columns = Self { positions: BTreeMap::new(), ignored: Vec::new() };
        let plain = Vec::from_iter(names.iter().filter_map(|name| args.meaning(name)));
        let further = |name: &str| args.fsma_meaning(name).filter(|column| !plain.contains(column));
        let is_fsma = names.iter().any(|name| further(name) == Some(Column::Lot));
        for (at, name) in names.iter().enumerate().filter(|(_, name)| !name.is_empty()) {
            let Some(column) = args.meaning(name).or_else(|| further(name).filter(|_| is_fsma))
            else {
                columns.ignored.push((*name).to_owned());
                continue;
            };
            if let Some(first) = columns.positions.insert(column, at).and_then(|at| names.get(at)) {
                return Err(Failure::usage(format!(
                    "{first:?} and {name:?} both are the column {column}"
                ))
                .next("rename one, or ignore it with --column NAME="));
            }
        }
        let Some(column) = columns.lacking(args) else { return Ok(columns) };
        let other = if column == Column::Step { ", or pass --step shipping" } else { "" };
        Err(Failure::usage(format!("the table has no column {column}, only {names:?}"))
            .next(format!("add the column, or select it with --column NAME={column}{other}")))
    }

    /// The positions of those of `columns` that exist.
    pub(super) fn positions(&self, columns: &[Column]) -> Vec<usize> {
        columns.iter().filter_map(|column| self.positions.get(column).copied()).collect()
    }

    /// The cells of a row that are not empty.
    pub(super) fn assign<'a>(&self, cells: &[&'a str]) -> BTreeMap<Column, &'a str> {
        let all =
            self.positions.iter().filter_map(|(column, at)| Some((*column, *cells.get(*at)?)));
        all.filter(|(_, cell)| !cell.is_empty()).collect()
    }

    /// The columns that have a meaning, with their positions.
    pub(super) fn used(&self) -> impl Iterator<Item = (Column, usize)> {
        self.positions.iter().map(|(column, at)| (*column, *at))
    }

    /// A note on the ignored columns.
    pub(super) fn note(&self) -> Option<String> {
        let advice = "see --column, and undo a capture with --withdraw before you change it";
        (!self.ignored.is_empty()).then(|| format!("ignored columns: {:?}; {advice}", self.ignored))
    }

    fn lacking(&self, args: &SheetArgs) -> Option<Column> {
        use Column::{Date, Gtin, Lot, Serial, Step, Text, Time};
        let has = |columns: &[Column]| !self.positions(columns).is_empty();
        if !has(&[Step]) && args.step.is_none() {
            return Some(Step);
        }
        if !has(&[Date, Time]) {
            return (!has(&[Text])).then_some(Time);
        }
        // An ignored column probably has the lots, without which no trace finds the events.
        (has(&[Gtin]) && !has(&[Lot, Serial]) && !self.ignored.is_empty()).then_some(Lot)
    }
}
