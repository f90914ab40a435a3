//! Count management: finds the issuer of each stream, and starts, ends or lists its counts.
//!
//! Invariant: a start returns only when each later commit lies inside of a provable span.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde::Deserialize;
use tokio::time::{Instant, sleep};
use weft_api::{NodeClient, StreamCount, codes};
use weft_core::{
    address::Address,
    epoch::PROTOCOL_BUNDLES,
    keys::Sign as _,
    tx::{CountEnd, CountStart, Payload, StreamName},
};
use weft_keys::Key;
use weft_text::{
    argument::{ISSUER, ISSUER_KEY, KEY},
    parse::wildcard_filter,
};

use super::fleet;
use crate::{
    Error, ErrorKind,
    account::{address_for, address_of, open_unlocked},
    devices::{
        Feature, Ledger, PAGE, Session, for_each, names::gateway_key_files,
        registry::RegistryAccess, resolver,
    },
    key_source,
    query::Selector,
    session::key_check::require_in_force,
};

/// Longest wait for a commit after that of a start, and the pause between two looks.
const NEXT_COMMIT_WAIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);

/// The issuer of counted streams.
///
/// By default, a stream `DEVICE/NAME` of a known device has the account that signs for this device,
/// and each other stream has the account of the client's key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct CountOptions {
    /// The address, label or device that posts the readings.
    pub issuer: Option<String>,
    /// The key file or URI of the issuer, which consents that the client's account pays the bond.
    /// The default is the key file of the gateway beside the registry.
    pub issuer_key: Option<PathBuf>,
}

/// The counts of one user at one node.
pub(crate) struct CountManager<'a> {
    ledger: Ledger,
    registry: RegistryAccess,
    key: Option<&'a Path>,
    options: &'a CountOptions,
}

type StreamsByIssuer = BTreeMap<Address, BTreeSet<StreamName>>;

impl<'a> CountManager<'a> {
    pub(crate) async fn connect(
        node: &NodeClient,
        registry: RegistryAccess,
        key: Option<&'a Path>,
        options: &'a CountOptions,
    ) -> Result<Self, Error> {
        let feature = Feature { name: "counted streams", protocol: PROTOCOL_BUNDLES };
        let names = Some(registry.location());
        let ledger = Ledger::connect(node.clone(), feature, names, key, registry.notes).await?;
        Ok(Self { ledger, registry, key, options })
    }

    pub(crate) async fn start(self, names: &[&str]) -> Result<Vec<StreamCount>, Error> {
        // Creates a missing default key, whose account can be the issuer.
        let payer = open_unlocked(self.key, self.ledger.notes)?.0;
        let wanted = self.resolve_all(names).await?;
        let mut starts = Vec::new();
        for (&issuer, streams) in &wanted {
            let mut missing = Vec::new();
            for stream in streams {
                fleet::refuse_sealed(&self.ledger, &self.registry, issuer, stream).await?;
                let newest = self.newest(issuer, stream).await?;
                if newest.is_none_or(|one| one.end.is_some()) {
                    self.check_guess(issuer, payer, stream).await?;
                    missing.push(stream.clone());
                }
            }
            for streams in missing.chunks(CountStart::STREAMS_MAX) {
                let start = CountStart { issuer, streams: streams.to_vec(), consent: None };
                starts.push((start, self.consenting_key(issuer, payer).await?));
            }
        }
        if !starts.is_empty() {
            let payload = |start| Payload::CountStart(Box::new(start));
            let mut session = Session::open(self.ledger.clone(), self.key).await?;
            let planned = Vec::from_iter(starts.iter().map(|(start, _)| payload(start.clone())));
            session.announce(&planned).await?;
            session.register().await?;
            let genesis = session.poster.genesis();
            for (start, key) in &starts {
                let applied = session.apply_with(|sequence| match key {
                    Some(key) => {
                        start.clone().with_consent(&genesis, &payer, sequence, &**key).map(payload)
                    }
                    None => Ok(payload(start.clone())),
                });
                applied.await?;
            }
        }
        let counts = self.newest_of_all(&wanted).await?;
        self.await_commit_after(counts.iter().map(|count| count.start).max().unwrap_or(0)).await?;
        Ok(counts)
    }

