//! `weft device endpoint`: shows or changes the endpoint at which a gateway serves readers.

use std::{net::SocketAddr, path::Path};

use serde_json::json;
use weft_sdk::devices::private::{listen_at, socket};

use crate::{devices::private::parse_listen, failure::Failure, output::Output, target::Target};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// New UDP address, such as 0.0.0.0:4884 for all interfaces; shares with another port stop
    /// working
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(registry: &Path, args: &Args, output: Output) -> Result<(), Failure> {
    let advertiser = args.target.advertiser(output)?;
    args.listen.map(|listen| listen_at(registry, listen)).transpose()?;
    let socket = socket(registry)?;
    let endpoint = advertiser.reader_endpoint(socket);
    output.show(&json!({ "gateway": endpoint, "listen": socket.address }), || {
        format!("listens {}\nreaders use --gateway {endpoint}", socket.address)
    })
}
