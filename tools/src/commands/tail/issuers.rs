//! Issuers of a followed stream: selects the default issuer and reports the others.

use std::collections::BTreeSet;

use weft_client::host::{NodeClient, TimeQuery};
use weft_core::time::Time;

use crate::{files::labels::labelled, output::Output};

/// Maximum number of further issuers that get a note.
const NOTES_MAX: usize = 16;

/// Filter for a command without `--issuer` and `--all-issuers`.
pub(super) struct IssuerFilter {
    /// Whether the readings of further issuers are omitted.
    hides_others: bool,
    default: Option<String>,
    reported: BTreeSet<String>,
}

impl IssuerFilter {
    /// Without a `default`, the issuer of the first reading becomes the default.
    pub(super) const fn new(default: Option<String>, hides_others: bool) -> Self {
        Self { hides_others, default, reported: BTreeSet::new() }
    }

    /// Whether to print a reading of `issuer`.
    pub(super) fn admit(&mut self, issuer: &str, output: Output) -> bool {
        let default = self.default.get_or_insert_with(|| issuer.to_owned());
        if default == issuer {
            return true;
        }
        if self.reported.len() < NOTES_MAX && self.reported.insert(issuer.to_owned()) {
            let effect = if self.hides_others { "hidden" } else { "included" };
            let (default, issuer) = (labelled(default), labelled(issuer));
            output.note(&format!(
                "note: {default} posted to this stream first; readings of {issuer} are {effect}. \
                 Select with --issuer ADDRESS or --all-issuers"
            ));
        }
        !self.hides_others
    }
}

/// Returns the default issuer of `stream` and the node's `pruned_before`. Both are optional,
/// because a node without a time index still serves events.
pub(super) async fn look_up(node: &NodeClient, stream: &str) -> (Option<String>, Option<u64>) {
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
            let mut filter = IssuerFilter::new(default.map(str::to_owned), hides_others);
            ["a", "b", "a"].map(|issuer| filter.admit(issuer, Output::new(false)))
        };
        assert_eq!(admitted(None, true), [true, false, true]);
        assert_eq!(admitted(Some("b"), true), [false, true, false]);
        assert_eq!(admitted(Some("b"), false), [true; 3]);
    }
}
