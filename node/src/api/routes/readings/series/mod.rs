//! Series: minimum, mean, maximum and more per interval, from the series index.

mod blocks;
mod influxql;
mod picker;
mod source;
mod union;

use std::time::Duration;

use axum::{Extension, Json, extract::State};
use serde::Deserialize;
use tokio::time::timeout;
use weft_api::{SeriesParams, SeriesParamsError, StreamFilter};
use weft_routes::{audiences::QUERIES, routes};
use weft_series::{SeriesError, SeriesPage, Source as _};

pub(super) use self::picker::{Limit, Picked, Picker};
use self::{source::NodeSource, union::UnionSource};
use super::{indexed::index_failure, selection::parse_filter};
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::{Params, stream_name},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::{reader::Reader, resolution::NameRequest},
};

/// Number of queries for series that run at the same time. Further ones wait.
pub(crate) const QUERIES_MAX: usize = 4;

/// Longest time that one query reads the series index, and that it waits for its turn.
pub(in crate::api) const QUERY_TIME_MAX: Duration = Duration::from_secs(20);

/// Parameters that other parts of the API read.
const READ_ELSEWHERE: [&str; 5] = ["issuer", "owner", "caller", "protocol", "access_token"];

pub(super) fn routes() -> Routes {
    let mut all = routes! {
        tag "query";

        /// Summarises the numbers of each selected series per interval: count, minimum, mean,
        /// maximum, sum, first and last. Intervals without numbers are omitted. A page has whole
        /// streams.
        ///
        /// A stream name means the same sensor as in `/v1/readings`. A reader token restricts a
        /// pattern to its streams. A node that builds its series index answers 503 with the code
        /// `indexing`.
        get "/v1/series" => series, Rule::streams(&QUERIES), (
            params(SeriesParams, SensorParams),
            responses(
                (status = 200, body = SeriesPage),
                (status = 400, body = Problem),
                (status = 409, description = "`ambiguous`, with the candidates", body = Problem),
            ),
        );
    };
    all.extend(influxql::routes());
    all
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct SensorParams {
    /// Address of the issuer, a published name as `DEVICE` or `OWNER/DEVICE`, or `all`. Default:
    /// the sensor that each stream name means.
    issuer: Option<String>,
    /// Address of the owner who has published the first level of the stream name.
    owner: Option<String>,
    /// Up to four addresses, separated by commas, whose devices and readings take precedence.
    caller: Option<String>,
}

async fn series(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(params): Params<SeriesParams>,
    Params(SensorParams { issuer, owner, caller }): Params<SensorParams>,
) -> ApiResult<Json<SeriesPage>> {
    let kind = api.genesis.kind;
    let mut request = NameRequest::parse([&issuer, &owner, &caller], kind)?;
    let filter = parse_filter(request.take_owner(&params.stream, kind)?)?;
    let mut stream = None;
    if !filter.has_wildcard() {
        reader.require_query(filter.as_str())?;
        stream = Some(stream_name(filter.as_str())?.id());
    }
    let query = params.query(api.wall.now(), &READ_ELSEWHERE)?;
    if params.after.is_none() && query.times.end == u64::MAX {
        api.await_submissions(stream).await?;
    }
    let page = api.read_series(&reader, request, move |source| {
        let mut streams = matching(source, &filter)?;
        streams.retain(|name| Some(name) > params.after.as_ref());
        let mut page = query.page(source, &streams)?;
        page.ambiguous = source.public.ambiguous();
        page.pruned_before = source.public.pruned_before();
        Ok(page)
    });
    Ok(Json(page.await?))
}

fn matching(source: &UnionSource<'_>, filter: &StreamFilter) -> ApiResult<Vec<String>> {
    if !filter.has_wildcard() {
        return source.require_sensor(filter.as_str()).map(|()| vec![filter.as_str().to_owned()]);
    }
    let mut streams = source.streams(filter.covering().prefix())?;
    streams.retain(|name| {
        filter.matches(name) && source.origin(name).is_selectable_by(filter.as_str(), name)
    });
    Ok(streams)
}

impl Api {
    /// Reads the series that `reader` may see, of all commits so far.
    async fn read_series<T: Send + 'static>(
        &self,
        reader: &Reader,
        request: NameRequest,
        read: impl FnOnce(&UnionSource<'_>) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        reader.require_token()?;
        let request = match reader {
            Reader::Grant(grant) => grant.restrict(&request)?,
            _ => request,
        };
        self.await_series().await?;
        let turn = timeout(QUERY_TIME_MAX, self.series_queries.clone().acquire_owned()).await;
        let Ok(Ok(turn)) = turn else { return Err(Problem::busy("too many queries for series")) };
        let private = self.private_series.of(reader, self.config.readers);
        let reader = reader.clone();
        self.read_index_as_is(move |store| {
            let _turn = turn;
            let private = private.map(|series| series.source()).transpose()?;
            read(&UnionSource::new(NodeSource::new(store, &reader, &request), private))
        })
        .await
    }
}

impl From<SeriesError> for Problem {
    fn from(error: SeriesError) -> Self {
        match error {
            SeriesError::Damaged => index_failure(error),
            _ => Self::parameter(error.to_string()),
        }
    }
}

impl From<SeriesParamsError> for Problem {
    fn from(error: SeriesParamsError) -> Self {
        Self::parameter(error.to_string())
    }
}
