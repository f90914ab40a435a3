//! Agreements: one by its id, all agreements, and those of an account.

use axum::{Json, extract::State};
use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{Agreement, Party, Pledge, Source, Status},
    digest::{BodyId, ModuleId},
    machine::Table,
    time::Time,
    units::Amount,
};
use weft_routes::{audiences::WHOLE_LEDGER, routes};

use super::{
    base64, no_agreement, publications::stored_selector, template_view::TemplateView, unstarted,
};
#[cfg(test)]
use crate::api::http::problem::Problem;
use crate::api::{
    context::{
        SharedApi,
        ledger_state::{IndexKey, LedgerState},
    },
    http::{
        params::{Paging, Params, Segment, page},
        problem::ApiResult,
    },
    middleware::classes::Rule,
    routes::Routes,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "agreements";

        /// Returns an agreement. An ended one stays for 30 days, or until its last Grant expires. A
        /// proposal that never started is returned while the node has its steps.
        get "/v1/agreements/{id}" => agreement, Rule::content(&WHOLE_LEDGER), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = AgreementView),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );

        /// Lists the agreements that name an account as a party, an arbiter, a device, or the
        /// account of a source.
        get "/v1/accounts/{address}/agreements" => agreements, Rule::content(&WHOLE_LEDGER), (
            params(Paging, ("address" = String, Path)),
            responses((status = 200, body = AgreementPage), (status = 400, body = Problem)),
        );

        /// Lists all agreements. A page can have fewer items than `limit`, or none.
        get "/v1/agreements" => all_agreements, Rule::content(&WHOLE_LEDGER), (
            params(Paging),
            responses((status = 200, body = AgreementPage), (status = 400, body = Problem)),
        );
    }
}

/// Agreement. Times are ledger times, in ms since the Unix epoch.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AgreementView {
    /// Id of the body that proposed the agreement.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: BodyId,
    /// Id of the module.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    module: ModuleId,
    /// Template of the module; null for another module.
    template: Option<TemplateView>,
    /// `proposed`, `active` or `ended`.
    status: &'static str,
    /// Result of an ended agreement: a code of the module, 65533 (not accepted), 65534 (settled) or
    /// 65535 (expired).
    result: Option<u16>,
    /// Parties; the first one proposed the agreement.
    parties: Vec<PartyView>,
    /// Pledged devices.
    devices: Vec<PledgeView>,
    /// Streams whose readings are events.
    sources: Vec<SourceView>,
    /// Addresses of the arbiters.
    arbiters: Vec<String>,
    /// Number of arbiters that a settlement needs.
    arbiters_required: u8,
    /// Terms in hexadecimal; empty after the end.
    terms: String,
    /// State of the module in hexadecimal; empty after the end.
    state: String,
    /// Last time of the start.
    deadline: u64,
    /// Time of the start.
    start: Option<u64>,
    /// Last time of an event. Halts of the ledger move it.
    end: u64,
    /// Time of the last step of an ended agreement.
    ended: Option<u64>,
    /// Time after which the next timer event is due. Halts of the ledger move it.
    timer: Option<u64>,
    /// Number of steps.
    steps: u64,
    /// Locked value of the first party in base units, as a decimal string.
    bond: String,
    /// The Agreement, encoded in Base64.
    bytes: String,
    /// Commit of this state.
    commit: u64,
    /// Time of that commit.
    time: u64,
}

/// Party of an agreement. Amounts are base units, as decimal strings.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PartyView {
    /// Address of the account.
    address: String,
    /// Whether the start needs the acceptance by this party.
    must_accept: bool,
    /// Amount that the acceptance locks.
    deposit: String,
    /// Remaining deposit; null before the acceptance.
    remaining: Option<String>,
}

/// Device that a party pledges.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct PledgeView {
    /// Address of the device.
    address: String,
    /// Index of the party that pledges the device.
    party: u8,
    /// Index of the party that owns the device by this agreement; null before the acceptance.
    holder: Option<u8>,
}

/// Stream of one account.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SourceView {
    /// Address of the account that posts the readings.
    account: String,
    /// Stream name.
    stream: String,
    /// For a stream with a name `series-…`: the text of its selector, while that is on the ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    selector: Option<String>,
}

