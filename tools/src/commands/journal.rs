//! `weft journal` and `weft note`: show who did what at a site, and add a note on a device.

use std::path::PathBuf;

use weft_api::{
    content::foreign,
    time_text::{self, TimeZone},
};
use weft_core::time::Time;
use weft_input::timestamp::parse_zone;
use weft_site::journal::{Entry, FileDigest, JournalPage, NewNote, text::details};
use weft_site_api::{SiteClient, api::SiteStatus};
use weft_text::format::hex;

use crate::{failure::Failure, files::digest::hash_file, output::Output, site::open_site};

/// Number of the entries that are shown without a selection of times.
const LAST_DEFAULT: usize = 50;

type Query = Vec<(&'static str, String)>;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Show only the entries about this device
    device: Option<String>,
    /// Show only these kinds, such as incident, note, rule, device, share, login or money
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    kind: Vec<String>,
    /// Show the entries from this time on, such as 30d or 2027-01-04, in the site's time zone
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Show the entries before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Show only the newest N entries [default: 50, or all with --since]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    last: Option<u32>,
    /// Show all entries
    #[arg(long, conflicts_with = "last")]
    all: bool,
    /// Print all selected entries as CSV, the newest first
    #[arg(long, conflicts_with = "last")]
    csv: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct NoteArgs {
    /// Name of the device
    device: String,
    /// Text of the note; nobody can change or erase it later
    text: String,
    /// Record the name and the SHA-256 of this file, such as a certificate; keep the file yourself
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if args.csv && output.is_json() {
        return Err(Failure::usage("--csv and --json are two formats").next("select one"));
    }
    let site = open_site(output)?;
    let Args { device, kind, since, until, last, all, csv } = args;
    let is_limited = !all && since.is_none();
    let kind = (!kind.is_empty()).then(|| kind.join(","));
    let options = [("device", device), ("kind", kind), ("since", since), ("until", until)];
    let query = Query::from_iter(options.into_iter().filter_map(|(name, it)| Some((name, it?))));
    if csv {
        return print_csv(&site, &query, output).await;
    }
    let limit = last.map(|last| last as usize).or(is_limited.then_some(LAST_DEFAULT));
    let JournalPage { entries, next } = read(&site, &query, limit.unwrap_or(usize::MAX)).await?;
    if entries.is_empty() {
        output.note("the journal has no such entry");
    }
    let zone = site_zone(&site).await?;
    for listed in entries.iter().rev() {
        output.show(listed, || describe(&listed.entry, &zone))?;
    }
    if next.is_some() && last.is_none() {
        output.note(&format!("note: these are the newest {LAST_DEFAULT} entries; --all shows all"));
    }
    Ok(())
}

pub(crate) async fn add_note(args: NoteArgs, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    let mut note = NewNote { text: args.text, file: None };
    if let Some(path) = &args.file {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let (_, sha256) = hash_file(path).map_err(|error| {
            Failure::usage(format!("cannot read {}: {error}", path.display()))
                .next("check the path; no note was added")
        })?;
        note.file = Some(FileDigest { name, sha256: hex(&sha256) });
    }
    // Before the change, so that no later failure hides a stored note.
    let zone = site_zone(&site).await?;
    let entry: Entry = site.post(&["devices", &args.device, "notes"], &note).await?;
    output.show(&entry, || describe(&entry, &zone))
}

/// The newest `limit` entries. The result has a `next` if there can be earlier ones.
async fn read(site: &SiteClient, query: &Query, limit: usize) -> Result<JournalPage, Failure> {
    let mut all = JournalPage::default();
    loop {
        let mut query = query.clone();
        query.push(("limit", (limit - all.entries.len()).min(1_000).to_string()));
        query.extend(all.next.map(|next| ("before", next.to_string())));
        let answer = site.download(&["journal"], &query).await?.bytes().await;
        let bytes = answer.map_err(|error| site.failure(error))?;
        let page: JournalPage = serde_json::from_slice(&bytes).map_err(Failure::failed)?;
        all.entries.extend(page.entries);
        all.next = page.next.or(all.entries.get(limit).map(|listed| listed.entry.time));
        if all.next.is_none() || all.entries.len() >= limit {
            all.entries.truncate(limit);
            return Ok(all);
        }
    }
}

async fn print_csv(site: &SiteClient, query: &Query, output: Output) -> Result<(), Failure> {
    let answer = site.download(&["journal.csv"], query).await?.bytes().await;
    output.bytes(&answer.map_err(|error| site.failure(error))?)
}

async fn site_zone(site: &SiteClient) -> Result<TimeZone, Failure> {
    let status: SiteStatus = site.get(&["status"]).await?;
    Ok(parse_zone(&status.time_zone).unwrap_or(TimeZone::UTC))
}

fn describe(entry: &Entry, zone: &TimeZone) -> String {
    let Entry { time, by, kind, action, subject, note, .. } = entry;
    let time = time_text::format(Time::from_millis(time - time % 1_000), zone);
    let by = by.as_ref().map(|by| format!(", by {by}")).unwrap_or_default();
    let mut lines = vec![format!("{time}  {kind} {subject}: {action}{by}")];
    let notes = note.iter().flat_map(|note| note.lines()).map(|line| format!("\"{line}\""));
    lines.extend(notes.chain(details(entry)).map(|line| format!("  {line}")));
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}
