//! Faucet of the market page: test money for its key, where `weft dev` runs the node.

use axum::{Json, extract::State, http::StatusCode};
use serde::Serialize;
use tokio::sync::oneshot;
use weft_routes::{
    audiences::{POSTING, PURCHASES},
    routes,
};

use crate::api::{
    context::SharedApi,
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    routes::Routes,
    services::market::FaucetRequest,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "market";

        /// Tells whether this node gives test money.
        get "/v1/market/faucet" => faucet, Rule::public(&PURCHASES), (
            responses((status = 200, body = FaucetState)),
        );

        /// Pays test money to an account, and returns once the payment is final.
        post "/v1/market/faucet/{address}" => fund, Rule::public(&POSTING), (
            params(("address" = String, Path)),
            responses(
                (status = 200, body = FaucetPayment),
                (status = 400, body = Problem),
                (status = 404, description = "This node has no faucet", body = Problem),
                (status = 409, body = Problem),
                (status = 503, body = Problem),
            ),
        );
    }
}

/// State of the faucet.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FaucetState {
    /// Whether this node gives test money. Only the nodes of `weft dev` do.
    open: bool,
}

/// Payment of the faucet.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FaucetPayment {
    /// Paid amount in base units, as a decimal string.
    amount: String,
}

async fn faucet(State(api): State<SharedApi>) -> Json<FaucetState> {
    Json(FaucetState { open: api.market.faucet.get().is_some() })
}

async fn fund(
    State(api): State<SharedApi>,
    Segment(address): Segment<String>,
) -> ApiResult<Json<FaucetPayment>> {
    let address = api.address(&address)?.text(api.genesis.kind);
    let missing = || Problem::not_found("only `weft dev` gives test money; ask a holder of units");
    let faucet = api.market.faucet.get().ok_or_else(missing)?;
    let (done, paid) = oneshot::channel();
    let sent = faucet.try_send(FaucetRequest { address, done });
    sent.map_err(|_| Problem::busy("too many requests for test money"))?;
    let paid = paid.await.map_err(|_| Problem::stopping())?;
    let amount = paid.map_err(|cause| Problem::new(StatusCode::CONFLICT, "faucet", cause))?;
    Ok(Json(FaucetPayment { amount: amount.to_string() }))
}
