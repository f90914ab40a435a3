//! HTTP transport of one node client: connections, proxies, TLS and redirects.
//!
//! Invariant: a redirected request keeps its method and body, and is never sent without TLS after
//! it was sent with TLS.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use reqwest::{
    Certificate, Client, ClientBuilder, Identity, Method, Request, RequestBuilder, Response,
    StatusCode, Url,
    header::{AUTHORIZATION, LOCATION},
    redirect::Policy,
};
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs::default_provider,
    pki_types::{
        CertificateDer,
        pem::{self, PemObject as _},
    },
};
use weft_core::epoch::PROTOCOL_NEWEST;

use super::{ClientError, codes::PROTOCOL_HEADER};

/// Timeout for opening a connection, TLS handshake included.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Time after which idle connections are closed. Shorter than the node's timeout of one minute,
/// because a request on a connection that the node just closed would fail.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of redirects per request.
const REDIRECTS_MAX: usize = 5;

/// The start of a PEM text whose authorities are the only ones for the URL in the rest of the line.
/// Other programs ignore that line.
const PIN_PREFIX: &str = "Only authority of ";

/// A local address that only gets requests while its server holds the port.
struct UrlGuard {
    url: String,
    is_held: Box<dyn Fn() -> bool + Send + Sync>,
}

static GUARD: OnceLock<UrlGuard> = OnceLock::new();

/// For `weft-sdk`: sends requests of this process to `url` only while `is_held` is true, because
/// they carry a login without TLS. Only the first call has an effect.
#[doc(hidden)]
pub fn guard_url(url: String, is_held: impl Fn() -> bool + Send + Sync + 'static) {
    GUARD.get_or_init(|| UrlGuard { url, is_held: Box::new(is_held) });
}

/// Certificate authorities that are trusted in addition to those of the system.
#[derive(Clone, Debug, Default)]
pub struct Authorities {
    certificates: Vec<Certificate>,
    pin: Option<Arc<Pin>>,
}

/// The only authorities that count for one server.
#[derive(Debug)]
struct Pin {
    server: Url,
    roots: RootCertStore,
}

/// Error of a file without usable certificates of authorities.
#[derive(Debug, thiserror::Error)]
#[error("cannot read certificates from {path}: {cause}; pass a PEM file with the certificate")]
pub struct AuthoritiesError {
    /// Path of the file.
    pub path: PathBuf,
    /// Cause.
    pub cause: String,
}

impl Authorities {
    /// For a site: the protocol (ALPN) by which a client asks for the site's own certificate.
    #[doc(hidden)]
    pub const PINNED_ALPN: &[u8] = b"weft-pinned";

    /// Reads the certificates in a PEM file.
    pub fn load(path: &Path) -> Result<Self, AuthoritiesError> {
        let wrong = |cause: String| AuthoritiesError { path: path.to_owned(), cause };
        let pem = std::fs::read(path).map_err(|error| wrong(pem::Error::Io(error).to_string()))?;
        Self::from_pem(&pem).map_err(wrong)
    }

    /// For `weft-sdk`: reads the certificates in a PEM text.
    #[doc(hidden)]
    pub fn from_pem(pem: &[u8]) -> Result<Self, String> {
        let mut certificates = Vec::new();
        let mut roots = RootCertStore::empty();
        for der in CertificateDer::pem_slice_iter(pem) {
            let der = der.map_err(|error| error.to_string())?;
            certificates.push(Certificate::from_der(&der).map_err(|error| error.to_string())?);
            roots.add(der).map_err(|error| error.to_string())?;
        }
        if certificates.is_empty() {
            return Err("the file contains no certificate".to_owned());
        }
        let text = String::from_utf8_lossy(pem);
        let server = text.lines().next().and_then(|line| line.strip_prefix(PIN_PREFIX));
        let server = server.map(Url::parse).transpose().map_err(|error| error.to_string())?;
        Ok(Self { certificates, pin: server.map(|server| Arc::new(Pin { server, roots })) })
    }

