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
use weft_gateway::{Addresses, Config, GatewayFiles, config::SealMode};
use weft_node::config::LogConfig;
use weft_sdk::devices::private::ensure_endpoint;

use crate::{
    failure::Failure,
    output::Output,
    program,
    service::{
        gateway::{FileArgs, open, ready},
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
    /// API address of the node to post through; several, separated by commas, fail over [default:
    /// 127.0.0.1:14265, then 127.0.0.1:4811]
    #[arg(long, value_name = "URL", env = "WEFT_NODE")]
    node: Option<String>,
    #[command(flatten)]
    files: FileArgs,
    /// Note that a missing file or directory of the gateway is gone on purpose, and exit
    #[arg(long, value_name = "PATH")]
    forget: Vec<PathBuf>,
    /// Log filter: a level such as debug, or TARGET=LEVEL, separated by commas
    #[arg(long, value_name = "FILTER", default_value = "info")]
    log: String,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    logs::start(Some(&args.log), &LogConfig::default())?;
    let config = args.files.load(args.node.as_deref(), output)?;
    let files = GatewayFiles::of(&config);
    if !args.forget.is_empty() {
        files.forget(&args.forget)?;
        let paths = Vec::from_iter(args.forget.iter().map(|path| path.display().to_string()));
        let text = || format!("the gateway now starts without {}", paths.join(", "));
        return output.show(&json!({ "forgotten": paths }), text);
    }
    // Before a missing file is created anew.
    files.check()?;
    let is_fleet = config.queue.seal == SealMode::Fleet;
    let fleet = is_fleet.then(|| ensure_endpoint(&config.gateway.devices_file)).transpose()?;
    let mut ended = pin!(shutdown_signal());
    let is_stopping = Arc::new(AtomicBool::new(false));
    let gateway = open(config, is_stopping.clone(), output).await?;
    program::warn_if_unoptimised(output);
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
            cause = gateway.failed() => Err(match files.check() {
                Ok(()) => Failure::failed(cause)
                    .next("restart the gateway; all acknowledged messages are on disk"),
                Err(_) => Failure::failed(cause),
            }),
        },
    };
    is_stopping.store(true, Ordering::Relaxed);
    gateway.shutdown().await;
    printed.and(asked)
}
