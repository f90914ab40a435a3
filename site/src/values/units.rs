//! Units of agreements: the unit that the site has for a source, and the conflicts with it.
//!
//! Invariant: terms cannot change, so the site refuses a description that would contradict an
//! agreement which its owner has signed. A conflict of any other origin is a warning.

use std::{collections::BTreeSet, ptr, time::Duration};

use tokio::time::timeout;
use weft_api::{derived::Field, series::Selector};
use weft_core::{address::Address, agreement::Member, digest::BodyId};
use weft_gateway::live::LiveQuery;
use weft_registry::parse_address;
use weft_sdk::{
    Error, ErrorKind, Tags,
    agreements::{
        source::DefinedSource,
        units::{CountedValue, SensorUnit},
    },
};
use weft_site_api::sales::device_of;
use weft_text::ids::short;

use super::{Descriptions, api::Description};
use crate::{api::values::find_streams, readings, site::Site};

/// Number of examined readings. A sensor can send its fields in separate messages.
const EXAMINED_MAX: u32 = 50;

/// Longest wait of a warning for the readings.
const READ_TIME: Duration = Duration::from_secs(3);

/// A series that a source counts.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    tags: Tags,
    field: String,
    /// The unit that its readings state.
    stated: Option<String>,
}

/// A source of an open agreement that the owner has proposed or accepted.
pub(crate) struct AgreedSource {
    agreement: BodyId,
    /// The site's name for the stream of the sensor.
    stream: String,
    value: CountedValue,
    series: BTreeSet<Series>,
}

impl AgreedSource {
    fn conflict(&self, descriptions: &Descriptions) -> Option<String> {
        let units = described(descriptions, &self.stream, &self.value.field, &self.series);
        let cause = self.value.conflict(&units)?;
        Some(format!("agreement {} counts {} wrongly: {cause}", short(self.agreement), self.stream))
    }
}

/// The described units of the series that `field` selects in a stream of `issuer`.
pub(crate) async fn of_source(
    site: &Site,
    issuer: Address,
    stream: &str,
    field: &Field,
) -> Result<Vec<SensorUnit>, Error> {
    let descriptions = Descriptions::of(site);
    if !descriptions.has_units() {
        return Ok(Vec::new());
    }
    let Some(stream) = name_at_site(site, issuer, stream).await? else { return Ok(Vec::new()) };
    let series = recent_series(site, &stream, field).await?;
    Ok(described(&descriptions, &stream, field, &series))
}

/// Any account can name the owner in a proposal, so only those count that the owner has signed.
pub(crate) async fn agreed_sources(site: &Site) -> Result<Vec<AgreedSource>, Error> {
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    let mut found = Vec::new();
    for agreement in site.node_client().agreements_of(&owner).await? {
        let Member::Party(party) = agreement.spec.member(&owner) else { continue };
        if agreement.has_ended() || !agreement.has_accepted(party) {
            continue;
        }
        let sources = DefinedSource::all(&agreement.spec, site.node_client()).await?;
        for (index, source) in sources.iter().enumerate() {
            let Some(stream) = stream_of(site, source).await? else { continue };
            let value = CountedValue::of(&agreement.spec, index, source);
            let series = recent_series(site, &stream, &value.field).await?;
            found.push(AgreedSource { agreement: agreement.id, stream, value, series });
        }
    }
    Ok(found)
}

/// Fails if the owner's descriptions contradict one of `sources` only `after` a change.
pub(crate) fn refuse_conflict(
    site: &Site,
    sources: &[AgreedSource],
    before: &[Description],
    after: &[Description],
) -> Result<(), Error> {
    if sources.is_empty() {
        return Ok(());
    }
    let before = Descriptions::with_own(site, before.to_vec());
    let after = Descriptions::with_own(site, after.to_vec());
    for source in sources.iter().filter(|source| source.conflict(&before).is_none()) {
        if let Some(conflict) = source.conflict(&after) {
            let id = short(source.agreement);
            return Err(Error::new(ErrorKind::Refused, format!("with this unit, {conflict}"))
                .next(format!(
                    "its terms cannot change, so first end it with `weft agree cancel {id}` or \
                     `weft agree settle {id}`; a new proposal then uses the unit"
                )));
        }
    }
    Ok(())
}

/// The conflicts that a partner's description, a reading or an earlier release has brought.
pub(crate) async fn warnings(site: &Site) -> Vec<String> {
    let descriptions = Descriptions::of(site);
    if !descriptions.has_units() {
        return Vec::new();
    }
    let Ok(Ok(sources)) = timeout(READ_TIME, Box::pin(agreed_sources(site))).await else {
        return Vec::new();
    };
    let conflicts = sources.iter().filter_map(|source| source.conflict(&descriptions));
    let next = "end it with `weft agree settle`, or correct the unit with `weft value set`";
    conflicts.map(|conflict| format!("{conflict}; {next}")).collect()
}

