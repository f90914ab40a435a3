//! Start of a chain: decides whether a data directory without a [`ChainMarker`] is new or was lost.

use std::path::{Path, PathBuf};

use weft_api::machine_time;
use weft_core::time::Span;
use weft_keys::genesis_file;
use weft_node::{ChainMarker, Config};
use weft_text::files::replace_file;

use crate::failure::Failure;

/// Time between `weft init` and the first start in a data directory that it has not made.
const GENESIS_YOUNG: Span = Span::from_secs(3_600);

/// Notes beside a data directory that the directory has a marker.
pub(crate) fn note_marker(data_dir: &Path) -> Result<(), Failure> {
    Ok(replace_file(
        &note_file(data_dir),
        "The folder of this name is lost if it lacks the file `chain`.\n",
    )?)
}

fn note_file(data_dir: &Path) -> PathBuf {
    data_dir.with_added_extension("marked")
}

/// Writes the marker for `--new-chain`, and for a data directory that may have lost a chain.
pub(crate) fn mark(config: &Config, is_new: bool) -> Result<(), Failure> {
    let dir = &config.node.data_dir;
    let is_old = || {
        genesis_file::load(&config.node.genesis_file)
            .is_ok_and(|genesis| genesis.created + GENESIS_YOUNG < machine_time())
    };
    let marker = match ChainMarker::read(dir) {
        _ if is_new => ChainMarker::New,
        None if note_file(dir).exists() || is_old() => ChainMarker::Started,
        _ => return Ok(()),
    };
    marker.write(dir).map_err(|error| {
        Failure::failed(format!("cannot write in {}: {error}", dir.display()))
            .next("select a writable directory with --data-dir DIR")
    })
}
