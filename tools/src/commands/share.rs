//! `weft share`: lets a partner or a guest read a device, lists the shares, and ends them.

use clap::ArgGroup;
use weft_api::content::foreign;
use weft_core::time::Time;
use weft_site_api::{
    SiteClient,
    api::{
        Changed, CopyChoice, EndedShares, LinkRequest, ListedShare, NamedPorts, NewLink,
        ShareRequest,
    },
};
use weft_text::{
    argument::parse_optional,
    format::quote,
    parse::{parse_expiry, parse_grant_start},
};

use crate::{
    failure::Failure,
    output::Output,
    print::list::List,
    site::{open_site, refuse_name_of_label},
};

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("receiver").args(["with", "link"]).requires("device"))]
#[command(group = ArgGroup::new("guest_action").args(["link", "end"]).multiple(true))]
pub(crate) struct Args {
    /// Name of your device. Without --with, --link or --end, its shares are listed [default: list
    /// all shares, also those of partners with you]
    device: Option<String>,
    /// The partner, as in `weft invite`. An earlier share with this partner keeps the terms that
    /// you leave out
    #[arg(long, value_name = "PARTNER")]
    with: Option<String>,
    /// Print a new link, with which anybody sees the device in a browser
    #[arg(long)]
    link: bool,
    /// With --link: your name for its holder, which lists and the console show. With --end: the
    /// guest whose links end
    #[arg(long, value_name = "NAME", requires = "guest_action", conflicts_with = "with")]
    guest: Option<String>,
    /// Also open the readings from this time on: a span such as 30d, a time in UTC, or `all`
    /// [default: as before, or now]
    #[arg(long, value_name = "TIME", requires = "receiver", allow_hyphen_values = true)]
    since: Option<String>,
    /// End of the share: a span such as 3d, a time in UTC, or `never` [default: 30d for a link;
    /// for a partner as before, or never]
    #[arg(long, value_name = "TIME", requires = "receiver")]
    until: Option<String>,
    /// Also allow the commands of the device, or those with a name or pattern
    #[arg(long, value_name = "PATTERN", requires = "receiver", num_args = 0..=1)]
    #[arg(default_missing_value = "*")]
    commands: Option<String>,
    /// With --with: end the commands that the earlier share allows
    #[arg(long, requires = "with", conflicts_with_all = ["commands", "end"])]
    no_commands: bool,
    /// End the shares of the device at once: that of --with, which can also name a link or a
    /// guest, all links with --link, or all
    #[arg(long, requires = "device", conflicts_with_all = ["since", "until", "commands"])]
    end: bool,
    /// With PARTNER/DEVICE: show that shared device at this site. The shares of linked sites need
    /// no acceptance
    #[arg(long, requires = "device", conflicts_with_all = ["receiver", "end", "decline"])]
    accept: bool,
    /// With --accept: copy only readings that are signed by their sensor: `any`, its address, or
    /// `none` to end that. The copy begins again, and your queries leave out other readings too
    #[arg(long, value_name = "ADDRESS", requires = "accept")]
    sensor_signature: Option<String>,
    /// With PARTNER/DEVICE: delete this site's copy of that shared device, and keep none
    #[arg(long, requires = "device", conflicts_with_all = ["receiver", "end"])]
    decline: bool,
    /// After a restore: put all suspended shares and other Grants in force again
    #[arg(long, conflicts_with = "device")]
    confirm: bool,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    let Args {
        device,
        with,
        link,
        guest,
        since,
        until,
        commands,
        end,
        accept,
        decline,
        confirm,
        ..
    } = args;
    if confirm {
        site.confirm_restored::<Vec<ListedShare>>("shares", output.notes()).await?;
    }
    match (device, with) {
        (Some(device), _) if accept || decline => {
            let choice =
                CopyChoice { device, accepted: accept, sensor_signature: args.sensor_signature };
            let devices: Vec<String> = site.post(&["shares", "acceptances"], &choice).await?;
            for device in devices {
                let chosen = CopyChoice { device, ..choice.clone() };
                output.show(&chosen, || match chosen.accepted {
                    true => format!("accepted {}; the console shows it", chosen.device),
                    false => format!("declined {}; this site keeps no copy", chosen.device),
                })?;
            }
            Ok(())
        }
        (Some(device), with) if end => {
            let mut query = vec![("device", device)];
            if link || guest.is_some() {
                query.push(("link", true.to_string()));
            }
            query.extend(with.or(guest).map(|name| ("with", name)));
            let shares: Changed<EndedShares> = site.delete(&["shares"], &query).await?;
            for share in shares.report(output.notes()).ended {
                let text = || format!("ended the share of {} with {}", share.device, share.partner);
                output.show(&share, text)?;
            }
            Ok(())
        }
        (Some(device), with) if link || with.is_some() => {
            let endless = until.as_deref() == Some("never");
            let since = parse_optional("since", since.as_deref(), parse_grant_start)?;
            let until = if endless {
                None
            } else {
                parse_optional("until", until.as_deref(), parse_expiry)?
            };
            let since = since.map(Time::as_millis);
            let until = until.map(Time::as_millis);
            let commands = if args.no_commands { Some(String::new()) } else { commands };
            match with {
                Some(with) => {
                    let request = ShareRequest { device, with, since, until, endless, commands };
                    give(&site, &request, output).await
                }
                None => {
                    let guest = guest.filter(|name| !name.is_empty());
                    let request = LinkRequest { device, since, until, endless, commands, guest };
                    give_link(&site, &request, output).await
                }
            }
        }
        (device, _) => list(&site, device, output).await,
    }
}

