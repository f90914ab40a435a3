//! `weft gateway`: runs a gateway until it gets a shutdown signal.
//!
//! Invariant: the only line on standard output is printed when all listeners are open, and contains
//! their addresses. All acknowledged messages are on disk when the command returns. The command
//! ends by itself, with exit code 1, only if the gateway cannot recover without a restart.

use std::{
    path::PathBuf,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use serde_json::json;
use weft_gateway::{Addresses, Config, config::SealMode};
use weft_node::{Setting, config::LogConfig};

use crate::{
    args::parse_setting,
    devices::private::ensure_endpoint,
    failure::Failure,
    output::Output,
    service::{
        gateway::{follow_device_commands, load, open, ready},
        logs,
    },
    signals::shutdown_signal,
};

/// Last paragraph of `weft gateway --help`: how devices connect.
fn after_help() -> String {
    let Config { mqtt, http, coap, .. } = Config::default();
    let (mqtt, http, coap) = (mqtt.listen, http.listen, coap.listen);
    format!(
        "`weft device new NAME` adds a device and prints its TOKEN. Devices publish to the stream \
         NAME/STREAM in one of these ways.\n\
         MQTT at {mqtt}: user NAME, password TOKEN, topic up/NAME/STREAM\n\
         HTTP at {http}: POST /up/NAME/STREAM with the header `Authorization: Bearer TOKEN`\n\
         CoAP at {coap}: POST /up/NAME/STREAM?token=TOKEN\n\
         InfluxDB clients: the URL http://{http}, and TOKEN as token or password\n\
         Readers subscribe to the MQTT topic weft/STREAM, with a reader token as password if the \
         node needs one.\n\
         These are the default addresses. Others are set with mqtt.listen, http.listen and \
         coap.listen."
    )
}

#[derive(Debug, clap::Args)]
#[command(after_help = after_help())]
pub(crate) struct Args {
    /// Configuration file (TOML) with the same settings as --set [default: none]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// API address of the node to post through; several, separated by commas, fail over [default:
    /// 127.0.0.1:14265, then 127.0.0.1:4811]
    #[arg(long, value_name = "URL", env = "WEFT_NODE")]
    node: Option<String>,
    /// Registry file with the devices, created by `weft device`
    #[arg(long, value_name = "FILE")]
    devices: Option<String>,
    /// Directory of the message queue
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Key file of the gateway, created if it is missing; or a key URI
    #[arg(long, value_name = "FILE")]
    key: Option<String>,
    /// Override any setting; the error for an unknown name lists the existing ones
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
    /// Log filter: a level such as debug, or TARGET=LEVEL, separated by commas
    #[arg(long, value_name = "FILTER", default_value = "info")]
    log: String,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    logs::start(Some(&args.log), &LogConfig::default())?;
    let (_, mut config) = load(args.config.as_deref(), &args.settings())?;
    if args.devices.is_none() {
        follow_device_commands(&mut config, output);
    }
    let is_fleet = config.queue.seal == SealMode::Fleet;
    let fleet = is_fleet.then(|| ensure_endpoint(&config.gateway.devices_file)).transpose()?;
    let mut ended = pin!(shutdown_signal());
    let is_stopping = Arc::new(AtomicBool::new(false));
    let gateway = open(config, is_stopping.clone(), output).await?;
    let addresses = gateway.addresses();
    let mut value = ready(addresses);
    if let (Some(fields), Some(endpoint)) = (value.as_object_mut(), &fleet) {
        fields.insert("fleet".to_owned(), json!(endpoint));
    }
    let printed = output.show(&value, || {
        let Addresses { mqtt, http, coap, .. } = addresses;
        let fleet = fleet.map(|endpoint| format!(", fleet {endpoint}")).unwrap_or_default();
        format!("ready: MQTT {mqtt}, HTTP {http}, CoAP {coap}{fleet}")
    });
    let asked = match &printed {
        Err(_) => Ok(()),
        Ok(()) => tokio::select! {
            asked = ended.as_mut() => asked,
            cause = gateway.failed() => Err(Failure::failed(cause)
                .next("restart the gateway; all acknowledged messages are on disk")),
        },
    };
    is_stopping.store(true, Ordering::Relaxed);
    gateway.shutdown().await;
    printed.and(asked)
}

impl Args {
    fn settings(&self) -> Vec<Setting> {
        let flags = [
            ("gateway.node", &self.node),
            ("gateway.devices_file", &self.devices),
            ("gateway.data_dir", &self.data_dir),
            ("gateway.key_file", &self.key),
        ];
        let given = flags
            .into_iter()
            .filter_map(|(key, value)| value.as_deref().map(|value| Setting::new(key, value)));
        given.chain(self.set.iter().cloned()).collect()
    }
}
