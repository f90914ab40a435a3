//! Streams: finds the streams of the site's devices, and the sources of each.

use std::collections::BTreeMap;

use weft_client::host::{FinalReading, StreamFilter};
use weft_registry::DeviceRecord;
use weft_sdk::Error;

use super::{failure, public::PublicSource};
use crate::{api::devices::records, site::Site};

/// A stream of a device of the site.
#[derive(Clone)]
pub(crate) struct SiteStream {
    pub(crate) name: String,
    pub(crate) has_private: bool,
    /// Whether the device is that of a partner. The stream then has no other source.
    pub(crate) is_shared: bool,
    /// `None` if the device has always been private.
    pub(super) public: Option<PublicSource>,
    /// The newest public reading, if the list of the node has shown it.
    pub(super) listed: Option<FinalReading>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The streams that have private readings. Such a search needs no node.
    Private,
    /// Also those that have only public ones, and those of a partner that the filter names.
    Devices,
}

pub(crate) struct StreamSearch<'a> {
    pub(crate) filter: &'a StreamFilter,
    /// Only the streams of these devices are found.
    pub(crate) devices: &'a [DeviceRecord],
    pub(crate) scope: Scope,
    /// A further condition for a name.
    pub(crate) is_wanted: &'a (dyn Fn(&str) -> bool + Sync),
    /// Only later names are found, and of them the first `limit`.
    pub(crate) after: &'a str,
    pub(crate) limit: usize,
}

/// The devices whose streams `filter` can match, also removed ones.
pub(crate) async fn devices(
    site: &Site,
    filter: &StreamFilter,
) -> Result<Vec<DeviceRecord>, Error> {
    let covering = filter.covering();
    let prefix = covering.prefix();
    let mut devices = records(site).await?;
    devices.retain(|device| {
        let start = format!("{}/", device.name);
        start.starts_with(prefix) || prefix.starts_with(&start)
    });
    Ok(devices)
}

impl SiteStream {
    /// Whether the ledger can have public readings of this stream.
    pub(crate) const fn has_public(&self) -> bool {
        self.public.is_some()
    }
}

impl<'a> StreamSearch<'a> {
    /// A search for all streams that match.
    pub(crate) fn new(filter: &'a StreamFilter, devices: &'a [DeviceRecord], scope: Scope) -> Self {
        Self { filter, devices, scope, is_wanted: &|_| true, after: "", limit: usize::MAX }
    }

    /// Returns the streams, sorted by name.
    pub(crate) async fn run(&self, site: &Site) -> Result<Vec<SiteStream>, Error> {
        let devices = BTreeMap::from_iter(self.devices.iter().map(|it| (it.name.as_str(), it)));
        let select = |name: &str| {
            let device = devices.get(name.split_once('/')?.0)?;
            if name <= self.after || !self.filter.matches(name) || !(self.is_wanted)(name) {
                return None;
            }
            let public = PublicSource::of(device);
            Some(SiteStream {
                name: name.to_owned(),
                has_private: false,
                is_shared: false,
                public,
                listed: None,
            })
        };

        let mut found = BTreeMap::new();
        if self.scope == Scope::Devices {
            let public = self.list_public(site, &select).await?;
            found.extend(public.into_iter().map(|stream| (stream.name.clone(), stream)));
            let mut shared = super::shared::streams(site, self.filter).await?;
            shared.retain(|it| it.name.as_str() > self.after && (self.is_wanted)(&it.name));
            found.extend(shared.into_iter().map(|stream| (stream.name.clone(), stream)));
        }
        let covering = self.filter.covering();
        for name in site.parts()?.live.streams(covering.prefix()).await.map_err(failure)? {
            if let Some(stream) = select(&name) {
                found.entry(name).or_insert(stream).has_private = true;
            }
        }
        Ok(found.into_values().take(self.limit).collect())
    }

    /// The first streams in the list of the node that `select` accepts, and that are the site's.
    async fn list_public(
        &self,
        site: &Site,
        select: &(impl Fn(&str) -> Option<SiteStream> + Sync),
    ) -> Result<Vec<SiteStream>, Error> {
        let scope = match *Vec::from_iter(self.devices.iter().filter_map(PublicSource::of)) {
            [] => return Ok(Vec::new()),
            [ref only] => only.scope(site),
            _ => PublicSource::default().scope(site),
        };
        let pattern = self.filter.covering();
        let mut after = if self.after.is_empty() { None } else { Some(self.after.to_owned()) };
        let mut found = Vec::new();
        loop {
            let page = site.node_client().streams_in(&scope, Some(&pattern), after.as_deref());
            let page = page.await?;
            for summary in page.streams {
                if let Some(stream) = select(&summary.name)
                    && let Some(source) = &stream.public
                    && let Some(last) = summary.last
                    && source.has_signed(site, &last, summary.resolution.as_ref()).await?
                {
                    let is_sealed = weft_sdk::query::is_sealed(&last.decoded);
                    let listed = if is_sealed { None } else { Some(last) };
                    found.push(SiteStream { listed, ..stream });
                }
            }
            if !page.more || found.len() >= self.limit {
                return Ok(found);
            }
            after = Some(page.next);
        }
    }
}
