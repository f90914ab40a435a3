//! Parameters of a query by time, parsed to a range of the time index.

use std::{collections::BTreeMap, ops::Range};

use serde::Deserialize;
use weft_api::{
    SeriesParams, StreamFilter,
    time_text::{self, TimeZone},
};
use weft_core::time::{Span, Time};
use weft_series::Selector;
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

/// Number of readings that cost less from the store than from a block of the series index.
const FEW_READINGS: usize = 4;

/// Parameters that other parts of the API read.
const READ_ELSEWHERE: [&str; 5] = ["protocol", "stream", "after", "limit", "access_token"];

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ReadingParams {
    /// Address of the issuer, a published name as `DEVICE` or `OWNER/DEVICE`, or `all`. Default:
    /// the sensor that the stream name means.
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
    /// Selects the first reading, in this order, of each interval of this many ms and of each
    /// series. Needs one issuer. `/v1/series` has the extremes of each interval.
    every: Option<String>,
    /// Selects the readings with these tags, such as `room=freezer,floor=1`.
    tags: Option<String>,
    /// Selects the readings that have one of these fields, separated by commas.
    fields: Option<String>,
    /// Scope of `last` and `at`. Default `stream`.
    #[cfg_attr(test, param(inline))]
    per: Option<Per>,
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

/// Scope of `last` and `at`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
enum Per {
    /// The newest readings of the stream.
    Stream,
    /// The newest readings of each set of tags.
    Series,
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
    pub(super) selector: Selector,
    /// Whether `last` applies to each set of tags.
    pub(super) is_per_series: bool,
    /// Whether the rows come from the series index.
    pub(super) uses_series: bool,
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
        let ReadingParams { at, since, until, last, order, every, tags, fields, .. } = query;
        let is_final = matches!(query.final_only.as_deref(), Some("1" | "true"));
        let has_range =
            [at, since, until, last, every, tags, fields].into_iter().any(Option::is_some);
        let is_by_time = is_final || has_range || order.is_some() || query.per.is_some();
        is_by_time.then(|| Self::by_time(query, paging, now)).transpose()
    }

    /// Selects all readings if `query` has no range.
    pub(super) fn by_time(query: &ReadingParams, paging: &Paging, now: Time) -> ApiResult<Self> {
        let ReadingParams { at, since, until, last, order, every, tags, fields, .. } = query;
        let time = |name, text: &Option<String>| {
            SeriesParams::time(name, text.as_deref(), now, &TimeZone::UTC)
        };
        let start = time("since", since)?.unwrap_or(Time::ZERO);
        let after_at = time("at", at)?.map(|at| at + Span::from_millis(1));
        let end = time("until", until)?.into_iter().chain(after_at).min();
        if let Some(end) = end.filter(|end| *end < start) {
            let [start, end] = [start, end].map(|time| time_text::format(time, &TimeZone::UTC));
            let detail = format!("the range ends at {end}, before {start}; set an earlier since");
            return Err(Problem::parameter(detail));
        }
        let last = positive("last", last.as_deref(), LAST_MAX)?.or(after_at.map(|_| 1));
        let (after, limit) = paging.read_text()?;
        let is_per_series = query.per == Some(Per::Series);
        let default_limit = last.map(|last| if is_per_series { LIMIT_MAX } else { last });
        Ok(Self {
            range: RowOrder::at(start)..end.map_or(RowOrder::END, RowOrder::at),
            last,
            descending: *order == Some(Order::Desc),
            every_ms: positive("every", every.as_deref(), EVERY_MAX_MS)?,
            selector: SeriesParams::selector(tags.as_deref(), fields.as_deref())?,
            is_per_series,
            uses_series: false,
            after: after.filter(|text| *text != "0").map(parse_cursor).transpose()?,
            limit: limit.or(default_limit).unwrap_or(LIMIT_DEFAULT).min(LIMIT_MAX),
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
        let request = grant.restrict(&request)?;
        let Range { start, end } = self.range;
        let range = start.max(RowOrder::at(grant.since)).min(end)..end;
        Ok((request, Self { range, owned_since: Some(grant.since), ..self }))
    }

    /// Whether only the series index can answer.
    pub(super) fn needs_series(&self) -> bool {
        self.is_per_series || !self.selector.is_all()
    }

    /// Whether the time index gives the same readings of a stream with this many sets of tags, and
    /// so few that loading them costs less than unpacking a block.
    pub(super) fn is_cheaper_by_time(&self, tag_sets: usize) -> bool {
        let is_plain = self.selector.is_all() && self.every_ms.is_none();
        let is_one_scope = !self.is_per_series || tag_sets == 1;
        is_plain && is_one_scope && self.last.is_some_and(|last| last <= FEW_READINGS)
    }

    /// The part of the range that follows the cursor, and with `every` its interval.
    pub(super) fn remainder(&self) -> Range<RowOrder> {
        self.beyond(self.cursor_span())
    }

    /// As [`Self::remainder`], but with the interval of the cursor, which can have further series.
    pub(super) fn unfinished(&self) -> Range<RowOrder> {
        let swap =
            |span: Range<_>| if self.every_ms.is_some() { span.end..span.start } else { span };
        self.beyond(self.cursor_span().map(swap))
    }

    /// The row of the cursor, or with `every` its interval.
    fn cursor_span(&self) -> Option<Range<RowOrder>> {
        let row = self.after?;
        Some(self.every_ms.map_or(row..row.successor(), |ms| {
            let interval = Time::from_millis(row.time.as_millis() / ms * ms);
            RowOrder::at(interval)..RowOrder::at(interval + Span::from_millis(ms))
        }))
    }

    /// The range from the end of `span` on; in descending order, up to its start.
    fn beyond(&self, span: Option<Range<RowOrder>>) -> Range<RowOrder> {
        let Range { start, end } = self.range;
        match span {
            None => start..end,
            Some(span) if self.descending => start..end.min(span.start),
            Some(span) => start.max(span.end)..end,
        }
    }
}

/// A query decodes an unescaped `+` as a space.
pub(super) fn parse_filter(name: &str) -> ApiResult<StreamFilter> {
    let levels = name.split('/').map(|level| if level == " " { "+" } else { level });
    let filter = Vec::from_iter(levels).join("/").parse::<StreamFilter>();
    filter.map_err(|error| Problem::parameter(error.to_string()))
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