    /// For `weft-sdk`: no authority at all for `url`, on a machine that can lack those of a system.
    #[doc(hidden)]
    pub fn none_for(url: &str) -> Self {
        let pin = Url::parse(url).map(|server| Pin { server, roots: RootCertStore::empty() });
        Self { certificates: Vec::new(), pin: pin.ok().map(Arc::new) }
    }

    /// For `weft-sdk`: a PEM text after which the authorities of the system do not count for `url`.
    #[doc(hidden)]
    pub fn pinned_pem(pem: &str, url: &str) -> String {
        format!("{PIN_PREFIX}{url}\n{pem}")
    }
}

impl Pin {
    fn config(&self) -> ClientConfig {
        let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .expect("the provider has suites of the default versions");
        let mut config = config.with_root_certificates(self.roots.clone()).with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec(), Authorities::PINNED_ALPN.to_vec()];
        config
    }
}

/// Connections to one node.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    plain: Client,
    /// Created by the first https request, because it reads the certificates of the system.
    secure: Arc<OnceLock<Client>>,
    authorities: Authorities,
    is_local: bool,
    connect_timeout: Duration,
}

impl Transport {
    /// Creates a transport to the node at `base`.
    pub(crate) fn new(base: &Url, authorities: Authorities) -> Result<Self, reqwest::Error> {
        Self::with_connect_timeout(base, authorities, CONNECT_TIMEOUT)
    }

    /// For a server that no other one can replace, and that is worth a longer wait.
    pub(crate) fn with_connect_timeout(
        base: &Url,
        mut authorities: Authorities,
        connect_timeout: Duration,
    ) -> Result<Self, reqwest::Error> {
        if authorities.pin.as_ref().is_some_and(|pin| pin.server.origin() != base.origin()) {
            authorities.pin = None;
        }
        let is_local = is_local(base);
        let plain =
            builder(is_local).connect_timeout(connect_timeout).tls_certs_only([]).build()?;
        let transport =
            Self { plain, secure: Arc::default(), authorities, is_local, connect_timeout };
        // Reports unusable certificates now and not with the first request.
        transport.client(base)?;
        Ok(transport)
    }

    /// Adds a client certificate with its key.
    pub(crate) fn with_identity(self, pem: &[u8]) -> Result<Self, reqwest::Error> {
        let client = self.secure_builder().identity(Identity::from_pem(pem)?).build()?;
        Ok(Self { secure: Arc::new(client.into()), ..self })
    }

    /// Starts building a request.
    pub(crate) fn request(&self, method: Method, url: Url) -> RequestBuilder {
        self.plain.request(method, url).header(PROTOCOL_HEADER, PROTOCOL_NEWEST)
    }

    /// Sends a request and follows redirects. Errors contain `base` as the URL of the node.
    pub(crate) async fn send(
        &self,
        request: RequestBuilder,
        base: &str,
    ) -> Result<Response, ClientError> {
        if GUARD.get().is_some_and(|guard| guard.url == base && !(guard.is_held)()) {
            return Err(unreachable(base, "the site does not run".to_owned()));
        }
        let failed = |error| ClientError::transport(base, &error);
        let mut request = request.build().map_err(failed)?;
        for _ in 0..=REDIRECTS_MAX {
            let again = request.try_clone();
            let client = self.client(request.url()).map_err(failed)?;
            let response = client.execute(request).await.map_err(failed)?;
            let (Some(target), Some(again)) = (redirect(&response), again) else {
                return Ok(response);
            };
            request = redirected(again, target).map_err(|reason| unreachable(base, reason))?;
        }
        Err(unreachable(base, format!("more than {REDIRECTS_MAX} redirects")))
    }

    /// Returns the HTTP client for `url`.
    pub(crate) fn client(&self, url: &Url) -> Result<&Client, reqwest::Error> {
        if url.scheme() != "https" {
            return Ok(&self.plain);
        }
        if let Some(client) = self.secure.get() {
            return Ok(client);
        }
        let client = self.secure_builder().build()?;
        Ok(self.secure.get_or_init(|| client))
    }

    fn secure_builder(&self) -> ClientBuilder {
        let builder = builder(self.is_local).connect_timeout(self.connect_timeout);
        match &self.authorities.pin {
            Some(pin) => builder.tls_backend_preconfigured(pin.config()),
            None => builder.tls_certs_merge(self.authorities.certificates.clone()),
        }
    }
}

