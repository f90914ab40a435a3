//! Admission: gathers the facts about a caller that its route needs, and words the refusals.

use axum::{
    Json,
    extract::{Query, Request},
    http::{
        HeaderValue, Method, StatusCode,
        header::{ALLOW, AUTHORIZATION, CONTENT_TYPE, WWW_AUTHENTICATE},
    },
    response::{IntoResponse as _, Response},
};
use serde::Serialize;
use weft_api::{ProblemReason, codes, machine_time};
use weft_gateway::hosted::{AnonymousRequest, PlainPorts as _, is_device_query, presented_token};
use weft_node::Visitor;
use weft_registry::{OperatorToken, TokenHash, parse_address};
use weft_routes::Principal;
use weft_sdk::Error;
use weft_site_api::{
    LOGIN_PREFIX,
    api::SiteProblem,
    credentials::{CredentialKind, LoginRole, ROLE_CODE},
};
use weft_tls::Accepted;

use super::{Part, bearer_token, part_of, refusal, require_confidential};
use crate::{
    access::{
        caller::{Admission, Caller, LoggedIn},
        local::{self, Arrival},
        plain,
        table::{self, Row, Unlisted},
    },
    api,
    site::{Role, Site},
};

/// Returns the valid login of a request; `None` if it has no login.
pub(super) fn authenticate(site: &Site, request: &Request) -> Result<Option<LoggedIn>, Error> {
    let Some(token) =
        bearer_token(request.headers()).filter(|token| token.starts_with(LOGIN_PREFIX))
    else {
        return Ok(None);
    };
    require_confidential(request)?;
    let token = TokenHash::of(token.as_bytes());
    // This token is in a file in plain text, so a copy of the folder must not open the site from
    // elsewhere.
    if is_from_this_machine(request) && token.equals(&site.local_login) {
        return Ok(Some(LoggedIn { name: None, role: LoginRole::Owner, token }));
    }
    let login = site.access.get().find_login(&token);
    let login =
        login.ok_or_else(|| api::no_login("the login has ended, or is that of another site"))?;
    if let Some(name) = &login.name {
        site.last_uses.note(CredentialKind::Login, name, machine_time().as_millis());
    }
    Ok(Some(login))
}

/// Decides about a request at the HTTP or the HTTPS port.
pub(super) async fn admit(
    site: &Site,
    request: &mut Request,
    login: Option<&LoggedIn>,
) -> Result<Admission, Response> {
    let part = part_of(request.uri().path());
    if matches!(site.plan.role, Role::Demo) && part != Part::Api {
        return Ok(if login.is_some() { Admission::Login } else { Admission::Unchanged });
    }
    let row = match table::find(request.method(), request.uri().path()) {
        Ok(row) => row,
        // The preflight of a browser has no token, and reaches no handler.
        Err(Unlisted::Method(_)) if request.method() == Method::OPTIONS && part != Part::Api => {
            mark_visitor(request, Visitor::default());
            return Ok(Admission::Visitor);
        }
        Err(unlisted) => return Err(not_served(part, &unlisted)),
    };
    if row.has(Principal::CodeHolder) || row.has(Principal::Guest) {
        require_confidential(request).map_err(refusal)?;
    }
    let mut caller = Caller { role: login.map(|login| login.role), ..Caller::default() };
    if row.has(Principal::Inside) && has_operator_token(site, request) {
        caller.is_inside = is_from_this_machine(request);
        if !caller.is_inside {
            let detail = "the operator token of a site works only inside the site; use a login";
            return Err(problem(StatusCode::UNAUTHORIZED, "login", detail));
        }
    }
    if row.has(Principal::Hook) && login.is_none() {
        require_confidential(request).map_err(refusal)?;
        let token = bearer_token(request.headers());
        caller.is_hook = token.is_some_and(|token| site.access.get().is_hook(token));
    }
    if has_exposed_token(site, row, request) {
        let detail = format!(
            "this port has no TLS, and takes tokens only from the site's own networks; use the \
             HTTPS port and replace the token, or ask the owner for `weft up --set {}=all`",
            plain::SETTING
        );
        return Err(problem(StatusCode::UNAUTHORIZED, "insecure", &detail));
    }
    if let Some(admission) = caller.admission(row) {
        return Ok(admission);
    }

    // The body decides whether a change of a device needs more than the role of its row.
    if let Some(login) = login
        && request.method() == Method::PATCH
        && request.uri().path().starts_with("/admin/devices/")
        && let Ok(body) = api::read_body(std::mem::take(request.body_mut())).await
        && let Err(error) = login.may_send_change(&body)
        && error.code() == Some(ROLE_CODE)
    {
        return Err(for_part(part, error));
    }

    // The remaining facts cost a read of the store.
    let mut invalid_token = None;
    if login.is_none()
        && (row.has(Principal::Reader) || row.has(Principal::FullReader))
        && let Some(check) = site.node.check_token(request)
    {
        match check.await {
            Ok(reach) => caller.reader = Some(reach),
            Err(answer) => invalid_token = Some(answer),
        }
    }
    caller.is_local = row.has(Principal::Local) && is_local(site, request);
    caller.finds_shop_open = row.has(Principal::Buyer) && sells(site).await;
    let Some(admission) = caller.admission(row) else {
        return Err(invalid_token.unwrap_or_else(|| closed(site, part, row, &caller, login)));
    };
    if admission == Admission::Visitor {
        let Caller { is_local, finds_shop_open: is_buyer, .. } = caller;
        let removed = site.members.roster().removed.clone();
        mark_visitor(request, Visitor { is_buyer, is_local, removed });
    }
    Ok(admission)
}

