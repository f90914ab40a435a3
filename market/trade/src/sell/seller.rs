//! Seller: the key, the port and the store that the sales of one process share.
//!
//! A sale starts from what its market directory remembers: the terms of the last sale, the cursor
//! of its source, and whether that directory is a copy.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use futures_util::future::BoxFuture;
use tokio::{sync::Mutex, task::JoinSet};
use weft_api::NodeClient;
use weft_core::{
    market::objects::Listing,
    time::Time,
    tx::{OfferEnd, Payload, StreamName},
};
use weft_market::{
    frame::PeriodRequest,
    store::{ListingState, MarketStore},
};
use weft_readings::{BuyerEndpoint, SellerEndpoint, private::StreamAccess};
use weft_sealed::access::SESSIONS_MAX;
use weft_text::{
    Error, ErrorKind, Notes,
    clock::{CorrectedClock, clock_correction},
    files::replace_private_file,
};

use super::{
    directory_mark::DirectoryMark,
    kept_terms::TermsFile,
    listing::{WantedOffer, end_own_offer, put_listing_state},
    notes::{
        report_blinding, report_lost_at_site, report_lost_readings, report_start, report_warnings,
    },
    options::SellOptions,
    payments_file::PaymentsFile,
    private_source::{PrivateInput, PrivateSource},
    restart::{EarlierSales, SaleStart},
    row_cursor::RowCursor,
    sale::{Sale, SalePlan, SaleStore},
    service::{SharedStore, describe_failure},
    settlement::{Lapse, LapseReceiver, settle_channels},
    sockets::SellerSockets,
};
use crate::{
    MarketAccount, MarketContext, MarketError, blocking,
    buy::request_period,
    ledger::{HttpLedger, Ledger as _, post},
    offers, restores,
};

/// Maximum number of private streams of a seller, which ignores further ones, with a note.
pub const STREAMS_MAX: usize = 2_000;

// Each stream takes a session of its gateway, and other readers need some too.
const _: () = assert!(STREAMS_MAX + 48 <= SESSIONS_MAX);

/// Sells many streams with one key, on one port and from one store. Their batches share
/// transactions. Drop the seller after the stop of its sales.
pub struct Seller {
    sockets: Arc<SellerSockets>,
    account: MarketAccount,
    options: SellOptions,
    market: MarketContext,
    /// The URL for the description, if buyers cannot derive it from the offer.
    listed_url: Option<String>,
    parts: Arc<SellerParts>,
}

/// The start of a sale whose last offer the owner has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum EndedOffer {
    /// The user has named the stream, which gets a new offer.
    Relist,
    /// Only a pattern has found the stream. The start fails with
    /// [`OFFER_ENDED`](super::OFFER_ENDED).
    Keep,
}

/// The parts of a seller that its sales use.
pub(super) struct SellerParts {
    pub(super) url: Option<String>,
    pub(super) payments: Arc<PaymentsFile>,
    pub(super) notes: Notes,
    store: Option<SharedStore>,
    lapses: OnceLock<StreamLapseReceiver>,
    clock: Mutex<CorrectedClock>,
    /// These tasks end with the last sale.
    tasks: JoinSet<()>,
}

type StreamLapseReceiver = Arc<dyn Fn(&StreamName, Lapse) + Send + Sync>;

impl Seller {
    /// Offers `stream`, or continues its offer, for the readings that the caller publishes. Each
    /// stream may have one sale at a time.
    pub async fn sell(&self, stream: &str) -> Result<Sale, Error> {
        let name = StreamName::parse(stream).map_err(Error::usage)?;
        self.await_idle(&name).await;
        self.start(&name, &self.options, None, EndedOffer::Relist).await
    }

