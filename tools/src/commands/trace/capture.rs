//! `weft trace capture`: sends the events of files to the gateway, and waits until they are final.
//!
//! Invariant: all files and all names of partners are valid before the first request.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use serde_json::json;
use weft_client::host::{CaptureJob, EpcisClient, EpcisCompany};
use weft_sdk::devices::Resolver;
use weft_trace::Record;

use super::{
    company::{self, CompanyArgs},
    input::Input,
    sheet::{COLUMNS_HELP, EventSheet, SharedRecord, SheetArgs},
};
use crate::{failure::Failure, output::Output, print::trace::counted};

/// Size of the records of one request: half of the limit of a gateway.
const REQUEST_BYTES: usize = 4 << 20;

#[derive(Debug, clap::Args)]
#[command(after_help = COLUMNS_HELP)]
pub(super) struct Args {
    /// Files, or - for standard input; a repeated capture stores only the new events
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Let these partners read all events of the files; the column `share` selects single rows
    #[arg(long, value_name = "PARTNER", value_delimiter = ',')]
    share: Vec<String>,
    #[command(flatten)]
    sheet: SheetArgs,
}

pub(super) async fn run(own: &CompanyArgs, args: &Args, output: Output) -> Result<(), Failure> {
    let client = own.client()?;
    let company = client.company().await.map_err(company::failure)?;
    let (mut records, mut copies) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for file in &args.files {
        let read = args.read(file, own, &company, output).await;
        for SharedRecord { record, mut partners } in
            read.map_err(|failure| failure.during(file.display()))?
        {
            partners.extend(args.share.iter().cloned());
            partners
                .into_iter()
                .for_each(|name| copies.entry(name).or_default().push(record.clone()));
            records.push(record);
        }
    }
    if let Some(name) = copies.keys().find(|name| !company.partners.contains(name)) {
        let (own, known) = (&company.name, &company.partners);
        return Err(Failure::usage(format!(
            "{name:?} is not among the partners of {own}: {known:?}"
        ))
        .next(format!("correct the name, or add it with `weft trace share {own} PARTNER`")));
    }
    // The company gets all records first, so events of one time keep the order of the files.
    let mut jobs = Vec::new();
    send(&client, &records, None, &mut jobs).await?;
    for (partner, records) in &copies {
        send(&client, records, Some(partner), &mut jobs).await?;
    }
    let stored = jobs.iter().map(|job| job.stored).sum();
    for job in jobs {
        company::finish(&client, job).await?;
    }
    let shared = copies.iter().map(|(partner, records)| (partner.as_str(), records.len()));
    report(&company.name, &records, stored, &shared.collect(), output)
}

impl Args {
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
        let (sheet, mut loggers) = (EventSheet::read(&table, &self.sheet)?, BTreeMap::new());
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
    let node = own.target.client()?;
    let kind = node.tips().await?.kind;
    let source =
        Resolver::new(&node, kind, own.registry.devices.as_deref(), None).source(name).await?;
    Ok(format!("weft:{}/{}", source.issuer.text(kind), source.stream))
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

/// Splits records into requests of limited size, each with one JSON-LD context.
fn requests(records: &[Record]) -> impl Iterator<Item = &[Record]> {
    let mut bytes = 0;
    records.chunk_by(move |last, next| {
        bytes += last.to_reading([0; 16]).len();
        let fits = bytes < REQUEST_BYTES && last.context == next.context;
        bytes = if fits { bytes } else { 0 };
        fits
    })
}

fn report(
    company: &str,
    records: &[Record],
    stored: usize,
    shared: &BTreeMap<&str, usize>,
    output: Output,
) -> Result<(), Failure> {
    let ids = Vec::from_iter(records.iter().filter_map(|record| Some(record.event()?.id())));
    let (descriptions, repeated) =
        (records.len() - ids.len(), records.len().saturating_sub(stored));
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

#[cfg(test)]
mod tests {
    use weft_trace::Id;

    use super::*;

    #[test]
    fn a_request_has_a_limited_size_and_one_context() {
        let record = Record::description(&Id::parse("urn:x:1").unwrap(), &"a".repeat(50_000));
        let mut records = vec![record; 100];
        records[1].context = json!("urn:other");
        assert_eq!(Vec::from_iter(requests(&records).map(<[_]>::len)), [1, 1, 84, 14]);
    }
}