/// Tells node and gateway that a request has no credential.
pub(super) fn mark_visitor(request: &mut Request, visitor: Visitor) {
    request.extensions_mut().insert(visitor);
    request.extensions_mut().insert(AnonymousRequest);
}

/// The answer to a request that the buyers' port does not serve.
pub(super) fn refuse_buyer(request: &Request) -> Option<Response> {
    let method = if request.method() == Method::OPTIONS { &Method::GET } else { request.method() };
    match table::find(method, request.uri().path()) {
        Ok(row) if row.has(Principal::Buyer) && !has_token_in_url(request) => None,
        Ok(_) => {
            let status = StatusCode::UNAUTHORIZED;
            let reason = Some(ProblemReason::OnlyPurchases);
            Some(problem_response(status, codes::UNAUTHORIZED, codes::ONLY_PURCHASES, reason))
        }
        Err(unlisted) => Some(not_served(Part::Node, &unlisted)),
    }
}

/// Whether a request has a token that the plain port does not take from its address.
fn has_exposed_token(site: &Site, row: &Row, request: &Request) -> bool {
    // The gateway decides about the tokens of devices and senders, and an open route reads none.
    let others = [Principal::Device, Principal::CommandSender, Principal::Outsider];
    if others.into_iter().any(|principal| row.has(principal)) || is_device_query(request) {
        return false;
    }
    let (Some(access), Some(arrival)) = (&site.plain_access, arrival(request)) else {
        return false;
    };
    if arrival.has_tls || access.takes_tokens(arrival.from) {
        return false;
    }
    request.headers().contains_key(AUTHORIZATION)
        || presented_token(request).is_some()
        || has_token_in_url(request)
}

/// The node takes a reader token there too, because `EventSource` cannot set headers.
fn has_token_in_url(request: &Request) -> bool {
    let fields = Query::<Vec<(String, String)>>::try_from_uri(request.uri());
    fields.is_ok_and(|Query(fields)| fields.iter().any(|(name, _)| name == "access_token"))
}

async fn sells(site: &Site) -> bool {
    if !site.sales.get().sales.is_empty() {
        return true;
    }
    // A seller in the foreground, or an ended sale whose buyers still have deposits.
    match parse_address(&site.owner) {
        Ok(owner) => site.node.sells(owner).await,
        Err(_) => false,
    }
}

fn is_from_this_machine(request: &Request) -> bool {
    // A proxy on this machine brings each visitor from loopback.
    arrival(request).is_some_and(|it| it.from.is_loopback() && !it.is_forwarded())
}

fn is_local(site: &Site, request: &Request) -> bool {
    let is_own_host = |host: &str| {
        let is_it = |own: &String| own.eq_ignore_ascii_case(host);
        site.access.get().hosts.iter().any(is_it) || site.hosts().iter().any(is_it)
    };
    arrival(request).is_some_and(|arrival| site.local_network.contains(&arrival, is_own_host))
}

fn arrival(request: &Request) -> Option<Arrival<'_>> {
    let Accepted { client, has_tls, .. } = request.extensions().get()?;
    Some(Arrival {
        from: client.address(),
        has_tls: *has_tls,
        version: request.version(),
        headers: request.headers(),
    })
}

