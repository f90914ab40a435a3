//! Certificate diagnostics: maps failed TLS handshakes to a cause and a next step.

use std::{error::Error, io};

use rustls::{CertificateError, Error as TlsError};

/// Cause of a failed TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsFault {
    /// The client does not trust the issuer of the certificate.
    #[error("its certificate was issued by an untrusted authority")]
    Untrusted,
    /// The machine trusts no issuer at all.
    #[error("this machine has no certificates of authorities")]
    NoAuthorities,
    /// The server presents the certificate of an authority as its own.
    #[error("its certificate is that of an authority (CA:TRUE), not of a server")]
    Authority,
    /// The clock of this machine is outside the validity of the certificate.
    #[error("its certificate is expired or not valid yet")]
    Expired,
    /// The certificate lacks the host of the URL.
    #[error("its certificate is for another host name")]
    OtherName,
    /// The server answers in another protocol.
    #[error("this port does not speak TLS")]
    NoTls,
    /// Any other cause.
    #[error("the TLS handshake failed")]
    Refused,
}

impl TlsFault {
    pub(crate) const fn next_step(self) -> &'static str {
        match self {
            Self::Untrusted => {
                "pass the certificate of its authority: --ca FILE, WEFT_CA_FILE, or gateway.ca_file"
            }
            Self::NoAuthorities => {
                "install the package ca-certificates, or pass the certificate of the node's \
                 authority: --ca FILE, WEFT_CA_FILE, or gateway.ca_file"
            }
            Self::Authority => {
                "give the server a certificate with CA:FALSE; docs/reference/deployment.md has the \
                 command"
            }
            Self::Expired => "renew the certificate, or correct the clock of this machine",
            Self::OtherName => "use a host name that the certificate contains",
            Self::NoTls => "write http:// in front of the address, or use the port for TLS",
            Self::Refused => "check the certificate and the TLS versions of the server",
        }
    }
}

/// Returns the cause of a failed TLS handshake with its text; `None` if `error` has another cause.
pub(crate) fn diagnose(error: &(dyn Error + 'static)) -> Option<(TlsFault, String)> {
    let mut cause = Some(error);
    let found = loop {
        let error = cause?;
        if let Some(found) = error.downcast_ref::<TlsError>() {
            break found;
        }
        // `source` of an I/O error skips the error that it wraps.
        let carried = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        cause = match carried {
            Some(carried) => Some(carried),
            None => error.source(),
        };
    };
    let fault = of(found);
    Some((fault, format!("{fault} ({found})")))
}

fn of(error: &TlsError) -> TlsFault {
    match error {
        TlsError::InvalidCertificate(refused) => match refused {
            // An unknown authority may have the name of a known one.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => TlsFault::Untrusted,
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => TlsFault::Expired,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                TlsFault::OtherName
            }
            // The library has no error kind for this case.
            other if format!("{other:?}").contains("CaUsedAsEndEntity") => TlsFault::Authority,
            _ => TlsFault::Refused,
        },
        TlsError::InvalidMessage(_) => TlsFault::NoTls,
        TlsError::General(text) if text.contains("No CA certificates") => TlsFault::NoAuthorities,
        _ => TlsFault::Refused,
    }
}
