//! Copied data directory: the steps that a site takes for its node after a restore.

use std::{io, path::Path};

use super::{peer_check, tokens::TokenStore};

/// File whose bytes are a part of the key of grant tokens. A restore or a renewal creates it.
const SALT_FILE: &str = "tokens.salt";

/// Prepares the snapshot of a running node for a start, and ends its reader and grant tokens.
pub fn renew(data_dir: &Path) -> io::Result<()> {
    // The store overwrites its witness in place, so that of a snapshot can be ahead of the journal.
    let witness = data_dir.join("store").join("witness");
    if witness.exists() {
        weft_durable::replace_file(&witness, b"")?;
    }
    let tokens = TokenStore::new(data_dir);
    for name in tokens.names().map_err(|error| error.cause)? {
        tokens.remove(&name).map_err(|error| error.cause)?;
    }
    end_grant_tokens(data_dir)
}

/// Ends the grant tokens of a stopped node, and those that a copy of its files could make.
pub fn end_grant_tokens(data_dir: &Path) -> io::Result<()> {
    let mut salt = [0; 32];
    getrandom::fill(&mut salt).map_err(|error| io::Error::other(error.to_string()))?;
    weft_durable::replace_file(&data_dir.join(SALT_FILE), &salt)
}

/// Whether the store is a copy that no start has compared with the configured peers.
pub fn is_unchecked(data_dir: &Path) -> bool {
    peer_check::unseen_identity(data_dir).is_some()
}

/// Lets a copied store count as the newest one. The commits that only peers have are then lost.
pub fn accept(data_dir: &Path) -> io::Result<()> {
    let Some(identity) = peer_check::unseen_identity(data_dir) else { return Ok(()) };
    weft_durable::replace_file(&data_dir.join(peer_check::FILE), identity.as_bytes())
}

/// Empty without a restore.
pub(crate) fn token_salt(data_dir: &Path) -> io::Result<Vec<u8>> {
    match weft_durable::read_file(data_dir.join(SALT_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}
