//! Sales of a site: the owner's stored terms, and the progress of the seller that follows them.
//!
//! ```text
//! api -> sales.toml -> seller -> one task per stream -> `weft_trade::sell::Seller`
//!  ^------------------ progress <------/
//! ```
//!
//! Invariant: a stream is in the file before its offer is listed, and until that offer has ended.

mod notes;
mod seller;
mod stored;
mod stream;

use std::{collections::BTreeMap, sync::Arc};

use tokio::sync::{Notify, watch};
use weft_api::machine_time;
use weft_sdk::Error;
use weft_site_api::sales::{ListedSale, SoldStream};
use weft_text::format::date;
use weft_trade::sell::STREAMS_MAX;

pub(crate) use self::{
    seller::{buyers_url, run},
    stored::StoredSales,
};
use crate::{folder::Folder, state_file::StateFile};

pub(crate) const SUSPENDED: &str = "sales are suspended since the restore; check `weft market \
    sales`, repeat each later end, price and erasure, then run `weft market sales --confirm`";

/// Times for which the status shows lapsed earnings, and the warning of a running sale, in ms.
const LAPSE_SHOWN_MS: u64 = 30 * 86_400_000;
const TROUBLE_SHOWN_MS: u64 = 15 * 60_000;

pub(crate) struct Sales {
    stored: StateFile<StoredSales>,
    pub(crate) progress: watch::Sender<Progress>,
    is_stopping: watch::Sender<bool>,
    /// Each [`SellerPause`] has a receiver.
    pauses: watch::Sender<()>,
    pause_begun: Notify,
}

/// The state of the seller.
#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) port: Option<u16>,
    /// The failure of the whole seller, after the revision that it has tried to serve.
    pub(crate) failure: Option<(u64, Error)>,
    /// The last warning of the seller's start.
    pub(crate) warning: Option<String>,
    pub(crate) streams: BTreeMap<String, StreamProgress>,
}

#[derive(Clone, Default)]
pub(crate) struct StreamProgress {
    /// The revision of the terms with which the last start has succeeded or failed.
    pub(crate) revision: u64,
    pub(crate) failure: Option<Error>,
    /// The notes of that start.
    pub(crate) notes: Vec<String>,
    offer: Option<String>,
    unit: Option<&'static str>,
    buyers: usize,
    /// The last warning of the running sale, after its time.
    trouble: Option<(u64, String)>,
}

/// Keeps the seller from taking further readings, until the drop.
pub(crate) struct SellerPause {
    _receiver: watch::Receiver<()>,
}

impl Sales {
    pub(crate) fn open(folder: &Folder) -> Result<Self, Error> {
        Ok(Self {
            stored: StateFile::open(folder.sales())?,
            progress: watch::Sender::default(),
            is_stopping: watch::Sender::default(),
            pauses: watch::Sender::default(),
            pause_begun: Notify::new(),
        })
    }

    pub(crate) fn get(&self) -> Arc<StoredSales> {
        self.stored.get()
    }

    /// The id of an offer that the seller serves.
    pub(crate) fn any_offer(&self) -> Option<String> {
        self.progress.borrow().streams.values().find_map(|stream| stream.offer.clone())
    }

    /// Applies `change`, on disk first. After an error, nothing has changed.
    pub(crate) fn update<T>(
        &self,
        change: impl FnOnce(&mut StoredSales) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.stored.update(change)
    }

    /// Returns once the stored sales meet `condition`.
    pub(crate) async fn wait_for(&self, condition: impl Fn(&StoredSales) -> bool) {
        // This value has the sender, so the wait cannot fail.
        let _ = self.stored.changes().wait_for(|stored| condition(stored)).await;
    }

    pub(crate) fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    /// For a snapshot, which needs a moment in which no stream replaces the file of its cursor.
    pub(crate) fn pause(&self) -> SellerPause {
        let pause = SellerPause { _receiver: self.pauses.subscribe() };
        self.pause_begun.notify_one();
        pause
    }

    pub(crate) fn list(&self) -> Vec<ListedSale> {
        let stored = self.get();
        let mut streams = BTreeMap::<&str, Vec<_>>::new();
        for stream in &stored.offered {
            if let Some(sale) = stored.sale_of(stream) {
                let shown = self.progress.borrow().describe(stream, sale.revision);
                streams.entry(&sale.terms.stream).or_default().push(shown);
            }
        }
        let listed = stored.sales.values().map(|sale| ListedSale {
            terms: sale.terms.clone(),
            suspended: sale.is_suspended,
            streams: streams.remove(sale.terms.stream.as_str()).unwrap_or_default(),
            ended: stored.ended.iter().filter(|it| sale.terms.covers(it)).cloned().collect(),
            withheld: sale.withheld.iter().cloned().collect(),
        });
        listed.collect()
    }

    /// The problems that need the owner.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let stored = self.get();
        let progress = self.progress.borrow();
        let mut warnings = Vec::from_iter(stored.is_suspended().then(|| SUSPENDED.to_owned()));
        if let Some((_, error)) = &progress.failure {
            warnings.push(format!("the site sells nothing: {error}"));
        }
        warnings.extend(progress.warning.clone());
        let mut problems =
            progress.streams.iter().filter_map(|(name, it)| Some((name, it.problem()?)));
        if let Some((stream, problem)) = problems.next() {
            let others = match problems.count() {
                0 => String::new(),
                count => format!(" and of {count} more streams in `weft market sales`"),
            };
            warnings.push(format!("the sale of {stream}{others} has a problem: {problem}"));
        }
        if stored.offered.len() >= STREAMS_MAX {
            warnings.push(format!(
                "the site sells no more than {STREAMS_MAX} streams; narrow a pattern"
            ));
        }
        let recent = stored.lapses.iter().filter(|lapse| age_ms(lapse.time) < LAPSE_SHOWN_MS);
        warnings.extend(recent.map(|lapse| format!("{}, {}", date(lapse.time), lapse.text)));
        warnings
    }

    fn report(&self, stream: &str, change: impl FnOnce(&mut StreamProgress)) {
        self.progress.send_modify(|all| change(all.streams.entry(stream.to_owned()).or_default()));
    }
}

impl Progress {
    fn describe(&self, stream: &str, revision: u64) -> SoldStream {
        let own = self.streams.get(stream).filter(|own| own.revision == revision);
        let own = own.cloned().unwrap_or_default();
        SoldStream {
            stream: stream.to_owned(),
            problem: self.failure.as_ref().map(|(_, error)| error.to_string()).or(own.problem()),
            offer: own.offer,
            unit: own.unit.map(str::to_owned),
            buyers: own.buyers,
        }
    }
}

impl StreamProgress {
    fn problem(&self) -> Option<String> {
        let recent = self.trouble.clone().filter(|(time, _)| age_ms(*time) < TROUBLE_SHOWN_MS);
        self.failure.as_ref().map(Error::to_string).or(recent.map(|(_, text)| text))
    }
}

fn age_ms(time: u64) -> u64 {
    machine_time().as_millis().saturating_sub(time)
}

async fn await_set(flag: &watch::Sender<bool>) {
    // The caller has the sender, so the wait cannot fail.
    let _ = flag.subscribe().wait_for(|is_set| *is_set).await;
}
