//! Retained copy: compares a message with the last one that its stream retains.
//!
//! Invariant: the comparison uses the reading itself and no hash, so an erasure leaves nothing from
//! which the value could be guessed.

use weft_core::time::Time;

use super::Submission;
use crate::{
    live::LiveReadings,
    queue::{Content, CurrentStore, RetainedRow},
};

/// The relation of a message to the last retained one of its stream.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RetainedCopy {
    /// Both are equal. Has the time of the stored reading.
    Equal(Time),
    /// They differ, or the stream retains nothing that can be read.
    Different,
    /// An erasure or a retention has deleted the stored reading.
    Deleted,
}

impl Submission {
    /// Whether the device has signed the message, whose id then shows each repeat.
    pub(crate) const fn is_signed(&self) -> bool {
        self.lookup.is_some()
    }

    /// Gives a reading that states no time this one, in place of the time of its arrival.
    pub(crate) fn set_default_time(&mut self, default: Time) {
        let time = match &mut self.incoming.content {
            Content::Reading { time, .. } => time,
            Content::Private { reading, .. } => &mut reading.time,
            Content::Sealed(_) | Content::Fleet(_) | Content::History { .. } => return,
        };
        if *time == Time::ZERO {
            *time = default;
        }
    }

    pub(crate) async fn retained_copy(
        &self,
        current: &CurrentStore,
        live: &LiveReadings,
    ) -> RetainedCopy {
        // A stream retains only the last record of a list, and two lists can end alike.
        if !self.incoming.earlier.is_empty() {
            return RetainedCopy::Different;
        }
        match &self.incoming.content {
            Content::Private { stream, reading, .. } => {
                let Some(row) = last_retained(current, stream.as_str()).pop() else {
                    return RetainedCopy::Different;
                };
                match live.message(stream.as_str(), row.message).await {
                    Ok(Some(stored)) if stored.reading.bytes == reading.bytes => {
                        RetainedCopy::Equal(stored.reading.time)
                    }
                    Ok(None) if row.public.is_none() => RetainedCopy::Deleted,
                    Ok(_) | Err(_) => RetainedCopy::Different,
                }
            }
            Content::Reading { stream, content_type, bytes, .. } => {
                let rows = last_retained(current, stream);
                let stored = Vec::from_iter(rows.into_iter().filter_map(|row| row.public));
                let Some(last) = stored.last() else { return RetainedCopy::Different };
                let sent = weft_formats::decode(stream, *content_type, bytes, last.time);
                let is_equal = stored.iter().all(|row| {
                    let found = sent.iter().find(|it| it.part == row.part);
                    found.is_some_and(|it| it.text == row.text && it.data == row.data)
                });
                if is_equal && sent.last().is_some_and(|it| it.part == last.part) {
                    RetainedCopy::Equal(Time::from_millis(last.time))
                } else {
                    RetainedCopy::Different
                }
            }
            Content::Sealed(_) | Content::Fleet(_) | Content::History { .. } => {
                RetainedCopy::Different
            }
        }
    }
}

/// Returns the rows of the last retained message, one for each of its series. After a failure there
/// are none, so that the new message counts.
fn last_retained(current: &CurrentStore, stream: &str) -> Vec<RetainedRow> {
    let read = current.store().and_then(|it| it.next_retained(stream, None, |name| name == stream));
    let Ok(Some(mut retained)) = read else { return Vec::new() };
    let last = retained.rows.last().map(|row| row.message);
    retained.rows.retain(|row| Some(row.message) == last);
    retained.rows
}
