//! Source of an agreement: its device at a gateway, and the readings behind a derived stream.
//!
//! Invariant: a published name is a claim of its author, because each account can publish each name
//! for each gateway. Only the gateway confirms a claim.

use weft_api::{
    NameScope, NodeClient, SeriesFilter, TimeQuery, content::Decoded, derived::DerivedStream,
    series::Selector,
};
use weft_core::{
    address::Address,
    agreement::{Agreement, Source, Spec},
    device::Device,
    tx::StreamName,
};
use weft_registry::DeviceName;

use crate::{
    Error,
    devices::{
        Ledger,
        names::{DeviceNames, default_registry, gateway_account},
        resolver::Sensor,
    },
};

/// A source with the definition of its stream.
#[derive(Clone, Debug)]
pub struct DefinedSource {
    pub account: Address,
    pub stream: StreamName,
    /// The text of the selector of the stream; else, and without that selector, its name.
    pub definition: String,
}

/// The scope of `last` in a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastOf {
    AllSeries,
    /// Each set of tags has its own newest readings.
    EachSeries,
}

/// A device whose readings a gateway signs.
pub struct GatewaySensor {
    pub name: DeviceName,
    /// `None` if the device is not claimed.
    pub device: Option<Device>,
    /// Whether the device has changed its owner since it got the name.
    pub is_sold: bool,
    /// Whether the gateway has confirmed that its device of this name is [`Self::device`].
    pub is_confirmed: bool,
}

impl DefinedSource {
    /// A source whose selector, if it has one, is not known.
    pub fn named(Source { account, stream }: &Source) -> Self {
        Self { account: *account, stream: stream.clone(), definition: stream.to_string() }
    }

    /// The sources of `spec`, with their selectors.
    pub async fn all(spec: &Spec, node: &NodeClient) -> Result<Vec<Self>, Error> {
        let mut all = Vec::new();
        for source in &spec.sources {
            all.push(Self {
                definition: node.definition(&source.stream).await?,
                ..Self::named(source)
            });
        }
        Ok(all)
    }

    pub fn source(&self) -> Source {
        Source { account: self.account, stream: self.stream.clone() }
    }

    pub fn derived(&self) -> Option<DerivedStream> {
        DerivedStream::parse(&self.definition)
    }

    /// Whether `named` is the stream, or the stream from which the source derives.
    pub fn carries(&self, named: &str) -> bool {
        self.stream.as_str() == named || carries(&self.definition, named)
    }

    /// The source with each reading of its stream `origin`.
    pub(super) fn of_all_sensors(&self, origin: &str) -> Self {
        Self { definition: origin.to_owned(), ..self.clone() }
    }

    /// The stream to which the sensor sends.
    pub(super) async fn origin(&self, ledger: &Ledger) -> Result<String, Error> {
        match self.derived() {
            Some(derived) if derived.is_abbreviated() => expand(derived, ledger).await,
            Some(derived) => Ok(derived.origin),
            None => Ok(self.definition.clone()),
        }
    }

    /// The readings of the sensor in its stream `origin` that `query` selects, until `count` are
    /// reached.
    pub(super) async fn sent_readings(
        &self,
        origin: &str,
        query: TimeQuery,
        last_of: LastOf,
        count: usize,
        ledger: &Ledger,
    ) -> Result<Vec<Decoded>, Error> {
        let tags = self.derived().map(|derived| derived.field.tags).unwrap_or_default();
        let per_series = last_of == LastOf::EachSeries;
        let filter = SeriesFilter::new(Selector::new(tags, Vec::new()), per_series);
        let mut query = TimeQuery { issuer: Some(self.account.text(ledger.kind)), ..query };
        let scope = NameScope::default();
        let mut readings = Vec::new();
        loop {
            let page = ledger.node.readings_of_series(&scope, origin, &query, &filter).await?;
            readings.extend(page.readings.into_iter().map(|reading| reading.decoded));
            if !page.more || readings.len() >= count {
                return Ok(readings);
            }
            query.after = Some(page.next);
        }
    }
}

