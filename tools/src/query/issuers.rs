//! Issuers of followed streams: selects the default issuer of each stream and reports the others.

use std::collections::{BTreeMap, BTreeSet};

use weft_client::host::{NodeClient, TimeQuery};
use weft_core::time::Time;

use crate::{devices::resolver, files::labels::labelled, output::Output, query::STREAMS_MAX};

/// Maximum number of further issuers that get a note.
const NOTES_MAX: usize = 16;

/// Filter for a command without `--issuer` and `--all-issuers`.
pub(crate) struct StreamIssuers {
    /// Whether the readings of further issuers are omitted.
    hides_others: bool,
    /// Default issuers of at most [`STREAMS_MAX`] streams. An evicted stream is looked up again.
    defaults: BTreeMap<String, String>,
    reported: BTreeSet<String>,
}

impl StreamIssuers {
    pub(crate) const fn new(hides_others: bool) -> Self {
        Self { hides_others, defaults: BTreeMap::new(), reported: BTreeSet::new() }
    }

    /// Whether to show a reading. The first reading of a stream causes a request to the node.
    pub(crate) async fn admit(
        &mut self,
        node: &NodeClient,
        stream: &str,
        issuer: &str,
        output: Output,
    ) -> bool {
        if !self.defaults.contains_key(stream) {
            if self.defaults.len() == STREAMS_MAX {
                self.defaults.pop_last();
            }
            let own =
                if self.hides_others { resolver::default_issuer(node, stream).await } else { None };
            let default = if own.is_some() { own } else { look_up(node, stream).await.0 };
            self.defaults.extend(default.map(|default| (stream.to_owned(), default)));
        }
        self.admit_issuer(stream, issuer, output)
    }

    /// Without a known default, the issuer of the first reading becomes the default.
    fn admit_issuer(&mut self, stream: &str, issuer: &str, output: Output) -> bool {
        let default = self.defaults.entry(stream.to_owned()).or_insert_with(|| issuer.to_owned());
        if default == issuer {
            return true;
        }
        if self.reported.len() < NOTES_MAX && self.reported.insert(issuer.to_owned()) {
            let effect = if self.hides_others { "hidden" } else { "included" };
            let (default, issuer) = (labelled(default), labelled(issuer));
            output.note(&format!(
                "note: {default} is the default issuer of {stream}; readings of {issuer} are \
                 {effect}. Select with --issuer ADDRESS or --all-issuers"
            ));
        }
        !self.hides_others
    }
}

/// Returns the default issuer of `stream` and the node's `pruned_before`. Both are optional,
/// because a node without a time index still serves events.
pub(crate) async fn look_up(node: &NodeClient, stream: &str) -> (Option<String>, Option<u64>) {
    let empty_range = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
    let page = node.readings_by_time(stream, &empty_range).await;
    page.map(|page| (page.issuer, page.pruned_before)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_further_issuers_only_on_request() {
        let admitted = |default: Option<&str>, hides_others| {
            let mut filter = StreamIssuers::new(hides_others);
            filter.defaults.extend(default.map(|it| ("s".to_owned(), it.to_owned())));
            ["a", "b", "a"].map(|issuer| filter.admit_issuer("s", issuer, Output::new(false)))
        };
        assert_eq!(admitted(None, true), [true, false, true]);
        assert_eq!(admitted(Some("b"), true), [false, true, false]);
        assert_eq!(admitted(Some("b"), false), [true; 3]);
    }
}
