//! Arguments that select series by tags and fields.

use clap::builder::NonEmptyStringValueParser;
use weft_api::{
    content::table,
    series::{Selector, Tags, TagsError},
};

use crate::failure::Failure;

/// Arguments that select series (`docs/reference/series.md`).
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct SeriesArgs {
    /// Only the series with this tag, such as room=freezer; repeat it to require several tags
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = NonEmptyStringValueParser::new())]
    tags: Vec<String>,
    /// Only this field, such as temperature; repeat it for several fields
    #[arg(long = "field", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    fields: Vec<String>,
}

impl SeriesArgs {
    pub(crate) fn new(tags: Vec<String>, field: Option<String>) -> Self {
        Self { tags, fields: Vec::from_iter(field) }
    }

    /// Checks the arguments. Each of them can also be a list with commas.
    pub(crate) fn selector(&self) -> Result<Selector, Failure> {
        let fields = self.fields.iter().flat_map(|list| table::parse_columns(list));
        Ok(Selector::new(parse_tags(&self.tags)?, fields.collect()))
    }
}

/// Reads the values of `--tag`.
pub(crate) fn parse_tags(lists: &[String]) -> Result<Tags, Failure> {
    let invalid = |error: TagsError| Failure::usage(error).during("--tag");
    let mut tags = Tags::default();
    for list in lists {
        for (name, value) in list.parse::<Tags>().map_err(invalid)?.iter() {
            if tags.get(name).is_some_and(|earlier| earlier != value) {
                return Err(invalid(TagsError::Repeated(name.to_owned())));
            }
            tags.insert(name, value);
        }
    }
    Ok(tags)
}
