//! `weft credentials`: lists everything that opens a site, or ends one entry.

use weft_site_api::credentials::{CredentialKind, EndedCredential, ListedCredential};
use weft_text::format::date;

use crate::{failure::Failure, output::Output, print::list::List, site::open_site};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// End a credential at once, such as reader/grafana. A login takes its own credentials along
    #[arg(long, value_name = "KIND/NAME")]
    end: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if let Some(id) = &args.end {
        let (kind, name) = parse_id(id)?;
        let ended: EndedCredential =
            open_site(output)?.delete(&["credentials", kind.name(), name], &[]).await?;
        output.show(&ended, || ended.summary(id))?;
        ended.notes().iter().for_each(|note| output.note(note));
        return Ok(());
    }
    let all: Vec<ListedCredential> = open_site(output)?.get(&["credentials"]).await?;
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

/// Splits `KIND/NAME`.
fn parse_id(id: &str) -> Result<(CredentialKind, &str), Failure> {
    let invalid = |cause: String| {
        Failure::usage(format!("invalid credential {id:?}: {cause}"))
            .next("copy the first column of `weft credentials`")
    };
    let (kind, name) = id.split_once('/').ok_or_else(|| invalid("write KIND/NAME".into()))?;
    Ok((kind.parse().map_err(invalid)?, name))
}
