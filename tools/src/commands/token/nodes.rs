//! Node selection of `weft token`: a network folder, a configuration file or a data directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use weft_node::NodeSettings;

use crate::{args::environment, failure::Failure};

/// The folder of `weft dev`.
pub(super) const DEV_FOLDER: &str = "weft-dev";

const NEXT: &str = "select the folder of `weft dev` or `weft init` with --dir DIR, or one node \
                    with --config FILE or --data-dir DIR";

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
pub(super) struct NodeSelection {
    /// Folder of `weft dev` or `weft init`: selects all its nodes [default: your site, or else
    /// weft-dev]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Configuration file of one node
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory of one node
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

impl NodeSelection {
    /// Whether no flag selects a node.
    pub(super) const fn is_empty(&self) -> bool {
        self.dir.is_none() && self.config.is_none() && self.data_dir.is_none()
    }

    /// Returns the data directories of the selected nodes; at least one.
    pub(super) fn data_dirs(&self) -> Result<Vec<PathBuf>, Failure> {
        let dirs = match (&self.config, &self.data_dir) {
            (Some(file), _) => {
                vec![NodeSettings::load(Some(file), environment(), &[])?.released.node.data_dir]
            }
            (None, Some(dir)) => vec![dir.clone()],
            (None, None) => network_dirs(self.dir.as_deref().unwrap_or(DEV_FOLDER.as_ref()))?,
        };
        let is_of_node = |dir: &Path| dir.join("store").exists() || dir.join("node.key").exists();
        if let Some(dir) = dirs.iter().find(|dir| !is_of_node(dir)) {
            let cause = format!("cannot find the store or key of a node in {}", dir.display());
            return Err(Failure::usage(cause).next(format!("start the node once, or {NEXT}")));
        }
        Ok(dirs)
    }
}

/// Returns the data directories of all files `nodeN.toml` in a folder.
fn network_dirs(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let missing = |cause: String| {
        Failure::usage(format!("no nodes in {}: {cause}", dir.display())).next(NEXT)
    };
    let mut dirs = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| missing(error.to_string()))? {
        let entry = entry.map_err(|error| missing(error.to_string()))?;
        let name = entry.file_name();
        let index = name.to_str().and_then(|name| name.strip_prefix("node")?.strip_suffix(".toml"));
        if index.is_some_and(|index| index.bytes().all(|byte| byte.is_ascii_digit())) {
            dirs.push(NodeSettings::load(Some(&entry.path()), [], &[])?.released.node.data_dir);
        }
    }
    dirs.sort();
    dirs.dedup();
    if dirs.is_empty() { Err(missing("node0.toml is missing".to_owned())) } else { Ok(dirs) }
}
