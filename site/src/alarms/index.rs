//! Rule index: finds the rules of a stream, so that a reading costs nothing in all other rules.

use std::collections::HashMap;

use weft_api::StreamFilter;
use weft_sdk::SeriesSelector;

use super::definition::Definition;

/// Maximum number of cached names and positions together. Beyond it, the cache begins again.
const CACHED_MAX: usize = 200_000;

#[derive(Clone)]
pub(super) struct RuleIndex {
    selections: Vec<Selection>,
    /// The positions in `selections` that match each stream.
    cache: HashMap<String, Vec<usize>>,
    cached: usize,
}

#[derive(Clone)]
pub(super) struct Selection {
    /// Position of the rule.
    pub(super) rule: usize,
    pub(super) selector: SeriesSelector,
    filter: StreamFilter,
    /// The start of all names that `filter` matches, which is far quicker to compare.
    prefix: String,
    /// A stream that the filter misses only in levels which the gateway has shortened.
    missed: Option<String>,
}

impl RuleIndex {
    pub(super) fn new<'a>(definitions: impl Iterator<Item = &'a Definition>) -> Self {
        let selections = definitions.enumerate().filter_map(|(rule, definition)| {
            let filter = definition.filter().ok()?;
            let prefix = filter.covering().prefix().to_owned();
            Some(Selection { rule, selector: definition.selector(), filter, prefix, missed: None })
        });
        Self { selections: selections.collect(), cache: HashMap::new(), cached: 0 }
    }

    pub(super) fn find(&mut self, stream: &str) -> Vec<&Selection> {
        if !self.cache.contains_key(stream) {
            self.insert(stream);
        }
        let positions = self.cache.get(stream).into_iter().flatten();
        positions.filter_map(|position| self.selections.get(*position)).collect()
    }

    pub(super) fn missed_by(&self, rule: usize) -> Option<&str> {
        let position = self.selections.binary_search_by_key(&rule, |it| it.rule).ok()?;
        self.selections.get(position)?.missed.as_deref()
    }

    fn insert(&mut self, stream: &str) {
        if stream.contains('~') {
            for selection in self.selections.iter_mut().filter(|it| can_miss(&it.filter, stream)) {
                selection.missed = Some(stream.to_owned());
            }
        }
        if self.cached >= CACHED_MAX {
            self.cache.clear();
            self.cached = 0;
        }
        let is_match = |it: &Selection| stream.starts_with(&it.prefix) && it.filter.matches(stream);
        let matching = self.selections.iter().enumerate().filter(|(_, it)| is_match(it));
        let positions = Vec::from_iter(matching.map(|(position, _)| position));
        self.cached += 1 + positions.len();
        self.cache.insert(stream.to_owned(), positions);
    }
}

/// Whether `filter` can match the topic of `stream`, but not its shortened name.
fn can_miss(filter: &StreamFilter, stream: &str) -> bool {
    let mut wanted = filter.as_str().split('/');
    let levels = stream.split('/').map(|level| match (wanted.next(), level.split_once('~')) {
        (Some(whole), Some((start, _))) if whole.starts_with(start) && !whole.contains('~') => {
            whole
        }
        _ => level,
    });
    filter.matches(&Vec::from_iter(levels).join("/")) && !filter.matches(stream)
}
