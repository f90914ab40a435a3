//! Name resolution: the one rule that selects the sensor of a stream name, for all routes.
//!
//! A name means, in this order: the owner or issuer of the request; the caller's own device; at a
//! site, the device or the readings of its owner; the oldest published name; the only issuer.
//! Otherwise the name is ambiguous, and selects nothing.
//!
//! Invariant: the meaning of a published name depends on ledger state alone, never on readings.

use std::sync::Arc;

use weft_api::names::{PublishedName, is_device_name};
use weft_core::{
    address::{Address, NetworkKind},
    device::{AccountRef, Device},
    machine::Archive,
    time::Time,
};
use weft_storage::time_index::TimeIndex;

use crate::{
    api::http::problem::{ApiResult, Problem},
    pipeline::indexer::NameIndex,
};

/// Maximum number of addresses in `caller`. More are refused.
const CALLERS_MAX: usize = 4;

/// Number of the newest Grants of a name whose signers count.
const SIGNERS_MAX: usize = 16;

/// The parameters of a request that select a sensor.
#[derive(Clone, Default)]
pub(crate) struct NameRequest {
    pub(crate) issuers: Issuers,
    owner: Option<Address>,
    callers: Vec<Address>,
    /// For a grant token: the only sensor that a name can mean.
    granted: Option<Arc<GrantedSensor>>,
}

/// The device of a grant token, with the other accounts that sign for it.
///
/// Each owner can publish any name with any signer. So a signer counts only if it has confirmed
/// the name, or if it is the owner.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GrantedSensor {
    device: AccountRef,
    owner: Address,
    /// The published name.
    name: Option<String>,
    /// The signers of the streams `NAME/*`, the present one first. The device is always among them.
    signers: Vec<Signer>,
}

/// The parameter `issuer`.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum Issuers {
    #[default]
    Default,
    One(Address),
    Device(String),
    All,
}

/// The rule that decided the meaning of a name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResolvedBy {
    /// The request names the owner or the issuer.
    Request,
    /// The caller owns or is the device, or has posted to the stream.
    Caller,
    /// The owner of this site has posted to the stream, and has no device of that name.
    Site,
    /// The oldest published name.
    OldestName,
    /// The name is not published, and one account posts to the stream.
    OnlyIssuer,
    /// The name is not published, and several accounts post to the stream. None is selected.
    Ambiguous,
    /// The name is not published, and this node has no readings of the stream.
    Unknown,
}

impl ResolvedBy {
    /// The value of the field `by`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Caller => "caller",
            Self::Site => "site",
            Self::OldestName => "oldest_name",
            Self::OnlyIssuer => "only_issuer",
            Self::Ambiguous => "ambiguous",
            Self::Unknown => "unknown",
        }
    }
}

/// The meaning of a stream name.
pub(crate) struct Meaning {
    pub(crate) by: ResolvedBy,
    pub(crate) device: Option<NamedDevice>,
    /// The present signer comes first. Empty for all issuers.
    pub(crate) signers: Vec<Signer>,
}

/// An account whose readings count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Signer {
    pub(crate) account: Address,
    /// Ledger time at which the owner named the next signer.
    pub(crate) until: Option<Time>,
}

/// A device with a published name.
#[derive(Clone)]
pub(crate) struct NamedDevice {
    name: String,
    pub(crate) owner: Address,
    pub(crate) account: AccountRef,
    names: Arc<NameIndex>,
}

/// The state from which names are resolved.
pub(crate) struct Resolver<'a> {
    pub(crate) archive: Archive<'a>,
    pub(crate) index: &'a TimeIndex,
    pub(crate) names: &'a Arc<NameIndex>,
    pub(crate) kind: NetworkKind,
    /// The owner of the site that this node is part of.
    pub(crate) site_owner: Option<Address>,
}

