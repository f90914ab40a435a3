//! Selector: the stream name and the issuer of a user, as the parameters that a node resolves.
//!
//! The node decides which sensor a name means. This module adds what only this machine knows: its
//! labels, its registry, and the key of the user.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
};

use weft_api::{
    ClientError, CsvDownload, NameScope, NodeClient, SeriesFilter, SeriesRequest, StreamFilter,
    StreamPage, StreamPattern, StreamSummary, TimePage, TimeQuery, codes,
    content::table::CellStyle, series::SeriesPage,
};
use weft_core::{
    address::{Address, NetworkKind},
    time::Time,
};
use weft_registry::{DeviceName, parse_address};
use weft_text::{
    argument::{self, ISSUER, PATTERN},
    format::date,
    labels::{self, labelled},
    parse::wildcard_filter,
};

use super::{ALL_ISSUERS, retry};
use crate::{
    Error, Notes,
    account::address_of,
    devices::{
        names::{DeviceNames, default_registry, gateway_account},
        resolver::{self, Issuer},
    },
    files::contexts,
};

/// A stream name or pattern, and the sensors that it may select.
#[derive(Clone)]
pub struct Selector {
    pub node: NodeClient,
    /// The name or pattern, without an owner.
    pub name: String,
    /// `None` lets the node decide.
    pub issuer: Option<Issuer>,
    caller: Arc<Caller>,
}

/// The accounts whose sensors take precedence.
struct Caller {
    claims: DeviceNames,
    /// The gateway of this machine, and the user.
    accounts: Vec<Address>,
    kind: OnceLock<NetworkKind>,
}

impl Selector {
    /// Resolves the labels and devices in `name` and `issuer`. `key` is that of the user.
    pub async fn new(
        node: &NodeClient,
        name: &str,
        issuer: Option<&str>,
        key: Option<&Path>,
    ) -> Result<Self, Error> {
        let (name, issuer) = match (resolver::full_name(node, name).await?, issuer) {
            (Some((stream, owner)), None) => (stream, Some(owner)),
            (Some(_), Some(_)) => {
                let cause = format!("{name} names an owner, which selects the issuer");
                return Err(Error::usage(cause).next("omit the owner or the issuer"));
            }
            (None, Some(text)) => (name, Some(resolver::issuer(node, text, name, key).await?)),
            (None, None) => (name, None),
        };
        let selector = Self::of_issuer(node, name, issuer, key);
        if wildcard_filter(name).is_none() && !selector.covers(name) {
            let cause = format!("{name} is not a stream of the selected device");
            return Err(Error::usage(cause).next("list the names: weft streams"));
        }
        if selector.issuer.is_none() {
            selector.refuse_imitation().await?;
        }
        Ok(selector)
    }

    /// Refuses the stream of a stranger whose name reads as `LABEL/DEVICE/STREAM`. It would take
    /// the place of a device that the account of the label has sold.
    async fn refuse_imitation(&self) -> Result<(), Error> {
        let [first, device, _, ..] = *Vec::from_iter(self.name.split('/')) else { return Ok(()) };
        let Some(owner) = labels::find(first)? else { return Ok(()) };
        let Ok(pattern) = self.name.parse::<StreamFilter>() else { return Ok(()) };
        // The query itself reports an error of the node.
        let Ok(page) = self.streams(&pattern, None, Notes::NONE).await else { return Ok(()) };
        let own = self.callers(&self.name).await?;
        if page.streams.iter().all(|one| one.issuer == owner || own.contains(&one.issuer)) {
            return Ok(());
        }
        let name = &self.name;
        Err(Error::usage(format!(
            "{first} has no device {device}, and another account posts {name}"
        ))
        .with_code(codes::AMBIGUOUS)
        .next(format!("check the name, or select that account with {ISSUER:#}")))
    }

    /// A selector that needs no request.
    pub fn of_issuer(
        node: &NodeClient,
        name: &str,
        issuer: Option<Issuer>,
        key: Option<&Path>,
    ) -> Self {
        let registry = default_registry();
        let key = key.map(Path::to_owned).or_else(|| contexts::path("WEFT_KEY"));
        // A reader needs neither a key nor a registry.
        let user = address_of(key.as_deref()).ok();
        let caller = Caller {
            claims: DeviceNames::load(&registry).unwrap_or_default(),
            accounts: gateway_account(&registry).into_iter().chain(user).collect(),
            kind: OnceLock::new(),
        };
        Self { node: node.clone(), name: name.to_owned(), issuer, caller: caller.into() }
    }

