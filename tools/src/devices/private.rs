//! Arguments that make a device private.

use std::{net::SocketAddr, path::Path};

use weft_gateway::{
    PrivateDevices,
    device::{DeviceName, Registrar},
};
use weft_sdk::devices::private::no_randomness;

use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Keep the readings at the gateway, and post only sealed batches. Readers need a grant, and
    /// each access leaves a receipt. The device must be claimed under this name
    #[arg(long)]
    pub(crate) private: bool,
    /// UDP address on which the gateway serves the readers of all private devices [default:
    /// unchanged; at first 127.0.0.1:4884, and all interfaces with an advertised host]
    #[arg(long, value_name = "ADDRESS:PORT", requires = "private", value_parser = parse_listen)]
    pub(crate) listen: Option<SocketAddr>,
}

pub(crate) fn parse_listen(text: &str) -> Result<SocketAddr, &'static str> {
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
