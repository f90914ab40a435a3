//! Reading service: the one join of the private and the public readings of the site's devices.
//!
//! ```text
//! streams   the streams of a pattern, each with the sources that can have its readings
//! rows      the readings of such streams by time, for a range of any size
//! newest    the last readings of one stream, or of each of its series
//! public    the source for public readings: the ledger
//! shared    the source for the devices of partners: the site's copies
//! ```
//!
//! The source for private readings is [`weft_gateway::live`], with the queue and the private store.
//!
//! Invariants: each reading has one source, so no sealed batch is a row. Each row says whether it
//! is proved. No read waits for a commit, or leaves an access receipt, so only logins and the site
//! itself may call this service.

mod newest;
mod public;
mod rows;
pub(crate) mod shared;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use weft_gateway::live::{LiveError, LiveQuery, LiveRow};
use weft_sdk::{Error, ErrorKind, site::rows::SiteRow};

pub(crate) use self::{
    newest::newest,
    rows::{READS_MAX, Rows},
    streams::{Scope, SiteStream, StreamSearch, devices},
};
use crate::site::Site;

/// The readings that a caller selects in each of its streams.
#[derive(Clone, Default)]
pub(crate) struct RowQuery {
    pub(crate) selection: LiveQuery,
    /// Whether private rows get the ledger position of their batch.
    pub(crate) with_positions: bool,
}

impl From<LiveQuery> for RowQuery {
    fn from(selection: LiveQuery) -> Self {
        Self { selection, with_positions: false }
    }
}

impl RowQuery {
    /// Converts private rows of `stream`, and keeps their order.
    async fn private_rows(
        &self,
        site: &Site,
        stream: &str,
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
            SiteRow { position, ..private_row(stream, &site.gateway, row) }
        };
        Ok(rows.into_iter().map(convert).collect())
    }
}

fn private_row(stream: &str, gateway: &str, row: LiveRow) -> SiteRow {
    SiteRow {
        decoded: row.decoded,
        stream: stream.to_owned(),
        issuer: gateway.to_owned(),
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
