//! Internal operations on the sales that a site stores and serves.

use std::path::Path;

use weft_api::{ListedOffer, StreamFilter};
use weft_site_api::{
    SiteClient,
    api::Changed,
    sales::{ConfirmedSales, EndedSales, ListedSale, SaleTerms, device_of},
};
use weft_text::{argument::KEY, format::quote};
use weft_trade::sell::PaidTicks;

use super::{Internal, market::select_offers};
use crate::{Error, ErrorKind, OfferSearch, site::OWNER_KEY};

impl Internal<'_> {
    /// Stores a sale, and waits for a limited time until the site serves its offers.
    pub async fn store_sale(&self, terms: &SaleTerms) -> Result<ListedSale, Error> {
        self.require_site()?;
        let site = self.own_site().ok_or_else(|| {
            Error::usage("a site sells only for its owner").next(format!("omit {KEY}"))
        })?;
        let stored: Changed<ListedSale> = site.post(&["sales"], terms).await?;
        Ok(stored.report(self.client.notes))
    }

    pub async fn sales(&self) -> Result<Vec<ListedSale>, Error> {
        self.require_site()?.get(&["sales"]).await
    }

    /// Ends the suspension of all sales after a restore.
    pub async fn confirm_sales(&self) -> Result<Vec<ListedSale>, Error> {
        let notes = self.client.notes;
        let confirmed: Changed<ConfirmedSales> =
            self.require_site()?.confirm_restored("sales", notes).await?;
        Ok(confirmed.report(notes).sales)
    }

    /// Ends the site's sale of a stream, of a pattern, or of the offer with an id. Returns the
    /// offers that the ledger has ended too; `None` if no site sells that.
    pub async fn end_sales(
        &self,
        text: &str,
    ) -> Result<Option<(EndedSales, Vec<ListedOffer>)>, Error> {
        let Some(site) = self.own_site() else { return Ok(None) };
        let sales = self.sales().await?;
        if sales.is_empty() {
            return Ok(None);
        }
        let owner = self.selected_account(None).await?;
        let mut stream = text.to_owned();
        if let Ok([named]) = select_offers(&self.client.node, &owner, text).await.as_deref() {
            stream.clone_from(&named.offer.stream);
        }
        let Ok(pattern) = stream.parse::<StreamFilter>() else { return Ok(None) };
        let mut search = OfferSearch::default();
        search.seller = Some(owner);
        search.pattern = Some(pattern);
        // The end must also work at a node that is behind.
        let mut offers = self.client.search_offers(&search).await.unwrap_or_default();
        let ended =
            match site.delete::<Changed<EndedSales>>(&["sales"], &[("stream", stream)]).await {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                ended => ended?.report(self.client.notes),
            };
        let left = self.client.search_offers(&search).await;
        if let Ok(left @ [first, ..]) = left.as_deref() {
            self.client.notes.note(&format!(
                "warning: offers that the ledger still lists: {}; if they stay in `weft market \
                 list`, end each by its id, as in `weft market end {}`",
                left.len(),
                first.listed.id
            ));
        }
        offers.retain(|one| {
            left.as_ref().is_ok_and(|left| left.iter().all(|it| it.listed.id != one.listed.id))
        });
        Ok(Some((ended, offers.into_iter().map(|offer| offer.listed).collect())))
    }

    /// The units that buyers have paid by the notes of the site's seller, by their channels.
    pub async fn paid_units_at_site(&self) -> Result<PaidTicks, Error> {
        let Some(site) = self.site() else { return Ok(PaidTicks::new()) };
        site.get(&["sales", "payments"]).await
    }

    /// Refuses a second seller for a stream that the user's site sells.
    pub(crate) async fn refuse_stream_of_site(&self, stream: &str) -> Result<(), Error> {
        let has_stream = |sale: &ListedSale| {
            sale.terms.covers(stream)
                && !sale.ended.iter().any(|ended| ended == stream)
                && !sale.withheld.iter().any(|device| device == device_of(stream))
        };
        if self.own_site().is_none() || !self.sales().await?.iter().any(has_stream) {
            return Ok(());
        }
        let name = quote(stream);
        Err(Error::new(ErrorKind::Refused, format!("your site sells {stream} already")).next(
            format!(
                "change its terms with `weft market sell {name} --site`, or first run \
             `weft market end {name}`"
            ),
        ))
    }

    /// The site of the context, if the client signs as its owner.
    fn own_site(&self) -> Option<SiteClient> {
        if self.client.key() == Some(Path::new(OWNER_KEY)) { self.site() } else { None }
    }
}
