//! Connections to stores and targets: credentials, the rule for TLS, and trusted certificates.

use std::{env, error::Error, fmt::Display, fs, net::IpAddr, path::Path, sync::Arc};

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use weft_api::Authorities;
use weft_job::{CREDENTIALS_FILE, Remote, parse_credentials};

use crate::failure::Failure;

/// Variables with the files of a client certificate and of its key.
pub(crate) const CERTIFICATE: &str = "WEFT_TARGET_CERT";
const KEY: &str = "WEFT_TARGET_KEY";

/// Variables of the credentials file, which override those of the environment.
pub(crate) struct Variables(Vec<(String, String)>);

impl Variables {
    /// The variables at the start of the job.
    pub(crate) fn of(remote: &Remote) -> Self {
        Self(remote.credentials.clone())
    }

    /// Reads the file again; `None` without a file, and while the file is invalid or empty.
    pub(crate) fn reload(&self) -> Option<Self> {
        let text = fs::read_to_string(self.find(CREDENTIALS_FILE)?).ok()?;
        parse_credentials(&text).ok().filter(|variables| !variables.is_empty()).map(Self)
    }

    pub(crate) fn find(&self, name: &str) -> Option<String> {
        let in_file = self.0.iter().rfind(|(known, _)| known == name);
        let value = in_file.map(|(_, value)| value.clone()).or_else(|| env::var(name).ok());
        value.filter(|value| !value.is_empty())
    }
}

/// Returns the current value of a variable.
pub(crate) fn variable(remote: &Remote, name: &str) -> Option<String> {
    let initial = Variables::of(remote);
    initial.reload().unwrap_or(initial).find(name)
}

/// Returns the text of the file that a variable names.
pub(crate) fn named_file(remote: &Remote, name: &str) -> Result<Option<String>, Failure> {
    let text = variable(remote, name).map(fs::read_to_string).transpose().map_err(|error| {
        // The value could be the secret itself.
        Failure::usage(format!("cannot read the file of {name}: {error}"))
            .next(format!("set {name} to the path of a text file"))
    })?;
    Ok(text.map(|text| text.trim_start_matches('\u{feff}').to_owned()))
}

/// Whether `host` is an address of this machine.
pub(crate) fn is_local(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    address.map_or(host == "localhost", |address| address.is_loopback())
}

/// Refuses a connection without TLS to another machine, unless the user allows it.
pub(crate) fn check_plain(remote: &Remote, host: &str) -> Result<(), Failure> {
    if remote.allow_http || is_local(host) {
        return Ok(());
    }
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

/// The client certificate with its chain and its key, as PEM.
pub(crate) fn identity(remote: &Remote) -> Result<Option<Vec<u8>>, Failure> {
    let parts = [named_file(remote, CERTIFICATE)?, named_file(remote, KEY)?];
    let mut parts = Vec::from_iter(parts.into_iter().flatten());
    parts.dedup();
    Ok((!parts.is_empty()).then(|| parts.join("\n").into_bytes()))
}

pub(crate) fn invalid_identity(cause: impl Display) -> Failure {
    Failure::usage(format!("cannot use the client certificate: {cause}"))
        .next(format!("set {CERTIFICATE} and {KEY} to PEM files; the key must have no password"))
}

/// TLS settings with the authorities of the system and of `--ca`, and the client certificate.
pub(crate) fn tls_config(remote: &Remote) -> Result<ClientConfig, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots.add_parsable_certificates(authorities(remote)?);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(Failure::failed)?.with_root_certificates(roots);
    let Some(pem) = identity(remote)? else { return Ok(builder.with_no_client_auth()) };
    let chain = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>().ok();
    let chain = chain.filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| invalid_identity("no certificate found"))?;
    let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|_| invalid_identity("no key found"))?;
    builder.with_client_auth_cert(chain, key).map_err(invalid_identity)
}

/// The innermost cause of an error, which is the message of the system or the server.
pub(crate) fn root_cause(mut error: &dyn Error) -> String {
    while let Some(inner) = error.source() {
        error = inner;
    }
    error.to_string()
}
