//! `weft device endpoint`: shows or changes the endpoint at which a gateway serves readers.

use std::net::SocketAddr;

use serde_json::json;
use weft_sdk::devices::{private::listen_at, registry::RegistryAccess};

use super::entry::parse_listen;
use crate::{failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// New UDP address, such as 0.0.0.0:4884 for all interfaces; shares with another port stop
    /// working
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(
    registry: &RegistryAccess,
    args: &Args,
    output: Output,
) -> Result<(), Failure> {
    let advertiser = args.target.advertiser(output)?;
    if let Some(listen) = args.listen {
        listen_at(registry.file("a route moves the endpoint only with a new device")?, listen)?;
    }
    let socket = registry.socket().await?;
    let endpoint = registry.reader_endpoint(socket, &advertiser);
    output.show(&json!({ "gateway": endpoint, "listen": socket.address }), || {
        format!("listens {}\nreaders use --gateway {endpoint}", socket.address)
    })
}
