//! Connections to stores and targets: credentials, the rule for TLS, and trusted certificates.

use std::{env, error::Error, net::IpAddr, path::Path, sync::Arc};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use url::Url;
use weft_client::host::Authorities;
use weft_job::Remote;

use crate::failure::Failure;

/// Returns a variable of the credentials file, or else of the environment.
pub(crate) fn variable(remote: &Remote, name: &str) -> Option<String> {
    let in_file = remote.credentials.iter().rfind(|(known, _)| known == name);
    let value = in_file.map(|(_, value)| value.clone()).or_else(|| env::var(name).ok());
    value.filter(|value| !value.is_empty())
}

/// Whether `url` is an address of this machine.
pub(crate) fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    address.map_or(host == "localhost", |address| address.is_loopback())
}

/// Refuses a connection without TLS to another machine, unless the user allows it.
pub(crate) fn check_plain(remote: &Remote, url: &Url) -> Result<(), Failure> {
    if remote.allow_http || is_local(url) {
        return Ok(());
    }
    let host = url.host_str().unwrap_or_default();
    Err(Failure::usage(format!("the connection to {host} would have no TLS"))
        .next("use a URL with TLS, or pass --allow-http on a trusted network"))
}

/// The certificate authorities of `--ca`.
pub(crate) fn authorities(remote: &Remote) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let Some(file) = &remote.ca else { return Ok(Vec::new()) };
    let found = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    found.map_err(|error| Failure::usage(format!("cannot read {}: {error}", file.display())))
}

/// The certificate authorities in `file`, for nodes and webhooks.
pub(crate) fn http_authorities(file: Option<&Path>) -> Result<Authorities, Failure> {
    Ok(file.map(Authorities::load).transpose().map_err(Failure::usage)?.unwrap_or_default())
}

/// TLS settings with the authorities of the system and of `--ca`.
pub(crate) fn tls_config(remote: &Remote) -> Result<ClientConfig, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots.add_parsable_certificates(authorities(remote)?);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(builder.map_err(Failure::failed)?.with_root_certificates(roots).with_no_client_auth())
}

/// The innermost cause of an error, which is the message of the system or the server.
pub(crate) fn root_cause(mut error: &dyn Error) -> String {
    while let Some(inner) = error.source() {
        error = inner;
    }
    error.to_string()
}
