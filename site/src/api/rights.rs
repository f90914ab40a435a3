//! Rights of a device: lists those that reach its name, and extends earlier ones to it.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
};
use weft_api::machine_time;
use weft_core::{
    address::Address,
    device::{Grant, Receiver},
};
use weft_gateway::hosted::{DeviceRights as _, TokenGroup, TokenRules as _};
use weft_registry::{DeviceName, DeviceRecord, parse_address};
use weft_routes::routes;
use weft_sdk::{
    Error,
    devices::{PAGE, for_each},
    grants::is_share,
};
use weft_site_api::{
    rights::{DeviceRights, ListedRight, RightKind},
    sales::device_of,
};
use weft_text::{format::exact_span, ids::short};

use super::{
    Answer, JsonBody, Routes,
    devices::{find_record, load_files},
    shares,
};
use crate::{
    access::audiences::{DEVICES, SHARING},
    alarms, credentials,
    journal::{Effect, Source},
    rights::reaches,
    site::Site,
};

/// The rights of the site that can reach many devices.
struct Given {
    /// The name of each reader token, with its patterns.
    tokens: Vec<(String, Vec<String>)>,
    query_groups: Vec<TokenGroup>,
    /// The Grants to read or command.
    shares: Vec<Grant>,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "shares";

        /// Returns the sales, tokens, Grants and alarm rules that reach a device.
        get "/site/v1/devices/{name}/rights" => list, (DEVICES, Effect::None), (
            operation_id = "listDeviceRights", responses((status = 200, body = DeviceRights)),
        );

        /// Extends the listed rights to a device that is newer than they are.
        post "/site/v1/devices/{name}/rights" => inherit,
            (SHARING, Effect::ChangesDevice(&[Source::Rights])), (
            operation_id = "inheritRights", request_body = DeviceRights,
            responses((status = 200, body = DeviceRights)),
        );
    }
}

async fn list(State(site): State<Arc<Site>>, Path(name): Path<String>) -> Answer<DeviceRights> {
    Ok(Json(rights_of(&site, &name).await?))
}

/// Extends only the rights that the request lists, so that the owner has seen each one.
async fn inherit(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
    JsonBody(request): JsonBody<DeviceRights>,
) -> Answer<DeviceRights> {
    let mut rights = rights_of(&site, &name).await?.rights;
    let is_same = |a: &ListedRight, b: &ListedRight| a.kind == b.kind && a.name == b.name;
    let is_listed = |asked: &&ListedRight| rights.iter().any(|right| is_same(right, asked));
    if let Some(unknown) = request.rights.iter().find(|asked| !is_listed(asked)) {
        return Err(Error::usage(format!("no right {:?} reaches {name}", unknown.name))
            .next(format!("nothing was changed; see `weft device rights {name}`"))
            .into());
    }
    rights.retain(|right| right.withheld && request.rights.iter().any(|it| is_same(it, right)));
    site.rights.inherit(&[(name.clone(), DeviceRights { added: request.added, rights })])?;
    list(State(site), Path(name)).await
}

/// The rights that leave out each of the devices, for those that have some.
pub(super) async fn withheld_from(
    site: &Site,
    names: &[DeviceName],
) -> Result<Vec<(String, DeviceRights)>, Error> {
    let files = load_files(site).await?;
    let given = Given::read(site).await?;
    let mut all = Vec::new();
    for record in names.iter().filter_map(|name| files.record(name)) {
        let added = site.rights.added(record.name.as_str());
        let withheld = DeviceRights { added, rights: given.reaching(site, &record)? }.withheld();
        if !withheld.rights.is_empty() {
            all.push((record.name.to_string(), withheld));
        }
    }
    Ok(all)
}

async fn rights_of(site: &Site, name: &str) -> Result<DeviceRights, Error> {
    let record = find_record(site, name).await?;
    let added = site.rights.added(name);
    let mut rights = Given::read(site).await?.reaching(site, &record)?;
    let mut add = |kind, name: &str, text, withheld| {
        rights.push(ListedRight { kind, name: name.to_owned(), text, withheld });
    };
    for stream in other_offers(site, name).await? {
        let text = format!("the offer of {stream:?} by a seller outside of the site");
        add(RightKind::Offer, &stream, text, false);
    }
    for rule in alarms::list(site).iter().map(|it| &it.rule).filter(|it| reaches(&it.stream, name))
    {
        let text = format!("the alarm rule {} for {:?}", rule.name, rule.stream);
        add(RightKind::Alarm, &rule.name, text, false);
    }
    for (stream, report) in record.reports.iter().filter(|(_, it)| it.is_running(machine_time())) {
        let text = format!("the agreement {} on {stream:?}", short(&report.agreement));
        add(RightKind::Agreement, &report.agreement, text, false);
    }
    if let Some(keep_ms) = record.retention.as_ref().and_then(|retention| retention.keep_ms) {
        let text = format!("the retention of {}", exact_span(keep_ms));
        add(RightKind::Retention, name, text, false);
    }
    Ok(DeviceRights { added, rights })
}

