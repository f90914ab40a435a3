//! Time column: finds the columns with the time of a row, if the table leaves no doubt.

use weft_input::{InputError, timestamp::is_time};

use super::{columns::Survey, head, layout::Layout, rows};
use crate::{history::TIME_NAMES, options::FormatOptions, text::TextFile};

/// Returns the only column with times, or the column with dates and that with times of day.
pub(crate) fn find_time(
    file: &TextFile,
    options: &FormatOptions,
) -> Result<Vec<String>, InputError> {
    let (head, is_cut) = head(file)?;
    let layout = Layout::find(&head, is_cut, options)?;
    let mut survey = Survey::default();
    let mut sample = None;
    // The head can end within a row.
    for row in rows(head.as_bytes(), &layout)?.map_while(Result::ok) {
        survey.add(&row, &[]);
        if sample.is_none() && row.fields.iter().any(is_time) {
            sample = Some(row);
        }
    }
    let cell = |column| sample.as_ref().and_then(|row| row.fields.get(column)).unwrap_or_default();
    let is_date_and_clock = |date: usize, clock: usize| {
        !cell(date).contains(':') && is_time(&format!("{} {}", cell(date), cell(clock)))
    };
    let columns = match *Vec::from_iter(survey.time_columns()) {
        // Seconds since 1970 look like any number.
        [] => {
            let named = layout.names.iter().map(|name| name.to_lowercase()).enumerate();
            let named = named.filter(|(_, name)| TIME_NAMES.contains(&name.as_str()));
            Some(Vec::from_iter(named.map(|(column, _)| column))).filter(|all| all.len() == 1)
        }
        // A time of day with a zone, such as `14:00Z`, is one only after its date.
        [only] => {
            let is_clock = |at: &usize| cell(*at).contains(':') && is_date_and_clock(only, *at);
            match *Vec::from_iter((0..layout.names.len()).filter(is_clock)) {
                [] => Some(vec![only]),
                [clock] => Some(vec![only, clock]),
                _ => None,
            }
        }
        [first, second] if is_date_and_clock(first, second) => Some(vec![first, second]),
        [first, second] if is_date_and_clock(second, first) => Some(vec![second, first]),
        _ => None,
    };
    let columns = columns.ok_or_else(|| {
        let names = layout.names.join(", ");
        InputError::usage("it is unclear which column has the time")
            .next(format!("columns: {names}; select the time with --time COLUMN"))
    })?;
    Ok(columns.into_iter().filter_map(|column| layout.names.get(column).cloned()).collect())
}
