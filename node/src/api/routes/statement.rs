//! Statement of an account: its credits, debits, locks and refunds in a period.
//!
//! Invariant: a page has whole commits, so its opening balance and its entries give its closing
//! balance. A page never spans commits whose entries the node lacks.

use std::ops::Range;

use axum::{
    Json,
    extract::State,
    http::{HeaderName, StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse as _, Response},
};
use serde::Deserialize;
use weft_api::{
    statement::{Statement, StatementEntry, parse_cause},
    time_text::{self, TimeZone},
};
use weft_core::{
    address::{Address, NetworkKind},
    digest::BodyId,
    machine::Archive,
    statement::{Cause, Entry},
    time::Time,
    tx::Payload,
    units::CommitIndex,
};
use weft_routes::{
    audiences::{STATEMENTS, WHOLE_LEDGER},
    routes,
};
use weft_storage::Store;

use super::Routes;
use crate::api::{
    context::SharedApi,
    http::{
        params::{LIMIT_DEFAULT, Paging, Params, Segment},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::members::read_body,
};

/// Commits of the account per read.
const COMMITS_AT_ONCE: usize = 32;

/// Maximum number of entries in a CSV file. A longer period is refused.
const CSV_ENTRIES_MAX: usize = 100_000;

/// Tries for a page whose first commits the node prunes during the read.
const TRIES_MAX: usize = 4;

const PRUNED_BEFORE: HeaderName = HeaderName::from_static("weft-pruned-before");

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Lists each credit, debit, lock and refund of an account in ledger order, as far back as
        /// this node keeps commits. A page has whole commits, so it can exceed `limit`. With a
        /// filter, it can have fewer entries, or none. The list ends where `next` is null.
        get "/v1/accounts/{address}/statement" => statement, Rule::content(&STATEMENTS), (
            params(Paging, StatementParams, ("address" = String, Path)),
            responses(
                (status = 200, body = Statement),
                (status = 400, body = Problem),
                (status = 404, description = "The commit of the cursor is pruned", body = Problem),
            ),
        );

        /// Returns the entries of a period as CSV, with times in UTC. If the node lacks the start
        /// of the period, the header `weft-pruned-before` has the time at which the file begins.
        get "/v1/accounts/{address}/statement.csv" => statement_csv, Rule::content(&WHOLE_LEDGER), (
            params(StatementParams, ("address" = String, Path)),
            responses(
                (status = 200, body = String, content_type = "text/csv"),
                (status = 400, description = "Also for more than 100,000 entries", body = Problem),
            ),
        );
    }
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct StatementParams {
    /// Start of the period in ledger time, inclusive: a date, a time in RFC 3339, ms since the Unix
    /// epoch, or a span before now such as `30d`.
    since: Option<String>,
    /// End of the period, exclusive.
    until: Option<String>,
    /// Only entries with the account at this address.
    partner: Option<String>,
    /// Only entries with this cause.
    cause: Option<String>,
}

/// A checked request.
#[derive(Clone)]
struct Wanted {
    account: Address,
    kind: NetworkKind,
    times: Range<Time>,
    partner: Option<Address>,
    cause: Option<Cause>,
    /// First commit of a later page.
    after: Option<CommitIndex>,
    /// Number of entries, selected or not, after which the page ends.
    limit: usize,
    last: CommitIndex,
}

async fn statement(
    State(api): State<SharedApi>,
    Segment(address): Segment<String>,
    Params(paging): Params<Paging>,
    Params(query): Params<StatementParams>,
) -> ApiResult<Json<Statement>> {
    let (after, limit) = paging.read_text()?;
    let after = after.map(str::parse).transpose();
    let after =
        after.map_err(|_| Problem::parameter("a cursor is the `next` of the previous page"))?;
    let after = after.filter(|index| *index > 0).map(CommitIndex);
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    Ok(Json(read(&api, Wanted { after, limit, ..query.check(&api, &address)? }).await?))
}

async fn statement_csv(
    State(api): State<SharedApi>,
    Segment(address): Segment<String>,
    Params(query): Params<StatementParams>,
) -> ApiResult<Response> {
    let statement = read(&api, query.check(&api, &address)?).await?;
    if statement.next.is_some() {
        let next = "select a shorter period, or use `weft statement --csv`";
        return Err(Problem::parameter(format!("more than {CSV_ENTRIES_MAX} entries; {next}")));
    }
    let mut table = csv::Writer::from_writer(Vec::new());
    let rows = statement.entries.iter().map(|entry| entry.cells(&TimeZone::UTC));
    for row in [StatementEntry::COLUMNS.map(str::to_owned)].into_iter().chain(rows) {
        table.write_record(row).expect("memory takes each row");
    }
    let cut = statement.pruned_before.map(|ms| [(PRUNED_BEFORE, ms.to_string())]);
    let table = table.into_inner().expect("memory takes each row");
    Ok((cut, [(CONTENT_TYPE, "text/csv; charset=utf-8")], table).into_response())
}

