//! Live source: the series of all private streams with their unproved readings, for a site's node.

use std::{ops::Range, rc::Rc};

use tokio::runtime::Handle;
use weft_core::address::Address;
use weft_series::{
    Blocks, FurtherError, FurtherSensor, FurtherSeries, FurtherSource, KeptSequences, SeriesGroup,
    Source, Tags, TimeSpan,
};

use super::{LiveError, LiveReadings, reader::LiveReader};
use crate::private::{
    QueryError,
    series::{LastView, Scope, StreamView, erased_spans},
};

struct LiveSource {
    /// `None` at a gateway without a private store.
    reader: Option<LiveReader>,
    view: LastView,
}

impl FurtherSeries for LiveReadings {
    fn source(&self) -> Result<Box<dyn FurtherSource>, FurtherError> {
        let store = Handle::current().block_on(self.store()).map_err(failure)?;
        let reader = store.map(|store| LiveReader::new(self.clone(), store));
        Ok(Box::new(LiveSource { reader, view: LastView::default() }))
    }
}

impl LiveSource {
    fn scope(&self, name: &str) -> Option<(&LiveReader, Scope)> {
        let reader = self.reader.as_ref()?;
        Some((reader, Scope::whole(reader.live.claimed(name)?)))
    }

    fn view(&self, name: &str, times: &Range<u64>) -> Result<Option<Rc<StreamView>>, QueryError> {
        self.view.get(name, times, || {
            let Some((reader, scope)) = self.scope(name) else { return Ok(None) };
            let mut view = StreamView::new(scope.clone(), times);
            let layout = reader.with_queued(&scope.stream, |rows| view.add_queued(rows))?;
            view.add_segments(reader.segments(&scope, &layout)?);
            Ok(Some(view))
        })
    }
}

impl FurtherSource for LiveSource {
    fn sensor(&self, stream: &str) -> Result<Option<FurtherSensor>, FurtherError> {
        let Some((reader, Scope { stream, .. })) = self.scope(stream) else { return Ok(None) };
        let sensor = FurtherSensor { device: stream.device, signer: reader.live.0.context.account };
        Ok(reader.has(&stream).map_err(failure)?.then_some(sensor))
    }

    fn kept_sequences(&self, stream: &str, issuer: Address) -> Result<KeptSequences, FurtherError> {
        let Some(reader) = &self.reader else { return Ok(KeptSequences::default()) };
        reader.live.kept_sequences(stream, issuer, 0).map_err(failure)
    }
}

impl Source for LiveSource {
    type Key = (String, Tags);
    type Error = FurtherError;

    fn streams(&self, prefix: &str) -> Result<Vec<String>, FurtherError> {
        let Some(reader) = &self.reader else { return Ok(Vec::new()) };
        reader.streams(prefix).map_err(failure)
    }

    fn devices(&self) -> Vec<String> {
        let Some(reader) = &self.reader else { return Vec::new() };
        let enabled =
            reader.devices().filter(|name| reader.live.0.context.devices.is_enabled(name));
        enabled.map(|name| name.to_string()).collect()
    }

    fn groups(
        &self,
        stream: &str,
        times: &Range<u64>,
    ) -> Result<Vec<SeriesGroup<Self::Key>>, FurtherError> {
        let view = self.view(stream, times).map_err(failure)?;
        let Some((reader, view)) = self.reader.as_ref().zip(view) else { return Ok(Vec::new()) };
        view.groups(&reader.scanner).map_err(failure)
    }

    fn blocks(
        &self,
        (stream, tags): &Self::Key,
        times: &Range<u64>,
        descending: bool,
    ) -> Blocks<'_, FurtherError> {
        let Some(reader) = &self.reader else { return Box::new(std::iter::empty()) };
        let blocks =
            StreamView::blocks(self.view(stream, times), &reader.scanner, tags, descending);
        Box::new(blocks.map(|block| block.map_err(failure)))
    }

    fn erased(&self, stream: &str, times: &Range<u64>) -> Result<Vec<TimeSpan>, FurtherError> {
        let Some((reader, scope)) = self.scope(stream) else { return Ok(Vec::new()) };
        erased_spans(&reader.scanner, &scope, times).map_err(failure)
    }
}

pub(crate) fn failure(error: impl Into<LiveError>) -> FurtherError {
    let error = error.into();
    FurtherError { detail: error.to_string(), is_temporary: error.is_temporary() }
}
