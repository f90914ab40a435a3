//! `weft trace capture`: sends the events of files to the gateway, and waits until they are final.
//!
//! Invariant: all files and all names of partners are valid before the first request.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_api::{CaptureJob, EpcisClient, EpcisCompany, EventState};
use weft_sdk::devices::Resolver;
use weft_trace::{Event, Record};

use super::{
    company::{self, CompanyArgs, requests},
    input::Input,
    preview::{CAPTURE_WITHDRAWN, Preview},
    sheet::{COLUMNS_HELP, EventSheet, SharedRecord, SheetArgs},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::trace::counted,
    time::now_ms,
};

#[derive(Debug, clap::Args)]
#[command(after_help = COLUMNS_HELP)]
pub(super) struct Args {
    /// Files, or - for standard input; a repeated capture stores only the new events
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Let these partners read all events of the files; the column `share` selects single rows
    #[arg(long, value_name = "PARTNER", value_delimiter = ',')]
    share: Vec<String>,
    /// Show the events that the command would store or withdraw, and change nothing
    #[arg(long)]
    preview: bool,
    /// Withdraw all events of the files, given the options of their capture; a later capture
    /// stores them anew
    #[arg(long)]
    withdraw: bool,
    #[command(flatten)]
    sheet: SheetArgs,
}

pub(super) async fn run(own: &CompanyArgs, args: &Args, output: Output) -> Result<(), Failure> {
    let client = own.client()?;
    let company = client.company().await.map_err(company::failure)?;
    let name = company.name.as_deref().unwrap_or_default();
    let (mut records, readers) = args.read_all(own, &company, output).await?;
    let preview = Preview::ask(&client, &mut records).await?;
    check(&preview, &records, args.withdraw, output)?;
    if !args.withdraw && !company.partners.is_empty() {
        note_unshared(&preview, &readers, output);
    }
    if args.preview {
        return preview.show(name, &records, args.withdraw, output);
    }
    if args.withdraw {
        withdraw(&client, name, &records, &preview, output).await?;
        if !company.partners.is_empty() {
            output.note("partners lose these events too; share the next capture again");
        }
        return Ok(());
    }
    let mut copies = BTreeMap::<_, Vec<_>>::new();
    for (record, partners) in records.iter().zip(&readers) {
        for partner in partners {
            copies.entry(partner.as_str()).or_default().push(record.clone());
        }
    }
    let stored = store(&client, &records, &copies).await?;
    let shared = copies.iter().map(|(partner, records)| (*partner, records.len()));
    report(name, &records, &preview, stored, &shared.collect(), output)
}

impl Args {
    /// The records of all files, and the partners that read each record.
    async fn read_all(
        &self,
        own: &CompanyArgs,
        company: &EpcisCompany,
        output: Output,
    ) -> Result<(Vec<Record>, Vec<BTreeSet<String>>), Failure> {
        let mut records = Vec::new();
        let mut readers = Vec::new();
        for file in &self.files {
            let read = self.read(file, own, company, output).await;
            for SharedRecord { record, mut partners } in
                read.map_err(|failure| failure.during(file.display()))?
            {
                partners.extend(self.share.iter().cloned());
                records.push(record);
                readers.push(partners);
            }
        }
        let unknown = readers.iter().flatten().find(|name| !company.partners.contains(name));
        // A declaration reaches each partner that has the event, also a former one.
        if let Some(name) = unknown.filter(|_| !self.withdraw) {
            let own = company.name.as_deref().unwrap_or_default();
            let known = &company.partners;
            return Err(Failure::usage(format!(
                "{name:?} is not among the partners of {own}: {known:?}"
            ))
            .next(format!("correct the name, or add it with `weft trace share {own} PARTNER`")));
        }
        Ok((records, readers))
    }

    async fn read(
        &self,
        file: &Path,
        own: &CompanyArgs,
        company: &EpcisCompany,
        output: Output,
    ) -> Result<Vec<SharedRecord>, Failure> {
        let table = match Input::read(file, self.sheet.format.encoding, output)? {
            Input::Table(table) => table,
            Input::Document(records) => {
                let unshared = |record| SharedRecord { record, partners: [].into() };
                return Ok(records.into_iter().map(unshared).collect());
            }
        };
        let sheet = EventSheet::read(&table, &self.sheet)?;
        if !self.withdraw {
            for warning in sheet.check_cells()? {
                output.note(&format!("warning: {}: {warning}", file.display()));
            }
        }
        let mut loggers = BTreeMap::new();
        for name in sheet.loggers() {
            let uri = logger_uri(own, name).await;
            loggers.insert(name, uri.map_err(|failure| failure.during("column logger"))?);
        }
        let (records, notes) = sheet.records(&company.address, &loggers)?;
        notes.iter().for_each(|note| output.note(&format!("{}: {note}", file.display())));
        Ok(records)
    }
}

/// Resolves `DEVICE/STREAM` to `weft:ADDRESS/STREAM`.
async fn logger_uri(own: &CompanyArgs, name: &str) -> Result<String, Failure> {
    if name.starts_with("weft:") {
        return Ok(name.to_owned());
    }
    let client = own.library(Output::selected())?;
    let settings = client.settings();
    let kind = client.node().kind().await?;
    let resolver =
        Resolver::new(client.node(), kind, settings.devices.as_deref(), settings.key.as_deref());
    let source = resolver.source(name).await?;
    Ok(format!("weft:{}/{}", source.issuer.text(kind), source.stream))
}

