//! Name resolution: from `box-7` or `box-7/temp` to the device, the signing account and the stream.
//!
//! Invariant: a name resolves only through the registry of this machine, or through the published
//! names of the user and of accounts that the user wrote. Two matches are an error. Payments and
//! agreements depend on this, so a stranger's name never counts here, unlike in a query.

use std::path::{Path, PathBuf};

use weft_api::{NodeClient, TimeQuery, codes, names::PublishedName};
use weft_core::{
    address::{Address, NetworkKind},
    device::AccountRef,
    tx::StreamName,
};
use weft_registry::{DeviceName, Registry};
use weft_text::labels;

use super::names::{DeviceNames, default_registry, gateway_account};
use crate::{Error, account::address_of, files::contexts};

/// Resolves names for one user at one node.
#[derive(Clone)]
pub struct Resolver {
    node: NodeClient,
    kind: NetworkKind,
    registry: PathBuf,
    /// Key of the user, opened only for a name that the registry lacks.
    key: Option<PathBuf>,
    owners: Vec<Address>,
}

/// A device with a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sensor {
    pub name: DeviceName,
    /// The Device in the generation that got the name; `None` if the device is not claimed.
    pub device: Option<AccountRef>,
    /// The gateway that signs plain readings of the device.
    pub gateway: Option<Address>,
    /// The account that has published the name.
    pub owner: Option<Address>,
}

/// A stream of one account.
#[derive(Clone, Debug)]
pub struct Source {
    pub issuer: Address,
    pub stream: StreamName,
    /// The device of the stream, if the device has a name.
    pub sensor: Option<Sensor>,
}

/// The value of `--issuer`, or the device of `OWNER/DEVICE/STREAM`.
#[derive(Clone)]
pub struct Issuer {
    pub address: String,
    /// If a gateway signs: the beginning of the streams of the device, such as `box-7/`.
    pub prefix: Option<String>,
    /// The owner who has published the name. A node then also selects earlier signers.
    pub owner: Option<String>,
}

impl Issuer {
    /// All streams of one account.
    pub const fn of_address(address: String) -> Self {
        Self { address, prefix: None, owner: None }
    }
}

/// Resolves `--issuer` for a stream or pattern. An address or a label needs no request.
pub(crate) async fn issuer(
    node: &NodeClient,
    text: &str,
    stream: &str,
    key: Option<&Path>,
) -> Result<Issuer, Error> {
    if let Some(address) = labels::find(text)?.or_else(|| (text == "all").then(|| text.into())) {
        return Ok(Issuer::of_address(address));
    }
    let resolver = Resolver::connect(node, key).await?;
    let sensor = resolver.sensor(text).await?;
    let signer = resolver.signer(&sensor, stream).await?;
    Ok(if Some(signer) == sensor.gateway || sensor.has_stream(stream) {
        sensor.issuer(signer, resolver.kind)
    } else {
        Issuer::of_address(signer.text(resolver.kind))
    })
}

/// Splits `OWNER/DEVICE/STREAM` into `DEVICE/STREAM` and its device; `None` for a short name. A
/// label is an owner only if its account has published the device.
pub async fn full_name<'a>(
    node: &NodeClient,
    text: &'a str,
) -> Result<Option<(&'a str, Issuer)>, Error> {
    let Some((first, stream)) = text.split_once('/') else { return Ok(None) };
    let Some((name, _)) = stream.split_once('/') else { return Ok(None) };
    let Some(owner) = labels::find(first)? else { return Ok(None) };
    let resolver = Resolver::connect(node, None).await?;
    let sensor = resolver.only(resolver.published(&resolver.parse(&owner)?, name).await?)?;
    let Some(sensor) = sensor else {
        return if owner == first { Err(unknown(&format!("{first}/{name}"))) } else { Ok(None) };
    };
    let signer = resolver.signer(&sensor, stream).await?;
    Ok(Some((stream, sensor.issuer(signer, resolver.kind))))
}

/// The address of an address, a label or a device. The node validates all other text.
pub(crate) async fn account(
    node: &NodeClient,
    text: &str,
    key: Option<&Path>,
) -> Result<String, Error> {
    if let Some(address) = labels::find(text)? {
        return Ok(address);
    }
    let resolver = Resolver::connect(node, key).await?;
    let is_device = match text.parse() {
        Ok(name) => resolver.find(&name).await?.is_some(),
        Err(_) => text.contains('/'),
    };
    if !is_device {
        return labels::resolve(text);
    }
    Ok(resolver.account(text).await?.text(resolver.kind))
}

