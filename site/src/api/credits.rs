//! Credits: the route of the payment hook, its token, and the owner's decisions.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, StatusCode},
};
use weft_api::machine_time;
use weft_registry::TokenHash;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::{
    credentials::CredentialKind,
    credits::{
        CreditDecision, CreditState, CreditStatus, HOOK_NAME, HookChange, ListedCredit, NewCredit,
    },
};

use super::{Answer, JsonBody, Refusal, Routes};
use crate::{
    access::{
        audiences::{CREDITING, TOP_UPS},
        caller::LoggedIn,
    },
    credits::{self, HOOK_PREFIX, Sender},
    front::{bearer_token, no_hook},
    journal::{self, Effect, Source},
    site::{Site, new_secret},
};

/// The name under which the journal lists the credits of the hook. No login has a space.
const HOOK_ACTOR: &str = "payment hook";

pub(super) fn routes() -> Routes {
    routes! {
        tag "payments";

        /// Credits a customer's payment, once per id.
        ///
        /// The token of the payment hook also opens this route, up to its daily limit. A repeat
        /// pays nothing. The same id with another address or amount gets the code `id_used`. Repeat
        /// the request after status 503 or a lost answer.
        post "/site/v1/credits" => add, (CREDITING, Effect::Changes(&[Source::Credits])), (
            operation_id = "credit", request_body = NewCredit,
            responses(
                (status = 200, body = ListedCredit),
                (status = 202, body = ListedCredit,
                    description = "The credit waits for the owner, or the owner has declined it"),
            ),
        );

        /// Returns the limit of the hook, and the waiting and declined top-ups.
        get "/site/v1/credits" => list, (TOP_UPS, Effect::None), (
            operation_id = "listCredits", responses((status = 200, body = CreditStatus)),
        );

        /// Approves or declines a top-up.
        ///
        /// A credit that the ledger refuses keeps waiting. A decline is recorded on the ledger, and
        /// fails while the ledger stands still.
        post "/site/v1/credits/decisions" => decide,
            (TOP_UPS, Effect::Changes(&[Source::Credits])), (
            operation_id = "decideCredit", request_body = CreditDecision,
            responses((status = 200, body = ListedCredit)),
        );

        /// Creates or renews the token of the payment hook, or changes its limit.
        ///
        /// `DELETE /site/v1/credentials/hook/top-up` ends the token.
        post "/site/v1/hook" => change_hook, (TOP_UPS, Effect::Changes(&[Source::Tokens])), (
            operation_id = "changeHook", request_body = HookChange,
            responses((status = 200, body = CreditStatus)),
        );
    }
}

async fn add(
    State(site): State<Arc<Site>>,
    login: Option<Extension<LoggedIn>>,
    headers: HeaderMap,
    JsonBody(new): JsonBody<NewCredit>,
) -> Result<(StatusCode, Json<ListedCredit>), Refusal> {
    site.settings()?;
    let listed = if login.is_some() {
        credits::add(&site, new, Sender::Owner).await?
    } else {
        // A slow body must not carry a request past the end of its token.
        if !bearer_token(&headers).is_some_and(|token| site.access.get().is_hook(token)) {
            return Err(no_hook().into());
        }
        site.last_uses.note(CredentialKind::Hook, HOOK_NAME, machine_time().as_millis());
        journal::acting_as(HOOK_ACTOR, credits::add(&site, new, Sender::Hook)).await?
    };
    // A declined payment is no failure of the request, which its provider would repeat for days.
    let status = match listed.state {
        CreditState::Credited | CreditState::Missing => StatusCode::OK,
        CreditState::Waiting | CreditState::Declined => StatusCode::ACCEPTED,
    };
    Ok((status, Json(listed)))
}

async fn list(State(site): State<Arc<Site>>) -> Answer<CreditStatus> {
    Ok(Json(credits::status(&site)))
}

async fn decide(
    State(site): State<Arc<Site>>,
    JsonBody(CreditDecision { id, approve }): JsonBody<CreditDecision>,
) -> Answer<ListedCredit> {
    Ok(Json(match approve {
        true => credits::approve(&site, &id).await?,
        false => credits::decline(&site, &id).await?,
    }))
}

async fn change_hook(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(HookChange { daily_limit, renew }): JsonBody<HookChange>,
) -> Answer<CreditStatus> {
    site.settings()?;
    match daily_limit {
        Some(limit) => site.credits.set_daily_limit(limit.parse()?)?,
        None if site.credits.daily_limit() == 0 && site.access.get().hook.is_none() => {
            let next = "pass the base units that it may credit per day, such as --limit 500000";
            return Err(Error::usage("a new hook needs a daily limit").next(next).into());
        }
        None => {}
    }
    let token = format!("{HOOK_PREFIX}{}", new_secret()?.as_str());
    let is_new = site.access.update(|access| {
        // A change of the limit keeps the token, which the payment provider has stored.
        if access.hook.is_some() && !renew {
            return Ok(false);
        }
        access.record(&login, CredentialKind::Hook, HOOK_NAME, machine_time().as_millis())?;
        access.hook = Some(TokenHash::of(token.as_bytes()));
        Ok(true)
    })?;
    if is_new {
        site.last_uses.forget(CredentialKind::Hook, HOOK_NAME);
    }
    Ok(Json(CreditStatus { token: is_new.then_some(token), ..credits::status(&site) }))
}
