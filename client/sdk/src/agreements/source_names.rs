//! Names of sources: gives each sensor of a proposal its account, its stream and its selector.

use std::slice;

use weft_api::{
    TimeQuery, codes,
    derived::{DerivedStream, Field, is_selector, stream_of},
};
use weft_core::{
    address::Address,
    agreement::{RESULT_LIFETIME, Selector, Source},
    epoch::PROTOCOL_BUNDLES,
    market::terms::may_expire,
    time::Time,
    tx::{Payload, SelectorPublication},
};

use super::{
    draft::Draft,
    field::Fields,
    propose::Proposal,
    recent::newest_readings,
    sensors::{Sensors, SourceKind},
    source::DefinedSource,
    units,
};
use crate::{
    Error,
    devices::{Ledger, Resolver, Session},
};

impl Proposal {
    /// A field, and each device of a template at a gateway, gives a derived stream.
    pub(super) async fn sources(
        &self,
        draft: &Draft,
        resolver: &Resolver,
        session: &Session,
    ) -> Result<Vec<DefinedSource>, Error> {
        let ledger = &session.ledger;
        let fields = Fields { paths: &self.fields, units: &self.field_units, tags: &self.tags };
        let mut sources = Vec::new();
        for (index, text) in self.sensors.iter().enumerate() {
            let named = resolver.source(text).await?;
            if let Some(sensor) = &named.sensor
                && sensor.has_stream(text)
                && sensor.owner.is_some_and(|owner| owner != session.account.address())
            {
                require_one_meaning(text, &named.issuer, ledger).await?;
            }
            let source = Source { account: named.issuer, stream: named.stream };
            let has_gateway = named.sensor.is_some_and(|one| one.gateway == Some(source.account));
            let is_template = draft.needs.is_some();
            let is_derived = DerivedStream::parse(source.stream.as_str()).is_some();
            if !fields.is_given() && (!has_gateway || !is_template || is_derived) {
                let definition = ledger.node.definition(&source.stream).await?;
                sources.push(DefinedSource { definition, ..DefinedSource::named(&source) });
                continue;
            }
            let unit = draft.named_terms.as_ref().and_then(|terms| terms.unit(index));
            let mut field = fields.field(index, self.sensors.len(), unit)?;
            if self.field_units.is_empty() {
                let stream = source.stream.as_str();
                let described = units::at_site(&source.account, stream, &field, ledger).await?;
                // The probe refuses each other unit of the description.
                if let Some(sent) =
                    described.first().and_then(|first| units::as_sent(&first.described, unit))
                {
                    let described = Fields { units: slice::from_ref(&sent), ..fields };
                    field = described.field(index, self.sensors.len(), unit)?;
                }
            }
            // The loads of a haul can come from each truck.
            let is_haul = draft.rules.template.is_some_and(|template| template.name == "haul");
            if has_gateway && field.tags.is_empty() && !is_haul && !self.unchecked {
                field = of_present_sensor(&source, field, ledger).await?;
            }
            sources.push(derive(&source, &field, ledger).await?);
        }
        Ok(sources)
    }
}

/// The publications that keep the selectors of `sources` as long as an agreement with this `end`.
pub(super) async fn missing_selectors(
    sources: &[DefinedSource],
    end: Time,
    now: Time,
    ledger: &Ledger,
) -> Result<Vec<Payload>, Error> {
    let expiry = Some(end + RESULT_LIFETIME).filter(|it| may_expire(*it, now)).unwrap_or(end);
    let mut publications = Vec::new();
    for source in sources.iter().filter(|source| source.stream.as_str() != source.definition) {
        if ledger.node.selector(&source.stream).await?.is_none_or(|it| it.expiry < expiry) {
            let selector = Selector::parse(&source.definition).map_err(Error::usage)?;
            let publication = SelectorPublication { expiry, selector };
            publications.push(Payload::SelectorPublication(publication));
        }
    }
    Ok(publications)
}

/// Adds the tags of the only sensor in the stream, so that a later sensor does not count.
async fn of_present_sensor(origin: &Source, field: Field, ledger: &Ledger) -> Result<Field, Error> {
    let (stream, readings) = newest_readings(&DefinedSource::named(origin), ledger).await?;
    let sensors = Sensors::of(SourceKind::Measurements, &field, &stream, &readings);
    let Some(tags) = sensors.only() else { return Ok(field) };
    let tagged = field.clone().with_tags(tags);
    // The highest copy that a name must hold.
    let fits = tagged.stream(&stream, 99).is_some()
        || ledger.rules().selectors && tagged.definition(&stream, 99).is_some();
    Ok(if fits { tagged } else { field })
}

/// The first derived stream with `field` of `origin` that no open agreement has.
async fn derive(origin: &Source, field: &Field, ledger: &Ledger) -> Result<DefinedSource, Error> {
    let others = ledger.node.agreements_of(&origin.account).await?;
    let open = others.iter().filter(|other| !other.has_ended());
    let taken = Vec::from_iter(open.flat_map(|other| &other.spec.sources));
    let mut sources = (1..).map_while(|copy| {
        let definition = field.definition(origin.stream.as_str(), copy)?;
        Some(DefinedSource { account: origin.account, stream: stream_of(&definition)?, definition })
    });
    let source = sources.find(|source| !taken.contains(&&source.source())).ok_or_else(|| {
        Error::usage(format!("the field {:?} does not fit into a source", field.path))
            .next("select a field without #, which has at most 900 bytes with its tags")
    })?;
    if is_selector(source.stream.as_str()) {
        ledger.require("sources with a field and tags of this length", PROTOCOL_BUNDLES)?;
    }
    Ok(source)
}

/// Refuses the short name of a party's device if a query reads another account under that name.
async fn require_one_meaning(name: &str, signer: &Address, ledger: &Ledger) -> Result<(), Error> {
    let query = TimeQuery { last: Some(1), ..TimeQuery::default() };
    let signer = signer.text(ledger.kind);
    let other = match ledger.node.readings_by_time(name, &query).await {
        Ok(page) => page.issuer.filter(|issuer| *issuer != signer),
        Err(error) if error.has_code(codes::AMBIGUOUS) => Some("other accounts".to_owned()),
        // The reader token of the user need not open the stream.
        Err(error) if error.problem().is_some() && !error.is_transient() => None,
        Err(error) => return Err(error.into()),
    };
    let Some(other) = other else { return Ok(()) };
    Err(Error::usage(format!("{name} is ambiguous: it names a stream of {signer} and of {other}"))
        .with_code(codes::AMBIGUOUS)
        .next(format!("write OWNER/{name}, with the address or label of the device's owner")))
}
