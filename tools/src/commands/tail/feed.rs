//! Tail: returns readings as one node attaches them, before they are final.
//!
//! Invariant: each reading is returned once, also across reconnects, and across two calls if the
//! second one starts after the last cursor of the first. The readings of a batch or a bundle share
//! one cursor and are returned together.

use std::{
    cell::{Cell, RefCell},
    future::pending,
    pin::pin,
};

use futures_util::StreamExt as _;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::Notify;
use weft_api::{
    Cursor, EventFilter, NodeEvent, Reading, ReadingView,
    content::{
        Decoded, senml,
        signed::{MessageCopy, Route, SeenReadings},
    },
};
use weft_core::{
    codec::Decode as _,
    market::batch::{self, Chunk},
    tx::ContentType,
};
use weft_sdk::{
    ALL_ISSUERS, Client, Error, ErrorKind, Notes, ReadOptions, SeriesSelector, Share,
    devices::resolver::{Issuer, full_name},
    private::opener::{BatchOpener, SealedRecord},
    query::{Selector, issuers::FollowFilter},
};
use weft_site_api::api::SiteReading;
use weft_text::{
    format::{date, text_or_hex},
    labels,
};

use crate::failure::Failure;

/// The readings of a tail.
pub(super) struct TailOptions {
    /// A cursor of the same node. `None` selects new readings.
    pub(super) after: Option<Cursor>,
    /// An address, a label, a device, or [`ALL_ISSUERS`].
    pub(super) issuer: Option<String>,
    /// Reads the name as a pattern, even if a stream has exactly this name.
    pub(super) is_pattern: bool,
    /// Ends after this number of readings, and the rest of their transaction.
    pub(super) limit: Option<u64>,
    pub(super) share: Option<Share>,
    /// Returns sealed batches unopened.
    pub(super) is_sealed: bool,
    pub(super) series: SeriesSelector,
    /// An account whose sealed batches are left out, because their readings arrive another way.
    pub(super) skips_sealed_of: Option<String>,
}

/// A reading with its selected values.
#[derive(Serialize)]
pub(super) struct TailReading {
    #[serde(flatten)]
    pub(super) reading: Reading,
    pub(super) decoded: Vec<Decoded>,
    /// Records as stored, if the reading is SenML in CBOR.
    #[serde(skip_serializing_if = "Option::is_none")]
    senml: Option<Value>,
}

/// Passes each reading of a stream or a pattern to `visit`.
pub(super) async fn tail(
    client: &Client,
    stream: &str,
    options: &TailOptions,
    notes: Notes,
    mut visit: impl FnMut(TailReading) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut selected = select(client, stream, options, notes).await?;
    if selected.selector.issuer.is_some()
        && let Ok(query) = client.query(stream, &ReadOptions::default()).await
        && let Some((_, partner)) = query.site_with_copy().await
    {
        notes.note(&format!(
            "warning: {partner} is away, so the tail waits for it; `weft read` has your copy"
        ));
    }
    let stream = selected.single();
    let mut opener = None;
    if !options.is_sealed {
        opener = Some(client.opener(&mut selected, options.share.clone()).await?);
    }
    let issuer = selected.feed_issuer();
    let filter = EventFilter { stream, issuer, after: options.after, ..EventFilter::default() };
    let mut events = pin!(client.node().events_with_continuation(filter));
    let mut left = options.limit.unwrap_or(u64::MAX);
    let mut is_inside_bundle = false;
    let seen = SeenReadings::default();
    while (left > 0 || is_inside_bundle)
        && let Some(followed) = events.next().await
    {
        let (event, continues) = followed?;
        match event {
            NodeEvent::Reading(reading) => {
                is_inside_bundle = continues;
                let is_sealed = reading.content.content_type == ContentType::SEALED_BATCH.0;
                if is_sealed && options.skips_sealed_of.as_ref() == Some(&reading.issuer) {
                    continue;
                }
                let name = &reading.content.stream;
                let is_batch = is_sealed && selected.admits_batch(name, &reading.issuer);
                if !is_batch && !selected.admit_attached(&reading, notes).await {
                    continue;
                }
                for (reading, copy) in unseal(*reading, opener.as_mut()).await? {
                    let mut reading = TailReading::new(reading);
                    reading.decoded.retain(|decoded| options.series.matches(decoded));
                    let is_selected = options.series.is_all() || !reading.decoded.is_empty();
                    let stream = &reading.reading.content.stream;
                    if is_selected && seen.admit_rows(copy, stream, &mut reading.decoded) {
                        visit(reading)?;
                        left = left.saturating_sub(1);
                    }
                }
            }
            NodeEvent::Committed(_) | NodeEvent::Certified(_) => {}
            NodeEvent::Cut { reason, pause, .. } => {
                let pause = pause.as_millis();
                notes.note(&format!("connection lost: {reason}; reconnecting in {pause} ms"));
            }
        }
    }
    Ok(())
}

