//! Filters: streams by the wildcards of the command line, and series by tags and fields.

use weft_formats::{Decoded, NamedValue, series::Selector};
use weft_views::StreamFilter;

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

/// Returns whether `row` belongs to a series that `tags` and `fields` select.
pub(crate) fn selects(request: Argument<'_>) -> Answer {
    let mut selector = Selector::default();
    for tag in request.field("tags").items()? {
        selector.tags.insert(tag.field("name").text()?, tag.field("value").text()?);
    }
    for field in request.field("fields").items()? {
        selector.fields.push(field.text()?.to_owned());
    }
    let row = request.field("row");
    let mut decoded = Decoded {
        content_type: row.field("content_type").number()?.try_into()?,
        text: owned_text(row.field("text")),
        ..Decoded::default()
    };
    for value in row.field("values").items()? {
        decoded.values.push(NamedValue {
            name: value.field("name").text()?.to_owned(),
            value: value.field("value").float().ok(),
            text: owned_text(value.field("text")),
            unit: owned_text(value.field("unit")),
        });
    }
    Ok(selector.matches(&decoded).into())
}

fn owned_text(argument: Argument<'_>) -> Option<String> {
    argument.text().ok().map(str::to_owned)
}