    pub(crate) async fn end(self, names: &[&str]) -> Result<Vec<StreamCount>, Error> {
        let wanted = self.resolve_all(names).await?;
        let mut ends = Vec::new();
        for (&issuer, streams) in &wanted {
            let mut running = Vec::new();
            for stream in streams {
                let count = self.require_newest(issuer, stream).await?;
                running.extend(count.end.is_none().then(|| stream.clone()));
            }
            let groups = running.chunks(CountStart::STREAMS_MAX);
            ends.extend(groups.map(|streams| CountEnd { issuer, streams: streams.to_vec() }));
        }
        if !ends.is_empty() {
            let mut session = Session::open(self.ledger.clone(), self.key).await?;
            for end in ends {
                session.apply(Payload::CountEnd(end)).await.map_err(|error| {
                    match error.code() {
                    Some("not_yours") => error.next(format!(
                        "select the key of the payer, or of the owner of the device, with {KEY:#}"
                    )),
                    _ => error,
                }
                })?;
            }
        }
        self.newest_of_all(&wanted).await
    }

    pub(crate) async fn list(self, name: Option<&str>) -> Result<Vec<StreamCount>, Error> {
        let Ledger { node, kind, .. } = &self.ledger;
        if let Some(name) = name {
            let (issuer, stream) = self.resolve(name).await?;
            return list(node, &issuer.text(*kind), Some(stream.as_str())).await;
        }
        let mut issuers = BTreeSet::from_iter(self.named_issuer("*").await?);
        if issuers.is_empty() {
            issuers.extend(self.registry.account().await?);
            match address_of(self.key) {
                Err(_) if !issuers.is_empty() && self.key.is_none() => {}
                own => issuers.extend([own?]),
            }
        }
        let mut counts = Vec::new();
        for issuer in issuers {
            counts.extend(list(node, &issuer.text(*kind), None).await?);
        }
        Ok(counts)
    }

    async fn resolve_all(&self, names: &[&str]) -> Result<StreamsByIssuer, Error> {
        let mut all = StreamsByIssuer::new();
        for name in names {
            let (issuer, stream) = self.resolve(name).await?;
            all.entry(issuer).or_default().insert(stream);
        }
        Ok(all)
    }

    /// Never selects the stream of a stranger, unlike a query, because a count locks a bond.
    async fn resolve(&self, name: &str) -> Result<(Address, StreamName), Error> {
        if wildcard_filter(name).is_some() {
            return Err(Error::usage(format!("{name} is a pattern, and a count has one stream"))
                .next(format!("name each stream; `weft streams '{name}'` lists them")));
        }
        let parse = |name| StreamName::parse(name).map_err(Error::usage);
        if let Some(issuer) = self.named_issuer(name).await? {
            return Ok((issuer, parse(name)?));
        }
        if let Some((stream, issuer)) = resolver::full_name(&self.ledger.node, name).await? {
            return Ok((self.ledger.address(&issuer.address)?, parse(stream)?));
        }
        let resolver = self.ledger.resolver();
        if let Some(device) = name.split_once('/').and_then(|(first, _)| first.parse().ok())
            && resolver.find(&device).await?.is_some()
        {
            let source = resolver.source(name).await?;
            return Ok((source.issuer, source.stream));
        }
        Ok((address_of(self.key)?, parse(name)?))
    }

    /// The payer is the issuer of a stream without a known device. Refuses that guess if only other
    /// accounts post to the stream, because the count would stay empty.
    async fn check_guess(
        &self,
        issuer: Address,
        payer: Address,
        stream: &StreamName,
    ) -> Result<(), Error> {
        if issuer != payer || self.options.issuer.is_some() || self.options.issuer_key.is_some() {
            return Ok(());
        }
        let own = payer.text(self.ledger.kind);
        let Some(posters) = self.posters(stream).await else { return Ok(()) };
        if posters.is_empty() {
            let note = format!("note: {stream} has no readings yet; those of {own} will count");
            self.ledger.notes.note(&note);
        } else if !posters.contains(&own) {
            let cause =
                format!("your account has not posted to {stream}, but {}", posters.join(", "));
            return Err(Error::usage(cause).next(format!(
                "for a gateway, pass its key file with {ISSUER_KEY:#}; for your own later \
                 readings, set {ISSUER:#} to {own}"
            )));
        }
        Ok(())
    }

    /// The first accounts that have posted to `stream`. `None` if the node does not tell.
    async fn posters(&self, stream: &StreamName) -> Option<Vec<String>> {
        let selector = Selector::of_issuer(&self.ledger.node, stream.as_str(), None, self.key);
        let page = selector.look_up(stream.as_str()).await.ok()?;
        Some(page.issuers.into_iter().map(|one| one.issuer).collect())
    }

