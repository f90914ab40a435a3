//! Source of a gateway: the series that one query token opens.
//!
//! Invariant: each name, tag and value comes from a stream that the session has allowed, and the
//! session records each stream whose segments a query uses.

use std::{cell::RefCell, collections::BTreeSet, ops::Range, rc::Rc, sync::Arc};

use weft_api::StreamFilter;
use weft_core::{device::AccountRef, time::Time, tx::StreamName};
use weft_registry::parse_address;
use weft_sealed::access::{ReadableStream, TokenSession};
use weft_series::{Blocks, SeriesGroup, Source, Tags, TimeSpan};

use super::{
    MEMORY_BYTES_MAX, QueryError,
    catalog::NAME_BYTES,
    outline::Outlines,
    scanner::{Scanner, Scope},
    segment::Segment,
    view::{LastView, StreamView, erased_spans},
};
use crate::device::DeviceDirectory;

pub(crate) struct PrivateSource {
    session: RefCell<TokenSession>,
    scanner: Scanner,
    devices: Arc<DeviceDirectory>,
    outlines: Arc<Outlines>,
    view: LastView,
}

impl PrivateSource {
    pub(super) fn new(
        session: TokenSession,
        scanner: Scanner,
        devices: Arc<DeviceDirectory>,
        outlines: Arc<Outlines>,
    ) -> Self {
        let session = RefCell::new(session);
        Self { session, scanner, devices, outlines, view: LastView::default() }
    }

    pub(super) fn into_session(self) -> TokenSession {
        self.session.into_inner()
    }

    /// The sorted names that `filter` selects. Fails for one name that the token does not open.
    pub(crate) fn matching(&self, filter: &StreamFilter) -> Result<Vec<String>, QueryError> {
        if !filter.has_wildcard() {
            let name = filter.as_str().to_owned();
            let is_open = self.readable(&name)?.is_some();
            return if is_open { Ok(vec![name]) } else { Err(QueryError::NotOpened(name)) };
        }
        let mut streams = self.streams(filter.covering().prefix())?;
        streams.retain(|name| filter.matches(name));
        Ok(streams)
    }

    /// Returns the stream that `name` means; `None` if the token does not open that stream.
    fn readable(&self, name: &str) -> Result<Option<ReadableStream>, QueryError> {
        let mut session = self.session.borrow_mut();
        let by_name = || self.devices.address_of(&name.split('/').next()?.parse().ok()?);
        let device = session.only_device().map(|device| device.address).or_else(by_name);
        let Some((device, name)) = device.zip(StreamName::parse(name).ok()) else {
            return Ok(None);
        };
        self.scanner.wait(session.readable(device, &name))
    }

    /// The devices whose streams the token can open.
    fn candidates(&self) -> Vec<AccountRef> {
        if let Some(device) = self.session.borrow().only_device() {
            return vec![device];
        }
        let claims = self.devices.claims();
        let devices = claims.devices.values().filter_map(|claim| {
            let address = parse_address(&claim.address).ok()?;
            Some(AccountRef { address, generation: claim.generation })
        });
        devices.collect()
    }

    /// A Grant with a start does not show the streams that ended before.
    fn is_listed(&self, name: &str) -> Result<bool, QueryError> {
        match self.readable(name)? {
            Some(readable) if readable.since > Time::ZERO => {
                Ok(!self.segments(&scope_of(&readable))?.is_empty())
            }
            readable => Ok(readable.is_some()),
        }
    }

    fn segments(&self, scope: &Scope) -> Result<Vec<Segment>, QueryError> {
        let layout = self.scanner.wait(self.scanner.store.layout(&scope.stream, None))?;
        self.outlines.segments(&self.scanner, scope, &layout)
    }

    /// Returns the view of a stream, and records the access.
    fn view(&self, name: &str, times: &Range<u64>) -> Result<Option<Rc<StreamView>>, QueryError> {
        self.view.get(name, times, || {
            let Some(readable) = self.readable(name)? else { return Ok(None) };
            let scope = scope_of(&readable);
            let segments = self.segments(&scope)?;
            if let Some(segment) = segments.first() {
                self.session.borrow_mut().record(&readable, segment.extent.first);
            }
            let mut view = StreamView::new(scope, times);
            view.add_segments(segments);
            Ok(Some(view))
        })
    }
}

fn scope_of(readable: &ReadableStream) -> Scope {
    Scope { stream: readable.stream.clone(), since: readable.since }
}

impl Source for PrivateSource {
    type Key = (String, Tags);
    type Error = QueryError;

    fn streams(&self, prefix: &str) -> Result<Vec<String>, QueryError> {
        let store = &self.scanner.store;
        let mut names = BTreeSet::new();
        let mut bytes = 0;
        for device in self.candidates() {
            let mut page = self.scanner.wait(store.streams_of(device, None))?;
            while !page.is_empty() {
                for name in page.iter().map(|stream| stream.name.as_str()) {
                    if name.starts_with(prefix) && self.is_listed(name)? {
                        bytes += NAME_BYTES + name.len();
                        names.insert(name.to_owned());
                    }
                }
                if bytes > MEMORY_BYTES_MAX {
                    return Err(QueryError::TooLarge("the names of streams; name each stream"));
                }
                page = self.scanner.wait(store.streams_of(device, page.last()))?;
            }
        }
        Ok(names.into_iter().collect())
    }

    fn groups(
        &self,
        stream: &str,
        times: &Range<u64>,
    ) -> Result<Vec<SeriesGroup<Self::Key>>, QueryError> {
        self.view(stream, times)?.map_or(Ok(Vec::new()), |view| view.groups(&self.scanner))
    }

    fn blocks(
        &self,
        (stream, tags): &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, QueryError> {
        StreamView::blocks(self.view(stream, times), &self.scanner, tags, descending)
    }

    fn check_time(&self) -> Result<(), QueryError> {
        self.scanner.check_time()
    }

    fn erased(&self, name: &str, times: &Range<u64>) -> Result<Vec<TimeSpan>, QueryError> {
        let Some(readable) = self.readable(name)? else { return Ok(Vec::new()) };
        erased_spans(&self.scanner, &scope_of(&readable), times)
    }
}
