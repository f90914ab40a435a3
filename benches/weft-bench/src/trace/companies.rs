//! Companies of the trace benchmark: a packer and its partner, each with its own gateway.

use std::path::Path;

use weft_cli::{failure::Failure, network::ACCOUNTS};
use weft_client::host::{Authorities, EpcisClient};

use crate::{
    gateway::process::{Files, Process},
    process::{command, reserve_ports},
    testnet::Testnet,
};

/// Name of the partner.
pub(super) const SHOP: &str = "shop";
const PACKER: &str = "packer";

/// Starts the packer, and the shop that follows it. `dir` is the folder of the network.
pub(super) async fn start(
    net: &Testnet,
    dir: &Path,
) -> Result<([EpcisClient; 2], [Process; 2]), Failure> {
    let [(owner, _), ..] = ACCOUNTS;
    let node = net.client(0).url();
    let run = async |name: &str, line: String, field| {
        command(&dir.join(name), &format!("{line} --node {node}"), field).await
    };
    let company = async |name: &str| {
        let files = Files::make(Some(&dir.join(name)), 0)?;
        let gateway = Process::start(&files, node, &[]).await?;
        let listen = reserve_ports()?.p2p_address();
        let quota = i64::MAX;
        let new = format!(
            "device new {name} --claim --private --batch --listen {listen} --key ../{owner} \
             --messages {quota} --bytes {quota}"
        );
        let url = format!("http://127.0.0.1:{}/epcis/{name}", gateway.http_port());
        let client =
            EpcisClient::new(&url, &run(name, new, "token").await?, Authorities::default())?;
        Ok::<_, Failure>((client, gateway))
    };
    let (packer, first) = company(PACKER).await?;
    let (shop, second) = company(SHOP).await?;
    command(dir, "key new reader.key", "").await?;
    let reader = command(dir, "address --key reader.key", "address").await?;
    let share = format!("trace share {PACKER} {SHOP} --to {reader} --key ../{owner}");
    let follow = run(PACKER, share, "follow").await?;
    run(SHOP, format!("{} --key ../reader.key", follow.trim_start_matches("weft ")), "").await?;
    Ok(([packer, shop], [first, second]))
}
