//! Endpoint for the readers of private devices, in `private.toml` beside the registry.

use std::{net::SocketAddr, path::Path};

use weft_core::message::PeerAddress;
use weft_registry::{PrivateDevices, Registrar};

use crate::{Error, advertise::Advertiser};

/// Returns id and socket of the reader endpoint, and creates the file if it is missing.
pub async fn ensure_endpoint(
    registry: &Path,
    advertiser: &Advertiser,
) -> Result<PeerAddress, Error> {
    if PrivateDevices::load(registry)?.is_none() {
        let listen = advertiser.listen(PrivateDevices::LISTEN).await;
        let registrar = Registrar::open(registry)?;
        if PrivateDevices::load(registry)?.is_none() {
            let mut private = PrivateDevices::generate().ok_or_else(no_randomness)?;
            private.listen = listen;
            registrar.store_private(&private).map_err(Error::failed)?;
        }
    }
    socket(registry)
}

/// Id and socket of the reader endpoint.
pub fn socket(registry: &Path) -> Result<PeerAddress, Error> {
    existing(registry)?.endpoint().map_err(Error::failed)
}

/// Moves the reader endpoint to another socket. Its id stays.
pub(crate) fn listen_at(registry: &Path, listen: SocketAddr) -> Result<(), Error> {
    // Before the lock, which would create files.
    existing(registry)?;
    let registrar = Registrar::open(registry)?;
    let mut private = existing(registry)?;
    private.listen = listen;
    registrar.store_private(&private).map_err(Error::failed)
}

fn existing(registry: &Path) -> Result<PrivateDevices, Error> {
    PrivateDevices::load(registry)?.ok_or_else(|| {
        Error::usage(format!("the gateway of {} has no reader endpoint", registry.display()))
            .next("select its registry, or add a device with `weft device new NAME --private`")
    })
}

pub(super) fn no_randomness() -> Error {
    Error::failed("cannot get random bytes from the system")
}
