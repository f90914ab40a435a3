//! Source of a gateway: the series that one query token opens.
//!
//! Invariant: each name, tag and value comes from a stream that the session has allowed, and the
//! session records each stream whose outline a query uses.

use std::{cell::RefCell, collections::BTreeSet, iter, ops::Range, rc::Rc, sync::Arc};

use weft_client::host::StreamFilter;
use weft_core::{device::AccountRef, time::Time, tx::StreamName};
use weft_market::access::{ReadableStream, TokenSession};
use weft_series::{Block, Blocks, SeriesGroup, Source, Tags, TimeSpan};

use super::{
    MEMORY_BYTES_MAX, QueryError,
    catalog::NAME_BYTES,
    outline::{Outline, Outlines},
    rows::Rows,
    scanner::Scanner,
};
use crate::device::{DeviceDirectory, parse_address};

pub(crate) struct PrivateSource {
    session: RefCell<TokenSession>,
    scanner: Scanner,
    devices: Arc<DeviceDirectory>,
    outlines: Arc<Outlines>,
    /// The rows of the last read, which the other groups of that stream need next.
    rows: RefCell<Option<Rows>>,
}

impl PrivateSource {
    pub(super) fn new(
        session: TokenSession,
        scanner: Scanner,
        devices: Arc<DeviceDirectory>,
        outlines: Arc<Outlines>,
    ) -> Self {
        let session = RefCell::new(session);
        let rows = RefCell::new(None);
        Self { session, scanner, devices, outlines, rows }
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
        let claims = self.devices.claims().devices.into_values();
        let devices = claims.filter_map(|claim| {
            let address = parse_address(&claim.address).ok()?;
            Some(AccountRef { address, generation: claim.generation })
        });
        devices.collect()
    }

    /// A Grant with a start does not show the streams that ended before.
    fn is_listed(&self, name: &str) -> Result<bool, QueryError> {
        match self.readable(name)? {
            Some(readable) if readable.since > Time::ZERO => {
                self.outlines.with(&self.scanner, &readable, |it| Ok(it.first_chunk().is_some()))
            }
            readable => Ok(readable.is_some()),
        }
    }

    /// Calls `read` with the outline of a stream, and records the access.
    fn with_outline<T>(
        &self,
        readable: &ReadableStream,
        read: impl FnOnce(&mut Outline) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        self.outlines.with(&self.scanner, readable, |outline| {
            if let Some(first) = outline.first_chunk() {
                self.session.borrow_mut().record(readable, first);
            }
            read(outline)
        })
    }

    fn ascending_blocks(
        &self,
        readable: &ReadableStream,
        tags: &Tags,
        times: &Range<u64>,
    ) -> Result<impl DoubleEndedIterator<Item = Block> + use<>, QueryError> {
        let rows = match self.rows.take().filter(|rows| rows.is_of(readable, times)) {
            Some(rows) => rows,
            None => {
                let chunks = self.with_outline(readable, |outline| Ok(outline.chunks(times)))?;
                Rows::load(&self.scanner, readable, times, chunks)?
            }
        };
        let blocks = rows.blocks(tags);
        self.rows.replace(Some(rows));
        Ok(blocks)
    }
}

impl Source for PrivateSource {
    type Key = (Rc<ReadableStream>, Tags);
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
        let Some(readable) = self.readable(stream)?.map(Rc::new) else { return Ok(Vec::new()) };
        let catalog = self
            .with_outline(&readable, |outline| outline.catalog(&self.scanner, &readable, times));
        Ok(catalog?.into_groups(|tags| (readable.clone(), tags.clone())))
    }

    fn blocks(
        &self,
        (readable, tags): &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, QueryError> {
        let mut blocks = match self.ascending_blocks(readable, tags, times) {
            Ok(blocks) => blocks,
            Err(error) => return Box::new(iter::once(Err(error))),
        };
        let ordered =
            iter::from_fn(move || if descending { blocks.next_back() } else { blocks.next() });
        Box::new(ordered.map(|block| self.scanner.check_time().map(|()| block)))
    }

    fn erased(&self, name: &str, times: &Range<u64>) -> Result<Vec<TimeSpan>, QueryError> {
        let Some(readable) = self.readable(name)? else { return Ok(Vec::new()) };
        let erased = self.scanner.store.erased(&readable.stream, readable.since);
        let spans = self.scanner.wait(erased)?.into_iter().filter_map(|span| {
            let since = span.start.as_millis().max(times.start);
            let until = span.end.as_millis().min(times.end);
            (since < until).then(|| TimeSpan::new(name.to_owned(), since, until))
        });
        Ok(spans.collect())
    }
}