/// As [`account`]. A visitor knows a shop only by the name that its node states, so that name
/// counts too. An own label takes precedence.
pub(crate) async fn seller(
    node: &NodeClient,
    text: &str,
    key: Option<&Path>,
) -> Result<String, Error> {
    if let Some(address) = labels::find(text)? {
        return Ok(address);
    }
    let shop = node.currency().await;
    let Some(shop_address) = shop.account else { return account(node, text, key).await };
    if shop.seller.as_deref() == Some(text) {
        return Ok(shop_address);
    }
    // A site refuses a visitor's search for the names of devices.
    let is_unknown = |found: &Result<String, Error>| match found {
        Ok(address) => address == text,
        Err(error) => error.code() == Some(codes::UNAUTHORIZED),
    };
    let found = account(node, text, key).await;
    if !is_unknown(&found) {
        return found;
    }
    let name = shop.seller.map(|name| format!("the name of this shop, {name:?}, or "));
    let name = name.unwrap_or_default();
    Err(Error::usage(format!("the seller {text:?} is unknown"))
        .next(format!("write {name}an address that `weft market list` shows")))
}

impl Sensor {
    fn published(PublishedName { name, owner, device, signer, .. }: PublishedName) -> Option<Self> {
        let gateway = (signer != device.address).then_some(signer);
        Some(Self { name: name.parse().ok()?, device: Some(device), gateway, owner: Some(owner) })
    }

    /// The streams `NAME/*` of the device.
    fn issuer(&self, signer: Address, kind: NetworkKind) -> Issuer {
        let owner = self.owner.map(|owner| owner.text(kind));
        Issuer { address: signer.text(kind), prefix: Some(format!("{}/", self.name)), owner }
    }

    /// Whether `stream` begins with the name of the device.
    pub(crate) fn has_stream(&self, stream: &str) -> bool {
        stream.split_once('/').is_some_and(|(first, _)| first == self.name.as_str())
    }

    /// The accounts that can post `stream` for this device, the gateway first.
    fn series<'a>(&self, stream: &'a str) -> Vec<(Address, &'a str)> {
        let gateway = self.gateway.filter(|_| self.has_stream(stream));
        let accounts = gateway.into_iter().chain(self.device.map(|device| device.address));
        accounts.map(|account| (account, stream)).collect()
    }

    fn no_signer(&self) -> Error {
        let name = &self.name;
        if self.gateway.is_some() {
            return Error::usage(format!("{name} posts only to streams that begin with {name}/"))
                .next(format!("list them with `weft streams '{name}/*'`"));
        }
        Error::usage(format!("the gateway of {name} is unknown"))
            .next("start the gateway, or write its address in place of the name")
    }
}

impl Resolver {
    /// `registry` and `key` are the arguments of the command, if it has them.
    pub fn new(
        node: &NodeClient,
        kind: NetworkKind,
        registry: Option<&Path>,
        key: Option<&Path>,
    ) -> Self {
        let registry = registry.map_or_else(default_registry, Path::to_owned);
        let key = key.map(Path::to_owned).or_else(|| contexts::path("WEFT_KEY"));
        Self { node: node.clone(), kind, registry, key, owners: Vec::new() }
    }

    /// A resolver with the default registry.
    pub async fn connect(node: &NodeClient, key: Option<&Path>) -> Result<Self, Error> {
        Ok(Self::new(node, node.kind().await?, None, key))
    }

    /// The key of the user; `None` for the default key file.
    pub(crate) fn into_key(self) -> Option<PathBuf> {
        self.key
    }

    /// Also searches the devices of `owners`, which the user must have written.
    pub(crate) fn with_owners(mut self, owners: &[Address]) -> Self {
        self.owners.extend(owners);
        self
    }

    /// Resolves an address, a label, `NAME` or `OWNER/NAME`. Refuses the name of a sold device.
    pub async fn account(&self, text: &str) -> Result<Address, Error> {
        if let Some(address) = self.written(text)? {
            return Ok(address);
        }
        let device = self.sensor(text).await?.device.ok_or_else(|| {
            Error::usage(format!("{text} is not claimed, so it has no account"))
                .next(format!("for a sensor without a key, run `weft device claim {text} --plain`"))
        })?;
        let address = device.address.text(self.kind);
        if self.node.device(&address).await?.generation > device.generation {
            return Err(Error::usage(format!("{text} was sold"))
                .next(format!("write its address {address}")));
        }
        Ok(device.address)
    }

