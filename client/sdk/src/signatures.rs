//! Sensor signatures for all readers: the user's demand, its errors, and the marks in rows.

use tokio::sync::OnceCell;
use weft_api::{
    FinalReading,
    content::signed::{Demand, Mark, SignatureFault},
};
use weft_core::address::{Address, NetworkKind};
use weft_text::argument::SENSOR_SIGNATURE;

use crate::{
    Error, ErrorKind,
    devices::names::resolve_offline,
    site::{SiteClient, api::ListedShare},
};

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

/// The error for readings of `stream` that a reader refuses.
pub(crate) fn refusal(stream: &str, fault: SignatureFault) -> Error {
    described_refusal(stream, fault, fault.text())
}

/// The error for readings that fail `demand`. `signer` has signed them.
pub(crate) fn unmet(
    demand: Demand,
    stream: &str,
    fault: SignatureFault,
    signer: Option<Address>,
) -> Error {
    described_refusal(stream, fault, &demand.explain(fault, signer))
}

fn described_refusal(stream: &str, fault: SignatureFault, reason: &str) -> Error {
    let next = match fault {
        SignatureFault::Malformed | SignatureFault::Changed | SignatureFault::OtherStream => {
            "do not rely on these readings, and tell their owner".to_owned()
        }
        SignatureFault::OtherSensor => {
            "ask the owner for the address of the sensor, which `weft device show` names".to_owned()
        }
        _ => format!("select another period, or omit {SENSOR_SIGNATURE}"),
    };
    let cause = format!("{stream:?} is refused: {reason}");
    Error::new(ErrorKind::NotProven, cause).with_code(SignatureFault::CODE).next(next)
}

/// Fails unless a reading of `stream` with this mark meets `demand`.
pub(crate) fn require(demand: Option<Demand>, stream: &str, mark: Mark) -> Result<(), Error> {
    let Some(demand) = demand else { return Ok(()) };
    demand.check(mark).map_err(|fault| unmet(demand, stream, fault, mark.sensor()))
}

/// The note of a purchase about the readings with these `marks` that it does not pass on.
pub(crate) fn describe_left_out(
    demand: Option<Demand>,
    marks: impl Iterator<Item = Mark>,
) -> Option<String> {
    let demand = demand?;
    let mut faults = marks.filter_map(|mark| demand.check(mark).err());
    let first = faults.next()?;
    Some(match faults.count() {
        0 => format!("1 reading is left out: {first}"),
        further => format!("{} readings are left out, the first because {first}", further + 1),
    })
}

/// The address of the sensor that has signed a reading.
pub fn sensor_text(mark: Mark, kind: NetworkKind) -> Option<String> {
    mark.sensor().map(|sensor| sensor.text(kind))
}

/// Leaves the rows of sensors that do not sign as they are.
pub(crate) fn add_mark(reading: &mut FinalReading, mark: Mark, kind: NetworkKind) {
    reading.sensor = sensor_text(mark, kind);
    reading.signature = mark.sensor().map(|_| mark.name().to_owned());
}
