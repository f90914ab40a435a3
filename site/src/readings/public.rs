//! Public source: the sensor on the ledger that a stream name means at this site.
//!
//! Invariant: any account can post under the name of a device, so a reading counts only if the
//! gateway, the device, or a signer that the owner has published for it has signed it.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::BoxFuture;
use weft_api::{FinalReading, NameScope, SeriesFilter, TimeQuery};
use weft_core::time::Time;
use weft_gateway::{live::LiveQuery, local::LocalReadings, shared::SharedDevice};
use weft_registry::DeviceRecord;
use weft_sdk::{
    Error,
    query::public_part::{DeviceSigners, PageFilter, PublicPart},
};
use weft_site_api::sales::device_of;

use super::{failure, local};
use crate::{signers, site::Site};

#[derive(Clone)]
pub(super) enum PublicSource {
    /// A device of the site that is public, or that has been. It has an address after its claim.
    Device { address: Option<String> },
    /// The device of a partner. Its streams lack the name of that partner on the ledger.
    Shared(SharedDevice),
    /// The sensor that the node selects for anybody.
    Ledger,
}

/// Leaves out the messages of a private or shared stream that somebody has attached to the ledger.
struct DisclosureFilter {
    local: LocalReadings,
    stream: String,
}

impl PageFilter for DisclosureFilter {
    fn apply(
        &self,
        mut page: Vec<FinalReading>,
    ) -> BoxFuture<'_, Result<Vec<FinalReading>, Error>> {
        let issuers = BTreeSet::from_iter(page.iter().map(|reading| reading.issuer.clone()));
        Box::pin(async move {
            for issuer in issuers {
                let kept = self.local.kept_sequences(&self.stream, &issuer).await;
                let kept = kept.map_err(failure)?;
                page.retain(|reading| reading.issuer != issuer || !kept.contains(reading.sequence));
            }
            Ok(page)
        })
    }
}

impl PublicSource {
    pub(super) fn of(device: &DeviceRecord) -> Option<Self> {
        if device.private && !device.was_public {
            return None;
        }
        Some(Self::Device { address: device.claim.as_ref().map(|claim| claim.address.clone()) })
    }

    /// Makes a name mean the site's own device, if several companies use that name.
    pub(super) fn scope(&self, site: &Site) -> NameScope {
        let address = match self {
            Self::Device { address } => address,
            Self::Shared(device) => return NameScope::of_callers(accounts_of(site, device)),
            Self::Ledger => return NameScope::default(),
        };
        let callers = address.iter().chain([&site.gateway, &site.owner]);
        NameScope::of_callers(callers.cloned().collect::<Vec<_>>())
    }

    /// The accounts whose readings count in `stream`; `None` if the node alone decides.
    pub(super) async fn signers(
        &self,
        site: &Site,
        stream: &str,
    ) -> Result<Option<DeviceSigners>, Error> {
        let address = match self {
            Self::Device { address } => address,
            Self::Shared(device) => {
                let roster = site.members.roster();
                let member = roster.others().find(|it| it.card.gateway == device.issuer);
                let owner = member.map(|it| it.card.owner.clone()).unwrap_or_default();
                return Ok(Some(DeviceSigners { owner, accounts: accounts_of(site, device) }));
            }
            Self::Ledger => return Ok(None),
        };
        let mut accounts = vec![site.gateway.clone()];
        accounts.extend(address.clone());
        accounts.extend(signers::of_device(site, device_of(stream)).await?);
        Ok(Some(DeviceSigners { owner: site.owner.clone(), accounts }))
    }

    pub(super) async fn part(
        &self,
        site: &Site,
        stream: &str,
        selection: &LiveQuery,
    ) -> Result<PublicPart, Error> {
        let on_ledger = match (self, stream.split_once('/')) {
            (Self::Shared(_), Some((_, at_owner))) => at_owner,
            _ => stream,
        };
        let disclosures = DisclosureFilter { local: local(site)?, stream: stream.to_owned() };
        Ok(PublicPart {
            node: site.node_client().clone(),
            scope: self.scope(site),
            stream: on_ledger.to_owned(),
            query: TimeQuery {
                since: selection.since.map(Time::from_millis),
                until: selection.until.map(Time::from_millis),
                last: selection.last,
                ..TimeQuery::default()
            },
            filter: SeriesFilter::new(selection.selector.clone(), selection.per_series),
            signers: self.signers(site, stream).await?,
            without_disclosed: Some(Arc::new(disclosures)),
            outage_notes: None,
        })
    }
}

/// The accounts that sign the public readings of a shared device: itself, and its gateway.
fn accounts_of(site: &Site, device: &SharedDevice) -> Vec<String> {
    vec![device.device.address.text(site.plan.kind), device.issuer.clone()]
}
