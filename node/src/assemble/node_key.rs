//! Node key: opens the key by URI, and derives the network identity and the local secrets.

use std::{path::Path, sync::Arc};

use weft_core::keys::{Scheme, Sign as _};
use weft_keys::{Key, RetryingKey, Seed, key_file::KeyFileError};
use weft_net::Identity;

use crate::{node::StartError, stop::StopSignal};

/// File in the data directory that replaces the seed of a key in an agent or a token.
const SECRET_FILE: &str = "node.secret";

/// Opens the key at `uri`, which must be able to sign for a node.
pub(crate) fn open_key(uri: &Path) -> Result<Key, StartError> {
    let opened = weft_keys::open(uri).and_then(|key| Ok(key.check_signing().map(|()| key)?));
    let key = opened.map_err(|error| error.into_file_error(uri))?;
    check_scheme(key.public_key().scheme())?;
    Ok(key)
}

/// Derives the key of a node from `seed`.
pub(crate) fn derive_key(seed: &Seed) -> Result<Key, StartError> {
    check_scheme(seed.scheme)?;
    Ok(Key::from_seed(seed)?)
}

/// The secret for stateless resets and grant tokens, which both survive a restart. The node must
/// have locked `data_dir`.
pub(super) fn local_secret(key: &Key, data_dir: &Path) -> Result<Seed, KeyFileError> {
    if let Some(seed) = key.seed() {
        return Ok(seed.clone());
    }
    let file = data_dir.join(SECRET_FILE);
    if !file.exists() {
        Seed::generate(Scheme::MlDsa44)?.store(&file)?;
    }
    Seed::load(&file)
}

/// The identity that the node proves to its peers.
pub(super) fn identity(key: &Arc<Key>, secret: &Seed) -> Result<Identity, StartError> {
    Ok(match key.seed() {
        Some(seed) => Identity::from_seed(seed.bytes),
        None => Identity::from_signer(key.clone(), secret.bytes),
    }?)
}

/// The key for checkpoints, which waits for its back end until the node stops.
pub(super) fn retrying(key: &Arc<Key>, stopping: &StopSignal) -> Arc<RetryingKey> {
    let stopping = stopping.clone();
    Arc::new(RetryingKey::new(key.clone(), move || stopping.is_set()))
}

fn check_scheme(actual: Scheme) -> Result<(), StartError> {
    let expected = Scheme::MlDsa44;
    if actual == expected { Ok(()) } else { Err(StartError::Scheme { expected, actual }) }
}
