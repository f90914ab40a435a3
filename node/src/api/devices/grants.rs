//! Grants and requests: one by its id, and those of a giver or receiver.

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use weft_core::{
    device::{AccountRef, Grant, GrantState, Receiver},
    digest::BodyId,
    time::Time,
};

use super::LedgerState;
use crate::api::{
    SharedApi,
    network::hex,
    params::{Paging, Params, Segment, page},
    problem::{ApiResult, Problem},
    routing::{Routes, routes},
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/grants/{id}" => grant,
        get "/v1/grants" => grants,
    }
}

/// Grant or request.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GrantView {
    /// Grant id: the id of the body that created the Grant.
    id: String,
    /// `given`, `requested` or `approved`.
    state: &'static str,
    /// Whether a change of an owner, or the end of the parent, has voided the Grant for good.
    void: bool,
    /// Address of the giver.
    giver: String,
    /// Address of the receiver; null for anyone, a manufacturer batch and a privacy set.
    receiver: Option<String>,
    /// Number of addresses in a manufacturer batch or privacy set.
    batch_size: Option<u32>,
    /// Some of `read`, `command`, `disable` and `manage`; or `member`, `manufactured` or `install`.
    actions: Vec<&'static str>,
    /// Streams, commands, role or model. A final `*` matches any suffix.
    scope: String,
    /// Address of the device; null for all devices of the owner, and for all other actions.
    device: Option<String>,
    /// `service`, `repair`, `billing`, `research`, `safety`, `legal`, `advertising` or `resale`.
    purpose: String,
    /// Digest of a contract in hexadecimal; zeros for none.
    terms: String,
    /// Whether the receiver may derive Grants.
    may_delegate: bool,
    /// Id of the Grant from which this one derives.
    parent: Option<String>,
    /// Locked value in base units, as a decimal string.
    bond: String,
    /// Ledger time of the creation, in ms since the Unix epoch.
    created: u64,
    /// Last ledger time of the rights, in ms since the Unix epoch; null until the revocation.
    expiry: Option<u64>,
    /// The Grant, encoded in hexadecimal.
    bytes: String,
    /// Commit of this state.
    commit: u64,
}

impl GrantView {
    fn of(grant: &Grant, ledger: LedgerState<'_>) -> Self {
        let (rights, text) = (&grant.rights, |named: AccountRef| named.address.text(ledger.kind));
        Self {
            id: grant.id.to_string(),
            state: match grant.state {
                GrantState::Given => "given",
                GrantState::Requested => "requested",
                GrantState::Approved => "approved",
            },
            void: ledger.is_void(grant),
            giver: grant.giver.text(ledger.kind),
            receiver: rights.receiver.account().map(text),
            batch_size: match rights.receiver {
                Receiver::Batch { count, .. } => Some(count),
                _ => None,
            },
            actions: rights.actions.names().collect(),
            scope: rights.scope.to_string(),
            device: rights.device.map(text),
            purpose: rights.purpose.to_string(),
            terms: hex(&rights.terms),
            may_delegate: rights.may_delegate,
            parent: rights.parent.map(|parent| parent.to_string()),
            bond: grant.bond.to_string(),
            created: grant.created.as_millis(),
            expiry: grant.expiry.map(Time::as_millis),
            bytes: hex(grant),
            commit: ledger.commit.0,
        }
    }
}

impl LedgerState<'_> {
    /// Returns a Grant that is not over.
    pub(super) fn grant(&self, id: &BodyId) -> ApiResult<Grant> {
        self.archive.grant(id).filter(|grant| !grant.is_over(self.time)).ok_or_else(|| {
            Problem::not_found(format!(
                "grant {id} does not exist, was revoked or has expired; see `weft grant list`"
            ))
        })
    }

    /// A parent has no parent, so the recursion ends.
    fn is_void(&self, Grant { rights, .. }: &Grant) -> bool {
        let has_changed =
            |one: AccountRef| self.archive.generation(&one.address) != Some(one.generation);
        let has_ended =
            |parent| self.grant(&parent).ok().is_none_or(|parent| self.is_void(&parent));
        rights.device.into_iter().chain(rights.receiver.account()).any(has_changed)
            || rights.parent.is_some_and(has_ended)
    }
}

/// Returns a Grant or request. Grants exist from protocol 4 on.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/grants/{id}", tag = "devices", params(("id" = String,)),
    responses(
        (status = 200, body = GrantView),
        (status = 400, body = Problem),
        (status = 404, description = "Unknown, revoked, expired or not final yet", body = Problem),
    )
))]
async fn grant(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<GrantView>> {
    api.read_ledger(move |ledger| Ok(Json(GrantView::of(&ledger.grant(&id)?, ledger)))).await?
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct PartyParams {
    /// Address of the giver: selects its Grants, and the requests to it.
    giver: Option<String>,
    /// Address of the receiver: selects the Grants to it, and its requests.
    receiver: Option<String>,
}

/// Page of Grants.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GrantPage {
    /// Grants in ascending order of their ids.
    grants: Vec<GrantView>,
    /// Cursor of the next page. The list ends where the cursor no longer changes.
    next: String,
}

/// Lists the Grants of a giver or of a receiver. Exactly one of both parameters is required.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/grants", tag = "devices", params(PartyParams, Paging),
    responses((status = 200, body = GrantPage), (status = 400, body = Problem))
))]
async fn grants(
    State(api): State<SharedApi>,
    Params(party): Params<PartyParams>,
    Params(paging): Params<Paging>,
) -> ApiResult<Json<GrantPage>> {
    let (account, is_giver) = match party {
        PartyParams { giver: Some(giver), receiver: None } => (api.address(&giver)?, true),
        PartyParams { giver: None, receiver: Some(receiver) } => (api.address(&receiver)?, false),
        _ => return Err(Problem::parameter("set either giver or receiver to an address")),
    };
    let (after, limit) = paging.read_ids::<32>()?;
    let after = after.map(BodyId);
    let found = api.read_ledger(move |ledger| {
        let ids = if is_giver {
            ledger.archive.grants_by(&account, after, limit)
        } else {
            ledger.archive.grants_to(&account, after, limit)
        };
        let show = |id: &BodyId| Some(GrantView::of(&ledger.grant(id).ok()?, ledger));
        let (grants, next) = page(&ids, after, |last| Some(*last), show);
        GrantPage { grants, next: next.map_or("0".to_owned(), |id| id.to_string()) }
    });
    Ok(Json(found.await?))
}
