//! `weft credentials`: lists everything that opens a site, or ends one entry.

use weft_sdk::Settings;
use weft_text::format::date;

use crate::{failure::Failure, output::Output, print::list::List, target::open_client};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// End a credential at once, such as reader/grafana. A login takes its own credentials along
    #[arg(long, value_name = "KIND/NAME")]
    end: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let client = open_client(Settings::default(), output)?;
    if let Some(id) = &args.end {
        let ended = client.internal().end_credential(id).await?;
        output.show(&ended, || ended.summary(id))?;
        ended.notes().iter().for_each(|note| output.note(note));
        return Ok(());
    }
    let all = client.internal().credentials().await?;
    if all.is_empty() {
        output.note("note: no credentials; only users who can read the site's folder have access");
    }
    let mut list = List::new(["CREDENTIAL", "CREATED BY", "LAST USE", "UNTIL", "OPENS"], output);
    let time = |time: Option<u64>| time.map_or("-".to_owned(), date);
    for credential in &all {
        let opens = &credential.opens;
        list.add(credential, || {
            [
                credential.id(),
                credential.creator.as_deref().unwrap_or("-").to_owned(),
                time(credential.last_use),
                time(credential.until),
                credential.role.map_or(opens.clone(), |role| format!("{role}: {opens}")),
            ]
        })?;
    }
    list.finish()
}
