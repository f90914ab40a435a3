//! The endpoint of the gateway at which a user reads private streams.

use std::{net::Ipv4Addr, path::Path};

use weft_api::FixedPeer;
use weft_core::address::Address;
use weft_registry::PrivateDevices;
use weft_text::argument::GATEWAY;

use super::lookup;
use crate::{Error, devices::names::is_url};

/// The endpoint at which the user reads `device`, or its own devices. `registry` can be a URL.
pub async fn default_endpoint(
    registry: &Path,
    device: Option<Address>,
) -> Result<FixedPeer, Error> {
    if is_url(registry) {
        lookup::endpoint(registry, device).await
    } else {
        local_endpoint(registry)
    }
}

/// The endpoint of the gateway that reads the file `registry`, for a reader on this machine.
pub(super) fn local_endpoint(registry: &Path) -> Result<FixedPeer, Error> {
    let private = PrivateDevices::load(registry)?.ok_or_else(|| {
        let path = PrivateDevices::path(registry);
        Error::usage(format!("no gateway is selected, and {} does not exist", path.display()))
            .next(format!("pass {GATEWAY:#}; `weft device new --private` printed the value"))
    })?;
    let mut endpoint = private.endpoint()?;
    if endpoint.address.ip().is_unspecified() {
        endpoint.address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    format!("{}@{}", endpoint.id, endpoint.address).parse().map_err(Error::usage)
}
