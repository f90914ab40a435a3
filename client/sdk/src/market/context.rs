//! Context of sales and purchases: node, account, and the directory with the market's records.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_client::host::{
    Attach, LedgerChannel, NodeClient,
    market::{HttpLedger, MarketError},
};
use weft_core::{
    digest::{BodyId, Hasher},
    keys::Scheme,
    tx::StreamName,
};
use weft_keys::{Key, Seed};
use weft_market::store::{FjallStore, ListingState, SellerRecords, StoreError};
use weft_text::{
    files::{beside, is_taken},
    format::hex,
};

use super::directory_mark::DirectoryMark;
use crate::{
    Error, Notes,
    account::Account,
    session::{funds::Funds, shared_key::SharedKey},
};

/// File with the key of a seller's endpoint.
pub const ENDPOINT_FILE: &str = "endpoint.key";

/// Starts of the names of the stores of a purchase and of a subscription.
pub(super) const BUYER_PREFIX: &str = "buy-";
pub(super) const SUBSCRIPTION_PREFIX: &str = "subscribe-";

/// The node, the key and the directory of a seller or a buyer.
#[derive(Clone, Debug)]
pub struct MarketContext {
    pub node: NodeClient,
    /// `None` for the default key file.
    pub key: Option<PathBuf>,
    /// Directory for the records of sales and purchases; created when first needed.
    pub dir: PathBuf,
}

/// Account that can post to the ledger. Holds the lock of its key until the key is shared.
pub struct AccountContext {
    /// Key of the account, which signs for its channels.
    pub key: Arc<Key>,
    pub lock: Arc<SharedKey>,
    pub node: NodeClient,
    pub ledger: Arc<HttpLedger>,
}

impl MarketContext {
    /// Opens the account, and connects it to the node.
    pub async fn open(&self, notes: Notes) -> Result<AccountContext, Error> {
        let node = self.node.clone();
        let mut account = Account::lock(self.key.as_deref(), notes).await?;
        let poster = Arc::new(account.poster(node.clone(), Attach::Here).await?);
        let key = account.signer();
        let funds = Funds::new(&node, account.address(), notes);
        let lock = Arc::new(SharedKey::new(account, poster.clone(), funds, notes));
        let ledger = Arc::new(HttpLedger::open(node.clone(), poster).await?.guarded(lock.clone()));
        Ok(AccountContext { key, lock, node, ledger })
    }

    /// Directory for the records of a stream for sale.
    pub fn seller_dir(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-{}", file_prefix(&stream.id().to_string())))
    }

    /// Directory for the records of a seller with many streams.
    pub fn shared_seller_dir(&self) -> PathBuf {
        self.dir.join("sell-streams")
    }

    /// The file that marks a stream of the shared store. Its cursor lies beside that file.
    pub fn shared_mark(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-streams.{}", file_prefix(&stream.id().to_string())))
    }

    /// The marks of `stream` in the network `genesis`. The files of the key begin with `key_stem`.
    pub(super) fn directory_mark(
        &self,
        stream: &StreamName,
        genesis: &str,
        key_stem: &Path,
    ) -> Result<DirectoryMark, Error> {
        let name = format!("{}-{}", file_prefix(genesis), file_prefix(&stream.id().to_string()));
        let in_directory = beside(&self.seller_dir(stream), ".seen");
        let beside_key = beside(key_stem, ".sold").join(name);
        DirectoryMark::new(&self.dir.join(ENDPOINT_FILE), in_directory, beside_key)
    }

    /// Directories of all streams that were ever for sale.
    pub fn seller_dirs(&self) -> Vec<PathBuf> {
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
    pub fn seller_dir_of(&self, channel: &LedgerChannel) -> Result<Option<PathBuf>, MarketError> {
        let mut dirs = self.seller_dirs();
        if dirs.len() == 1 {
            return Ok(dirs.pop());
        }
        let mut of_offer = None;
        let mut with_claim = None;
        for dir in dirs {
            let records = match FjallStore::open(&dir) {
                // A running seller of many streams can have newer payments of any channel.
                Err(StoreError::Locked { .. }) if dir != self.shared_seller_dir() => continue,
                store => SellerRecords::new(Arc::new(store?)),
            };
            if records.offer()?.is_some_and(|offer| offer.body.id() == channel.terms.offer) {
                of_offer = Some(dir.clone());
            }
            let claim = records.claims(Some(&channel.id))?.pop();
            // Several stores can know the channel, and a close with a lower claim would refund the
            // difference.
            with_claim = with_claim.max(claim.map(|claim| (claim.claim.index, dir)));
        }
        Ok(with_claim.map(|(_, dir)| dir).or(of_offer))
    }

    /// Records the end of `offer` for a seller of this directory that does not run. After the
    /// expiry, that seller could not tell that the owner has ended the offer.
    pub fn record_end(&self, offer: BodyId, stream: &StreamName) -> Result<(), MarketError> {
        let is_shared = !self.seller_dir(stream).exists();
        if is_shared && !self.shared_mark(stream).exists() {
            return Ok(());
        }
        let dir = if is_shared { self.shared_seller_dir() } else { self.seller_dir(stream) };
        let records = match FjallStore::open(&dir) {
            // A running seller follows its offers.
            Err(StoreError::Locked { .. }) => return Ok(()),
            store if is_shared => SellerRecords::in_shared(Arc::new(store?), stream),
            store => SellerRecords::new(Arc::new(store?)),
        };
        if records.offer()?.is_some_and(|stored| stored.body.id() == offer) {
            records.put_listing_state(ListingState::Ended)?;
        }
        Ok(())
    }

    /// Directory for the records of a purchase.
    pub fn buyer_dir(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("{BUYER_PREFIX}{}", file_prefix(&offer.to_string())))
    }

    /// Directory for the records of a subscription, by the addresses of both sides and its pattern.
    pub(super) fn subscription_dir(&self, buyer: &str, seller: &str, pattern: &str) -> PathBuf {
        self.dir.join(format!(
            "{SUBSCRIPTION_PREFIX}{}",
            file_id(&[buyer, seller, pattern].map(str::as_bytes))
        ))
    }

    /// File with the genesis whose committee a purchase trusts.
    pub fn genesis_file(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}.genesis.toml", file_prefix(&offer.to_string())))
    }

    /// Seed of the key that identifies the seller's endpoint; created when first needed.
    pub fn endpoint_seed(&self) -> Result<[u8; 32], Error> {
        load_endpoint_seed(&self.dir)
    }
}

fn load_endpoint_seed(dir: &Path) -> Result<[u8; 32], Error> {
    let file = dir.join(ENDPOINT_FILE);
    if !is_taken(&file) {
        Seed::generate(Scheme::MlDsa44)?.store(&file)?;
    }
    Ok(Seed::load(&file)?.bytes)
}

/// Start of the names of the files that the subscription with this `store` has for `offer`.
pub(super) fn subscribed_stem(store: &Path, offer: BodyId) -> PathBuf {
    beside(store, &format!("-{}", file_prefix(&offer.to_string())))
}

/// A digest of `parts` for a file name. Only the last part may vary in length.
pub(super) fn file_id(parts: &[&[u8]]) -> String {
    file_prefix(&hex(&Hasher::personal(b"weft.dir").chain(&parts.concat()).finish())).to_owned()
}

/// First 16 digits of an id, for a file name.
pub(super) fn file_prefix(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
}
