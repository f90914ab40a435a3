//! Seller: the key, the port and the store that the sales of one process share.

use std::{
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    sync::Arc,
};

use tokio::{
    sync::Mutex,
    task::{JoinSet, spawn_blocking},
};
use weft_core::{
    time::Time,
    tx::{OfferEnd, Payload, StreamName},
};
use weft_market::store::{MarketStore, SellerRecords};
use weft_readings::private::ChunkReader;
use weft_site_api::sales::SaleTerms;
use weft_text::{
    clock::{CorrectedClock, clock_correction},
    files::replace_private_file,
};
use weft_trade::{
    MarketContext, MarketError,
    ledger::{HttpLedger, Ledger as _, post},
    offers, restores,
    sell::{SaleStart, SaleStore, SellerSite, SharedStore, StreamSale},
};

use super::{
    kept_terms::TermsFile,
    payments_file::PaymentsFile,
    private_source::PrivateSource,
    sale::Sale,
    sale_notes::{
        report_blinding, report_lost_at_site, report_lost_readings, report_start, report_warnings,
    },
    sell_options::SellOptions,
};
use crate::{Error, ErrorKind, Notes, advertise::Advertiser, session::shared_key::SharedKey};

/// Ports that a seller tries for `--listen HOST:0`.
const PORT_TRIES_MAX: usize = 8;

/// Sells many streams with one key, on one port and from one store. Their batches share
/// transactions. Drop the seller after the stop of its sales.
pub struct Seller {
    site: Arc<SellerSite>,
    key: Arc<SharedKey>,
    options: SellOptions,
    market: MarketContext,
    /// The URL for the description, if buyers cannot derive it from the offer.
    listed_url: Option<String>,
    parts: Arc<SellerParts>,
}

/// The start of a sale whose last offer the owner has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EndedOffer {
    /// The user has named the stream.
    Relist,
    /// Only a pattern has found the stream.
    Keep,
}

/// The parts of a seller that its sales use.
pub(super) struct SellerParts {
    pub(super) ledger: Arc<HttpLedger>,
    pub(super) advertiser: Advertiser,
    pub(super) url: Option<String>,
    pub(super) payments: Arc<PaymentsFile>,
    pub(super) notes: Notes,
    store: Option<SharedStore>,
    clock: Mutex<CorrectedClock>,
    /// These tasks end with the last sale.
    _tasks: JoinSet<()>,
}

impl Seller {
    pub(crate) async fn advertiser(
        market: &MarketContext,
        host: Option<&str>,
        notes: Notes,
    ) -> Result<Advertiser, Error> {
        Advertiser::new(host, &market.node, market.node.kind().await?, notes)
    }

    /// Opens key and port, for the stream `only`, or else for many streams.
    pub(crate) async fn open(
        only: Option<&StreamName>,
        options: &SellOptions,
        market: &MarketContext,
        advertiser: Advertiser,
        notes: Notes,
    ) -> Result<Self, Error> {
        options.check()?;
        if let Some(name) =
            only.filter(|it| market.shared_mark(it).exists() && !market.seller_dir(it).exists())
        {
            return Err(Error::usage(format!("this directory sells {name} among other streams"))
                .next("sell it by a pattern, which continues with its chunks and payments"));
        }
        let context = market.open(notes).await?;
        let ledger = context.ledger;
        let clock = clock_correction(&market.node, notes).await.into();
        let seed = market.endpoint_seed()?;
        let mut tries = 1..PORT_TRIES_MAX;
        let (mut site, first) = loop {
            let endpoint = advertiser.open_seller(options.listen, &options.advertise, seed).await?;
            let first = endpoint.addresses.first().copied();
            let site = match only {
                Some(_) => SellerSite::for_one(endpoint, ledger.clone()),
                None => SellerSite::for_many(endpoint, ledger.clone()),
            };
            if !needs_other_port(&site, options) || tries.next().is_none() {
                break (site, first);
            }
            site.close().await;
        };
        let dir = only.map_or_else(|| market.shared_seller_dir(), |name| market.seller_dir(name));
        let url = listen_http(&mut site, options, first, &advertiser, notes).await?;
        let listed_url = url.clone().filter(|_| options.url.is_some() || options.tls.is_some());
        let mut tasks = JoinSet::new();
        let payments = Arc::new(PaymentsFile::new(&dir));
        let file = payments.clone();
        tasks.spawn(async move { file.keep_writing().await });
        let mut store = None;
        if only.is_none() {
            let mut trouble = store.insert(open_shared(dir, &ledger).await?).trouble();
            tasks.spawn(async move {
                while trouble.changed().await.is_ok() {
                    notes.note(&format!("warning: {}", *trouble.borrow()));
                }
            });
            context.lock.share().await?;
        }
        let parts =
            SellerParts { ledger, advertiser, url, payments, notes, store, clock, _tasks: tasks };
        Ok(Self {
            site: Arc::new(site),
            key: context.lock,
            options: options.clone(),
            market: market.clone(),
            listed_url,
            parts: Arc::new(parts),
        })
    }

