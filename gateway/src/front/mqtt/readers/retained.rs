//! Retained values: the newest reading of a stream, or of each of its series, from the node.

use std::collections::BTreeSet;

use weft_client::host::{ClientError, FinalReading, NameScope, StreamSummary, TimeQuery};

use super::{ReadingMessage, feed::Feed, message::TopicForm};

/// Newest readings of a stream among which each series has its retained value.
const SEARCHED_READINGS: u16 = 1_000;

/// Returns the retained messages of a listed stream, under its topics of one `form`.
pub(super) async fn messages(
    feed: &Feed,
    stream: StreamSummary,
    form: &TopicForm,
) -> Result<Vec<ReadingMessage>, ClientError> {
    let readings = match (&form.owner, form.has_tags) {
        // An older node ignores the owner, and states no resolution.
        (Some(_), _) if stream.resolution.is_none() => Vec::new(),
        (Some(_), false) => Vec::from_iter(stream.last),
        (None, false) => Vec::from_iter(feed.own.last_reading(&feed.node, stream).await?),
        (Some(owner), true) => {
            newest(feed, &NameScope::of_owner(owner.clone()), &stream.name).await?
        }
        (None, true) => {
            let scope = feed.own.scope(&feed.node, Some(&stream.name)).await?;
            newest(feed, &scope, &stream.name).await?
        }
    };
    let forms = [form.clone()];
    let mut topics = BTreeSet::new();
    let messages = readings.into_iter().flat_map(|reading| {
        ReadingMessage::all_of(&reading.stream, &reading.issuer, reading.decoded, &forms)
    });
    let newest = messages.filter(|message| topics.insert(message.topic.clone()));
    // MQTT-3.3.1-6: an empty message clears the retained value.
    Ok(newest.filter(|message| !message.payload.is_empty()).collect())
}

/// Returns the searched readings of a stream, the newest first.
async fn newest(
    feed: &Feed,
    scope: &NameScope,
    stream: &str,
) -> Result<Vec<FinalReading>, ClientError> {
    let mut readings = Vec::new();
    let limit = Some(SEARCHED_READINGS);
    let mut query = TimeQuery { descending: true, limit, ..TimeQuery::default() };
    loop {
        let page = feed.node.readings_in(scope, stream, &query).await?;
        readings.extend(page.readings);
        if !page.more || readings.len() >= SEARCHED_READINGS.into() {
            return Ok(readings);
        }
        query.after = Some(page.next);
    }
}
