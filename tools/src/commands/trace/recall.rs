//! Recall list: the rows of a trace as CSV, and the number of its empty cells.

use weft_api::content::table::CellStyle;
use weft_trace::{Assessment, RECALL_COLUMNS, Trace};

use crate::failure::Failure;

/// The last column, with the reason why a row is in doubt.
const DOUBT: &str = "doubt";

type RecallRow = [String; RECALL_COLUMNS.len()];

/// Writes the rows as `weft export` does, so that no spreadsheet executes the text of a partner.
/// `doubts` has the last cell of each row.
pub(super) fn csv<'a>(
    rows: &'a [RecallRow],
    doubts: impl IntoIterator<Item = &'a str>,
    is_for_spreadsheet: bool,
) -> Result<Vec<u8>, Failure> {
    let style = if is_for_spreadsheet { CellStyle::Spreadsheet } else { CellStyle::Guarded };
    let cell = |(column, text): (&str, &str)| match column {
        "quantity" | "time" | "proved" | DOUBT => CellStyle::Guarded.text(text),
        _ => style.text(text),
    };
    let columns = || RECALL_COLUMNS.into_iter().chain([DOUBT]);
    let mut writer = csv::Writer::from_writer(style.preamble().to_vec());
    writer.write_record(columns()).map_err(Failure::failed)?;
    for (row, doubt) in rows.iter().zip(doubts) {
        let cells = row.iter().map(String::as_str).chain([doubt]);
        writer.write_record(columns().zip(cells).map(cell)).map_err(Failure::failed)?;
    }
    writer.into_inner().map_err(Failure::failed)
}

/// The cell `doubt` of each row.
pub(super) fn doubts<'a>(
    trace: &'a Trace,
    assessment: &'a Assessment,
) -> impl Iterator<Item = &'a str> {
    trace.events.iter().enumerate().flat_map(move |(at, event)| {
        (0..event.goods.len()).map(move |goods| assessment.doubt(at, goods).unwrap_or_default())
    })
}

/// A note on the columns with empty cells, for which an authority can ask.
pub(super) fn empty_cells(rows: &[RecallRow]) -> Option<String> {
    let counts = Vec::from_iter(RECALL_COLUMNS.iter().enumerate().filter_map(|(at, column)| {
        let count = rows.iter().filter(|row| row.get(at).is_some_and(String::is_empty)).count();
        (count > 0).then(|| format!("{column} {count}"))
    }));
    (!counts.is_empty()).then(|| format!("empty cells: {}", counts.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_stay_text_and_empty_ones_are_counted() {
        let rows = [RECALL_COLUMNS
            .map(|column| match column {
                "lot" => "007",
                "quantity" => "60",
                "unit" => "",
                _ => "=A",
            })
            .map(str::to_owned)];
        let text = |is_exact| String::from_utf8(csv(&rows, ["=B"], is_exact).unwrap()).unwrap();
        assert!(text(false).contains("\n'=A,007,'=A,60,,'=A,"));
        assert!(text(true).contains(r#","=""007""","=""=A""",60,,"#));
        assert!(text(true).trim_end().ends_with(",'=B"));
        assert_eq!(empty_cells(&rows).unwrap(), "empty cells: unit 1");
    }
}
