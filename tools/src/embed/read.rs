//! Calls for stored readings: `streams`, `read` and `table`. They open private streams too.

use std::{mem, num::NonZeroU32};

use serde::Deserialize;
use weft_client::host::{FinalReading, content::Decoded};
use weft_core::tx::{ContentType, StreamName};
use weft_sdk::query::{MergedQuery, Query, streams::matching_page};

use super::{
    caller::{Caller, NOTES, parse_some},
    client::Client,
    columns::Columns,
};
use crate::failure::{Exit, Failure};

/// The argument `issuer` that selects all issuers.
pub(super) const ALL_ISSUERS: &str = "all";

/// Next step after sealed batches.
pub(super) const OPEN_SEALED: &str =
    "`read` and `table` open a private stream with --key and --share; `buy` opens a paid stream";

/// Whether `decoded` is the public record of a private or paid chunk, which has no reading.
pub(super) const fn is_sealed(decoded: &Decoded) -> bool {
    decoded.content_type == ContentType::SEALED_BATCH.0
}

#[derive(Deserialize)]
pub(super) struct Args {
    stream: String,
    since: Option<String>,
    until: Option<String>,
    last: Option<NonZeroU32>,
    issuer: Option<String>,
    share: Option<String>,
}

impl Client {
    pub(super) async fn streams(
        &self,
        pattern: Option<String>,
        caller: &Caller,
    ) -> Result<(), Failure> {
        let (pattern, mut after) = (parse_some("pattern", pattern.as_deref())?, None::<String>);
        loop {
            let page = matching_page(&self.node, pattern.as_ref(), after.as_deref(), NOTES.notes())
                .await?;
            for stream in page.streams {
                caller.item(stream).await?;
            }
            if !page.more {
                return Ok(());
            }
            after = Some(page.next);
        }
    }

    pub(super) async fn read(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        self.visit(args, async |reading| caller.item(reading).await).await
    }

    /// Reports the table in parts, at least one.
    pub(super) async fn table(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        let mut part = Columns::default();
        let add = async |reading: FinalReading| {
            part.add(&reading.decoded, &reading.stream, &reading.issuer);
            if part.is_full() { caller.item(mem::take(&mut part)).await } else { Ok(()) }
        };
        self.visit(args, add).await?;
        caller.item(part).await
    }

    async fn visit(
        &self,
        args: Args,
        mut visit: impl AsyncFnMut(FinalReading) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let stream = StreamName::parse(&args.stream).map_err(Failure::usage)?;
        let share = parse_some("share", args.share.as_deref())?;
        let mut options = weft_sdk::query::ReadOptions::default();
        options.since = args.since;
        options.until = args.until;
        options.last = args.last.map(NonZeroU32::get);
        options.issuer = args.issuer;
        options.share = share;
        let query = Query::new(self.node.clone(), stream, &options, self.key.clone()).await?;
        let mut merged = MergedQuery::open(&query, NOTES.notes()).await?;
        let (mut sealed, mut has_readings) = (0_u64, false);
        while let Some(reading) = merged.next_reading(NOTES.notes()).await? {
            if is_sealed(&reading.decoded) {
                sealed += 1;
            } else {
                has_readings = true;
                visit(reading).await?;
            }
        }
        match (sealed, has_readings) {
            (0, _) => {}
            (_, true) => {
                NOTES.note(&format!("note: skipped {sealed} sealed batches; {OPEN_SEALED}"))
            }
            (_, false) => {
                let refusal = Failure::new(Exit::Refused, "the readings are sealed");
                return Err(refusal.with_code("sealed").next(OPEN_SEALED));
            }
        }
        let start = query.selection.since.unwrap_or_default().as_millis();
        if let Some(before) =
            merged.pruned_before.filter(|before| start < *before && args.last.is_none())
        {
            NOTES.note(&format!("note: {}", query.describe_pruning(before)));
        }
        Ok(())
    }
}
