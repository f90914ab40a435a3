//! Issuing: the authority of a site, and the certificates that it signs.
//!
//! The authority has no name constraints, because the site must certify each host that it gets
//! later, and Mbed TLS refuses them. So its name tells people not to install it in a browser.

use std::{net::IpAddr, path::Path};

use data_encoding::BASE64;
use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType, SerialNumber,
};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, pem::PemObject as _};
use weft_sdk::Error;
use weft_site_api::code::is_host;
use yasna::{Tag, models::ObjectIdentifier, parse_der};

use super::{AUTHORITY, CERTIFICATE, KEY, SPARE};
use crate::folder::{Folder, read_optional, write_secret};

pub(super) const AUTHORITY_KEY: &str = "authority.key";

const AUTHORITY_NAME: &str = "Weft site authority (never install it in a browser)";

/// The name of an authority that 0.3.0 has created.
pub(super) const FIRST_AUTHORITY_NAME: &str = "Weft site authority";

/// Names that a new certificate takes over from the one before, although the site has lost them.
/// The oldest ones drop out, because small devices need a short certificate.
pub(super) const EARLIER_NAMES_MAX: usize = 8;

/// The extension `subjectAltName` (RFC 5280).
const ALTERNATIVE_NAMES: [u64; 4] = [2, 5, 29, 17];

/// Held while the files change, because codes and new addresses arrive at any time.
static ISSUING: Mutex<()> = Mutex::new(());

/// A host in a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Name {
    /// In lower case.
    Dns(String),
    Address(IpAddr),
}

/// The names that the two certificates of a site must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) main: Vec<Name>,
    pub(super) spare: Vec<Name>,
}

struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// Each certificate of this authority contains these bytes.
    key_id: Vec<u8>,
}

impl Name {
    pub(super) fn parse(host: &str) -> Option<Self> {
        match host.parse() {
            Ok(address) => Some(Self::Address(address)),
            Err(_) => is_host(host).then(|| Self::Dns(host.to_ascii_lowercase())),
        }
    }
}

/// Replaces each certificate that lacks a wanted name, or that no longer fits authority and key.
pub(super) fn certify(folder: &Folder, wanted: &Wanted) -> Result<(), Error> {
    let _issuing = ISSUING.lock();
    let authority = open_authority(folder)?;
    let key = match read_key(&folder.tls(KEY))? {
        Some(key) => key,
        None => create_key(&folder.tls(KEY))?,
    };
    for (file, wanted) in [(CERTIFICATE, &wanted.main), (SPARE, &wanted.spare)] {
        let path = folder.tls(file);
        let present = read_der(&path)?.unwrap_or_default();
        let entries = alternative_names(&present).unwrap_or_default();
        let fits =
            contains(&present, &authority.key_id) && contains(&present, key.public_key_raw());
        let is_covered = entries_for(wanted).iter().all(|entry| entries.contains(entry));
        if wanted.is_empty() || (fits && is_covered) {
            continue;
        }
        let earlier = names_of(&entries).into_iter().filter(|name| !wanted.contains(name));
        let names = Vec::from_iter(wanted.iter().cloned().chain(earlier.take(EARLIER_NAMES_MAX)));
        write_secret(&path, &sign(&names, &key, &authority)?)?;
    }
    Ok(())
}

/// The names of the first certificate in a PEM file; `None` if that cannot be read.
pub(super) fn names_in(path: &Path) -> Option<Vec<Name>> {
    Some(names_of(&alternative_names(&read_der(path).ok()??)?))
}

fn sign(names: &[Name], key: &KeyPair, authority: &Authority) -> Result<String, Error> {
    let mut params = CertificateParams::default();
    params.subject_alt_names = entries_for(names);
    params.distinguished_name.push(DnType::CommonName, "Weft site");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    // The default follows from the key, and Firefox refuses two certificates with one number.
    let mut serial = [0; 16];
    let random = aws_lc_rs::rand::fill(&mut serial);
    random.map_err(|_| Error::failed("the system has no random source"))?;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    Ok(to_pem("CERTIFICATE", params.signed_by(key, &authority.issuer).map_err(failed)?.der()))
}

/// Each address is also a DNS name, because Mbed TLS before 3.5 compares nothing else. Those
/// entries come last, because Firefox stops its search at a malformed name.
fn entries_for(names: &[Name]) -> Vec<SanType> {
    let dns = |text: String| text.try_into().ok().map(SanType::DnsName);
    let regular = names.iter().filter_map(|name| match name {
        Name::Dns(name) => dns(name.clone()),
        Name::Address(address) => Some(SanType::IpAddress(*address)),
    });
    let spelled = names.iter().filter_map(|name| match name {
        Name::Dns(_) => None,
        Name::Address(address) => dns(address.to_string()),
    });
    without_repeats(regular.chain(spelled))
}

