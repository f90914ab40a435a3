//! Filter of followed streams: admits the sensor that each name means, and reports the others.

use std::collections::BTreeSet;

use weft_api::{Reading, SignerCache, StreamFilter, TimePage};
use weft_core::digest::BodyId;
use weft_text::labels::labelled;

use super::{
    ALL_ISSUERS, RETRY_PAUSE, Selector, retry,
    selector::{ambiguity, selection_advice},
};
use crate::{Error, Notes};

/// Maximum number of further issuers that get a note.
const NOTES_MAX: usize = 16;

/// Code of a node whose time index is damaged. Only its operator can repair the index.
const INDEX_DAMAGED: &str = "index";

/// Selects the streams and the issuers of a follower, and of `weft tail`.
pub struct FollowFilter {
    pub selector: Selector,
    /// The gateway of the named device, which need not be its published signer.
    pub(crate) gateway: Option<String>,
    pattern: Option<StreamFilter>,
    signers: SignerCache,
    reported: BTreeSet<String>,
}

impl FollowFilter {
    pub fn new(selector: Selector, pattern: Option<StreamFilter>) -> Self {
        let signers = SignerCache::default();
        Self { selector, gateway: None, pattern, signers, reported: BTreeSet::new() }
    }

    /// The name of the stream, unless it is a pattern.
    pub fn single(&self) -> Option<String> {
        self.pattern.is_none().then(|| self.selector.name.clone())
    }

    /// The parameter `issuer` of the feed. This filter selects the sensor itself, because only it
    /// knows the gateway of a private device, and names the accounts that it omits.
    pub fn feed_issuer(&self) -> Option<String> {
        let all = self.pattern.is_none().then(|| ALL_ISSUERS.to_owned());
        self.selector.account().or(all)
    }

    /// Selects the sensor of a single stream before its first reading. Refuses an ambiguous name.
    pub async fn begin(&mut self) -> Result<(), Error> {
        if self.pattern.is_some() || !self.selector.needs_resolution() {
            return Ok(());
        }
        let stream = self.selector.name.as_str();
        let Ok(page) = self.selector.look_up(stream).await else { return Ok(()) };
        if page.is_ambiguous() {
            return Err(ambiguity(stream, &page));
        }
        self.signers.insert(stream, &page);
        Ok(())
    }

    /// Whether a sealed batch has private readings of the named device.
    pub fn admits_batch(&self, stream: &str, issuer: &str) -> bool {
        self.gateway.as_deref() == Some(issuer) && self.matches(stream)
    }

    fn matches(&self, stream: &str) -> bool {
        self.pattern.as_ref().is_none_or(|it| it.matches(stream) && self.selector.covers(stream))
    }

    /// As [`Self::admit`], for a reading that can lack its commit.
    pub async fn admit_attached(&mut self, reading: &Reading, notes: Notes) -> bool {
        let stream = &reading.content.stream;
        let issuer = &reading.issuer;
        if !self.admit(stream, issuer, 0, notes).await {
            return false;
        }
        let is_present_signer = self.signers.verdict(stream, issuer, u64::MAX) == Some(true);
        if is_present_signer || !self.selector.needs_resolution() {
            return true;
        }
        // A replaced signer counts for the readings that were final before its replacement.
        let committed = self.commit_time(reading.body, notes).await.unwrap_or(u64::MAX);
        self.admit(stream, issuer, committed, notes).await
    }

    async fn commit_time(&self, body: BodyId, notes: Notes) -> Option<u64> {
        let node = &self.selector.node;
        let index = retry(true, notes, || node.body(body)).await.ok()?.fate.commit?;
        Some(retry(true, notes, || node.commit(Some(index))).await.ok()?.time)
    }

    /// Whether to show a reading of the ledger time `committed`. Can ask the node.
    pub(crate) async fn admit(
        &mut self,
        stream: &str,
        issuer: &str,
        committed: u64,
        notes: Notes,
    ) -> bool {
        if !self.matches(stream) {
            return false;
        }
        if !self.selector.needs_resolution() {
            return true;
        }
        if let Some(is_selected) = self.signers.verdict(stream, issuer, committed) {
            return is_selected;
        }
        let page = self.look_up(stream, notes).await;
        if let (None, Some(named)) = (&page, &self.selector.issuer) {
            return named.address == issuer;
        }
        if self.signers.update(stream, issuer, committed, page.as_ref()) {
            return true;
        }
        // The node does not count an owner that only sells the stream.
        let resolution = page.as_ref().and_then(|page| page.resolution.as_ref());
        let is_sale = resolution
            .is_some_and(|it| it.other_issuers == 0 && it.owner.as_deref() == Some(issuer));
        if !is_sale && self.reported.len() < NOTES_MAX && self.reported.insert(issuer.to_owned()) {
            let for_owner = page.as_ref().and_then(|it| self.selector.signer_advice(stream, it));
            let cause = match page.and_then(|page| page.issuer) {
                Some(signer) => format!("{} is the default issuer of {stream}", labelled(&signer)),
                None => format!("several accounts post to {stream}"),
            };
            let advice = selection_advice() + for_owner.as_deref().unwrap_or_default();
            notes.note(&format!(
                "note: {cause}; readings of {} are hidden; {advice}",
                labelled(issuer)
            ));
        }
        false
    }

    /// Outlasts an outage, because a guessed issuer would hide the readings of the true one. `None`
    /// at a node whose time index is damaged, which still serves events.
    async fn look_up(&self, stream: &str, notes: Notes) -> Option<TimePage> {
        loop {
            match self.selector.look_up(stream).await {
                Err(error) if error.is_transient() && !error.has_code(INDEX_DAMAGED) => {
                    notes.note(&format!("waiting: {error}"));
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                page => return page.ok(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{BufRead as _, BufReader, Write as _},
        net::TcpListener,
        thread,
    };

    use weft_api::NodeClient;

    use super::*;
    use crate::devices::resolver::Issuer;

    #[tokio::test]
    async fn an_outage_does_not_make_a_stranger_the_default() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = NodeClient::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let page = r#"{"readings": [], "next": "", "more": false, "issuer": "a", "issuers": [],
            "issuer_count": 2, "resolution":
            {"by": "request", "signers": [{"issuer": "a"}], "other_issuers": 1}}"#;
        thread::spawn(move || {
            for (status, body) in [("503 Unavailable", ""), ("200 OK", page)] {
                let (mut socket, _) = listener.accept().unwrap();
                assert!(BufReader::new(&socket).lines().any(|line| line.unwrap().is_empty()));
                let head = format!("connection: close\r\ncontent-length: {}", body.len());
                let answer = format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{body}");
                socket.write_all(answer.as_bytes()).unwrap();
            }
        });
        let issuer = Issuer { owner: Some("o".to_owned()), ..Issuer::of_address("a".to_owned()) };
        let selector = Selector::of_issuer(&node, "s", Some(issuer), None);
        let mut filter = FollowFilter::new(selector, None);
        assert!(!filter.admit("s", "b", 0, Notes::NONE).await);
        assert!(filter.admit("s", "a", 0, Notes::NONE).await);
        filter.gateway = Some("b".to_owned());
        assert!(filter.admits_batch("s", "b") && !filter.admits_batch("s", "c"));
    }
}
