//! Context of sales and purchases: node, account, and the directory with the market's records.

use std::{
    fs,
    path::{Path, PathBuf},
    slice,
    sync::Arc,
};

use weft_api::{LedgerChannel, NodeClient};
use weft_core::{
    digest::{BodyId, Hasher},
    keys::Scheme,
    tx::StreamName,
};
use weft_keys::{Key, Seed};
use weft_market::store::{ListingState, MarketStore, SellerRecords, StoreError};
use weft_text::{
    Error,
    files::{beside, is_taken},
    format::hex,
};

use crate::{
    MarketError,
    folders::MarketFolders,
    ledger::{HttpLedger, SealGuard},
};

/// File with the key of a seller's endpoint.
pub const ENDPOINT_FILE: &str = "endpoint.key";

/// Starts of the names of the stores of a purchase and of a subscription.
pub(crate) const BUYER_PREFIX: &str = "buy-";
pub(crate) const SUBSCRIPTION_PREFIX: &str = "subscribe-";

/// Name of the store of a seller with many streams.
const SHARED_STORE: &str = "sell-streams";

/// The node and the directory of a seller or a buyer.
#[derive(Clone, Debug)]
pub struct MarketContext {
    /// The node that answers all requests.
    pub node: NodeClient,
    /// The one of `folders` that has the records of this sale or purchase, or gets them.
    pub dir: PathBuf,
    /// All folders with records of the account.
    pub folders: MarketFolders,
}

/// An account that can post to the ledger. Holds the lock of its key until the key is shared.
#[derive(Clone)]
pub struct MarketAccount {
    /// Key of the account, which signs for its channels.
    pub key: Arc<Key>,
    /// The guard of `ledger`.
    pub lock: Arc<dyn SealGuard>,
    /// The ledger, which signs with `key`.
    pub ledger: Arc<HttpLedger>,
    /// The path to which the files of the key append their endings.
    pub key_stem: PathBuf,
    /// Whether this is the owner of a site, for which several programs sign.
    pub is_of_site: bool,
}

impl MarketContext {
    /// Begins in the folder for new records.
    pub fn new(node: NodeClient, folders: MarketFolders) -> Self {
        Self { node, dir: folders.home.clone(), folders }
    }

    /// The same context in each of its folders.
    pub fn in_each_folder(&self) -> Vec<Self> {
        self.folders.all.iter().map(|dir| Self { dir: dir.clone(), ..self.clone() }).collect()
    }

    /// The context in the first folder that `has` a record, or else in this one.
    pub(crate) fn continuing(&self, has: impl Fn(&Self) -> bool) -> Self {
        self.in_each_folder().into_iter().find(has).unwrap_or_else(|| self.clone())
    }

    /// The context of the purchase of `offer`.
    pub(crate) fn of_purchase(&self, offer: BodyId) -> Self {
        self.continuing(|it| it.buyer_dir(offer).exists())
    }

    /// The context of the sale of `stream`. A new one joins the earlier sales, so that their backup
    /// has it, and a seller of a pattern finds it.
    pub fn of_sale(&self, stream: &StreamName) -> Self {
        self.of_seller().continuing(|it| it.store_of(stream).is_some())
    }

    /// The context of a seller with many streams, which also continues earlier single sales.
    pub fn of_seller(&self) -> Self {
        let with_sales = self.continuing(|it| !seller_dirs(slice::from_ref(&it.dir)).is_empty());
        with_sales.continuing(|it| it.shared_seller_dir().exists())
    }

    /// Directory for the records of a stream for sale.
    pub fn seller_dir(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-{}", file_prefix(&stream.id().to_string())))
    }

    /// Directory for the records of a seller with many streams.
    pub fn shared_seller_dir(&self) -> PathBuf {
        self.dir.join(SHARED_STORE)
    }

