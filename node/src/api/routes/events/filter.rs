//! Filter of events: the transactions and readings that a subscriber asks for and may read.

use weft_core::{
    address::Address,
    authenticity::Authentic,
    commit::Leaf,
    time::Time,
    tx::{Body, BodyReading, StreamName},
    units::CommitIndex,
};
use weft_storage::Store;

use super::{EventParams, commits::CommitKind, kinds::Kinds};
use crate::api::{
    context::Api,
    http::{params::stream_name, problem::ApiResult},
    routes::readings::followed::FollowedSensor,
    services::{
        authenticity::authenticate,
        reader::{Reader, SharedAccess},
        resolution::NameRequest,
    },
};

/// Filter of events.
#[derive(Clone)]
pub(super) struct Filter {
    reader: Reader,
    shared: Option<SharedAccess>,
    pub(super) stream: Option<StreamName>,
    pub(super) sensor: FollowedSensor,
    /// `None` unless the node has selected the sensor.
    short_name: Option<ShortName>,
    pub(super) account: Option<Address>,
}

/// A stream name without an owner or an issuer. Each commit can change its meaning.
#[derive(Clone)]
struct ShortName {
    request: NameRequest,
    /// The last commit before the sensor was selected.
    resolved_after: CommitIndex,
}

impl Filter {
    /// Refuses a request for content that the reader may not read.
    pub(super) async fn new(
        api: &Api,
        reader: Reader,
        query: &EventParams,
        kinds: Kinds,
    ) -> ApiResult<Self> {
        match kinds.commits {
            Some(CommitKind::Devices | CommitKind::Agreements) => reader.require_all(),
            Some(CommitKind::Committed | CommitKind::Readings) | None => reader.require_no_grant(),
        }?;
        let kind = api.genesis.kind;
        let mut request = NameRequest::parse([&query.issuer, &query.owner, &query.caller], kind)?;
        let name =
            query.stream.as_deref().map(|name| request.take_owner(name, kind)).transpose()?;
        let stream = name.map(stream_name).transpose()?;
        name.iter().try_for_each(|name| reader.require_stream(name))?;
        let account = query.account.as_ref().map(|text| api.address(text)).transpose()?;
        let resolved_after = api.status.borrow().anchor.index;
        let sensor = api.followed_sensor(name, &request, FollowedSensor::default()).await?;
        let is_short = name.is_some() && request.is_default();
        let short_name = is_short.then_some(ShortName { request, resolved_after });
        let shared = reader.shared_access();
        Ok(Self { reader, shared, stream, sensor, short_name, account })
    }

    /// Selects the sensor that a short name means now, as after the owner has added that device.
    pub(super) async fn follow_name(&mut self, api: &Api) -> ApiResult<()> {
        let (Some(stream), Some(name)) = (&self.stream, &mut self.short_name) else {
            return Ok(());
        };
        let last = api.status.borrow().anchor.index;
        if name.resolved_after != last {
            let earlier = self.sensor.clone();
            self.sensor =
                api.followed_sensor(Some(stream.as_str()), &name.request, earlier).await?;
            name.resolved_after = last;
        }
        Ok(())
    }

    /// Whether `body` has a reading of the requested stream, whatever its issuer.
    pub(super) fn names_stream_of(&self, body: &Body) -> bool {
        let Some(stream) = &self.stream else { return false };
        body.readings().any(|reading| reading.data.stream == *stream)
    }

    /// Whether the subscriber receives an ordered transaction. A filter passes no foreign body.
    pub(super) fn passes(&self, store: &dyn Store, leaf: &Leaf, body: &Body, at: Time) -> bool {
        let is_authentic = || {
            Authentic::executed(body, leaf.outcome)
                .or_else(|| authenticate(store, &leaf.body, body))
                .is_some()
        };
        self.takes_all() || (self.matches(body, Some(at)) && is_authentic())
    }

    /// Whether the subscriber receives a body, or at least one of its members.
    pub(super) fn matches(&self, body: &Body, committed: Option<Time>) -> bool {
        if body.payload.has_readings() {
            return body.readings().any(|reading| self.selects(body, &reading, committed));
        }
        self.takes_all_payloads() && self.sensor.issuer.is_none_or(|issuer| issuer == body.issuer)
    }

    /// Whether the subscriber has requested one reading of `body`, and may read it.
    pub(super) fn selects(
        &self,
        body: &Body,
        reading: &BodyReading<'_>,
        committed: Option<Time>,
    ) -> bool {
        let name = reading.data.stream.as_str();
        let opens = |shared: &SharedAccess| shared.opens(body.issuer, reading.data);
        self.stream.as_ref().is_none_or(|stream| stream.as_str() == name)
            && (self.reader.reads(name) || self.shared.as_ref().is_some_and(opens))
            && self.sensor.admits(name, body.issuer, committed)
    }

    pub(super) fn takes_all(&self) -> bool {
        self.takes_all_payloads() && self.sensor.issuer.is_none()
    }

    pub(super) fn takes_all_payloads(&self) -> bool {
        self.stream.is_none() && self.sensor.device.is_none() && self.reader.reads_all()
    }
}
