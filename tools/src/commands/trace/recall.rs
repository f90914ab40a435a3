//! Recall list: the rows of a trace as CSV, and the number of its empty cells.

use weft_client::host::content::table::CellStyle;
use weft_trace::RECALL_COLUMNS;

use crate::failure::Failure;

type RecallRow = [String; RECALL_COLUMNS.len()];

/// Writes the rows as `weft export` does, so that no spreadsheet executes the text of a partner.
pub(super) fn csv(rows: &[RecallRow], is_for_spreadsheet: bool) -> Result<Vec<u8>, Failure> {
    let style = if is_for_spreadsheet { CellStyle::Spreadsheet } else { CellStyle::Guarded };
    let cell = |(column, text): (&str, &String)| match column {
        "quantity" | "time" | "proved" => CellStyle::Guarded.text(text),
        _ => style.text(text),
    };
    let mut writer = csv::Writer::from_writer(style.preamble().to_vec());
    writer.write_record(RECALL_COLUMNS).map_err(Failure::failed)?;
    for row in rows {
        writer
            .write_record(RECALL_COLUMNS.into_iter().zip(row).map(cell))
            .map_err(Failure::failed)?;
    }
    writer.into_inner().map_err(Failure::failed)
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
        let text = |is_exact| String::from_utf8(csv(&rows, is_exact).unwrap()).unwrap();
        assert!(text(false).contains("\n'=A,007,'=A,60,,'=A,"));
        assert!(text(true).contains(r#","=""007""","=""=A""",60,,"#));
        assert_eq!(empty_cells(&rows).unwrap(), "empty cells: unit 1");
    }
}