    /// Offers `stream`, or continues its offer, for the readings that the caller publishes. Each
    /// stream may have one sale at a time.
    pub async fn sell(&self, stream: &str) -> Result<Sale, Error> {
        let name = StreamName::parse(stream).map_err(Error::usage)?;
        self.await_idle(&name).await;
        self.start(&name, None, EndedOffer::Relist).await
    }

    /// The same key, port and store, for sales with the terms of `options`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_terms(&self, options: SellOptions) -> Self {
        Self {
            site: self.site.clone(),
            key: self.key.clone(),
            options,
            market: self.market.clone(),
            listed_url: self.listed_url.clone(),
            parts: self.parts.clone(),
        }
    }

    /// Passes the lapsed payments of all later sales to `receiver`, in place of their notes.
    #[doc(hidden)]
    pub fn report_lapses(
        &self,
        receiver: impl Fn(&StreamName, super::Lapse) + Send + Sync + 'static,
    ) {
        self.site.report_lapses(receiver);
    }

    /// Ends the offer of a stream whose sale does not run, and closes its channels.
    #[doc(hidden)]
    pub async fn end_offers(&self, name: &StreamName) -> Result<(), Error> {
        let dir = self.market.seller_dir(name);
        let store = self.shared_store(name).map_or(SaleStore::Directory(&dir), SaleStore::Shared);
        report_warnings(&self.site.end_offers(name, store).await?, self.parts.notes);
        Ok(())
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
        match self.parts.ledger.require_key().await {
            Err(error) if !error.is_passing() => Err(MarketError::from(error).into()),
            _ => Ok(()),
        }
    }

    /// Waits until the records of a stream have all chunks of its last sale.
    pub(super) async fn await_idle(&self, name: &StreamName) {
        if let Some(store) = self.shared_store(name) {
            store.await_idle(name).await;
        }
    }

    pub(super) async fn start(
        &self,
        name: &StreamName,
        mut private: Option<(ChunkReader, PrivateSource)>,
        ended: EndedOffer,
    ) -> Result<Sale, Error> {
        let SellerParts { ledger, payments, notes, .. } = &*self.parts;
        self.refuse_second_seller(name).await?;
        let node = &self.market.node;
        let dir = self.market.seller_dir(name);
        let shared = self.shared_store(name);
        let before = offers::of_stream(node, &ledger.poster().address(), name.as_str()).await?;
        let terms_file = TermsFile::of(&self.market.dir, name.as_str());
        let mut terms = SaleTerms::of_options(name.as_str(), &self.options);
        // A site keeps the terms of its sales itself.
        if !self.options.is_site {
            terms = terms_file.complete(terms, before.last())?;
        }
        let options = terms.fill(self.options.clone())?;
        if self.options.describe && !options.describe {
            notes.note(&format!("note: the offer of {name} still hides its fields, until a reset"));
        }
        let mut settings = options.settings(name.as_str());
        if shared.is_some() {
            settings.limits.listed = self.options.shared_chunks_max();
            let mark = self.market.shared_mark(name);
            if !mark.exists() {
                replace_private_file(&mark, name.as_str())?;
            }
        }
        let has_history = private.is_some() || shared.is_some();
        let mut details = options.details(has_history, self.listed_url.as_deref());
        if let Some((reader, source)) = &mut private {
            details.erased = source.withheld(reader.erased_at_start().await?);
            // The batches of a gateway with the seller's key look like those of an earlier sale.
            details.repeats_readings = reader.issuer() != ledger.account();
        }
        let repeats_readings = details.repeats_readings;
        let takes_over = self.options.is_site && !before.is_empty();
        details.keeps_ended = ended == EndedOffer::Keep && !takes_over;
        let genesis = ledger.poster().genesis().to_string();
        let mark = self.market.directory_mark(name, &genesis, &self.key.stem().await)?;
        details.is_moved = repeats_readings && mark.is_moved();
        if details.is_moved && !mark.has_followed(self.options.restored_from) {
            details.restored_from = self.options.restored_from;
            // The lost seller can have sold each reading of the backup.
            details.sold_until = details.sold_until.max(details.restored_from);
        }
        let store = shared.map_or(SaleStore::Directory(&dir), SaleStore::Shared);
        let stream = StreamSale::open(self.site.clone(), settings, details, store).await?;
        self.key.share().await?;
        if stream.start().sealed_until.is_some() && !stream.start().gaps.is_empty() {
            restores::record_other_copy(&self.market.dir)?;
        }
        offers::report_ended(node, before, *notes).await;
        if self.options.is_site {
            self.take_over(name, stream.start()).await?;
        } else {
            terms_file.store(terms)?;
            report_start(stream.start(), *notes);
            if repeats_readings {
                report_lost_readings(name, stream.start(), *notes);
            }
        }
        if let Some((reader, mut source)) = private {
            private = Some((source.continue_at(&stream, reader).await?, source));
        }
        if repeats_readings {
            mark.store(self.options.restored_from)?;
        }
        report_blinding(&stream, *notes);
        stream.revenue().await?.iter().for_each(|one| payments.handle_paid(one.channel, one.paid));
        Ok(Sale::new(stream, private, self.parts.clone()))
    }

    /// The signers of a site continue after each other, so two of its sellers would not collide.
    async fn refuse_second_seller(&self, name: &StreamName) -> Result<(), Error> {
        if self.key.is_of_site().await
            && let Some(offer) = self.site.find_other_seller(name).await?
        {
            let cause = format!("another seller of yours serves {name}, as offer {offer}");
            return Err(Error::new(ErrorKind::Refused, cause)
                .next("stop that `weft market sell` first, so that no reading is sold twice"));
        }
        Ok(())
    }

    /// Ends the offers that stopped sellers have left, and reports the start at a site.
    async fn take_over(&self, name: &StreamName, start: &SaleStart) -> Result<(), Error> {
        let SellerParts { ledger, notes, .. } = &*self.parts;
        report_warnings(&start.warnings, *notes);
        report_lost_at_site(name, start, *notes);
        for &offer in &start.other_offers {
            post(ledger, Payload::OfferEnd(OfferEnd { offer })).await?;
            notes.note(&format!(
                "note: the earlier offer {offer} has ended; in the folder of its seller, \
                 `weft market close CHANNEL` collects the last payments and returns a deposit"
            ));
        }
        Ok(())
    }

    /// The records of `name` in the shared store, and the path beside which its cursor lies.
    pub(super) fn shared_records(&self, name: &StreamName) -> Option<(SellerRecords, PathBuf)> {
        Some((self.shared_store(name)?.records(name), self.market.shared_mark(name)))
    }

    /// A stream that has a directory of its own continues there, with its chunks and payments.
    fn shared_store(&self, name: &StreamName) -> Option<&SharedStore> {
        self.parts.store.as_ref().filter(|_| !self.market.seller_dir(name).exists())
    }
}

