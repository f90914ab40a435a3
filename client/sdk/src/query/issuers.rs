//! Issuers of followed streams: selects the default issuer of each stream and reports the others.

use std::collections::{BTreeMap, BTreeSet};

use weft_client::host::{ClientError, NodeClient, TimePage, TimeQuery};
use weft_core::time::Time;

use super::RETRY_PAUSE;
use crate::{
    Notes,
    argument::{ALL_ISSUERS, ISSUER},
    devices::resolver,
    files::labels::labelled,
    query::STREAMS_MAX,
};

/// Maximum number of further issuers that get a note.
const NOTES_MAX: usize = 16;

/// Code of a node whose time index is damaged. Only its operator can repair the index.
const INDEX_DAMAGED: &str = "index";

/// Filter for a follower that names no issuer.
pub struct StreamIssuers {
    /// Whether the readings of further issuers are omitted.
    hides_others: bool,
    /// Default issuers of at most [`STREAMS_MAX`] streams. An evicted stream is looked up again.
    defaults: BTreeMap<String, String>,
    reported: BTreeSet<String>,
}

impl StreamIssuers {
    pub const fn new(hides_others: bool) -> Self {
        Self { hides_others, defaults: BTreeMap::new(), reported: BTreeSet::new() }
    }

    /// Whether to show a reading. The first reading of a stream causes a request to the node.
    pub async fn admit(
        &mut self,
        node: &NodeClient,
        stream: &str,
        issuer: &str,
        notes: Notes,
    ) -> bool {
        if !self.defaults.contains_key(stream) {
            if self.defaults.len() == STREAMS_MAX {
                self.defaults.pop_last();
            }
            let default = if self.hides_others {
                let first = wait_for_first_issuer(node, stream, notes).await;
                resolver::default_issuer(node, stream).await.or(first)
            } else {
                look_up(node, stream).await.0
            };
            self.defaults.extend(default.map(|default| (stream.to_owned(), default)));
        }
        self.admit_issuer(stream, issuer, notes)
    }

    /// Without a known default, the issuer of the first reading becomes the default.
    fn admit_issuer(&mut self, stream: &str, issuer: &str, notes: Notes) -> bool {
        let default = self.defaults.entry(stream.to_owned()).or_insert_with(|| issuer.to_owned());
        if default == issuer {
            return true;
        }
        if self.reported.len() < NOTES_MAX && self.reported.insert(issuer.to_owned()) {
            let effect = if self.hides_others { "hidden" } else { "included" };
            let (default, issuer) = (labelled(default), labelled(issuer));
            notes.note(&format!(
                "note: {default} is the default issuer of {stream}; readings of {issuer} are \
                 {effect}. Select with {ISSUER:#} or {ALL_ISSUERS}"
            ));
        }
        !self.hides_others
    }
}

/// Returns the default issuer of `stream` and the node's `pruned_before`. Both are optional,
/// because a node without a time index still serves events.
pub async fn look_up(node: &NodeClient, stream: &str) -> (Option<String>, Option<u64>) {
    let page = empty_page(node, stream).await;
    page.map(|page| (page.issuer, page.pruned_before)).unwrap_or_default()
}

/// Outlasts an outage, because a guessed default would hide the readings of the true one.
async fn wait_for_first_issuer(node: &NodeClient, stream: &str, notes: Notes) -> Option<String> {
    loop {
        match empty_page(node, stream).await {
            Err(error) if error.is_transient() && !error.has_code(INDEX_DAMAGED) => {
                notes.note(&format!("waiting: {error}"));
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            page => return page.ok()?.issuer,
        }
    }
}

async fn empty_page(node: &NodeClient, stream: &str) -> Result<TimePage, ClientError> {
    let empty_range = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
    node.readings_by_time(stream, &empty_range).await
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead as _, BufReader, Write as _},
        net::TcpListener,
        thread,
    };

    use super::*;

    #[tokio::test]
    async fn an_outage_does_not_make_a_stranger_the_default() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = NodeClient::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let page = r#"{"readings": [], "next": "", "more": false, "issuer": "a", "issuers": [],
            "issuer_count": 2}"#;
        thread::spawn(move || {
            for (status, body) in [("503 Unavailable", ""), ("200 OK", page)] {
                let (mut socket, _) = listener.accept().unwrap();
                assert!(BufReader::new(&socket).lines().any(|line| line.unwrap().is_empty()));
                let head = format!("connection: close\r\ncontent-length: {}", body.len());
                let answer = format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{body}");
                socket.write_all(answer.as_bytes()).unwrap();
            }
        });
        let mut filter = StreamIssuers::new(true);
        assert!(!filter.admit(&node, "s", "b", Notes::NONE).await);
        assert!(filter.admit(&node, "s", "a", Notes::NONE).await);
    }

    #[test]
    fn hides_further_issuers_only_on_request() {
        let admitted = |default: Option<&str>, hides_others| {
            let mut filter = StreamIssuers::new(hides_others);
            filter.defaults.extend(default.map(|it| ("s".to_owned(), it.to_owned())));
            ["a", "b", "a"].map(|issuer| filter.admit_issuer("s", issuer, Notes::NONE))
        };
        assert_eq!(admitted(None, true), [true, false, true]);
        assert_eq!(admitted(Some("b"), true), [false, true, false]);
        assert_eq!(admitted(Some("b"), false), [true; 3]);
    }
}
