//! Private devices: changes `private.toml` beside the registry.
//!
//! Invariant: the file names a device before the registry has its token.

use std::{net::SocketAddr, path::Path};

use weft_gateway::{
    PrivateDevices,
    device::{DeviceName, Registrar, Token, TokenHash},
};

use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Keep the readings at the gateway, and post only sealed batches. Readers need a grant, and
    /// each access leaves a receipt. The device must be claimed under this name
    #[arg(long)]
    pub(crate) private: bool,
    /// UDP address on which the gateway serves the readers of all private devices [default:
    /// unchanged, at first 127.0.0.1:4884]
    #[arg(long, value_name = "ADDRESS:PORT", requires = "private", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
}

/// A new token, with the values that depend on whether its device is private.
pub(crate) struct Credential {
    pub(crate) token: Token,
    pub(crate) hash: TokenHash,
    /// For a private device: the endpoint for readers, as `ID@ADDRESS:PORT`.
    pub(crate) endpoint: Option<String>,
}

fn parse_listen(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse().ok().filter(|address: &SocketAddr| address.port() != 0);
    address.ok_or("expected an IP address with a port other than 0, such as 0.0.0.0:4884")
}

impl Args {
    /// Makes `name` private if the arguments say so.
    pub(crate) fn apply(
        &self,
        registrar: &Registrar,
        registry: &Path,
        name: &DeviceName,
    ) -> Result<(), Failure> {
        if !self.private {
            return Ok(());
        }
        let private = PrivateDevices::load(registry)?.or_else(PrivateDevices::generate);
        let mut private = private.ok_or_else(no_randomness)?;
        private.listen = self.listen.unwrap_or(private.listen);
        private.devices.insert(name.clone());
        registrar.store_private(&private).map_err(Failure::failed)
    }
}

/// Returns the endpoint for readers as `ID@ADDRESS:PORT`, and creates the file if it is missing.
pub(crate) fn ensure_endpoint(registry: &Path) -> Result<String, Failure> {
    if let Some(private) = PrivateDevices::load(registry)? {
        return endpoint_text(&private);
    }
    let registrar = Registrar::open(registry)?;
    let private = PrivateDevices::load(registry)?.or_else(PrivateDevices::generate);
    let private = private.ok_or_else(no_randomness)?;
    registrar.store_private(&private).map_err(Failure::failed)?;
    endpoint_text(&private)
}

fn endpoint_text(private: &PrivateDevices) -> Result<String, Failure> {
    let endpoint = private.endpoint()?;
    Ok(format!("{}@{}", endpoint.id, endpoint.address))
}

impl Credential {
    pub(crate) fn generate(registry: &Path, name: &DeviceName) -> Result<Self, Failure> {
        let token = Token::generate().ok_or_else(no_randomness)?;
        let private = PrivateDevices::load(registry)?.filter(|file| file.devices.contains(name));
        let Some(private) = private else {
            return Ok(Self { hash: token.hash(), token, endpoint: None });
        };
        let endpoint = Some(endpoint_text(&private)?);
        Ok(Self { hash: PrivateDevices::token_hash(&token), token, endpoint })
    }
}

fn no_randomness() -> Failure {
    Failure::failed("cannot get random bytes from the system")
}