    /// Opens a seller for the stream `only`, or else for many streams. `host` is the name under
    /// which buyers reach `endpoint`, if that has one.
    #[doc(hidden)]
    pub fn open<'a>(
        only: Option<&'a StreamName>,
        options: &'a SellOptions,
        market: MarketContext,
        account: MarketAccount,
        endpoint: SellerEndpoint,
        host: Option<&'a str>,
        notes: Notes,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let ledger = &account.ledger;
            let first = endpoint.addresses.first().copied();
            let (mut sockets, dir) = match only {
                Some(name) => {
                    (SellerSockets::for_one(endpoint, ledger.clone()), market.seller_dir(name))
                }
                None => {
                    (SellerSockets::for_many(endpoint, ledger.clone()), market.shared_seller_dir())
                }
            };
            let mut parts = SellerParts::new(&dir, notes);
            parts.clock = clock_correction(&market.node, notes).await.into();
            parts.url = listen_http(&mut sockets, options, first, host, notes).await?;
            let listed_url =
                parts.url.clone().filter(|_| options.url.is_some() || options.tls.is_some());
            if only.is_none() {
                parts.open_store(dir, ledger).await?;
                account.lock.share().await?;
            }
            let sockets = Arc::new(sockets);
            let parts = Arc::new(parts);
            Ok(Self { sockets, account, options: options.clone(), market, listed_url, parts })
        })
    }

    /// Starts the sale of the only stream of this seller, which then belongs to that sale.
    #[doc(hidden)]
    pub async fn into_sale(
        self,
        name: &StreamName,
        private: Option<PrivateInput>,
    ) -> Result<Sale, Error> {
        let mut sale = self.start(name, &self.options, private, EndedOffer::Relist).await?;
        sale.rows = Some(RowCursor::open(&self.market.seller_dir(name), &sale.records)?);
        Ok(sale)
    }

    /// Starts the sale of a private stream, with the terms of `options`.
    #[doc(hidden)]
    pub async fn sell_private(
        &self,
        access: StreamAccess,
        options: &SellOptions,
        ended: EndedOffer,
    ) -> Result<Sale, Error> {
        let name = access.stream.clone();
        self.await_idle(&name).await;
        let source = match self.shared_store(&name) {
            Some(store) => {
                let stem = self.market.shared_mark(&name);
                PrivateSource::with_records(access, &stem, Some(&store.records(&name)))?
            }
            None => PrivateSource::open(access, &self.market.seller_dir(&name))?,
        };
        self.start(&name, options, Some(source.connect().await?), ended).await
    }

    /// Passes the lapsed payments of all later sales to `receiver`, in place of their notes.
    #[doc(hidden)]
    pub fn report_lapses(&self, receiver: impl Fn(&StreamName, Lapse) + Send + Sync + 'static) {
        self.parts.lapses.get_or_init(|| Arc::new(receiver));
    }

    /// Ends the offers of a stream whose sale does not run, and closes their channels. A later sale
    /// lists a new offer.
    #[doc(hidden)]
    pub fn end_offers<'a>(&'a self, name: &'a StreamName) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let ledger = &*self.account.ledger;
            let dir = self.market.seller_dir(name);
            let (records, _, stored) = self.store(name, &dir).open(name.clone()).await?;
            let stored = stored.map(|offer| offer.body.id());
            let endpoint = self.sockets.offers.endpoint;
            for listing in ledger.own_listings(name.as_str()).await? {
                let is_own = stored == Some(listing.id) || listing.offer.endpoint == endpoint;
                // A restored store knows neither a later offer nor the key of its endpoint.
                if is_own || (self.sockets.has_place_of(&listing) && !is_served(&listing).await?) {
                    end_own_offer(ledger, &records, listing.id).await?;
                }
            }
            put_listing_state(&records, ListingState::Unlisted).await?;
            let lapses = self.parts.lapses_of(name);
            let warnings = settle_channels(ledger, &records, None, lapses.as_ref()).await?;
            report_warnings(&warnings, self.parts.notes);
            Ok(())
        })
    }

    /// Fails if only a new seller can publish: the store has failed, or the key was replaced.
    #[doc(hidden)]
    pub async fn check(&self) -> Result<(), Error> {
        if let Some(store) = self.parts.store.as_ref().filter(|store| store.has_stopped()) {
            return Err(match store.key_failure() {
                Some(error) => error.clone().into(),
                None => Error::failed(&*store.trouble().borrow()).next("check the disk"),
            });
        }
        match self.account.ledger.require_key().await {
            Err(error) if !error.is_passing() => Err(MarketError::from(error).into()),
            _ => Ok(()),
        }
    }

    fn start<'a>(
        &'a self,
        name: &'a StreamName,
        requested: &'a SellOptions,
        mut private: Option<PrivateInput>,
        ended: EndedOffer,
    ) -> BoxFuture<'a, Result<Sale, Error>> {
        Box::pin(async move {
            let Self { account, market, .. } = self;
            let ledger = &account.ledger;
            let notes = self.parts.notes;
            self.refuse_second_seller(name).await?;
            let dir = market.seller_dir(name);
            let store = self.store(name, &dir);
            let is_shared = matches!(store, SaleStore::Shared(_));
            let address = ledger.poster().address();
            let before = offers::of_stream(&market.node, &address, name.as_str()).await?;
            let terms_file = TermsFile::of(&market.dir, name.as_str());
            let mut terms = requested.terms(name.as_str());
            // A site keeps the terms of its sales itself.
            if !requested.is_site {
                terms = terms_file.complete(terms, before.last())?;
            }
            let options = &requested.clone().with_terms(&terms)?;
            if requested.describe && !options.describe {
                notes.note(&format!(
                    "note: the offer of {name} still hides its fields, until a reset"
                ));
            }
            if is_shared && !market.shared_mark(name).exists() {
                replace_private_file(&market.shared_mark(name), name.as_str())?;
            }
            let mut erased = Vec::new();
            let mut repeats_readings = options.sells_file;
            if let Some(PrivateInput { source, reader }) = &mut private {
                erased = source.withheld(reader.erased_at_start().await?);
                // The batches of a gateway with the seller's key look like those of an earlier
                // sale.
                repeats_readings = reader.issuer() != ledger.account();
            }
            let genesis = ledger.poster().genesis().to_string();
            let mark = DirectoryMark::of(market, name, &genesis, &account.key_stem)?;
            let earlier = EarlierSales::new(options, repeats_readings, &mark);
            let has_history = private.is_some() || is_shared;
            let mut wanted = WantedOffer::new(name, options, &self.sockets, has_history)?;
            wanted.profile.url =
                self.listed_url.as_ref().map(|url| url.trim_end_matches('/').to_owned());
            let takes_over = options.is_site && !before.is_empty();
            wanted.keeps_ended = ended == EndedOffer::Keep && !takes_over;
            let plan = SalePlan { wanted, options, store, earlier, erased };
            let sale = Sale::open(self.sockets.clone(), self.parts.clone(), plan).await?;
            account.lock.share().await?;
            if sale.start.sealed_until.is_some() && !sale.start.gaps.is_empty() {
                restores::record_other_copy(&market.dir)?;
            }
            offers::report_ended(&market.node, before, notes).await;
            if options.is_site {
                self.take_over(name, &sale.start).await?;
            } else {
                terms_file.store(terms)?;
                report_start(&sale.start, notes);
                if repeats_readings {
                    report_lost_readings(name, &sale.start, notes);
                }
            }
            if let Some(PrivateInput { mut source, reader }) = private {
                let reader = source.continue_at(&sale, reader).await?;
                private = Some(PrivateInput { source, reader });
            }
            if repeats_readings {
                mark.store(options.restored_from)?;
            }
            report_blinding(&sale, notes);
            for channel in sale.revenue().await? {
                self.parts.payments.handle_paid(channel.channel, channel.paid);
            }
            Ok(sale.with_input(private))
        })
    }

    /// The signers of a site continue after each other, so two of its sellers would not collide.
    async fn refuse_second_seller(&self, name: &StreamName) -> Result<(), Error> {
        if !self.account.is_of_site {
            return Ok(());
        }
        for listing in self.account.ledger.own_listings(name.as_str()).await? {
            if !self.sockets.has_place_of(&listing) && is_served(&listing).await? {
                let offer = listing.id;
                let cause = format!("another seller of yours serves {name}, as offer {offer}");
                return Err(Error::new(ErrorKind::Refused, cause)
                    .next("stop that `weft market sell` first, so that no reading is sold twice"));
            }
        }
        Ok(())
    }

    /// Ends the offers that stopped sellers have left, and reports the start at a site.
    async fn take_over(&self, name: &StreamName, start: &SaleStart) -> Result<(), Error> {
        let notes = self.parts.notes;
        report_warnings(&start.warnings, notes);
        report_lost_at_site(name, start, notes);
        for &offer in &start.other_offers {
            post(&self.account.ledger, Payload::OfferEnd(OfferEnd { offer })).await?;
            notes.note(&format!(
                "note: the earlier offer {offer} has ended; in the folder of its seller, \
                 `weft market close CHANNEL` collects the last payments and returns a deposit"
            ));
        }
        Ok(())
    }

    /// Waits until the records of a stream have all chunks of its last sale.
    async fn await_idle(&self, name: &StreamName) {
        if let Some(store) = self.shared_store(name) {
            store.await_idle(name).await;
        }
    }

    /// `dir` is the directory that the stream has or would have for itself.
    fn store<'a>(&'a self, name: &StreamName, dir: &'a Path) -> SaleStore<'a> {
        self.shared_store(name).map_or(SaleStore::Directory(dir), SaleStore::Shared)
    }

    /// A stream that has a directory of its own continues there, with its chunks and payments.
    fn shared_store(&self, name: &StreamName) -> Option<&SharedStore> {
        self.parts.store.as_ref().filter(|_| !self.market.seller_dir(name).exists())
    }
}

