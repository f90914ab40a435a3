//! Bill: the sales of the site's seller, by month, partner and stream.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Query, State, rejection::QueryRejection},
};
use serde::Deserialize;
use weft_routes::routes;
use weft_sdk::{Bill, Error};
use weft_trade::bill::read_bill;

use super::{Answer, Routes};
use crate::{access::audiences::MONEY, journal::Effect, site::Site};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct BillParams {
    /// Only this month in UTC, such as `2027-01`.
    month: Option<String>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "sales";

        /// Lists the sales of the site by month, partner and stream.
        get "/site/v1/bill" => show, (MONEY, Effect::None), (
            operation_id = "bill", params(BillParams),
            responses((status = 200, body = Option<Bill>,
                description = "As `weft market bill --json`, without names. Null before a sale.")),
        );
    }
}

async fn show(
    State(site): State<Arc<Site>>,
    params: Result<Query<BillParams>, QueryRejection>,
) -> Answer<Option<Bill>> {
    let Query(BillParams { month }) = params.map_err(Error::usage)?;
    let directory = site.plan.folder.market();
    Ok(Json(read_bill(site.client.node(), &directory, month.as_deref()).await?))
}
