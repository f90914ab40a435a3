//! Token: the signed statement of an authority that a digest existed at a time (RFC 3161, 5652).
//!
//! Invariant: the signer is the certificate whose digest the signed attributes name, so no other
//! certificate for the same key can take its place.

use std::{ops::Range, time::Duration};

use aws_lc_rs::digest::{self, Algorithm, digest};
use rustls_pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, UnixTime, pem::PemObject as _,
};
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert, aws_lc_rs as schemes};
use weft_report::stamp_list::TOKEN_BYTES_MAX;

use crate::{
    StampError::{self, Malformed},
    certificate::{Certificate, TIME_STAMPING},
    der::{BOOLEAN, Der, INTEGER, OCTETS, OID, SEQUENCE, SET, context},
};

const SIGNED_DATA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02";
const TST_INFO: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x10\x01\x04";
const CONTENT_TYPE: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x03";
const MESSAGE_DIGEST: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x04";
const SIGNING_CERTIFICATE: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x10\x02\x0c";
const SIGNING_CERTIFICATE_V2: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x10\x02\x2f";
pub(crate) const SHA256: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02\x01";

/// A digest, and the signatures that use it. Authorities name the same signature in several ways,
/// so the key of the signer selects among them.
struct Suite {
    oid: &'static [u8],
    digest: &'static Algorithm,
    schemes: &'static [&'static dyn SignatureVerificationAlgorithm],
}

static SUITES: [Suite; 3] = [
    Suite {
        oid: SHA256,
        digest: &digest::SHA256,
        schemes: &[
            schemes::RSA_PKCS1_2048_8192_SHA256,
            schemes::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
            schemes::ECDSA_P256_SHA256,
            schemes::ECDSA_P384_SHA256,
            schemes::ECDSA_P521_SHA256,
        ],
    },
    Suite {
        oid: b"\x60\x86\x48\x01\x65\x03\x04\x02\x02",
        digest: &digest::SHA384,
        schemes: &[
            schemes::RSA_PKCS1_2048_8192_SHA384,
            schemes::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
            schemes::ECDSA_P256_SHA384,
            schemes::ECDSA_P384_SHA384,
            schemes::ECDSA_P521_SHA384,
        ],
    },
    Suite {
        oid: b"\x60\x86\x48\x01\x65\x03\x04\x02\x03",
        digest: &digest::SHA512,
        schemes: &[
            schemes::RSA_PKCS1_2048_8192_SHA512,
            schemes::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
            schemes::ECDSA_P256_SHA512,
            schemes::ECDSA_P384_SHA512,
            schemes::ECDSA_P521_SHA512,
            schemes::ED25519,
        ],
    },
];

/// A parsed token. Only [`Self::verify`] shows that its fields are genuine.
pub struct Token<'a> {
    der: &'a [u8],
    /// The place of the field `certificates`.
    certificates_at: Range<usize>,
    certificates: Vec<&'a [u8]>,
    signer: Certificate<'a>,
    info: Info<'a>,
    signature: Signature<'a>,
}

/// `TSTInfo`.
struct Info<'a> {
    der: &'a [u8],
    algorithm: &'a [u8],
    imprint: &'a [u8],
    time: u64,
    nonce: Option<&'a [u8]>,
}

/// `SignerInfo`.
struct Signature<'a> {
    suite: &'static Suite,
    /// The signed attributes with their tag, and their list.
    signed: &'a [u8],
    attributes: Der<'a>,
    bytes: &'a [u8],
}

