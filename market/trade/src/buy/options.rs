//! Options of a purchase: its budget, its selection, and the committee that it trusts.
//!
//! Invariant: a purchase trusts only its first committee and verified successors. Without a
//! committee file, it stores the genesis that the node reports at the first run.

use std::path::{Path, PathBuf};

use weft_api::NodeClient;
use weft_core::{
    epoch::{PROTOCOL_GENESIS, Trust},
    market::batch::SealLevel,
};
use weft_keys::genesis_file;
use weft_market::buyer::Exposure;
use weft_readings::trusted;
use weft_text::Error;

/// The limits of a purchase.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BuyOptions {
    /// The amount that all runs together may spend on the offer, and the chunks to buy.
    pub budget: Budget,
    /// The directory with the records of the purchase. A later run continues from them. The default
    /// is the empty path, which selects the folder of the account in the user's data folder. Any
    /// other directory pays for its own readings.
    pub directory: PathBuf,
    /// A genesis or committee file. The default is that of `Settings`, or else the genesis that
    /// the node reported at first.
    pub committee: Option<PathBuf>,
    /// Whether the proofs of batches are not verified.
    pub trust_node: bool,
    /// The start of a period, in the forms of `ReadOptions`. The purchase then buys the readings of
    /// that period that the directory lacks, returns the rest of its deposit, and gives all
    /// readings of the period. It locks nothing if the price is too high.
    pub since: Option<String>,
    /// The end of the period, exclusive. The default is now.
    pub until: Option<String>,
    /// Requires that a sensor has signed each reading itself: `any`, or its address. The purchase
    /// fails with the code `sensor_signature` at another reading, and pays nothing further.
    pub sensor_signature: Option<String>,
}

impl BuyOptions {
    /// Buys from the next chunk on, for at most `max_spend` base units.
    pub fn new(max_spend: u64) -> Self {
        let budget = Budget::of(max_spend);
        Self {
            budget,
            directory: PathBuf::new(),
            committee: None,
            trust_node: false,
            since: None,
            until: None,
            sensor_signature: None,
        }
    }
}

/// Spending limits and selection of a purchase.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Maximum spending in base units, over all runs with the same directory. Up to this amount is
    /// locked as a deposit; the remainder returns when the channel ends. The purchase of a period
    /// locks at least the minimum deposit, also if this amount is lower.
    pub max: u64,
    /// Maximum exposure: ticks paid before the key arrived. Default: one chunk at a time.
    pub exposure: Exposure,
    /// Minimum trust level of the readings. Default: sealed by the gateway.
    pub level: SealLevel,
    /// First chunk to buy; `None` for the directory's position, or else the next chunk. No chunk
    /// that the directory has bought is bought again.
    pub from: Option<u64>,
    /// Number of wanted readings. Nothing is paid after the chunk that contains the last of them.
    pub readings: Option<u64>,
}

impl Budget {
    /// Buys from the next chunk on, for at most `max` base units.
    pub const fn of(max: u64) -> Self {
        Self {
            max,
            exposure: Exposure::OneChunk,
            level: SealLevel::Gateway,
            from: None,
            readings: None,
        }
    }
}

/// Loads the committee that must certify each batch before its payment: the one in `named`, the one
/// that is set for `node`, or else the genesis of the first run, which the file `stored` keeps.
pub(super) async fn load_trust(
    node: &NodeClient,
    named: Option<&Path>,
    stored: &Path,
) -> Result<Trust, Error> {
    if let Some(trust) = trusted::select(node, named).await? {
        return Ok(trust);
    }
    if !stored.exists() {
        genesis_file::store(&node.genesis().await?, PROTOCOL_GENESIS, stored)?;
    }
    trusted::load(stored)
}