/// The site's name for the stream from which `source` takes its value.
async fn stream_of(site: &Site, source: &DefinedSource) -> Result<Option<String>, Error> {
    let Some(derived) = source.derived() else {
        return name_at_site(site, source.account, &source.definition).await;
    };
    let Some(name) = name_at_site(site, source.account, &derived.origin).await? else {
        return Ok(None);
    };
    let Some((device, _)) = name.split_once("/~") else { return Ok(Some(name)) };
    // The definition has a digest in place of a long name, which lacks the name of the partner.
    let partner = name.strip_suffix(derived.origin.as_str()).unwrap_or_default();
    for stream in find_streams(site, &format!("{device}/#")).await? {
        if stream.name.strip_prefix(partner).is_some_and(|origin| derived.derives_from(origin)) {
            return Ok(Some(stream.name));
        }
    }
    Ok(None)
}

/// `None` unless `issuer` signs for a device of the site, or for one that is shared with it. A
/// device that signs by itself need not begin its streams with its name.
async fn name_at_site(site: &Site, issuer: Address, stream: &str) -> Result<Option<String>, Error> {
    if issuer.text(site.plan.kind) == site.gateway {
        return Ok(Some(stream.to_owned()));
    }
    let below = |name: &str, device: Address, signer: Address| {
        if device_of(stream) == name && (issuer == device || issuer == signer) {
            return Some(stream.to_owned());
        }
        (issuer == device).then(|| format!("{name}/{stream}"))
    };
    for shared in site.received.copies.devices() {
        if let Some(name) = below(&shared.name, shared.device.address, shared.signer) {
            return Ok(Some(format!("{}/{name}", shared.partner)));
        }
    }
    let own = site.node_client().names_by(&site.owner).await?;
    Ok(own.iter().find_map(|it| below(&it.name, it.device.address, it.signer)))
}

/// The series of the newest readings of `stream` in which `field` finds its value.
async fn recent_series(
    site: &Site,
    stream: &str,
    field: &Field,
) -> Result<BTreeSet<Series>, Error> {
    let mut all = BTreeSet::new();
    let streams = match find_streams(site, stream).await {
        // The ledger takes names that are no valid pattern.
        Err(error) if error.kind() == ErrorKind::Usage => return Ok(all),
        streams => streams?,
    };
    let Some(found) = streams.iter().find(|found| found.name == stream) else { return Ok(all) };
    let selector = Selector::new(field.tags.clone(), Vec::new());
    let query = LiveQuery { selector, last: Some(EXAMINED_MAX), ..LiveQuery::default() };
    for row in readings::newest(site, found, &query.into()).await? {
        let series = row.decoded.series();
        let counted = match (field.find(stream, &row.decoded), series.fields.as_slice()) {
            (Some(value), fields) => fields.iter().find(|it| ptr::eq(it.value, value)),
            // A template takes the only number of a whole reading, whatever its name.
            (None, [only]) if field.path.is_empty() => Some(only),
            (None, _) => None,
        };
        if let Some(counted) = counted {
            let stated = counted.value.unit.clone();
            all.insert(Series { tags: series.tags.clone(), field: counted.name.clone(), stated });
        }
    }
    Ok(all)
}

fn described(
    descriptions: &Descriptions,
    stream: &str,
    field: &Field,
    recent: &BTreeSet<Series>,
) -> Vec<SensorUnit> {
    let mut expected = BTreeSet::new();
    if recent.is_empty() {
        expected = expected_series(descriptions, stream, field);
    }
    let mut units = Vec::new();
    for Series { tags, field, stated } in recent.iter().chain(&expected) {
        if let Some(described) = descriptions.unit(stream, tags, field) {
            units.push(SensorUnit { described, stated: stated.clone() });
        }
    }
    units
}

/// The series that `field` would count, by the descriptions of a sensor that has not sent yet.
fn expected_series(descriptions: &Descriptions, stream: &str, field: &Field) -> BTreeSet<Series> {
    let names = match field.path.as_str() {
        "" => vec![stream.rsplit('/').next().unwrap_or_default(), "v", "value"],
        path => vec![path],
    };
    let mut all = BTreeSet::new();
    for description in descriptions.of_stream(stream) {
        let tags = Tags::from_iter(description.tags.iter().chain(field.tags.iter()));
        for name in &names {
            all.insert(Series { tags: tags.clone(), field: (*name).to_owned(), stated: None });
        }
    }
    all
}
