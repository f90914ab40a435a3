//! Layout of a table: its separator and the line with the column names.
//!
//! The layout follows from the first lines of a text. Exactly one separator must result in a table:
//! a row of names, followed by rows of the same length. Lines above the names are skipped if they
//! have a format that programs write there.

use weft_input::InputError;

use super::{
    header::{self, Header},
    number::{self, Evidence},
    records::{Record, Records},
};
use crate::options::FormatOptions;

/// Separators to try if the arguments do not set one.
pub(crate) const SEPARATORS: [u8; 4] = *b",;\t|";

/// Position of the rows, and names of the columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    pub(super) separator: u8,
    /// Line number of the column names, from 1.
    pub(super) header: u64,
    /// Number of lines before the first row.
    pub(super) before: u64,
    /// Unique names, one per column. Empty for a column without a name.
    pub(super) names: Vec<String>,
    /// Number of columns up to the last one with a name.
    pub(super) width: usize,
    /// The names as written, which joined files repeat.
    pub(super) fields: csv::StringRecord,
}

impl Layout {
    /// Finds the layout of a table by its beginning `head`. `is_cut`: more text follows.
    pub(super) fn find(
        head: &str,
        is_cut: bool,
        options: &FormatOptions,
    ) -> Result<Self, InputError> {
        if head.trim_start_matches(['[', ' ', '\n']).starts_with("{\"") {
            return Err(InputError::usage("the text is JSON, not a table")
                .next("post it with --lines or --file"));
        }
        let (declared, skipped) = match declared_separator(head) {
            Some(separator) => (Some(separator), 1),
            None => (None, 0),
        };
        let text = if skipped == 0 { head } else { head.split_once('\n').map_or("", |(_, t)| t) };
        let separators = match options.separator.or(declared) {
            Some(separator) => vec![separator],
            None => SEPARATORS.to_vec(),
        };
        let mut found = Vec::new();
        for separator in separators {
            let records = Records::new(text.as_bytes(), separator, skipped);
            let mut records = records.collect::<Result<Vec<_>, _>>()?;
            // The last record may continue after the head.
            if is_cut && records.len() > 2 {
                records.pop();
            }
            found.push(Candidate::new(separator, &records, options.header));
        }
        choose(&found)
    }

    /// Whether there is text above the column names, apart from a declared separator.
    pub(super) fn has_lines_above(&self, head: &str) -> bool {
        let skipped = usize::from(declared_separator(head).is_some());
        let above = usize::try_from(self.header).unwrap_or(usize::MAX).saturating_sub(1);
        let is_text = |line: &str| line.contains(char::is_alphanumeric);
        head.lines().take(above).skip(skipped).any(is_text)
    }

    /// Whether a row repeats the column names.
    pub(super) fn is_repeated_by(&self, row: &Record) -> bool {
        row.fields.iter().map(|field| field.trim_start_matches('\u{feff}')).eq(&self.fields)
    }

    /// Refuses a row that does not have one field per name.
    pub(super) fn check(&self, row: &Record) -> Result<(), InputError> {
        if fits(self.width, self.names.len(), row) {
            return Ok(());
        }
        let line = row.line;
        let fields = row.fields.len().max(row.width());
        let names = self.width;
        let header = self.header;
        let cause = format!("line {line} has {fields} fields, line {header} has {names} names");
        let next = "correct the line, or set the line with the column names: --header LINE";
        Err(InputError::usage(cause).next(next))
    }
}

/// The separator that a first line such as `sep=;` declares for Excel.
pub(super) fn declared_separator(head: &str) -> Option<u8> {
    let line = head.lines().next()?.trim_matches('"');
    let (name, value) = line.split_at_checked(4)?;
    // Excel appends separators to this line when it saves the table again.
    let separator = *value.as_bytes().first()?;
    let is_alone = value.bytes().all(|byte| byte == separator);
    (name.eq_ignore_ascii_case("sep=") && is_alone && separator.is_ascii()).then_some(separator)
}

/// Whether a row has a field for each of `width` names, and values only in the `all` columns of
/// the header.
fn fits(width: usize, all: usize, row: &Record) -> bool {
    row.fields.len() >= width && row.width() <= all
}