/// Refuses an id with other content, and notes the events on which the command has no effect.
fn check(
    preview: &Preview,
    records: &[Record],
    is_withdrawal: bool,
    output: Output,
) -> Result<(), Failure> {
    if let Some((_, event)) = preview.select(records, &[EventState::Conflict]).next() {
        return Err(Failure::usage(format!(
            "the eventID {:?} exists with other content",
            event.id
        ))
        .next("give the event a new id, and withdraw the old one with `weft trace withdraw`"));
    }
    let (state, remark) = match is_withdrawal {
        true => (EventState::New, "not stored in this form; use the options of the capture"),
        false => (EventState::Withdrawn, "withdrawn before, and stay withdrawn"),
    };
    if let Some((_, first)) = preview.select(records, &[state]).next() {
        let count = preview.count(state);
        output.note(&format!(
            "warning: {count} of the events are {remark}; the first is {:?}",
            first.id
        ));
    }
    Ok(())
}

/// Warns of events that return after a withdrawal, which also removed them at the partners.
fn note_unshared(preview: &Preview, readers: &[BTreeSet<String>], output: Output) {
    let unshared = preview.states.iter().zip(readers).filter(|(_, partners)| partners.is_empty());
    let count = unshared
        .filter_map(|(event, _)| event.as_ref())
        .filter(|event| event.state == EventState::New && preview.renewed.contains(&event.id))
        .count();
    if count > 0 {
        output.note(&format!(
            "warning: {count} of the events were withdrawn before, and no partner gets them now; \
             if a partner had them, repeat the command with --share PARTNER"
        ));
    }
}

/// Declares each known event as wrong. Descriptions and declarations stay.
async fn withdraw(
    client: &EpcisClient,
    company: &str,
    records: &[Record],
    preview: &Preview,
    output: Output,
) -> Result<(), Failure> {
    let mut declarations = Vec::new();
    let mut ids = BTreeSet::new();
    let now = now_ms().cast_signed();
    for (record, stored) in preview.select(records, &[EventState::Known]) {
        if !record.event().is_some_and(Event::is_declaration) && ids.insert(&stored.id) {
            let event = record.with_id(&stored.id);
            let declared =
                event.and_then(|event| event.declaration(now, Some(CAPTURE_WITHDRAWN), &[]));
            declarations.push(declared.map_err(Failure::usage)?);
        }
    }
    if ids.is_empty() {
        let cause = format!("{company} has no event of these files that is not withdrawn");
        return Err(
            Failure::new(Exit::NotFound, cause).next("use the files and options of the capture")
        );
    }
    store(client, &declarations, &BTreeMap::new()).await?;
    let text = || format!("withdrawn {} of {company}", counted(ids.len(), "event", "events"));
    output.show(&json!({ "company": company, "withdrawn": ids }), text)
}

/// Stores the records and their copies for partners. Returns the number of new records.
async fn store(
    client: &EpcisClient,
    records: &[Record],
    copies: &BTreeMap<&str, Vec<Record>>,
) -> Result<usize, Failure> {
    // The company gets all records first, so events of one time keep the order of the files.
    let mut jobs = Vec::new();
    send(client, records, None, &mut jobs).await?;
    for (partner, records) in copies {
        send(client, records, Some(partner), &mut jobs).await?;
    }
    let stored = jobs.iter().filter_map(|job| job.stored).sum();
    for job in jobs {
        company::finish(client, job).await?;
    }
    Ok(stored)
}

async fn send(
    client: &EpcisClient,
    records: &[Record],
    partner: Option<&str>,
    jobs: &mut Vec<CaptureJob>,
) -> Result<(), Failure> {
    for request in requests(records) {
        let job = company::capture(client, request, partner).await.map_err(|failure| {
            if jobs.is_empty() {
                return failure;
            }
            failure.during("only a part is captured, which a repeat of the command completes")
        })?;
        jobs.push(job);
    }
    Ok(())
}

fn report(
    company: &str,
    records: &[Record],
    preview: &Preview,
    stored: usize,
    shared: &BTreeMap<&str, usize>,
    output: Output,
) -> Result<(), Failure> {
    let ids = Vec::from_iter(preview.states.iter().flatten().map(|event| event.id.as_str()));
    let descriptions = records.len() - ids.len();
    let repeated = records.len().saturating_sub(stored);
    let value = json!({
        "company": company, "events": ids, "descriptions": descriptions, "stored": stored,
        "repeated": repeated, "shared": shared,
    });
    output.show(&value, || {
        let mut text = format!("captured  {}", counted(ids.len(), "event", "events"));
        if descriptions > 0 {
            text += &format!(" and {}", counted(descriptions, "description", "descriptions"));
        }
        text += &format!(" of {company}: {stored} new, {repeated} known");
        text.extend(shared.iter().map(|(name, count)| format!("\nshared    {count} with {name}")));
        text
    })
}
