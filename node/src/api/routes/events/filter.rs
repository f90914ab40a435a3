//! Filter of events: the transactions and readings that a subscriber asks for and may read.

use weft_core::{
    address::Address,
    authenticity::Authentic,
    commit::Leaf,
    time::Time,
    tx::{Body, BodyReading, StreamName},
};
use weft_storage::Store;

use super::{EventParams, commits::CommitKind, kinds::Kinds};
use crate::api::{
    context::Api,
    http::{
        params::stream_name,
        problem::{ApiResult, Problem},
    },
    services::{
        authenticity::authenticate,
        reader::{Reader, SharedAccess},
        resolution::{Issuers, NameRequest, NamedDevice},
    },
};

/// Filter of events.
#[derive(Clone)]
pub(super) struct Filter {
    reader: Reader,
    shared: Option<SharedAccess>,
    pub(super) stream: Option<StreamName>,
    pub(super) issuer: Option<Address>,
    pub(super) device: Option<NamedDevice>,
    pub(super) account: Option<Address>,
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
        if request.issuers == Issuers::All {
            return Err(Problem::parameter("events have all issuers by default; omit issuer=all"));
        }
        let name =
            query.stream.as_deref().map(|name| request.take_owner(name, kind)).transpose()?;
        let stream = name.map(stream_name).transpose()?;
        name.iter().try_for_each(|name| reader.require_stream(name))?;
        let account = query.account.as_ref().map(|text| api.address(text)).transpose()?;
        let device = api.named_device(name, &request).await?;
        let shared = reader.shared_access();
        Ok(Self { reader, shared, stream, issuer: request.issuer(), device, account })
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
        self.takes_all_payloads() && self.issuer.is_none_or(|issuer| issuer == body.issuer)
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
        self.issuer.is_none_or(|issuer| issuer == body.issuer)
            && self.stream.as_ref().is_none_or(|stream| stream.as_str() == name)
            && (self.reader.reads(name) || self.shared.as_ref().is_some_and(opens))
            && self.device.as_ref().is_none_or(|it| it.admits(name, body.issuer, committed))
    }

    pub(super) fn takes_all(&self) -> bool {
        self.takes_all_payloads() && self.issuer.is_none()
    }

    pub(super) fn takes_all_payloads(&self) -> bool {
        self.stream.is_none() && self.device.is_none() && self.reader.reads_all()
    }
}
