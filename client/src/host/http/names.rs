//! Short forms for people: published names of devices, and prefixes of ids.

use std::{cmp::Reverse, collections::BTreeSet};

use serde::Deserialize;
use weft_core::time::Time;

use super::NodeClient;
use crate::host::{ClientError, MarketPage, names::PublishedName};

/// Grants per request.
const PAGE: u16 = 1_000;

impl NodeClient {
    /// Returns the published names of the devices that `owner` has now, with their present signers.
    pub async fn names_by(&self, owner: &str) -> Result<Vec<PublishedName>, ClientError> {
        let mut names = self.names("giver", owner).await?;
        let mut seen = BTreeSet::new();
        names.retain(|one| seen.insert((one.device.address, one.name.clone())));
        Ok(names)
    }

    /// Returns the name that the current owner has published for the device at `address`.
    pub async fn name_of(&self, address: &str) -> Result<Option<PublishedName>, ClientError> {
        Ok(self.name_grants(address).await?.into_iter().next())
    }

    /// Returns each statement of the current owner about the device at `address`, the newest first.
    pub async fn name_grants(&self, address: &str) -> Result<Vec<PublishedName>, ClientError> {
        self.names("receiver", address).await
    }

    /// Returns the ledger time at which `signer` confirmed `name` for the device at `address`.
    /// `None` also if the device has another name or signer now, and before protocol 8.
    pub async fn signer_confirmed(
        &self,
        address: &str,
        name: &str,
        signer: &str,
    ) -> Result<Option<Time>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            name: Option<String>,
            signer: Option<String>,
            signer_confirmed: Option<u64>,
        }
        let found: Answer = self.json(&["v1", "devices", address], &[]).await?;
        let is_same =
            found.name.as_deref() == Some(name) && found.signer.as_deref() == Some(signer);
        Ok(found.signer_confirmed.filter(|_| is_same).map(Time::from_millis))
    }

    /// Returns ids that begin with the hexadecimal digits `prefix`: none, the only one, or at least
    /// two. `kind` is `agreement`, `grant`, `offer`, `channel` or `transaction`.
    pub async fn ids(&self, kind: &str, prefix: &str) -> Result<BTreeSet<String>, ClientError> {
        #[derive(Deserialize)]
        struct Found {
            id: String,
        }
        #[derive(Deserialize)]
        struct Answer {
            ids: Vec<Found>,
            next: String,
            more: bool,
        }
        let mut found = BTreeSet::new();
        let mut after = None;
        loop {
            let mut query = vec![("kind", kind.to_owned()), ("prefix", prefix.to_owned())];
            query.extend(after.map(|after| ("after", after)));
            let Answer { ids, next, more } = self.json(&["v1", "ids"], &query).await?;
            found.extend(ids.into_iter().map(|one| one.id));
            if !more || found.len() > 1 {
                return Ok(found);
            }
            after = Some(next);
        }
    }

    async fn names(
        &self,
        role: &'static str,
        account: &str,
    ) -> Result<Vec<PublishedName>, ClientError> {
        let mut names = Vec::<PublishedName>::new();
        let mut after = None;
        loop {
            let party = (role, account.to_owned());
            let MarketPage { items, next } = self.grants(party, after.as_deref(), PAGE).await?;
            let valid = items.iter().filter(|info| !info.void);
            names.extend(valid.filter_map(|info| PublishedName::of(info.decoded())));
            if next == after.as_deref().unwrap_or("0") {
                names.sort_by_key(|name| Reverse(name.order()));
                return Ok(names);
            }
            after = Some(next);
        }
    }
}
