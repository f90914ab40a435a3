//! Purchases of streams for applications next to the node.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Streams that the node buys for applications (`GET /v1/market/streams/{id}/live`). An application
/// authenticates with the token in the file `market.token` of the data directory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MarketConfig {
    /// Key file or key URI of the paying account. If empty, the node buys nothing and answers 402
    /// with the data that opens a channel. No other program may post from this account. Default
    /// empty.
    pub key_file: PathBuf,
    /// Directory for the state of purchases, created if missing. A relative path begins at
    /// `node.data_dir`, unless only the working directory has it. Default `weft-data/market`.
    pub dir: PathBuf,
    /// Maximum amount ever spent on one offer, in base units. Locked as a deposit when the first
    /// application connects. Default 100,000.
    pub max: u64,
    /// Whether applications with the token may connect from other machines. Default false.
    pub exposed: bool,
    /// Maximum number of offers that are bought at the same time; further ones get 503. Default 16.
    pub offers_max: usize,
}

impl Default for MarketConfig {
    fn default() -> Self {
        Self {
            key_file: PathBuf::new(),
            dir: "weft-data/market".into(),
            max: 100_000,
            exposed: false,
            offers_max: 16,
        }
    }
}

impl MarketConfig {
    /// The key file, if purchases are enabled.
    pub fn buyer(&self) -> Option<&Path> {
        (!self.key_file.as_os_str().is_empty()).then_some(&self.key_file)
    }

    /// The directory of the purchases. These records enforce `max`, so a start from another working
    /// directory must find them.
    pub fn records(&self, data_dir: &Path) -> PathBuf {
        let own = data_dir.join(&self.dir);
        if self.dir.exists() && !own.exists() { self.dir.clone() } else { own }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_records_follow_the_data_directory_and_existing_ones_stay() {
        let folder = tempfile::tempdir().unwrap();
        let data_dir = folder.path().join("node");
        let records = |dir| MarketConfig { dir, ..MarketConfig::default() }.records(&data_dir);
        assert!(MarketConfig::default().records(&data_dir).starts_with(&data_dir));
        // A test runs in the folder of its package.
        for dir in [PathBuf::from("src"), folder.path().join("bought")] {
            assert_eq!(records(dir.clone()), dir);
        }
        std::fs::create_dir_all(data_dir.join("src")).unwrap();
        assert_eq!(records("src".into()), data_dir.join("src"));
    }
}
