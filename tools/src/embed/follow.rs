//! Call `follow`: reports final readings in ledger order, each with a cursor for every node.

use std::{fmt, mem, str::FromStr};

use serde::{Deserialize, Serialize};
use weft_client::host::{
    FeedEvent, FinalReadings,
    content::{Decoded, history::HistoryPosition},
};
use weft_core::{tx::StreamName, units::CommitIndex};
use weft_sdk::query::{issuers::StreamIssuers, select_issuer, streams::select_pattern};

use super::{
    caller::{Caller, NOTES, parse_some},
    client::Client,
    read::{ALL_ISSUERS, OPEN_SEALED, is_sealed},
};
use crate::failure::Failure;

#[derive(Deserialize)]
pub(super) struct Args {
    stream: String,
    after: Option<String>,
    issuer: Option<String>,
}

/// Place of a reading in the ledger: `COMMIT.LEAF.ROW`, or `0` before all readings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RowCursor {
    position: HistoryPosition,
    row: usize,
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    decoded: &'a Decoded,
    stream: &'a str,
    issuer: &'a str,
    id: &'a str,
    body: &'a str,
    cursor: String,
}

impl Client {
    /// The first item is empty: it reports that no later reading will be missed.
    pub(super) async fn follow(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        let (node, name) = (&self.node, args.stream.as_str());
        StreamName::parse(name).map_err(Failure::usage)?;
        let after: Option<RowCursor> = parse_some("after", args.after.as_deref())?;
        let first = match after {
            Some(cursor) => cursor.position,
            None => {
                HistoryPosition::end_of(CommitIndex(node.status().await?.finality.committed)).next()
            }
        };
        let pattern = select_pattern(node, name, false, NOTES.notes()).await;
        let named = args.issuer.as_deref().filter(|issuer| *issuer != ALL_ISSUERS);
        let (issuer, prefix) = select_issuer(node, named, name).await?;
        let mut feed =
            node.final_feed(pattern.is_none().then(|| name.to_owned()), issuer, first).await?;
        let (mut defaults, mut has_warned) = (StreamIssuers::new(true), false);
        caller.item(()).await?;
        loop {
            match feed.next().await? {
                FeedEvent::Cut(cause) => NOTES.note(&format!("waiting: {cause}")),
                FeedEvent::Readings(readings) => {
                    let FinalReadings { stream, issuer, .. } = &readings;
                    if pattern.as_ref().is_none_or(|pattern| pattern.matches(stream))
                        && stream.starts_with(&prefix)
                        && (args.issuer.is_some()
                            || defaults.admit(node, stream, issuer, NOTES.notes()).await)
                    {
                        if readings.decoded.iter().any(is_sealed)
                            && !mem::replace(&mut has_warned, true)
                        {
                            NOTES.note(&format!("note: skipping sealed {stream}; {OPEN_SEALED}"));
                        }
                        report(&readings, after, caller).await?;
                    }
                }
            }
        }
    }
}

async fn report(
    readings: &FinalReadings,
    after: Option<RowCursor>,
    caller: &Caller,
) -> Result<(), Failure> {
    let FinalReadings { stream, issuer, .. } = readings;
    let (id, body) = (&readings.id.to_string(), &readings.body.to_string());
    let position = HistoryPosition::new(CommitIndex(readings.commit), readings.leaf);
    for (row, decoded) in readings.decoded.iter().enumerate() {
        let cursor = RowCursor { position, row };
        if Some(cursor) > after && !is_sealed(decoded) {
            caller
                .item(Row { decoded, stream, issuer, id, body, cursor: cursor.to_string() })
                .await?;
        }
    }
    Ok(())
}

impl fmt::Display for RowCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.position, self.row)
    }
}

impl FromStr for RowCursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |text: &str| {
            let (position, row) = if text == "0" { ("0.0", "0") } else { text.rsplit_once('.')? };
            Some(Self { position: position.parse().ok()?, row: row.parse().ok()? })
        };
        parse(text.trim()).ok_or_else(|| {
            format!("invalid cursor {text:?}; pass the cursor of a followed reading, or \"0\"")
        })
    }
}