/// As [`tail`], with the private readings of a site at their arrival.
pub(super) async fn tail_live(
    client: &Client,
    stream: &str,
    mut options: TailOptions,
    notes: Notes,
    visit: impl FnMut(SiteReading) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let site = client.internal().require_site()?;
    // The feed knows only short names. The ledger leads to the device of any owner.
    let mut feed = None;
    if full_name(client.node(), stream).await?.is_none() {
        options.skips_sealed_of = Some(site.status().await?.gateway);
        feed = Some(site.feed(stream, notes).await?);
    }
    let left = Cell::new(options.limit.take().unwrap_or(u64::MAX));
    let visit = RefCell::new(visit);
    let done = Notify::new();
    let pass = |reading: SiteReading| {
        if left.get() > 0 && options.series.matches(&reading.decoded) {
            visit.borrow_mut()(reading)?;
            left.set(left.get() - 1);
        }
        if left.get() == 0 {
            done.notify_one();
        }
        Ok::<_, Failure>(())
    };
    let seen = feed.as_ref().map(|feed| feed.seen.clone()).unwrap_or_default();
    let of_ledger = |TailReading { reading, mut decoded, .. }: TailReading| {
        let stream = &reading.content.stream;
        let copy = MessageCopy::parse(Route::Ledger, &reading.issuer, reading.sequence);
        decoded.retain(|row| seen.admit(copy, stream, row));
        // A tail has readings before their commit.
        let convert = |decoded| SiteReading { decoded, stream: stream.clone(), proved: false };
        decoded.into_iter().map(convert).try_for_each(&pass)
    };
    let of_site = async {
        let Some(feed) = &mut feed else { return pending().await };
        while left.get() > 0 {
            feed.next().await?.into_iter().try_for_each(&pass)?;
        }
        Ok(())
    };
    tokio::select! {
        ended = tail(client, stream, &options, notes, of_ledger) => ended,
        ended = of_site => ended,
        () = done.notified() => Ok(()),
    }
}

async fn select(
    client: &Client,
    stream: &str,
    options: &TailOptions,
    notes: Notes,
) -> Result<FollowFilter, Error> {
    let node = client.node();
    let key = client.settings().key.as_deref();
    let issuer = options.issuer.as_deref();
    let selector = match (Selector::new(node, stream, issuer, key).await, issuer) {
        // The node refuses an unknown name, with the released exit code.
        (Err(unknown), Some(text)) if unknown.kind() == ErrorKind::Usage && text != ALL_ISSUERS => {
            notes.note(&format!("note: {}", unknown.cause()));
            let issuer = Issuer::of_address(labels::resolve(text)?);
            Selector::of_issuer(node, stream, Some(issuer), key)
        }
        (selector, _) => selector?,
    };
    if options.after == Some(Cursor::START)
        && let Ok(page) = selector.look_up(&selector.name).await
        && let Some(before) = page.pruned_before
    {
        notes.note(&format!("note: this node deleted readings before {}", date(before)));
    }
    let pattern = selector.pattern(options.is_pattern, notes).await;
    let mut filter = FollowFilter::new(selector, pattern);
    filter.begin().await?;
    Ok(filter)
}

