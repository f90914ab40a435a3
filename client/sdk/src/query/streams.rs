//! Selection of streams by a pattern, for lists and followers.

use weft_client::host::{NodeClient, StreamFilter, StreamPage};

use super::{issuers, note_exact_name, retry, wildcard_filter};
use crate::{Error, Notes};

/// The page after the cursor `after`, with the streams that match `pattern`.
pub async fn matching_page(
    node: &NodeClient,
    pattern: Option<&StreamFilter>,
    after: Option<&str>,
    notes: Notes,
) -> Result<StreamPage, Error> {
    let covering = pattern.map(StreamFilter::covering);
    let request = async || node.streams(covering.as_ref(), after).await;
    let mut page = retry(after.is_some(), notes, request).await?;
    page.streams.retain(|stream| pattern.is_none_or(|pattern| pattern.matches(&stream.name)));
    Ok(page)
}

/// `None` if `name` selects one stream. A pattern also covers streams that begin later.
pub async fn select_pattern(
    node: &NodeClient,
    name: &str,
    is_forced: bool,
    notes: Notes,
) -> Option<StreamFilter> {
    let filter = wildcard_filter(name)?;
    if !is_forced && let (Some(_), _) = issuers::look_up(node, name).await {
        note_exact_name(&filter, notes);
        return None;
    }
    Some(filter)
}
