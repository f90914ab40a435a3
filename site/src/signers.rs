//! Signers: the names that the owner has published, with the accounts that sign their readings.
//!
//! Each device has a Grant for its name, so most Grants of an owner are names. An index reads each
//! of them once. It only proposes Grants: a lookup asks the ledger which of them still count.
//!
//! Invariant: any account can post under the name of a device, so an account counts only if the
//! owner has published it as the signer of that name.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::{sync::Mutex, time::Instant};
use weft_api::names::PublishedName;
use weft_core::{device::Grant, digest::BodyId};
use weft_registry::parse_address;
use weft_sdk::Error;

use crate::{api::shares::unreadable, site::Site};

/// Age at which the names are read again. The readings of other accounts cause no more requests.
const AGE_MAX: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Signers(Mutex<NameIndex>);

#[derive(Default)]
struct NameIndex {
    /// The Grants that have published each name, also those that have ended since.
    by_name: BTreeMap<String, Vec<BodyId>>,
    /// The same Grants.
    ids: BTreeSet<BodyId>,
    /// The results of [`of_device`] since `read`.
    signers: BTreeMap<String, Option<String>>,
    read: Option<Instant>,
}

impl Signers {
    /// Makes the next lookup read the names again.
    pub(crate) async fn forget(&self) {
        self.0.lock().await.read = None;
    }
}

impl NameIndex {
    /// Adds the new names. Returns the owner's other Grants that are neither void nor over.
    async fn update(&mut self, site: &Site) -> Result<Vec<Grant>, Error> {
        let owner = parse_address(&site.owner).map_err(Error::failed)?;
        let mut ids = site.node.grant_ids_by(owner).await.ok_or_else(unreadable)?;
        ids.retain(|id| !self.ids.contains(id));
        let mut others = Vec::new();
        for grant in site.node.valid_grants(ids).await.ok_or_else(unreadable)? {
            match PublishedName::of(&grant) {
                Some(PublishedName { name, .. }) => {
                    self.ids.insert(grant.id);
                    self.by_name.entry(name).or_default().push(grant.id);
                }
                None => others.push(grant),
            }
        }
        Ok(others)
    }

    /// Each device that has one of `names`, with its newest statement. The newest is first.
    async fn find(&self, site: &Site, names: &[&str]) -> Result<Vec<PublishedName>, Error> {
        let ids = names.iter().filter_map(|name| self.by_name.get(*name)).flatten();
        let grants = site.node.valid_grants(ids.copied().collect()).await.ok_or_else(unreadable)?;
        let mut found = Vec::from_iter(grants.iter().filter_map(PublishedName::of));
        found.sort_by_key(|name| Reverse(name.order()));
        let mut seen = BTreeSet::new();
        found.retain(|one| seen.insert((one.device.address, one.name.clone())));
        Ok(found)
    }
}

/// The owner's Grants and the requests to it, without names, and without void or ended ones.
pub(crate) async fn other_grants(site: &Site) -> Result<Vec<Grant>, Error> {
    site.signers.0.lock().await.update(site).await
}

/// The present statements of the owner about `names`.
pub(crate) async fn published(site: &Site, names: &[&str]) -> Result<Vec<PublishedName>, Error> {
    let mut index = site.signers.0.lock().await;
    index.update(site).await?;
    index.find(site, names).await
}

/// Whether the public readings of `issuer` in `stream` are those of a device of the site.
pub(crate) async fn admits(site: &Site, stream: &str, issuer: &str) -> Result<bool, Error> {
    if issuer == site.gateway {
        return Ok(true);
    }
    let Some((device, _)) = stream.split_once('/') else { return Ok(false) };
    Ok(of_device(site, device).await?.is_some_and(|signer| signer == issuer))
}

/// The address that the owner has published as the signer of `device`.
pub(crate) async fn of_device(site: &Site, device: &str) -> Result<Option<String>, Error> {
    let mut index = site.signers.0.lock().await;
    if index.read.is_none_or(|read| read.elapsed() > AGE_MAX) {
        index.update(site).await?;
        index.signers.clear();
        index.read = Some(Instant::now());
    }
    if !index.signers.contains_key(device) && index.by_name.contains_key(device) {
        // Of two devices with one name, the older one keeps it.
        let oldest = index.find(site, &[device]).await?.pop();
        index.signers.insert(device.to_owned(), oldest.map(|it| it.signer.text(site.plan.kind)));
    }
    Ok(index.signers.get(device).cloned().flatten())
}