impl NameRequest {
    /// Parses the parameters `issuer`, `owner` and `caller`.
    pub(crate) fn parse(
        [issuer, owner, caller]: [&Option<String>; 3],
        kind: NetworkKind,
    ) -> ApiResult<Self> {
        let address = |text: &str| Address::parse(text, kind).map_err(Problem::address);
        let callers = caller.iter().flat_map(|text| text.split(',')).map(address);
        let mut request = Self { callers: callers.collect::<ApiResult<_>>()?, ..Self::default() };
        if request.callers.len() > CALLERS_MAX {
            let detail = format!("caller has too many addresses; list at most {CALLERS_MAX}");
            return Err(Problem::parameter(detail));
        }
        request.issuers = match issuer.as_deref() {
            None => Issuers::Default,
            Some("all") => Issuers::All,
            Some(text) if is_device_name(text) => Issuers::Device(text.to_owned()),
            Some(text) => match text.split_once('/') {
                Some((owner, name)) => {
                    request.owner = Some(address(owner)?);
                    Issuers::Device(name.to_owned())
                }
                None => Issuers::One(address(text)?),
            },
        };
        owner.iter().try_for_each(|owner| request.set_owner(address(owner)?))?;
        Ok(request)
    }

    /// Limits the request to `sensor`; `None` if the request names another owner or issuer.
    pub(crate) fn within(&self, sensor: &Arc<GrantedSensor>) -> Option<Self> {
        let issuers = match &self.issuers {
            Issuers::Default => Issuers::Default,
            Issuers::Device(name) if sensor.name.as_ref() == Some(name) => Issuers::Default,
            Issuers::One(issuer) if sensor.signers.iter().any(|one| one.account == *issuer) => {
                Issuers::One(*issuer)
            }
            _ => return None,
        };
        let is_own = self.owner.is_none_or(|owner| owner == sensor.owner);
        is_own.then(|| Self { issuers, granted: Some(sensor.clone()), ..Self::default() })
    }

    /// Gives precedence to the devices and readings of `callers`.
    pub(crate) fn of_callers(callers: Vec<Address>) -> Self {
        Self { callers, ..Self::default() }
    }

    /// Takes the owner of `OWNER/DEVICE/STREAM`, and returns the name or pattern of the stream. An
    /// address and a further level are too long for a stream name, so both forms never collide.
    pub(crate) fn take_owner<'a>(
        &mut self,
        name: &'a str,
        kind: NetworkKind,
    ) -> ApiResult<&'a str> {
        let Some((first, stream)) = name.split_once('/') else { return Ok(name) };
        let Ok(owner) = Address::parse(first, kind) else { return Ok(name) };
        self.set_owner(owner).map(|()| stream)
    }

    /// Whether the request names an owner or a device.
    pub(crate) const fn names_device(&self) -> bool {
        self.owner.is_some() || matches!(self.issuers, Issuers::Device(_))
    }

    /// Whether the request leaves the choice of the sensor to the node.
    pub(crate) const fn is_default(&self) -> bool {
        self.owner.is_none() && matches!(self.issuers, Issuers::Default)
    }

    /// The address that the request names as issuer.
    pub(crate) const fn issuer(&self) -> Option<Address> {
        if let Issuers::One(issuer) = self.issuers { Some(issuer) } else { None }
    }

    fn set_owner(&mut self, owner: Address) -> ApiResult<()> {
        if matches!(self.issuers, Issuers::One(_) | Issuers::All) {
            return Err(Problem::parameter("an owner selects the issuer; omit one of both"));
        }
        if self.owner.replace(owner).is_some_and(|other| other != owner) {
            return Err(Problem::parameter("the request names two owners; omit one"));
        }
        Ok(())
    }
}

