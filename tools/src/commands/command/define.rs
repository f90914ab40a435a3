//! `weft command define`, `remove` and `set`: change the commands in the record of a device.

use std::path::PathBuf;

use serde_json::json;
use weft_core::time::Span;
use weft_registry::{
    CommandChange, CommandDefinition, CommandName, Decimal, DeviceName, ValueRange,
};
use weft_sdk::devices::registry::Request;
use weft_text::format::exact_span;

use super::parse_duration;
use crate::{
    devices::ManageArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// Arguments that select a device of the registry.
#[derive(Debug, clap::Args)]
struct DeviceArgs {
    /// Name of a claimed device
    device: DeviceName,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE", env = "WEFT_CA_FILE")]
    ca: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(super) struct DefineArgs {
    #[command(flatten)]
    device: DeviceArgs,
    /// Name of the command, such as on or door/open; grants cover these names
    name: CommandName,
    /// MQTT topic at which the device expects the command [default: dn/DEVICE/command/NAME]
    #[arg(long)]
    topic: Option<String>,
    /// Text that the device gets, with the value in the place of `{value}` [default: the value, or
    /// the name of the command]
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    payload: Option<String>,
    /// Words from which the sender chooses one, such as heat,cool,off
    #[arg(long, value_name = "LIST", value_delimiter = ',', allow_hyphen_values = true)]
    values: Vec<String>,
    /// Numbers from which the sender chooses one, such as 16..24; 0000..9999 for codes with zeros
    #[arg(long, value_name = "MIN..MAX", allow_hyphen_values = true, conflicts_with = "values")]
    range: Option<ValueRange>,
    /// Distance between these numbers, such as 0.5 [default: 0.001]
    #[arg(long, value_name = "NUMBER", requires = "range")]
    step: Option<Decimal>,
    /// Topic at which the device answers; the sender then waits for the next message there
    #[arg(long, value_name = "TOPIC")]
    answer: Option<String>,
    /// Let the tenants of a lease send this command
    #[arg(long, alias = "tenant")]
    tenants: bool,
    /// End --tenants
    #[arg(long, conflicts_with = "tenants")]
    no_tenants: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct RemoveArgs {
    #[command(flatten)]
    device: DeviceArgs,
    /// Name of the command
    name: CommandName,
}

#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    #[command(flatten)]
    device: DeviceArgs,
    /// Refuse commands once the newest commit that the gateway knows has this age; without the
    /// network, a revocation takes at most this long. It is 24h at first
    #[arg(long, value_name = "SPAN", value_parser = parse_duration)]
    max_age: Span,
}

pub(super) async fn define(
    registry: &ManageArgs,
    args: DefineArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = registry.client(args.device.ca.as_deref(), output)?;
    let gateway = client.internal();
    let device = &args.device.device;
    let name = &args.name;
    let record = gateway.device_record(device).await?;
    let present = record.commands.and_then(|mut set| set.commands.remove(name)).unwrap_or_default();
    let definition = CommandDefinition {
        topic: args.topic,
        payload: args.payload,
        values: args.values.iter().map(|word| word.trim().to_owned()).collect(),
        range: args.range,
        step: args.step,
        answer: args.answer,
        tenants: args.tenants || (present.tenants && !args.no_tenants),
    };
    let definition = definition.or(present);
    let mut change = CommandChange::default();
    change.commands.insert(name.clone(), Some(definition.clone()));
    gateway.registry()?.send(device, Request::Commands(change)).await?;

    let topic = definition.topic(device, name);
    let allowed = definition.allowed();
    let value = json!({ "device": device, "name": name, "topic": topic, "definition": definition });
    output.show(&value, || {
        let payload = definition.payload(name, allowed.as_ref().map(|_| "VALUE"));
        let mut lines =
            vec![format!("defined  {name} for {device}\nsends    {payload} to {topic}")];
        lines.extend(allowed.as_ref().map(|allowed| format!("values   {allowed}")));
        lines.extend(definition.answer.as_ref().map(|topic| format!("answer   at {topic}")));
        let value = allowed.map_or("", |_| " VALUE");
        format!("{}\ntry      weft command send {device} {name}{value}", lines.join("\n"))
    })?;
    let is_reading = definition.answer.is_some_and(|topic| !topic.starts_with("ctl/"));
    if is_reading && !record.private {
        output.note(&format!(
            "note: the answers of {device} are public readings, which show when it was switched; \
             a device of `weft device new --private` keeps them at the gateway"
        ));
    }
    Ok(())
}

pub(super) async fn remove(
    registry: &ManageArgs,
    args: RemoveArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = registry.client(args.device.ca.as_deref(), output)?;
    let gateway = client.internal();
    let device = &args.device.device;
    let name = &args.name;
    let record = gateway.device_record(device).await?;
    // A typing error must not pass for the end of an access.
    if !record.commands.is_some_and(|set| set.commands.contains_key(name)) {
        return Err(Failure::new(Exit::NotFound, format!("{device} has no command {name}"))
            .next(format!("see `weft command list {device}`")));
    }
    let mut change = CommandChange::default();
    change.commands.insert(name.clone(), None);
    gateway.registry()?.send(device, Request::Commands(change)).await?;
    output
        .show(&json!({ "device": device, "name": name }), || format!("removed  {name} of {device}"))
}

pub(super) async fn set(
    registry: &ManageArgs,
    args: SetArgs,
    output: Output,
) -> Result<(), Failure> {
    let device = &args.device.device;
    let max_age_ms = args.max_age.as_millis();
    let change = CommandChange { max_age_ms: Some(max_age_ms), ..CommandChange::default() };
    let client = registry.client(args.device.ca.as_deref(), output)?;
    client.internal().registry()?.send(device, Request::Commands(change)).await?;
    output.show(&json!({ "device": device, "max_age_ms": max_age_ms }), || {
        let max_age = exact_span(max_age_ms);
        format!("{device} takes commands for {max_age} after the newest known commit")
    })
}
