//! `weft trace withdraw`: captures an error declaration for an event of the company.
//!
//! Invariant: a correction takes no event from a partner who lacks its replacement. The command
//! shares nothing by itself, because the mistake can be the customer.

use serde_json::json;
use weft_api::EpcisClient;
use weft_trace::{Event, Record};

use super::company::{self, CompanyArgs};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    time::now_ms,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Id of the event, as `weft trace ITEM --ids` and the recall list show it
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    event: String,
    /// Reason
    #[arg(long, value_parser = ["incorrect_data", "did_not_occur"])]
    reason: Option<String>,
    /// Id of an event that replaces the wrong one; traces mark that event as corrected
    #[arg(long, value_name = "EVENT")]
    corrected_by: Vec<String>,
}

pub(super) async fn run(own: &CompanyArgs, args: &Args, output: Output) -> Result<(), Failure> {
    let client = own.client()?;
    let id = &args.event;
    let records = find(&client, None, id).await?;
    let record = records.first().ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("your company has no event {id}"))
            .next("`weft trace ITEM --ids` shows the id and the company of each event")
    })?;
    let is_withdrawn = records.iter().filter_map(Record::event).any(Event::is_declaration);
    if !is_withdrawn && !args.corrected_by.is_empty() {
        check_partners(&client, args).await?;
    }
    if is_withdrawn && args.corrected_by.is_empty() {
        output.note("the event was withdrawn before; that declaration stays unchanged");
    } else {
        let declaration =
            record.declaration(now_ms().cast_signed(), args.reason.as_deref(), &args.corrected_by);
        let job = company::capture(&client, &[declaration.map_err(Failure::usage)?], None).await?;
        company::finish(&client, job).await?;
    }
    output.show(&json!({ "withdrawn": id }), || format!("withdrawn {id}"))
}

/// Fails if a partner has the event, and none of its corrections.
async fn check_partners(client: &EpcisClient, args: &Args) -> Result<(), Failure> {
    for partner in client.company().await.map_err(company::failure)?.partners {
        if find(client, Some(&partner), &args.event).await?.is_empty() {
            continue;
        }
        let mut has_correction = false;
        for id in &args.corrected_by {
            has_correction |= !find(client, Some(&partner), id).await?.is_empty();
        }
        if !has_correction {
            let cause = format!("{partner} would lose the event, and lacks its correction");
            return Err(Failure::usage(cause).next(format!(
                "capture the correction with --share {partner}; if {partner} must not see it, \
                 withdraw the event without --corrected-by first"
            )));
        }
    }
    Ok(())
}

/// The event and the declarations with this id that the company has, or has shared with `partner`.
async fn find(
    client: &EpcisClient,
    partner: Option<&str>,
    id: &str,
) -> Result<Vec<Record>, Failure> {
    let filters = [("EQ_eventID", id.to_owned()), ("own", "true".to_owned())];
    let found = match partner {
        Some(partner) => client.shared_events(partner, &filters).await,
        None => client.events(&filters).await,
    };
    let found = found.map_err(company::failure)?.to_string();
    let mut records = weft_trace::parse_document(found.as_bytes()).map_err(Failure::failed)?;
    records.retain(|record| record.event().is_some_and(|event| event.id() == id));
    Ok(records)
}
