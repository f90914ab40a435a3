//! Trusted committee: the one against which a call verifies the proofs of a node.
//!
//! Invariant: once a committee is set, no node can make a call trust another one.

use std::path::Path;

use weft_api::NodeClient;
use weft_core::epoch::Trust;
use weft_keys::committee_file::{self, CommitteeFileError};
use weft_text::{Error, ErrorKind};

/// Reads a committee file or a genesis file.
pub fn load(file: &Path) -> Result<Trust, Error> {
    committee_file::load(file).map_err(unusable)
}

/// Reads a committee file. `None` for a file of another kind.
pub fn load_saved(file: &Path) -> Result<Option<Trust>, Error> {
    committee_file::load_saved(file).map_err(unusable)
}

fn unusable(error: CommitteeFileError) -> Error {
    match error {
        CommitteeFileError::Genesis(error) => error.into(),
        other => Error::usage(other),
    }
}

/// The committee in `named`, or else the one that is set for `node`. `None` if none is set.
pub async fn select(node: &NodeClient, named: Option<&Path>) -> Result<Option<Trust>, Error> {
    if let Some(file) = named {
        return load(file).map(Some);
    }
    let Some(file) = node.committee_file() else { return Ok(None) };
    let trust = load(file)?;
    let actual = node.constants().await?.genesis;
    if trust.genesis == actual {
        return Ok(Some(trust));
    }
    let cause = format!(
        "the committee in {} is of genesis {}, but the node has genesis {actual}",
        file.display(),
        trust.genesis,
    );
    Err(Error::new(ErrorKind::NotProven, cause).next(
        "select a node of that network, give each network a context with `weft context save`, or \
         remove the file",
    ))
}

/// As [`select`]. The last resort is the genesis that the node reports.
pub async fn select_or_genesis(node: &NodeClient, named: Option<&Path>) -> Result<Trust, Error> {
    match select(node, named).await? {
        Some(trust) => Ok(trust),
        None => Ok(Trust::from(&node.genesis().await?)),
    }
}
