//! Transaction pipeline: from network and API through the checks to the machine, and its effects.
//!
//! ```text
//!  weft-net ---> ingest ---> queue ---> run (machine) ---> writer (store) ---> publisher
//!  submit -------^  |
//!                 checks (weft_core::ingest), key_cache, verifier
//! ```
//! **Invariant: nothing is sent or reported before the data that it depends on is written.** An
//! acknowledged submission is synced to disk. Every queue is bounded in count and in bytes.

pub(crate) mod activity;
pub(crate) mod checks;
pub(crate) mod feed;
pub(crate) mod indexer;
pub(crate) mod ingest;
pub(crate) mod key_cache;
pub(crate) mod publisher;
pub(crate) mod queue;
pub(crate) mod run;
pub(crate) mod split_link;
pub(crate) mod submission_link;
pub(crate) mod submit;
pub(crate) mod verifier;
mod writer;
