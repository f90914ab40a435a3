//! Private devices: changes `private.toml` beside the registry.
//!
//! Invariant: the file names a device before the registry has its token.

use std::path::Path;

use weft_registry::{DeviceName, PrivateDevices, Registrar, Token, TokenHash};

use crate::Error;

/// A new token, with the values that depend on whether its device is private.
pub struct Credential {
    pub token: Token,
    pub hash: TokenHash,
    /// For a private device: the endpoint for readers, as `ID@ADDRESS:PORT`.
    pub endpoint: Option<String>,
}

/// Returns the endpoint for readers as `ID@ADDRESS:PORT`, and creates the file if it is missing.
pub fn ensure_endpoint(registry: &Path) -> Result<String, Error> {
    if let Some(private) = PrivateDevices::load(registry)? {
        return endpoint_text(&private);
    }
    let registrar = Registrar::open(registry)?;
    let private = PrivateDevices::load(registry)?.or_else(PrivateDevices::generate);
    let private = private.ok_or_else(no_randomness)?;
    registrar.store_private(&private).map_err(Error::failed)?;
    endpoint_text(&private)
}

fn endpoint_text(private: &PrivateDevices) -> Result<String, Error> {
    let endpoint = private.endpoint().map_err(Error::failed)?;
    Ok(format!("{}@{}", endpoint.id, endpoint.address))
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