impl GatewaySensor {
    /// The device of a source, as this machine or a party names it.
    pub async fn find(
        source: &DefinedSource,
        agreement: &Agreement,
        ledger: &Ledger,
    ) -> Option<Self> {
        let name = source.definition.split_once('/')?.0;
        let resolver = ledger.resolver();
        let parties = agreement.spec.parties.iter();
        let parties = parties.map(|one| format!("{}/{name}", one.address.text(ledger.kind)));
        let mut claims = Vec::new();
        for text in [name.to_owned()].into_iter().chain(parties) {
            let sensor = resolver.sensor(&text).await.ok();
            claims.extend(sensor.filter(|one| one.gateway == Some(source.account)));
        }
        let mut served = None;
        for claim in &claims {
            if is_served_here(claim, ledger) || is_confirmed_on_ledger(claim, source, ledger).await
            {
                served = Some(claim);
                break;
            }
        }
        let sensor = served.or(claims.first())?;
        let device = match sensor.device {
            Some(named) => ledger.claimed_device(&named.address).await.ok()?,
            None => None,
        };
        let is_undisputed = claims.iter().all(|other| other.device == sensor.device);
        let is_confirmed = served.is_some()
            || device.as_ref().is_some_and(|device| device.owner == source.account)
            || is_undisputed && has_reported(source, agreement, ledger).await;
        let is_sold = device.as_ref().map(Device::reference) != sensor.device;
        Some(Self { name: sensor.name.clone(), device, is_sold, is_confirmed })
    }

    /// Whether the gateway reports to an agreement with `spec` without a command.
    pub(crate) fn reports_to(&self, spec: &Spec) -> bool {
        let owner = self.device.as_ref().map(|device| device.owner);
        spec.parties.iter().any(|party| party.must_accept && Some(party.address) == owner)
    }
}

/// Whether the gateway of `claim` has its registry on this machine, with the device of `claim`.
fn is_served_here(claim: &Sensor, ledger: &Ledger) -> bool {
    let registry = default_registry();
    let address = claim.device.map(|device| device.address.text(ledger.kind));
    gateway_account(&registry) == claim.gateway
        && DeviceNames::load(&registry)
            .is_ok_and(|names| names.address(claim.name.as_str()) == address.as_deref())
}

/// Whether the account of `source` has confirmed that it signs for the device of `claim`.
async fn is_confirmed_on_ledger(claim: &Sensor, source: &DefinedSource, ledger: &Ledger) -> bool {
    let Some(device) = claim.device.filter(|_| ledger.rules().confirmed_names) else {
        return false;
    };
    let [address, signer] = [device.address, source.account].map(|one| one.text(ledger.kind));
    let confirmed = ledger.node.signer_confirmed(&address, claim.name.as_str(), &signer).await;
    confirmed.is_ok_and(|time| time.is_some())
}

/// Whether the gateway has signed a report for `agreement`. The plain readings of a device confirm
/// nothing: the gateway posts them for each owner.
async fn has_reported(source: &DefinedSource, agreement: &Agreement, ledger: &Ledger) -> bool {
    let stream = source.stream.as_str();
    if agreement.start.is_none() || source.derived().is_none() {
        return false;
    }
    let issuer = Some(source.account.text(ledger.kind));
    let query = TimeQuery { issuer, since: agreement.start, last: Some(1), ..TimeQuery::default() };
    ledger.node.readings_by_time(stream, &query).await.is_ok_and(|page| !page.readings.is_empty())
}

/// Whether the stream with the definition `source` is `named`, or derives from `named`.
pub fn carries(source: &str, named: &str) -> bool {
    source == named || DerivedStream::parse(source).is_some_and(|one| one.derives_from(named))
}

/// Finds the origin among the streams of its device. An origin without readings keeps its digest.
async fn expand(derived: DerivedStream, ledger: &Ledger) -> Result<String, Error> {
    let device = derived.origin.split('/').next().unwrap_or_default();
    let pattern = format!("{device}/*").parse().map_err(Error::usage)?;
    let streams = ledger.node.streams(Some(&pattern), None).await?.streams.into_iter();
    Ok(streams
        .map(|one| one.name)
        .find(|name| derived.derives_from(name))
        .unwrap_or(derived.origin))
}
