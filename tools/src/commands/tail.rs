//! `weft tail`: follows streams and prints one JSON value per reading.
//!
//! Invariant: each reading is printed once, also across reconnects, and across two runs if the
//! second one starts after the last cursor of the first. The readings of a batch or a bundle share
//! one cursor and are printed together.

use std::{
    io::{self, IsTerminal as _},
    path::PathBuf,
    pin::pin,
};

use futures_util::StreamExt as _;
use serde::Serialize;
use serde_json::Value;
use weft_client::host::{
    Cursor, EventFilter, NodeClient, NodeEvent, Reading, ReadingView,
    content::{Decoded, senml},
};
use weft_core::{
    codec::Decode as _,
    market::batch::{self, Chunk},
    tx::ContentType,
};
use weft_sdk::{
    ALL_ISSUERS, Share,
    devices::resolver::Issuer,
    private::opener::{BatchOpener, SealedRecord},
    query::{Selector, issuers::FollowFilter},
};
use weft_text::{format::date, labels};

use crate::{
    args::series::SeriesArgs,
    failure::{Exit, Failure},
    output::{Output, text_or_hex},
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'
    stream: String,
    /// Start after this cursor from earlier output of the same node; 0 = from the first stored
    /// reading [default: new readings only]
    #[arg(long, value_name = "CURSOR")]
    from: Option<Cursor>,
    /// Only readings posted by this address, label or device [default on a terminal: your device,
    /// the oldest published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Readings of all accounts that post to the stream [default in a pipe and with --json]
    #[arg(long, conflicts_with = "issuer")]
    all_issuers: bool,
    /// Read the name as a pattern, even if a stream of yours has exactly this name
    #[arg(long)]
    pattern: bool,
    /// Stop after this many readings; a batch or a bundle is printed as a whole
    #[arg(long, value_name = "COUNT")]
    limit: Option<u64>,
    /// Key file that opens private streams, and whose devices come first [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Grant and gateway of a private device, as `weft grant create` prints them; needed once
    #[arg(long, value_name = "GRANT@ID@HOST:PORT", conflicts_with = "sealed")]
    share: Option<Share>,
    /// For a private or paid stream: print the sealed batches on the ledger
    #[arg(long)]
    sealed: bool,
    #[command(flatten)]
    series: SeriesArgs,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let series = args.series.selector()?;
    let node = args.target.client_after(args.from)?;
    let selector = select(&node, &args, output).await?;
    if args.from == Some(Cursor(0))
        && let Ok(Some(before)) = selector.look_up(&selector.name).await.map(|it| it.pruned_before)
    {
        output.note(&format!("note: this node deleted readings before {}", date(before)));
    }
    // Programs receive the readings of all issuers, which is a released interface.
    let is_for_people = io::stdout().is_terminal() && !output.is_json();
    let hides_others = is_for_people || selector.issuer.is_some();
    let issuer = selector.account();
    let pattern = selector.pattern(args.pattern, output.notes()).await;
    let mut selected = FollowFilter::new(selector, pattern, hides_others);
    selected.begin().await?;
    let stream = selected.single();
    let filter = EventFilter { stream, issuer, after: args.from, ..EventFilter::default() };
    let mut opener = args.opener(&node, filter.stream.as_deref(), output).await?;
    let mut events = pin!(node.events_with_continuation(filter));
    let mut left = args.limit.unwrap_or(u64::MAX);
    let mut is_inside_bundle = false;
    while (left > 0 || is_inside_bundle)
        && let Some(followed) = events.next().await
    {
        let (event, continues) = followed?;
        match event {
            NodeEvent::Reading(reading) => {
                is_inside_bundle = continues;
                let name = &reading.content.stream;
                // A reading may lack its commit, so only the present signer counts.
                if !selected.admit(name, &reading.issuer, u64::MAX, output.notes()).await {
                    continue;
                }
                for reading in unseal(*reading, opener.as_mut()).await? {
                    let mut line = Line::new(reading);
                    line.decoded.retain(|decoded| series.matches(decoded));
                    if series.is_all() || !line.decoded.is_empty() {
                        output.value(&line)?;
                        left = left.saturating_sub(1);
                    }
                }
            }
            NodeEvent::Committed(_) | NodeEvent::Certified(_) => {}
            NodeEvent::Cut { reason, pause, .. } => {
                let pause = pause.as_millis();
                output.note(&format!("connection lost: {reason}; reconnecting in {pause} ms"));
            }
        }
    }
    Ok(())
}

async fn select(node: &NodeClient, args: &Args, output: Output) -> Result<Selector, Failure> {
    let issuer = if args.all_issuers { Some(ALL_ISSUERS) } else { args.issuer.as_deref() };
    let key = args.key.as_deref();
    match (Selector::new(node, &args.stream, issuer, key).await, &args.issuer) {
        // The node refuses an unknown name, with the released exit code.
        (Err(unknown), Some(text)) if unknown.kind() == Exit::Usage => {
            output.note(&format!("note: {}", unknown.cause()));
            let issuer = Issuer::of_address(labels::resolve(text)?);
            Ok(Selector::of_issuer(node, &args.stream, Some(issuer), key))
        }
        (selector, _) => Ok(selector?),
    }
}

impl Args {
    /// `None` if sealed batches are printed. `single` is the name, unless it is a pattern.
    async fn opener(
        &self,
        node: &NodeClient,
        single: Option<&str>,
        output: Output,
    ) -> Result<Option<BatchOpener>, Failure> {
        if self.sealed {
            return Ok(None);
        }
        let mut opener =
            BatchOpener::new(node, self.key.clone(), self.share.clone(), output.notes());
        if let Some(stream) = single {
            opener.require_access(stream).await?;
        }
        Ok(Some(opener))
    }
}

/// As [`members`], and for a sealed batch the readings that `opener` gets.
async fn unseal(
    reading: Reading,
    opener: Option<&mut BatchOpener>,
) -> Result<Vec<Reading>, Failure> {
    let is_sealed = reading.content.content_type == ContentType::SEALED_BATCH.0;
    let Some(opener) = opener.filter(|_| is_sealed) else { return Ok(members(reading)) };
    let Some(decoded) = &reading.decoded().pop() else { return Ok(Vec::new()) };
    let Reading { content, issuer, body, .. } = &reading;
    let record = SealedRecord { stream: &content.stream, issuer, body: *body, decoded };
    let opened = opener.open(record).await?;
    if opener.is_closed(&content.stream) {
        // Programs without access receive the batch, which is a released interface.
        return Ok(vec![reading]);
    }
    Ok(opened.iter().map(|one| with_content(&reading, &one.reading)).collect())
}

/// A reading as it is printed.
#[derive(Serialize)]
struct Line {
    #[serde(flatten)]
    reading: Reading,
    decoded: Vec<Decoded>,
    /// Records as stored, if the reading is SenML in CBOR.
    #[serde(skip_serializing_if = "Option::is_none")]
    senml: Option<Value>,
}

impl Line {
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
        let shown = |member| serde_json::to_value(Line::new(member)).unwrap();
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
