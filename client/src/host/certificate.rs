//! Certificate diagnostics: maps failed TLS handshakes to a cause and a next step.

use std::{error::Error, io};

use rustls::{CertificateError, Error as TlsError};

/// Cause of a failure and its next step.
struct Cause {
    cause: &'static str,
    next_step: &'static str,
}

const UNTRUSTED: Cause = Cause {
    cause: "its certificate was issued by an untrusted authority",
    next_step: "pass the certificate of its authority: --ca FILE, WEFT_CA_FILE, or gateway.ca_file",
};

const NO_AUTHORITIES: Cause = Cause {
    cause: "this machine has no certificates of authorities",
    next_step: "install the package ca-certificates, or pass the certificate of the node's \
                authority: --ca FILE, WEFT_CA_FILE, or gateway.ca_file",
};

const AUTHORITY: Cause = Cause {
    cause: "its certificate is that of an authority (CA:TRUE), not of a server",
    next_step: "give the server a certificate with CA:FALSE; docs/reference/deployment.md has the \
                command",
};

const EXPIRED: Cause = Cause {
    cause: "its certificate is expired or not valid yet",
    next_step: "renew the certificate, or correct the clock of this machine",
};

const OTHER_NAME: Cause = Cause {
    cause: "its certificate is for another host name",
    next_step: "use a host name that the certificate contains",
};

const NO_TLS: Cause = Cause {
    cause: "this port does not speak TLS",
    next_step: "write http:// in front of the address, or use the port for TLS",
};

const REFUSED: Cause = Cause {
    cause: "the TLS handshake failed",
    next_step: "check the certificate and the TLS versions of the server",
};

const CAUSES: [Cause; 7] =
    [UNTRUSTED, NO_AUTHORITIES, AUTHORITY, EXPIRED, OTHER_NAME, NO_TLS, REFUSED];

/// Returns the cause of a failed TLS handshake; `None` if `error` has another cause.
pub(super) fn reason(error: &(dyn Error + 'static)) -> Option<String> {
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
    Some(format!("{} ({found})", of(found).cause))
}

/// Returns the next step for a `reason` of this module.
pub(super) fn next_step(reason: &str) -> Option<&'static str> {
    let found = CAUSES.iter().find(|cause| reason.starts_with(cause.cause));
    found.map(|cause| cause.next_step)
}

fn of(error: &TlsError) -> Cause {
    match error {
        TlsError::InvalidCertificate(refused) => match refused {
            // An unknown authority may have the name of a known one.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => UNTRUSTED,
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => EXPIRED,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                OTHER_NAME
            }
            // The library has no error kind for this case.
            other if format!("{other:?}").contains("CaUsedAsEndEntity") => AUTHORITY,
            _ => REFUSED,
        },
        TlsError::InvalidMessage(_) => NO_TLS,
        TlsError::General(text) if text.contains("No CA certificates") => NO_AUTHORITIES,
        _ => REFUSED,
    }
}
