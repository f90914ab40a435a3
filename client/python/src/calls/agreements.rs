//! Calls for agreements.

use serde::Deserialize;
use serde_json::{Value, json};
use weft_sdk::{AcceptOptions, AgreementSummary, Client, Error, Proposal, Settlement, Terms};

#[derive(Deserialize)]
pub(crate) struct ProposeArgs {
    terms: Terms,
    proposal: Proposal,
}

#[derive(Deserialize)]
pub(crate) struct ChangeArgs {
    id: String,
    change: Change,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Accept(AcceptOptions),
    Cancel {},
    Report { value: String, stream: Option<String> },
    Say { statement: String },
    Settle(Settlement),
    TopUp { amount: u64 },
    Vote { option: String, voters: Vec<String> },
}

pub(crate) async fn propose(client: &Client, args: ProposeArgs) -> Result<Value, Error> {
    Ok(with_text(&client.propose(&args.terms, &args.proposal).await?.agreement))
}

pub(crate) async fn show(client: &Client, id: &str) -> Result<Value, Error> {
    Ok(with_text(&client.agreement(id).await?))
}

pub(crate) async fn change(client: &Client, args: ChangeArgs) -> Result<Value, Error> {
    let id = &args.id;
    let change = match args.change {
        Change::Accept(options) => client.accept(id, options).await,
        Change::Cancel {} => client.cancel(id).await,
        Change::Report { value, stream } => client.report(id, &value, stream.as_deref()).await,
        Change::Say { statement } => client.say(id, &statement).await,
        Change::Settle(vote) => client.settle(id, &vote).await,
        Change::TopUp { amount } => client.top_up(id, amount).await,
        Change::Vote { option, voters } => client.vote(id, &option, &voters).await,
    }?;
    Ok(json!({ "change": change, "applied": change.applied.value }))
}

fn with_text(agreement: &AgreementSummary) -> Value {
    json!({ "agreement": agreement, "text": agreement.text })
}
