//! `weft trace withdraw`: captures an error declaration for an event of the company.

use serde_json::json;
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
    let found = client.events(&[("EQ_eventID", id.clone()), ("own", "true".to_owned())]).await;
    let found = found.map_err(company::failure)?.to_string();
    let mut records = weft_trace::parse_document(found.as_bytes()).map_err(Failure::failed)?;
    records.retain(|record| record.event().is_some_and(|event| event.id() == id));
    let record = records.first().ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("your company has no event {id}"))
            .next("`weft trace ITEM --ids` shows the id and the company of each event")
    })?;
    let is_withdrawn = records.iter().filter_map(Record::event).any(Event::is_declaration);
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
