//! Currency: the name and the value of the base unit, and who sells it, from the settings.

use axum::{Json, extract::State};
use weft_api::Currency;
use weft_routes::{audiences::PURCHASES, routes};

use crate::api::{
    context::{Api, SharedApi},
    middleware::classes::Rule,
    routes::Routes,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "market";

        /// Tells the name and the value of the base unit, who sells it, and how to get some, as far
        /// as the operator has stated them.
        get "/v1/market/currency" => currency, Rule::public(&PURCHASES), (
            responses((status = 200, body = Currency)),
        );
    }
}

async fn currency(State(api): State<SharedApi>) -> Json<Currency> {
    Json(api.stated_currency())
}

impl Api {
    /// The settings, with the account of the site that this node belongs to.
    pub(super) fn stated_currency(&self) -> Currency {
        let mut currency = self.currency.clone();
        currency.account = self.site_owner.get().map(|owner| owner.text(self.genesis.kind));
        currency
    }
}
