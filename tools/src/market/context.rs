//! Context of all market commands: node, account, and the directory with the market's records.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_client::host::{
    Attach, LedgerChannel, NodeClient,
    market::{HttpLedger, MarketError},
};
use weft_core::{digest::BodyId, keys::Scheme, tx::StreamName};
use weft_keys::{Key, Seed};
use weft_market::store::{FjallStore, SellerRecords, StoreError};
use weft_sdk::{
    account::{Account, is_taken},
    ids::{IdKind, ShortId},
    session::{funds::Funds, shared_key::SharedKey},
};

use crate::{failure::Failure, output::Output, target::Target};

/// Arguments for node, account and directory.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ContextArgs {
    /// Directory for the records of sales and purchases; created when first needed
    #[arg(long, value_name = "DIR", default_value = "weft-market")]
    pub(crate) dir: PathBuf,
    /// Key file of the account [default: ~/.config/weft/key, created when first needed]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Account that can post to the ledger. Holds the lock of its key until the key is shared.
pub(crate) struct AccountContext {
    /// Key of the account, which signs for its channels.
    pub(crate) key: Arc<Key>,
    pub(crate) lock: Arc<SharedKey>,
    pub(crate) node: NodeClient,
    pub(crate) ledger: Arc<HttpLedger>,
}

impl ContextArgs {
    /// Opens the account, and connects it to the node.
    pub(crate) async fn open(&self, output: Output) -> Result<AccountContext, Failure> {
        let node = self.target.client()?;
        let mut account = Account::open(self.key.as_deref(), output.notes())?;
        let poster = Arc::new(account.poster(node.clone(), Attach::Here).await?);
        let (key, funds) = (account.signer(), Funds::new(&node, account.address(), output.notes()));
        let lock = Arc::new(SharedKey::new(account, poster.clone(), funds, output.notes()));
        let ledger = Arc::new(HttpLedger::open(node.clone(), poster).await?.guarded(lock.clone()));
        Ok(AccountContext { key, lock, node, ledger })
    }

    /// Completes the id of an offer or a channel.
    pub(crate) async fn resolve(&self, id: &ShortId, kind: IdKind) -> Result<BodyId, Failure> {
        Ok(id.resolve(&self.node()?, kind).await?)
    }

    /// Connects to the node without an account.
    pub(crate) fn node(&self) -> Result<NodeClient, Failure> {
        self.target.client()
    }

    /// Directory for the records of a stream for sale.
    pub(crate) fn seller_dir(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-{}", file_prefix(&stream.id().to_string())))
    }

    /// Directories of all streams that were ever for sale.
    pub(crate) fn seller_dirs(&self) -> Vec<PathBuf> {
        let Ok(found) = std::fs::read_dir(&self.dir) else { return Vec::new() };
        let paths = found.filter_map(Result::ok).map(|entry| entry.path());
        let is_seller = |path: &PathBuf| {
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("sell-"))
        };
        let mut dirs: Vec<_> = paths.filter(|path| path.is_dir() && is_seller(path)).collect();
        dirs.sort();
        dirs
    }

    /// The directory with the records of `channel`, whose offer may have ended.
    pub(crate) fn seller_dir_of(
        &self,
        channel: &LedgerChannel,
    ) -> Result<Option<PathBuf>, MarketError> {
        let mut dirs = self.seller_dirs();
        if dirs.len() == 1 {
            return Ok(dirs.pop());
        }
        for dir in dirs {
            let records = match FjallStore::open(&dir) {
                Err(StoreError::Locked { .. }) => continue,
                store => SellerRecords::new(Arc::new(store?)),
            };
            if records.offer()?.is_some_and(|offer| offer.body.id() == channel.terms.offer)
                || !records.claims(Some(&channel.id))?.is_empty()
            {
                return Ok(Some(dir));
            }
        }
        Ok(None)
    }

    /// Directory for the records of a purchase.
    pub(crate) fn buyer_dir(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}", file_prefix(&offer.to_string())))
    }

    /// File with the genesis whose committee a purchase trusts.
    pub(crate) fn genesis_file(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}.genesis.toml", file_prefix(&offer.to_string())))
    }

    /// Seed of the key that identifies the seller's endpoint; created when first needed.
    pub(crate) fn endpoint_seed(&self) -> Result<[u8; 32], Failure> {
        load_endpoint_seed(&self.dir)
    }
}

fn load_endpoint_seed(dir: &Path) -> Result<[u8; 32], Failure> {
    let file = dir.join("endpoint.key");
    if !is_taken(&file) {
        Seed::generate(Scheme::MlDsa44)?.store(&file)?;
    }
    Ok(Seed::load(&file)?.bytes)
}

/// First 16 digits of an id, for a file name.
fn file_prefix(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
}