    /// Resolves `NAME`, `OWNER/NAME`, or the address or label of a device with a name.
    pub async fn sensor(&self, text: &str) -> Result<Sensor, Error> {
        let found = match (text.split_once('/'), self.written(text)?, text.parse()) {
            (Some((owner, name)), ..) => {
                let owner = self.written(owner)?.ok_or_else(|| unknown(text))?;
                self.only(self.published(&owner, name).await?)?
            }
            (None, Some(address), _) => self.sensor_at(&address).await?,
            (None, None, Ok(name)) => self.find(&name).await?,
            (None, None, Err(_)) => None,
        };
        found.ok_or_else(|| unknown(text))
    }

    /// The device `name` of this machine, of the user, or of the added owners.
    pub async fn find(&self, name: &DeviceName) -> Result<Option<Sensor>, Error> {
        let local = self.local(name).await?;
        let is_claimed = local.as_ref().is_some_and(|local| local.device.is_some());
        let user = if is_claimed { None } else { address_of(self.key.as_deref()).ok() };
        let mut found = Vec::new();
        for owner in user.iter().chain(&self.owners) {
            found.extend(self.published(owner, name.as_str()).await?);
        }
        // An entry of the registry without a claim is the device that is published for its gateway.
        let local = local
            .filter(|local| is_claimed || found.iter().all(|one| one.gateway != local.gateway));
        self.only(local.into_iter().chain(found).collect())
    }

    /// The device at `address`, if its owner or this machine has named it.
    pub async fn sensor_at(&self, address: &Address) -> Result<Option<Sensor>, Error> {
        let text = address.text(self.kind);
        if let Some(published) = self.node.name_of(&text).await? {
            return Ok(Sensor::published(published));
        }
        match DeviceNames::load(&self.registry)?.name(&text) {
            Some(name) => self.local(name).await,
            None => Ok(None),
        }
    }

    /// Resolves `NAME/STREAM`, `OWNER/NAME/STREAM` or `ACCOUNT/STREAM`. The stream of a device has
    /// the signer of its record: the owner can post under the same name, as a seller does.
    pub async fn source(&self, text: &str) -> Result<Source, Error> {
        let (first, rest) =
            text.split_once('/').filter(|(_, rest)| !rest.is_empty()).ok_or_else(|| {
                Error::usage(format!("{text:?} names no stream"))
                    .next("write DEVICE/STREAM, such as box-7/temp")
            })?;
        let (sensor, stream) = match self.written(first)? {
            None => (Some(self.sensor(first).await?), text),
            Some(account) => (self.sensor_below(&account, rest).await?, rest),
        };
        let mut series = sensor.as_ref().map_or_else(Vec::new, |sensor| sensor.series(stream));
        // A device that signs by itself need not begin its streams with its name.
        let device = sensor.as_ref().and_then(|sensor| sensor.device).map(|device| device.address);
        series.extend(device.zip(stream.split_once('/').map(|(_, below)| below)));
        series.extend(self.written(first)?.filter(|_| sensor.is_none()).map(|one| (one, rest)));
        let Some((issuer, stream)) = self.select(&series).await? else {
            return Err(sensor.map_or_else(|| unknown(text), |sensor| sensor.no_signer()));
        };
        Ok(Source { issuer, stream: StreamName::parse(stream).map_err(Error::usage)?, sensor })
    }

    /// The device whose name begins `stream`, if `account` is that device or its owner.
    async fn sensor_below(&self, account: &Address, stream: &str) -> Result<Option<Sensor>, Error> {
        let Some((name, _)) = stream.split_once('/') else { return Ok(None) };
        match self.sensor_at(account).await? {
            Some(sensor) => Ok(sensor.has_stream(stream).then_some(sensor)),
            None => self.only(self.published(account, name).await?),
        }
    }

