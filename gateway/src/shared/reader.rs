//! Reader of the copies: the names of their streams, and rows by time.

use std::{collections::BTreeMap, sync::Arc};

use tokio::task::spawn_blocking;
use weft_api::{StreamFilter, StreamOrigin};
use weft_sealed::access::{PrivateStore, PrivateStream, StreamLayout};

use super::{SharedCopies, unavailable};
use crate::{
    live::{
        LiveError, LiveOutline, LivePage, LivePart, LiveQuery, LoadedPart, load_part,
        outline_final, read_final,
    },
    private::{
        QueryError,
        series::{Scanner, Scope, Segment},
    },
};

impl SharedCopies {
    /// Returns the sorted full names that `filter` selects; none unless it names the partner.
    pub async fn streams(&self, filter: &StreamFilter) -> Result<Vec<String>, LiveError> {
        let is_named = |name: &str| StreamOrigin::Shared.is_selectable_by(filter.as_str(), name);
        if !self.devices().iter().any(|device| is_named(&device.full_name())) {
            return Ok(Vec::new());
        }
        self.existing_store().await?;
        let mut names = self.names();
        names.retain(|name| is_named(name) && filter.matches(name));
        Ok(names)
    }

    /// Returns the selected readings of a stream; none for an unknown stream.
    pub async fn read(&self, stream: &str, query: LiveQuery) -> Result<LivePage, LiveError> {
        self.existing_store().await?;
        match self.resolve(stream) {
            Some(stream) => self.read_stream(stream, query).await,
            None => Ok(LivePage::default()),
        }
    }

    /// Returns the parts of a stream for a query without `last`; none for an unknown stream.
    pub async fn outline(&self, stream: &str, query: &LiveQuery) -> Result<LiveOutline, LiveError> {
        self.existing_store().await?;
        let Some(stream) = self.resolve(stream) else { return Ok(LiveOutline::default()) };
        let scope = Arc::new(Scope::whole(stream));
        // A long history needs several turns, so that other reads get theirs.
        loop {
            let scope = scope.clone();
            let query = with_unproved(query);
            let turn = self.scan(move |copies, scanner| match copies.segments(scanner, &scope) {
                Ok((layout, segments)) => {
                    outline_final(scanner, &scope, &layout, segments, &query).map(Some)
                }
                Err(QueryError::Timeout) => Ok(None),
                Err(error) => Err(error.into()),
            });
            if let Some(outline) = turn.await? {
                // The gaps of a copy also stand for the chunks before its share.
                return Ok(LiveOutline { lost: Vec::new(), ..outline });
            }
        }
    }

    /// Opens the first page of a part of `stream`. Fails if its copy has ended meanwhile.
    pub async fn load(
        &self,
        stream: &str,
        part: LivePart,
        query: &LiveQuery,
    ) -> Result<LoadedPart, LiveError> {
        let present = self.resolve(stream).filter(|present| part.is_of(present));
        let query = with_unproved(query);
        let loaded = self.scan(move |_, scanner| Ok(load_part(scanner, part, &query)?)).await?;
        if present.is_none() || self.resolve(stream) != present {
            return Err(LiveError::Unavailable(format!("the share of {stream} has changed")));
        }
        Ok(loaded)
    }

    pub(super) fn names(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.visible().into_iter().map(|stream| stream.name));
        let devices = BTreeMap::from_iter(self.devices().into_iter().map(|it| (it.copy, it)));
        names.extend(
            self.0
                .public
                .lock()
                .iter()
                .filter_map(|(copy, name)| Some(format!("{}/{name}", devices.get(copy)?.partner))),
        );
        names.sort();
        names.dedup();
        names
    }

    pub(super) async fn read_stream(
        &self,
        stream: PrivateStream,
        query: LiveQuery,
    ) -> Result<LivePage, LiveError> {
        let query = with_unproved(&query);
        self.scan(move |copies, scanner| {
            let scope = Scope::whole(stream);
            let (layout, segments) = copies.segments(scanner, &scope)?;
            read_final(scanner, &scope, &layout, segments, &query)
        })
        .await
    }

    /// Runs `read` on a thread that may block.
    pub(super) async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self, &Scanner) -> Result<T, LiveError> + Send + 'static,
    ) -> Result<T, LiveError> {
        let turn = self.0.turns.clone().acquire_owned().await.map_err(|_| LiveError::Stopped)?;
        let scanner = self.scanner(self.store().await.map_err(unavailable)?);
        let copies = self.clone();
        let task = spawn_blocking(move || {
            let _turn = turn;
            read(&copies, &scanner)
        });
        task.await.map_err(|_| LiveError::Stopped)?
    }

    pub(super) fn scanner(&self, store: PrivateStore) -> Scanner {
        Scanner::new(store, self.0.stop.subscribe())
    }

    pub(super) fn segments(
        &self,
        scanner: &Scanner,
        scope: &Scope,
    ) -> Result<(StreamLayout, Vec<Segment>), QueryError> {
        let layout = scanner.wait(scanner.store.layout(&scope.stream, None))?;
        let segments = self.0.outlines.segments(scanner, scope, &layout)?;
        Ok((layout, segments))
    }
}

/// No reading of a copy waits for its proof. One that lacks it, as after an erasure in its batch,
/// will never get it, so a reader of final readings would miss that reading for good.
fn with_unproved(query: &LiveQuery) -> LiveQuery {
    LiveQuery { proved_only: false, ..query.clone() }
}
