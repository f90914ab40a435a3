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

use axum::{
    Router,
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use weft_core::digest::{Domain, digest};

/// Content security policy. `wasm-unsafe-eval` allows WebAssembly but not `eval`.
const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// Policy of the market page, whose visitor buys from sellers at any origin.
const MARKET_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    style-src 'self'; img-src 'self'; connect-src *; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// One file of a page.
pub struct Asset {
    /// Path of its route.
    pub path: &'static str,
    /// Media type.
    pub kind: &'static str,
    /// Content.
    pub bytes: &'static [u8],
}

/// Media type of a page.
pub const HTML: &str = "text/html; charset=utf-8";
/// Media type of a style sheet.
pub const STYLES: &str = "text/css; charset=utf-8";
/// Media type of a JavaScript module.
pub const SCRIPT: &str = "text/javascript; charset=utf-8";
const SVG: &str = "image/svg+xml";
const WASM: &str = "application/wasm";

/// Lists files of `node/explorer` with their path `/explorer/NAME`.
macro_rules! assets {
    ($($name:literal $kind:ident,)*) => {
        [$(Asset {
            path: concat!("/explorer/", $name),
            kind: $kind,
            bytes: include_bytes!(concat!("../../../explorer/", $name)),
        }),*]
    };
}

const PAGE: Asset =
    Asset { path: "/", kind: HTML, bytes: include_bytes!("../../../explorer/index.html") };

const MARKET_PAGE: Asset = Asset { path: "/market", ..PAGE };

static ASSETS: &[Asset] = &assets![
    "account/account.js" SCRIPT,
    "account/owned.js" SCRIPT,
    "account/statement.js" SCRIPT,
    "agreements/agreement.js" SCRIPT,
    "agreements/agreements.js" SCRIPT,
    "agreements/alerts.js" SCRIPT,
    "agreements/course.js" SCRIPT,
    "agreements/follower.js" SCRIPT,
    "agreements/members.js" SCRIPT,
    "agreements/module.js" SCRIPT,
    "agreements/outcome.js" SCRIPT,
    "agreements/replay.js" SCRIPT,
    "agreements/template.js" SCRIPT,
    "agreements/timeline.js" SCRIPT,
    "app.js" SCRIPT,
    "charts/axes.js" SCRIPT,
    "charts/chart.js" SCRIPT,
    "charts/sparkline.js" SCRIPT,
    "client.js" SCRIPT,
    "client.wasm" WASM,
    "devices/activity.js" SCRIPT,
    "devices/device.js" SCRIPT,
    "devices/devices.js" SCRIPT,
    "devices/grants.js" SCRIPT,
    "devices/label.js" SCRIPT,
    "devices/receipts.js" SCRIPT,
    "explorer.css" STYLES,
    "favicon.svg" SVG,
    "ledger/commit.js" SCRIPT,
    "ledger/proof.js" SCRIPT,
    "ledger/transaction.js" SCRIPT,
    "live/canvas.js" SCRIPT,
    "live/dag.js" SCRIPT,
    "live/lanes.js" SCRIPT,
    "live/overview.js" SCRIPT,
    "live/picture.js" SCRIPT,
    "live/preview.js" SCRIPT,
    "live/viewport.js" SCRIPT,
    "market/backup.js" SCRIPT,
    "market/bill.js" SCRIPT,
    "market/buyer.js" SCRIPT,
    "market/currency.js" SCRIPT,
    "market/links.js" SCRIPT,
    "market/market.css" STYLES,
    "market/market.js" SCRIPT,
    "market/offer.js" SCRIPT,
    "market/offers.js" SCRIPT,
    "market/period.js" SCRIPT,
    "market/proofs.js" SCRIPT,
    "market/purchase.js" SCRIPT,
    "market/shop.js" SCRIPT,
    "market/successor.js" SCRIPT,
    "market/wallet.js" SCRIPT,
    "network/committee.js" SCRIPT,
    "network/epoch.js" SCRIPT,
    "network/network.js" SCRIPT,
    "network/retention.js" SCRIPT,
    "range/completeness.js" SCRIPT,
    "search/matches.js" SCRIPT,
    "search/search.js" SCRIPT,
    "shared/access.js" SCRIPT,
    "shared/bytes.js" SCRIPT,
    "shared/dom.js" SCRIPT,
    "shared/download.js" SCRIPT,
    "shared/host.js" SCRIPT,
    "shared/lists.js" SCRIPT,
    "shared/names.js" SCRIPT,
    "shared/node.js" SCRIPT,
    "shared/said.js" SCRIPT,
    "shared/section.js" SCRIPT,
    "shared/theme.js" SCRIPT,
    "shared/token.js" SCRIPT,
    "shared/values.js" SCRIPT,
    "shared/words.js" SCRIPT,
    "streams/count.js" SCRIPT,
    "streams/csv.js" SCRIPT,
    "streams/issuers.js" SCRIPT,
    "streams/plot.js" SCRIPT,
    "streams/range.js" SCRIPT,
    "streams/readings.js" SCRIPT,
    "streams/sealed.js" SCRIPT,
    "streams/sensors.js" SCRIPT,
    "streams/series.js" SCRIPT,
    "streams/stream.js" SCRIPT,
    "streams/streams.js" SCRIPT,
    "streams/summaries.css" STYLES,
    "streams/tiles.js" SCRIPT,
    "report.wasm" WASM,
    "trace.wasm" WASM,
    "trace/journey.js" SCRIPT,
    "trace/trace.css" STYLES,
    "trace/trace.js" SCRIPT,
    "verifier.wasm" WASM,
    "verify/content.js" SCRIPT,
    "verify/trust.js" SCRIPT,
    "verify/verifier.js" SCRIPT,
    "verify/wasm.js" SCRIPT,
    "views.js" SCRIPT,
];

/// Routes of the page at `/` and its files.
pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    routes_of([&PAGE, &MARKET_PAGE].into_iter().chain(ASSETS))
}