impl StatementParams {
    fn check(&self, api: &SharedApi, address: &str) -> ApiResult<Wanted> {
        let time = |name: &str, text: &Option<String>| {
            let parse = |text| time_text::parse_past(text, api.wall.now(), &TimeZone::UTC);
            let time = text.as_deref().map(parse).transpose();
            time.map_err(|error| Problem::parameter(format!("{name}: {error}")))
        };
        let since = time("since", &self.since)?.unwrap_or_default();
        let until = time("until", &self.until)?.unwrap_or(Time::from_millis(u64::MAX));
        if until <= since {
            return Err(Problem::parameter("the period is empty; set until after since"));
        }
        let cause = self.cause.as_deref().map(parse_cause).transpose();
        Ok(Wanted {
            account: api.address(address)?,
            kind: api.genesis.kind,
            times: since..until,
            partner: self.partner.as_deref().map(|text| api.address(text)).transpose()?,
            cause: cause.map_err(|error| Problem::parameter(format!("cause: {error}")))?,
            after: None,
            limit: CSV_ENTRIES_MAX,
            last: api.committed(),
        })
    }
}

async fn read(api: &SharedApi, wanted: Wanted) -> ApiResult<Statement> {
    api.whole_ledger()?;
    let found = api.read(move |store| (0..TRIES_MAX).find_map(|tried| wanted.page(store, tried)));
    found.await?.ok_or_else(|| {
        let detail =
            "the node has pruned the start of this page; ask again, or ask an archive node";
        Problem::new(StatusCode::NOT_FOUND, "pruned", detail)
    })
}

impl Wanted {
    /// `None` if the node lacks the first commit of the page. Each further try leaves more of the
    /// oldest commits to the pruning.
    fn page(&self, store: &dyn Store, tried: usize) -> Option<Statement> {
        let archive = Archive::new(store);
        let mut page = Statement::default();
        let end = self.last.0 + 1;
        let logged = (archive.logged_from(self.last).0 + ((1 << (3 * tried)) - 1)).min(end);
        let first_at = |time| first_commit_at(archive, time, logged..end);
        let start = self.after.map_or_else(|| first_at(self.times.start), |after| after.0);
        // Read first: an entry that a newer commit adds has the balance before it.
        let balance = archive.account(&self.account).map_or(0, |account| account.balance.0);
        page.address = self.account.text(self.kind);
        self.add_commits(store, start..first_at(self.times.end), balance, &mut page);
        if self.after.is_none() && start == logged && logged > 1 {
            page.pruned_before =
                Some(archive.record(CommitIndex(logged.min(self.last.0)))?.time.as_millis());
        }
        (archive.logged_from(self.last).0 <= start).then_some(page)
    }

    /// `balance` is the present one. It holds if no commit from the first of them on has entries.
    fn add_commits(
        &self,
        store: &dyn Store,
        commits: Range<u64>,
        mut balance: u64,
        page: &mut Statement,
    ) {
        let mut from = commits.start;
        let mut count = 0;
        let mut opening = None;
        page.closing = 'read: loop {
            let found =
                Archive::new(store).entries(&self.account, CommitIndex(from), COMMITS_AT_ONCE);
            if found.is_empty() {
                break balance;
            }
            for (index, commit) in found {
                let mut running = i128::from(commit.opening.0);
                opening.get_or_insert(commit.opening.0);
                if index.0 >= commits.end || count >= self.limit {
                    page.next = (index.0 < commits.end).then(|| index.to_string());
                    break 'read commit.opening.0;
                }
                for entry in &commit.entries {
                    running += entry.change();
                    if self.selects(entry) {
                        let balance = u64::try_from(running).expect("a balance is an amount");
                        let mut shown =
                            StatementEntry::new(entry, (index, commit.time), balance, self.kind);
                        shown.reference = reference(store, entry);
                        page.entries.push(shown);
                    }
                }
                let after = u64::try_from(running).expect("a balance is an amount");
                from = index.0 + 1;
                count += commit.entries.len();
                balance = after;
            }
        };
        page.opening = opening.unwrap_or(page.closing);
    }

    fn selects(&self, entry: &Entry) -> bool {
        self.cause.is_none_or(|cause| cause == entry.cause)
            && self.partner.is_none_or(|partner| Some(partner) == entry.partner)
    }
}

/// The first of `commits` at or after `time`, or their end.
fn first_commit_at(archive: Archive<'_>, time: Time, mut commits: Range<u64>) -> u64 {
    while !commits.is_empty() {
        let middle = commits.start.midpoint(commits.end);
        match archive.record(CommitIndex(middle)).is_none_or(|record| record.time >= time) {
            true => commits.end = middle,
            false => commits.start = middle + 1,
        }
    }
    commits.start
}

fn reference(store: &dyn Store, entry: &Entry) -> Option<String> {
    let body =
        (entry.cause == Cause::Transfer).then(|| read_body(store, &BodyId(entry.object)))??;
    let Payload::Transfer(transfer) = body.payload else { return None };
    Some(String::from_utf8_lossy(transfer.reference()).into_owned()).filter(|text| !text.is_empty())
}
