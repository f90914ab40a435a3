//! Front: one HTTP port for the site's API, its node and its gateway, and the shop on another one.
//!
//! A request passes only if the [table](crate::access::table) opens its route to the caller. A
//! login then stands for the reader token of the node, or for the operator token of the gateway.
//!
//! Invariants: only a header authenticates, so a cookie or a page of another origin gains nothing.
//! A login counts only over TLS or from this machine, and any other token only over TLS or from the
//! [site's networks](crate::access::plain). An open answer ends with its login.

mod admission;
mod customers;
mod devices;

use std::{
    sync::{Arc, Weak},
    task::Poll,
};

use axum::{
    Router,
    body::{Body, Bytes, HttpBody as _, to_bytes},
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, Method, Uri,
        header::{AUTHORIZATION, CONTENT_LENGTH},
    },
    response::{IntoResponse as _, Redirect, Response},
};
use futures_util::{StreamExt as _, stream};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use weft_api::ReadRights;
use weft_gateway::hosted::has_gateway_token;
use weft_node::{AtSite, ForeignRequest, Visitor};
use weft_registry::OperatorToken;
use weft_sdk::{Error, ErrorKind};
use weft_tls::Accepted;
use weft_trade::sell::BuyerRoutes;

pub(crate) use self::admission::no_hook;
use crate::{
    access::caller::{Admission, LoggedIn},
    api::{self, Refusal},
    console, credentials, pages,
    site::{Role, Site},
};

/// Maximum length of the node's metrics, in bytes. Longer ones are left out.
const NODE_METRICS_BYTES_MAX: usize = 4 << 20;

/// Tells the explorer that its node has a console (`1`), or shows only the market (`shop`).
const SITE_HEADER: &str = "weft-site";

/// The routes of the gateway, for a route of the site that passes its request on.
#[derive(Clone)]
pub(crate) struct GatewayRoutes(Router);

impl GatewayRoutes {
    pub(crate) async fn call(self, request: Request) -> Response {
        call(self.0, request).await
    }
}

