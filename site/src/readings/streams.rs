//! Streams: finds the streams of the site's devices, and the sources of each.

use std::{
    collections::{BTreeMap, BTreeSet},
    vec,
};

use weft_api::{
    FinalReading, NameScope, ReadRights, Resolution, StreamFilter, StreamOrigin, StreamPattern,
    StreamSummary,
};
use weft_gateway::local::LocalStream;
use weft_registry::DeviceRecord;
use weft_sdk::{Error, query::is_sealed};

use super::{failure, local, public::PublicSource};
use crate::{api::devices::load_files, site::Site};

/// A stream, with the sources that can have its readings.
#[derive(Clone, Default)]
pub(crate) struct SiteStream {
    pub(crate) name: String,
    pub(crate) has_private: bool,
    /// Whether the device is that of a partner.
    pub(crate) is_shared: bool,
    /// `None` if the stream has only public readings.
    pub(crate) local: Option<LocalStream>,
    /// `None` for an own device that has always been private.
    pub(super) public: Option<PublicSource>,
    /// The newest public reading, if the list of the node has shown it.
    pub(super) listed: Option<FinalReading>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The streams that have private readings, and those of a partner that the filter names. Such a
    /// search needs no node.
    Local,
    /// Also those that have only public ones.
    Devices,
}

/// Numbers of the streams of the ledger in which a name omits readings.
#[derive(Clone, Copy, Default)]
pub(crate) struct Omissions {
    pub(crate) with_other_issuers: u64,
    /// These streams are omitted whole.
    pub(crate) ambiguous: u64,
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

/// The streams that the node lists, page by page.
struct StreamList {
    scope: NameScope,
    pattern: StreamPattern,
    page: vec::IntoIter<StreamSummary>,
    /// The name after which the next page begins; `None` after the last page.
    after: Option<String>,
}

/// The devices whose streams `filter` can match, also removed ones.
pub(crate) async fn devices(
    site: &Site,
    filter: &StreamFilter,
) -> Result<Vec<DeviceRecord>, Error> {
    let covering = filter.covering();
    let prefix = covering.prefix();
    let files = load_files(site).await?;
    let mut names = files.names();
    names.retain(|name| match prefix.split_once('/') {
        Some((device, _)) => name.as_str() == device,
        None => name.as_str().starts_with(prefix),
    });
    Ok(names.iter().filter_map(|name| files.record(name)).collect())
}

/// Adds the other streams of the ledger that `filter` selects to those of the site's devices.
pub(crate) async fn add_ledger_streams(
    site: &Site,
    filter: &StreamFilter,
    rights: &ReadRights,
    streams: &mut Vec<SiteStream>,
) -> Result<Omissions, Error> {
    let own = BTreeSet::from_iter(streams.iter().map(|stream| stream.name.clone()));
    let mut omissions = Omissions::default();
    let mut list = StreamList::new(NameScope::default(), filter, "");
    while let Some(StreamSummary { name, resolution, .. }) = list.next(site).await? {
        let is_selected = filter.matches(&name) && rights.opens(&name, StreamOrigin::Own);
        // Any account can post under the name of a shared device.
        if !is_selected || site.received.copies.device_of(&name).is_some() {
            continue;
        }
        let is_own = own.contains(&name);
        if !is_own && resolution.as_ref().is_some_and(Resolution::is_ambiguous) {
            omissions.ambiguous += 1;
            continue;
        }
        omissions.with_other_issuers +=
            u64::from(resolution.is_some_and(|it| it.other_issuers > 0));
        if !is_own {
            let public = Some(PublicSource::Ledger);
            streams.push(SiteStream { name, public, ..SiteStream::default() });
        }
    }
    streams.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(omissions)
}

impl SiteStream {
    pub(crate) const fn origin(&self) -> StreamOrigin {
        if self.is_shared { StreamOrigin::Shared } else { StreamOrigin::Own }
    }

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
        let is_wanted = |name: &str| name > self.after && (self.is_wanted)(name);
        let select = |name: &str| {
            let device = devices.get(name.split_once('/')?.0)?;
            if !self.filter.matches(name) || !is_wanted(name) {
                return None;
            }
            let public = PublicSource::of(device);
            Some(SiteStream { name: name.to_owned(), public, ..SiteStream::default() })
        };

        let mut found = BTreeMap::new();
        if self.scope == Scope::Devices {
            let public = self.list_public(site, &select).await?;
            found.extend(public.into_iter().map(|stream| (stream.name.clone(), stream)));
        }
        for local in local(site)?.streams(self.filter).await.map_err(failure)? {
            let name = local.name().to_owned();
            let is_shared = local.shared().is_some();
            let stream = if is_shared && is_wanted(&name) {
                let public = local.shared().cloned().map(PublicSource::Shared);
                Some(SiteStream { name: name.clone(), is_shared, public, ..SiteStream::default() })
            } else {
                found.remove(&name).or_else(|| select(&name))
            };
            if let Some(stream) = stream {
                let local = Some(local);
                found.insert(name, SiteStream { has_private: !is_shared, local, ..stream });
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
            _ => PublicSource::Device { address: None }.scope(site),
        };
        let mut list = StreamList::new(scope, self.filter, self.after);
        let mut found = Vec::new();
        while found.len() < self.limit
            && let Some(StreamSummary { name, last, resolution, .. }) = list.next(site).await?
        {
            if let Some(stream) = select(&name)
                && let Some(source) = &stream.public
                && let Some(last) = last
                && let Some(signers) = source.signers(site, &name).await?
                && signers.have_signed(&last, resolution.as_ref())
            {
                let listed = if is_sealed(&last.decoded) { None } else { Some(last) };
                found.push(SiteStream { listed, ..stream });
            }
        }
        Ok(found)
    }
}

impl StreamList {
    /// Lists at least the names of `filter` that come after `after`.
    fn new(scope: NameScope, filter: &StreamFilter, after: &str) -> Self {
        let page = vec::IntoIter::default();
        Self { scope, pattern: filter.covering(), page, after: Some(after.to_owned()) }
    }

    async fn next(&mut self, site: &Site) -> Result<Option<StreamSummary>, Error> {
        while self.page.len() == 0
            && let Some(after) = self.after.take()
        {
            let after = if after.is_empty() { None } else { Some(after.as_str()) };
            let page = site.node_client().streams_in(&self.scope, Some(&self.pattern), after);
            let page = page.await?;
            self.page = page.streams.into_iter();
            self.after = if page.more { Some(page.next) } else { None };
        }
        Ok(self.page.next())
    }
}
