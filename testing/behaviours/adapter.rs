//! Adapter of `weft-sdk`: answers each JSON line of standard input. `clients.py` has the format.

use std::{io, path::PathBuf};

use serde::Deserialize;
use serde_json::{Value, json};
use weft_sdk::{
    AcceptOptions, BuyOptions, ChangeResult, Client, Error, NewGrant, Proposal, ReadOptions,
    Settings, Terms, Transfer, again, once,
};

#[derive(Deserialize)]
struct Request {
    settings: Settings,
    once: Option<String>,
    #[serde(default)]
    again: bool,
    #[serde(flatten)]
    operation: Operation,
}

#[derive(Deserialize)]
#[serde(tag = "operation", rename_all = "snake_case")]
enum Operation {
    Address,
    Read { stream: String, issuer: Option<String> },
    Post { stream: String, text: String },
    Send { to: String, amount: u64 },
    Propose { terms: serde_json::Map<String, Value>, to: String, sensor: String },
    Accept { agreement: String },
    TopUp { agreement: String, amount: u64 },
    Buy { offer: String, amount: u64, directory: PathBuf },
    ClaimDevice { name: String },
    Grant { to: String, read: String },
}

#[tokio::main]
async fn main() -> io::Result<()> {
    for line in io::stdin().lines() {
        let answer = match answer(serde_json::from_str(&line?)?).await {
            Ok(value) => json!({ "value": value }),
            Err(error) => json!({ "error": {
                "kind": error.kind() as u8,
                "code": error.code(),
                "result": error.result().map(ChangeResult::name),
                "body": error.body().map(|body| body.to_string()),
                "text": error.to_string(),
            } }),
        };
        println!("{answer}");
    }
    Ok(())
}

async fn answer(request: Request) -> Result<Value, Error> {
    let client = Client::new(request.settings)?;
    let call = Box::pin(run(&client, request.operation));
    match request.once {
        Some(id) => once(&id, call).await,
        None if request.again => again(call).await,
        None => call.await,
    }
}

async fn run(client: &Client, operation: Operation) -> Result<Value, Error> {
    match operation {
        Operation::Address => return Ok(client.address().await?.into()),
        Operation::Read { stream, issuer } => {
            let mut options = ReadOptions::last(100);
            options.issuer = issuer;
            let readings = client.read(&stream, &options).await?.collect().await?;
            return Ok(readings.into_iter().map(|reading| reading.decoded.text).collect());
        }
        Operation::Post { stream, text } => {
            client.post(&stream, text).await?;
            client.flush().await?;
        }
        Operation::Send { to, amount } => {
            return Ok(client.send(&Transfer::new(to, amount)).await?.body.to_string().into());
        }
        Operation::Propose { terms, to, sensor } => {
            let terms = terms.iter().fold(Terms::new("cold-chain"), |terms, (name, value)| {
                terms.with(name, value.to_string().trim_matches('"'))
            });
            let proposed = client.propose(&terms, &Proposal::new(to, sensor)).await?;
            return Ok(proposed.agreement.id.to_string().into());
        }
        Operation::Accept { agreement } => {
            let mut options = AcceptOptions::default();
            options.despite_warnings = true;
            client.accept(&agreement, options).await?;
        }
        Operation::TopUp { agreement, amount } => {
            client.top_up(&agreement, amount).await?;
        }
        Operation::Buy { offer, amount, directory } => {
            let mut options = BuyOptions::new(amount);
            options.budget.from = Some(0);
            options.budget.readings = Some(1);
            options.directory = directory;
            let mut purchase = client.buy(&offer, &options).await?;
            while purchase.next().await?.is_some() {}
        }
        Operation::ClaimDevice { name } => {
            client.claim_device(&name).await?;
        }
        Operation::Grant { to, read } => {
            let mut grant = NewGrant::new("", to).with_read(read);
            grant.device = None;
            client.grant(&grant).await?;
        }
    }
    Ok(Value::Null)
}