    async fn named_issuer(&self, stream: &str) -> Result<Option<Address>, Error> {
        let Some(text) = &self.options.issuer else {
            return self.options.issuer_key.as_deref().map(|uri| address_of(Some(uri))).transpose();
        };
        let issuer = resolver::issuer(&self.ledger.node, text, stream, self.key).await?;
        self.ledger.address(&issuer.address).map(Some)
    }

    /// The key that signs the consent of `issuer`; `None` if `payer` needs no consent.
    async fn consenting_key(
        &self,
        issuer: Address,
        payer: Address,
    ) -> Result<Option<Arc<Key>>, Error> {
        if issuer == payer
            || self.ledger.claimed_device(&issuer).await?.is_some_and(|one| one.owner == payer)
        {
            return Ok(None);
        }
        let files = match &self.options.issuer_key {
            Some(uri) => vec![uri.clone()],
            None => gateway_key_files(self.registry.location()).filter(|it| it.exists()).collect(),
        };
        let address = issuer.text(self.ledger.kind);
        for file in files {
            let key = key_source::open(&file)?;
            if address_for(&file, &key)? == issuer {
                let checked = require_in_force(&self.ledger.node, &address, key.public_key().id());
                checked.await.map_err(|error| match error.code() {
                    Some("bad_key") => error
                        .next(format!("pass the current key of that account with {ISSUER_KEY:#}")),
                    _ => error,
                })?;
                return Ok(Some(key));
            }
        }
        let cause = format!("a count needs the consent of {address}, which posts the stream");
        Err(Error::usage(cause).next(format!(
            "pass the key of that account with {ISSUER_KEY:#}; for a gateway, that is its key file"
        )))
    }

    async fn newest(
        &self,
        issuer: Address,
        stream: &StreamName,
    ) -> Result<Option<StreamCount>, Error> {
        let issuer = issuer.text(self.ledger.kind);
        Ok(list(&self.ledger.node, &issuer, Some(stream.as_str())).await?.pop())
    }

    async fn require_newest(
        &self,
        issuer: Address,
        stream: &StreamName,
    ) -> Result<StreamCount, Error> {
        if let Some(count) = self.newest(issuer, stream).await? {
            return Ok(count);
        }
        let mut cause = format!("{stream} of {} is not counted", self.ledger.named(&issuer));
        let mut others = self.posters(stream).await.unwrap_or_default();
        others.retain(|other| *other != issuer.text(self.ledger.kind));
        if !others.is_empty() {
            cause += &format!("; the stream has readings of {}", others.join(", "));
        }
        Err(Error::new(ErrorKind::NotFound, cause)
            .with_code(codes::NOT_COUNTED)
            .next(format!("see `weft count list`, or select the account with {ISSUER:#}")))
    }

    async fn newest_of_all(&self, all: &StreamsByIssuer) -> Result<Vec<StreamCount>, Error> {
        let mut counts = Vec::new();
        for (issuer, streams) in all {
            for stream in streams {
                counts.push(self.require_newest(*issuer, stream).await?);
            }
        }
        Ok(counts)
    }

    /// A span begins after the ledger time of the start, which the next commits can have too.
    async fn await_commit_after(&self, start_ms: u64) -> Result<(), Error> {
        let deadline = Instant::now() + NEXT_COMMIT_WAIT;
        while self.ledger.node.commit(None).await?.time <= start_ms {
            if Instant::now() > deadline {
                let cause = "the count has started, but the ledger has made no later commit";
                return Err(Error::new(ErrorKind::Refused, cause)
                    .next("check `weft status`, and repeat the call"));
            }
            sleep(POLL).await;
        }
        Ok(())
    }
}

/// The counts of `issuer`, by stream and start. The running count of a stream is its last.
pub(super) async fn list(
    node: &NodeClient,
    issuer: &str,
    stream: Option<&str>,
) -> Result<Vec<StreamCount>, Error> {
    let mut counts = Vec::new();
    let page =
        async |after: Option<String>| node.counts(issuer, stream, after.as_deref(), PAGE).await;
    for_each(page, |count| {
        counts.push(count);
        Ok(())
    })
    .await?;
    counts.sort_by_cached_key(|one| (one.stream.clone(), one.start, one.end.is_none()));
    Ok(counts)
}
