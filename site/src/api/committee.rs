//! Committee: the validators and open proposals for the console, and the approval of a proposal.
//!
//! Invariant: an approval passes the checks of its preview again, and a repeat posts nothing.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use serde::Serialize;
use weft_api::network::ProposalInfo;
use weft_core::digest::{BodyId, NodeId};
use weft_routes::routes;
use weft_sdk::{Error, Notes};

use super::{Answer, JsonBody, Routes};
use crate::{
    access::audiences::{MEMBERS, VIEWING},
    committee,
    governance::{
        NetworkView, Preview, ProposalText, SiteNode,
        connections::{ConnectionRequest, ListedPair, PresentTolerance},
        effect::{differences, tolerance},
        obstacles,
    },
    journal::Effect,
    site::Site,
};

/// Nodes in one request for connections. More are refused.
const NODES_MAX: usize = 256;

/// Answer of `GET /committee`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct CommitteeState {
    validators: Vec<ListedValidator>,
    /// The weight that may fail, by the size of the committee.
    tolerates: u64,
    /// The weight that may still fail; `None` without a connected quorum.
    tolerates_now: Option<u64>,
    by_size: String,
    /// The validators that do not sign, and the pairs that are not connected.
    causes: Vec<String>,
    /// The effect of an approved change, and the reasons why it is not in force.
    pending: Vec<String>,
    proposals: Vec<ListedProposal>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ListedValidator {
    /// The name of its site, or the first digits of its id.
    name: String,
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    node: NodeId,
    weight: u64,
    is_own: bool,
    signs: bool,
    state: String,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ListedProposal {
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: BodyId,
    #[serde(flatten)]
    text: ProposalText,
    /// Whether this site governs, and its approval is missing.
    can_approve: bool,
}

/// Answer of `POST /proposals/{id}/approvals`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ApprovalState {
    /// The given and the missing approvals; `None` once the proposal has all.
    approvals: Option<String>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "members";

        /// Lists the nodes of this site and of all other members.
        ///
        /// A demo lists none.
        get "/site/v1/nodes" => nodes, (VIEWING, Effect::None), (
            operation_id = "listNodes", responses((status = 200, body = Vec<SiteNode>)),
        );

        /// Asks the sites of these nodes whom they reach.
        ///
        /// It takes up to 8 s with `connect`, and otherwise up to 2 s.
        post "/site/v1/connections" => connections, (MEMBERS, Effect::None), (
            operation_id = "checkConnections", request_body = ConnectionRequest,
            responses((status = 200, body = Vec<ListedPair>)),
        );

        /// Returns the validators and the open proposals.
        ///
        /// The texts are for people, and name the sites.
        get "/site/v1/committee" => show, (VIEWING, Effect::None), (
            operation_id = "showCommittee", responses((status = 200, body = CommitteeState)),
        );

        /// Checks a proposal, and shows its effect.
        ///
        /// It needs the whole id. A change whose validators cannot connect is refused with the code
        /// `not_connected`.
        get "/site/v1/proposals/{id}" => preview, (MEMBERS, Effect::None), (
            operation_id = "previewProposal", responses((status = 200, body = Preview)),
        );

        /// Approves a proposal.
        ///
        /// It repeats the checks of the preview, and signs with the owner's key if that account
        /// governs, or else with the key of the node. A repeat posts nothing.
        post "/site/v1/proposals/{id}/approvals" => approve, (MEMBERS, Effect::Signs), (
            operation_id = "approveProposal", responses((status = 200, body = ApprovalState)),
        );
    }
}

async fn nodes(State(site): State<Arc<Site>>) -> Answer<Vec<SiteNode>> {
    Ok(Json(committee::sites(&site)?.0))
}

