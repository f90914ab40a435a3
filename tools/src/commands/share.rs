//! `weft share`: lets a partner read a device, lists the shares, and ends them.

use weft_client::host::content::foreign;
use weft_sdk::{Client, NewGrant, Settings};
use weft_text::format::quote;

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of your device. Without --with or --end, its shares are listed [default: list all
    /// shares, also those of partners with you]
    device: Option<String>,
    /// The partner, as in `weft invite`. An earlier share with this partner is replaced
    #[arg(long, value_name = "PARTNER", requires = "device")]
    with: Option<String>,
    /// Also open the readings from this time on: a span such as 30d, or a time in UTC [default: now]
    #[arg(long, value_name = "TIME", requires = "with", allow_hyphen_values = true)]
    since: Option<String>,
    /// End of the share: a span such as 3d, or a time in UTC [default: none]
    #[arg(long, value_name = "TIME", requires = "with")]
    until: Option<String>,
    /// Also allow the commands of the device, or those with a name or pattern
    #[arg(long, value_name = "PATTERN", requires = "with", num_args = 0..=1)]
    #[arg(default_missing_value = "*")]
    commands: Option<String>,
    /// End the shares of the device at once: that of --with, or all
    #[arg(long, requires = "device", conflicts_with_all = ["since", "until", "commands"])]
    end: bool,
    /// After a restore: put all suspended shares and other Grants in force again
    #[arg(long, conflicts_with = "device")]
    confirm: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = open_client(Settings::default(), output)?;
    let Args { device, with, since, until, commands, end, confirm } = args;
    if confirm {
        client.internal().confirm_shares().await?;
    }
    match (device, with) {
        (Some(device), with) if end => {
            for share in client.internal().end_shares(&device, with.as_deref()).await?.ended {
                let text = || format!("ended the share of {} with {}", share.device, share.partner);
                output.show(&share, text)?;
            }
            Ok(())
        }
        (Some(device), Some(with)) => {
            let mut share = NewGrant::new(device, with);
            share.since = since;
            share.until = until;
            share.command = commands;
            give(&client, share, output).await
        }
        (device, _) => list(&client, device, output).await,
    }
}

async fn give(client: &Client, share: NewGrant, output: Output) -> Result<(), Failure> {
    let status = client.internal().site_status().await?;
    let share = client.internal().share(share).await?;
    output.show(&share, || {
        let device = &share.device;
        let partner = &share.partner;
        let commands = share.commands.iter().map(|it| format!(", and the commands {}", quote(it)));
        format!(
            "shared    {device} with {partner}: {}{}\n\
             there     weft read '{}/{device}/#', once a reading of that time is proved\n\
             needs     UDP port {} of this site, forwarded if {partner} is outside of your network\n\
             end it    weft share {device} --with {partner} --end",
            share.period(),
            String::from_iter(commands),
            status.name,
            status.ports.readers,
        )
    })
}

async fn list(client: &Client, device: Option<String>, output: Output) -> Result<(), Failure> {
    let mut shares = client.internal().shares().await?;
    shares.retain(|share| device.as_ref().is_none_or(|name| *name == share.device));
    if shares.is_empty() {
        output.note("note: no shares; add one with `weft share DEVICE --with PARTNER`");
    }
    if shares.iter().any(|share| share.suspended) {
        output.note("note: after a restore, end unwanted shares, then run `weft share --confirm`");
    }
    let mut list = List::new(["DEVICE", "SHARED", "PERIOD", "COMMANDS"], output);
    for share in &shares {
        let partner = &share.partner;
        let (device, party) = match share.received {
            true => (format!("{partner}/{}", share.device), format!("from {partner}")),
            false if share.suspended => {
                (share.device.clone(), format!("with {partner}, suspended"))
            }
            false => (share.device.clone(), format!("with {partner}")),
        };
        let commands = foreign::line(share.commands.as_deref().unwrap_or_default()).into();
        list.add(share, || [device, party, share.period(), commands])?;
    }
    list.finish()
}
