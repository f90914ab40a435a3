//! Explorer: the web page of a node. A site serves its console in the same way.
//!
//! JavaScript modules, style sheets and a WebAssembly verifier are part of the program. They need
//! no build step, load nothing from other hosts, and use the public API.
//!
//! Invariant: the content security policy allows the page's own scripts and requests to its own
//! node only. Text in transactions therefore cannot run as a script, even if the page had a bug.
//! Only the page at `/market` may also send requests to sellers.
//!
//! Left out on purpose: a framework and compression. Only `client.js`, which `cargo xtask wasm`
//! bundles from the TypeScript client, is minified.

use std::{
    borrow::Cow,
    future::{Ready, ready},
};

use axum::{
    Router,
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use rust_embed::Embed;
use weft_core::digest::{Domain, digest};
use weft_routes::{
    Route,
    audiences::{PAGE_FILES, PAGES},
};

use super::Routes;
use crate::api::middleware::classes::Rule;

/// Content security policy. `wasm-unsafe-eval` allows WebAssembly but not `eval`.
const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// Policy of the market page, whose visitor buys from sellers at any origin.
const MARKET_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    style-src 'self'; img-src 'self'; connect-src *; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const WASM: &str = "application/wasm";

/// The page, which is served at `/` and `/market` instead of this path.
const PAGE: &str = "/explorer/index.html";

#[derive(Embed)]
#[folder = "../web/explorer"]
#[prefix = "/explorer/"]
struct Explorer;

/// One file of a page.
#[derive(Clone, Copy)]
struct Asset {
    /// Media type.
    kind: &'static str,
    policy: &'static str,
    bytes: &'static [u8],
}

/// Routes of the page at `/` and its files.
pub(super) fn routes() -> Routes {
    let page = Asset { kind: HTML, policy: POLICY, bytes: content::<Explorer>(PAGE) };
    let market = Asset { policy: MARKET_POLICY, ..page };
    let mut routes = vec![
        Route::new("get", "/", handler(page), Rule::public(&PAGES)),
        Route::new("get", "/market", handler(market), Rule::public(&PAGE_FILES)),
    ];
    for path in Explorer::iter().filter(|path| path != PAGE) {
        let Cow::Borrowed(path) = path else { panic!("the explorer is not part of the program") };
        if let Some(file) = asset::<Explorer>(path) {
            routes.push(Route::new("get", path, handler(file), Rule::public(&PAGE_FILES)));
        }
    }
    routes
}

/// Routes that serve the files of `Folder` at `paths`, under the content security policy of the
/// explorer. A file of an unknown type, such as the backup of an editor, gets no route.
pub fn asset_routes<Folder: Embed, S: Clone + Send + Sync + 'static>(
    paths: impl Iterator<Item = Cow<'static, str>>,
) -> Router<S> {
    let mut router = Router::new();
    for path in paths {
        if let Some(file) = asset::<Folder>(&path) {
            router = router.route(&path, get(handler(file)));
        }
    }
    router
}

/// The WebAssembly module that verifies range proofs and reports. Each report has a copy.
pub fn report_verifier() -> &'static [u8] {
    content::<Explorer>("/explorer/report.wasm")
}

fn asset<Folder: Embed>(path: &str) -> Option<Asset> {
    Some(Asset { kind: media_type(path)?, policy: POLICY, bytes: content::<Folder>(path) })
}

fn content<Folder: Embed>(path: &str) -> &'static [u8] {
    match Folder::get(path).map(|file| file.data) {
        Some(Cow::Borrowed(bytes)) => bytes,
        _ => panic!("{path} is not part of the program"),
    }
}

fn media_type(path: &str) -> Option<&'static str> {
    match path.rsplit_once('.')?.1 {
        "css" => Some("text/css; charset=utf-8"),
        "html" => Some(HTML),
        "js" => Some("text/javascript; charset=utf-8"),
        "svg" => Some("image/svg+xml"),
        "wasm" => Some(WASM),
        _ => None,
    }
}

fn handler(asset: Asset) -> impl Fn(Request) -> Ready<Response> + Clone + Send + Sync {
    let tag = tag(asset.bytes);
    move |request: Request| ready(serve(asset, tag.clone(), &request))
}

/// An `ETag`: digest of the file.
fn tag(bytes: &[u8]) -> HeaderValue {
    let [a, b, c, d, e, f, g, h, ..] = digest(Domain::Content, bytes);
    let number = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
    HeaderValue::from_str(&format!("\"{number:016x}\"")).expect("digits and letters")
}

/// Returns the file, or 304 if the browser has this version. The browser asks every time, so that
/// an update never mixes two versions.
fn serve(asset: Asset, tag: HeaderValue, request: &Request) -> Response {
    let is_known = has(request.headers(), &tag);
    let fixed = |name: HeaderName, text| (name, HeaderValue::from_static(text));
    let headers = [
        (header::ETAG, tag),
        fixed(header::CACHE_CONTROL, "no-cache"),
        fixed(header::CONTENT_TYPE, asset.kind),
        fixed(header::CONTENT_SECURITY_POLICY, asset.policy),
        fixed(header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        fixed(header::REFERRER_POLICY, "no-referrer"),
    ];
    if is_known {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    (headers, asset.bytes).into_response()
}

/// Whether the browser has the file with this tag.
fn has(headers: &HeaderMap, tag: &HeaderValue) -> bool {
    let known = headers.get_all(header::IF_NONE_MATCH).iter();
    let mut known = known.filter_map(|value| value.to_str().ok()).flat_map(|all| all.split(','));
    known.any(|known| known.trim().trim_start_matches("W/") == tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_has_a_media_type_and_each_module_is_webassembly() {
        for path in Explorer::iter() {
            let kind = media_type(&path).unwrap_or_else(|| panic!("{path} is not served"));
            assert_eq!(kind == WASM, content::<Explorer>(&path).starts_with(b"\0asm"), "{path}");
        }
        assert!(!report_verifier().is_empty());
        assert_eq!(media_type("/explorer/app.js~"), None);
    }

    #[test]
    fn a_browser_that_has_the_file_is_told_so() {
        let (tag, mut headers) = (tag(b"x"), HeaderMap::new());
        assert!(!has(&headers, &tag));
        for known in ["\"0\", W/%", "%", "\"0\",%"] {
            let known = known.replace('%', tag.to_str().unwrap());
            headers.insert(header::IF_NONE_MATCH, HeaderValue::from_str(&known).unwrap());
            assert!(has(&headers, &tag), "{known}");
        }
        headers.insert(header::IF_NONE_MATCH, HeaderValue::from_static("\"0\""));
        assert!(!has(&headers, &tag));
    }
}
