//! Reading service: adds the public readings of the site's devices to the local ones.
//!
//! ```text
//! streams   the streams of a pattern, each with the sources that can have its readings
//! rows      the readings of such streams by time, for a range of any size
//! newest    the last readings of one stream, or of each of its series
//! follow    the new messages of all sources
//! public    the sensor on the ledger that a name means
//! ```
//!
//! [`weft_gateway::local`] has the private and the shared readings, and applies a reader's rights.
//!
//! Invariants: each reading has one source, so no sealed batch is a row. Each row says whether it
//! is proved. The ledger is read with the site's own token, so a caller without a login must
//! restrict the streams to its rights.

pub(crate) mod follow;
mod newest;
mod public;
mod rows;
mod streams;

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU64,
};

use serde::Deserialize;
use weft_api::ReadRights;
use weft_gateway::{
    live::{LiveError, LiveQuery, LiveRow},
    local::{LocalReadings, LocalStream},
};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::rows::SiteRow;

pub(crate) use self::{
    newest::newest,
    rows::{READS_MAX, Rows},
    streams::{Omissions, Scope, SiteStream, StreamSearch, add_ledger_streams, devices},
};
use crate::site::Site;

/// The readings that a caller selects in each of its streams.
#[derive(Clone, Default)]
pub(crate) struct RowQuery {
    pub(crate) selection: LiveQuery,
    /// Whether private rows get the ledger position of their batch.
    pub(crate) with_positions: bool,
    /// [`Rows`] applies this order, and then keeps the first row of each series and interval.
    pub(crate) order: Order,
    pub(crate) every_ms: Option<NonZeroU64>,
}

/// Order by time.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Order {
    #[default]
    Asc,
    Desc,
}

impl From<LiveQuery> for RowQuery {
    fn from(selection: LiveQuery) -> Self {
        Self { selection, ..Self::default() }
    }
}

impl RowQuery {
    /// Converts rows of `stream`, and keeps their order.
    async fn local_rows(
        &self,
        site: &Site,
        stream: &LocalStream,
        rows: Vec<LiveRow>,
    ) -> Result<Vec<SiteRow>, Error> {
        let mut positions = BTreeMap::new();
        if self.with_positions {
            let bodies = BTreeSet::from_iter(rows.iter().filter_map(|row| Some(row.batch?.body)));
            let found = site.node.body_positions(bodies).await.ok_or_else(|| {
                Error::new(ErrorKind::Unreachable, "cannot read the ledger of the site")
                    .next("run `weft doctor`")
            })?;
            positions.extend(found.into_iter().map(|position| (position.body, position)));
        }
        let convert = |row: LiveRow| {
            let position = row.batch.and_then(|batch| positions.get(&batch.body).copied());
            SiteRow { position, ..local_row(stream, &site.gateway, row) }
        };
        Ok(rows.into_iter().map(convert).collect())
    }
}

/// The private and the shared readings, for a login.
pub(crate) fn local(site: &Site) -> Result<LocalReadings, Error> {
    let own = site.parts()?.live.clone();
    Ok(LocalReadings::new(own, site.received.copies.clone(), ReadRights::LOGIN))
}

fn local_row(stream: &LocalStream, gateway: &str, row: LiveRow) -> SiteRow {
    SiteRow {
        signature: None,
        decoded: row.decoded,
        stream: stream.name().to_owned(),
        issuer: stream.shared().map_or(gateway, |device| &device.issuer).to_owned(),
        private: true,
        proved: row.is_proved,
        cut: row.batch.is_some_and(|batch| batch.is_cut),
        position: None,
    }
}

pub(crate) fn failure(error: LiveError) -> Error {
    let kind = if error.is_temporary() { ErrorKind::Unreachable } else { ErrorKind::Usage };
    Error::new(kind, error)
}