/// The certificates under which somebody accepts stamps: those of roots, or of the signers.
#[derive(Clone, Debug, Default)]
pub struct TrustedAuthorities(Vec<CertificateDer<'static>>);

impl<'a> Token<'a> {
    pub fn parse(der: &'a [u8]) -> Result<Self, StampError> {
        if der.len() > TOKEN_BYTES_MAX {
            return Err(StampError::TooLarge);
        }
        let mut outer = Der::only(der, SEQUENCE)?;
        outer.require_oid(SIGNED_DATA)?;
        let mut fields = Der::only(Der::only(outer.0, context(0))?.0, SEQUENCE)?;
        let _version = fields.take(INTEGER)?;
        let _digests = fields.take(SET)?;
        let mut content = fields.enter(SEQUENCE)?;
        content.require_oid(TST_INFO)?;
        let info = Info::parse(content.enter(context(0))?.take(OCTETS)?)?;

        // The unread fields end with the token.
        let start = der.len() - fields.0.len();
        let mut listed =
            Der(fields.optional(context(0))?.ok_or(StampError::NoCertificate)?.content);
        let certificates_at = start..der.len() - fields.0.len();
        let mut certificates = Vec::new();
        while !listed.is_empty() {
            certificates.push(listed.any()?.whole);
        }
        let _revocations = fields.optional(context(1))?;
        let signature = Signature::parse(Der::only(Der::only(fields.0, SET)?.0, SEQUENCE)?)?;
        let signer = Certificate::parse(signature.signer_among(&certificates)?)?;
        Ok(Self { der, certificates_at, certificates, signer, info, signature })
    }

    /// The time of the authority, in ms since the Unix epoch.
    pub const fn time(&self) -> u64 {
        self.info.time
    }

    /// The name in the certificate of the signer. It can contain any character.
    pub fn signer(&self) -> &str {
        &self.signer.name
    }

    /// Whether the token has the SHA-256 digest of `message`.
    pub fn stamps(&self, message: &[u8]) -> bool {
        self.info.algorithm == SHA256
            && self.info.imprint == digest(&digest::SHA256, message).as_ref()
    }

    /// Checks the signature, and the certificate as of the time of the token. Without `trusted`,
    /// anybody can be the signer.
    pub fn verify(&self, trusted: Option<&TrustedAuthorities>) -> Result<(), StampError> {
        let der = CertificateDer::from(self.signer.der);
        let signer = EndEntityCert::try_from(&der).map_err(chain_error)?;
        self.signature.verify(self.info.der, &signer)?;
        let time_secs = self.info.time / 1_000;
        if !self.signer.may_stamp {
            return Err(StampError::KeyUsage);
        }
        if !self.signer.validity_secs.contains(&time_secs) {
            return Err(StampError::Validity);
        }
        let Some(TrustedAuthorities(trusted)) = trusted else { return Ok(()) };
        if trusted.contains(&der) {
            return Ok(());
        }
        let anchors = Vec::from_iter(trusted.iter().flat_map(anchor_from_trusted_cert));
        let others = Vec::from_iter(self.certificates.iter().copied().map(CertificateDer::from));
        let time = UnixTime::since_unix_epoch(Duration::from_secs(time_secs));
        // An intermediate certificate needs no key usage.
        let usage = KeyUsage::required_if_present(TIME_STAMPING);
        let schemes = webpki::ALL_VERIFICATION_ALGS;
        let path = signer.verify_for_usage(schemes, &anchors, &others, time, usage, None, None);
        path.map(drop).map_err(chain_error)
    }

    pub(crate) const fn nonce(&self) -> Option<&[u8]> {
        self.info.nonce
    }

    /// The bytes before the certificates, the certificates, and the bytes after them.
    pub(crate) const fn split(&self) -> (&'a [u8], &'a [u8], &'a [u8]) {
        let (rest, tail) = self.der.split_at(self.certificates_at.end);
        let (head, certificates) = rest.split_at(self.certificates_at.start);
        (head, certificates, tail)
    }
}

impl<'a> Info<'a> {
    fn parse(der: &'a [u8]) -> Result<Self, StampError> {
        let mut fields = Der::only(der, SEQUENCE)?;
        if fields.take(INTEGER)? != [1] {
            return Err(Malformed);
        }
        let _policy = fields.take(OID)?;
        let mut message = fields.enter(SEQUENCE)?;
        let algorithm = message.enter(SEQUENCE)?.take(OID)?;
        let imprint = message.take(OCTETS)?;
        let _serial = fields.take(INTEGER)?;
        let time = fields.time()?;
        let _accuracy = fields.optional(SEQUENCE)?;
        let _ordering = fields.optional(BOOLEAN)?;
        let nonce = fields.optional(INTEGER)?.map(|nonce| nonce.content);
        Ok(Self { der, algorithm, imprint, time, nonce })
    }
}

impl<'a> Signature<'a> {
    fn parse(mut fields: Der<'a>) -> Result<Self, StampError> {
        let _version = fields.take(INTEGER)?;
        let _signer = fields.any()?;
        let suite = suite(fields.enter(SEQUENCE)?)?;
        let signed = fields.optional(context(0))?.ok_or(Malformed)?;
        let _scheme = fields.take(SEQUENCE)?;
        let bytes = fields.take(OCTETS)?;
        Ok(Self { suite, signed: signed.whole, attributes: Der(signed.content), bytes })
    }

    fn attribute(&self, oid: &[u8]) -> Result<Option<Der<'a>>, StampError> {
        self.attributes.find(oid)?.map(|mut found| found.enter(SET)).transpose()
    }

    /// The certificate that `ESSCertID` or `ESSCertIDv2` names (RFC 5035).
    fn signer_among(&self, certificates: &[&'a [u8]]) -> Result<&'a [u8], StampError> {
        let (mut named, default) = match self.attribute(SIGNING_CERTIFICATE_V2)? {
            Some(named) => (named, &digest::SHA256),
            None => {
                let named = self.attribute(SIGNING_CERTIFICATE)?.ok_or(Malformed)?;
                (named, &digest::SHA1_FOR_LEGACY_USE_ONLY)
            }
        };
        let mut first = named.enter(SEQUENCE)?.enter(SEQUENCE)?.enter(SEQUENCE)?;
        let algorithm = match first.optional(SEQUENCE)? {
            Some(stated) => suite(Der(stated.content))?.digest,
            None => default,
        };
        let wanted = first.take(OCTETS)?;
        let signer = certificates.iter().find(|der| digest(algorithm, der).as_ref() == wanted);
        signer.copied().ok_or(StampError::NoCertificate)
    }

    fn verify(&self, info: &[u8], signer: &EndEntityCert<'_>) -> Result<(), StampError> {
        self.attribute(CONTENT_TYPE)?.ok_or(Malformed)?.require_oid(TST_INFO)?;
        let stated = self.attribute(MESSAGE_DIGEST)?.ok_or(Malformed)?.take(OCTETS)?;
        // The signature covers the attributes under the tag of a set.
        let signed = [&[SET], self.signed.split_at(1).1].concat();
        let mut schemes = self.suite.schemes.iter();
        let is_valid = stated == digest(self.suite.digest, info).as_ref()
            && schemes.any(|it| signer.verify_signature(*it, &signed, self.bytes).is_ok());
        if is_valid { Ok(()) } else { Err(StampError::Signature) }
    }
}

impl TrustedAuthorities {
    /// Adds the certificates of a file in PEM, or its one certificate in DER.
    pub fn add(&mut self, file: &[u8]) -> Result<(), &'static str> {
        let found = CertificateDer::pem_slice_iter(file).collect::<Result<Vec<_>, _>>();
        let mut found = found.map_err(|_| "its PEM is damaged")?;
        if found.is_empty() {
            found.push(file.to_vec().into());
        }
        if found.iter().any(|der| anchor_from_trusted_cert(der).is_err()) {
            return Err("it has no X.509 certificate, or a damaged one");
        }
        self.0.extend(found);
        Ok(())
    }
}

fn suite(mut algorithm: Der<'_>) -> Result<&'static Suite, StampError> {
    let oid = algorithm.take(OID)?;
    SUITES.iter().find(|suite| suite.oid == oid).ok_or(StampError::Digest)
}

fn chain_error(error: webpki::Error) -> StampError {
    use webpki::Error;

    match error {
        Error::CertExpired { .. } | Error::CertNotValidYet { .. } => StampError::Validity,
        // A signer that is its own root gives the second, and a root of the same name the third.
        Error::UnknownIssuer | Error::CaUsedAsEndEntity | Error::InvalidSignatureForPublicKey => {
            StampError::Untrusted
        }
        other => StampError::Chain(other.to_string()),
    }
}
