//! Private devices: changes `private.toml` beside the registry.
//!
//! Invariant: the file names a device before the registry has its token.

use std::{net::SocketAddr, path::Path};

use weft_core::{address::NetworkKind, message::PeerAddress};
use weft_registry::{DeviceName, PrivateDevices, Registrar, Token, TokenHash};

use crate::{Error, Notes, advertise::Advertiser};

/// A new token, with the values that depend on whether its device is private.
pub struct Credential {
    pub token: Token,
    pub hash: TokenHash,
    /// For a private device: the endpoint for readers, as `ID@HOST:PORT`.
    pub endpoint: Option<String>,
}

/// The socket for the readers of `registry` if it must change: the default follows the advertised
/// host, and any other socket is the choice of the operator.
pub async fn advertised_listen(
    registry: &Path,
    advertiser: &Advertiser,
) -> Result<Option<SocketAddr>, Error> {
    if PrivateDevices::load(registry)?.is_some_and(|file| file.listen != PrivateDevices::LISTEN) {
        return Ok(None);
    }
    let listen = advertiser.listen(PrivateDevices::LISTEN).await;
    Ok(Some(listen).filter(|listen| *listen != PrivateDevices::LISTEN))
}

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
pub fn listen_at(registry: &Path, listen: SocketAddr) -> Result<(), Error> {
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

fn endpoint_text(private: &PrivateDevices) -> Result<String, Error> {
    let socket = private.endpoint().map_err(Error::failed)?;
    Ok(Advertiser::offline(NetworkKind::Test, Notes::NONE)?.reader_endpoint(socket).to_string())
}

impl Credential {
    pub fn generate(registry: &Path, name: &DeviceName) -> Result<Self, Error> {
        let token = Token::generate().ok_or_else(no_randomness)?;
        let private = PrivateDevices::load(registry)?.filter(|file| file.devices.contains(name));
        let Some(private) = private else {
            return Ok(Self { hash: token.hash(), token, endpoint: None });
        };
        let endpoint = Some(endpoint_text(&private)?);
        Ok(Self { hash: PrivateDevices::token_hash(&token), token, endpoint })
    }
}

pub fn no_randomness() -> Error {
    Error::failed("cannot get random bytes from the system")
}
