//! `weft invite`: makes the ticket of a partner, lists the members, and changes one.

use std::io::{IsTerminal as _, stdin};

use weft_core::time::Time;
use weft_sdk::ErrorKind;
use weft_site_api::{
    SiteClient,
    api::{Changed, CodeRequest, Departure, EndedShares, IssuedCode, MemberChange},
};
use weft_text::{
    format::date,
    parse::{parse_amount, parse_expiry},
};

use crate::{
    failure::Failure,
    output::Output,
    print::list::List,
    site::{open_site, parse_name, refuse_name_of_label},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Your name for the partner, such as carrier [default: list all members]
    name: Option<String>,
    /// End of the ticket: a span such as 2h, or a time in UTC [default: 7d]
    #[arg(long, value_name = "TIME", requires = "name", value_parser = parse_expiry)]
    until: Option<Time>,
    /// Starting balance of the partner in base units, for the bonds of its devices. Required once
    /// a unit has a value or is sold [default: 100000000, at most a tenth of the own balance; none
    /// for a former member]
    #[arg(long, value_name = "AMOUNT", requires = "name", value_parser = parse_balance)]
    balance: Option<u64>,
    /// Name or IP address at which the partner reaches this site [default: those of the site]
    #[arg(long, value_name = "NAME", requires = "name")]
    host: Option<String>,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    ending: Ending,
}

#[derive(Debug, clap::Args)]
struct Ending {
    /// With --end: also end a link to a validator, because this site leaves the network
    #[arg(long, requires = "end")]
    leave: bool,
    /// With --end: do not ask, although a site drops out with money or duties
    #[arg(long, requires = "end")]
    yes: bool,
}

#[derive(Debug, clap::Args)]
#[group(multiple = false, requires = "name", conflicts_with_all = ["until", "balance", "host"])]
struct Change {
    /// Remove the partner: end its ticket, its link and its shares
    #[arg(long, visible_alias = "remove")]
    end: bool,
    /// Give the member this name at your site
    #[arg(long, value_name = "NAME")]
    rename: Option<String>,
    /// Refuse the member's connections at your site, and end its shares
    #[arg(long)]
    block: bool,
    /// Admit a blocked member again
    #[arg(long)]
    unblock: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    let Some(name) = args.name else { return list(&site, output).await };
    let Change { end, rename, block, unblock } = args.change;
    if end {
        return remove(&site, &name, args.ending, output).await;
    }
    if rename.is_some() || block || unblock {
        let blocked = (block || unblock).then_some(block);
        let change = MemberChange { name: rename, blocked };
        let member = site.change_member(&name, &change).await?.report(output.notes());
        let state = if member.blocked { "blocked" } else { "admitted" };
        return output.show(&member, || format!("{} is {state}", member.name));
    }
    refuse_name_of_label(&site, &name).await?;
    let request = CodeRequest {
        name: name.clone(),
        host: args.host,
        until: args.until.map(Time::as_millis),
        balance: args.balance,
        role: None,
    };
    let ticket: IssuedCode = site.post(&["tickets"], &request).await?;
    if let (None, Some(note)) = (&ticket.member, ticket.port_note()) {
        output.note(&note);
    }
    output.show(&ticket, || {
        if let Some(account) = &ticket.member {
            return format!(
                "linked to {name} ({account}), which is a member already and has nothing to do.\n\
                 For another company, run `weft invite {name} --end`, and select another name."
            );
        }
        let value = ticket.value.as_ref().map(|value| format!(" ({value})")).unwrap_or_default();
        let condition = match (ticket.former, ticket.balance) {
            (true, 0) => format!(" {name} has been a member; a new site of it needs --balance."),
            (false, 0) => String::new(),
            _ => " A site that returns gets no second one; pay it with `weft send`.".to_owned(),
        };
        format!(
            "Send this command to {name} in private. It works once, until {}:\n\n  \
             weft up --join {}\n\n\
             For a system service, put sudo before it, and add --service.\n\
             It brings a copy of the ledger without your private readings, and a balance of \
             {}{value}.{condition}\n\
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

fn parse_balance(text: &str) -> Result<u64, String> {
    if text == "0" { Ok(0) } else { parse_amount(text) }
}

/// A terminal is asked whenever a site drops out, and a script only if money or duties are open.
async fn remove(
    site: &SiteClient,
    name: &str,
    ending: Ending,
    output: Output,
) -> Result<(), Failure> {
    let Ending { leave, yes } = ending;
    let partner = parse_name(name)?;
    let mut query = vec![("leave", leave.to_string())];
    let departure =
        match site.get_with::<Departure>(&["partners", &partner, "departure"], &query).await {
            // A site of 0.4.0 lacks the route, and the removal itself reports an unknown name.
            Err(error) if error.kind() == ErrorKind::NotFound => Departure::default(),
            departure => departure?,
        };
    let is_asked = departure.needs_confirmation || stdin().is_terminal();
    if !departure.effects.is_empty() {
        let preview = format!("warning: {}", departure.effects.join("\n  "));
        output.require_consent(yes || !is_asked, &preview, "End the link?")?;
    }
    let confirmed = yes || departure.needs_confirmation;
    query.push(("confirmed", confirmed.to_string()));
    let removed: Changed<EndedShares> = site.delete(&["partners", &partner], &query).await?;
    let shares = removed.report(output.notes());
    output.show(&shares, || format!("removed {name}; ended shares: {}", shares.ended.len()))
}

async fn list(site: &SiteClient, output: Output) -> Result<(), Failure> {
    let members = site.members().await?;
    if members.is_empty() {
        output.note("note: no partners; add one with `weft invite NAME`");
    }
    let mut list = List::new(["PARTNER", "STATE", "ACCOUNT", "MEMBERSHIP"], output);
    for member in &members {
        let state = match member.invited_until {
            Some(until) => format!("invited until {}", date(until)),
            None if member.blocked => "blocked".to_owned(),
            None if member.connected => "connected".to_owned(),
            None => "not connected".to_owned(),
        };
        let account = member.card.as_ref().map(|card| card.owner.clone()).unwrap_or_default();
        let mut facts = Vec::from_iter(member.linked.then(|| "linked".to_owned()));
        facts.extend(member.is_new.then(|| "new".to_owned()));
        facts.extend(member.invited_by.iter().map(|name| format!("invited by {name}")));
        facts.extend(member.claimed_name.iter().map(|name| format!("calls itself {name}")));
        list.add(member, || [member.name.clone(), state, account, facts.join(", ")])?;
    }
    list.finish()?;
    // A program that reads the list does not tell the owner.
    let seen = members.iter().filter(|member| member.is_new && !output.is_json());
    for card in seen.filter_map(|member| member.card.as_ref()) {
        site.change_member(&card.owner, &MemberChange::default()).await?.report(output.notes());
    }
    Ok(())
}
