//! `weft device rights`: the sales, tokens and shares that reach a device of a site.

use std::io::{self, IsTerminal as _};

use serde_json::json;
use weft_client::host::content::foreign;
use weft_sdk::{
    Client, ErrorKind,
    site::rights::{DeviceRights, ListedRight, RightKind},
};

use crate::{failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the device
    pub(super) name: String,
    /// Extend the sales, reader tokens and shares that leave the device out to it
    #[arg(long)]
    inherit: bool,
}

pub(super) async fn run(client: &Client, args: Args, output: Output) -> Result<(), Failure> {
    let Args { name, inherit } = args;
    let site = client.internal();
    let mut all = site.device_rights(&name).await?;
    if inherit {
        all = site.inherit_rights(&name, &all.withheld()).await?;
    }
    output.show(&json!({ "device": name, "added": all.added, "rights": all.rights }), || {
        if all.rights.is_empty() {
            return format!("no sale, reader token, share or alarm rule reaches {name}");
        }
        let line = |right: &ListedRight| {
            let state = if right.withheld { "withheld" } else { "applies" };
            format!("{state:<10}{}", foreign::line(&right.text))
        };
        Vec::from_iter(all.rights.iter().map(line)).join("\n")
    })
}

/// The rights of a device whose token is in force already, so that a failure is only a warning.
/// `None` if they are unknown, also without a site and at a site that lacks the route.
pub(super) async fn find(client: &Client, name: &str, output: Output) -> Option<DeviceRights> {
    client.internal().site()?;
    let found = client.internal().device_rights(name).await;
    if let Err(error) = &found
        && error.kind() != ErrorKind::NotFound
    {
        output.note(&format!("warning: the rights of {name} are unknown: {}", error.cause()));
    }
    found.ok()
}

/// Tells who else gets the readings of a device, and which rights leave it out.
pub(super) fn tell(name: &str, all: &DeviceRights, output: Output) {
    let in_force = join(all.in_force());
    if !in_force.is_empty() {
        output.note(&format!("note: {name} is open to {in_force}"));
    }
    let alarms = join(all.rights.iter().filter(|right| right.kind == RightKind::Alarm));
    if !alarms.is_empty() {
        output
            .note(&format!("note: {name} is watched by {alarms}, whose receivers get its values"));
    }
    if let Some(retention) = all.rights.iter().find(|right| right.kind == RightKind::Retention) {
        output.note(&format!("note: {name} has {}; see `weft device retention`", retention.text));
    }
    let withheld = join(all.rights.iter().filter(|right| right.withheld));
    if !withheld.is_empty() {
        output.note(&format!(
            "note: {name} is left out of {withheld}; the owner can change that with \
             `weft device rights {name} --inherit`"
        ));
    }
}

/// Asks the person at a terminal whether a new device inherits the rights that leave it out.
pub(super) async fn offer(
    client: &Client,
    name: &str,
    all: DeviceRights,
    output: Output,
) -> Result<(), Failure> {
    let withheld = all.withheld();
    let is_attended = io::stdin().is_terminal() && io::stderr().is_terminal() && !output.is_json();
    if !withheld.rights.is_empty() && is_attended && output.confirm("change that now?") {
        let inherited = client.internal().inherit_rights(name, &withheld).await;
        let all = inherited.map_err(|error| error.during("added, but without those rights"))?;
        output.note(&format!("note: {name} is open to {}", join(all.in_force())));
    }
    Ok(())
}

fn join<'a>(rights: impl Iterator<Item = &'a ListedRight>) -> String {
    Vec::from_iter(rights.map(|right| foreign::line(&right.text))).join(", and ")
}
