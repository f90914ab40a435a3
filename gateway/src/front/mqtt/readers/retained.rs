//! Retained values: the flagged message or the newest reading of a stream, or of each series.

use std::{cmp::Reverse, collections::BTreeSet, vec};

use weft_api::{ClientError, FinalReading, NameScope, StreamPattern, StreamSummary, TimeQuery};

use super::{ReadingMessage, feed::Feed, flagged, message::TopicForm};
use crate::front::mqtt::packets::DisconnectReason;

/// Newest readings of a stream among which each series has its retained value.
const SEARCHED_READINGS: u16 = 1_000;

/// The retained messages of a pattern under the topics of one form, stream by stream.
pub(super) struct RetainedValues<'a> {
    feed: &'a Feed,
    form: &'a TopicForm,
    pattern: &'a StreamPattern,
    /// The last returned stream with flagged messages. These streams come first.
    last_flagged: Option<String>,
    has_more_flagged: bool,
    /// The streams of private devices. They come next, because a stalled ledger delays the node.
    private: BTreeSet<String>,
    /// The streams with private readings whose devices are public now.
    mixed: BTreeSet<String>,
    /// The streams of `private` that were returned.
    sent: BTreeSet<String>,
    listed: vec::IntoIter<StreamSummary>,
    /// The cursor of the node's next page, if there is one.
    after: Option<String>,
    has_more: bool,
}

impl<'a> RetainedValues<'a> {
    pub(super) async fn open(
        feed: &'a Feed,
        form: &'a TopicForm,
        pattern: &'a StreamPattern,
    ) -> Result<Self, DisconnectReason> {
        let mut private = BTreeSet::new();
        let mut mixed = BTreeSet::new();
        if let Some(access) = &feed.private {
            for stream in access.streams(pattern, form).await? {
                if feed.flagged.policy.follows_flags(&stream) {
                    continue;
                }
                let streams = if access.is_private(&stream) { &mut private } else { &mut mixed };
                streams.insert(stream);
            }
        }
        let sent = BTreeSet::new();
        let listed = Vec::new().into_iter();
        Ok(Self {
            feed,
            form,
            pattern,
            last_flagged: None,
            has_more_flagged: true,
            private,
            mixed,
            sent,
            listed,
            after: None,
            has_more: true,
        })
    }

    /// Returns the messages of the next stream.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ReadingMessage>>, DisconnectReason> {
        if self.has_more_flagged {
            let after = self.last_flagged.take();
            if let Some(stream) = self.feed.flagged.next_stream(self.pattern.clone(), after).await?
            {
                self.last_flagged = Some(stream.name.clone());
                return flagged::messages(self.feed, stream, self.form).await.map(Some);
            }
            self.has_more_flagged = false;
        }
        let mut messages = Vec::new();
        if let Some(name) = self.private.pop_first() {
            messages = self.private_messages(&name).await?;
            self.sent.insert(name);
        } else if let Some(stream) = self.next_listed().await? {
            if self.mixed.remove(&stream.name) {
                messages = self.private_messages(&stream.name).await?;
            }
            for message in public_messages(self.feed, stream, self.form).await? {
                if !flagged::needs_flag(self.feed, &message).await? {
                    messages.push(message);
                }
            }
            messages.sort_by_key(|message| Reverse(message.time));
        } else if let Some(name) = self.mixed.pop_first() {
            messages = self.private_messages(&name).await?;
        } else {
            return Ok(None);
        }
        let mut topics = BTreeSet::new();
        // MQTT-3.3.1-6: an empty message clears the retained value.
        messages.retain(|it| topics.insert(it.topic.clone()) && !it.payload.is_empty());
        Ok(Some(messages))
    }

    async fn private_messages(&self, name: &str) -> Result<Vec<ReadingMessage>, DisconnectReason> {
        match &self.feed.private {
            Some(access) => Ok(access.newest(name, self.form).await?),
            None => Ok(Vec::new()),
        }
    }

    async fn next_listed(&mut self) -> Result<Option<StreamSummary>, ClientError> {
        let Feed { node, own, .. } = self.feed;
        loop {
            let found = self.listed.find(|stream| !self.sent.contains(&stream.name));
            if found.is_some() || !self.has_more {
                return Ok(found);
            }
            let scope = match &self.form.owner {
                Some(owner) => NameScope::of_owner(owner.clone()),
                None => own.scope(node, None).await?,
            };
            let page = node.streams_in(&scope, Some(self.pattern), self.after.as_deref()).await?;
            self.listed = page.streams.into_iter();
            self.after = Some(page.next);
            self.has_more = page.more;
        }
    }
}

/// Returns the newest messages of a listed stream from the node, the newest first.
async fn public_messages(
    feed: &Feed,
    stream: StreamSummary,
    form: &TopicForm,
) -> Result<Vec<ReadingMessage>, ClientError> {
    let mut readings = match (&form.owner, form.has_tags) {
        _ if feed.is_reserved(&stream.name, form) => Vec::new(),
        (None, _) if feed.flagged.policy.follows_flags(&stream.name) => Vec::new(),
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
    readings.retain(|it| !feed.is_own_batch(&it.stream, &it.issuer, it.decoded.content_type));
    let forms = [form.clone()];
    let messages = readings.into_iter().flat_map(|reading| {
        ReadingMessage::all_of(&reading.stream, &reading.issuer, reading.decoded, &forms)
    });
    Ok(messages.collect())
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
