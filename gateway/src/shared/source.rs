//! Shared source: adds the series of the copies to the private series of a site.

use std::{iter, ops::Range, rc::Rc, sync::Arc};

use tokio::runtime::Handle;
use weft_core::address::Address;
use weft_series::{
    Blocks, FurtherError, FurtherSensor, FurtherSeries, FurtherSource, KeptSequences, SeriesGroup,
    Source, Tags, TimeSpan,
};

use super::SharedCopies;
use crate::{
    live::series_failure as failure,
    private::{
        QueryError,
        series::{LastView, Scanner, Scope, StreamView, clip},
    },
};

struct JoinedSeries {
    own: Arc<dyn FurtherSeries>,
    copies: SharedCopies,
}

struct JoinedSource {
    own: Box<dyn FurtherSource>,
    copies: SharedCopies,
    /// `Ok(None)` without a store. A failure must not affect the queries of own streams.
    scanner: Result<Option<Scanner>, FurtherError>,
    view: LastView,
}

impl SharedCopies {
    /// Returns the series of `own` and of the copies. The node decides who gets the latter.
    pub fn series_with(&self, own: Arc<dyn FurtherSeries>) -> Arc<dyn FurtherSeries> {
        Arc::new(JoinedSeries { own, copies: self.clone() })
    }
}

impl FurtherSeries for JoinedSeries {
    fn source(&self) -> Result<Box<dyn FurtherSource>, FurtherError> {
        let copies = self.copies.clone();
        let store = Handle::current().block_on(copies.existing_store()).map_err(failure);
        let scanner = store.map(|store| store.map(|store| copies.scanner(store)));
        let own = self.own.source()?;
        Ok(Box::new(JoinedSource { own, copies, scanner, view: LastView::default() }))
    }
}

impl JoinedSource {
    fn scope(&self, name: &str) -> Result<Option<(&Scanner, Scope)>, FurtherError> {
        let scanner = self.scanner.as_ref().map_err(Clone::clone)?;
        Ok(scanner.as_ref().zip(self.copies.resolve(name).map(Scope::whole)))
    }

    fn view(
        &self,
        name: &str,
        scanner: &Scanner,
        scope: Scope,
        times: &Range<u64>,
    ) -> Result<Option<Rc<StreamView>>, QueryError> {
        self.view.get(name, times, || {
            let (_, segments) = self.copies.segments(scanner, &scope)?;
            let mut view = StreamView::new(scope, times).named(name);
            view.add_segments(segments);
            Ok(Some(view))
        })
    }
}

impl FurtherSource for JoinedSource {
    fn sensor(&self, stream: &str) -> Result<Option<FurtherSensor>, FurtherError> {
        match self.copies.device_of(stream) {
            Some(shared) => {
                Ok(Some(FurtherSensor { device: shared.device, signer: shared.signer }))
            }
            None => self.own.sensor(stream),
        }
    }

    fn is_shared(&self, stream: &str) -> bool {
        self.copies.device_of(stream).is_some()
    }

    fn kept_sequences(&self, stream: &str, issuer: Address) -> Result<KeptSequences, FurtherError> {
        if !self.is_shared(stream) {
            return self.own.kept_sequences(stream, issuer);
        }
        let scanner = self.scanner.as_ref().map_err(Clone::clone)?;
        let Some(scanner) = scanner else { return Ok(KeptSequences::default()) };
        self.copies.find_kept(scanner, stream, issuer).map_err(failure)
    }
}

impl Source for JoinedSource {
    type Key = (String, Tags);
    type Error = FurtherError;

    fn streams(&self, prefix: &str) -> Result<Vec<String>, FurtherError> {
        let mut names = self.own.streams(prefix)?;
        names.extend(self.copies.names().into_iter().filter(|name| name.starts_with(prefix)));
        names.sort();
        Ok(names)
    }

    fn devices(&self) -> Vec<String> {
        self.own.devices()
    }

    fn groups(
        &self,
        stream: &str,
        times: &Range<u64>,
    ) -> Result<Vec<SeriesGroup<Self::Key>>, FurtherError> {
        if !self.is_shared(stream) {
            return self.own.groups(stream, times);
        }
        let Some((scanner, scope)) = self.scope(stream)? else { return Ok(Vec::new()) };
        let view = self.view(stream, scanner, scope, times).map_err(failure)?;
        view.map_or(Ok(Vec::new()), |view| view.groups(scanner).map_err(failure))
    }

    fn blocks(
        &self,
        key: &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, FurtherError> {
        let (stream, tags) = key;
        if !self.is_shared(stream) {
            return self.own.blocks(key, times, descending);
        }
        let (scanner, scope) = match self.scope(stream) {
            Ok(Some(found)) => found,
            Ok(None) => return Box::new(iter::empty()),
            Err(error) => return Box::new(iter::once(Err(error))),
        };
        let view = self.view(stream, scanner, scope, times);
        let blocks = StreamView::blocks(view, scanner, tags, descending);
        Box::new(blocks.map(|block| block.map_err(failure)))
    }

    fn erased(&self, stream: &str, times: &Range<u64>) -> Result<Vec<TimeSpan>, FurtherError> {
        if !self.is_shared(stream) {
            return self.own.erased(stream, times);
        }
        let Some((scanner, scope)) = self.scope(stream)? else { return Ok(Vec::new()) };
        let erased = scanner.wait(scanner.store.erased(&scope.stream, scope.since));
        let span = |it: Range<u64>| TimeSpan::new(stream.to_owned(), it.start, it.end);
        Ok(clip(&erased.map_err(failure)?, times).map(span).collect())
    }
}