/// The table that results from one separator.
struct Candidate {
    layout: Option<Layout>,
    /// Whether the rows contain no other separators, except in numbers.
    is_plain: bool,
    /// Whether the text is a table without column names.
    is_nameless: bool,
    /// The first row that does not match the names, and the number of rows before it.
    misfit: Option<(Layout, Record, usize)>,
}

impl Candidate {
    fn is_plain_table(&self) -> bool {
        self.is_plain && self.layout.as_ref().is_some_and(|table| table.width > 1)
    }

    fn new(separator: u8, records: &[Record], declared: Option<u64>) -> Self {
        let layout = |record: &Record| Layout {
            separator,
            header: record.line,
            before: record.end - 1,
            names: unique(record),
            width: record.width(),
            fields: record.fields.clone(),
        };
        let misfit = |at: usize| {
            let (header, rows) = records.get(at..)?.split_first()?;
            let row = |row: &Record| !fits(header.width(), header.fields.len(), row);
            let first = rows.iter().position(row)?;
            Some((layout(header), rows.get(first)?.clone(), first))
        };
        let place = match declared {
            Some(line) => records
                .iter()
                .position(|record| record.line == line)
                .map_or(Header::Unknown, Header::At),
            None => header::find(records, |at| misfit(at).is_none()),
        };
        let header = if let Header::At(at) = place { Some(at) } else { None };
        let misfit = misfit(header.unwrap_or(0));
        let found = header.filter(|_| misfit.is_none()).and_then(|at| records.get(at));
        let is_plain = |row: &Record| {
            let has_separator = |field: &str| field.bytes().any(|byte| SEPARATORS.contains(&byte));
            row.fields.iter().all(|f| !has_separator(f) || number::evidence(f) != Evidence::None)
        };
        let is_plain = records.iter().skip(header.map_or(0, |at| at + 1)).all(is_plain);
        Self { layout: found.map(layout), is_plain, is_nameless: place == Header::Missing, misfit }
    }
}

fn choose(found: &[Candidate]) -> Result<Layout, InputError> {
    let is_agreed = found.iter().all(|found| found.layout.is_some());
    let narrow = found.iter().filter(|found| is_agreed || found.is_plain);
    let narrow = narrow.filter_map(|found| found.layout.as_ref()).find(|table| table.width < 2);
    // `Temp, °C;Time` over `21,4;7:00` also has two columns by commas, but with semicolons in them.
    let has_plain = found.iter().any(Candidate::is_plain_table);
    let wide = found.iter().filter(|found| found.is_plain || !has_plain);
    let mut wide = wide.filter_map(|found| found.layout.as_ref()).filter(|table| table.width > 1);
    match (wide.next(), wide.next()) {
        (Some(table), None) => return Ok(table.clone()),
        (Some(first), Some(second)) => {
            let first = shown(first.separator);
            let second = shown(second.separator);
            let cause = format!("the columns may be separated by {first} or by {second}");
            return Err(InputError::usage(cause).next(format!("select one: --separator {first}")));
        }
        _ if found.iter().any(|found| found.is_nameless) => return Err(nameless()),
        _ => {}
    }
    // Reports the separator with the longest match.
    let misfits = found.iter().filter_map(|found| found.misfit.as_ref());
    let best = misfits.max_by_key(|(layout, _, fitting)| (layout.width > 1, *fitting));
    match (narrow, best) {
        (Some(table), None) => Ok(table.clone()),
        (Some(table), Some((other, ..))) if other.width < 2 => Ok(table.clone()),
        (_, Some((layout, row, _))) => Err(layout.check(row).err().unwrap_or_else(nameless)),
        (None, None) => Err(nameless()),
    }
}

fn nameless() -> InputError {
    let next = "add a first row with the column names, or set their line: --header LINE";
    InputError::usage("the table has no row with column names").next(next)
}

/// A separator in the form of the command line.
pub(super) fn shown(separator: u8) -> String {
    match separator {
        b'\t' => "tab".to_owned(),
        other => format!("\"{}\"", char::from(other)),
    }
}

