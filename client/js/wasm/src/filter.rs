//! Stream filters, with the wildcards of the command line.

use weft_client::views::StreamFilter;

use crate::{
    Answer,
    json::{Argument, object},
};

/// Returns the properties of `pattern`, and whether the pattern matches `name`.
pub(crate) fn describe(request: Argument<'_>) -> Answer {
    let filter: StreamFilter = request.field("pattern").text()?.parse()?;
    let matches = request.field("name").text().is_ok_and(|name| filter.matches(name));
    Ok(object(vec![
        ("hasWildcard", filter.has_wildcard().into()),
        ("covering", filter.covering().to_string().into()),
        ("matches", matches.into()),
    ]))
}
