//! TLS of a site: a lasting authority, and a certificate for the addresses of each start.
//!
//! Logins and tickets name the authority, so they outlast a new address of the machine.

use data_encoding::BASE64;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use weft_sdk::{Error, site::code::is_host};

use crate::{
    folder::{Folder, read_optional, write_secret},
    hosts::{lan_addresses, machine_name},
};

pub(crate) const AUTHORITY: &str = "authority.pem";
pub(crate) const CERTIFICATE: &str = "certificate.pem";
pub(crate) const KEY: &str = "key.pem";
const AUTHORITY_KEY: &str = "authority.key";

/// Writes a certificate for this machine and `hosts`, and first an authority if there is none. A
/// running gateway loads the new certificate by itself, because the key stays.
pub(crate) fn renew(folder: &Folder, hosts: &[String]) -> Result<(), Error> {
    let authority_key = open_key(folder, AUTHORITY_KEY)?;
    if read_optional(&folder.tls(AUTHORITY))?.is_none() {
        let certificate = authority().self_signed(&authority_key).map_err(failed)?;
        write_secret(&folder.tls(AUTHORITY), &to_pem("CERTIFICATE", certificate.der()))?;
    }
    let mut names = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
    names.extend(machine_name().into_iter().flat_map(|name| [format!("{name}.local"), name]));
    names.extend(lan_addresses().iter().map(ToString::to_string));
    names.extend_from_slice(hosts);
    names.retain(|name| is_host(name));
    let mut params = CertificateParams::new(names).map_err(failed)?;
    params.distinguished_name.push(DnType::CommonName, "Weft site");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    let issuer = Issuer::new(authority(), authority_key);
    let certificate = params.signed_by(&open_key(folder, KEY)?, &issuer).map_err(failed)?;
    write_secret(&folder.tls(CERTIFICATE), &to_pem("CERTIFICATE", certificate.der()))
}

/// The same at each call, so that an issuer needs no parsed certificate.
fn authority() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "Weft site authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn open_key(folder: &Folder, name: &str) -> Result<KeyPair, Error> {
    let path = folder.tls(name);
    let Some(text) = read_optional(&path)? else {
        let key = KeyPair::generate().map_err(failed)?;
        write_secret(&path, &to_pem("PRIVATE KEY", &key.serialize_der()))?;
        return Ok(key);
    };
    let digits = String::from_iter(text.lines().filter(|line| !line.starts_with("-----")));
    let key = BASE64.decode(digits.as_bytes()).ok().and_then(|der| KeyPair::try_from(der).ok());
    key.ok_or_else(|| {
        Error::usage(format!("{} has no key", path.display()))
            .next("remove the folder tls; each login from another machine must then be repeated")
    })
}

fn to_pem(label: &str, der: &[u8]) -> String {
    let lines = String::from_iter(der.chunks(48).map(|bytes| BASE64.encode(bytes) + "\n"));
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn failed(error: rcgen::Error) -> Error {
    Error::failed(format!("cannot create the certificate of the site: {error}"))
}
