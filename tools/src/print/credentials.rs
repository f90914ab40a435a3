//! Credentials of a site: their list, and the effects of an end.

use serde::Serialize;
use weft_client::host::content::foreign;
use weft_sdk::{
    DeviceToken,
    site::credentials::{CredentialKind, EndedCredential, ListedCredential, LoginRole},
};
use weft_text::format::date;

use super::list::List;
use crate::{failure::Failure, output::Output};

#[derive(Serialize)]
struct Ended<'a> {
    #[serde(flatten)]
    ended: &'a EndedCredential,
    /// The new tokens of devices.
    replaced: &'a [DeviceToken],
}

pub(crate) fn show_list(all: &[ListedCredential], output: Output) -> Result<(), Failure> {
    let mut list = List::new(["CREDENTIAL", "CREATED BY", "LAST USE", "UNTIL", "OPENS"], output);
    let time = |time: Option<u64>| time.map_or("-".to_owned(), date);
    for credential in all {
        let ListedCredential { creator, role, opens, .. } = credential;
        list.add(credential, || {
            [
                credential.id(),
                creator.as_deref().unwrap_or("-").to_owned(),
                time(credential.last_use),
                time(credential.until),
                role.map_or(opens.clone(), |role| format!("{role}: {opens}")),
            ]
        })?;
    }
    list.finish()
}

/// Shows the end of `subject`, with all that has ended with it and all that still needs the owner.
pub(crate) fn show_ended(
    subject: &str,
    ended: &EndedCredential,
    replaced: &[DeviceToken],
    output: Output,
) -> Result<(), Failure> {
    let describe = |it: &ListedCredential| format!("{} ({})", it.id(), foreign::line(&it.opens));
    output.show(&Ended { ended, replaced }, || {
        let along = ended.ended.iter().map(|it| format!("\nended {}", describe(it)));
        let tokens = replaced.iter().map(|it| format!("\nnew token of {}: {}", it.name, it.token));
        format!("ended {subject}{}", String::from_iter(along.chain(tokens)))
    })?;
    if !replaced.is_empty() {
        output.note("note: each of these sensors is refused until it has its new token");
    }
    for kept in &ended.kept {
        let remedy = match kept.kind {
            CredentialKind::Device if replaced.iter().any(|it| it.name == kept.name) => continue,
            CredentialKind::Device => format!(
                "replace it with `weft device token {}`, or all of them with `weft login --end {} \
                 --replace-tokens`",
                kept.name, ended.name
            ),
            _ => format!("end it with `weft credentials --end {}`", kept.id()),
        };
        output.note(&format!("warning: {} stays valid; {remedy}", describe(kept)));
    }
    if ended.role == Some(LoginRole::Owner) {
        output.note(
            "note: an owner can download backups and sign with the site's keys; if this login was \
             in wrong hands, run `weft renew`, and check `weft statement`",
        );
    }
    Ok(())
}