struct Front {
    site: Arc<Site>,
    api: Router,
    console: Router,
    gateway: Router,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Part {
    Api,
    Node,
    Gateway,
}

pub(crate) fn router(site: Arc<Site>, gateway: Router) -> Router {
    let front = Front { api: api::router(site.clone()), console: console::router(), site, gateway };
    Router::new().fallback(handle).with_state(Arc::new(front))
}

/// The market page and its routes, for the buyers' port. The site itself keeps the result.
pub(crate) fn buyer_routes(site: Weak<Site>) -> BuyerRoutes {
    BuyerRoutes(Router::new().fallback(handle_buyer).with_state(site))
}

async fn handle(
    State(front): State<Arc<Front>>,
    mut request: Request,
) -> Result<Response, Response> {
    let site = &front.site;
    let login = admission::authenticate(site, &request).map_err(refusal)?;
    let admission = admission::admit(site, &mut request, login.as_ref()).await?;
    if let Some(answer) = customers::open(site, &mut request).await? {
        return Ok(answer);
    }
    let is_status = request.uri().path() == "/v1/status";
    // Clients read the time of the site from this route.
    let is_probe = request.uri().path() == "/healthz";
    let acting = login.as_ref().filter(|_| admission == Admission::Login);
    let response = dispatch(&front, request, acting).await;
    // The first use of a reader token is on disk before its holder has an answer.
    credentials::note_reader_uses(site);
    let mut response = response.map_err(refusal)?;
    if is_status {
        response.headers_mut().insert(SITE_HEADER, HeaderValue::from_static("1"));
    }
    if is_probe && let Some(date) = site.node.date_header() {
        response.headers_mut().insert(axum::http::header::DATE, date);
    }
    Ok(match login.filter(|login| login.name.is_some()) {
        Some(LoggedIn { token, .. }) if response.body().size_hint().exact().is_none() => {
            let mut changes = site.access.changes();
            let ended = async move { changes.wait_for(|it| !it.has_login(&token)).await.is_ok() };
            response.map(|body| abort_at(body, ended))
        }
        _ => response,
    })
}

/// Fails `body` once `ended` is ready. A clean end would make a cut download look complete.
fn abort_at(body: Body, ended: impl Future + Send + 'static) -> Body {
    let mut pieces = body.into_data_stream();
    let mut ended = Box::pin(ended);
    Body::from_stream(stream::poll_fn(move |context| match ended.as_mut().poll(context) {
        Poll::Ready(_) => Poll::Ready(Some(Err(axum::Error::new("the login has ended")))),
        Poll::Pending => pieces.poll_next_unpin(context),
    }))
}

/// On this port, each caller is a buyer and nothing else. Only an account token counts.
async fn handle_buyer(
    State(site): State<Weak<Site>>,
    mut request: Request,
) -> Result<Response, Response> {
    if request.uri().path() == "/" {
        return Ok(Redirect::temporary("market#/market").into_response());
    }
    if let Some(refused) = admission::refuse_buyer(&request) {
        return Err(refused);
    }
    if customers::account_token(&request).is_none() {
        request.headers_mut().remove(AUTHORIZATION);
    }
    admission::mark_visitor(&mut request, Visitor { is_buyer: true, ..Visitor::default() });
    let site = site.upgrade().ok_or_else(node_stopped).map_err(refusal)?;
    if let Some(answer) = customers::open(&site, &mut request).await? {
        return Ok(answer);
    }
    let mut response = call_node(&site, request).await.map_err(refusal)?;
    response.headers_mut().insert(SITE_HEADER, HeaderValue::from_static("shop"));
    Ok(response)
}

/// Passes an admitted request to its part. `login` is set if the request has its rights.
async fn dispatch(
    front: &Front,
    mut request: Request,
    login: Option<&LoggedIn>,
) -> Result<Response, Error> {
    let site = &front.site;
    let is_lasting = matches!(site.plan.role, Role::Lasting(_));
    let is_get = request.method() == Method::GET;
    let uri = request.uri().clone();
    if let Some(file) = pages::file_of(uri.path()) {
        if require_confidential(&request).is_err() {
            return Ok(pages::redirect_to_https(site, &request)?.into_response());
        }
        *request.uri_mut() = file;
    }
    if request.uri().path().starts_with(console::PREFIX) {
        return Ok(call(front.console.clone(), request).await);
    }
    match uri.path() {
        // Relative, because a proxy can put the site below a path.
        "/" if is_lasting => return Ok(Redirect::temporary("console").into_response()),
        "/explorer" => *request.uri_mut() = Uri::from_static("/"),
        "/metrics" if is_lasting && is_get => return Ok(metrics(front, request).await),
        "/v1/readings.csv" if is_lasting && is_get => {
            let of_token = site.node.token_rights(&request);
            let rights = match (login, of_token) {
                (Some(_), _) => ReadRights::LOGIN,
                (None, Some(rights)) => rights.await,
                (None, None) => ReadRights::default(),
            };
            let table = api::export::private_table(site, uri.clone(), rights);
            if let Some(table) = Box::pin(table).await? {
                return Ok(table);
            }
        }
        _ => {}
    }
    // The gateway of `weft dev` keeps its port for everybody without a login.
    let serves_node =
        is_lasting || login.is_some() || request.uri().path().starts_with("/explorer/");
    match part_of(request.uri().path()) {
        Part::Api => {
            if let Some(login) = login {
                // A change can wait for later commits, and the site's tasks follow it sooner.
                if !is_get {
                    site.node.wake();
                }
                let body = std::mem::take(request.body_mut());
                *request.body_mut() = read_while_logged_in(site, login, body).await?.into();
                request.extensions_mut().insert(login.clone());
            }
            request.extensions_mut().insert(GatewayRoutes(front.gateway.clone()));
            Ok(call(front.api.clone(), request).await)
        }
        Part::Node if serves_node && !is_gateway_query(&request) => {
            if login.is_some() {
                replace_token(&mut request, &site.node_token)?;
            }
            call_node(site, request).await
        }
        Part::Node | Part::Gateway => {
            let gateway = GatewayRoutes(front.gateway.clone());
            let Some(login) = login else {
                return Ok(devices::call(site, gateway, request).await);
            };
            let operator = OperatorToken::beside(&site.plan.registry).load_or_create()?;
            replace_token(&mut request, &operator)?;
            let site = site.clone();
            let login = login.clone();
            // A new token must get its origin also if the caller leaves.
            let passed = async move { devices::pass_on(&site, &login, gateway, request).await };
            let passed = tokio::spawn(passed).await.map_err(Error::failed)?;
            Ok(passed.unwrap_or_else(|error| admission::for_part(Part::Gateway, error)))
        }
    }
}

/// A slow body must not carry a request past the end of its login.
async fn read_while_logged_in(site: &Site, login: &LoggedIn, body: Body) -> Result<Bytes, Error> {
    let bytes = api::read_body(body).await?;
    site.access.get().require_login(login).map(|()| bytes)
}

async fn call(router: Router, request: Request) -> Response {
    TowerToHyperService::new(router).call(request).await.into_response()
}

async fn call_node(site: &Site, mut request: Request) -> Result<Response, Error> {
    if let Some(client) = request.extensions().get::<Accepted>().map(|it| it.client) {
        request.extensions_mut().insert(client);
    }
    request.extensions_mut().insert(ForeignRequest);
    if matches!(site.plan.role, Role::Lasting(_)) {
        request.extensions_mut().insert(AtSite);
    }
    Ok(call(site.node.router().ok_or_else(node_stopped)?, request).await)
}

fn node_stopped() -> Error {
    Error::new(ErrorKind::Unreachable, "the node of the site has stopped")
}

fn refusal(error: Error) -> Response {
    Refusal::from(error).into_response()
}

/// The metrics of the node, and then those of the gateway, which remain if the node fails.
async fn metrics(front: &Front, request: Request) -> Response {
    let mut for_node = Request::new(Body::empty());
    for_node.uri_mut().clone_from(request.uri());
    if let Some(accepted) = request.extensions().get::<Accepted>() {
        for_node.extensions_mut().insert(accepted.client);
    }
    if let Some(visitor) = request.extensions().get::<Visitor>() {
        for_node.extensions_mut().insert(visitor.clone());
    }
    let of_gateway = call(front.gateway.clone(), request).await;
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
    let response = call_node(site, request).await.ok()?;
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

/// The gateway has only these two routes of the node. On the others, the node refuses its tokens.
fn is_gateway_query(request: &Request) -> bool {
    matches!(request.uri().path(), "/query" | "/v1/series") && has_gateway_token(request)
}

pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Refuses a request whose secret others could read on the way.
fn require_confidential(request: &Request) -> Result<(), Error> {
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
