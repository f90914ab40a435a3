//! Retained copy: compares the first message of a broker at a topic with what its stream retains.
//!
//! The queue has no record of a broker's topic after an upgrade, or when a sensor has moved behind
//! a broker. The replay of a dead sensor must not count then either.

use std::sync::Arc;

use super::Submission;
use crate::{
    live::LiveReadings,
    queue::{Content, CurrentStore, Forwarded},
    upload::MessageId,
};

impl Submission {
    /// Marks a message with RETAIN that comes from the bridge of a broker.
    pub(crate) fn with_forwarded(
        mut self,
        forwarded: Forwarded,
        current: &Arc<CurrentStore>,
        live: &LiveReadings,
    ) -> Self {
        if current.store().is_ok_and(|store| forwarded.lacks_record(&store)) {
            let search = find(current.clone(), live.clone(), self.incoming.content.clone());
            self.copy_search = Some(tokio::spawn(search));
        }
        self.incoming.forwarded = Some(Box::new(forwarded));
        self
    }
}

/// Returns the last retained message of the stream, if it equals `content`. After a failure the
/// message counts as new, so that no reading is lost.
async fn find(
    current: Arc<CurrentStore>,
    live: LiveReadings,
    content: Content,
) -> Option<MessageId> {
    let last_retained = |stream: &str| {
        let store = current.store().ok()?;
        store.next_retained(stream, None, |name| name == stream).ok()??.rows.pop()
    };
    match content {
        Content::Private { stream, reading, .. } => {
            let number = last_retained(stream.as_str())?.message;
            let stored = live.message(stream.as_str(), number).await.ok()??;
            (stored.reading.bytes == reading.bytes).then_some(MessageId(number))
        }
        Content::Reading { stream, content_type, bytes, .. } => {
            let row = last_retained(&stream)?;
            let stored = row.public?;
            // Of a message with several readings, the row has only one.
            let [sent] = &*weft_formats::decode(&stream, content_type, &bytes, stored.time) else {
                return None;
            };
            (sent.text == stored.text && sent.data == stored.data).then_some(MessageId(row.message))
        }
        Content::Sealed(_) | Content::Fleet(_) | Content::History { .. } => None,
    }
}
