//! Logins, and the codes that lead to a login or to a partnership.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::{Path, Query, State, rejection::QueryRejection},
};
use data_encoding::HEXLOWER;
use serde::Deserialize;
use weft_api::machine_time;
use weft_registry::TokenHash;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::{
    LOGIN_PREFIX,
    api::{CodeRequest, IssuedCode, ListedLogin, LoginRequest, NewLogin},
    code::{InvitingNetwork, SiteCode, fingerprint},
    credentials::{CredentialKind, EndedCredential, LoginRole},
};
use weft_text::labels::parse_name;

use super::{Answer, JsonBody, Refusal, Routes};
use crate::{
    access::{
        LOGIN_CODE_MS, Login, OpenCode,
        audiences::{AUTHORITY, CREDENTIALS, ENTRY},
        caller::LoggedIn,
        take_code,
    },
    credentials,
    hosts::parse_host,
    journal::{Effect, Source},
    site::{Site, new_secret},
    tls,
};

/// Longest validity of any code, in ms.
const CODE_MS_MAX: u64 = 366 * 86_400_000;

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
struct EndParams {
    /// Whether the credentials that the login has created stay valid.
    #[serde(default)]
    keep: bool,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "credentials";

        /// Returns the certificate of the site's authority, as PEM.
        ///
        /// Compare it with the fingerprint in a code before you trust it.
        get "/site/v1/authority" => authority, (AUTHORITY, Effect::None), (
            operation_id = "authority", responses((status = 200, body = String)),
        );

        /// Creates a login code, by default for 15 minutes.
        post "/site/v1/login-codes" => issue_code,
            (CREDENTIALS, Effect::Changes(&[Source::Codes])), (
            operation_id = "issueLoginCode", request_body = CodeRequest,
            responses((status = 200, body = IssuedCode)),
        );

        /// Exchanges a login code for a login.
        post "/site/v1/logins" => log_in, (ENTRY, Effect::LOGIN), (
            operation_id = "logIn", request_body = LoginRequest,
            responses((status = 200, body = NewLogin)),
        );

        /// Lists the logins.
        get "/site/v1/logins" => list, (CREDENTIALS, Effect::None), (
            operation_id = "listLogins", responses((status = 200, body = Vec<ListedLogin>)),
        );

        /// Ends a login or an unused login code, with the credentials that it has created.
        delete "/site/v1/logins/{name}" => end, (CREDENTIALS, Effect::LOGIN), (
            operation_id = "endLogin", params(EndParams),
            responses((status = 200, body = EndedCredential)),
        );
    }
}

async fn authority(State(site): State<Arc<Site>>) -> Result<String, Refusal> {
    Ok(read_authority(&site)?)
}

async fn issue_code(
    State(site): State<Arc<Site>>,
    Extension(login): Extension<LoggedIn>,
    JsonBody(mut request): JsonBody<CodeRequest>,
) -> Answer<IssuedCode> {
    let known = site.access.get();
    if request.name.is_empty() {
        // A login replaces the one with its name, so a generated name must be unused.
        let is_free =
            |name: &String| !known.knows_login(name) && !known.login_codes.contains_key(name);
        request.name = (1..).map(|it| format!("login-{it}")).find(is_free).unwrap_or_default();
    }
    request.until.get_or_insert(machine_time().as_millis() + LOGIN_CODE_MS);
    // Only a ticket pays a starting balance.
    request.balance = Some(0);
    let (issued, code) = new_code(&site, &request, None)?;
    site.access.update(|access| {
        access.record(&login, CredentialKind::Code, &request.name, machine_time().as_millis())?;
        Ok(access.login_codes.insert(request.name, code))
    })?;
    Ok(Json(issued))
}

