//! TCP servers: a listener with connection limits, and TLS with a certificate that is reloaded.
//!
//! Supports TLS 1.3, and 1.2 for older devices. The hybrid key exchange X25519MLKEM768 is
//! preferred, so that each client that offers it uses it.
//!
//! Invariant: an unusable change has no effect. The current certificate stays in use until both
//! files match again, so a renewal may replace them one after the other.

#![forbid(unsafe_code)]

mod by_name;
mod clients;
pub mod cors;
mod deadline;
mod http;
mod listen;
mod open_files;
mod records;
mod sockets;

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use rustls::{
    CertificateError,
    Error::InvalidCertificate,
    RootCertStore, ServerConfig,
    client::verify_server_cert_signed_by_trust_anchor,
    crypto::{
        CryptoProvider,
        aws_lc_rs::{default_provider, kx_group},
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};
use tokio_rustls::TlsAcceptor;
use weft_durable::FileStamp;

pub use self::{
    by_name::SiteCertificates,
    sockets::{bind_tcp, bind_udp},
};
pub use self::{
    clients::Client,
    deadline::SendDeadline,
    http::serve_http,
    listen::{
        Accepted, ConnectionHandler, ConnectionLimits, ConnectionSlots, listen, wait_until_set,
    },
    open_files::{admit_device, file_refusals, file_shortage, only_probes},
};

/// Error of a certificate or key that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {file} for TLS: {cause}")]
pub struct TlsError {
    /// Path of the invalid file.
    pub file: PathBuf,
    /// Cause.
    pub cause: String,
}

/// Creates a TLS acceptor for the protocols `alpn`, with certificate chain and private key from two
/// PEM files. Each handshake checks whether the files have changed.
pub fn acceptor(certificate: &Path, key: &Path, alpn: &[&[u8]]) -> Result<TlsAcceptor, TlsError> {
    Ok(ServedCertificate::open(certificate, key)?.acceptor(alpn))
}

/// A certificate chain that follows its files. All clones serve the same chain.
#[derive(Clone, Debug)]
pub struct ServedCertificate {
    main: Arc<Certificate>,
    by_name: Option<Arc<by_name::ByName>>,
}

impl ServedCertificate {
    /// Reads certificate chain and private key from two PEM files.
    pub fn open(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let files = CertificateFiles { certificate: certificate.to_owned(), key: key.to_owned() };
        Ok(Self { main: Arc::new(Certificate::open(files, Arc::new(provider()))?), by_name: None })
    }

    /// Whether the chain of [`Self::open`] is for `host`, a name or an IP address.
    pub fn covers(&self, host: &str) -> bool {
        ServerName::try_from(host).is_ok_and(|name| self.main.current_for(&name).is_some())
    }

    /// Creates a TLS acceptor for the protocols `alpn`.
    pub fn acceptor(&self, alpn: &[&[u8]]) -> TlsAcceptor {
        TlsAcceptor::from(Arc::new(self.config(alpn)))
    }

    /// As [`Self::acceptor`], with records that fit a modem with a buffer of 2 kB.
    pub fn device_acceptor(&self, alpn: &[&[u8]]) -> TlsAcceptor {
        let mut server = self.config(alpn);
        server.max_fragment_size = Some(records::FRAGMENT_BYTES);
        TlsAcceptor::from(Arc::new(server))
    }

    fn config(&self, alpn: &[&[u8]]) -> ServerConfig {
        let server = ServerConfig::builder_with_provider(self.main.provider.clone())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .expect("the provider has suites of both versions");
        let resolver: Arc<dyn ResolvesServerCert> = match &self.by_name {
            Some(by_name) => by_name.clone(),
            None => self.main.clone(),
        };
        let mut server = server.with_no_client_auth().with_cert_resolver(resolver);
        server.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        server
    }

    /// The first expiry in the chain that the next handshake gets, in ms since the Unix epoch.
    pub fn expiry_ms(&self) -> Option<u64> {
        let supplied = self.by_name.as_ref().and_then(|by_name| by_name.supplied.as_ref());
        let chains = [self.main.current(), supplied.and_then(Certificate::current)];
        let first = chains.iter().flatten().flat_map(|it| &it.cert).filter_map(not_after).min()?;
        Some(first.as_secs().saturating_mul(1_000))
    }

    /// Whether the validity of the chain of [`Self::open`] has not begun.
    pub fn is_early(&self) -> bool {
        self.main.current().is_some_and(|chain| is_early(&chain))
    }
}

/// Whether the validity begins in the future, or never because it ends before its start.
fn is_early(chain: &CertifiedKey) -> bool {
    let Some(own) = chain.cert.first() else { return false };
    let error = refusal_at(own, UnixTime::now());
    matches!(error, Some(CertificateError::NotValidYetContext { .. } | CertificateError::Expired))
}

/// Why a client without authorities refuses the certificate at `time`. It checks the dates first.
fn refusal_at(certificate: &CertificateDer<'_>, time: UnixTime) -> Option<CertificateError> {
    let parsed = ParsedCertificate::try_from(certificate).ok()?;
    let roots = RootCertStore::empty();
    match verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], time, &[]) {
        Err(InvalidCertificate(error)) => Some(error),
        _ => None,
    }
}

