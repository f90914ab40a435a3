//! Currency: the name of the base unit and the way to get some, from the settings of the node.

use axum::{Json, extract::State};
use weft_client::host::Currency;

use crate::api::{
    context::SharedApi,
    routes::table::{Routes, routes},
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/market/currency" => currency,
    }
}

/// Tells the name of the base unit and how to get some, if the operator has stated them.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/market/currency", tag = "market", responses((status = 200, body = Currency))
))]
async fn currency(State(api): State<SharedApi>) -> Json<Currency> {
    Json(api.currency.clone())
}
