//! Explorer: the web page of a node.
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

/// One file of the explorer.
struct Asset {
    /// Path at the node.
    path: &'static str,
    kind: &'static str,
    bytes: &'static [u8],
}

const HTML: &str = "text/html; charset=utf-8";
const STYLES: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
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

const ASSETS: &[Asset] = &assets![
    "access.js" SCRIPT,
    "account.js" SCRIPT,
    "activity.js" SCRIPT,
    "agreement.js" SCRIPT,
    "agreements.js" SCRIPT,
    "alerts.js" SCRIPT,
    "app.js" SCRIPT,
    "axes.js" SCRIPT,
    "backup.js" SCRIPT,
    "bill.js" SCRIPT,
    "bytes.js" SCRIPT,
    "buyer.js" SCRIPT,
    "canvas.js" SCRIPT,
    "chart.js" SCRIPT,
    "client.js" SCRIPT,
    "client.wasm" WASM,
    "commit.js" SCRIPT,
    "committee.js" SCRIPT,
    "completeness.js" SCRIPT,
    "content.js" SCRIPT,
    "count.js" SCRIPT,
    "course.js" SCRIPT,
    "csv.js" SCRIPT,
    "currency.js" SCRIPT,
    "dag.js" SCRIPT,
    "device.js" SCRIPT,
    "devices.js" SCRIPT,
    "dom.js" SCRIPT,
    "download.js" SCRIPT,
    "epoch.js" SCRIPT,
    "explorer.css" STYLES,
    "favicon.svg" SVG,
    "follower.js" SCRIPT,
    "grants.js" SCRIPT,
    "issuers.js" SCRIPT,
    "journey.js" SCRIPT,
    "label.js" SCRIPT,
    "lanes.js" SCRIPT,
    "lists.js" SCRIPT,
    "market.css" STYLES,
    "market.js" SCRIPT,
    "matches.js" SCRIPT,
    "members.js" SCRIPT,
    "module.js" SCRIPT,
    "names.js" SCRIPT,
    "network.js" SCRIPT,
    "node.js" SCRIPT,
    "offer.js" SCRIPT,
    "offers.js" SCRIPT,
    "outcome.js" SCRIPT,
    "overview.js" SCRIPT,
    "owned.js" SCRIPT,
    "period.js" SCRIPT,
    "picture.js" SCRIPT,
    "preview.js" SCRIPT,
    "proof.js" SCRIPT,
    "purchase.js" SCRIPT,
    "range.js" SCRIPT,
    "readings.js" SCRIPT,
    "receipts.js" SCRIPT,
    "replay.js" SCRIPT,
    "retention.js" SCRIPT,
    "said.js" SCRIPT,
    "sealed.js" SCRIPT,
    "search.js" SCRIPT,
    "section.js" SCRIPT,
    "sensors.js" SCRIPT,
    "series.js" SCRIPT,
    "sparkline.js" SCRIPT,
    "statement.js" SCRIPT,
    "stream.js" SCRIPT,
    "streams.js" SCRIPT,
    "summaries.css" STYLES,
    "template.js" SCRIPT,
    "tiles.js" SCRIPT,
    "timeline.js" SCRIPT,
    "token.js" SCRIPT,
    "trace.css" STYLES,
    "trace.js" SCRIPT,
    "trace.wasm" WASM,
    "transaction.js" SCRIPT,
    "trust.js" SCRIPT,
    "values.js" SCRIPT,
    "verifier.js" SCRIPT,
    "verifier.wasm" WASM,
    "viewport.js" SCRIPT,
    "wallet.js" SCRIPT,
    "wasm.js" SCRIPT,
    "words.js" SCRIPT,
];

/// Routes of the page at `/` and its files.
pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let all = [&PAGE, &MARKET_PAGE].into_iter().chain(ASSETS);
    all.fold(Router::new(), |router, asset| {
        let tag = tag(asset.bytes);
        router.route(asset.path, get(async move |request: Request| serve(asset, tag, &request)))
    })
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

    /// Made by a tool from sources that have their own checks.
    const BUNDLE: &str = "/explorer/client.js";

    fn folder() -> std::path::PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("explorer")
    }

    #[test]
    fn every_file_of_the_folder_is_served() {
        let names = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().file_name());
        let there: BTreeSet<String> = names.map(|name| name.into_string().unwrap()).collect();
        let served = ASSETS.iter().map(|asset| asset.path.trim_start_matches("/explorer/"));
        let served: BTreeSet<String> =
            served.chain(["index.html"]).map(ToOwned::to_owned).collect();
        assert_eq!(there, served);
    }

    #[test]
    fn what_a_file_loads_is_served_and_nothing_comes_from_elsewhere() {
        for Asset { path, kind, bytes } in ASSETS.iter().chain([&PAGE]) {
            if *kind == WASM || *path == BUNDLE {
                continue;
            }
            let text = std::str::from_utf8(bytes).unwrap();
            for foreign in ["http://", "https://", "style=", "onclick=", "<script>", "innerHTML"] {
                let text = text.replace("http://www.w3.org/2000/svg", "");
                assert!(!text.contains(foreign), "{path} holds {foreign}");
            }
            for name in text.split("from \"./").skip(1).filter_map(|rest| rest.split('"').next()) {
                let wanted = format!("/explorer/{name}");
                assert!(ASSETS.iter().any(|asset| asset.path == wanted), "{path} loads {name}");
            }
            for name in
                text.split("=\"/explorer/").skip(1).filter_map(|rest| rest.split('"').next())
            {
                let wanted = format!("/explorer/{name}");
                assert!(ASSETS.iter().any(|asset| asset.path == wanted), "{path} loads {name}");
            }
        }
    }

    #[test]
    fn files_keep_to_the_house_sizes() {
        for Asset { path, kind, bytes } in ASSETS.iter().chain([&PAGE]) {
            if *kind == WASM {
                assert!(bytes.starts_with(b"\0asm"), "{path} is WebAssembly");
                continue;
            }
            if *path == BUNDLE {
                continue;
            }
            let text = std::str::from_utf8(bytes).unwrap();
            assert!(text.lines().count() <= 400, "{path} is too long");
            assert!(text.lines().all(|line| line.chars().count() <= 100), "{path} has long lines");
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
