//! View: the readings of one stream in the range of one query, from segments and from the queue.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    iter,
    ops::Range,
    rc::Rc,
    sync::Arc,
};

use weft_core::time::Time;
use weft_series::{Block, Blocks, SeriesGroup, Tags, TimeSpan, Visible};

use super::{
    MEMORY_BYTES_MAX, QueryError,
    catalog::Catalog,
    merge::OrderedBlocks,
    pack::{Pack, Packer},
    scanner::{Found, Scanner, Scope},
    segment::{Extent, Segment},
};

/// Maximum size of the packs that a view keeps for the other groups of its stream, in bytes.
const CACHE_BYTES_MAX: usize = 24 << 20;

/// Size from which the rows of the queue are compressed, in bytes.
const UNPACKED_BYTES_MAX: usize = 1 << 20;

pub(crate) struct StreamView {
    scope: Scope,
    /// The name of the stream in queries.
    name: String,
    times: Range<u64>,
    parts: Vec<Part>,
    /// The packs of segments, by their first chunk.
    cache: RefCell<BTreeMap<u64, Rc<Pack>>>,
    cached_bytes: Cell<usize>,
}

enum Part {
    Final(Segment),
    Queued(Extent, Rc<Pack>),
}

/// The view of the last read, which the other groups of that stream need next.
#[derive(Default)]
pub(crate) struct LastView(RefCell<Option<Rc<StreamView>>>);

impl LastView {
    /// Returns the view of a stream in `times`. `open` returns `None` for an unknown stream.
    pub(crate) fn get(
        &self,
        stream: &str,
        times: &Range<u64>,
        open: impl FnOnce() -> Result<Option<StreamView>, QueryError>,
    ) -> Result<Option<Rc<StreamView>>, QueryError> {
        let known = self.0.take().filter(|view| view.name == stream && view.times == *times);
        let view = if known.is_some() { known } else { open()?.map(Rc::new) };
        self.0.replace(view.clone());
        Ok(view)
    }
}

impl StreamView {
    /// Begins without a reading.
    pub(crate) fn new(scope: Scope, times: &Range<u64>) -> Self {
        Self {
            name: scope.stream.name.to_string(),
            scope,
            times: times.clone(),
            parts: Vec::new(),
            cache: RefCell::default(),
            cached_bytes: Cell::new(0),
        }
    }

    /// Gives the stream another name than it has in the store.
    pub(crate) fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    pub(crate) fn add_segments(&mut self, segments: Vec<Segment>) {
        let selected = segments.into_iter().filter(|segment| segment.extent.overlaps(&self.times));
        self.parts.extend(selected.map(Part::Final));
    }

    /// Adds the readings that are in no final chunk.
    pub(crate) fn add_queued(
        &mut self,
        readings: impl Iterator<Item = Result<Found, QueryError>>,
    ) -> Result<(), QueryError> {
        let mut extent = Extent::default();
        let mut packer = Packer::default();
        let mut bytes = 0;
        for found in readings {
            let found = found?;
            if self.times.contains(&found.decoded.time) {
                extent.add(&found);
                packer.add(&found)?;
            }
            if packer.bytes() >= UNPACKED_BYTES_MAX {
                let pack = Pack::from_bytes(&std::mem::take(&mut packer).finish().to_bytes())?;
                bytes += pack.bytes;
                self.parts.push(Part::Queued(std::mem::take(&mut extent), Rc::new(pack)));
            }
            if bytes > MEMORY_BYTES_MAX {
                return Err(QueryError::TooLarge("unproved readings; select a shorter range"));
            }
        }
        self.parts.push(Part::Queued(extent, Rc::new(packer.finish())));
        Ok(())
    }

    pub(crate) fn groups(
        &self,
        scanner: &Scanner,
    ) -> Result<Vec<SeriesGroup<(String, Tags)>>, QueryError> {
        let mut all = Catalog::default();
        let mut merged = BTreeSet::new();
        for part in &self.parts {
            match part.catalog() {
                Some(catalog) if merged.insert(Arc::as_ptr(catalog)) => all.merge(catalog)?,
                Some(_) => {}
                None => all.merge(&self.pack(scanner, part)?.catalog)?,
            }
        }
        Ok(all.into_groups(&self.name))
    }