/// The end of the validity. rustls states it only in the error for an expired certificate, so the
/// certificate is verified at the end of all time.
fn not_after(certificate: &CertificateDer<'_>) -> Option<UnixTime> {
    match refusal_at(certificate, UnixTime::since_unix_epoch(Duration::MAX))? {
        CertificateError::ExpiredContext { not_after, .. } => Some(not_after),
        _ => None,
    }
}

fn provider() -> CryptoProvider {
    let provider = default_provider();
    let mut kx_groups = vec![kx_group::X25519MLKEM768];
    let hybrid = kx_group::X25519MLKEM768.name();
    kx_groups.extend(provider.kx_groups.iter().filter(|group| group.name() != hybrid));
    CryptoProvider { kx_groups, ..provider }
}

/// PEM files of a certificate chain and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The chain, with the certificate of the server first.
    pub certificate: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
}

impl CertificateFiles {
    fn stamps(&self) -> [Option<FileStamp>; 2] {
        [&self.certificate, &self.key].map(|file| FileStamp::of(file))
    }

    fn read(&self, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
        let wrong = |file: &Path, cause: &dyn Display| TlsError {
            file: file.to_owned(),
            cause: cause.to_string(),
        };
        let chain = CertificateDer::pem_file_iter(&self.certificate).and_then(Iterator::collect);
        let chain: Vec<_> = chain.map_err(|error| wrong(&self.certificate, &error))?;
        if chain.is_empty() {
            return Err(wrong(&self.certificate, &"the file contains no certificate"));
        }
        let key = PrivateKeyDer::from_pem_file(&self.key);
        let key = key.map_err(|error| wrong(&self.key, &error))?;
        let made = CertifiedKey::from_der(chain, key, provider);
        made.map_err(|error| wrong(&self.certificate, &error))
    }
}

/// Current certificate, with the state of its files.
#[derive(Debug)]
struct Certificate {
    files: CertificateFiles,
    provider: Arc<CryptoProvider>,
    current: Mutex<Current>,
}

#[derive(Debug, Default)]
struct Current {
    key: Option<Arc<CertifiedKey>>,
    /// State of the files at the last successful load.
    loaded: [Option<FileStamp>; 2],
    /// State of the files at the last warning.
    reported: [Option<FileStamp>; 2],
}

impl Certificate {
    fn open(files: CertificateFiles, provider: Arc<CryptoProvider>) -> Result<Self, TlsError> {
        // Read before the content, so that a concurrent change triggers another load.
        let loaded = files.stamps();
        let key = Some(Arc::new(files.read(&provider)?));
        let current = Current { key, loaded, reported: loaded };
        Ok(Self { files, provider, current: Mutex::new(current) })
    }

    /// A certificate whose files can appear later.
    fn unread(files: CertificateFiles, provider: Arc<CryptoProvider>) -> Self {
        Self { files, provider, current: Mutex::default() }
    }

    /// Each call repeats a failed load, because a file can become readable without a change.
    fn current(&self) -> Option<Arc<CertifiedKey>> {
        let stamps = self.files.stamps();
        let mut current = self.current.lock();
        if current.loaded != stamps {
            match self.successor(current.key.as_deref()) {
                Ok(key) => {
                    let file = self.files.certificate.display();
                    tracing::info!(%file, "certificate reloaded");
                    current.key = Some(Arc::new(key));
                    current.loaded = stamps;
                }
                Err(error) if current.reported != stamps => {
                    tracing::warn!(%error, "cannot reload the certificate; keeping the old one");
                    current.reported = stamps;
                }
                Err(_) => {}
            }
        }
        current.key.clone()
    }

    /// Reads the chain that replaces `served`. If both seem early, the clock is probably wrong.
    fn successor(&self, served: Option<&CertifiedKey>) -> Result<CertifiedKey, TlsError> {
        let new = self.files.read(&self.provider)?;
        if is_early(&new) && served.is_some_and(|served| !is_early(served)) {
            let cause = "the certificate is not valid yet".to_owned();
            return Err(TlsError { file: self.files.certificate.clone(), cause });
        }
        Ok(new)
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.current()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use data_encoding::BASE64;

    use super::*;

    pub(crate) struct Made {
        pub(crate) chain: String,
        pub(crate) key: String,
        pub(crate) der: CertificateDer<'static>,
    }

    fn made(name: &str) -> Made {
        made_for(vec![name.to_owned()])
    }

    pub(crate) fn made_for(names: Vec<String>) -> Made {
        let made = rcgen::generate_simple_self_signed(names).unwrap();
        Made {
            chain: pem("CERTIFICATE", made.cert.der()),
            key: pem("PRIVATE KEY", &made.signing_key.serialize_der()),
            der: made.cert.der().clone(),
        }
    }

    fn pem(label: &str, der: &[u8]) -> String {
        format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64.encode(der))
    }