impl SellerParts {
    pub(super) async fn now(&self) -> Time {
        let mut clock = self.clock.lock().await;
        clock.follow_step(self.ledger.node(), self.notes).await;
        clock.now()
    }
}

async fn open_shared(dir: PathBuf, ledger: &Arc<HttpLedger>) -> Result<SharedStore, Error> {
    ledger.require_key().await.map_err(MarketError::from)?;
    let store = spawn_blocking(move || MarketStore::open(&dir)).await.map_err(Error::failed)?;
    let store = Arc::new(store.map_err(MarketError::from)?);
    SharedStore::open(store, ledger.clone()).await.map_err(Error::failed)
}

/// Whether the system has chosen a UDP port whose number is taken for TCP.
fn needs_other_port(site: &SellerSite, options: &SellOptions) -> bool {
    let is_chosen = options.http && options.listen.is_some_and(|listen| listen.port() == 0);
    is_chosen && site.local_addr().is_some_and(|address| TcpListener::bind(address).is_err())
}

/// Opens the TCP port, and returns its URL. A taken port is an error only with TLS or a URL.
async fn listen_http(
    site: &mut SellerSite,
    options: &SellOptions,
    advertised: Option<SocketAddr>,
    advertiser: &Advertiser,
    notes: Notes,
) -> Result<Option<String>, Error> {
    let Some((listen, advertised)) = site.local_addr().zip(advertised).filter(|_| options.http)
    else {
        return Ok(None);
    };
    let tls = options.tls.as_ref().map(|(chain, key)| (Path::new(chain), Path::new(key)));
    site.set_buyer_routes(options.shop.clone());
    match site.listen_http(listen, tls).await {
        Err(error) if tls.is_none() && options.url.is_none() => {
            notes.note(&format!("warning: browsers and TypeScript cannot buy: {error}"));
            return Ok(None);
        }
        listening => listening?,
    };
    // A certificate names the host, not its address.
    let named =
        tls.and_then(|_| advertiser.url(&format!("https://localhost:{}", advertised.port())));
    let scheme = if tls.is_some() { "https" } else { "http" };
    Ok(Some(options.url.clone().or(named).unwrap_or_else(|| format!("{scheme}://{advertised}"))))
}
