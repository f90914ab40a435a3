//! Grants and requests: one by its id, and those of a giver or receiver.

use std::collections::BTreeMap;

use axum::{Json, extract::State};
use serde::{Deserialize, Serialize};
use weft_api::names::PublishedName;
use weft_core::{
    address::Address,
    device::{AccountRef, Grant},
    digest::BodyId,
};
use weft_routes::{
    audiences::{INVENTORY, LEDGER_OBJECTS},
    routes,
};
use weft_views::GrantView;

use super::LedgerState;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::{Paging, Params, Segment, page},
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
};

/// Grants that one read of an index lists.
const GRANTS_PER_PAGE: usize = 256;

pub(super) fn routes() -> Routes {
    routes! {
        tag "devices";

        /// Returns a Grant or request. Grants exist from protocol 4 on.
        get "/v1/grants/{id}" => grant, Rule::public(&LEDGER_OBJECTS), (
            params(("id" = String, Path)),
            responses(
                (status = 200, body = GrantView),
                (status = 400, body = Problem),
                (status = 404, body = Problem,
                    description = "Unknown, revoked, expired or not final yet"),
            ),
        );

        /// Lists the Grants of a giver or of a receiver. Exactly one of both parameters is
        /// required.
        get "/v1/grants" => grants, Rule::public(&INVENTORY), (
            params(PartyParams, Paging),
            responses((status = 200, body = GrantPage), (status = 400, body = Problem)),
        );
    }
}

impl LedgerState<'_> {
    fn grant_view(&self, grant: &Grant) -> GrantView {
        GrantView::new(grant, self.kind, self.is_void(grant), self.commit.0)
    }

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

    /// The Grants and requests with these ids that are neither over nor void.
    fn valid_grants(&self, ids: &[BodyId]) -> Vec<Grant> {
        ids.iter().filter_map(|id| self.grant(id).ok()).filter(|it| !self.is_void(it)).collect()
    }
}

/// The ids in all pages of an index.
fn all_ids(page: impl Fn(Option<BodyId>) -> Vec<BodyId>) -> Vec<BodyId> {
    let mut ids = Vec::new();
    loop {
        let further = page(ids.last().copied());
        if further.is_empty() {
            return ids;
        }
        ids.extend(further);
    }
}

impl Api {
    pub(crate) async fn grant_ids_by(&self, giver: Address) -> ApiResult<Vec<BodyId>> {
        self.read_ledger(move |ledger| {
            all_ids(|after| ledger.archive.grants_by(&giver, after, GRANTS_PER_PAGE))
        })
        .await
    }

    pub(crate) async fn valid_grants(&self, ids: Vec<BodyId>) -> ApiResult<Vec<Grant>> {
        self.read_ledger(move |ledger| ledger.valid_grants(&ids)).await
    }

    /// The newest name that the present owner has published, for each device that has one.
    pub(crate) async fn published_names(
        &self,
        devices: Vec<Address>,
    ) -> ApiResult<BTreeMap<Address, String>> {
        self.read_ledger(move |ledger| {
            let named = devices.into_iter().filter_map(|device| {
                let ids =
                    all_ids(|after| ledger.archive.grants_to(&device, after, GRANTS_PER_PAGE));
                let grants = ledger.valid_grants(&ids);
                let names = grants.iter().filter_map(PublishedName::of);
                Some((device, names.max_by_key(PublishedName::order)?.name))
            });
            named.collect()
        })
        .await
    }
}

async fn grant(
    State(api): State<SharedApi>,
    Segment(id): Segment<BodyId>,
) -> ApiResult<Json<GrantView>> {
    api.read_ledger(move |ledger| Ok(Json(ledger.grant_view(&ledger.grant(&id)?)))).await?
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
        let show = |id: &BodyId| Some(ledger.grant_view(&ledger.grant(id).ok()?));
        let (grants, next) = page(&ids, after, |last| Some(*last), show);
        GrantPage { grants, next: next.map_or("0".to_owned(), |id| id.to_string()) }
    });
    Ok(Json(found.await?))
}
