//! Tests that no table has a formula, whatever the separator with which a spreadsheet opens it.

use proptest::prelude::*;

use crate::table::CellStyle;

/// The cells of a file for a spreadsheet, for which a quote counts only at the start of a cell.
fn split(file: &str, separators: &[char]) -> Vec<String> {
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut is_start = true;
    let mut is_quoted = false;
    let mut characters = file.chars().peekable();
    while let Some(one) = characters.next() {
        let is_break = !is_quoted && (separators.contains(&one) || matches!(one, '\r' | '\n'));
        match one {
            '"' if is_start => is_quoted = true,
            '"' if is_quoted && characters.next_if_eq(&'"').is_none() => is_quoted = false,
            _ if is_break => cells.push(std::mem::take(&mut cell)),
            _ => cell.push(one),
        }
        is_start = is_break;
    }
    cells
}

fn is_formula(cell: &str) -> bool {
    let string = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"'));
    let is_constant = string.is_some_and(|string| !string.contains('"'));
    let text = cell.trim_matches(|one: char| one.is_whitespace() || one.is_control());
    text.starts_with(['=', '+', '-', '@']) && !is_constant && text.parse::<f64>().is_err()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn no_separator_yields_a_formula(
        texts in prop::collection::vec("(a/)?[a1=+@;,\"' \t\r\n\0-]{0,6}", 1..4),
        style in prop::sample::select(&[CellStyle::Guarded, CellStyle::Spreadsheet]),
        quotes_all: bool,
    ) {
        let mut file = "time".to_owned();
        for text in &texts {
            let number = text.trim().parse().ok();
            for cell in [style.text(text), style.name(text), style.value(number, Some(text))] {
                if quotes_all || cell.contains([',', '"', '\r', '\n']) {
                    file += &format!(",\"{}\"", cell.replace('"', "\"\""));
                } else {
                    file += &format!(",{cell}");
                }
            }
        }
        file.push('\n');
        for separators in [&[','][..], &[';'], &['\t'], &[';', '\t'], &[',', ';', '\t']] {
            for cell in split(&file, separators) {
                prop_assert!(!is_formula(&cell), "{cell:?} of {file:?} with {separators:?}");
            }
        }
    }
}