impl SellerParts {
    /// The parts for the store `dir`, which stays closed.
    pub(super) fn new(dir: &Path, notes: Notes) -> Self {
        let payments = Arc::new(PaymentsFile::new(dir));
        let file = payments.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { file.keep_writing().await });
        let lapses = OnceLock::new();
        Self { url: None, payments, notes, store: None, lapses, clock: Mutex::default(), tasks }
    }

    /// The time of the network.
    pub(super) async fn now(&self, node: &NodeClient) -> Time {
        let mut clock = self.clock.lock().await;
        clock.follow_step(node, self.notes).await;
        clock.now()
    }

    pub(super) fn lapses_of(&self, stream: &StreamName) -> Option<LapseReceiver> {
        let receiver = self.lapses.get()?.clone();
        let stream = stream.clone();
        Some(Arc::new(move |lapse| receiver(&stream, lapse)))
    }

    /// Opens the store for many streams, whose failures become notes.
    async fn open_store(&mut self, dir: PathBuf, ledger: &Arc<HttpLedger>) -> Result<(), Error> {
        ledger.require_key().await.map_err(MarketError::from)?;
        let store = Arc::new(blocking(&dir, |dir| MarketStore::open(&dir)).await?);
        let store = SharedStore::open(store, ledger.clone()).await;
        let store = store.map_err(|error| Error::failed(describe_failure(&error)))?;
        let mut trouble = self.store.insert(store).trouble();
        let notes = self.notes;
        self.tasks.spawn(async move {
            while trouble.changed().await.is_ok() {
                notes.note(&format!("warning: {}", *trouble.borrow()));
            }
        });
        Ok(())
    }
}

