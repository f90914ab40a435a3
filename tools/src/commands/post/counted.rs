//! `weft post --counted`: starts the count of the stream before its readings are posted.

use weft_sdk::{Client, CountOptions};

use super::Args;
use crate::{failure::Failure, output::Output};

/// Changes nothing if the stream of this account is counted already.
pub(super) async fn start(args: &Args, output: Output) -> Result<(), Failure> {
    let mut settings = args.target.settings();
    settings.key.clone_from(&args.key);
    let client = Client::new(settings)?.with_notes(output.notes());
    let mut options = CountOptions::default();
    options.issuer = Some(client.address().await?);
    client.count_streams(&[&args.stream], &options).await?;
    Ok(())
}