/// As [`members`], and for a sealed batch the readings that `opener` gets. Each comes with its
/// signed message.
async fn unseal(
    reading: Reading,
    opener: Option<&mut BatchOpener>,
) -> Result<Vec<(Reading, Option<MessageCopy>)>, Error> {
    let is_sealed = reading.content.content_type == ContentType::SEALED_BATCH.0;
    let Some(opener) = opener.filter(|_| is_sealed) else {
        let copy = MessageCopy::parse(Route::Ledger, &reading.issuer, reading.sequence);
        return Ok(members(reading).into_iter().map(|member| (member, copy)).collect());
    };
    let Some(decoded) = &reading.decoded().pop() else { return Ok(Vec::new()) };
    let Reading { content, issuer, body, .. } = &reading;
    let record = SealedRecord { stream: &content.stream, issuer, body: *body, decoded };
    let opened = opener.open(record).await?;
    if opener.is_closed(&content.stream) {
        // Programs without access receive the batch, which is a released interface.
        return Ok(vec![(reading, None)]);
    }
    Ok(opened.iter().map(|one| (with_content(&reading, &one.reading), one.copy)).collect())
}

impl TailReading {
    fn new(reading: Reading) -> Self {
        let is_senml = reading.content.content_type == ContentType::SENML_CBOR.0;
        let bytes = reading.content.bytes().filter(|_| is_senml);
        let senml = bytes.and_then(|bytes| senml::transcode(&bytes));
        Self { senml, decoded: reading.decoded(), reading }
    }
}

/// The readings of a batch, each with its own time and type; any other reading unchanged.
fn members(reading: Reading) -> Vec<Reading> {
    let is_batch = reading.content.content_type == ContentType::BATCH.0;
    let bytes = reading.content.bytes().filter(|_| is_batch);
    let Some(chunk) = bytes.and_then(|bytes| Chunk::from_bytes(&bytes).ok()) else {
        return vec![reading];
    };
    chunk.readings().iter().map(|member| with_content(&reading, member)).collect()
}

/// The transaction of `reading` with the time and the content of one of its members.
fn with_content(reading: &Reading, member: &batch::Reading) -> Reading {
    let (text, data) = text_or_hex(&member.bytes);
    let content = ReadingView {
        stream: reading.content.stream.clone(),
        content_type: member.content_type.0,
        content_type_name: member.content_type.name().map(str::to_owned),
        text,
        data,
    };
    Reading { time: member.time.as_millis(), content, ..reading.clone() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use weft_core::{codec::Encode as _, time::Time};
    use weft_text::format::hex;

    use super::*;

    fn shown(content_type: ContentType, bytes: &[u8]) -> Vec<Value> {
        let reading = json!({
            "cursor": "7", "id": "00".repeat(32), "body": "00".repeat(32), "issuer": "tweft1x",
            "sequence": 3, "time": 5, "size": 9, "stream": "s", "content_type": content_type.0,
            "data": hex(bytes),
        });
        let members = members(serde_json::from_value(reading).unwrap());
        let shown = |member| serde_json::to_value(TailReading::new(member)).unwrap();
        members.into_iter().map(shown).collect()
    }

    #[test]
    fn prints_a_batch_as_single_readings() {
        let member = |ms, content_type, bytes: &[u8]| batch::Reading {
            time: Time::from_millis(ms),
            content_type,
            bytes: bytes.to_vec(),
        };
        let chunk = Chunk::new(vec![
            member(11, ContentType::TEXT, b"21.4"),
            member(12, ContentType::RAW, b"\xff"),
            member(13, ContentType::SENML_CBOR, b"\x81\xa2\x00\x61a\x02\x05"),
        ]);
        let members = shown(ContentType::BATCH, &chunk.unwrap().to_bytes());
        let fields = |member: &Value| {
            ["cursor", "time", "content_type_name", "text", "data"].map(|name| member[name].clone())
        };
        assert_eq!(
            fields(&members[0]),
            [json!("7"), json!(11), json!("text"), json!("21.4"), json!(null)]
        );
        assert_eq!(
            fields(&members[1]),
            [json!("7"), json!(12), json!("raw"), json!(null), json!("ff")]
        );
        assert_eq!((members.len(), &members[2]["senml"]), (3, &json!([{ "n": "a", "v": 5 }])));
        assert!(members[0].get("senml").is_none());
    }

    #[test]
    fn prints_other_bytes_unchanged() {
        for (content_type, bytes) in
            [(ContentType::RAW, &b"\x01\0"[..]), (ContentType::BATCH, b"\x01")]
        {
            let members = shown(content_type, bytes);
            assert_eq!((members.len(), &members[0]["data"]), (1, &json!(hex(bytes))));
        }
    }
}
