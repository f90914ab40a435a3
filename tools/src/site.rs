//! The user's site, for the commands that only a site has.

use weft_sdk::{Error, Settings};
use weft_site_api::SiteClient;
use weft_text::labels;

use crate::{failure::Failure, output::Output, target::open_client};

/// The site of the context.
pub(crate) fn open_site(output: Output) -> Result<SiteClient, Failure> {
    Ok(open_client(Settings::default(), output)?.internal().require_site()?)
}

/// Checks the name of a site, a partner or a login.
pub(crate) fn parse_name(name: &str) -> Result<String, Error> {
    labels::parse_name(name).map_err(|cause| Error::usage(format!("invalid name: {cause}")))
}

/// Fails if a member has chosen `name`, while the user's label of that name means another
/// account. The site knows no labels, and would select the member.
pub(crate) async fn refuse_name_of_label(site: &SiteClient, name: &str) -> Result<(), Error> {
    let stored = labels::stored().unwrap_or_default();
    let label = stored.iter().find(|(label, _)| label.eq_ignore_ascii_case(name));
    let Some((_, address)) = label else { return Ok(()) };
    let members = site.members().await?;
    let member = members.into_iter().find(|it| it.name == name && !it.by_ticket);
    match member.and_then(|member| member.card).filter(|card| card.owner != *address) {
        Some(card) => Err(Error::usage(format!(
            "your label {name} is {address}, but the member {name} is {}",
            card.owner
        ))
        .next(format!("first give the member another name: `weft invite {name} --rename NAME`"))),
        None => Ok(()),
    }
}
