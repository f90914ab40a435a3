//! Calls for the devices of a gateway.

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};
use weft_sdk::{Applied, Client, DisableReason, Error, InputSettings, NewDevice};

#[derive(Deserialize)]
#[serde(tag = "operation", rename_all = "snake_case")]
pub(crate) enum Args {
    Add { device: Box<NewDevice> },
    Claim { name: String },
    Disable { device: String, reason: Option<Reason> },
    Enable { device: String },
    List,
    Name { device: String, name: String },
    Replace { name: String, key: Option<PathBuf> },
    ReplaceToken { name: String },
    Retire { device: String },
    SetInput { name: String, input: InputSettings, reset: bool },
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reason {
    Maintenance,
    Stolen,
    Compromised,
}

pub(crate) async fn run(client: &Client, args: Args) -> Result<Value, Error> {
    let posted = |applied: Option<Applied>| applied.map_or(Value::Null, |applied| applied.value);
    Ok(match args {
        Args::Add { device } => json!(client.add_device(&device).await?),
        Args::Claim { name } => json!(client.claim_device(&name).await?),
        Args::Disable { device, reason } => {
            let reason = match reason {
                None => DisableReason::Unspecified,
                Some(Reason::Maintenance) => DisableReason::Maintenance,
                Some(Reason::Stolen) => DisableReason::Stolen,
                Some(Reason::Compromised) => DisableReason::Compromised,
            };
            posted(client.disable_device(&device, reason).await?)
        }
        Args::Enable { device } => posted(client.enable_device(&device).await?),
        Args::List => json!(client.devices().await?),
        Args::Name { device, name } => json!(client.name_device(&device, &name).await?),
        Args::Replace { name, key } => json!(client.replace_device(&name, key.as_deref()).await?),
        Args::ReplaceToken { name } => json!(client.replace_device_token(&name).await?),
        Args::Retire { device } => client.retire_device(&device).await?.value,
        Args::SetInput { name, input, reset } => {
            if reset {
                client.reset_device_input(&name, &input).await?;
            } else {
                client.set_device_input(&name, &input).await?;
            }
            Value::Null
        }
    })
}
