//! `weft device rights`: the sales, tokens and shares that reach a device of a site.

use serde_json::json;
use weft_api::content::foreign;
use weft_sdk::{Client, Error, ErrorKind};
use weft_site_api::{SiteClient, rights::DeviceRights};

use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the device
    pub(super) name: String,
    /// Extend the sales, tokens and shares that leave the device out to it
    #[arg(long)]
    inherit: bool,
}

pub(super) async fn run(client: &Client, args: Args, output: Output) -> Result<(), Failure> {
    let Args { name, inherit } = args;
    let site = client.internal().require_site()?;
    let mut all = site.device_rights(&name).await?;
    if inherit {
        all = extend(&site, &name, &all.withheld()).await?;
    }
    output.show(&json!({ "device": name, "added": all.added, "rights": all.rights }), || {
        if all.rights.is_empty() {
            return format!("no sale, token, share or alarm rule reaches {name}");
        }
        let lines = all.rights.iter().map(|right| {
            let state = if right.withheld { "withheld" } else { "applies" };
            format!("{state:<10}{}", foreign::line(&right.text))
        });
        Vec::from_iter(lines).join("\n")
    })
}

/// Asks an owner at a terminal whether a new device inherits the rights that leave it out.
pub(super) async fn offer(client: &Client, name: &str, output: Output) -> Result<(), Failure> {
    let site = client.internal().require_site()?;
    if !output.is_attended() || !site.role().await?.is_owner() {
        return Ok(());
    }
    let withheld = site.device_rights(name).await?.withheld();
    if !withheld.rights.is_empty() && output.confirm("change that now?") {
        let inherited = extend(&site, name, &withheld).await;
        let all = inherited.map_err(|error| error.during("added, but without those rights"))?;
        all.notes(name).iter().take(1).for_each(|note| output.note(note));
    }
    Ok(())
}

/// Extends `rights` to the device, and returns all of its rights. Only the owner may do that.
pub(super) async fn extend(
    site: &SiteClient,
    name: &str,
    rights: &DeviceRights,
) -> Result<DeviceRights, Error> {
    site.post(&["devices", name, "rights"], rights).await
}

/// The rights of a device whose token is in force already, so that a failure is only a warning.
/// `None` if they are unknown, also without a site and for a device that the site lacks.
pub(super) async fn known(client: &Client, name: &str, output: Output) -> Option<DeviceRights> {
    let site = client.internal().site()?;
    let found = site.device_rights(name).await;
    if let Err(error) = &found
        && error.kind() != ErrorKind::NotFound
    {
        let warning = format!("warning: the rights of {name} are unknown: {}", error.cause());
        output.note(&warning);
    }
    found.ok()
}
