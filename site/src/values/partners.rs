//! Descriptions between sites: a partner asks for those of the streams that are shared with it.
//!
//! They travel over the port of the nodes, so the ledger has none. A site of 0.3.0 neither asks
//! nor answers.
//!
//! Invariant: an answer has only descriptions that apply to a stream which a share in force opens.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use weft_core::device::{Actions, Grant};
use weft_gateway::{hosted::DeviceRights as _, shared::SharedDevice};
use weft_registry::{DeviceRecord, parse_address};
use weft_sdk::{Error, grants::is_share};
use weft_site_api::sales::device_of;
use weft_views::ReadScope;

use super::{
    Descriptions, api::Description, descriptions::common_pattern, stored::DESCRIPTIONS_MAX,
};
use crate::{
    alarms, api,
    members::{self, Member},
    site::{Site, next_look},
    state_file::State,
};

/// Pause between two requests to a partner, and between two looks for new shared streams.
const REQUEST_PAUSE: Duration = Duration::from_secs(30);
const LOOK_PAUSE: Duration = Duration::from_secs(5);

/// Maximum number of streams in a request. A site copies no more of one partner.
const STREAMS_MAX: usize = 2_000;

/// Content of `shared/descriptions.toml`. Like the copies, it is in no backup.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct PartnerValues {
    /// By the account of the partner's gateway.
    partners: BTreeMap<String, SharedDescriptions>,
}

/// The answer of a partner. Its names of streams and devices lack the partner's own name.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SharedDescriptions {
    /// The shown names.
    pub(super) devices: BTreeMap<String, String>,
    pub(super) descriptions: Vec<Description>,
}

impl State for PartnerValues {}

impl PartnerValues {
    pub(super) fn of(&self, device: &SharedDevice) -> Option<&SharedDescriptions> {
        self.partners.get(&device.issuer)
    }
}

impl SharedDescriptions {
    /// Keeps what the owner of this site could have written too, about the devices in `streams`.
    pub(super) fn checked(mut self, streams: &BTreeSet<String>) -> Self {
        let devices = BTreeSet::from_iter(streams.iter().map(|stream| device_of(stream)));
        self.devices.retain(|device, shown| {
            let name = Some(shown.clone());
            let as_value = Description { stream: device.clone(), name, ..Description::default() };
            devices.contains(device.as_str()) && as_value.check().is_ok()
        });
        self.descriptions.truncate(DESCRIPTIONS_MAX);
        self.descriptions.retain(|description| description.check().is_ok());
        self
    }
}

/// The answer to `member`; `None` while the site cannot tell its shares.
pub(crate) async fn answer(
    site: &Site,
    member: &Member,
    streams: BTreeSet<String>,
) -> Option<SharedDescriptions> {
    if site.access.get().is_behind || site.history.is_rejoining() {
        return None;
    }
    let mut grants = api::shares::grants_to(site, &member.card.owner).await.ok()?;
    let owner = parse_address(&site.owner).ok()?;
    let access = site.access.get();
    grants.retain(|grant| {
        grant.giver == owner
            && is_share(grant)
            && !grant.is_over(weft_api::machine_time())
            && grant.rights.actions.includes(Actions::READ)
            && !access.is_suspended(&grant.id.to_string())
    });
    let files = api::devices::load_files(site).await.ok()?;
    let own = super::own_descriptions(site);
    let records = files.names().into_iter().filter_map(|name| files.record(&name));
    let shared = records.filter_map(|record| {
        let pattern = format!("{}/#", record.name);
        grants.iter().any(|grant| opens(site, grant, &record, &pattern)).then_some(pattern)
    });
    let with_words = streams_with_words(&own, &Vec::from_iter(shared));
    let all = Descriptions::new(own);
    let mut devices = BTreeMap::new();
    let mut descriptions = BTreeMap::new();
    for stream in streams.iter().take(STREAMS_MAX).chain(&with_words) {
        let name = device_of(stream).parse().ok();
        let Some(record) = name.and_then(|name| files.record(&name)) else { continue };
        if grants.iter().any(|grant| opens(site, grant, &record, stream)) {
            devices.extend(record.shown_name.clone().map(|it| (record.name.to_string(), it)));
            descriptions
                .extend(all.of_stream(stream).map(|it| ((&it.stream, &it.tags, &it.field), it)));
        }
    }
    Some(SharedDescriptions {
        devices,
        descriptions: descriptions.into_values().cloned().collect(),
    })
}

/// One stream or pattern for each description with words. `shared` has a pattern for each shared
/// device. A partner can only ask for streams with a reading, but its alarm rules need the words
/// before the first one.
fn streams_with_words(own: &[Description], shared: &[String]) -> Vec<String> {
    let with_words = own.iter().filter(|description| !description.words.is_empty());
    let stream_of = |description: &Description| {
        let device = device_of(&description.stream);
        if device.contains(['+', '#', '*']) {
            shared.iter().find_map(|pattern| common_pattern(&description.stream, pattern))
        } else {
            Some(description.stream.clone())
        }
    };
    with_words.filter_map(stream_of).collect()
}

fn opens(site: &Site, grant: &Grant, record: &DeviceRecord, stream: &str) -> bool {
    let Some(claim) = &record.claim else { return false };
    let Ok(address) = parse_address(&claim.address) else { return false };
    grant.rights.device.is_none_or(|it| it.address == address && it.generation == claim.generation)
        && site.rights.grant_covers(grant, address)
        && ReadScope::of(&grant.rights.scope).streams.matches(stream)
}

/// Keeps the descriptions of shared devices up to date, until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    let mut asked = BTreeMap::new();
    let mut due = Instant::now();
    loop {
        let streams = shared_streams(site);
        if streams != asked || Instant::now() >= due {
            let before = site.values.partners.get();
            if let Err(error) = refresh(site, &streams).await {
                tracing::warn!(%error, "cannot store the descriptions of shared devices");
            }
            if site.values.partners.get() != before {
                alarms::translate_rules(site).await;
            }
            asked = streams;
            due = Instant::now() + REQUEST_PAUSE;
        }
        next_look(&site.node, LOOK_PAUSE).await;
    }
}

/// The streams of the copies, by the account of their gateway.
fn shared_streams(site: &Site) -> BTreeMap<String, BTreeSet<String>> {
    let copies = &site.received.copies;
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for device in copies.devices() {
        let streams = copies.stored_streams(device.copy).into_iter().map(|it| it.to_string());
        all.entry(device.issuer.clone()).or_default().extend(streams);
    }
    all
}

/// The last answer of a partner that is away stays, until its last share ends.
async fn refresh(site: &Site, wanted: &BTreeMap<String, BTreeSet<String>>) -> Result<(), Error> {
    let roster = site.members.roster();
    let requests = roster.admitted().filter(|member| member.has_card).map(async |member| {
        let gateway = &member.card.gateway;
        let streams = wanted.get(gateway)?;
        let answer = members::ask_descriptions(&site.network, member, streams.clone()).await?;
        Some((gateway.clone(), answer.checked(streams)))
    });
    let answers = join_all(Vec::from_iter(requests)).await;
    site.values.partners.update(|stored| {
        stored.partners.retain(|gateway, _| wanted.contains_key(gateway));
        stored.partners.extend(answers.into_iter().flatten());
        Ok(())
    })
}
