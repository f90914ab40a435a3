//! Preflight: reads the files that the settings name, without a write, a listener or a request.

use std::path::Path;

use weft_api::{Authorities, NodeClient};
use weft_registry::Reports;
use weft_tls::ServedCertificate;

use crate::{
    Clock, Config, Gateway, GatewayFiles, StartError, config::GatewayConfig,
    device::DeviceDirectory, hosted::Host,
};

impl Gateway {
    /// Checks the node's URL, the certificates and the files of the devices, as a start does.
    pub fn check(config: &Config) -> Result<(), StartError> {
        check_data_dir(&config.gateway.data_dir)?;
        GatewayFiles::of(config).check_listed()?;
        node(&config.gateway)?;
        Tls::open(config)?;
        DeviceDirectory::open(&config.gateway.devices_file, Clock::default(), None)?;
        Reports::load(&config.gateway.devices_file)?;
        weft_registry::Retentions::load(&config.gateway.devices_file)?;
        Ok(())
    }
}

/// Refuses a path without an absolute form, at which the database would panic.
pub(crate) fn check_data_dir(dir: &Path) -> Result<(), StartError> {
    std::path::absolute(dir).map(drop).map_err(|error| StartError::Queue {
        dir: dir.display().to_string(),
        cause: error.to_string(),
    })
}

/// TLS configuration of MQTT and HTTP.
pub(crate) struct Tls {
    pub(crate) mqtt: tokio_rustls::TlsAcceptor,
    pub(crate) http: tokio_rustls::TlsAcceptor,
    pub(crate) certificate: ServedCertificate,
}

impl Tls {
    pub(crate) fn open(config: &Config) -> Result<Option<Self>, StartError> {
        if !config.tls.is_on() {
            return Ok(None);
        }
        let certificate = &config.tls.certificate_file;
        let key = &config.tls.key_file;
        let certificate = ServedCertificate::open(certificate, key)
            .map_err(|error| StartError::Tls(error.to_string()))?;
        Ok(Some(Self::of(certificate)))
    }

    /// Prefers the certificates of a site.
    pub(crate) fn open_hosted(config: &Config, host: &Host) -> Result<Option<Self>, StartError> {
        match &host.certificate {
            Some(certificate) => Ok(Some(Self::of(certificate.clone()))),
            None => Self::open(config),
        }
    }

    fn of(certificate: ServedCertificate) -> Self {
        let mqtt = certificate.device_acceptor(&[b"mqtt"]);
        let http = certificate.device_acceptor(&[b"http/1.1"]);
        Self { mqtt, http, certificate }
    }
}

pub(crate) fn node(config: &GatewayConfig) -> Result<NodeClient, StartError> {
    let authorities = match config.ca_file.as_os_str().is_empty() {
        true => Authorities::default(),
        false => Authorities::load(&config.ca_file)
            .map_err(|error| StartError::Tls(error.to_string()))?,
    };
    // The queue binds a gateway to its network.
    let node = NodeClient::with_authorities(&config.node, authorities)?.with_fixed_network();
    let trusted = config.devices_file.with_file_name(weft_registry::TRUSTED_FILE);
    let node = node.with_trusted_recovery(weft_keys::committee_file::watch_recovery(trusted));
    Ok(node.with_warnings(|warning| tracing::warn!("{warning}")))
}
