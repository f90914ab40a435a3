//! Sale by pattern: finds the private streams of a user, and starts one sale for each.

use std::{cell::RefCell, collections::BTreeSet, sync::Once};

use weft_api::{StreamFilter, pages::collect};
use weft_core::tx::StreamName;
use weft_sdk::{
    Client, Error, Notes, account::address_of, internal::selling::OwnStreams, query::is_sealed,
};
use weft_sealed::access::SESSIONS_MAX;
use weft_trade::{
    MarketContext,
    sell::{EndedOffer, STREAMS_MAX, Sale, SellOptions, Seller},
};

/// Number of offers per request.
const PAGE: u16 = 1_000;

/// The private streams with a pattern.
pub(super) struct PatternSource<'a> {
    /// Streams that are left out.
    pub(super) except: &'a [StreamFilter],
    /// Streams that get a new offer at their first start, also if the owner has ended the last one.
    pub(super) relist: &'a [StreamFilter],
    /// The streams of `relist` that have started.
    relisted: RefCell<BTreeSet<String>>,
    pattern: StreamFilter,
    client: &'a Client,
    market: MarketContext,
    streams: OwnStreams<'a>,
    notes: Notes,
    limit_note: Once,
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
    pub(super) fn new(
        pattern: StreamFilter,
        client: &'a Client,
        market: MarketContext,
        streams: OwnStreams<'a>,
        notes: Notes,
    ) -> Self {
        Self {
            except: &[],
            relist: &[],
            relisted: RefCell::default(),
            pattern,
            client,
            market,
            streams,
            notes,
            limit_note: Once::new(),
        }
    }

    /// The names with the pattern that have sealed batches on the ledger, or an offer of this
    /// directory, of devices that this machine knows a gateway for. Above the limit, the streams of
    /// earlier sales come first.
    pub(super) async fn names(&self) -> Result<BTreeSet<String>, Error> {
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
                self.notes.note(&format!(
                    "warning: only {STREAMS_MAX} of the matching streams are sold, because each \
                     takes one of the {SESSIONS_MAX} sessions of its gateway; narrow the pattern"
                ));
            });
        }
        Ok(selection.names.into_iter().map(|(_, name)| name).collect())
    }

    /// Starts the sale of one stream; `None` if that is no private stream of the user's device.
    /// Fails with the code `offer_ended` if the owner has taken the stream off the market.
    pub(super) async fn sell(
        &self,
        name: &str,
        seller: &Seller,
        options: &SellOptions,
    ) -> Result<Option<Sale>, Error> {
        let Some(access) = self.streams.find(name).await? else { return Ok(None) };
        let is_named = self.relist.iter().any(|relist| relist.matches(name));
        let may_relist = is_named && !self.relisted.borrow().contains(name);
        let ended = if may_relist { EndedOffer::Relist } else { EndedOffer::Keep };
        let sale = seller.sell_private(access, options, ended).await?;
        if is_named {
            self.relisted.borrow_mut().insert(name.to_owned());
        }
        Ok(Some(sale))
    }

    /// The streams that this directory has sold, and that still have an offer.
    async fn offered(&self) -> Result<BTreeSet<StreamName>, Error> {
        // A user without a key has no offer.
        let Ok(seller) = address_of(self.client.settings().key.as_deref()) else {
            return Ok(BTreeSet::new());
        };
        let seller = &seller.text(self.market.node.kind().await?);
        let page = async |after: Option<String>| {
            self.market.node.offers(after.as_deref(), PAGE, None, Some(seller)).await
        };
        let offers = collect(page).await?;
        let names = offers.iter().filter_map(|one| StreamName::parse(&one.offer.stream).ok());
        Ok(names.filter(|name| self.was_sold(name)).collect())
    }

    async fn selects(&self, name: &StreamName) -> bool {
        self.pattern.matches(name.as_str())
            && !self.except.iter().any(|except| except.matches(name.as_str()))
            && self.streams.knows(name).await
    }

    fn was_sold(&self, name: &StreamName) -> bool {
        self.market.store_of(name).is_some()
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
