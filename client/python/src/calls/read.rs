//! Calls for readings: `streams`, `read`, `table`, `series` and `follow`.

use std::{mem, num::NonZeroU32};

use serde::Deserialize;
use weft_sdk::{Client, Error, FollowOptions, ReadOptions, Readings, SeriesSelector, Tags};

use super::{
    caller::{Caller, parse_some},
    columns::Columns,
};

#[derive(Deserialize)]
pub(crate) struct Args {
    stream: String,
    since: Option<String>,
    until: Option<String>,
    last: Option<NonZeroU32>,
    issuer: Option<String>,
    share: Option<String>,
    sensor_signature: Option<String>,
    zone: Option<String>,
    every: Option<String>,
    #[serde(default)]
    per_series: bool,
    #[serde(flatten)]
    series: SeriesArgs,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SeriesArgs {
    tags: Tags,
    fields: Vec<String>,
}

#[derive(Deserialize)]
pub(crate) struct FollowArgs {
    stream: String,
    after: Option<String>,
    share: Option<String>,
    issuer: Option<String>,
    #[serde(flatten)]
    series: SeriesArgs,
}

pub(crate) async fn streams(
    client: &Client,
    pattern: Option<String>,
    caller: &Caller,
) -> Result<(), Error> {
    for stream in client.streams(pattern.as_deref()).await? {
        caller.item(stream).await?;
    }
    Ok(())
}

pub(crate) async fn read(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let mut readings = args.open(client).await?;
    while let Some(reading) = readings.next().await? {
        caller.item(reading).await?;
    }
    Ok(())
}

/// Reports the table in parts, at least one.
pub(crate) async fn table(client: &Client, args: Args, caller: &Caller) -> Result<(), Error> {
    let (stream, options) = args.parse()?;
    let mut readings = client.read(&stream, &options).await?;
    let mut part = Columns::default();
    while let Some(reading) = readings.next().await? {
        part.add(&reading.decoded, &reading.stream, &reading.issuer, &options.series);
        if part.is_full() {
            caller.item(mem::take(&mut part)).await?;
        }
    }
    caller.item(part).await
}

/// Reports each series as one item.
pub(crate) async fn series(client: &Client, mut args: Args, caller: &Caller) -> Result<(), Error> {
    let every = args.every.take();
    let (stream, options) = args.parse()?;
    for series in client.series(&stream, every.as_deref(), &options).await?.series {
        caller.item(series).await?;
    }
    Ok(())
}

/// The first item is empty: it reports that no later reading will be missed.
pub(crate) async fn follow(
    client: &Client,
    args: FollowArgs,
    caller: &Caller,
) -> Result<(), Error> {
    let mut options = FollowOptions::default();
    options.after = parse_some("after", args.after.as_deref())?;
    options.issuer = args.issuer;
    options.series = SeriesSelector::new(args.series.tags, args.series.fields);
    options.share = parse_some("share", args.share.as_deref())?;
    let mut follower = client.follow(&args.stream, &options).await?;
    caller.item(()).await?;
    loop {
        caller.item(follower.next().await?).await?;
    }
}

impl Args {
    async fn open(self, client: &Client) -> Result<Readings, Error> {
        let (stream, options) = self.parse()?;
        client.read(&stream, &options).await
    }

    /// The stream, and the selection of its readings.
    pub(crate) fn parse(self) -> Result<(String, ReadOptions), Error> {
        let mut options = ReadOptions::default();
        options.since = self.since;
        options.until = self.until;
        options.last = self.last.map(NonZeroU32::get);
        options.issuer = self.issuer;
        options.zone = self.zone;
        options.sensor_signature = self.sensor_signature;
        options.series = SeriesSelector::new(self.series.tags, self.series.fields);
        options.per_series = self.per_series;
        options.share = parse_some("share", self.share.as_deref())?;
        Ok((self.stream, options))
    }
}
