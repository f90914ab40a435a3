//! Counted streams: lists the counts of an issuer, and proves all readings of a span.
//!
//! Invariant: only a reader of a stream gets its count, against whose digests a reading of known
//! time could be tested.

use std::time::Duration;

use axum::{Extension, Json, extract::State, http::StatusCode, response::Response};
use data_encoding::HEXLOWER;
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use weft_api::{
    CountPage, StreamCount, codes,
    time_text::{self, TimeZone},
};
use weft_core::{
    address::Address,
    commit::Certificate,
    count::{CountedStream, RangeProof},
    digest::{BodyId, DIGEST_BYTES, StreamId},
    machine::{Archive, Epoch, NoProof, NoRange, RangeRequest},
    time::{Span, Time},
    tx::StreamName,
};
use weft_routes::{audiences::READINGS, routes};

use super::Routes;
use crate::api::{
    context::{
        SharedApi,
        ledger_state::{not_proven, octets},
    },
    http::{
        params::{Paging, Params, stream_name},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::reader::Reader,
};

/// Counts that one request examines. A list then continues on its next page.
const EXAMINED_MAX: usize = 10_000;

/// Size of the readings after which a part ends, in bytes.
const PART_BYTES: usize = 8 << 20;

/// Number of handovers that a verifier accepts in a proof.
const HANDOVERS_MAX: usize = 1_024;

/// Longest wait for a certified state root: an idle network needs 5 s, and clients wait for 10 s.
const ROOT_WAIT: Duration = Duration::from_secs(8);

/// The same while the ledger time is ahead and stands still. Only one of up to 160 commits then has
/// a root, so the node hurries.
const RARE_ROOT_WAIT: Duration = Duration::from_secs(30);

/// Lead of the ledger time that delays a root, and the time for which each look hurries the node.
const ROOT_PERIOD: Span = Span::from_secs(2);

/// Time by which a span may end after the clock of this node. A client then waits for that end.
const AHEAD_MAX: Span = Span::from_secs(60);

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Lists the running and the ended counts of an issuer. An ended count stays for 366 days.
        get "/v1/counts" => counts, Rule::streams(&READINGS), (
            params(CountParams, Paging),
            responses((status = 200, body = CountPage), (status = 400, body = Problem)),
        );

        /// Returns a range proof of one part: all readings that the issuer committed to a counted
        /// stream in a span of ledger time. A part ends after about 8 MiB; the next request then
        /// begins at its end. The answer is 503 with the code `not_proven` until a certified state
        /// covers the span.
        get "/v1/ranges" => range, Rule::streams(&READINGS), (
            params(RangeParams),
            responses(
                (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
                (status = 400, body = Problem),
                (status = 404, body = Problem,
                    description = "The span is not counted, or is pruned"),
                (status = 409, body = Problem,
                    description = "No signatures lead from the trusted epoch"),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct CountParams {
    /// Address of the account that posts the readings.
    issuer: String,
    /// Stream name. Default: all streams that the token opens.
    stream: Option<String>,
}

async fn counts(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(CountParams { issuer, stream }): Params<CountParams>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<CountPage>> {
    reader.require_no_grant()?;
    stream.iter().try_for_each(|stream| reader.require_stream(stream))?;
    let stream = stream.as_deref().map(stream_name).transpose()?.map(|name| name.id());
    let issuer = api.address(&issuer)?;
    let (after, limit) = paging.read_ids::<{ 2 * DIGEST_BYTES }>()?;
    let after =
        after.and_then(|ids| Some((StreamId(*ids.first_chunk()?), BodyId(*ids.last_chunk()?))));
    let page = api.read_ledger(move |ledger| {
        let from = after.max(Some((stream.unwrap_or(StreamId::ZERO), BodyId::ZERO)));
        let place = |count: &CountedStream| (count.stream.id(), count.id);
        let found = from.into_iter().flat_map(|from| ledger.archive.counts(issuer, from));
        let found = found
            .filter(|count| Some(place(count)) != after)
            .take_while(|count| stream.is_none_or(|id| id == count.stream.id()));
        let mut counts = Vec::new();
        let mut next = after;
        for (examined, count) in (1..=EXAMINED_MAX).zip(found) {
            let is_shown = reader.reads(count.stream.as_str());
            if is_shown {
                let since = ledger.archive.provable_since(&count);
                counts.push(StreamCount::new(&count, since, ledger.kind));
            }
            if is_shown || examined == EXAMINED_MAX {
                next = Some(place(&count));
            }
            if counts.len() == limit {
                break;
            }
        }
        let cursor = |(stream, id): (StreamId, BodyId)| HEXLOWER.encode(&[stream.0, id.0].concat());
        CountPage { counts, next: next.map_or("0".to_owned(), cursor) }
    });
    Ok(Json(page.await?))
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct RangeParams {
    /// Address of the account that posts the readings.
    issuer: String,
    /// Stream name.
    stream: String,
    /// First ledger time of the span, in ms since the Unix epoch. Default: the earliest time that
    /// this node can prove.
    since: Option<u64>,
    /// First ledger time after the span, in ms since the Unix epoch. Default: the end of the count,
    /// or of the newest certified state.
    until: Option<u64>,
    /// Epoch whose committee the verifier trusts. Default 0, the genesis.
    trust: Option<u32>,
}

/// A checked request for a range proof.
#[derive(Clone)]
struct RangeQuery {
    issuer: Address,
    stream: StreamName,
    since: Option<Time>,
    until: Option<Time>,
    trusted: Epoch,
}

async fn range(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
    Params(params): Params<RangeParams>,
) -> ApiResult<Response> {
    reader.require_stream(&params.stream)?;
    let [since, until] = [params.since, params.until].map(|ms| ms.map(Time::from_millis));
    if since.zip(until).is_some_and(|(since, until)| until < since) {
        return Err(Problem::parameter("until is before since; swap them"));
    }
    if let Some(ahead) = since.max(until).filter(|time| *time > api.wall.now() + AHEAD_MAX) {
        let detail = format!("{} is in the future; choose an earlier time", shown(ahead));
        return Err(Problem::parameter(detail));
    }
    let query = RangeQuery {
        issuer: api.address(&params.issuer)?,
        stream: stream_name(&params.stream)?,
        since,
        until,
        trusted: api.epoch(params.trust.unwrap_or(0)).await?,
    };
    let clocks = api.wall.read();
    let is_ledger_ahead = api.status.borrow().committed.1 > clocks.time + ROOT_PERIOD;
    let deadline = Instant::now() + if is_ledger_ahead { RARE_ROOT_WAIT } else { ROOT_WAIT };
    let mut certificates = api.feed.certificates();
    // A client that has just posted a reading finds it in a span without an end.
    let first = query.clone();
    let count = api.read_ledger(move |ledger| first.count(ledger.archive)).await??;
    let mut wanted = count.tally.last_time().filter(|_| until.is_none());
    let mut is_running = false;
    loop {
        let newest = certificates.borrow_and_update().values().next_back().cloned();
        let permit = api.history_reads.clone().acquire_owned().await;
        let permit = permit.map_err(|_| Problem::stopping())?;
        let query = query.clone();
        let found = api.read_ledger(move |ledger| {
            let _permit = permit;
            newest.map_or(Ok(None), |newest| query.prove(ledger.archive, &newest, wanted))
        });
        if let Some(proof) = found.await?? {
            return Ok(octets(&proof));
        }
        if is_ledger_ahead {
            api.activity.hurry_until(api.clock.now() + ROOT_PERIOD);
        }
        let has_news = !clocks.is_held
            && Instant::now() < deadline
            && matches!(timeout_at(deadline, certificates.changed()).await, Ok(Ok(())));
        is_running |= has_news;
        // During a standstill, a span without an end ends at the last certified root.
        if !has_news && (is_running || wanted.take().is_none()) {
            return Err(match clocks.problem() {
                Some(detail) if clocks.is_held => {
                    Problem::new(StatusCode::CONFLICT, codes::NOT_PROVEN, detail)
                }
                _ => not_proven("no certified state covers the span yet"),
            });
        }
    }
}

impl RangeQuery {
    /// The count that covers the start of the span, or else the nearest one.
    fn count(&self, archive: Archive<'_>) -> ApiResult<CountedStream> {
        let all = archive.counts(self.issuer, (self.stream.id(), BodyId::ZERO));
        let mut all =
            Vec::from_iter(all.take_while(|one| one.stream == self.stream).take(EXAMINED_MAX));
        all.sort_by_key(|count| (count.start, count.end.is_none()));
        let chosen = match (self.since, self.until) {
            (Some(since), _) => all.iter().find(|one| one.end.is_none_or(|end| since < end)),
            (None, Some(until)) => all.iter().rfind(|one| one.start < until).or(all.first()),
            (None, None) => None,
        };
        chosen.or(all.last()).cloned().ok_or_else(|| {
            not_counted(format!(
                "stream {:?} of this issuer is not counted; `weft count start` makes its later \
                 readings provable",
                self.stream.as_str()
            ))
        })
    }

    /// `None` until `certificate` covers the span, and the commits of the ledger time `wanted`.
    fn prove(
        &self,
        archive: Archive<'_>,
        certificate: &Certificate,
        wanted: Option<Time>,
    ) -> ApiResult<Option<RangeProof>> {
        let count = self.count(archive)?;
        let part = |since, until| {
            archive.range_part(&count, RangeRequest::new(since, until, PART_BYTES), certificate)
        };
        let after = wanted.map(|time| time + Span::from_millis(1));
        if certificate.vote.index < self.trusted.first_commit
            || (after.is_some() && matches!(part(after, after), Err(NoRange::NotCertified)))
        {
            return Ok(None);
        }
        // A span that ends before the provable time would otherwise become an empty later one.
        let since = self.since.or(self.until.filter(|end| *end < archive.provable_since(&count)));
        let part = match part(since, self.until) {
            Ok(part) => part,
            Err(NoRange::BeforeStart(first)) => {
                let first = shown(first);
                let detail = format!("the stream is counted from {first}; choose a later start");
                return Err(not_counted(detail));
            }
            Err(NoRange::AfterEnd(end)) => {
                let end = shown(end);
                return Err(not_counted(format!(
                    "the count ended at {end}; choose an earlier end"
                )));
            }
            Err(NoRange::Pruned(first)) => {
                let detail = format!(
                    "this node can prove the stream from {}; choose a later start, or ask an \
                     archive node",
                    shown(first)
                );
                let problem = Problem::new(StatusCode::NOT_FOUND, codes::PRUNED, detail);
                return Err(problem.pruned_before(Some(first.as_millis())));
            }
            Err(_) => return Ok(None),
        };
        // Each part has all handovers, so that those of a later part also lead to earlier ones.
        let epoch = certificate.epoch();
        let later = archive.handovers_after(self.trusted.number());
        let later = later.take_while(|one| one.config.number <= epoch).take(HANDOVERS_MAX + 1);
        let handovers = Vec::from_iter(later);
        if handovers.len() > HANDOVERS_MAX || handovers.iter().any(|one| one.signers.is_empty()) {
            let detail = NoProof::NotLinked(epoch).to_string();
            return Err(Problem::new(StatusCode::CONFLICT, codes::NOT_LINKED, detail));
        }
        Ok(Some(RangeProof::new(handovers, part)))
    }
}

fn not_counted(detail: String) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, codes::NOT_COUNTED, detail)
}

fn shown(time: Time) -> String {
    time_text::format(time, &TimeZone::UTC)
}