impl AgreementView {
    fn of(agreement: &Agreement, ledger: LedgerState<'_>) -> Self {
        let LedgerState { archive, kind, commit, time, .. } = ledger;
        let (status, result, ended) = match agreement.status {
            Status::Proposed => ("proposed", None, None),
            Status::Active => ("active", None, None),
            Status::Ended { result, at } => ("ended", Some(result), Some(at.as_millis())),
        };
        let spec = &agreement.spec;
        let parties = spec.parties.iter().zip(&agreement.deposits);
        let pledge = |(pledge, holder): (&Pledge, &Option<u8>)| PledgeView {
            address: pledge.device.text(kind),
            party: pledge.party,
            holder: *holder,
        };
        let source = |Source { account, stream }: &Source| SourceView {
            account: account.text(kind),
            stream: stream.to_string(),
            selector: stored_selector(archive, stream).map(|it| it.selector.as_str().to_owned()),
        };
        Self {
            id: agreement.id,
            module: spec.module,
            template: TemplateView::of(agreement, archive),
            status,
            result,
            parties: parties.map(|(party, left)| PartyView::of(party, *left, kind)).collect(),
            devices: spec.devices.iter().zip(&agreement.holders).map(pledge).collect(),
            sources: spec.sources.iter().map(source).collect(),
            arbiters: spec.arbiters.iter().map(|arbiter| arbiter.text(kind)).collect(),
            arbiters_required: spec.arbiters_required,
            terms: HEXLOWER.encode(&spec.terms),
            state: HEXLOWER.encode(&agreement.state),
            deadline: spec.deadline.as_millis(),
            start: agreement.start.map(Time::as_millis),
            end: agreement.end_in_force().as_millis(),
            ended,
            timer: agreement.timer_in_force().map(Time::as_millis),
            steps: agreement.steps,
            bond: agreement.bond.to_string(),
            bytes: base64(agreement),
            commit: commit.0,
            time: time.as_millis(),
        }
    }
}

impl PartyView {
    fn of(party: &Party, remaining: Option<Amount>, kind: NetworkKind) -> Self {
        Self {
            address: party.address.text(kind),
            must_accept: party.must_accept,
            deposit: party.deposit.to_string(),
            remaining: remaining.map(|amount| amount.to_string()),
        }
    }
}

async fn agreement(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<AgreementView>> {
    let found = api.read_ledger(move |ledger| {
        let agreement = ledger.archive.agreement(&id).or_else(|| unstarted(ledger.archive, &id))?;
        Some(AgreementView::of(&agreement, ledger))
    });
    found.await?.map(Json).ok_or_else(|| no_agreement(&id))
}

/// Page of agreements.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AgreementPage {
    /// Agreements in ascending order of their ids; the list of all is grouped by proposer.
    agreements: Vec<AgreementView>,
    /// Cursor of the next page. The list ends where the cursor no longer changes.
    next: String,
}

async fn agreements(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<AgreementPage>> {
    let account = api.address(&text)?;
    let (after, limit) = paging.read_ids()?;
    let after = after.map(BodyId);
    let found = api.read_ledger(move |ledger| {
        let ids = ledger.archive.agreements_of(&account, after, limit);
        let show = |id: &BodyId| Some(AgreementView::of(&ledger.archive.agreement(id)?, ledger));
        let (agreements, next) = page(&ids, after, |last| Some(*last), show);
        AgreementPage { agreements, next: next.map_or("0".to_owned(), |last| last.to_string()) }
    });
    Ok(Json(found.await?))
}

async fn all_agreements(
    State(api): State<SharedApi>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<AgreementPage>> {
    let (after, limit) = paging.read_ids::<{ IndexKey::BYTES }>()?;
    let after = after.and_then(IndexKey::from_bytes);
    let found = api.read_ledger(move |ledger| {
        let keys = ledger.scan(Table::Agreements, after, limit);
        // The index has an agreement once for each of its accounts.
        let show = |key: &IndexKey| {
            let agreement = ledger.archive.agreement(&BodyId(key.id))?;
            let is_proposer = agreement.spec.party(0)?.first_key().0 == key.group;
            is_proposer.then(|| AgreementView::of(&agreement, ledger))
        };
        let (agreements, next) = page(&keys, after, |last| Some(*last), show);
        AgreementPage { agreements, next: IndexKey::cursor(next) }
    });
    Ok(Json(found.await?))
}