/// The streams of a device that the ledger lists for sale, and that the site does not sell.
async fn other_offers(site: &Site, name: &str) -> Result<Vec<String>, Error> {
    let stored = site.sales.get();
    let node = site.node_client();
    let page = async |after: Option<String>| {
        node.offers(after.as_deref(), PAGE, None, Some(&site.owner)).await
    };
    let mut streams = Vec::new();
    for_each(page, |listed| {
        let stream = &listed.offer.stream;
        if device_of(stream) == name && !stored.offered.contains(stream) {
            streams.push(stream.clone());
        }
        Ok(())
    })
    .await?;
    Ok(streams)
}

impl Given {
    async fn read(site: &Site) -> Result<Self, Error> {
        let mut shares = shares::given_grants(site).await?;
        shares.retain(is_share);
        let query_groups = credentials::query_groups(site).await?;
        Ok(Self { tokens: site.rights.tokens()?, query_groups, shares })
    }

    /// The sales, tokens and shares that reach a device.
    fn reaching(&self, site: &Site, record: &DeviceRecord) -> Result<Vec<ListedRight>, Error> {
        let name = record.name.as_str();
        let mut rights = Vec::new();
        let mut add = |kind, name: &str, text, withheld| {
            rights.push(ListedRight { kind, name: name.to_owned(), text, withheld });
        };
        for (pattern, sale) in site.sales.get().sales.iter().filter(|(it, _)| reaches(it, name)) {
            let text = format!("the sale of {pattern:?}");
            add(RightKind::Sale, pattern, text, sale.withheld.contains(name));
        }
        for (token, patterns) in &self.tokens {
            if patterns.iter().any(|pattern| reaches(pattern, name)) {
                let text = format!("the reader token {token}");
                add(RightKind::Token, token, text, !site.rights.token_opens(token, name));
            }
        }
        if let Some(claim) = &record.claim {
            let address = parse_address(&claim.address).map_err(Error::failed)?;
            if record.has_private_readings() {
                rights.extend(self.query_tokens(site, name, address));
            }
            rights.extend(self.grants(site, address));
        }
        Ok(rights)
    }

    /// The site keeps no query token. It knows for which device each login has requested some, and
    /// when it has issued one for all devices. An earlier one can never open a newer device.
    fn query_tokens(&self, site: &Site, name: &str, address: Address) -> Vec<ListedRight> {
        let right =
            |name, text| ListedRight { kind: RightKind::Query, name, text, withheld: false };
        let mut rights = Vec::new();
        for group in self.query_groups.iter().filter(|group| group.device.address == address) {
            let listed = credentials::query_name(name, &group.login);
            let text = format!("the query tokens of the credential query/{listed}");
            rights.push(right(listed, text));
        }
        if !self.query_groups.is_empty()
            && let Some(newest) = site.rights.editions().pop()
            && site.rights.edition_opens(newest, address)
        {
            rights.push(right("*".to_owned(), "the query tokens for all devices".to_owned()));
        }
        rights
    }

    /// The Grants on the device, or on all devices of its owner.
    fn grants(&self, site: &Site, address: Address) -> Vec<ListedRight> {
        let roster = site.members.roster();
        let describe = |grant: &Grant| {
            let id = grant.id.to_string();
            let receiver = match &grant.rights.receiver {
                Receiver::Account(to) if site.guests.contains(to.address) => "a guest".to_owned(),
                Receiver::Account(to) => {
                    let account = to.address.text(site.plan.kind);
                    roster.name_of_account(&account).map_or(account, str::to_owned)
                }
                Receiver::Anyone => "anyone".to_owned(),
                _ => "a group".to_owned(),
            };
            let actions = grant.rights.actions;
            let text = format!("the share with {receiver} ({actions}, {})", short(&id));
            let withheld = !site.rights.grant_covers(grant, address);
            ListedRight { kind: RightKind::Grant, name: id, text, withheld }
        };
        let is_on_it = |grant: &&Grant| grant.rights.device.is_none_or(|it| it.address == address);
        self.shares.iter().filter(is_on_it).map(describe).collect()
    }
}
