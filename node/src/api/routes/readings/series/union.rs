//! Union: the series of the ledger, with the private series of a gateway in the same process.
//!
//! Invariant: a private stream is added only for a reader token that opens its name, and only if
//! the request selects no other sensor. Its public part is that of the same device. For the
//! shared stream `PARTNER/STREAM` that part is in `STREAM`, as anybody can post under the other.

use std::{cell::RefCell, collections::BTreeSet, iter, ops::Range, sync::Arc};

use weft_api::{ReadRights, StreamOrigin};
use weft_series::{
    Block, Blocks, FurtherError, FurtherSensor, FurtherSource, KeptSequences, SeriesGroup, Source,
    Tags, TimeSpan,
};

use super::{blocks::GroupKey, source::NodeSource};
use crate::api::{
    http::problem::{ApiResult, Problem},
    services::resolution::{Issuers, Meaning, NameRequest, ResolvedBy},
};

pub(super) struct UnionSource<'a> {
    pub(super) public: NodeSource<'a>,
    /// `None` for a reader who gets no private series.
    private: Option<Box<dyn FurtherSource>>,
    rights: ReadRights,
    /// The last result of [`Self::sensor`], because a query asks several times for each stream.
    last: RefCell<Option<(String, Option<FurtherSensor>)>>,
}

pub(super) enum UnionKey {
    Public(GroupKey),
    /// A public group, without the positions of the messages that the private part has too.
    Disclosed(GroupKey, Arc<BTreeSet<u64>>),
    Private((String, Tags)),
}

impl<'a> UnionSource<'a> {
    pub(super) fn new(public: NodeSource<'a>, private: Option<Box<dyn FurtherSource>>) -> Self {
        Self { rights: public.reader.local_rights(), public, private, last: RefCell::default() }
    }

    /// Fails if a name is ambiguous, or if the selected owner has not published it.
    pub(super) fn require_sensor(&self, stream: &str) -> ApiResult<()> {
        if self.sensor(stream)?.is_some() { Ok(()) } else { self.public.require_sensor(stream) }
    }

    /// The sensor of the private part of a stream, if the request gets that part.
    fn sensor(&self, stream: &str) -> ApiResult<Option<FurtherSensor>> {
        let Some(private) = &self.private else { return Ok(None) };
        if let Some((name, sensor)) = &*self.last.borrow()
            && name == stream
        {
            return Ok(*sensor);
        }
        let mut selected = None;
        if self.rights.opens(stream, self.origin(stream))
            && let Some(sensor) = private.sensor(stream)?
            && self.selects(stream, sensor)?
        {
            selected = Some(sensor);
        }
        self.last.replace(Some((stream.to_owned(), selected)));
        Ok(selected)
    }

    pub(super) fn origin(&self, stream: &str) -> StreamOrigin {
        match &self.private {
            Some(private) if private.is_shared(stream) => StreamOrigin::Shared,
            _ => StreamOrigin::Own,
        }
    }

    /// Whether the ledger must not answer for `stream`, because that name means a shared device.
    fn is_reserved(&self, stream: &str) -> bool {
        self.origin(stream) == StreamOrigin::Shared && self.public.request.issuer().is_none()
    }

    /// A request without an owner, an issuer or a caller with that name means the own device.
    fn selects(&self, stream: &str, sensor: FurtherSensor) -> ApiResult<bool> {
        let request = self.public.request;
        if self.origin(stream) == StreamOrigin::Shared {
            let is_signer = request.issuer().is_none_or(|issuer| issuer == sensor.signer);
            return Ok(is_signer && !request.names_device());
        }
        match request.issuers {
            Issuers::All => return Ok(true),
            Issuers::One(issuer) => return Ok(issuer == sensor.signer),
            Issuers::Default | Issuers::Device(_) => {}
        }
        let Some(meaning) = self.public.resolve(stream, request)? else { return Ok(false) };
        let is_chosen = matches!(meaning.by, ResolvedBy::Request | ResolvedBy::Caller);
        Ok(!is_chosen || is_meant(&meaning, sensor))
    }

    /// The public groups of a stream that has a private part.
    fn public_part(
        &self,
        stream: &str,
        sensor: FurtherSensor,
    ) -> ApiResult<Vec<SeriesGroup<GroupKey>>> {
        let own = NameRequest::of_callers(vec![sensor.device.address, sensor.signer]);
        let is_shared = self.origin(stream) == StreamOrigin::Shared;
        let stream = match stream.split_once('/') {
            Some((_, at_owner)) if is_shared => at_owner,
            _ => stream,
        };
        let mut request = self.public.request;
        if is_shared || matches!(request.issuers, Issuers::Default | Issuers::Device(_)) {
            request = &own;
            if !self.public.resolve(stream, request)?.is_some_and(|it| is_meant(&it, sensor)) {
                return Ok(Vec::new());
            }
        }
        let mut groups = if is_shared {
            self.public.groups_since(stream, request, None)?
        } else {
            self.public.groups_for(stream, request)?
        };
        // The sealed batches of the private part are rows without fields.
        groups.retain(|group| !group.fields.is_empty());
        Ok(groups)
    }