    /// Whether the selected device can have `stream`.
    pub fn covers(&self, stream: &str) -> bool {
        let prefix = self.issuer.as_ref().and_then(|issuer| issuer.prefix.as_deref());
        stream.starts_with(prefix.unwrap_or_default())
    }

    /// Whether the node selects the signers, because the user has named no account.
    pub(crate) fn needs_resolution(&self) -> bool {
        self.issuer.as_ref().is_none_or(|issuer| issuer.owner.is_some())
    }

    /// The one account that the user has named.
    pub fn account(&self) -> Option<String> {
        let issuer = self.issuer.as_ref().filter(|issuer| issuer.owner.is_none())?;
        (issuer.address != ALL_ISSUERS).then(|| issuer.address.clone())
    }

    /// The account that the user has named, or the present signer of the named device.
    pub(crate) fn signer(&self) -> Option<&str> {
        let issuer = self.issuer.as_ref()?;
        (issuer.address != ALL_ISSUERS).then_some(&issuer.address)
    }

    /// A further line for the owner of the sensor of `page`, whose firmware may be the omitted
    /// issuer. `None` for other users.
    pub(super) fn signer_advice(&self, stream: &str, page: &TimePage) -> Option<String> {
        let owner = parse_address(page.resolution.as_ref()?.owner.as_deref()?).ok()?;
        let device: DeviceName = stream.split_once('/')?.0.parse().ok()?;
        self.caller.accounts.contains(&owner).then(|| {
            format!(
                "\n  if the firmware of {device} signs by itself, accept the address that it \
                 prints: weft device name {device} --signed-by ADDRESS\n  accept no other \
                 address, because it can be that of another company's {device}"
            )
        })
    }

    /// Keeps the sensor of `page` for later pages, because another node can have other issuers.
    pub fn pin(&mut self, page: &TimePage) {
        let owner = page.resolution.as_ref().and_then(|resolution| resolution.owner.clone());
        let selected = page.issuer.clone().map(|address| Issuer { address, prefix: None, owner });
        self.issuer = self.issuer.take().or(selected);
    }

    /// A page of the sensor that `stream` means. The issuer of `query` has no effect.
    pub async fn page(&self, stream: &str, query: &TimeQuery) -> Result<TimePage, ClientError> {
        self.filtered_page(stream, query, &SeriesFilter::default()).await
    }

    /// As [`Self::page`], for the series of `filter`.
    pub(super) async fn filtered_page(
        &self,
        stream: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
    ) -> Result<TimePage, ClientError> {
        let (scope, issuer) = self.scope(stream).await?;
        let query = TimeQuery { issuer, ..query.clone() };
        self.node.readings_of_series(&scope, stream, &query, filter).await
    }

    /// A page of the series of a stream or a pattern.
    pub(crate) async fn series(
        &self,
        name: &str,
        request: &SeriesRequest,
    ) -> Result<SeriesPage, ClientError> {
        let (scope, issuer) = self.scope(name).await?;
        let mut request = request.clone();
        request.issuer = issuer;
        self.node.series(&scope, name, &request).await
    }

    /// The wide table of a stream or a pattern.
    pub(super) async fn csv(
        &self,
        name: &str,
        query: &TimeQuery,
        filter: &SeriesFilter,
        columns: &[String],
        style: CellStyle,
    ) -> Result<CsvDownload, ClientError> {
        let (scope, issuer) = self.scope(name).await?;
        let query = TimeQuery { issuer, ..query.clone() };
        self.node.readings_csv(&scope, name, &query, filter, columns, style).await
    }

    /// Whether the node selects the same sensor for the pattern as for the name of `stream`. Only a
    /// request with that name can state a device that the registry of this machine has claimed.
    pub(super) fn resolves_in_pattern(&self, stream: &StreamSummary) -> bool {
        let name = stream.name.split_once('/').map(|(name, _)| name);
        let claimed = name.and_then(|name| self.caller.claims.address(name));
        let listed = stream.resolution.as_ref().and_then(|it| it.device.as_deref());
        self.issuer.is_some() || claimed.is_none() || claimed == listed
    }