/// Creates a client that accepts each certificate. Only for an answer that its caller verifies.
pub(crate) fn unauthenticated(url: &Url) -> Result<Client, reqwest::Error> {
    builder(is_local(url)).tls_certs_only([]).tls_danger_accept_invalid_certs(true).build()
}

fn builder(is_local: bool) -> ClientBuilder {
    let builder = Client::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .tcp_nodelay(true)
        // The library would change a POST into a GET.
        .redirect(Policy::none());
    // Proxies are for other machines.
    if is_local { builder.no_proxy() } else { builder }
}

/// Whether `url` is an address of this machine.
pub(crate) fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_end_matches('.');
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>().map(|ip| ip.to_canonical());
    address.map_or_else(
        |_| host == "localhost" || host.ends_with(".localhost"),
        |ip| ip.is_loopback() || ip.is_unspecified(),
    )
}

/// Returns the target of a redirect.
fn redirect(response: &Response) -> Option<Url> {
    let is_redirect = matches!(
        response.status(),
        StatusCode::MOVED_PERMANENTLY
            | StatusCode::FOUND
            | StatusCode::TEMPORARY_REDIRECT
            | StatusCode::PERMANENT_REDIRECT
    );
    let target = response.headers().get(LOCATION).filter(|_| is_redirect)?;
    response.url().join(target.to_str().ok()?).ok()
}

/// Redirects a request to `target`. Credentials are removed if the target is another server.
fn redirected(mut request: Request, target: Url) -> Result<Request, String> {
    let from = request.url();
    if from.scheme() == "https" && target.scheme() != "https" {
        return Err(format!("refused a redirect from https to {target}"));
    }
    if from.origin() != target.origin() {
        // The body of such a request can contain the token of a device.
        if matches!(*request.method(), Method::PUT | Method::PATCH) {
            return Err(format!("refused a redirect of a change to {target}"));
        }
        request.headers_mut().remove(AUTHORIZATION);
    }
    *request.url_mut() = target;
    Ok(request)
}

fn unreachable(base: &str, reason: String) -> ClientError {
    ClientError::unreachable(base, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap()
    }

    #[test]
    fn proxies_are_not_used_for_this_machine() {
        for host in ["LocalHost", "localhost.", "a.localhost", "127.1.2.3", "0.0.0.0", "[::1]"] {
            assert!(is_local(&url(&format!("http://{host}:7/x"))), "{host}");
        }
        for host in ["localhost.example", "128.0.0.1", "10.0.0.1", "[::2]", "notlocalhost"] {
            assert!(!is_local(&url(&format!("http://{host}:7/x"))), "{host}");
        }
    }

    #[test]
    fn a_saved_pin_is_read() {
        let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
        let authorities = Authorities::load(&samples.join("pinned-authority.pem")).unwrap();
        assert_eq!(authorities.pin.unwrap().server, url("https://farm.example.org:4883"));
    }

    #[test]
    fn a_redirect_keeps_the_request_and_never_removes_tls() {
        let client = builder(true).tls_certs_only([]).build().unwrap();
        let request = |from: &str| {
            client.post(from).basic_auth("user", Some("x")).body("bytes").build().unwrap()
        };
        let sent = redirected(request("http://a/x"), url("https://a/x")).unwrap();
        assert_eq!((sent.method().as_str(), sent.url().as_str()), ("POST", "https://a/x"));
        assert_eq!(sent.body().and_then(|body| body.as_bytes()), Some(&b"bytes"[..]));
        assert!(!sent.headers().contains_key(AUTHORIZATION), "another server");
        let sent = redirected(request("http://a/x"), url("http://a/y")).unwrap();
        assert!(sent.headers().contains_key(AUTHORIZATION), "the same server");
        let error = redirected(request("https://a/x"), url("http://a/x")).unwrap_err();
        assert!(error.contains("http://a/x"), "{error}");
        let change = client.put("https://a/x").build().unwrap();
        assert!(redirected(change, url("https://b/x")).is_err());
    }
}
