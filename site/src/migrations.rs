//! Migrations: the steps for the data of a site that an earlier version has written.
//!
//! [`run`] precedes each start, and is part of each restore, because a backup can be of any
//! version. [`run_with_ledger`] follows once the ledger is current.
//!
//! Invariant: each step can be repeated, and changes nothing in the files of this version.
//!
//! Left out on purpose: a missing key of a file, which its type reads as a default, and the alarms.
//! Their store migrates when it opens, because its summary counts from the start of the site.

use weft_sdk::Error;

use crate::{
    access::{Access, plain},
    folder::Folder,
    owner,
    settings::SiteSettings,
    site::Site,
    state_file::StateFile,
};

/// Migrates the files of `folder`. No store of the site may be open.
pub(crate) fn run(folder: &Folder) -> Result<(), Error> {
    normalise_partners(folder)?;
    match SiteSettings::load(folder)? {
        Some(settings) if settings.is_created => {
            plain::record_exempt_tokens(folder, Some(&settings))
        }
        _ => Ok(()),
    }
}

/// Takes the steps that need the ledger. The site signs for no login before they end.
pub(crate) async fn run_with_ledger(site: &Site) {
    if let Err(error) = adopt_local_ids(site).await {
        tracing::warn!(%error, "the ids of 0.3.0 count only for the user who has used them");
    }
}

/// An earlier version has stored the addresses of partners as they were sent.
fn normalise_partners(folder: &Folder) -> Result<(), Error> {
    StateFile::<Access>::open(folder.access())?.update(|access| {
        for partner in access.partners.values_mut() {
            partner.card.owner = partner.card.owner.trim().to_lowercase();
        }
        Ok(())
    })
}

/// Takes over the ids of the user who runs the site, before another login can repeat one. Up to
/// 0.3.0, each user kept the ids of payments.
async fn adopt_local_ids(site: &Site) -> Result<(), Error> {
    match owner::local_journal(site).await? {
        Some(journal) => journal.hand_over(site).await,
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn addresses_of_partners_get_their_canonical_form() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let sample = include_str!("../../testing/compat/files/access.toml");
        let expected: Access = toml::from_str(sample).unwrap();
        let owner = &expected.partners["carrier"].card.owner;
        let earlier = sample.replace(owner.as_str(), &format!(" {}", owner.to_uppercase()));
        assert_ne!(earlier, sample);
        fs::create_dir_all(folder.access().parent().unwrap()).unwrap();
        fs::write(folder.access(), earlier).unwrap();

        run(&folder).unwrap();
        let migrated = StateFile::<Access>::open(folder.access()).unwrap().get();
        assert_eq!(&migrated.partners["carrier"].card.owner, owner);
    }
}
