//! `weft device rights`: the sales, tokens and shares that reach a device of a site.

use serde_json::json;
use weft_api::content::foreign;
use weft_sdk::Client;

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
    let site = client.internal();
    let mut all = site.device_rights(&name).await?;
    if inherit {
        all = site.inherit_rights(&name, &all.withheld()).await?;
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
    let site = client.internal();
    if !output.is_attended() || !site.require_site()?.role().await?.is_owner() {
        return Ok(());
    }
    let withheld = site.device_rights(name).await?.withheld();
    if !withheld.rights.is_empty() && output.confirm("change that now?") {
        let inherited = site.inherit_rights(name, &withheld).await;
        let all = inherited.map_err(|error| error.during("added, but without those rights"))?;
        all.notes(name).iter().take(1).for_each(|note| output.note(note));
    }
    Ok(())
}