    /// Leaves out the messages of the private part that somebody has attached to the ledger.
    fn without_disclosed(
        &self,
        private: &dyn FurtherSource,
        stream: &str,
        mut groups: Vec<SeriesGroup<GroupKey>>,
    ) -> ApiResult<Vec<SeriesGroup<UnionKey>>> {
        let mut remaining = Vec::new();
        while let Some(issuer) = groups.first().map(|group| group.key.issuer) {
            let own = Vec::from_iter(groups.extract_if(.., |group| group.key.issuer == issuer));
            let kept = private.kept_sequences(stream, issuer)?;
            if kept == KeptSequences::all() {
                continue;
            }
            let positions = Arc::new(self.public.positions_of(&issuer, &kept)?);
            remaining.extend(if positions.is_empty() {
                with_keys(own, UnionKey::Public)
            } else {
                with_keys(own, |key| UnionKey::Disclosed(key, positions.clone()))
            });
        }
        Ok(remaining)
    }
}

fn is_meant(meaning: &Meaning, sensor: FurtherSensor) -> bool {
    match &meaning.device {
        Some(device) => device.account == sensor.device,
        None => {
            let own = [sensor.signer, sensor.device.address];
            meaning.signers.first().is_some_and(|signer| own.contains(&signer.account))
        }
    }
}

/// `None` if no row remains.
fn without_positions(block: Block, positions: &BTreeSet<u64>) -> ApiResult<Option<Block>> {
    let mut rows = block.into_rows()?;
    rows.retain(|row| !positions.contains(&row.id.position));
    Ok(Block::new(rows))
}

fn with_keys<K>(
    groups: Vec<SeriesGroup<K>>,
    wrap: impl Fn(K) -> UnionKey,
) -> Vec<SeriesGroup<UnionKey>> {
    let convert = |SeriesGroup { tags, fields, is_truncated, key }| SeriesGroup {
        tags,
        fields,
        is_truncated,
        key: wrap(key),
    };
    groups.into_iter().map(convert).collect()
}

impl Source for UnionSource<'_> {
    type Key = UnionKey;
    type Error = Problem;

    fn streams(&self, prefix: &str) -> ApiResult<Vec<String>> {
        let public = self.public.streams(prefix)?;
        let Some(private) = &self.private else { return Ok(public) };
        let mut all = BTreeSet::from_iter(public.into_iter().filter(|it| !self.is_reserved(it)));
        for name in private.streams(prefix)? {
            if self.rights.lists(prefix, &name, self.origin(&name))
                && !all.contains(&name)
                && self.sensor(&name)?.is_some()
            {
                all.insert(name);
            }
        }
        Ok(all.into_iter().collect())
    }

    fn require_name(&self, stream: &str) -> ApiResult<()> {
        if self.sensor(stream)?.is_some() { Ok(()) } else { self.public.require_name(stream) }
    }

    fn groups(&self, stream: &str, times: &Range<u64>) -> ApiResult<Vec<SeriesGroup<UnionKey>>> {
        let Some((private, sensor)) = self.private.as_ref().zip(self.sensor(stream)?) else {
            if self.is_reserved(stream) {
                return Ok(Vec::new());
            }
            return Ok(with_keys(self.public.groups(stream, times)?, UnionKey::Public));
        };
        let public = self.public_part(stream, sensor)?;
        let mut groups = self.without_disclosed(&**private, stream, public)?;
        groups.extend(with_keys(private.groups(stream, times)?, UnionKey::Private));
        Ok(groups)
    }

    fn blocks(&self, key: &UnionKey, times: &Range<u64>, descending: bool) -> Blocks<'_, Problem> {
        match (key, &self.private) {
            (UnionKey::Public(key), _) => self.public.blocks(key, times, descending),
            (UnionKey::Disclosed(key, positions), _) => {
                let positions = positions.clone();
                let blocks = self.public.blocks(key, times, descending);
                Box::new(blocks.filter_map(move |block| {
                    block.and_then(|block| without_positions(block, &positions)).transpose()
                }))
            }
            (UnionKey::Private(key), Some(private)) => {
                Box::new(private.blocks(key, times, descending).map(|block| Ok(block?)))
            }
            (UnionKey::Private(_), None) => Box::new(iter::empty()),
        }
    }

    fn is_site(&self) -> bool {
        self.private.is_some()
    }

    fn devices(&self) -> Vec<String> {
        let mut devices = self.private.as_ref().map(|it| it.devices()).unwrap_or_default();
        devices.retain(|device| self.rights.opens(&format!("{device}/"), StreamOrigin::Own));
        devices
    }

    fn check_time(&self) -> ApiResult<()> {
        self.public.check_time()
    }

    fn erased(&self, stream: &str, times: &Range<u64>) -> ApiResult<Vec<TimeSpan>> {
        match self.private.as_ref().zip(self.sensor(stream)?) {
            Some((private, _)) => Ok(private.erased(stream, times)?),
            None => Ok(Vec::new()),
        }
    }
}

impl From<FurtherError> for Problem {
    fn from(FurtherError { detail, is_temporary }: FurtherError) -> Self {
        if is_temporary { Self::busy(&detail) } else { Self::parameter(detail) }
    }
}