    /// The scope and the issuer of a request for `name`.
    async fn scope(&self, name: &str) -> Result<(NameScope, Option<String>), ClientError> {
        Ok(match self.issuer.clone() {
            None => (NameScope::of_callers(self.callers(name).await?), None),
            Some(Issuer { owner: Some(owner), .. }) => (NameScope::of_owner(owner), None),
            Some(Issuer { address, .. }) => (NameScope::default(), Some(address)),
        })
    }

    /// A page without readings, which states the sensor and the issuers of `stream`.
    pub async fn look_up(&self, stream: &str) -> Result<TimePage, ClientError> {
        self.page(stream, &TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() }).await
    }

    /// The page after the cursor `after`, with the streams that match `pattern`.
    pub async fn streams(
        &self,
        pattern: &StreamFilter,
        after: Option<&str>,
        notes: Notes,
    ) -> Result<StreamPage, Error> {
        let covering = pattern.covering();
        let mut page = retry(after.is_some(), notes, || self.list(&covering, after)).await?;
        page.streams.retain(|stream| pattern.matches(&stream.name) && self.covers(&stream.name));
        Ok(page)
    }

    /// The pattern that the name stands for; `None` if the name selects one stream.
    ///
    /// A stream that is named like the pattern takes precedence only if the user or the named
    /// issuer has posted to it, because each account can create such a stream.
    pub async fn pattern(&self, is_forced: bool, notes: Notes) -> Option<StreamFilter> {
        let filter = wildcard_filter(&self.name)?;
        // A node whose time index is damaged still serves events.
        if is_forced || !self.is_own_stream().await.unwrap_or(false) {
            return Some(filter);
        }
        notes.note(&format!(
            "note: selected the stream that is named '{filter}'; {PATTERN} selects all matches"
        ));
        None
    }

    async fn is_own_stream(&self) -> Result<bool, ClientError> {
        let issuers = self.look_up(&self.name).await?.issuers;
        let own = match self.issuer.as_ref().filter(|issuer| issuer.address != ALL_ISSUERS) {
            Some(issuer) => vec![issuer.address.clone()],
            None => self.callers(&self.name).await?,
        };
        Ok(issuers.iter().any(|one| own.contains(&one.issuer)))
    }

    async fn list(
        &self,
        pattern: &StreamPattern,
        after: Option<&str>,
    ) -> Result<StreamPage, ClientError> {
        let scope = match self.issuer.as_ref().and_then(|issuer| issuer.owner.clone()) {
            Some(owner) => NameScope::of_owner(owner),
            None => NameScope::of_callers(self.callers(&self.name).await?),
        };
        self.node.streams_in(&scope, Some(pattern), after).await
    }

    /// The claimed device of `stream` in the registry, the gateway, and the user.
    async fn callers(&self, stream: &str) -> Result<Vec<String>, ClientError> {
        let Caller { claims, accounts, kind } = &*self.caller;
        if accounts.is_empty() && claims.claims().is_empty() {
            return Ok(Vec::new());
        }
        let network = match kind.get() {
            Some(known) => *known,
            None => self.node.kind().await?,
        };
        kind.get_or_init(|| network);
        let claimed = stream.split_once('/').and_then(|(name, _)| claims.address(name));
        // The registry can belong to a network of another kind.
        let device = claimed.and_then(|address| Address::parse(address, network).ok());
        Ok(device.iter().chain(accounts).map(|account| account.text(network)).collect())
    }
}

/// The error for a name that selects no sensor, with the candidates.
pub(super) fn ambiguity(stream: &str, page: &TimePage) -> Error {
    let cause = format!(
        "{stream} is ambiguous: {} accounts post to it, and no owner has published the name{}",
        page.issuer_count,
        candidates(page)
    );
    Error::usage(cause).with_code(codes::AMBIGUOUS).next(selection_advice())
}

/// One line for each listed issuer.
pub(super) fn candidates(page: &TimePage) -> String {
    let lines = page.issuers.iter().map(|one| {
        let issuer = labelled(&one.issuer);
        // A node counts a sealed batch as one, whatever number of readings it has.
        let count = one.readings;
        format!("\n  {issuer}  readings or batches: {count}, newest: {}", date(one.last_time))
    });
    Vec::from_iter(lines).concat()
}

pub(super) fn selection_advice() -> String {
    format!("select with {ISSUER:#} or {}", argument::ALL_ISSUERS)
}
