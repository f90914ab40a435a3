//! `weft device rename`, `remove` and `set --private`: corrections of a first choice.

use serde_json::json;
use weft_api::content::foreign;
use weft_registry::{DeviceName, DeviceRecord};
use weft_sdk::Client;

use super::{entry::show_token, gateway_location, parse_name, rights};
use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct RenameArgs {
    /// Name of the device
    pub(super) name: String,
    /// The name for people: up to 64 characters. The name of the device removes it
    #[arg(value_name = "SHOWN")]
    shown_name: String,
}

/// The kind of the later readings of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Privacy {
    Private,
    Public,
}

pub(super) async fn rename(
    client: &Client,
    args: RenameArgs,
    output: Output,
) -> Result<(), Failure> {
    let name = parse_name(&args.name)?;
    let record = client.internal().manager()?.rename(&name, &args.shown_name).await?;
    output.show(&json!({ "device": name, "shown_name": record.shown_name }), || {
        let shown = foreign::line(record.shown_name.as_deref().unwrap_or(name.as_str()));
        format!(
            "renamed    {name} is shown as {shown}\n\
             unchanged  its token, its user name {name}, its topics and its streams {name}/*"
        )
    })
}

pub(super) async fn remove(client: &Client, name: &str, output: Output) -> Result<(), Failure> {
    let name = parse_name(name)?;
    let record = client.internal().manager()?.remove(&name).await?;
    let rights = rights::known(client, name.as_str(), output).await.unwrap_or_default();
    output.show(&json!({ "device": name, "removed": record.removed }), || {
        let mut lines = vec![
            format!("removed    {name} is disabled and hidden; its token and sessions have ended"),
            format!("readings   stay: weft read '{name}/*'"),
        ];
        if record.claim.is_some() {
            lines.push(
                "grants     still open these readings, until `weft grant revoke`\n\
                 ledger     the device stays yours, with its bonds"
                    .to_owned(),
            );
        }
        let open = rights.in_force().map(|right| foreign::line(&right.text));
        lines.extend(open.map(|text| format!("open to    {text}")));
        lines.push(format!("undo       weft device on {name}"));
        lines.join("\n")
    })
}

pub(super) async fn set_privacy(
    client: &Client,
    name: &DeviceName,
    privacy: Privacy,
    output: Output,
) -> Result<(), Failure> {
    let devices = client.internal();
    let location = gateway_location(client)?;
    let token = match privacy {
        Privacy::Private => devices.make_device_private(name).await?,
        Privacy::Public => devices.manager()?.make_public(name).await?,
    };
    let (kind, earlier) = match privacy {
        Privacy::Private => ("private", "earlier readings stay public"),
        Privacy::Public => ("public", "earlier readings stay private, with grants and retention"),
    };
    let Some(token) = token else {
        let value = json!({ "device": name, "private": privacy == Privacy::Private });
        return output.show(&value, || {
            format!("{name} is {kind} already; `weft device token {name}` gives a new token")
        });
    };
    show_token(client, &location, &token, output).await?;
    output.note(&format!(
        "{name} is {kind} from now on; {earlier}. The old token has ended: enter the new one in \
         the sensor"
    ));
    Ok(())
}

/// The fields of `weft device show` that the gateway knows.
pub(super) fn record_fields(record: &DeviceRecord) -> [(&'static str, serde_json::Value); 5] {
    [
        ("shown_name", json!(record.shown_name)),
        ("removed", json!(record.removed)),
        ("private", json!(record.private)),
        ("was_private", json!(record.was_private)),
        ("was_public", json!(record.was_public)),
    ]
}

/// The lines of `weft device show` on the shown name and the state at the gateway.
pub(super) fn record_lines(record: &DeviceRecord) -> Vec<String> {
    let shown =
        record.shown_name.iter().map(|shown| format!("shown as   {}", foreign::line(shown)));
    let state = record.entry.map(|entry| match (record.removed, entry.enabled) {
        (true, _) => format!("removed; `weft device on {}` brings it back", record.name),
        (false, true) => "enabled".to_owned(),
        (false, false) => "disabled".to_owned(),
    });
    shown.chain(state.map(|state| format!("gateway    {state}"))).collect()
}

/// The line of `weft device show` on private and public readings.
pub(super) fn privacy_line(record: &DeviceRecord) -> String {
    let kind = match (record.private, record.was_private || record.was_public) {
        (true, false) => "private",
        (true, true) => "private; earlier ones are public",
        (false, false) => "public",
        (false, true) => "public; earlier ones are private",
    };
    format!("readings   {kind}")
}