/// Routes that serve `assets` under the content security policy of the explorer.
pub fn routes_of<S: Clone + Send + Sync + 'static>(
    assets: impl IntoIterator<Item = &'static Asset>,
) -> Router<S> {
    assets.into_iter().fold(Router::new(), |router, asset| {
        let tag = tag(asset.bytes);
        router.route(asset.path, get(async move |request: Request| serve(asset, tag, &request)))
    })
}

/// The WebAssembly module that verifies range proofs and reports. Each report has a copy.
pub fn report_verifier() -> &'static [u8] {
    let asset = ASSETS.iter().find(|asset| asset.path == "/explorer/report.wasm");
    asset.expect("the list has the module").bytes
}

/// An `ETag`: digest of the file.
fn tag(bytes: &[u8]) -> HeaderValue {
    let [a, b, c, d, e, f, g, h, ..] = digest(Domain::Content, bytes);
    let number = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
    HeaderValue::from_str(&format!("\"{number:016x}\"")).expect("digits and letters")
}

/// Returns the file, or 304 if the browser has this version. The browser asks every time, so that
/// an update never mixes two versions.
fn serve(asset: &'static Asset, tag: HeaderValue, request: &Request) -> Response {
    let is_known = has(request.headers(), &tag);
    let fixed = |name: HeaderName, text| (name, HeaderValue::from_static(text));
    let policy = if asset.path == MARKET_PAGE.path { MARKET_POLICY } else { POLICY };
    let headers = [
        (header::ETAG, tag),
        fixed(header::CACHE_CONTROL, "no-cache"),
        fixed(header::CONTENT_TYPE, asset.kind),
        fixed(header::CONTENT_SECURITY_POLICY, policy),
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
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    fn folder() -> std::path::PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("explorer")
    }

    /// The files below `prefix`, which is empty or ends with a slash.
    fn files_below(prefix: &str) -> BTreeSet<String> {
        let mut files = BTreeSet::new();
        for entry in fs::read_dir(folder().join(prefix)).unwrap().map(Result::unwrap) {
            let name = format!("{prefix}{}", entry.file_name().display());
            if entry.path().is_dir() {
                files.extend(files_below(&format!("{name}/")));
            } else {
                files.insert(name);
            }
        }
        files
    }

    #[test]
    fn every_file_of_the_folder_is_served() {
        let there = files_below("");
        let served = ASSETS.iter().map(|asset| asset.path.trim_start_matches("/explorer/"));
        let served: BTreeSet<String> =
            served.chain(["index.html"]).map(ToOwned::to_owned).collect();
        assert_eq!(there, served);
    }

    #[test]
    fn each_module_is_webassembly() {
        for Asset { path, bytes, .. } in ASSETS.iter().filter(|asset| asset.kind == WASM) {
            assert!(bytes.starts_with(b"\0asm"), "{path}");
        }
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