    /// The account that signs `stream`. For a pattern: the usual signer.
    async fn signer(&self, sensor: &Sensor, stream: &str) -> Result<Address, Error> {
        let own = sensor.device.map(|device| device.address);
        let signer = match (Some(stream).filter(|stream| !stream.contains(['*', '#', '+'])), own) {
            (Some(stream), _) => self.select(&sensor.series(stream)).await?.map(|(one, _)| one),
            (None, Some(own))
                if sensor.owner.is_none() && self.has_posted(&own, &sensor.name).await? =>
            {
                Some(own)
            }
            (None, own) => sensor.gateway.or(own),
        };
        signer.ok_or_else(|| sensor.no_signer())
    }

    /// Whether `account` has posted to a stream that begins with `name`.
    pub async fn has_posted(&self, account: &Address, name: &DeviceName) -> Result<bool, Error> {
        let pattern = format!("{name}/*").parse().map_err(Error::usage)?;
        let page = self.node.streams(Some(&pattern), None).await?;
        let account = account.text(self.kind);
        Ok(page.streams.iter().flat_map(|stream| &stream.issuers).any(|one| one.issuer == account))
    }

    /// The first series with a reading, or else the first one.
    async fn select<'a>(
        &self,
        series: &[(Address, &'a str)],
    ) -> Result<Option<(Address, &'a str)>, Error> {
        for &(account, stream) in if series.len() > 1 { series } else { &[] } {
            let issuer = Some(account.text(self.kind));
            let query = TimeQuery { issuer, last: Some(1), ..TimeQuery::default() };
            match self.node.readings_by_time(stream, &query).await {
                Ok(page) if !page.readings.is_empty() => return Ok(Some((account, stream))),
                // The reader token of the user need not open each of the streams.
                Err(error) if error.problem().is_none() || error.is_transient() => {
                    return Err(error.into());
                }
                Ok(_) | Err(_) => {}
            }
        }
        Ok(series.first().copied())
    }

    /// The account of an address or a label.
    fn written(&self, text: &str) -> Result<Option<Address>, Error> {
        let address = labels::find(text)?;
        address.map(|address| self.parse(&address)).transpose()
    }

    fn parse(&self, address: &str) -> Result<Address, Error> {
        crate::addresses::parse(address, self.kind, |error| {
            Error::usage(format!("{address:?} is no name, label or address: {error}"))
                .next("copy the address again")
        })
    }

    async fn local(&self, name: &DeviceName) -> Result<Option<Sensor>, Error> {
        // The registry may belong to the user of the service. Its claims are readable for all.
        let is_listed =
            Registry::load(&self.registry).is_ok_and(|all| all.devices.contains_key(name));
        let gateway = is_listed.then(|| gateway_account(&self.registry)).flatten();
        let mut sensor = Sensor { name: name.clone(), device: None, gateway, owner: None };
        let names = DeviceNames::load(&self.registry)?;
        let Some(claim) = names.claims().get(name) else { return Ok(is_listed.then_some(sensor)) };
        sensor.device =
            Some(AccountRef { address: self.parse(&claim.address)?, generation: claim.generation });
        let published = self.node.name_of(&claim.address).await?.and_then(Sensor::published);
        Ok(published
            .filter(|one| one.name == *name && one.device == sensor.device)
            .or(Some(sensor)))
    }

    async fn published(&self, owner: &Address, name: &str) -> Result<Vec<Sensor>, Error> {
        let names = self.node.names_by(&owner.text(self.kind)).await?;
        Ok(names.into_iter().filter(|one| one.name == name).filter_map(Sensor::published).collect())
    }

    fn only(&self, mut found: Vec<Sensor>) -> Result<Option<Sensor>, Error> {
        found.dedup_by_key(|sensor| sensor.device);
        let [first, second, ..] = found.as_slice() else { return Ok(found.pop()) };
        let [one, other] = [first, second].map(|sensor| match sensor.device {
            Some(device) => device.address.text(self.kind),
            None => format!("a device of {}", self.registry.display()),
        });
        let name = &first.name;
        Err(Error::usage(format!("{name} is ambiguous: it names {one} and {other}"))
            .with_code(codes::AMBIGUOUS)
            .next(format!("write OWNER/{name}, or the address of the device")))
    }
}

fn unknown(text: &str) -> Error {
    Error::usage(format!("{text:?} is neither an address nor a label nor a known device")).next(
        "see `weft device list` and `weft label list`; a device of another account is OWNER/NAME, \
         with the address or label of its owner",
    )
}
