//! Accesses: the newest reads and commands of a device, with names in place of addresses.
//!
//! The list is the site's own statement. `weft grant receipts` checks it against the ledger.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Json,
    extract::{Path, State},
};
use serde::Serialize;
use weft_core::{address::Address, digest::BodyId, tx::StreamName};
use weft_gateway::hosted::LoggedAccess;
use weft_registry::parse_address;
use weft_routes::routes;
use weft_sdk::{CommandResult, Error};

use super::{Answer, Routes, devices::find_record};
use crate::{access::audiences::SHARING, journal::Effect, readings::failure, site::Site};

/// Entries of an answer. Older ones stay in the log.
const ACCESSES_MAX: u64 = 100;

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ListedAccess {
    time: u64,
    by: Party,
    /// The stream of a read.
    stream: Option<String>,
    command: Option<SentCommand>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Party {
    Owner,
    Partner { name: String },
    Guest { name: Option<String> },
    Account { name: String },
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct SentCommand {
    name: String,
    value: Option<String>,
    result: CommandResult,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "shares";

        /// Returns the newest 100 reads and commands, the newest first.
        get "/site/v1/devices/{name}/accesses" => list, (SHARING, Effect::None), (
            operation_id = "listAccesses", responses((status = 200, body = Vec<ListedAccess>)),
        );
    }
}

async fn list(
    State(site): State<Arc<Site>>,
    Path(name): Path<String>,
) -> Answer<Vec<ListedAccess>> {
    let Some(claim) = find_record(&site, &name).await?.claim else { return Ok(Json(Vec::new())) };
    let device = parse_address(&claim.address).map_err(Error::failed)?;
    let owner = parse_address(&site.owner).map_err(Error::failed)?;
    let parts = site.parts()?;
    let logged = parts.commands.newest_accesses(device, owner, ACCESSES_MAX).await;
    let names = parts.live.streams(&format!("{name}/")).await.map_err(failure)?;
    let with_id = |name: String| Some((StreamName::parse(&name).ok()?.id(), name));
    let streams = BTreeMap::from_iter(names.into_iter().filter_map(with_id));

    let listed = |LoggedAccess { receipt, command }| ListedAccess {
        time: receipt.time.as_millis(),
        by: match receipt.reader {
            reader if reader == owner => Party::Owner,
            reader if site.guests.contains(reader) => Party::of_link(&site, receipt.grant),
            reader => Party::of_account(&site, reader),
        },
        stream: streams.get(&receipt.stream).cloned(),
        command: command.map(|(entry, result)| SentCommand {
            name: entry.name,
            value: entry.value,
            result,
        }),
    };
    Ok(Json(logged.map_err(Error::failed)?.into_iter().rev().map(listed).collect()))
}

impl Party {
    fn of_link(site: &Site, grant: Option<BodyId>) -> Self {
        let access = site.access.get();
        Self::Guest { name: grant.and_then(|id| access.guest(&id.to_string())?.name.clone()) }
    }

    fn of_account(site: &Site, account: Address) -> Self {
        let address = account.text(site.plan.kind);
        match site.members.roster().name_of_account(&address) {
            Some(name) => Self::Partner { name: name.to_owned() },
            None => Self::Account { name: address },
        }
    }
}