/// The reverse of [`entries_for`].
fn names_of(entries: &[SanType]) -> Vec<Name> {
    without_repeats(entries.iter().filter_map(|entry| match entry {
        SanType::IpAddress(address) => Some(Name::Address(*address)),
        SanType::DnsName(name) => {
            let name = name.as_str().to_ascii_lowercase();
            Some(name.parse().map_or(Name::Dns(name), Name::Address))
        }
        _ => None,
    }))
}

fn without_repeats<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

/// The DNS names and addresses of a certificate, in their order; `None` for other bytes.
fn alternative_names(certificate: &[u8]) -> Option<Vec<SanType>> {
    let parts = |der: &[u8]| parse_der(der, |it| it.collect_sequence_of(|it| it.read_der())).ok();
    let tagged = |der: &[u8]| parse_der(der, |it| it.read_tagged_der()).ok();
    let fields = parts(parts(certificate)?.first()?)?;
    let extensions =
        fields.iter().filter_map(|it| tagged(it)).find(|it| it.tag() == Tag::context(3));
    let Some(extensions) = extensions else { return Some(Vec::new()) };
    let mut entries = Vec::new();
    for extension in parts(extensions.value())? {
        let extension = parts(&extension)?;
        let id = parse_der(extension.first()?, |it| it.read_oid()).ok()?;
        if id != ObjectIdentifier::from_slice(&ALTERNATIVE_NAMES) {
            continue;
        }
        for name in parts(tagged(extension.last()?)?.value())? {
            let name = tagged(&name)?;
            let bytes = name.value();
            if name.tag() == Tag::context(2) {
                entries.push(SanType::DnsName(str::from_utf8(bytes).ok()?.try_into().ok()?));
            } else if name.tag() == Tag::context(7) {
                let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                entries.push(SanType::IpAddress(address.ok()?));
            }
        }
    }
    Some(entries)
}

/// Creates a new authority with a new key, unless both files exist and belong together.
fn open_authority(folder: &Folder) -> Result<Authority, Error> {
    let path = folder.tls(AUTHORITY);
    let stored = read_der(&path)?.zip(read_key(&folder.tls(AUTHORITY_KEY))?);
    let (params, key) = match stored {
        Some((der, key)) if contains(&der, key.public_key_raw()) => {
            let is_first = !contains(&der, AUTHORITY_NAME.as_bytes());
            (authority_params(if is_first { FIRST_AUTHORITY_NAME } else { AUTHORITY_NAME }), key)
        }
        _ => {
            if folder.tls(CERTIFICATE).exists() {
                tracing::warn!(
                    "the site has a new authority; give it to sensors, and log in again"
                );
            }
            let key = create_key(&folder.tls(AUTHORITY_KEY))?;
            let params = authority_params(AUTHORITY_NAME);
            let certificate = params.self_signed(&key).map_err(failed)?;
            write_secret(&path, &to_pem("CERTIFICATE", certificate.der()))?;
            (params, key)
        }
    };
    Ok(Authority { key_id: params.key_identifier(&key), issuer: Issuer::new(params, key) })
}

/// The same at each call, so that an issuer needs no parsed certificate.
pub(super) fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

pub(super) fn create_key(path: &Path) -> Result<KeyPair, Error> {
    let key = KeyPair::generate().map_err(failed)?;
    write_secret(path, &to_pem("PRIVATE KEY", &key.serialize_der()))?;
    Ok(key)
}

fn read_key(path: &Path) -> Result<Option<KeyPair>, Error> {
    let Some(text) = read_optional(path)? else { return Ok(None) };
    let der = PrivatePkcs8KeyDer::from_pem_slice(text.as_bytes()).ok();
    let key = der.and_then(|der| KeyPair::try_from(&der).ok());
    key.map(Some).ok_or_else(|| {
        Error::usage(format!("{} has no key", path.display()))
            .next("remove the folder tls; each login from another machine must then be repeated")
    })
}

/// The first certificate of a PEM file, if the file has one.
fn read_der(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    let Some(text) = read_optional(path)? else { return Ok(None) };
    Ok(CertificateDer::from_pem_slice(text.as_bytes()).ok().map(|der| der.to_vec()))
}

pub(super) fn to_pem(label: &str, der: &[u8]) -> String {
    let lines = String::from_iter(der.chunks(48).map(|bytes| BASE64.encode(bytes) + "\n"));
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn failed(error: rcgen::Error) -> Error {
    Error::failed(format!("cannot create the certificate of the site: {error}"))
}
