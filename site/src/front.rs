//! Front: one HTTP port for the site's API, its node and its gateway.
//!
//! A login stands for the reader token of the node and for the operator token of the gateway. The
//! front checks the login, and passes the request on with that token.
//!
//! Invariants: only a header authenticates, so loopback, a cookie or a page of another origin gains
//! nothing. A login counts only over TLS or from this machine. An open answer ends with its login.

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, HttpBody as _, to_bytes},
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, Method,
        header::{AUTHORIZATION, CONTENT_LENGTH},
    },
    response::{IntoResponse as _, Response},
};
use futures_util::StreamExt as _;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use weft_gateway::hosted::has_gateway_token;
use weft_registry::{OperatorToken, TokenHash};
use weft_sdk::{Error, ErrorKind, site::LOGIN_PREFIX};
use weft_tls::Accepted;

use crate::{
    api::{self, Refusal},
    pages,
    site::{Role, Site},
};

/// Maximum length of the node's metrics, in bytes. Longer ones are left out.
const NODE_METRICS_BYTES_MAX: usize = 4 << 20;

/// Marks a request with a valid login.
#[derive(Clone, Copy)]
pub(crate) struct LoggedIn;

/// The routes of the gateway, for a route of the site that passes its request on.
#[derive(Clone)]
pub(crate) struct GatewayRoutes(Router);

impl GatewayRoutes {
    pub(crate) async fn call(self, request: Request) -> Response {
        TowerToHyperService::new(self.0).call(request).await.into_response()
    }
}

struct Front {
    site: Arc<Site>,
    api: Router,
    gateway: Router,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Part {
    Api,
    Node,
    Gateway,
}

pub(crate) fn router(site: Arc<Site>, gateway: Router) -> Router {
    let front = Front { api: api::router(site.clone()), site, gateway };
    Router::new().fallback(handle).with_state(Arc::new(front))
}

async fn handle(
    State(front): State<Arc<Front>>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let site = &front.site;
    if let Some(file) = pages::file_of(request.uri().path()) {
        if require_confidential(&request).is_err() {
            return Ok(pages::redirect_to_https(site, &request)?.into_response());
        }
        *request.uri_mut() = file;
    }
    let login = authenticate(site, &request)?;
    let is_lasting = matches!(site.plan.role, Role::Lasting(_));
    let is_get = request.method() == Method::GET;
    if is_lasting && is_get && request.uri().path() == "/metrics" {
        return Ok(metrics(&front, request).await);
    }
    if is_lasting && is_get && login.is_some() && request.uri().path() == "/v1/readings.csv" {
        let uri = request.uri().clone();
        if let Some(table) = Box::pin(api::export::private_table(site, uri)).await? {
            return Ok(table);
        }
    }
    let is_status = request.uri().path() == "/v1/status";
    let is_file = request.uri().path().starts_with("/explorer/");
    let serves_node = login.is_some() || is_file || is_lasting;
    let router = match part_of(request.uri().path()) {
        Part::Api => {
            if login.is_some() {
                request.extensions_mut().insert(LoggedIn);
            }
            request.extensions_mut().insert(GatewayRoutes(front.gateway.clone()));
            front.api.clone()
        }
        Part::Node if serves_node && !has_gateway_token(&request) => {
            if login.is_some() {
                replace_token(&mut request, &site.node_token)?;
            }
            if let Some(client) = request.extensions().get::<Accepted>().map(|it| it.client) {
                request.extensions_mut().insert(client);
            }
            let stopped = || Error::new(ErrorKind::Unreachable, "the node of the site has stopped");
            site.node.router().ok_or_else(stopped)?
        }
        Part::Node | Part::Gateway => {
            if login.is_some() {
                let operator = OperatorToken::beside(&site.plan.registry).load_or_create();
                replace_token(&mut request, &operator.map_err(Error::from)?)?;
            }
            front.gateway.clone()
        }
    };
    let mut response = TowerToHyperService::new(router).call(request).await.into_response();
    if is_status {
        // Tells the explorer that its node has a console.
        response.headers_mut().insert("weft-site", HeaderValue::from_static("1"));
    }
    Ok(match login.filter(|login| !login.equals(&site.local_login)) {
        Some(login) if response.body().size_hint().exact().is_none() => {
            let mut changes = site.access.changes();
            let ended = async move { changes.wait_for(|it| !it.has_login(&login)).await.is_ok() };
            response.map(|body| Body::from_stream(body.into_data_stream().take_until(ended)))
        }
        _ => response,
    })
}

/// The metrics of the node, and then those of the gateway, which remain if the node fails.
async fn metrics(front: &Front, request: Request) -> Response {
    let mut for_node = Request::new(Body::empty());
    for_node.uri_mut().clone_from(request.uri());
    if let Some(accepted) = request.extensions().get::<Accepted>() {
        for_node.extensions_mut().insert(accepted.client);
    }
    let of_gateway = GatewayRoutes(front.gateway.clone()).call(request).await;
    if !of_gateway.status().is_success() {
        return of_gateway;
    }
    let Some(of_node) = node_metrics(&front.site, for_node).await else { return of_gateway };
    let (mut head, rest) = of_gateway.into_parts();
    head.headers.remove(CONTENT_LENGTH);
    let both = of_node.into_data_stream().chain(rest.into_data_stream());
    Response::from_parts(head, Body::from_stream(both))
}

/// The node's metrics without their end mark; `None` for any other answer.
async fn node_metrics(site: &Site, request: Request) -> Option<Body> {
    let router = site.node.router()?;
    let response = TowerToHyperService::new(router).call(request).await.into_response();
    let text = to_bytes(response.into_body(), NODE_METRICS_BYTES_MAX).await.ok()?;
    Some(Body::from(text.strip_suffix(b"# EOF\n")?.to_vec()))
}

fn part_of(path: &str) -> Part {
    match path.split('/').nth(1).unwrap_or_default() {
        "site" => Part::Api,
        "" | "v1" | "query" | "explorer" | "market" | "openapi.json" | "readyz" => Part::Node,
        _ => Part::Gateway,
    }
}

/// Returns the valid login of a request; `None` if it has no login.
fn authenticate(site: &Site, request: &Request) -> Result<Option<TokenHash>, Error> {
    let Some(token) =
        bearer_token(request.headers()).filter(|token| token.starts_with(LOGIN_PREFIX))
    else {
        return Ok(None);
    };
    require_confidential(request)?;
    let token = TokenHash::of(token.as_bytes());
    let accepted = request.extensions().get::<Accepted>();
    let is_local = accepted.is_some_and(|accepted| accepted.client.is_this_machine());
    if (is_local && token.equals(&site.local_login)) || site.access.get().has_login(&token) {
        return Ok(Some(token));
    }
    Err(api::no_login("the login has ended, or is that of another site"))
}

pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Refuses a request whose secret others could read on the way.
pub(crate) fn require_confidential(request: &Request) -> Result<(), Error> {
    if request.extensions().get::<Accepted>().is_some_and(|it| it.is_confidential) {
        return Ok(());
    }
    Err(api::no_login("logins and codes work from other machines only over HTTPS")
        .next("use the HTTPS port of the site, and replace a secret that has crossed a network"))
}

fn replace_token(request: &mut Request, token: &str) -> Result<(), Error> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(Error::failed)?;
    value.set_sensitive(true);
    request.headers_mut().insert(AUTHORIZATION, value);
    Ok(())
}