    /// The file that marks a stream of the shared store. Its cursor lies beside that file.
    pub fn shared_mark(&self, stream: &StreamName) -> PathBuf {
        self.dir.join(format!("sell-streams.{}", file_prefix(&stream.id().to_string())))
    }

    /// The store with the chunks and payments of `stream`, if this directory has sold that stream.
    pub fn store_of(&self, stream: &StreamName) -> Option<PathBuf> {
        let own = self.seller_dir(stream);
        if own.exists() {
            return Some(own);
        }
        self.shared_mark(stream).exists().then(|| self.shared_seller_dir())
    }

    /// The directory with the records of `channel`, whose offer may have ended.
    pub fn seller_dir_of(&self, channel: &LedgerChannel) -> Result<Option<PathBuf>, MarketError> {
        let mut dirs = seller_dirs(&self.folders.all);
        if dirs.len() == 1 {
            return Ok(dirs.pop());
        }
        let mut of_offer = None;
        let mut with_claim = None;
        for dir in dirs {
            let records = match MarketStore::open(&dir) {
                // A running seller of many streams can have newer payments of any channel.
                Err(StoreError::Locked { .. }) if !dir.ends_with(SHARED_STORE) => continue,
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
        let Some(dir) = self.store_of(stream) else { return Ok(()) };
        let is_shared = dir.ends_with(SHARED_STORE);
        let records = match MarketStore::open(&dir) {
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
    pub(crate) fn buyer_dir(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("{BUYER_PREFIX}{}", file_prefix(&offer.to_string())))
    }

    /// Directory for the records of a subscription, by the addresses of both sides and its pattern.
    pub(crate) fn subscription_dir(&self, buyer: &str, seller: &str, pattern: &str) -> PathBuf {
        self.dir.join(format!(
            "{SUBSCRIPTION_PREFIX}{}",
            file_id(&[buyer, seller, pattern].map(str::as_bytes))
        ))
    }

    /// File with the genesis whose committee a purchase trusts.
    pub(crate) fn genesis_file(&self, offer: BodyId) -> PathBuf {
        self.dir.join(format!("buy-{}.genesis.toml", file_prefix(&offer.to_string())))
    }

    /// Seed of the key that identifies the seller's endpoint; created when first needed.
    pub fn endpoint_seed(&self) -> Result<[u8; 32], Error> {
        load_endpoint_seed(&self.dir)
    }
}

/// The stores of all streams that were ever for sale in `folders`.
pub fn seller_dirs(folders: &[PathBuf]) -> Vec<PathBuf> {
    let is_seller = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("sell-"))
    };
    let mut dirs = entries_of(folders);
    dirs.retain(|path| is_seller(path) && path.is_dir());
    dirs.sort();
    dirs
}

/// The paths of the files and stores in `folders`.
pub(crate) fn entries_of(folders: &[PathBuf]) -> Vec<PathBuf> {
    let entries = folders.iter().flat_map(|dir| fs::read_dir(dir).into_iter().flatten().flatten());
    entries.map(|entry| entry.path()).collect()
}

fn load_endpoint_seed(dir: &Path) -> Result<[u8; 32], Error> {
    let file = dir.join(ENDPOINT_FILE);
    if !is_taken(&file) {
        Seed::generate(Scheme::MlDsa44)?.store(&file)?;
    }
    Ok(Seed::load(&file)?.bytes)
}

/// Start of the names of the files that the subscription with this `store` has for `offer`.
pub(crate) fn subscribed_stem(store: &Path, offer: BodyId) -> PathBuf {
    beside(store, &format!("-{}", file_prefix(&offer.to_string())))
}

/// A digest of `parts` for a file name. Only the last part may vary in length.
pub(crate) fn file_id(parts: &[&[u8]]) -> String {
    file_prefix(&hex(&Hasher::personal(b"weft.dir").chain(&parts.concat()).finish())).to_owned()
}

/// First 16 digits of an id, for a file name.
pub(crate) fn file_prefix(id: &str) -> &str {
    id.get(..16).unwrap_or(id)
}