/// A login replaces an earlier one of its name.
async fn log_in(
    State(site): State<Arc<Site>>,
    JsonBody(request): JsonBody<LoginRequest>,
) -> Answer<NewLogin> {
    let token = format!("{LOGIN_PREFIX}{}", new_secret()?.as_str());
    let created = machine_time().as_millis();
    let (name, role, replaced) = site.access.update(|access| {
        let (name, OpenCode { role, .. }) = take_code(&mut access.login_codes, &request.secret)?;
        let replaced = access.logins.contains_key(&name).then(|| access.descendants(&name));
        access.add_login(&name, Login { token: TokenHash::of(token.as_bytes()), created, role });
        Ok((name, role, replaced))
    })?;
    site.alarms.end_pauses(&replaced.unwrap_or_default());
    tracing::info!(login = name, %role, "a login has begun");
    site.last_uses.forget(CredentialKind::Login, &name);
    // The code is used up, so the token must reach its holder. The upkeep tries again.
    if let Err(error) = credentials::remove_ended_tokens(&site).await {
        tracing::warn!(%error, "tokens of the replaced login are still valid");
    }
    Ok(Json(NewLogin { site: site.name().to_owned(), name, token, role }))
}

async fn list(State(site): State<Arc<Site>>) -> Json<Vec<ListedLogin>> {
    let listed = |(name, login): (&String, &Login)| ListedLogin {
        name: name.clone(),
        created: login.created,
        role: login.role,
    };
    Json(site.access.get().logins.iter().map(listed).collect())
}

async fn end(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    params: Result<Query<EndParams>, QueryRejection>,
) -> Answer<EndedCredential> {
    if params.map_err(Error::usage)?.keep {
        return Ok(Json(credentials::log_out(&site, &name)?));
    }
    Ok(Json(credentials::end_login(&site, &name).await?))
}

/// Creates a code for its receiver, and the entry for the site. A ticket has a `network`.
pub(super) fn new_code(
    site: &Site,
    request: &CodeRequest,
    network: Option<InvitingNetwork>,
) -> Result<(IssuedCode, OpenCode), Error> {
    let settings = site.settings()?;
    let name = parse_name(&request.name);
    let name = name.map_err(|cause| Error::usage(format!("invalid name: {cause}")))?;
    let now = machine_time().as_millis();
    let until = request.until.filter(|until| (now..=now + CODE_MS_MAX).contains(until));
    let until = until.ok_or_else(|| Error::usage("a code must end within the next 366 days"))?;

    let mut hosts = site.hosts();
    let chosen = request.host.as_deref().map(parse_host).transpose()?;
    if let Some(host) = &chosen {
        site.access.update(|access| Ok(access.hosts.insert(host.clone())))?;
        hosts = vec![host.clone()];
    } else if network.is_none() {
        // Another user of this machine then keeps its login over a new address.
        hosts.insert(0, "127.0.0.1".to_owned());
        hosts.dedup();
    }
    tls::renew(&site.plan.folder, settings, &site.access.get())?;

    let text = new_secret()?;
    let secret = HEXLOWER.decode(text.as_str().as_bytes()).ok().and_then(|it| it.try_into().ok());
    let links = match network {
        None => site.console_links(text.as_str(), chosen.as_deref())?,
        Some(_) => Vec::new(),
    };
    // A ticket has no role. Answers and files omit that of an owner.
    let role = match network {
        None => request.role.unwrap_or(LoginRole::Viewer),
        Some(_) => LoginRole::Owner,
    };
    let code = SiteCode {
        authority: fingerprint(&read_authority(site)?),
        secret: secret.expect("a token has 20 bytes in hexadecimal"),
        https_port: settings.ports.https,
        hosts: hosts.clone(),
        is_pinned: true,
        network,
    };
    let balance = request.balance.unwrap_or(0);
    let issued = IssuedCode {
        member: None,
        value: None,
        former: false,
        name,
        code: code.to_string(),
        until,
        balance,
        hosts,
        ports: settings.ports,
        links,
        role,
        public_url: settings.public_url().map(|url| url.to_string()),
    };
    Ok((issued, OpenCode { balance, role, ..OpenCode::new(text.hash(), until) }))
}

fn read_authority(site: &Site) -> Result<String, Error> {
    site.settings()?;
    tls::read_authority(&site.plan.folder)
}