/// Whether a seller answers at the addresses of `listing`.
async fn is_served(listing: &Listing) -> Result<bool, MarketError> {
    let socket = BuyerEndpoint::open().await?;
    Ok(request_period(&*socket, listing, PeriodRequest::all(listing.id)).await.is_ok())
}

/// Opens the TCP port, and returns its URL. A taken port is an error only with TLS or a URL.
async fn listen_http(
    sockets: &mut SellerSockets,
    options: &SellOptions,
    advertised: Option<SocketAddr>,
    host: Option<&str>,
    notes: Notes,
) -> Result<Option<String>, Error> {
    let Some((listen, advertised)) = sockets.local_addr().zip(advertised).filter(|_| options.http)
    else {
        return Ok(None);
    };
    let tls = options.tls.as_ref().map(|(chain, key)| (Path::new(chain), Path::new(key)));
    match sockets.listen_http(listen, tls, options.shop.clone()) {
        Err(error) if tls.is_none() && options.url.is_none() => {
            notes.note(&format!("warning: browsers and TypeScript cannot buy: {error}"));
            return Ok(None);
        }
        listening => listening?,
    }
    Ok(Some(match (&options.url, tls, host) {
        (Some(url), ..) => url.clone(),
        // A certificate names the host, not its address.
        (None, Some(_), Some(host)) => format!("https://{host}:{}", advertised.port()),
        (None, Some(_), None) => format!("https://{advertised}"),
        (None, None, _) => format!("http://{advertised}"),
    }))
}