impl Resolver<'_> {
    /// Applies the rule. `None` if the named owner has published no device for `stream`.
    pub(crate) fn resolve(
        &self,
        stream: &str,
        request: &NameRequest,
    ) -> ApiResult<Option<Meaning>> {
        if let Some(sensor) = &request.granted {
            return Ok(Some(sensor.meaning(stream, request.issuer(), self.names)));
        }
        let of_device = |by, device: NamedDevice| Meaning {
            by,
            signers: device.signers(stream),
            device: Some(device),
        };
        let of_account = |by, account: Option<Address>| {
            let signers = Vec::from_iter(account.map(|account| Signer { account, until: None }));
            Ok(Some(Meaning { by, device: None, signers }))
        };
        let name = device_name(stream);
        match &request.issuers {
            Issuers::Default if request.owner.is_none() => {}
            Issuers::Default => {
                let device = self.device(name, request);
                return Ok(device.map(|device| of_device(ResolvedBy::Request, device)));
            }
            Issuers::Device(_) => {
                let device = self.named_device(Some(stream), request)?;
                return Ok(Some(of_device(ResolvedBy::Request, device)));
            }
            Issuers::One(_) | Issuers::All => {
                return of_account(ResolvedBy::Request, request.issuer());
            }
        }
        if let Some(device) = self.own_device(name, request) {
            return Ok(Some(of_device(ResolvedBy::Caller, device)));
        }
        for caller in &request.callers {
            if self.index.series(stream, caller)?.is_some() {
                return of_account(ResolvedBy::Caller, Some(*caller));
            }
        }
        let device = self.default_device(name);
        if let Some(owner) = self.site_owner
            && device.as_ref().is_none_or(|device| device.owner != owner)
            && self.index.series(stream, &owner)?.is_some()
        {
            return of_account(ResolvedBy::Site, Some(owner));
        }
        if let Some(device) = device {
            return Ok(Some(of_device(ResolvedBy::OldestName, device)));
        }
        match self.index.issuers(stream, 2)?.as_slice() {
            [] => of_account(ResolvedBy::Unknown, None),
            [only] => of_account(ResolvedBy::OnlyIssuer, Some(only.issuer)),
            _ => of_account(ResolvedBy::Ambiguous, None),
        }
    }

    /// The device that a request names by its owner or as issuer.
    pub(crate) fn named_device(
        &self,
        stream: Option<&str>,
        request: &NameRequest,
    ) -> ApiResult<NamedDevice> {
        let name = match (&request.issuers, stream) {
            (Issuers::Device(name), _) => name.as_str(),
            (_, Some(stream)) => device_name(stream),
            (_, None) => {
                return Err(Problem::parameter("owner needs a device; set stream or issuer"));
            }
        };
        self.device(name, request).ok_or_else(|| self.unpublished(name, request))
    }

    /// The error for a device name that the request cannot select.
    pub(crate) fn unpublished(&self, name: &str, request: &NameRequest) -> Problem {
        Problem::parameter(match request.owner.map(|owner| owner.text(self.kind)) {
            Some(owner) => {
                format!("{owner} has published no device {name:?}; see /v1/devices?owner={owner}")
            }
            None => format!("{name:?} is neither an address nor a published name; see /v1/devices"),
        })
    }

    fn device(&self, name: &str, request: &NameRequest) -> Option<NamedDevice> {
        match request.owner {
            Some(owner) => self.oldest(name, |one| one.owner == owner),
            None => self.own_device(name, request).or_else(|| self.default_device(name)),
        }
    }

    /// A dashboard names no caller, and must not get the freezer of a partner in place of its own.
    fn default_device(&self, name: &str) -> Option<NamedDevice> {
        let of_site = self.site_owner.and_then(|owner| self.oldest(name, |one| one.owner == owner));
        of_site.or_else(|| self.oldest(name, |_| true))
    }

    /// A signer is no caller here: each owner can state any signer.
    fn own_device(&self, name: &str, request: &NameRequest) -> Option<NamedDevice> {
        let of = |caller: &Address| {
            self.oldest(name, |one| one.owner == *caller || one.device.address == *caller)
        };
        request.callers.iter().find_map(of)
    }

    fn oldest(
        &self,
        name: &str,
        is_wanted: impl Fn(&PublishedName) -> bool,
    ) -> Option<NamedDevice> {
        let found = self.names.oldest(name, is_wanted, |device| self.archive.generation(device))?;
        Some(NamedDevice {
            name: name.to_owned(),
            owner: found.owner,
            account: found.device,
            names: self.names.clone(),
        })
    }
}