    #[test]
    fn a_renewed_certificate_is_used_once_its_key_matches() {
        let dir = tempfile::tempdir().unwrap();
        let (certificate, key) = (dir.path().join("chain.pem"), dir.path().join("key.pem"));
        let put = |file: &Path, text: &str| {
            // Replaces the file atomically, like tools that renew certificates.
            fs::write(dir.path().join("new"), text).unwrap();
            #[expect(clippy::disallowed_methods, reason = "as another program does")]
            fs::rename(dir.path().join("new"), file).unwrap();
        };
        let (old, new) = (made("old.example"), made("a-new-name.example"));
        put(&certificate, &old.chain);
        put(&key, &old.key);
        let files = CertificateFiles { certificate: certificate.clone(), key: key.clone() };
        let served = Certificate::open(files, Arc::new(provider())).unwrap();
        let first = || served.current().unwrap().cert.first().cloned().unwrap();
        assert_eq!(first(), old.der);
        put(&certificate, &new.chain);
        assert_eq!(first(), old.der, "the new certificate does not fit the old key");
        put(&key, &new.key);
        assert_eq!(first(), new.der);
        fs::remove_file(&key).unwrap();
        assert_eq!(first(), new.der);
    }

    #[test]
    fn the_expiry_is_that_of_the_served_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let chain = dir.path().join("chain.pem");
        let key = dir.path().join("key.pem");
        let write = |signer: &rcgen::KeyPair, year, name: &str| {
            let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
            params.not_after = rcgen::date_time_ymd(year, 1, 1);
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            fs::write(&chain, pem("CERTIFICATE", params.self_signed(signer).unwrap().der()))
                .unwrap();
        };
        let [old, new] = [(); 2].map(|()| rcgen::KeyPair::generate().unwrap());
        write(&old, 2001, "a.example");
        fs::write(&key, pem("PRIVATE KEY", &old.serialize_der())).unwrap();
        let served = ServedCertificate::open(&chain, &key).unwrap();
        assert_eq!(served.expiry_ms(), Some(978_307_200_000));
        write(&new, 2100, "a-much-longer-name.example");
        assert_eq!(served.expiry_ms(), Some(978_307_200_000), "the key does not fit yet");
        fs::write(&key, pem("PRIVATE KEY", &new.serialize_der()) + "\n").unwrap();
        assert_eq!(served.expiry_ms(), Some(4_102_444_800_000));
    }

    #[test]
    fn a_certificate_that_is_not_valid_yet_replaces_no_valid_one() {
        let dir = tempfile::tempdir().unwrap();
        let chain = dir.path().join("chain.pem");
        let key = dir.path().join("key.pem");
        let signer = rcgen::KeyPair::generate().unwrap();
        fs::write(&key, pem("PRIVATE KEY", &signer.serialize_der())).unwrap();
        let write = |name: &str, start, end| {
            let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
            params.not_before = rcgen::date_time_ymd(start, 1, 1);
            params.not_after = rcgen::date_time_ymd(end, 1, 1);
            fs::write(&chain, pem("CERTIFICATE", params.self_signed(&signer).unwrap().der()))
                .unwrap();
        };
        write("a.example", 2001, 2200);
        let served = ServedCertificate::open(&chain, &key).unwrap();
        for (start, end) in [(2190, 2200), (2002, 2001)] {
            write("a-much-longer-name.example", start, end);
            assert!(ServedCertificate::open(&chain, &key).unwrap().is_early(), "{start}");
            assert!(served.covers("a.example"), "{start}");
        }
        write("another-name.example", 2002, 2200);
        assert!(served.covers("another-name.example"));
    }

    #[test]
    fn errors_name_the_invalid_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let (one, other) = (made("one.example"), made("other.example"));
        let (chain, key) = (file("chain", &one.chain), file("key", &one.key));
        let (empty, unfit) = (file("empty", ""), file("unfit", &other.key));
        assert!(acceptor(&chain, &key, &[]).is_ok());
        for (chain, key, wrong) in [
            (&empty, &key, &empty),
            (&chain, &empty, &empty),
            (&chain, &unfit, &chain),
            (&dir.path().join("none"), &key, &dir.path().join("none")),
        ] {
            let error = acceptor(chain, key, &[]).err().unwrap();
            assert_eq!(&error.file, wrong, "{error}");
        }
    }
}
