//! TLS of a site: a lasting authority, its certificates, and a supplied certificate beside them.
//!
//! Logins and tickets name the authority, so they outlast a new address of the machine. A browser
//! remembers the exact certificate that its user has accepted. So addresses that come and go have
//! a certificate of their own, and a certificate changes only for a name that it lacks.

mod issue;
#[cfg(test)]
mod tests;

use std::{net::IpAddr, time::Duration};

use weft_api::{Authorities, machine_time};
use weft_sdk::Error;
use weft_text::format::date;
use weft_tls::{CertificateFiles, ServedCertificate, SiteCertificates};

use self::issue::{Name, Wanted};
use crate::{
    access::Access,
    folder::{Folder, cannot_use},
    hosts::{lan_addresses, machine_addresses, machine_name},
    settings::SiteSettings,
    site::{Site, next_look},
};

pub(crate) const AUTHORITY: &str = "authority.pem";
pub(crate) const CERTIFICATE: &str = "certificate.pem";
pub(crate) const KEY: &str = "key.pem";

/// The certificate for the addresses that come and go.
pub(crate) const SPARE: &str = "addresses.pem";

/// Pause between two looks at the addresses of the machine.
const ADDRESS_PAUSE: Duration = Duration::from_secs(2);

/// Brings the certificates up to date, and first creates a missing authority. A running gateway
/// loads a new certificate by itself.
pub(crate) fn renew(
    folder: &Folder,
    settings: &SiteSettings,
    access: &Access,
) -> Result<(), Error> {
    issue::certify(folder, &wanted(settings, access))
}

/// Follows the addresses of the machine, until the future is dropped.
pub(crate) async fn follow(site: &Site) -> ! {
    let Ok(settings) = site.settings() else { std::future::pending().await };
    let mut covered = None;
    let mut has_failed = false;
    loop {
        let wanted = wanted(settings, &site.access.get());
        if covered.as_ref() != Some(&wanted) {
            let result = issue::certify(&site.plan.folder, &wanted);
            match &result {
                Ok(()) => covered = Some(wanted),
                Err(_) if has_failed => {}
                Err(error) => tracing::warn!(%error, "the certificate lacks a new address"),
            }
            has_failed = result.is_err();
        }
        next_look(&site.node, ADDRESS_PAUSE).await;
    }
}

fn wanted(settings: &SiteSettings, access: &Access) -> Wanted {
    let mut hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).to_vec();
    hosts.extend(machine_name().into_iter().flat_map(|name| [format!("{name}.local"), name]));
    hosts.extend(settings.host.iter().chain(&access.hosts).cloned());
    hosts.extend(settings.public_url().map(|url| url.host().to_owned()));
    let main = Vec::from_iter(hosts.iter().filter_map(|host| Name::parse(host)));
    let mut wanted = Wanted { main, spare: Vec::new() };
    for address in machine_addresses() {
        let names = if address.is_lasting() { &mut wanted.main } else { &mut wanted.spare };
        names.push(Name::Address(address.ip));
    }
    wanted
}

/// The certificates for the ports of the gateway.
pub(crate) fn open(folder: &Folder, settings: &SiteSettings) -> Result<ServedCertificate, Error> {
    let own = |name| CertificateFiles { certificate: folder.tls(name), key: folder.tls(KEY) };
    let host = settings.host.as_deref().and_then(|host| host.parse::<IpAddr>().ok());
    let certificates = SiteCertificates {
        main: own(CERTIFICATE),
        spare: own(SPARE),
        supplied: supplied(folder, settings),
        pinned_alpn: Authorities::PINNED_ALPN,
        forwarded: host.filter(|host| !lan_addresses().contains(host)),
    };
    certificates.open().map_err(Error::failed)
}

/// The certificate of the site's authority, as PEM.
pub(crate) fn read_authority(folder: &Folder) -> Result<String, Error> {
    let path = folder.tls(AUTHORITY);
    weft_durable::read_text(&path).map_err(|error| cannot_use(&path, &error))
}

/// Whether one of the site's own certificates is for `host`.
pub(crate) fn own_covers(folder: &Folder, host: &str) -> bool {
    [CERTIFICATE, SPARE].into_iter().any(|name| {
        let served = ServedCertificate::open(&folder.tls(name), &folder.tls(KEY));
        served.is_ok_and(|served| served.covers(host))
    })
}

/// The files that the owner has named in `gateway.tls`.
pub(crate) fn supplied(folder: &Folder, settings: &SiteSettings) -> Option<CertificateFiles> {
    let tls = settings.gateway(folder).ok()?.tls.clone();
    let files = CertificateFiles { certificate: tls.certificate_file, key: tls.key_file };
    (files.certificate != folder.tls(CERTIFICATE)).then_some(files)
}

/// Opens a supplied certificate. Fails with the reason why no client would accept it.
pub(crate) fn try_supplied(files: &CertificateFiles) -> Result<ServedCertificate, String> {
    let served = ServedCertificate::open(&files.certificate, &files.key);
    let served = served.map_err(|error| error.to_string())?;
    let path = files.certificate.display();
    if let Some(end) = served.expiry_ms().filter(|end| *end < machine_time().as_millis()) {
        return Err(format!("the certificate in {path} has expired on {}", date(end)));
    }
    if served.is_early() {
        return Err(format!("the certificate in {path} is not valid yet by this machine's clock"));
    }
    if issue::names_in(&files.certificate).is_some_and(|names| names.is_empty()) {
        return Err(format!("the certificate in {path} names no host (subjectAltName)"));
    }
    Ok(served)
}

/// The warning about a supplied certificate that has become unusable.
pub(crate) fn warning(folder: &Folder, settings: &SiteSettings) -> Option<String> {
    let cause = try_supplied(&supplied(folder, settings)?).err()?;
    Some(format!(
        "{cause}; replace the files, which needs no restart, or stop using them with `weft up \
         --set gateway.tls.certificate_file=`"
    ))
}
