//! `weft device pair`: the pairing button of a device that runs `weft`.

use std::path::PathBuf;

use serde_json::json;
use tokio::time::sleep;
use weft_client::{
    host::{codes, machine_time},
    pairing::{PAIRING_TIME, PairingResponder, PairingTopic},
};
use weft_gateway::device::DeviceName;
use weft_sdk::{account::address_of, key_source};

use super::pairing::{GatewayArgs, POLL_PAUSE, gateway_failure};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of this device at its gateway
    name: DeviceName,
    /// Key file of this device
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Token of this device; prefer the variable, which other users cannot see
    #[arg(long, value_name = "TOKEN", env = "WEFT_DEVICE_TOKEN", hide_env_values = true)]
    token: String,
    #[command(flatten)]
    gateway: GatewayArgs,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let key = key_source::open(&args.key)?;
    let name = args.name.as_str();
    let failed = |error| gateway_failure(&args.gateway.gateway, error);
    let gateway = args.gateway.client()?.with_token(&args.token);
    let mut device = PairingResponder::new(address_of(Some(&args.key))?, None);
    let start = machine_time();
    device.start_pairing(start);
    output.note("in pairing mode for 2 minutes; run `weft device claim` or `weft device presence`");
    for topic in [PairingTopic::Claim, PairingTopic::Presence].into_iter().cycle() {
        let request = gateway.take_request(name, topic).await.map_err(failed)?;
        let now = machine_time();
        if now >= start + PAIRING_TIME {
            break;
        }
        let Some(request) = request else {
            sleep(POLL_PAUSE).await;
            continue;
        };
        let answer = device.handle_request(topic, &request, &*key, now);
        match gateway.answer(name, topic, &answer.map_err(Failure::failed)?).await {
            Err(error) if error.has_code(codes::NO_REQUEST) => continue,
            answered => answered.map_err(failed)?,
        }
        if device.signed() == Some((topic, &request)) {
            let topic = topic.as_str();
            let value = json!({ "device": name, "signed": topic });
            return output.show(&value, || format!("signed     {topic} request for {name}"));
        }
    }
    Err(Failure::new(Exit::NotFound, "the pairing mode ended without a request")
        .next("run this command again, and `weft device claim` within 2 minutes"))
}
