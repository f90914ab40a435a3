//! Lookup of a private device and its endpoint at a gateway or a site, over its URL.
//!
//! Invariant: a received Grant selects a device only if a partner of the user's site gave it.

use std::path::Path;

use weft_client::host::{FixedPeer, content::foreign};
use weft_core::address::Address;
use weft_registry::{DeviceName, parse_address};

use super::share::SavedShare;
use crate::{
    Error, Notes, Settings,
    devices::registry::RegistryAccess,
    site::{
        SiteClient,
        api::{ListedPartner, ListedShare},
    },
};

/// The place of the user's own device `name`, and the account that signs its batches. `None` also
/// if the gateway does not answer, because public readings need no gateway.
pub(super) async fn own(url: &Path, name: &DeviceName) -> Option<(SavedShare, Address)> {
    let registry = open_registry(url).ok()?;
    let record = registry.record(name).await.ok()?.filter(|it| it.has_private_readings())?;
    let gateway = registry.own_endpoint().await.ok()?;
    let share = SavedShare { device: record.claim?.address, grant: None, gateway };
    Some((share, registry.account().await.ok()??))
}

/// The endpoint of the partner who shares `device` with the site at `url`, or else that of `url`.
pub(super) async fn endpoint(url: &Path, device: Option<Address>) -> Result<FixedPeer, Error> {
    let settings = Settings { devices: Some(url.to_owned()), ..Settings::default() };
    if let Some((site, device)) = SiteClient::of(&settings).zip(device) {
        let shares: Vec<ListedShare> = site.get(&["shares"]).await?;
        let is_source = |it: &&ListedShare| it.received && parse_address(&it.address) == Ok(device);
        if let Some(share) = shares.iter().find(is_source) {
            let partners: Vec<ListedPartner> = site.get(&["partners"]).await?;
            let partner = partners.into_iter().find(|partner| partner.name == share.partner);
            if let Some(card) = partner.and_then(|partner| partner.card) {
                return Ok(card.readers);
            }
        }
    }
    open_registry(url)?.own_endpoint().await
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
    let settings = Settings { devices: Some(url.to_owned()), ..Settings::default() };
    let Some(site) = SiteClient::of(&settings) else { return Ok(None) };
    let shares: Vec<ListedShare> = site.get(&["shares"]).await?;
    let partners: Vec<ListedPartner> = site.get(&["partners"]).await?;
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
