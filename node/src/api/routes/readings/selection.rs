//! Parameters of a query by time, parsed to a range of the time index.

use std::{collections::BTreeMap, ops::Range};

use serde::Deserialize;
use weft_client::host::time_text::{self, TimeZone};
use weft_core::time::{Span, Time};
use weft_storage::time_index::{LedgerPosition, RowOrder};

use crate::api::{
    context::Api,
    http::{
        params::{LIMIT_DEFAULT, LIMIT_MAX, Paging, positive},
        problem::{ApiResult, Problem},
    },
    services::{
        grant_token::GrantAccess,
        resolution::{Issuers, NameRequest},
    },
};

/// Maximum of `last`. The node scans this many rows of the index to find the start.
pub(in crate::api) const LAST_MAX: usize = 1_000_000;

/// Maximum of `every`: 366 days.
pub(in crate::api) const EVERY_MAX_MS: u64 = 366 * 86_400_000;

/// Parameters that other parts of the API read.
const READ_ELSEWHERE: [&str; 5] = ["protocol", "stream", "after", "limit", "access_token"];

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ReadingParams {
    /// Address of the issuer, a published name as `DEVICE` or `OWNER/DEVICE`, or `all`. Default in
    /// a query by time: the sensor that the stream name means. Default in a query by cursor: all.
    issuer: Option<String>,
    /// Address of the owner who has published the first level of the stream name.
    owner: Option<String>,
    /// Up to four addresses, separated by commas, whose devices and readings take precedence.
    caller: Option<String>,
    /// Selects the newest reading at or before this time. A time is a date, RFC 3339 (UTC without
    /// an offset), a Unix time in s or ms, `now`, or a span before now such as `2h`.
    at: Option<String>,
    /// Start of the range, inclusive.
    since: Option<String>,
    /// End of the range, exclusive.
    until: Option<String>,
    /// Limits the range to this many newest readings; also the default of `limit`.
    last: Option<String>,
    /// Order by time. Default `asc`.
    #[cfg_attr(test, param(inline))]
    order: Option<Order>,
    /// Selects the first reading, in this order, of each interval of this many ms; for charts.
    /// Needs one issuer.
    every: Option<String>,
    /// Selects a query by time without further parameters if set to 1.
    #[serde(rename = "final")]
    final_only: Option<String>,
    #[serde(flatten)]
    #[cfg_attr(test, param(ignore))]
    others: BTreeMap<String, String>,
}

/// Order by time.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum Order {
    /// Oldest reading first.
    Asc,
    /// Newest reading first.
    Desc,
}

impl ReadingParams {
    /// Returns `name` without its owner, and the selection of the sensor.
    pub(super) fn name<'a>(&self, name: &'a str, api: &Api) -> ApiResult<(&'a str, NameRequest)> {
        let kind = api.genesis.kind;
        let mut request = NameRequest::parse([&self.issuer, &self.owner, &self.caller], kind)?;
        if request.issuers == Issuers::All && self.every.is_some() {
            return Err(Problem::parameter("every needs one issuer; set issuer to an address"));
        }
        Ok((request.take_owner(name, kind)?, request))
    }

    pub(super) fn ignored(&self) -> Vec<String> {
        let unknown = self.others.keys().filter(|name| !READ_ELSEWHERE.contains(&name.as_str()));
        unknown.cloned().collect()
    }
}

/// A query by time.
#[derive(Clone)]
pub(super) struct Selection {
    /// Range of the whole query, without `last` and `after`.
    pub(super) range: Range<RowOrder>,
    pub(super) last: Option<usize>,
    pub(super) descending: bool,
    pub(super) every_ms: Option<u64>,
    /// Last row of the previous page.
    pub(super) after: Option<RowOrder>,
    pub(super) limit: usize,
    /// For a grant token: the ledger time at which the owner got the device.
    pub(super) owned_since: Option<Time>,
}

impl Selection {
    /// Returns `None` for a query by cursor.
    pub(super) fn parse(
        query: &ReadingParams,
        paging: &Paging,
        now: Time,
    ) -> ApiResult<Option<Self>> {
        let ReadingParams { at, since, until, last, order, every, final_only, .. } = query;
        let is_final = matches!(final_only.as_deref(), Some("1" | "true"));
        let has_range = [at, since, until, last, every].into_iter().any(Option::is_some);
        let is_by_time = is_final || has_range || order.is_some();
        is_by_time.then(|| Self::by_time(query, paging, now)).transpose()
    }