    /// The blocks of the group with these `tags`, or the failure to open its `view`.
    pub(crate) fn blocks<'a>(
        view: Result<Option<Rc<Self>>, QueryError>,
        scanner: &'a Scanner,
        tags: &Tags,
        descending: bool,
    ) -> Blocks<'a, QueryError> {
        let view = match view {
            Ok(Some(view)) => view,
            Ok(None) => return Box::new(iter::empty()),
            Err(error) => return Box::new(iter::once(Err(error))),
        };
        let has_tags = |part: &Part| part.catalog().is_none_or(|catalog| catalog.has(tags));
        let parts = view.parts.iter().enumerate().filter(|(_, part)| has_tags(part));
        let parts = parts.map(|(number, part)| (part.extent().times.clone(), number)).collect();
        let tags = tags.clone();
        let load = move |number| view.blocks_of(scanner, number, &tags);
        let blocks = OrderedBlocks::new(parts, descending, load);
        Box::new(blocks.map(|block| scanner.check_time().and(block)))
    }

    fn blocks_of(
        &self,
        scanner: &Scanner,
        number: usize,
        tags: &Tags,
    ) -> Result<Vec<Block>, QueryError> {
        let pack = self.pack(scanner, self.parts.get(number).expect("the number is of a part"))?;
        let visible = Visible::during(&self.times);
        let blocks = pack.blocks(tags).iter().map(|block| block.clone().restrict(&visible));
        Ok(blocks.filter_map(Result::transpose).collect::<Result<_, _>>()?)
    }

    fn pack(&self, scanner: &Scanner, part: &Part) -> Result<Rc<Pack>, QueryError> {
        let segment = match part {
            Part::Final(segment) => segment,
            Part::Queued(_, pack) => return Ok(pack.clone()),
        };
        if let Some(known) = self.cache.borrow().get(&segment.chunks.start) {
            return Ok(known.clone());
        }
        let pack = Rc::new(self.read(scanner, segment)?);
        let bytes = self.cached_bytes.get() + pack.bytes;
        if bytes <= CACHE_BYTES_MAX {
            self.cached_bytes.set(bytes);
            self.cache.borrow_mut().insert(segment.chunks.start, pack.clone());
        }
        Ok(pack)
    }

    fn read(&self, scanner: &Scanner, segment: &Segment) -> Result<Pack, QueryError> {
        scanner.check_time()?;
        if let Some(head) = &segment.stored
            && let Some(content) = scanner.store.read_segment(&self.scope.stream, head)?
        {
            return Ok(Pack::from_bytes(&content)?);
        }
        let mut packer = Packer::default();
        scanner.visit(&self.scope, segment.chunks.clone(), |found| {
            if self.times.contains(&found.decoded.time) { packer.add(&found) } else { Ok(()) }
        })?;
        Ok(packer.finish())
    }
}

impl Part {
    const fn extent(&self) -> &Extent {
        match self {
            Self::Final(Segment { extent, .. }) | Self::Queued(extent, _) => extent,
        }
    }

    /// The catalog, if it is known without the pack.
    const fn catalog(&self) -> Option<&Arc<Catalog>> {
        match self {
            Self::Final(segment) => segment.catalog.as_ref(),
            Self::Queued(..) => None,
        }
    }
}

/// Returns the erased spans of `scope` within `times`.
pub(crate) fn erased_spans(
    scanner: &Scanner,
    scope: &Scope,
    times: &Range<u64>,
) -> Result<Vec<TimeSpan>, QueryError> {
    let erased = scanner.wait(scanner.store.erased(&scope.stream, scope.since))?;
    let span = |it: Range<u64>| TimeSpan::new(scope.stream.name.to_string(), it.start, it.end);
    Ok(clip(&erased, times).map(span).collect())
}

/// Returns the parts of `spans` within `times`, in ms.
pub(crate) fn clip(spans: &[Range<Time>], times: &Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let clip = |span: &Range<Time>| {
        span.start.as_millis().max(times.start)..span.end.as_millis().min(times.end)
    };
    spans.iter().map(clip).filter(|span| !span.is_empty())
}
