//! Bill of a client: its purchases and sales by month, with the names of the partners.

use std::path::PathBuf;

use weft_api::bill::Bill;
use weft_text::{argument::DIRECTORY, labels};
use weft_trade::bill::{note_local_folder, read_bill};

use super::Client;
use crate::{Error, ErrorKind};

/// The selection of a bill. The default has all rows of the user's accounts.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct BillOptions {
    /// The directory with the records of sales and purchases. Without one, the bill also has the
    /// sales of the client's site.
    pub directory: Option<PathBuf>,
    /// One month in UTC, such as `2027-01`.
    pub month: Option<String>,
    /// The address or the label of one partner.
    pub partner: Option<String>,
}

impl Client {
    /// Lists the bought and sold quantities by month of delivery, partner and stream. Needs no key,
    /// and works while sellers and buyers use the directory.
    pub async fn bill(&self, options: &BillOptions) -> Result<Bill, Error> {
        let internal = self.internal();
        if options.directory.is_none() {
            note_local_folder(&self.node).await?;
        }
        let directory = options.directory.clone().unwrap_or_default();
        let mut found = read_bill(&self.node, &directory, options.month.as_deref()).await?;
        if options.directory.is_none()
            && let Some(site) = internal.site()
            && let Some(sales) = site.bill(options.month.as_deref()).await?
        {
            let bill = found.get_or_insert_default();
            bill.rows.extend(sales.rows);
            bill.warnings.extend(sales.warnings);
        }
        let mut bill = found.ok_or_else(|| {
            let place = match &options.directory {
                Some(named) => named.display().to_string(),
                None => "your data folder".to_owned(),
            };
            let cause = format!("{place} has no records of sales or purchases");
            Error::new(ErrorKind::NotFound, cause)
                .next(format!("name the directory of the seller or buyer with {DIRECTORY:#}"))
        })?;
        if let Some(partner) = &options.partner {
            let address = internal.account(partner).await?;
            bill.rows.retain(|row| row.partner == address);
        }
        let labels = labels::load()?;
        for row in &mut bill.rows {
            let label = labels.iter().find(|(_, address)| **address == row.partner);
            row.partner_name = label.map(|(name, _)| name.clone());
        }
        bill.rows.sort_by_cached_key(|row| {
            (row.month.clone(), row.side, row.partner.clone(), row.stream.clone())
        });
        bill.currency = self.node.currency().await.name;
        Ok(bill)
    }
}
