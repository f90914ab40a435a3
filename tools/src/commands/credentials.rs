//! `weft credentials`: lists everything that opens a site, or ends one entry.

use weft_sdk::Settings;

use crate::{
    failure::Failure,
    output::Output,
    print::credentials::{show_ended, show_list},
    target::open_client,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// End a credential at once, such as reader/grafana. A login takes its own credentials along
    #[arg(long, value_name = "KIND/NAME")]
    end: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = open_client(Settings::default(), output)?;
    if let Some(id) = &args.end {
        return show_ended(id, &client.internal().end_credential(id).await?, &[], output);
    }
    let all = client.internal().credentials().await?;
    if all.is_empty() {
        output.note("note: no credentials; only users who can read the site's folder have access");
    }
    show_list(&all, output)
}
