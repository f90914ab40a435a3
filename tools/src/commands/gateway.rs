//! `weft gateway`: runs a gateway until it gets a shutdown signal.
//!
//! Invariant: the only line on standard output is printed when all listeners are open, and contains
//! their addresses and whether a node answers. All acknowledged messages are on disk when the
//! command returns. The command ends by itself, with exit code 1, only if the gateway cannot
//! recover without a restart.

use std::{
    path::PathBuf,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use serde_json::json;
use weft_api::FixedPeer;
use weft_core::{address::NetworkKind, keys::Sign as _};
use weft_gateway::{Addresses, Config, Gateway, GatewayFiles, config::SealMode, hosted::Host};
use weft_node::config::LogConfig;
use weft_sdk::{
    Error, Settings,
    addresses::{self, remembered_kind},
    advertise::{Advertiser, PROBE_TIME, without_login},
    devices::private::ensure_endpoint,
    key_source,
    session::key_check::require_in_force,
};
use weft_text::labels;

use crate::{
    failure::Failure,
    output::Output,
    program,
    service::{
        gateway::{FileArgs, open, ready},
        logs, readiness,
    },
    signals::listen_for_shutdown,
};

/// Last paragraph of `weft gateway --help`: how devices connect.
fn after_help() -> String {
    let Config { mqtt, http, coap, .. } = Config::default();
    let mqtt = mqtt.listen;
    let http = http.listen;
    let coap = coap.listen;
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
    /// that of the context, or 127.0.0.1:14265, then 127.0.0.1:4811]
    #[arg(long, value_name = "URL", env = "WEFT_NODE")]
    node: Option<String>,
    #[command(flatten)]
    files: FileArgs,
    /// Note that a missing file or directory of the gateway is gone on purpose, and exit
    #[arg(long, value_name = "PATH")]
    forget: Vec<PathBuf>,
    /// Choose the account for which the gateway posts with its key, and exit
    #[arg(long, value_name = "ADDRESS", conflicts_with = "forget")]
    account: Option<String>,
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
    let mut settings = Settings::default().with_nodes(&config.gateway.node);
    settings.ca_file = Some(config.gateway.ca_file.clone()).filter(|file| *file != PathBuf::new());
    if let Some(account) = &args.account {
        return choose_account(account, &config, &settings, output).await;
    }
    let fleet = fleet_endpoint(&config, &settings, output).await?;
    let is_stopping = Arc::new(AtomicBool::new(false));
    let gateway = open(config, Host::default(), is_stopping.clone(), output).await?;
    let mut ended = pin!(listen_for_shutdown());
    program::warn_if_unoptimised(output);
    readiness::report(output);
    let printed = show_ready(gateway.addresses(), fleet, &settings, output).await;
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

async fn choose_account(
    text: &str,
    config: &Config,
    settings: &Settings,
    output: Output,
) -> Result<(), Failure> {
    let key = key_source::open(&config.gateway.key_file)?.public_key().id();
    let node = settings.node_client()?;
    let kind = node.kind().await?;
    let account = addresses::parse(&labels::resolve(text)?, kind, Error::usage)?;
    let address = account.text(kind);
    let dir = config.gateway.data_dir.display();
    require_in_force(&node, &address, key).await?;
    Gateway::choose_account(config, key, account, kind).map_err(|error| {
        Failure::failed(format!("cannot write to {dir}: {error}"))
            .next("select the queue of the gateway with --data-dir DIR, as the user of the gateway")
    })?;
    let value = json!({ "account": address, "key": key.to_string() });
    output.show(&value, || format!("from its next start on, the gateway posts for {address}"))
}

/// The endpoint for the readers of a fleet gateway.
async fn fleet_endpoint(
    config: &Config,
    settings: &Settings,
    output: Output,
) -> Result<Option<FixedPeer>, Failure> {
    if config.queue.seal != SealMode::Fleet {
        return Ok(None);
    }
    let kind = remembered_kind(settings).unwrap_or(NetworkKind::Test);
    let advertiser = Advertiser::saved(&settings.node_client()?, kind, output.notes())?;
    let socket = ensure_endpoint(&config.gateway.devices_file, &advertiser).await?;
    Ok(Some(advertiser.reader_endpoint(socket)))
}

async fn show_ready(
    addresses: Addresses,
    fleet: Option<FixedPeer>,
    settings: &Settings,
    output: Output,
) -> Result<(), Failure> {
    let client = settings.node_client()?;
    let answers = client.genesis_of_each(PROBE_TIME).await;
    let node = answers.iter().find_map(|(url, genesis)| genesis.map(|_| without_login(url)));
    if node.is_none() {
        let urls = Vec::from_iter(answers.iter().map(|(url, _)| without_login(url))).join(" or ");
        output.note(&format!(
            "warning: no node answers at {urls}, so messages stay in the queue; start the node, or \
             select one with --node URL"
        ));
    }
    let mut value = ready(addresses);
    if let Some(fields) = value.as_object_mut() {
        fields.insert("node".to_owned(), json!(node));
        fields.extend(fleet.as_ref().map(|endpoint| ("fleet".to_owned(), json!(endpoint))));
    }
    output.show(&value, || {
        let Addresses { mqtt, http, coap, .. } = addresses;
        let fleet = fleet.map(|endpoint| format!(", fleet {endpoint}")).unwrap_or_default();
        let listeners = format!("MQTT {mqtt}, HTTP {http}, CoAP {coap}{fleet}");
        match node {
            Some(url) => format!("ready: {listeners}, node {url}"),
            None => format!("ready without a node: {listeners}"),
        }
    })
}