impl GrantedSensor {
    pub(crate) fn of(device: &Device, archive: Archive<'_>, names: &Arc<NameIndex>) -> Self {
        let account = device.reference();
        let owner = device.owner;
        let own = Signer { account: device.id, until: None };
        let mut sensor = Self { device: account, owner, name: None, signers: vec![own] };
        let statements = names.of_device(&device.id);
        let Some(newest) = statements.iter().rfind(|one| one.device == account) else {
            return sensor;
        };
        let name = &newest.name;
        let limit = |signer: Signer| {
            if [device.id, owner].contains(&signer.account) {
                return Some(signer);
            }
            let is_stated = |one: &PublishedName| one.name == *name && one.signer == signer.account;
            let own = statements.iter().filter(|one| one.device == account && is_stated(one));
            let confirmed = own.filter_map(|one| archive.confirmation(&one.grant)).max()?;
            // A gateway cannot withdraw a confirmation, but it can give the name to another device.
            let is_successor = |one: &PublishedName| {
                is_stated(one) && archive.confirmation(&one.grant) > Some(confirmed)
            };
            let successor = names.oldest(name, is_successor, |device| archive.generation(device));
            let passed = successor.map(|one| one.created.max(confirmed));
            Some(Signer { until: signer.until.into_iter().chain(passed).min(), ..signer })
        };
        let named = NamedDevice { name: name.clone(), owner, account, names: names.clone() };
        sensor.signers = named.signers(&format!("{name}/")).into_iter().filter_map(limit).collect();
        sensor.name = Some(name.clone());
        sensor
    }

    /// The meaning of `stream`, with only the readings of `issuer` if the request names one.
    fn meaning(&self, stream: &str, issuer: Option<Address>, names: &Arc<NameIndex>) -> Meaning {
        let name = self.name.as_ref().filter(|name| *name == device_name(stream));
        let counts = |signer: &Signer| {
            (name.is_some() || signer.account == self.device.address)
                && issuer.is_none_or(|issuer| issuer == signer.account)
        };
        let device = name.map(|name| NamedDevice {
            name: name.clone(),
            owner: self.owner,
            account: self.device,
            names: names.clone(),
        });
        let signers = self.signers.iter().copied().filter(counts).collect();
        Meaning { by: ResolvedBy::Request, device, signers }
    }
}

impl NamedDevice {
    /// Whether a reading counts. A reading without a commit needs the present signer.
    pub(crate) fn admits(&self, stream: &str, issuer: Address, committed: Option<Time>) -> bool {
        let is_in_time = |until| committed.is_some_and(|committed| committed <= until);
        let counts = |one: &Signer| one.account == issuer && one.until.is_none_or(is_in_time);
        self.signers(stream).iter().any(counts)
    }

    /// The stated signers count for the streams `NAME/*`, and the device counts for each stream.
    fn signers(&self, stream: &str) -> Vec<Signer> {
        let device = self.account.address;
        let statements = self.names.of_device(&device);
        let has_stream = device_name(stream) == self.name;
        let stated = statements
            .iter()
            .rev()
            .filter(|one| has_stream && one.name == self.name && one.device == self.account);
        let mut signers = Vec::<Signer>::new();
        let mut add = |account, until: Option<Time>| {
            if signers.iter().all(|known| known.account != account) {
                signers.push(Signer { account, until: until.filter(|_| account != device) });
            }
        };
        let mut until = None;
        for statement in stated.take(SIGNERS_MAX) {
            add(statement.signer, until.replace(statement.created));
        }
        add(device, None);
        signers
    }
}

/// The first level of a stream name with several levels; otherwise empty, as no device name is.
pub(crate) fn device_name(stream: &str) -> &str {
    stream.split_once('/').map_or("", |(first, _)| first)
}
