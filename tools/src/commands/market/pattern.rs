//! Sale by pattern: finds the private streams of a user, and starts one sale for each.

use std::{
    collections::{BTreeSet, HashMap},
    path::Path,
    sync::Once,
};

use parking_lot::{Mutex, MutexGuard};
use weft_api::{StreamFilter, machine_time};
use weft_core::{time::Time, tx::StreamName};
use weft_readings::private::Gateways;
use weft_sealed::access::SESSIONS_MAX;
use weft_site_api::sales::device_of;
use weft_trade::{MarketContext, sell::SaleDetails};

use super::{
    private_source::PrivateSource,
    sale::Sale,
    sell_options::SellOptions,
    seller::{EndedOffer, Seller},
};
use crate::{
    Client, Error, ErrorKind, Notes,
    account::address_of,
    devices::{PAGE, for_each},
    private::access::AccessSearch,
    query::is_sealed,
};

/// Maximum number of streams of a seller, which ignores further ones, with a note.
pub const STREAMS_MAX: usize = 2_000;

// Each stream takes a session of its gateway, and other readers need some too.
const _: () = assert!(STREAMS_MAX + 48 <= SESSIONS_MAX);

/// The private streams with a pattern.
pub struct PatternSource<'a> {
    /// Streams that are left out.
    pub except: &'a [StreamFilter],
    /// Streams that get a new offer at their first start, also if the owner has ended the last one.
    pub relist: &'a [StreamFilter],
    /// The streams of `relist` that have started.
    relisted: Mutex<BTreeSet<String>>,
    pattern: StreamFilter,
    client: &'a Client,
    market: MarketContext,
    search: AccessSearch<'a>,
    gateways: Mutex<Gateways>,
    limit_note: Once,
    started: Time,
}

/// At most [`STREAMS_MAX`] names, whatever their order: those with an earlier sale come first.
#[derive(Default)]
struct Selection {
    /// Each name after `false` if its stream was for sale before.
    names: BTreeSet<(bool, String)>,
    is_cut: bool,
}

impl Selection {
    fn add(&mut self, name: String, was_sold: bool) {
        self.names.insert((!was_sold, name));
        if self.names.len() > STREAMS_MAX {
            self.names.pop_last();
            self.is_cut = true;
        }
    }
}

impl<'a> PatternSource<'a> {
    pub fn new(
        pattern: StreamFilter,
        client: &'a Client,
        registry: &'a Path,
        options: &'a SellOptions,
        notes: Notes,
    ) -> Self {
        let market = client.market(&options.directory);
        let node = client.node();
        let key = client.settings().key.as_deref();
        let share = options.gateway.as_ref();
        let search = AccessSearch { node, registry, key, share, notes };
        Self {
            except: &[],
            relist: &[],
            relisted: Mutex::default(),
            pattern,
            client,
            market,
            search,
            gateways: Mutex::new(HashMap::new()),
            limit_note: Once::new(),
            started: machine_time(),
        }
    }

    /// The names with the pattern that have sealed batches on the ledger, or an offer of this
    /// directory, of devices that this machine knows a gateway for. Above the limit, the streams of
    /// earlier sales come first.
    pub async fn names(&self) -> Result<BTreeSet<String>, Error> {
        let mut selection = Selection::default();
        let mut after = None;
        let covering = self.pattern.covering();
        let mut unlisted = BTreeSet::new();
        loop {
            let page = self.market.node.streams(Some(&covering), after.as_deref()).await?;
            // A node forgets a silent stream with its last batch, but the chunks stay for sale.
            if after.is_none() && page.pruned_before.is_some() {
                unlisted = self.offered().await?;
            }
            for stream in page.streams {
                let is_public = stream.last.is_some_and(|last| !is_sealed(&last.decoded));
                let Ok(name) = StreamName::parse(&stream.name) else { continue };
                unlisted.remove(&name);
                if !is_public && self.selects(&name).await {
                    selection.add(stream.name, self.was_sold(&name));
                }
            }
            if !page.more {
                break;
            }
            after = Some(page.next);
        }
        for name in unlisted {
            if self.selects(&name).await {
                selection.add(name.to_string(), true);
            }
        }
        if selection.is_cut {
            self.limit_note.call_once(|| {
                self.search.notes.note(&format!(
                    "warning: only {STREAMS_MAX} of the matching streams are sold, because each \
                     takes one of the {SESSIONS_MAX} sessions of its gateway; narrow the pattern"
                ));
            });
        }
        Ok(selection.names.into_iter().map(|(_, name)| name).collect())
    }