async fn connections(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<ConnectionRequest>,
) -> Answer<Vec<ListedPair>> {
    site.settings()?;
    if request.nodes.len() > NODES_MAX {
        return Err(Error::usage(format!("a request has at most {NODES_MAX} nodes")).into());
    }
    let nodes = request.nodes.iter().map(|id| id.parse()).collect::<Result<Vec<NodeId>, _>>();
    let mut nodes = nodes.map_err(|error| Error::usage(format!("invalid node id: {error}")))?;
    nodes.sort_unstable();
    nodes.dedup();
    let pairs = match request.connect {
        true => committee::probe(&site, &nodes).await,
        false => committee::connections(&site, &nodes).await,
    };
    Ok(Json(pairs.listed()))
}

async fn show(State(site): State<Arc<Site>>) -> Answer<CommitteeState> {
    site.settings()?;
    let view = committee::view(&site).await?;
    let NetworkView { node, info, kind, sites } = &view;
    let config = info.config.decoded();
    let pairs = committee::connections(&site, config.committee.nodes()).await;
    let now = PresentTolerance::of(info, &pairs, sites);

    let mut pending = differences(config, view.base(), *kind, sites);
    if obstacles::phase(info, sites).is_some() {
        pending.extend(obstacles::of_change(node, info, sites).await?);
    }
    let mut proposals = Vec::new();
    for open in &info.proposals {
        let is_missing =
            committee::governor(&site, &view).is_ok_and(|key| view.lacks_approval(open, &key));
        let can_approve = is_missing && !view.is_needless(open);
        let text = view.describe(open).await?;
        proposals.push(ListedProposal { id: open.id, text, can_approve });
    }
    let validators = info.validators.iter().map(|one| ListedValidator {
        name: sites.name(&one.node),
        node: one.node,
        weight: one.weight,
        is_own: one.node == info.node,
        signs: one.state == "signing",
        state: obstacles::state(one),
    });
    Ok(Json(CommitteeState {
        validators: validators.collect(),
        tolerates: config.committee.faulty(),
        tolerates_now: now.weight,
        by_size: tolerance(&config.committee),
        causes: now.causes,
        pending,
        proposals,
    }))
}

async fn preview(State(site): State<Arc<Site>>, Path(id): Path<String>) -> Answer<Preview> {
    site.settings()?;
    let id = parse_id(&id)?;
    let view = committee::view(&site).await?;
    let Some(open) = view.open_proposal(id) else {
        view.find_applied(&id.to_string()).await?;
        let effects = vec!["none, because the proposal has all approvals".to_owned()];
        return Ok(Json(Preview { effects, ..Preview::default() }));
    };
    Ok(Json(check(&site, &view, open).await?))
}

async fn approve(State(site): State<Arc<Site>>, Path(id): Path<String>) -> Answer<ApprovalState> {
    site.settings()?;
    let id = parse_id(&id)?;
    let _permit = site.approvals.acquire().await.map_err(Error::failed)?;
    let mut view = committee::view(&site).await?;
    let Some(open) = view.open_proposal(id).cloned() else {
        view.find_applied(&id.to_string()).await?;
        return Ok(Json(ApprovalState { approvals: None }));
    };
    if view.is_needless(&open) {
        return Ok(Json(ApprovalState { approvals: None }));
    }
    let key = committee::governor(&site, &view)?;
    if view.lacks_approval(&open, &key) {
        site.require_progress()?;
        view.require_proposals().await?;
        check(&site, &view, &open).await?;
        view.approve(id, &key, Notes::NONE).await?;
    }
    let approvals = view.open_proposal(id).map(|open| view.describe_approvals(open));
    Ok(Json(ApprovalState { approvals }))
}

async fn check(site: &Site, view: &NetworkView, open: &ProposalInfo) -> Result<Preview, Error> {
    let next = view.check_approval(open).await?;
    let pairs = committee::probe(site, &view.nodes_to_check(&next)).await;
    view.preview(open.decoded(), &next, &pairs).await
}

/// Only the whole id names the proposal that the owner has seen.
fn parse_id(text: &str) -> Result<BodyId, Error> {
    text.parse().map_err(|error| Error::usage(format!("invalid id of a proposal: {error}")))
}
