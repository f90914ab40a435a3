//! Partners: tells the streams of other companies from those of the user's site.
//!
//! Invariant: no wildcard selects the private readings of a partner, because the ledger has them
//! under names that an own device can have too.

use std::collections::{BTreeMap, BTreeSet};

use weft_api::{Resolution, StreamSummary};
use weft_site_api::{SiteClient, api::ListedShare};
use weft_text::parse::wildcard_filter;
use weft_trade::buy::BoughtFile;

use super::{Query, is_sealed};
use crate::{Error, Notes};

/// The stream in which each gateway describes itself.
const GATEWAY_STREAM: &str = "weft-gateway";

/// The other companies in the network of the user's site. Empty without such a site.
#[derive(Default)]
pub(super) struct Partners {
    /// The name of the company, by the address of its owner, its gateway or a shared device.
    names: BTreeMap<String, String>,
    shared_devices: BTreeSet<String>,
    /// Whether a pattern for any device leaves out their public streams too.
    omits_public: bool,
}

impl Query {
    /// Makes a pattern for any device leave out the private and the shared streams of partners, and
    /// with `omits_public` all their streams.
    pub async fn without_partners(mut self, omits_public: bool) -> Result<Self, Error> {
        // Only an import needs the partner in a name that the user has selected.
        if (omits_public || self.selects_any_device())
            && let Some(site) = self.trusted_site()
        {
            self.partners = Partners::load(site, omits_public).await?.into();
        }
        Ok(self)
    }

    /// The name `PARTNER/STREAM` for a reading of a partner that came under its bare name.
    pub fn name_with_partner(&self, stream: &str, issuer: &str) -> Option<String> {
        let partner = self.partners.names.get(issuer)?;
        let has_partner = self.selector.issuer.is_none()
            && self.stream.as_str().split('/').next() == Some(partner);
        (!has_partner).then(|| format!("{partner}/{stream}"))
    }

    /// Removes the streams that [`Self::without_partners`] leaves out, with a note that counts
    /// them. Returns whether there were any.
    pub(super) fn omit_partners<T>(
        &self,
        streams: &mut Vec<T>,
        summary: impl Fn(&T) -> Option<&StreamSummary>,
        notes: Notes,
    ) -> bool {
        if self.partners.names.is_empty() || !self.selects_any_device() {
            return false;
        }
        let before = streams.len();
        let mut count = 0;
        streams.retain(|stream| {
            let Some(stream) = summary(stream).filter(|it| self.is_omitted(it)) else {
                return true;
            };
            count += usize::from(stream.name != GATEWAY_STREAM);
            false
        });
        if count > 0 {
            let partners = &self.partners;
            let sharing = partners.shared_devices.iter().find_map(|it| partners.names.get(it));
            let example = sharing.map_or("PARTNER", String::as_str);
            let noun = if count == 1 { "stream" } else { "streams" };
            notes.note(&format!(
                "note: left out {count} {noun} of other companies; '{example}/#' selects those \
                 that a partner shares, and PARTNER/DEVICE/STREAM any other"
            ));
        }
        streams.len() < before
    }

    fn selects_any_device(&self) -> bool {
        let first = self.stream.as_str().split('/').next().unwrap_or_default();
        self.selector.issuer.is_none() && wildcard_filter(first).is_some()
    }

    fn is_omitted(&self, stream: &StreamSummary) -> bool {
        let Partners { names, shared_devices, omits_public } = &*self.partners;
        let resolution = stream.resolution.as_ref();
        // An own stream takes precedence, so such a name is that of several other accounts.
        if resolution.is_some_and(Resolution::is_ambiguous) {
            return true;
        }
        let owner = resolution.and_then(|it| it.owner.as_ref());
        if !names.contains_key(owner.unwrap_or(&stream.issuer)) {
            return false;
        }
        let device = resolution.and_then(|it| it.device.as_ref());
        let is_closed = stream.last.as_ref().is_some_and(|last| is_sealed(&last.decoded))
            && BoughtFile::find(&self.private.market, &stream.name).is_empty();
        *omits_public || is_closed || device.is_some_and(|it| shared_devices.contains(it))
    }
}

impl Partners {
    async fn load(site: &SiteClient, omits_public: bool) -> Result<Self, Error> {
        let mut partners = Self { omits_public, ..Self::default() };
        for member in site.members().await? {
            let accounts = member.card.into_iter().flat_map(|card| [card.owner, card.gateway]);
            partners.names.extend(accounts.map(|account| (account, member.name.clone())));
        }
        if partners.names.is_empty() {
            return Ok(partners);
        }
        let shares: Vec<ListedShare> = site.get(&["shares"]).await?;
        for share in shares.into_iter().filter(|share| share.received) {
            partners.shared_devices.insert(share.address.clone());
            partners.names.insert(share.address, share.partner);
        }
        Ok(partners)
    }
}
