//! Context of all market commands: node, account, and the directory with the market's records.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_client::host::{
    Attach, NodeClient,
    market::{HttpLedger, MarketError},
};
use weft_core::{digest::BodyId, keys::Scheme, tx::StreamName};
use weft_keys::{Key, Seed};
use weft_market::store::FjallStore;

use crate::{
    account::{Account, is_held, is_taken},
    failure::Failure,
    output::Output,
    target::Target,
};

/// Arguments for node, account and directory.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ContextArgs {
    /// Directory for the records of sales and purchases; created when first needed
    #[arg(long, value_name = "DIR", default_value = "weft-market")]
    dir: PathBuf,
    /// Key file of the account [default: ~/.config/weft/key, created when first needed]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

/// Account that can post to the ledger. Holds the lock of its key file.
pub(super) struct AccountContext {
    account: Account,
    pub(super) node: NodeClient,
    pub(super) ledger: Arc<HttpLedger>,
}

impl ContextArgs {
    /// Opens the account, and connects it to the node.
    pub(super) async fn open(&self, output: Output) -> Result<AccountContext, Failure> {
        let node = self.target.client()?;
        let mut account = Account::open(self.key.as_deref(), output)?;
        let poster = Arc::new(account.poster(node.clone(), Attach::Here).await?);
        let ledger = Arc::new(HttpLedger::open(node.clone(), poster).await?);
        Ok(AccountContext { account, node, ledger })
    }

    /// Fails if another command uses the key. A seller holds the lock of its key as long as it
    /// runs, so a second one would wait forever.
    pub(super) fn check_key_is_free(&self) -> Result<(), Failure> {
        if !is_held(self.key.as_deref())? {
            return Ok(());
        }
        Err(Failure::failed("another command uses this key, and a seller needs a key of its own")
            .next("create one with `weft key new FILE`, and sell this stream with --key FILE"))
    }

    /// Connects to the node without an account.
    pub(super) fn node(&self) -> Result<NodeClient, Failure> {
        self.target.client()
    }

    /// Directory for the records of a stream for sale.
    pub(super) fn seller_dir(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-{}", file_prefix(&stream.id().to_string())))
    }

    /// Directories of all streams that were ever for sale.
    pub(super) fn seller_dirs(&self) -> Vec<PathBuf> {
        let Ok(found) = std::fs::read_dir(&self.dir) else { return Vec::new() };
        let paths = found.filter_map(Result::ok).map(|entry| entry.path());
        let is_seller = |path: &PathBuf| {
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("sell-"))
        };
        let mut dirs: Vec<_> = paths.filter(is_seller).collect();
        dirs.sort();
        dirs
    }

    /// Fails if another command sells from one of `dirs`. That command also holds the key of the
    /// account, so this check must come before the key is opened.
    pub(super) fn check_unlocked(dirs: &[PathBuf]) -> Result<(), Failure> {
        dirs.iter()
            .try_for_each(|dir| Ok(FjallStore::open(dir).map(drop).map_err(MarketError::from)?))
    }

    /// Directory for the records of a purchase.
    pub(super) fn buyer_dir(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}", file_prefix(&offer.to_string())))
    }

    /// File with the genesis whose committee a purchase trusts.
    pub(super) fn genesis_file(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}.genesis.toml", file_prefix(&offer.to_string())))
    }

    /// Seed of the key that identifies the seller's endpoint; created when first needed.
    pub(super) fn endpoint_seed(&self) -> Result<[u8; 32], Failure> {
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

impl AccountContext {
    /// Key of the account, which signs for its channels.
    pub(super) fn key(&self) -> Arc<Key> {
        self.account.signer()
    }

    /// Saves the account's sequence, and unlocks its key file.
    pub(super) async fn close(mut self) -> Result<Arc<HttpLedger>, Failure> {
        self.account.remember(self.ledger.poster()).await?;
        Ok(self.ledger)
    }

    /// Saves the account's sequence.
    pub(super) async fn save_sequence(&mut self) -> Result<(), Failure> {
        self.account.remember(self.ledger.poster()).await
    }
}

/// First 16 digits of an id, for a file name.
fn file_prefix(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
}

/// Parses the id of an offer or a channel.
pub(super) fn parse_id(text: &str) -> Result<BodyId, String> {
    text.parse().map_err(|_| {
        "expected 64 hexadecimal digits, as shown by `weft market list` or `channels`".to_owned()
    })
}