/// The column names, made unique by numbers: loggers name the unit of every channel `Unit`.
fn unique(header: &Record) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for name in &header.fields {
        let mut unique = name.to_owned();
        let mut count = 1;
        let is_other = |unique: &str| header.fields.iter().any(|other| other == unique);
        while !name.is_empty() && (names.contains(&unique) || count > 1 && is_other(&unique)) {
            count += 1;
            unique = format!("{name}_{count}");
        }
        names.push(unique);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(text: &str) -> Result<Layout, InputError> {
        Layout::find(text, false, &FormatOptions::default())
    }

    /// Separator, line of the column names, and the names.
    fn found(text: &str) -> (char, u64, String) {
        let layout = find(text).unwrap_or_else(|failure| panic!("{text:?}: {failure:?}"));
        (layout.separator.into(), layout.header, layout.names.join(" "))
    }

    #[test]
    fn finds_the_separator_that_results_in_a_table() {
        for (text, expected) in [
            ("t,v\n1,2\n", (',', 1, "t v")),
            ("t;v\n7:00;2,5\n8:00;3,5\n", (';', 1, "t v")),
            ("t\tv\n7:00\t2,5\n", ('\t', 1, "t v")),
            ("t|v\n1|2\n", ('|', 1, "t v")),
            ("v\n1\n2\n", (',', 1, "v")),
            ("v\n1,5\n2,5\n", (';', 1, "v")),
            ("sep=;\nt,a;v\n1,2;3\n", (';', 2, "t,a v")),
            ("t,v\n", (',', 1, "t v")),
        ] {
            assert_eq!(found(text), (expected.0, expected.1, expected.2.to_owned()), "{text:?}");
        }
        let failure = find("a,b;c\nd,e;f\n").unwrap_err();
        assert!(failure.next_step().unwrap().contains("--separator"), "{failure:?}");
    }

    #[test]
    fn skips_known_formats_above_the_column_names() {
        for (text, line, names) in [
            ("Report\n\nt,v,w\n1,2,3\n", 3, "t v w"),
            ("Report;;\n;;\nt;v;w\n1;2;3\n", 3, "t v w"),
            ("Station:,T5\nRange:,9 m\nt,v,w\n1,2,3\n", 3, "t v w"),
            ("Station,T5\n\nt,v,w\n1,2,3\n", 3, "t v w"),
            ("# from a, b, c\n#x\nt,v,w\n1,2,3\n", 3, "t v w"),
            ("Place,,Air,\nt,room,v,w\n1,hall,2,3\n", 2, "t room v w"),
            ("Report;\n;\nroom;is\nhall;on\n", 3, "room is"),
            ("Report\n\nv\n1\n2\n", 3, "v"),
            ("Place,Air,,\nt,room,v,w\n1,hall,2,3\n", 2, "t room v w"),
            (",v,w\n0,2,3\n", 1, " v w"),
            (",room,is\nk,hall,on\nl,attic,off\n", 1, " room is"),
            ("#t,v\n1,2\n", 1, "#t v"),
        ] {
            let (_, found_line, found_names) = found(text);
            assert_eq!((found_line, found_names.as_str()), (line, names), "{text:?}");
        }
    }

    #[test]
    fn refuses_rows_of_another_length() {
        for (text, part) in [
            ("t,v\n1,2\n3\n4,5\n", "line 3 has 1 fields, line 1 has 2 names"),
            ("t,v\n1,2\n3,4,5\n6,7\n", "line 3 has 3 fields, line 1 has 2 names"),
            ("room,is\nhall,on\nattic,off,late\ncellar,on,early\n", "line 3 has 3 fields"),
            ("```csv\nt,v\n1,2\n```\n", "line 4 has 1 fields"),
            ("1,2\n3,4\n", "no row with column names"),
            ("", "no row with column names"),
            ("{\"t\":1,\"v\":2}\n{\"t\":2,\"v\":3}\n", "JSON"),
        ] {
            let failure = find(text).unwrap_err();
            assert!(failure.cause().contains(part), "{text:?}: {failure:?}");
        }
    }

    #[test]
    fn repeated_column_names_get_numbers() {
        assert_eq!(found("t,a,u,b,u,u_2,u\n1,2,3,4,5,6,7\n").2, "t a u b u_3 u_2 u_4");
    }
}
