//! `weft invite`: makes the ticket of a partner, lists the partners, and removes one.

use weft_core::time::Time;
use weft_sdk::{Client, Settings};
use weft_text::{
    format::date,
    parse::{parse_amount, parse_expiry},
};

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Your name for the partner, such as carrier [default: list the partners]
    name: Option<String>,
    /// End of the ticket: a span such as 2h, or a time in UTC [default: 7d]
    #[arg(long, value_name = "TIME", requires = "name", value_parser = parse_expiry)]
    until: Option<Time>,
    /// Starting balance of the partner in base units, for the bonds of its devices [default:
    /// 100000000]
    #[arg(long, value_name = "AMOUNT", requires = "name", value_parser = parse_amount)]
    balance: Option<u64>,
    /// Name or IP address at which the partner reaches this site [default: those of the site]
    #[arg(long, value_name = "NAME", requires = "name")]
    host: Option<String>,
    /// Remove the partner: end its ticket, its connection and its shares
    #[arg(long, visible_alias = "remove", requires = "name")]
    #[arg(conflicts_with_all = ["until", "balance", "host"])]
    end: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = open_client(Settings::default(), output)?;
    let Some(name) = args.name else { return list(&client, output).await };
    if args.end {
        let shares = client.internal().remove_partner(&name).await?;
        return output
            .show(&shares, || format!("removed {name}; ended shares: {}", shares.ended.len()));
    }
    let ticket =
        client.internal().invite(name.clone(), args.host, args.until, args.balance).await?;
    output.show(&ticket, || {
        format!(
            "Send this command to {name} in private. It works once, until {}:\n\n  \
             weft up --join {}\n\n\
             For a system service, put sudo before it, and add --service.\n\
             It brings a copy of the ledger without your private readings, and a balance of {}.\n\
             {name} must reach {} at TCP {} and UDP {} and {}. Across the internet, forward these \
             ports and add --host NAME.\n\
             next: weft share DEVICE --with {name}",
            date(ticket.until),
            ticket.code,
            ticket.balance,
            ticket.hosts.join(" or "),
            ticket.ports.https,
            ticket.ports.peers,
            ticket.ports.readers,
        )
    })
}

async fn list(client: &Client, output: Output) -> Result<(), Failure> {
    let partners = client.internal().partners().await?;
    if partners.is_empty() {
        output.note("note: no partners; add one with `weft invite NAME`");
    }
    let mut list = List::new(["PARTNER", "STATE", "ACCOUNT"], output);
    for partner in &partners {
        let state = match partner.invited_until {
            Some(until) => format!("invited until {}", date(until)),
            None if partner.connected => "connected".to_owned(),
            None => "not connected".to_owned(),
        };
        let account = partner.card.as_ref().map(|card| card.owner.clone());
        list.add(partner, || [partner.name.clone(), state, account.unwrap_or_default()])?;
    }
    list.finish()
}
