//! Start of a gateway, for `weft gateway` and `weft dev`.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use serde_json::json;
use weft_core::keys::Sign as _;
use weft_gateway::{Addresses, Config, Gateway, StartError};
use weft_keys::RetryingKey;

use crate::{devices::names::GATEWAY_FILE, failure::Failure, key_source, output::Output};

/// Opens a gateway and creates its key file if it is missing. The gateway waits for an agent or a
/// token that does not sign, until `is_stopping` is set.
pub(crate) async fn open(
    config: Config,
    is_stopping: Arc<AtomicBool>,
    output: Output,
) -> Result<Gateway, Failure> {
    let file = &config.gateway.key_file;
    if key_source::create_missing_file(file)? {
        output.note(&format!("created the gateway's key in {}; keep the file", file.display()));
    }
    let key =
        RetryingKey::new(key_source::open(file)?, move || is_stopping.load(Ordering::Relaxed));
    let id = format!("{}\n", key.public_key().id());
    let id_file = config.gateway.devices_file.with_file_name(GATEWAY_FILE);
    let gateway =
        Gateway::open(config, Arc::new(key)).await.map_err(|error| not_started(&error))?;
    // The folder may be read-only. Commands then ask for the account of the gateway.
    let _ = weft_durable::replace_file(&id_file, id.as_bytes());
    Ok(gateway)
}

fn not_started(error: &StartError) -> Failure {
    match error {
        StartError::Registry(_) | StartError::Node(_) | StartError::Tls(_) => Failure::usage(error),
        StartError::Listen { .. } => Failure::failed(error).next(
            "stop the program that uses this address, or set another one, such as \
                  --set mqtt.listen=ADDRESS:PORT",
        ),
        StartError::Queue { .. } => Failure::failed(error)
            .next("remove that cause, or select another directory with --data-dir DIR"),
        StartError::Thread(_) => Failure::failed(error),
    }
}

/// The addresses of all listeners, as JSON.
pub(crate) fn ready(addresses: Addresses) -> serde_json::Value {
    let Addresses { mqtt, mqtts, http, https, coap } = addresses;
    json!({ "event": "ready", "mqtt": mqtt, "mqtts": mqtts, "http": format!("http://{http}"),
        "https": https.map(|https| format!("https://{https}")), "coap": format!("coap://{coap}") })
}