    /// Selects all readings if `query` has no range.
    pub(super) fn by_time(query: &ReadingParams, paging: &Paging, now: Time) -> ApiResult<Self> {
        let ReadingParams { at, since, until, last, order, every, .. } = query;
        let start = parse_time("since", since.as_deref(), now)?.unwrap_or(Time::ZERO);
        let after_at = parse_time("at", at.as_deref(), now)?.map(|at| at + Span::from_millis(1));
        let end = parse_time("until", until.as_deref(), now)?.into_iter().chain(after_at).min();
        if let Some(end) = end.filter(|end| *end < start) {
            let [start, end] = [start, end].map(|time| time_text::format(time, &TimeZone::UTC));
            let detail = format!("the range ends at {end}, before {start}; set an earlier since");
            return Err(Problem::parameter(detail));
        }
        let last = positive("last", last.as_deref(), LAST_MAX)?.or(after_at.map(|_| 1));
        let (after, limit) = paging.read_text()?;
        Ok(Self {
            range: RowOrder::at(start)..end.map_or(RowOrder::END, RowOrder::at),
            last,
            descending: *order == Some(Order::Desc),
            every_ms: positive("every", every.as_deref(), EVERY_MAX_MS)?,
            after: after.filter(|text| *text != "0").map(parse_cursor).transpose()?,
            limit: limit.or(last).unwrap_or(LIMIT_DEFAULT).min(LIMIT_MAX),
            owned_since: None,
        })
    }

    /// Restricts the query of a grant token to its device, and to readings that were taken and
    /// committed after the change of the owner.
    pub(super) fn restrict(
        self,
        request: NameRequest,
        grant: Option<&GrantAccess>,
    ) -> ApiResult<(NameRequest, Self)> {
        let Some(grant) = grant else { return Ok((request, self)) };
        let is_allowed = [Issuers::Default, Issuers::One(grant.device)].contains(&request.issuers);
        if !is_allowed || request.names_device() {
            return Err(grant.refusal());
        }
        let Range { start, end } = self.range;
        let range = start.max(RowOrder::at(grant.since)).min(end)..end;
        Ok((
            NameRequest::of_issuer(grant.device),
            Self { range, owned_since: Some(grant.since), ..self },
        ))
    }

    /// The part of the range that follows `row` in the selected order.
    pub(super) fn remainder(&self, row: Option<RowOrder>) -> Range<RowOrder> {
        let Range { start, end } = self.range;
        let Some(row) = row else { return start..end };
        let covered = self.every_ms.map_or(row..row.successor(), |ms| {
            let interval = Time::from_millis(row.time.as_millis() / ms * ms);
            RowOrder::at(interval)..RowOrder::at(interval + Span::from_millis(ms))
        });
        if self.descending { start..end.min(covered.start) } else { start.max(covered.end)..end }
    }
}

fn parse_time(name: &str, text: Option<&str>, now: Time) -> ApiResult<Option<Time>> {
    let Some(text) = text else { return Ok(None) };
    // A query decodes the unescaped `+` of an offset as a space.
    let text = match text.rsplit_once(' ') {
        Some((time, offset)) if time.contains(':') && offset.starts_with(['0', '1']) => {
            format!("{time}+{offset}")
        }
        _ => text.to_owned(),
    };
    let time = time_text::parse_past(&text, now, &TimeZone::UTC);
    time.map(Some).map_err(|error| Problem::parameter(format!("{name}: {error}")))
}

/// Encodes the cursor that follows `row`.
pub(super) fn format_cursor(row: Option<RowOrder>) -> String {
    row.map_or("0".to_owned(), |RowOrder { time, position, item, part }| {
        format!("{}.{}.{item}.{part}", time.as_millis(), position.0)
    })
}

fn parse_cursor(text: &str) -> ApiResult<RowOrder> {
    let parse = || {
        let [time, position, item, part] = *text.split('.').collect::<Vec<_>>() else {
            return None;
        };
        Some(RowOrder {
            time: Time::from_millis(time.parse().ok()?),
            position: LedgerPosition(position.parse().ok()?),
            item: item.parse().ok()?,
            part: part.parse().ok()?,
        })
    };
    let detail = || format!("invalid cursor {text:?}; use the `next` of a query by time, or 0");
    parse().ok_or_else(|| Problem::parameter(detail()))
}
