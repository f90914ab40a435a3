//! Trial of settings: a changed setting must work before the site stores it.
//!
//! Only changes are tried. A file that was lost later must not keep the site from its start.

use std::path::Path;

use weft_api::Authorities;
use weft_sdk::{Error, site::finder::SERVICE_FOLDER};
use weft_tls::CertificateFiles;

use crate::{folder::Folder, settings::SiteSettings, sockets::Transport, tls};

/// The folders that the unit of the service hides, with `ProtectHome` and `PrivateTmp`.
const HIDDEN_FROM_SERVICE: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// Refuses `settings` if a difference from `before` cannot work. Returns notes on the others.
pub(crate) fn try_changes(
    folder: &Folder,
    settings: &SiteSettings,
    before: Option<&SiteSettings>,
) -> Result<Vec<String>, Error> {
    settings.check(folder)?;
    settings.check_ports(before)?;
    let changed = |key: &str| {
        settings.value_of(key).filter(|value| before.and_then(|it| it.value_of(key)) != Some(value))
    };
    for (key, path) in settings.files().filter(|(key, _)| changed(key).is_some()) {
        require_visible(folder, key, path)?;
    }
    if let Some(file) = changed("gateway.gateway.ca_file") {
        Authorities::load(file.as_ref()).map_err(Error::usage)?;
    }
    if let Some(file) = changed("node.market.key_file") {
        weft_sdk::key_source::open(file.as_ref())?;
    }
    for part in ["gateway", "node"] {
        let certificate = format!("{part}.tls.certificate_file");
        let key = format!("{part}.tls.key_file");
        let lacks_key =
            settings.value_of(&certificate).is_some() && settings.value_of(&key).is_none();
        let had_key = before.is_some_and(|before| before.value_of(&key).is_some());
        if changed(&certificate).is_none() && changed(&key).is_none() && !(lacks_key && had_key) {
            continue;
        }
        let Some(files) = settings.value_of(&certificate).zip(settings.value_of(&key)) else {
            return Err(Error::usage("a certificate needs two files; nothing was changed")
                .next(format!("pass both --set {certificate}=FILE and --set {key}=FILE")));
        };
        try_certificate(&CertificateFiles { certificate: files.0.into(), key: files.1.into() })?;
    }
    try_node_port(folder, settings, before)?;
    Ok(Vec::from_iter(other_name(folder, settings, before)))
}

fn try_certificate(files: &CertificateFiles) -> Result<(), Error> {
    tls::try_supplied(files).map(drop).map_err(|cause| {
        Error::usage(format!("{cause}; nothing was changed")).next(
            "name the PEM files of a valid chain and of its key, which the user of the site can \
             read; for the service, copy them into the folder of the site",
        )
    })
}

/// With a certificate of its own, the node opens a further port.
fn try_node_port(
    folder: &Folder,
    settings: &SiteSettings,
    before: Option<&SiteSettings>,
) -> Result<(), Error> {
    let listen_of = |settings: &SiteSettings| {
        let node = settings.node(folder).ok()?;
        node.tls.is_on().then_some(node.api.tls_listen)
    };
    let Some(listen) = listen_of(settings) else { return Ok(()) };
    let is_own = settings.has_port(Transport::Tcp, listen.port());
    if before.and_then(listen_of) == Some(listen) && !is_own {
        return Ok(());
    }
    let cause = match weft_tls::bind_tcp(listen) {
        Err(error) => error.to_string(),
        Ok(_) if is_own => "the site has that port".to_owned(),
        Ok(_) => return Ok(()),
    };
    Err(Error::usage(format!("the node cannot listen on {listen}: {cause}"))
        .next("choose another address with --set node.api.tls_listen=ADDRESS:PORT"))
}

/// The first start of the service runs outside of its unit, and sees more files.
fn require_visible(folder: &Folder, key: &str, path: &Path) -> Result<(), Error> {
    let target = path.canonicalize().unwrap_or_default();
    let is_hidden = |hidden: &&str| path.starts_with(hidden) || target.starts_with(hidden);
    match HIDDEN_FROM_SERVICE.into_iter().find(is_hidden) {
        Some(hidden) if folder.path() == Path::new(SERVICE_FOLDER) => {
            let cause = format!("the service cannot read {key} in {hidden}; nothing was changed");
            Err(Error::usage(cause).next(format!("copy the file into {SERVICE_FOLDER}")))
        }
        _ => Ok(()),
    }
}

/// The warning about a new host or certificate, if the two do not fit.
fn other_name(
    folder: &Folder,
    settings: &SiteSettings,
    before: Option<&SiteSettings>,
) -> Option<String> {
    let files = tls::supplied(folder, settings)?;
    let is_same = |before: &SiteSettings| {
        before.host == settings.host
            && before.public_url() == settings.public_url()
            && tls::supplied(folder, before).as_ref() == Some(&files)
    };
    if before.is_some_and(is_same) {
        return None;
    }
    let served = tls::try_supplied(&files).ok()?;
    let fits = settings.host.as_deref().is_some_and(|host| served.covers(host))
        || settings.public_url().is_some_and(|url| served.covers(url.host()));
    (!fits).then(|| {
        "warning: the supplied certificate serves only its own names, and links name another \
         host; pass one of those names with --host NAME"
            .to_owned()
    })
}