    /// Starts the sale of one stream; `None` if that is no private stream of the user's device.
    /// Fails with the code `offer_ended` if the owner has taken the stream off the market.
    pub async fn sell(&self, name: &str, seller: &Seller) -> Result<Option<Sale>, Error> {
        let name = StreamName::parse(name).map_err(Error::usage)?;
        let found = self.search.find(&name).await?;
        let Some(mut access) = found.filter(|access| access.grant.is_none()) else {
            return Ok(None);
        };
        self.client.internal().refuse_stream_of_site(name.as_str()).await?;
        self.refuse_later_device(device_of(name.as_str())).await?;
        access.share_gateway(&self.gateways);
        seller.await_idle(&name).await;
        let source = match seller.shared_records(&name) {
            Some((records, stem)) => PrivateSource::with_records(access, &stem, Some(&records))?,
            None => PrivateSource::open(access, &self.market.seller_dir(&name))?,
        };
        let is_named = self.relist.iter().any(|relist| relist.matches(name.as_str()));
        let may_relist = is_named && !self.relisted().contains(name.as_str());
        let ended = if may_relist { EndedOffer::Relist } else { EndedOffer::Keep };
        let sale = seller.start(&name, Some((source.connect().await?, source)), ended).await?;
        self.relisted().extend(is_named.then(|| name.to_string()));
        Ok(Some(sale))
    }

    /// The streams that this directory has sold, and that still have an offer.
    async fn offered(&self) -> Result<BTreeSet<StreamName>, Error> {
        // A user without a key has no offer.
        let Ok(seller) = address_of(self.search.key) else { return Ok(BTreeSet::new()) };
        let seller = &seller.text(self.market.node.kind().await?);
        let page = async |after: Option<String>| {
            self.market.node.offers(after.as_deref(), PAGE, None, Some(seller)).await
        };
        let mut names = BTreeSet::new();
        let listing = for_each(page, |listed| {
            let name = StreamName::parse(&listed.offer.stream).ok();
            names.extend(name.filter(|name| self.was_sold(name)));
            Ok(())
        });
        listing.await?;
        Ok(names)
    }

    async fn selects(&self, name: &StreamName) -> bool {
        self.pattern.matches(name.as_str())
            && !self.except.iter().any(|except| except.matches(name.as_str()))
            && self.search.knows(name, None).await
    }

    fn was_sold(&self, name: &StreamName) -> bool {
        self.market.shared_mark(name).exists() || self.market.seller_dir(name).exists()
    }

    /// At a site, the owner's command covers only the devices that existed at its start.
    async fn refuse_later_device(&self, device: &str) -> Result<(), Error> {
        let site = self.client.internal();
        if site.site().is_none() {
            return Ok(());
        }
        let added = match site.device_rights(device).await {
            Ok(rights) => Time::from_millis(rights.added),
            // The device is one of another gateway.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if added <= self.started {
            return Ok(());
        }
        let cause = format!("the device {device} is newer than this sale");
        Err(Error::new(ErrorKind::Refused, cause).with_code(SaleDetails::ENDED))
    }

    fn relisted(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.relisted.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_streams_never_replace_those_that_are_for_sale() {
        let mut selection = Selection::default();
        let was_sold = |number: usize| number % 8 == 7;
        for number in 0..4 * STREAMS_MAX {
            selection.add(format!("van/{number}"), was_sold(number));
        }
        let sold = selection.names.iter().filter(|(is_new, _)| !is_new).count();
        assert_eq!((selection.names.len(), sold), (STREAMS_MAX, STREAMS_MAX / 2));
        assert!(selection.is_cut);
    }
}
