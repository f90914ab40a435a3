//! Device lists: reads the names of new devices from a spreadsheet.

use weft_input::InputError;

use crate::{options::FormatOptions, table::Sheet, text::TextFile};

/// Spellings of the two columns, in lower case and without separators. An earlier one is preferred.
const NAME: [&str; 4] = ["name", "devicename", "device", "sensor"];
const SHOWN_NAME: [&str; 3] = ["shownname", "displayname", "label"];

/// Columns that a user expects to take effect. To ignore them would publish readings, or leave
/// sensors with a token that the site refuses.
const REFUSED: [(&str, &str); 4] = [
    ("private", "put the public devices into a list of their own, and add it with --public"),
    ("public", "put the public devices into a list of their own, and add it with --public"),
    ("token", "each device gets a new random token; remove the column"),
    ("password", "each device gets a new random token; remove the column"),
];

/// A row of a list. The caller checks its names.
#[derive(Debug, PartialEq, Eq)]
pub struct DeviceRow {
    pub line: u64,
    pub name: String,
    /// Empty for none.
    pub shown_name: String,
}

/// Returns the rows, and the names of the columns that have no meaning.
pub fn read(
    file: &TextFile,
    options: &FormatOptions,
) -> Result<(Vec<DeviceRow>, Vec<String>), InputError> {
    let is_known = |name: &str| NAME.iter().chain(&SHOWN_NAME).any(|it| *it == letters(name));
    let sheet = Sheet::read_below_first(file, options, is_known)?;
    let written = Vec::from_iter(sheet.names());
    let columns = Vec::from_iter(written.iter().map(|name| letters(name)));
    if let Some((name, next)) = REFUSED.iter().find(|(name, _)| columns.iter().any(|it| it == name))
    {
        return Err(InputError::usage(format!("a list cannot have the column {name:?}")).next(next));
    }
    let find = |spellings: &[&str]| {
        let Some(found) = spellings.iter().find(|it| columns.iter().any(|name| name == *it)) else {
            return Ok(None);
        };
        if columns.iter().filter(|name| name == found).count() > 1 {
            return Err(
                InputError::usage(format!("two columns are named {found:?}")).next("rename one")
            );
        }
        Ok(columns.iter().position(|name| name == found))
    };
    let name = find(&NAME)?.ok_or_else(|| {
        InputError::usage(format!(
            "the table has no column \"name\", only {:?}",
            written.join(", ")
        ))
        .next("write `name` above the names of the devices")
    })?;
    let shown_name = find(&SHOWN_NAME)?;
    if let Some((line, text)) = shown_name.and_then(|column| sheet.first_error(column)) {
        let cause = format!("line {line}: {text:?} is the error of a formula");
        return Err(InputError::usage(cause).next("correct the cell"));
    }
    let rows = sheet.rows().map(|(line, cells)| {
        let cell = |column: usize| cells.get(column).copied().unwrap_or_default().to_owned();
        DeviceRow { line, name: cell(name), shown_name: shown_name.map(cell).unwrap_or_default() }
    });
    let ignored = written
        .iter()
        .enumerate()
        .filter(|(at, text)| *at != name && Some(*at) != shown_name && !text.is_empty());
    Ok((rows.collect(), ignored.map(|(_, text)| (*text).to_owned()).collect()))
}

fn letters(name: &str) -> String {
    name.chars().filter(|one| one.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use std::io::{Seek as _, Write as _};

    use super::*;

    fn rows(bytes: &[u8]) -> Result<String, InputError> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).and_then(|()| file.rewind()).unwrap();
        let (rows, _) = read(&TextFile::open(file, None)?.0, &FormatOptions::default())?;
        let shown = rows.iter().map(|row| format!("{} {}={}", row.line, row.name, row.shown_name));
        Ok(Vec::from_iter(shown).join(", "))
    }

    #[test]
    fn spellings_of_a_list_give_the_same_rows() {
        let units = "\u{feff}Name\tLabel\r\n007\tKüche\r\n".encode_utf16();
        let utf16 = Vec::from_iter(units.flat_map(u16::to_le_bytes));
        for (bytes, expected) in [
            (&b"name\na\nb"[..], "2 a=, 3 b="),
            (b"name\n1001\n1002\n", "2 1001=, 3 1002="),
            (b"Our sensors\n\nName\na\n", "4 a="),
            (b"Our sensors;\nroom;Name\nhall;a\n", "3 a="),
            (b"\xef\xbb\xbfDevice Name;Shown_Name\r\na;\"Hall; left\"\r\n", "2 a=Hall; left"),
            (b"name,label\n=\"007\",K\xfcche\n", "2 007=Küche"),
            (&utf16, "2 007=Küche"),
        ] {
            assert_eq!(rows(bytes).unwrap(), expected);
        }
    }

    #[test]
    fn a_column_without_effect_or_with_two_meanings_is_refused() {
        for (text, part) in [
            ("a\nb\n", "no column \"name\""),
            ("name,Private\na,yes\n", "the column \"private\""),
            ("name,token\na,secret\n", "the column \"token\""),
            ("name,Name\na,b\n", "two columns"),
            ("name,label\na,#REF!\n", "line 2"),
        ] {
            let error = rows(text.as_bytes()).unwrap_err();
            assert!(error.cause().contains(part), "{text:?}: {error:?}");
        }
    }
}
