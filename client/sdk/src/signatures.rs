//! Sensor signatures: the demands of a user and of its site, and the marks in rows.

use tokio::sync::OnceCell;
use weft_api::{
    FinalReading,
    content::signed::{Demand, Mark},
};
use weft_core::address::NetworkKind;
use weft_readings::signatures::sensor_text;
use weft_site_api::{SiteClient, api::ListedShare};
use weft_text::argument::SENSOR_SIGNATURE;

use crate::{Error, devices::names::resolve_offline};

/// The demands with which a site has accepted shares. They also hold for the queries of its users,
/// which read from the owner's gateway.
pub(crate) struct AcceptedDemands {
    site: SiteClient,
    shares: OnceCell<Vec<ListedShare>>,
}

impl AcceptedDemands {
    pub(crate) fn new(site: SiteClient) -> Self {
        Self { site, shares: OnceCell::new() }
    }

    /// The demand on the device at `address`. Only the first call asks the site.
    pub(crate) async fn of_device(&self, address: &str) -> Result<Option<Demand>, Error> {
        let shares = self.shares.get_or_try_init(|| Box::pin(self.site.get(&["shares"]))).await?;
        let mut own = shares.iter().filter(|share| share.address == address);
        parse_demand(own.find_map(|share| share.copy.as_ref()?.sensor_signature.as_deref()))
    }
}

impl std::fmt::Debug for AcceptedDemands {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("AcceptedDemands").finish_non_exhaustive()
    }
}

/// Reads `any`, or the address or label of a sensor.
pub fn parse_demand(text: Option<&str>) -> Result<Option<Demand>, Error> {
    let Some(text) = text else { return Ok(None) };
    let labelled = || resolve_offline(text).ok()?.parse().ok();
    match text.parse::<Demand>().ok().or_else(labelled) {
        Some(demand) => Ok(Some(demand)),
        None => Err(Error::usage(format!("{text:?} is no address of a sensor"))
            .during(SENSOR_SIGNATURE)
            .next("pass the address that the sensor prints, or `any`")),
    }
}

/// Leaves the rows of sensors that do not sign as they are.
pub(crate) fn add_mark(reading: &mut FinalReading, mark: Mark, kind: NetworkKind) {
    reading.sensor = sensor_text(mark, kind);
    reading.signature = mark.sensor().map(|_| mark.name().to_owned());
}
