//! Offers: the devices that the Grants of members open to the site, and which of them get a copy.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;
use weft_api::{FixedPeer, names::PublishedName};
use weft_core::{
    device::{AccountRef, Actions, Grant},
    digest::BodyId,
    time::Time,
};
use weft_registry::{DeviceName, parse_address};
use weft_sdk::{Error, grants::is_share};
use weft_views::ReadScope;

use crate::{api, members::Member, site::Site};

/// Devices of one partner that get a copy.
const DEVICES_MAX: usize = 1_000;

/// Time for which the names of a partner's devices are used, unless its Grants change.
const NAMES_PERIOD: Duration = Duration::from_secs(30);

/// A device that a member shares with the site.
#[derive(Clone)]
pub(super) struct Offer {
    pub(super) partner: String,
    pub(super) owner: String,
    pub(super) name: String,
    pub(super) address: String,
    pub(super) device: AccountRef,
    pub(super) gateway: String,
    pub(super) readers: FixedPeer,
    pub(super) grants: Vec<(BodyId, ReadScope)>,
    pub(super) admission: Admission,
    /// The signatures that the owner of this site requires: `any`, or an address.
    pub(super) sensor_signature: Option<String>,
}

/// Whether the site keeps a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Admitted,
    /// The site has no link to the member, and the owner has not chosen.
    Unaccepted,
    Declined,
    /// With the cause and the next step.
    Barred(String),
}

/// The published names of each giver, with the time of the read and its Grants at that time.
#[derive(Default)]
pub(super) struct NameCache(BTreeMap<String, (Instant, Vec<BodyId>, Vec<PublishedName>)>);

impl Offer {
    /// The Grant that opens most of `stream`, with the earliest time that it opens.
    pub(super) fn grant_for(&self, stream: &str) -> Option<(BodyId, Time)> {
        let covering = self.grants.iter().filter(|(_, scope)| scope.streams.matches(stream));
        let starts = covering.map(|(id, scope)| (*id, scope.since.unwrap_or_default()));
        starts.min_by_key(|(_, since)| *since)
    }

    /// A choice ends with a sale of the device.
    pub(super) fn choice_key(&self) -> String {
        format!("{}:{}", self.address, self.device.generation)
    }
}

pub(super) async fn find(site: &Site, names: &mut NameCache) -> Result<Vec<Offer>, Error> {
    let mut grants = api::shares::grants_to(site, &site.owner).await?;
    grants.retain(|grant| is_share(grant) && grant.rights.actions.includes(Actions::READ));
    let mut offers = Vec::new();
    if grants.is_empty() {
        return Ok(offers);
    }
    let own = api::devices::load_files(site).await?;
    let roster = site.members.roster();
    for member in roster.admitted() {
        let giver = parse_address(&member.card.owner).map_err(Error::failed)?;
        let given = Vec::from_iter(grants.iter().filter(|grant| grant.giver == giver));
        if given.is_empty() {
            continue;
        }
        let mut found = of_member(site, member, &given, names.of(site, member, &given).await?);
        let partner = &member.name;
        let has_own_name = partner.parse().is_ok_and(|name| own.record(&name).is_some());
        let admitted = found.iter_mut().filter(|offer| offer.admission == Admission::Admitted);
        for (count, offer) in admitted.enumerate() {
            if has_own_name {
                offer.admission = Admission::Barred(format!(
                    "the devices that {partner} shares are not shown, because a device of this \
                     site has that name; run `weft invite {partner} --rename OTHER`"
                ));
            } else if count >= DEVICES_MAX {
                offer.admission = Admission::Barred(format!(
                    "{partner} shares more than {DEVICES_MAX} devices, and the others are not \
                     shown; make room with `weft share {partner}/DEVICE --decline`"
                ));
            }
        }
        offers.append(&mut found);
    }
    Ok(offers)
}

/// Only the devices that the member has published count, so nobody offers that of another owner.
fn of_member(
    site: &Site,
    member: &Member,
    grants: &[&Grant],
    names: &[PublishedName],
) -> Vec<Offer> {
    let choices = site.received.choices.get();
    let mut seen_devices = BTreeSet::new();
    let mut seen_names = BTreeSet::new();
    let mut offers = Vec::new();
    for PublishedName { name, device, .. } in names {
        let covering = grants.iter().filter(|it| it.rights.device.is_none_or(|one| one == *device));
        let grants = Vec::from_iter(covering.map(|it| (it.id, ReadScope::of(&it.rights.scope))));
        let is_usable = !grants.is_empty() && name.parse::<DeviceName>().is_ok();
        if !is_usable || !seen_devices.insert(device.address) || !seen_names.insert(name) {
            continue;
        }
        let mut offer = Offer {
            partner: member.name.clone(),
            owner: member.card.owner.clone(),
            name: name.clone(),
            address: device.address.text(site.plan.kind),
            device: *device,
            gateway: member.card.gateway.clone(),
            readers: member.card.readers.clone(),
            grants,
            admission: Admission::Unaccepted,
            sensor_signature: None,
        };
        offer.sensor_signature = choices.signatures.get(&offer.choice_key()).cloned();
        // Any member can give a Grant, so only a link stands for the owner's consent.
        match choices.devices.get(&offer.choice_key()) {
            Some(false) => offer.admission = Admission::Declined,
            None if !member.is_linked => {}
            Some(true) | None => offer.admission = Admission::Admitted,
        }
        offers.push(offer);
    }
    offers.sort_by(|one, other| one.name.cmp(&other.name));
    offers
}

impl NameCache {
    async fn of(
        &mut self,
        site: &Site,
        member: &Member,
        grants: &[&Grant],
    ) -> Result<&[PublishedName], Error> {
        let owner = &member.card.owner;
        let ids = Vec::from_iter(grants.iter().map(|grant| grant.id));
        self.0.retain(|_, (read, ..)| read.elapsed() < NAMES_PERIOD);
        if self.0.get(owner).is_none_or(|(_, known, _)| *known != ids) {
            let names = site.node_client().names_by(owner).await?;
            self.0.insert(owner.clone(), (Instant::now(), ids, names));
        }
        Ok(self.0.get(owner).map_or(&[], |(.., names)| names))
    }
}
