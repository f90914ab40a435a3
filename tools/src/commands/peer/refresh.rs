//! `weft peer refresh`: fetches the state proofs of a device or a person, and of their Grants.

use std::path::PathBuf;

use serde_json::json;
use weft_api::machine_time;
use weft_text::{
    format::{device_state, span},
    ids::ShortId,
};

use super::DeviceArgs;
use crate::{failure::Failure, output::Output, peers::proofs::Refresh, target::Target};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Trusted genesis or committee file [default: that of the credentials, or that of `weft
    /// committee trust` if it is newer; else the genesis of the node]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Also prove this grant, now and in later runs: a grant to anyone, or the parent of a token
    #[arg(long = "grant", value_name = "ID")]
    grants: Vec<ShortId>,
    #[command(flatten)]
    device: DeviceArgs,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let address = args.device.address()?;
    let path = &args.device.credentials;
    let committee = args.committee.as_deref();
    let refresh = Refresh { path, address, committee, grants: &args.grants, peer: None };
    let file = refresh.run(&node, output).await?;
    let (device, time) = file.own_state()?;
    let text = address.text(file.trust.kind);
    let name = path.display();
    let count = file.grants.len();
    let genesis = file.trust.genesis;
    let state = device.as_ref().map(device_state);
    let value = json!({
        "file": name.to_string(), "address": text, "state": state,
        "time": time.as_millis(), "grants": count, "genesis": genesis.to_string(),
    });
    output.show(&value, || {
        let own =
            state.map_or(format!("account    {text}"), |it| format!("device     {text}, {it}"));
        format!(
            "saved      {name}: state of {} ago\n{own}\ngrants     {count}\ngenesis    {genesis}",
            span(machine_time().since(time).as_millis()),
        )
    })
}
