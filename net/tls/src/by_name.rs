//! Selection by name: which of the certificates of a site a client gets.
//!
//! A client asks for the name in its handshake (SNI), or else for the address that it has reached.

use std::{net::IpAddr, sync::Arc};

use rustls::{
    client::verify_server_name,
    pki_types::ServerName,
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
    sign::CertifiedKey,
};

use crate::{Certificate, CertificateFiles, ServedCertificate, TlsError, provider};

tokio::task_local! {
    /// The local address of the connection whose handshake runs. rustls knows no sockets.
    pub(crate) static REACHED: Option<IpAddr>;
}

/// The certificates of a site. Each one follows its files.
#[derive(Debug)]
pub struct SiteCertificates {
    /// Serves each client whose name no other certificate has.
    pub main: CertificateFiles,
    /// Serves those of its names that `main` lacks. The files can be missing.
    pub spare: CertificateFiles,
    /// Serves all of its names. It serves none until its files are usable.
    pub supplied: Option<CertificateFiles>,
    /// A client that offers this protocol never gets `supplied`.
    pub pinned_alpn: &'static [u8],
    /// An address of the site that belongs to a router, so that no socket shows it.
    pub forwarded: Option<IpAddr>,
}

#[derive(Debug)]
pub(crate) struct ByName {
    main: Arc<Certificate>,
    spare: Certificate,
    pub(crate) supplied: Option<Certificate>,
    pinned_alpn: &'static [u8],
    forwarded: Option<IpAddr>,
}

impl SiteCertificates {
    /// Fails only if the main certificate is unusable.
    pub fn open(self) -> Result<ServedCertificate, TlsError> {
        let provider = Arc::new(provider());
        let main = Arc::new(Certificate::open(self.main, provider.clone())?);
        let by_name = ByName {
            main: main.clone(),
            spare: Certificate::unread(self.spare, provider.clone()),
            supplied: self.supplied.map(|files| Certificate::unread(files, provider)),
            pinned_alpn: self.pinned_alpn,
            forwarded: self.forwarded,
        };
        Ok(ServedCertificate { main, by_name: Some(Arc::new(by_name)) })
    }
}

impl ByName {
    fn supplied_for(&self, name: &ServerName<'_>) -> Option<Arc<CertifiedKey>> {
        let supplied = self.supplied.as_ref()?;
        let behind_router = || match name {
            ServerName::IpAddress(reached) if !IpAddr::from(*reached).is_loopback() => {
                supplied.current_for(&self.forwarded?.into())
            }
            _ => None,
        };
        supplied.current_for(name).or_else(behind_router)
    }
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = match hello.server_name() {
            Some(name) => ServerName::try_from(name).ok(),
            None => REACHED.try_with(|ip| *ip).ok().flatten().map(ServerName::from),
        };
        let Some(name) = name else { return self.main.current() };
        let is_pinned = hello.alpn().is_some_and(|mut all| all.any(|it| it == self.pinned_alpn));
        let supplied = if is_pinned { None } else { self.supplied_for(&name) };
        supplied
            .or_else(|| self.main.current_for(&name))
            .or_else(|| self.spare.current_for(&name))
            .or_else(|| self.main.current())
    }
}

impl Certificate {
    /// The current chain, if it is valid for `name`.
    pub(crate) fn current_for(&self, name: &ServerName<'_>) -> Option<Arc<CertifiedKey>> {
        let current = self.current()?;
        let parsed = ParsedCertificate::try_from(current.end_entity_cert().ok()?).ok()?;
        verify_server_name(&parsed, name).ok()?;
        Some(current)
    }
}
