//! `weft incident`: lists, shows and acknowledges the incidents of a site. Each is one request.

use weft_api::{
    content::foreign,
    machine_time,
    time_text::{self, TimeZone},
};
use weft_site::alarms::{IncidentPage, ListedIncident, NewAcknowledgement};
use weft_site_api::SiteClient;
use weft_text::format::{date, span};
use weft_watch::incidents::{Acknowledgement, Ending};

use crate::{failure::Failure, output::Output, site::open_site};

/// The most incidents that a site lists in one answer.
const PAGE: usize = 500;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the incidents with their notes, the newest first
    List(ListArgs),
    /// Show one incident
    Show {
        /// Number of the incident, from its message or from `weft incident list`
        id: u64,
    },
    /// Stop the reminders of incidents, and add a note to them, also after their end
    #[command(visible_alias = "ack")]
    Acknowledge {
        /// Numbers of the incidents
        #[arg(required = true, value_name = "ID")]
        ids: Vec<u64>,
        /// Note on the cause and the repair, which stays in the journal for good
        #[arg(long, value_name = "TEXT")]
        note: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
struct ListArgs {
    /// Only the open incidents
    #[arg(long)]
    open: bool,
    /// Only those of this device; PARTNER/DEVICE for a shared one
    #[arg(long, value_name = "NAME")]
    device: Option<String>,
    /// Only those of this alarm rule
    #[arg(long, value_name = "NAME")]
    rule: Option<String>,
    /// Only those with this text in a note, or in the name of a person, rule, stream or field
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,
    /// Only those that were raised since this time, such as 2027-01-31 or 30d
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// List at most this many
    #[arg(long, value_name = "COUNT", default_value = "50")]
    limit: std::num::NonZeroUsize,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    match args.action {
        Action::List(args) => list(&site, args, output).await,
        Action::Show { id } => {
            let incident: ListedIncident = site.get(&["incidents", &id.to_string()]).await?;
            output.show(&incident, || describe(&incident))
        }
        Action::Acknowledge { ids, note } => {
            let new = NewAcknowledgement { incidents: ids.into_iter().collect(), note };
            let done: Acknowledgement = site.post(&["acknowledgements"], &new).await?;
            let ids = Vec::from_iter(new.incidents.iter().map(u64::to_string)).join(", ");
            output.show(&done, || format!("acknowledged {ids} as {}", foreign::line(&done.by)))
        }
    }
}

async fn list(site: &SiteClient, args: ListArgs, output: Output) -> Result<(), Failure> {
    let ListArgs { open, device, rule, search, since, limit } = args;
    let since = since.map(|text| time_text::parse_past(&text, machine_time(), &TimeZone::UTC));
    let since = since.transpose().map_err(|error| Failure::usage(error).during("--since"))?;
    let mut left = limit.get();
    let mut before = None;
    loop {
        let query = [
            ("open", open.then(|| "true".to_owned())),
            ("device", device.clone()),
            ("rule", rule.clone()),
            ("search", search.clone()),
            ("since", since.map(|time| time.as_millis().to_string())),
            ("before", before.as_ref().map(u64::to_string)),
            ("limit", Some(left.min(PAGE).to_string())),
        ];
        let query = Vec::from_iter(query.into_iter().filter_map(|(key, it)| Some((key, it?))));
        let page: IncidentPage = site.get_with(&["incidents"], &query).await?;
        if page.incidents.is_empty() && before.is_none() {
            output.note("no incident matches");
        }
        page.incidents.iter().try_for_each(|it| output.show(it, || describe(it)))?;
        left = left.saturating_sub(page.incidents.len());
        before = page.next;
        if before.is_none() {
            return Ok(());
        }
        if left == 0 {
            output.note("note: older incidents exist; raise --limit");
            return Ok(());
        }
    }
}

fn describe(incident: &ListedIncident) -> String {
    let ListedIncident { id, title, text, start, .. } = incident;
    let state = if incident.open { "OPEN " } else { "ended" };
    let rule = incident.rule.as_ref().map(|rule| format!(" (rule {rule})")).unwrap_or_default();
    let before = if incident.began_earlier { "before " } else { "" };
    let paused = if incident.paused { ", during a pause" } else { "" };
    let mut lines = vec![
        format!("{id}  {state}  {title}: {text}{rule}"),
        format!("  start    {before}{}{paused}", date(*start)),
    ];
    lines.extend(incident.repeated.map(|time| format!("  again    {}", date(time))));
    let peak = incident.peak.as_ref().filter(|_| incident.limit.is_some());
    for (label, reading) in [("peak", peak), ("now ", incident.newest.as_ref())] {
        lines.extend(reading.map(|it| format!("  {label}     {} at {}", it.text, date(it.time))));
    }
    if let Some((end, ending)) = incident.end.zip(incident.ending) {
        let length = span(end.saturating_sub(*start));
        let after = if incident.began_earlier { "after more than" } else { "after" };
        lines.push(format!("  end      {}, {after} {length}: {}", date(end), reason(ending)));
    }
    for Acknowledgement { time, by, note } in &incident.acknowledgements {
        let mut note = note.as_deref().unwrap_or("acknowledged").lines();
        lines.push(format!("  note     {} {by}: {}", date(*time), note.next().unwrap_or_default()));
        lines.extend(note.map(|line| format!("           {line}")));
    }
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}

const fn reason(ending: Ending) -> &'static str {
    match ending {
        Ending::Recovered => "recovered",
        Ending::Recurred => "the event came again, as a new incident",
        Ending::Late => "the readings arrived late",
        Ending::Forgotten => "the sensor was forgotten",
        Ending::RuleChanged => "the rule was changed",
        Ending::RuleRemoved => "the rule was removed",
        Ending::Erased => "its readings are gone",
    }
}
