//! Name resolution as a client sees it: the scope of a request, the node's answer, and a cache.
//!
//! The node decides which sensor a stream name means (docs/spec/devices.md).

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use weft_core::time::Time;

use super::TimePage;

/// Maximum number of cached streams. A full cache is emptied.
const STREAMS_MAX: usize = 1 << 16;

/// Maximum number of refused issuers per stream. Each reading of a further one causes a request.
const REFUSED_MAX: usize = 16;

/// Time for which a cached answer admits an issuer.
const ADMITTED_AGE_MAX: Duration = Duration::from_secs(60);

/// Time for which a cached answer refuses an issuer. Short, because an owner can name a new signer.
const REFUSED_AGE_MAX: Duration = Duration::from_secs(2);

/// The accounts among whose devices a node resolves a stream name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NameScope {
    /// Address of the owner who has published the first level of the name.
    pub owner: Option<String>,
    /// At most four addresses of the caller, whose devices and readings take precedence.
    pub callers: Vec<String>,
}

impl NameScope {
    /// Selects the devices of `owner` alone.
    pub const fn of_owner(owner: String) -> Self {
        Self { owner: Some(owner), callers: Vec::new() }
    }

    /// Prefers the devices and readings of `callers`.
    pub const fn of_callers(callers: Vec<String>) -> Self {
        Self { owner: None, callers }
    }
}

/// The sensor that a stream name means.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Resolution {
    /// The deciding rule: `request`, `caller`, `site`, `oldest_name` or `only_issuer`. Without a
    /// sensor: `ambiguous` or `unknown`.
    pub by: String,
    /// Address of the owner, if a published name is selected.
    pub owner: Option<String>,
    /// Address of the device, if a published name is selected.
    pub device: Option<String>,
    /// The accounts whose readings count, the present signer first. Empty for all issuers.
    pub signers: Vec<StreamSigner>,
    /// Number of issuers of the stream whose readings are omitted; 0 for a grant token.
    pub other_issuers: u64,
}

impl Resolution {
    /// Whether several accounts post to the stream, and no rule selects one.
    pub fn is_ambiguous(&self) -> bool {
        self.by == "ambiguous"
    }
}

/// An account whose readings count for a sensor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct StreamSigner {
    /// Address of the account.
    pub issuer: String,
    /// For a replaced signer: the last ledger time that counts, in ms since the Unix epoch.
    pub until: Option<u64>,
}

impl StreamSigner {
    /// Describes the account at the address `issuer`.
    #[doc(hidden)]
    pub fn new(issuer: String, until: Option<Time>) -> Self {
        Self { issuer, until: until.map(Time::as_millis) }
    }
}

/// The signers of followed streams, as the node has reported them.
///
/// A stream keeps its signers if its name becomes ambiguous, so no stranger stops a follower.
#[derive(Debug, Default)]
pub struct SignerCache(HashMap<String, CachedSigners>);

#[derive(Debug)]
struct CachedSigners {
    signers: Vec<StreamSigner>,
    /// Other issuers, whose readings have caused a request.
    refused: Vec<String>,
    answered: Instant,
}

impl SignerCache {
    /// Whether a reading counts; `None` if the node must be asked. `committed` is its ledger time.
    pub fn verdict(&self, stream: &str, issuer: &str, committed: u64) -> Option<bool> {
        let cached = self.0.get(stream)?;
        let age = cached.answered.elapsed();
        if cached.admits(issuer, committed) {
            return (age < ADMITTED_AGE_MAX).then_some(true);
        }
        (age < REFUSED_AGE_MAX && cached.refused.iter().any(|one| one == issuer)).then_some(false)
    }

    /// Stores the answer of the node, and returns whether the reading counts. The first reading
    /// selects its issuer for a stream that the node does not know, or without an answer.
    pub fn update(
        &mut self,
        stream: &str,
        issuer: &str,
        committed: u64,
        page: Option<&TimePage>,
    ) -> bool {
        let cached = self.store(stream, page);
        if cached.signers.is_empty() && !page.is_some_and(TimePage::is_ambiguous) {
            cached.signers.push(StreamSigner { issuer: issuer.to_owned(), until: None });
        }
        let is_admitted = cached.admits(issuer, committed);
        let is_new = cached.refused.iter().all(|one| one != issuer);
        if !is_admitted && is_new && cached.refused.len() < REFUSED_MAX {
            cached.refused.push(issuer.to_owned());
        }
        is_admitted
    }

    /// Stores an answer of the node from before the first reading.
    pub fn insert(&mut self, stream: &str, page: &TimePage) {
        self.store(stream, Some(page));
    }

    /// Drops the answer about `stream`.
    pub fn remove(&mut self, stream: &str) {
        self.0.remove(stream);
    }

    fn store(&mut self, stream: &str, page: Option<&TimePage>) -> &mut CachedSigners {
        if self.0.len() >= STREAMS_MAX && !self.0.contains_key(stream) {
            self.0.clear();
        }
        let answered = Instant::now();
        let empty = CachedSigners { signers: Vec::new(), refused: Vec::new(), answered };
        let cached = self.0.entry(stream.to_owned()).or_insert(empty);
        cached.answered = answered;
        if let Some(resolution) = page.and_then(|page| page.resolution.as_ref())
            && !resolution.signers.is_empty()
        {
            cached.signers.clone_from(&resolution.signers);
        }
        cached
    }
}

impl CachedSigners {
    fn admits(&self, issuer: &str, committed: u64) -> bool {
        let is_in_time = |signer: &StreamSigner| signer.until.is_none_or(|end| committed <= end);
        self.signers.iter().any(|signer| signer.issuer == issuer && is_in_time(signer))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn page(by: &str, signers: &Value) -> TimePage {
        let page = json!({
            "readings": [], "next": "0", "more": false, "issuers": [], "issuer_count": 2,
            "resolution": { "by": by, "signers": signers, "other_issuers": 0 },
        });
        serde_json::from_value(page).unwrap()
    }

    #[test]
    fn a_replaced_signer_counts_until_its_end_and_a_new_issuer_causes_a_request() {
        let mut cache = SignerCache::default();
        let named = page("caller", &json!([{ "issuer": "new" }, { "issuer": "old", "until": 7 }]));
        cache.insert("s", &named);
        assert_eq!(cache.verdict("s", "old", 7), Some(true));
        assert_eq!(cache.verdict("s", "stranger", 7), None);
        assert!(!cache.update("s", "stranger", 7, Some(&named)));
        assert!(!cache.update("s", "old", 8, Some(&named)));
        assert!(cache.update("s", "new", 8, Some(&named)));
    }

    #[test]
    fn an_ambiguous_name_selects_no_issuer_and_ends_no_selection() {
        let mut cache = SignerCache::default();
        let ambiguous = page("ambiguous", &json!([]));
        assert!(!cache.update("s", "a", 1, Some(&ambiguous)));
        assert!(cache.update("t", "a", 1, Some(&page("unknown", &json!([])))));
        assert!(!cache.update("t", "b", 2, Some(&ambiguous)));
        assert!(cache.update("t", "a", 3, Some(&ambiguous)));
    }
}
