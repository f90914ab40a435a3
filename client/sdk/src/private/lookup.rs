//! Lookup of a private device and its endpoint at a gateway or a site, over its URL.
//!
//! Invariant: a received Grant selects a device only if a partner of the user's site gave it.

use std::path::Path;

use weft_api::{FixedPeer, NodeClient, content::foreign};
use weft_core::{address::Address, tx::StreamName};
use weft_registry::{DeviceName, parse_address};
use weft_site_api::{
    SiteClient,
    api::{ListedPartner, ListedShare, SiteStatus},
};

use super::share::SavedShare;
use crate::{
    Error, ErrorKind, Notes, Settings,
    devices::{names::is_url, registry::RegistryAccess},
    site::finder,
};

/// A claimed device of the user's gateway.
pub(super) enum OwnDevice {
    /// The place of its private readings.
    Private(SavedShare),
    /// The ledger has all of its readings.
    Public,
}

/// The user's own device `name`, unless `signer` is another gateway. `None` also if a separate
/// gateway does not answer, because public readings need no gateway.
pub(super) async fn own(
    url: &Path,
    name: &DeviceName,
    signer: Option<&str>,
) -> Result<Option<OwnDevice>, Error> {
    unless_unknown(url, ask_for_own(url, name, signer).await)
}

/// The account that issues the batches of the private stream `OWNER/stream`, if the gateway or the
/// site at `url` knows it. The published signer of the name can be a sensor instead.
pub(crate) async fn gateway_of(
    node: &NodeClient,
    url: &Path,
    owner: Option<&str>,
    stream: &str,
) -> Result<Option<String>, Error> {
    let Some(owner) = owner.filter(|_| is_url(url)) else { return Ok(None) };
    unless_unknown(url, Box::pin(ask_for_gateway(node, url, owner, stream)).await)
}

async fn ask_for_gateway(
    node: &NodeClient,
    url: &Path,
    owner: &str,
    stream: &str,
) -> Result<Option<String>, Error> {
    if let Some(site) = site_at(url) {
        let mut cards = site.members().await?.into_iter().filter_map(|member| member.card);
        if let Some(card) = cards.find(|card| card.owner == owner) {
            return Ok(Some(card.gateway));
        }
    }
    let first = stream.split('/').next().unwrap_or_default();
    let Ok(name) = first.parse::<DeviceName>() else { return Ok(None) };
    let registry = open_registry(url)?;
    let claim = registry.record(&name).await?.and_then(|record| record.claim);
    let Some(claim) = claim else { return Ok(None) };
    let kind = node.kind().await?;
    if node.device(&claim.address).await?.owner.text(kind) != owner {
        return Ok(None);
    }
    Ok(registry.account().await?.map(|account| account.text(kind)))
}

/// Turns a failed lookup into `None`, unless a site has not answered.
fn unless_unknown<T>(url: &Path, found: Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    match found {
        // After a lost answer of a site, a shared or bought device could take the name.
        Err(error) if error.kind() == ErrorKind::Unreachable && site_at(url).is_some() => {
            Err(error)
        }
        found => Ok(found.unwrap_or_default()),
    }
}

async fn ask_for_own(
    url: &Path,
    name: &DeviceName,
    signer: Option<&str>,
) -> Result<Option<OwnDevice>, Error> {
    let registry = open_registry(url)?;
    let Some(record) = registry.record(name).await? else { return Ok(None) };
    let Some(claim) = &record.claim else { return Ok(None) };
    let device = claim.address.clone();
    if !registry.is_selected_by(signer).await {
        return Ok(None);
    }
    if !record.has_private_readings() {
        return Ok(Some(OwnDevice::Public));
    }
    let gateway = registry.own_endpoint().await?;
    Ok(Some(OwnDevice::Private(SavedShare { device, grant: None, gateway })))
}

/// Whether the short name `stream` means a device of the site at `url`, and not what the user has
/// bought under that name from another company.
pub(super) async fn hides_seller(
    url: &Path,
    stream: &StreamName,
    seller: &str,
) -> Result<bool, Error> {
    let Some(site) = site_at(url) else { return Ok(false) };
    let first = stream.as_str().split('/').next().unwrap_or_default();
    let Ok(name) = first.parse() else { return Ok(false) };
    if own(url, &name, None).await?.is_none() {
        return Ok(false);
    }
    let status: SiteStatus = site.get(&["status"]).await?;
    Ok(status.owner != seller)
}

/// The endpoint of the partner who shares `device` with the site at `url`, or else that of `url`.
pub(super) async fn endpoint(url: &Path, device: Option<Address>) -> Result<FixedPeer, Error> {
    if let Some((site, device)) = site_at(url).zip(device) {
        let shares: Vec<ListedShare> = site.get(&["shares"]).await?;
        let is_source = |it: &&ListedShare| it.received && parse_address(&it.address) == Ok(device);
        if let Some(share) = shares.iter().find(is_source) {
            let partners = site.members().await?;
            let partner = partners.into_iter().find(|partner| partner.name == share.partner);
            if let Some(card) = partner.and_then(|partner| partner.card) {
                return Ok(card.readers);
            }
        }
    }
    open_registry(url)?.own_endpoint().await
}

/// The name of the partner of the site at `url` that has this gateway.
pub(crate) async fn partner_of(url: &Path, gateway: Address) -> Option<String> {
    let partners = site_at(url)?.members().await.ok()?;
    let has_gateway = |partner: &ListedPartner| {
        partner.card.as_ref().is_some_and(|card| parse_address(&card.gateway) == Ok(gateway))
    };
    partners.into_iter().find(has_gateway).map(|partner| partner.name)
}

fn site_at(url: &Path) -> Option<SiteClient> {
    finder::selected_site(&Settings { devices: Some(url.to_owned()), ..Settings::default() })
}

fn open_registry(url: &Path) -> Result<RegistryAccess, Error> {
    let settings = Settings { devices: Some(url.to_owned()), ..Settings::default() };
    RegistryAccess::open(&settings.complete()?, Notes::NONE)
}

/// The place of the device `name` that a partner has shared with the site at `url`. `signer` is the
/// gateway of the partner, if the user has named one.
pub(super) async fn received(
    url: &Path,
    name: &DeviceName,
    signer: Option<&str>,
) -> Result<Option<SavedShare>, Error> {
    let Some(site) = site_at(url) else { return Ok(None) };
    let shares: Vec<ListedShare> = site.get(&["shares"]).await?;
    let partners = site.members().await?;
    let mut found = Vec::new();
    for share in shares.into_iter().filter(|it| it.received && it.device == name.as_str()) {
        let partner = partners.iter().find(|partner| partner.name == share.partner);
        let Some(card) = partner.and_then(|partner| partner.card.as_ref()) else { continue };
        if signer.is_none_or(|signer| signer == card.gateway) {
            let gateway = card.readers.clone();
            found.push((share.partner, SavedShare { device: share.address, grant: None, gateway }));
        }
    }
    if let [(first, _), (second, _), ..] = found.as_slice() {
        let cause = format!("{first} and {second} both share a device {name}");
        return Err(Error::usage(foreign::line(&cause))
            .next(format!("name the partner, as in {first}/{name}/temp")));
    }
    Ok(found.pop().map(|(_, share)| share))
}