async fn give(site: &SiteClient, request: &ShareRequest, output: Output) -> Result<(), Failure> {
    let named: NamedPorts = site.get(&["ports"]).await?;
    refuse_name_of_label(site, &request.with).await?;
    let share: Changed<ListedShare> = site.post(&["shares"], request).await?;
    let share = share.report(output.notes());
    output.show(&share, || {
        let device = &share.device;
        let partner = &share.partner;
        let commands = share.commands.iter().map(|it| format!(", and the commands {}", quote(it)));
        format!(
            "shared    {device} with {partner}: {}{}\n\
             there     in the console, or weft read '{}/{device}/#', once a reading is proved\n\
             needs     UDP port {} of this site, forwarded if {partner} is outside your network\n\
             end it    weft share {device} --with {partner} --end",
            share.period(),
            String::from_iter(commands),
            named.name,
            named.ports.readers,
        )
    })
}

async fn give_link(
    site: &SiteClient,
    request: &LinkRequest,
    output: Output,
) -> Result<(), Failure> {
    let named: NamedPorts = site.get(&["ports"]).await?;
    let link: NewLink = site.post(&["links"], request).await?;
    output.show(&link, || {
        let share = &link.share;
        let device = &share.device;
        let commands = share.commands.iter().map(|it| format!(", and the commands {}", quote(it)));
        let needs = match (&named.demo_node, &named.public_url) {
            (Some(_), _) => "a browser on this machine, because `weft dev` has no TLS".to_owned(),
            (None, Some(url)) => format!("{url}, which `weft doctor` checks"),
            (None, None) => format!(
                "TCP port {} of this site, forwarded for guests outside of your network\n\
                 browsers  warn of the site's own certificate, unless you have supplied one",
                named.ports.https
            ),
        };
        format!(
            "link      {}\n\
             shows     {device} to anybody who has the link: {}{}; it is printed only once\n\
             needs     {needs}\n\
             end it    weft share {device} --with {} --end",
            link.url,
            share.period(),
            String::from_iter(commands),
            share.partner,
        )
    })
}

async fn list(site: &SiteClient, device: Option<String>, output: Output) -> Result<(), Failure> {
    let mut shares: Vec<ListedShare> = site.get(&["shares"]).await?;
    shares.retain(|share| device.as_ref().is_none_or(|name| *name == share.device));
    if shares.is_empty() {
        output.note("note: no shares; add one with `weft share DEVICE --with PARTNER` or `--link`");
    }
    if shares.iter().any(|share| share.suspended) {
        output.note("note: after a restore, end unwanted shares, then run `weft share --confirm`");
    }
    for share in &shares {
        let Some(copy) = &share.copy else { continue };
        let name = foreign::line(&format!("{}/{}", share.partner, share.device)).into_owned();
        if let Some(problem) = &copy.problem {
            output.note(&format!("note: {name}: {}", foreign::line(problem)));
        } else if copy.awaits_choice() {
            output.note(&format!("note: to see {name} here, run `weft share {name} --accept`"));
        }
    }
    let mut list = List::new(["DEVICE", "SHARED", "PERIOD", "COMMANDS"], output);
    for share in &shares {
        let partner = match &share.guest {
            Some(guest) => format!("{} ({})", share.partner, foreign::line(guest)),
            None => share.partner.clone(),
        };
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
