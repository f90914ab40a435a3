//! HTTP client for servers that a test has started.

use reqwest::Client;

/// Returns a client without proxies and certificate authorities. Reading the authorities of the
/// system would take much longer than a request.
///
/// # Panics
/// The TLS library cannot start.
pub fn http_client() -> Client {
    Client::builder().no_proxy().tls_certs_only([]).build().expect("the settings are valid")
}