/// Looks in each place in which the gateway accepts that token.
fn has_operator_token(site: &Site, request: &Request) -> bool {
    let key = request.headers().get("x-api-key").map(|key| key.as_bytes().to_vec());
    let tokens = presented_token(request).map(String::into_bytes).into_iter().chain(key);
    let operator = OperatorToken::beside(&site.plan.registry);
    // The user name of Basic can contain colons, so the password is only the end of the rest.
    let ends = tokens.filter_map(|it| Some(it.rsplit(|byte| *byte == b':').next()?.to_vec()));
    ends.into_iter().any(|token| operator.matches(&token))
}

fn closed(
    site: &Site,
    part: Part,
    row: &Row,
    caller: &Caller,
    login: Option<&LoggedIn>,
) -> Response {
    if let Some((login, needed)) = login.zip(row.role())
        && let Err(error) = login.require(needed, row.subject)
    {
        return for_part(part, error);
    }
    if row.has(Principal::Hook) {
        return refusal(no_hook());
    }
    if part == Part::Api {
        return refusal(api::no_login("this route needs a login"));
    }
    let token = if row.has(Principal::Reader) {
        " or a reader token"
    } else if row.has(Principal::FullReader) {
        " or a reader token with --all"
    } else {
        ""
    };
    let mut detail = format!("this route of a site needs a login{token}; ask its owner for one");
    if row.has(Principal::Local) && site.public_url().is_some() {
        detail += &format!(
            ". The site has a public URL, so only a network that the owner lists with `weft up \
             --set {}=NETWORK` needs none, on the plain port",
            local::SETTING
        );
    } else if row.has(Principal::Local) {
        detail += &format!(
            ". The local network needs none on the plain port, and the owner can open it to others \
             with `weft up --set {}=NETWORK,HOST` or `=all`",
            local::SETTING
        );
    }
    match part {
        _ if caller.reader.is_some() => problem(StatusCode::FORBIDDEN, codes::FORBIDDEN, &detail),
        Part::Gateway => problem(StatusCode::UNAUTHORIZED, "login", &detail),
        Part::Api | Part::Node => problem(StatusCode::UNAUTHORIZED, codes::UNAUTHORIZED, &detail),
    }
}

pub(crate) fn no_hook() -> Error {
    api::no_login("this route needs the token of the payment hook, or a login")
        .next("a renewal or a restore ends that token; `weft market hook` gives a new one")
}

/// An error in the form that the clients of `part` expect.
pub(super) fn for_part(part: Part, error: Error) -> Response {
    if part == Part::Api {
        return refusal(error);
    }
    let SiteProblem { status, code, .. } = SiteProblem::from(&error);
    problem(StatusCode::from_u16(status).expect("a valid status"), &code, &error.to_string())
}

fn not_served(part: Part, unlisted: &Unlisted) -> Response {
    let missing = |detail| problem(StatusCode::NOT_FOUND, codes::NOT_FOUND, detail);
    match (part, unlisted) {
        (Part::Api, _) => refusal(api::unknown_route()),
        (Part::Node, Unlisted::Path) => missing("unknown path; GET /openapi.json lists the API"),
        (Part::Gateway, Unlisted::Path) => {
            missing("path not found; send readings with POST to /up/DEVICE/STREAM")
        }
        (_, Unlisted::Method(methods)) => {
            let methods = methods.join(", ");
            let detail = format!("method not allowed; this path takes {methods}");
            let response = problem(StatusCode::METHOD_NOT_ALLOWED, "method", &detail);
            ([(ALLOW, methods)], response).into_response()
        }
    }
}

/// A problem document (RFC 9457).
#[derive(Serialize)]
struct FrontProblem<'a> {
    r#type: String,
    title: String,
    status: u16,
    code: &'a str,
    detail: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<ProblemReason>,
}

/// A refusal in the form of node and gateway, whose clients show only the detail.
pub(super) fn problem(status: StatusCode, code: &str, detail: &str) -> Response {
    problem_response(status, code, detail, None)
}

fn problem_response(
    status: StatusCode,
    code: &str,
    detail: &str,
    reason: Option<ProblemReason>,
) -> Response {
    let body = FrontProblem {
        r#type: format!("/problems/{code}"),
        title: code.replace('_', " "),
        status: status.as_u16(),
        code,
        detail,
        reason,
    };
    let mut response = (status, Json(body)).into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    if status == StatusCode::UNAUTHORIZED {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"weft site\""));
    }
    response
}
