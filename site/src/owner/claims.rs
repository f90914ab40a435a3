//! Claims of many devices: signs and sends their bodies in a row, and then reads the results.
//!
//! The key of a device is forgotten after one signature, so nobody could sign its claim again.
//! `open-claims.toml` has the addresses that are on their way to the ledger instead.
//!
//! Invariant: a claim is in that file before it is sent, and leaves only when `claimed.toml` has
//! its device or the claim has failed. So a kill leaves no device without a name, and a repeat
//! locks no second bond.

use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Mutex, MutexGuard},
    task::spawn_blocking,
};
use weft_api::{Chain, ClientError, FinalOutcome, Poster, codes};
use weft_core::{
    address::Address,
    device::AccountRef,
    digest::BodyId,
    keys::Sign as _,
    tx::{DeviceClaim, Payload, SealedBody},
    units::Sequence,
};
use weft_registry::{Claim, DeviceName, add_claims, parse_address};
use weft_sdk::{
    Error,
    devices::manage::{name_payload, update::single_use_key},
    session::{change::FINAL_TIME, refill::filler},
};
use weft_site_api::changes::Order;

use super::{SigningLock, apply, poster};
use crate::{
    folder::Folder,
    site::Site,
    state_file::{State, StateFile},
};

pub(super) struct OpenClaims {
    file: StateFile<Open>,
    lock: Mutex<()>,
}

/// Content of `open-claims.toml`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Open {
    claims: Vec<OpenClaim>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OpenClaim {
    name: DeviceName,
    address: String,
    /// The ids of its claim and of the Grant with its name.
    bodies: Vec<String>,
}

impl State for Open {}

/// A name to publish.
pub(crate) struct Wanted<'a> {
    pub(crate) name: &'a DeviceName,
    /// Its device; `None` claims a new one.
    pub(crate) device: Option<AccountRef>,
}

/// The right to give names to new devices. Two callers could otherwise both find a name free.
pub(crate) struct ClaimLock<'a> {
    site: &'a Site,
    _guard: MutexGuard<'a, ()>,
}

impl OpenClaims {
    pub(super) fn open(folder: &Folder) -> Result<Self, Error> {
        Ok(Self { file: StateFile::open(folder.open_claims())?, lock: Mutex::default() })
    }
}

impl<'a> ClaimLock<'a> {
    /// Waits for the lock, and first settles the claims that an earlier caller has left open.
    pub(crate) async fn take(site: &'a Site) -> Result<Self, Error> {
        let lock = Self { site, _guard: site.signer.claims.lock.lock().await };
        lock.settle().await?;
        Ok(lock)
    }

    /// Returns once the node has the bodies for `wanted`. The ledger keeps their order.
    pub(crate) async fn send(&self, wanted: &[Wanted<'_>]) -> Result<(), Error> {
        let site = self.site;
        let (claims, bodies) = sign(site, wanted).await?;
        site.signer.claims.file.update(|open| {
            open.claims.extend(claims);
            Ok(())
        })?;
        let mut chain = Chain::new(poster(site).await?);
        let mut unsent = bodies.as_slice();
        while !unsent.is_empty() {
            unsent = unsent.split_at(chain.send(unsent).await?.len()).1;
        }
        Ok(())
    }

    /// Waits for the outcome of each open claim, and links the new devices to their names. Returns
    /// the cause of the first refusal.
    pub(crate) async fn settle(&self) -> Result<Option<String>, Error> {
        let site = self.site;
        let open = site.signer.claims.file.get();
        if open.claims.is_empty() {
            return Ok(None);
        }
        site.require_progress()?;
        // A node that catches up lacks devices that the ledger has.
        if site.access.get().is_behind || site.history.is_rejoining() {
            return Err(Error::failed("the ledger catches up").next("retry in a minute"));
        }
        let poster = poster(site).await?;
        let mut refusal = None;
        let mut claimed = Vec::new();
        for OpenClaim { name, address, bodies } in &open.claims {
            for body in bodies {
                let cause = await_outcome(poster, body.parse().map_err(Error::failed)?).await?;
                refusal = refusal.or(cause);
            }
            match poster.node().device(address).await {
                Ok(device) if device.owner == poster.issuer() => {
                    claimed.push((name.clone(), Claim::new(address.clone(), device.generation)));
                }
                Err(error) if !is_absent(&error) => return Err(error.into()),
                _ => {}
            }
        }
        let registry = site.plan.registry.clone();
        spawn_blocking(move || add_claims(&registry, claimed)).await.map_err(Error::failed)??;
        site.signer.claims.file.update(|open| {
            open.claims.clear();
            Ok(refusal)
        })
    }
}

async fn sign(
    site: &Site,
    wanted: &[Wanted<'_>],
) -> Result<(Vec<OpenClaim>, Vec<SealedBody>), Error> {
    site.history.require_one()?;
    let gateway = parse_address(&site.gateway).map_err(Error::failed)?;
    let mut lock = SigningLock::acquire(site).await?;
    let owner = lock.poster.issuer();
    // The first body of an account needs 1,024 times the work, so it should be short.
    if lock.next().registers() {
        let registration = lock.seal(&Order::new(filler(owner))).await?;
        drop(lock);
        apply(site, registration).await?;
        lock = SigningLock::acquire(site).await?;
    }
    let genesis = lock.poster.genesis();
    let count = wanted.iter().map(|it| if it.device.is_some() { 1 } else { 2 }).sum();
    let mut sequence = lock.reserve(count)?.first;
    let mut claims = Vec::new();
    let mut bodies = Vec::new();
    for Wanted { name, device } in wanted {
        let mut payloads = Vec::new();
        let device = match *device {
            Some(device) => device,
            None => {
                let key = single_use_key()?;
                let address = Address::of(key.public_key().id());
                let claim = DeviceClaim::new(&genesis, &owner, Sequence(sequence), address, &key);
                payloads.push(Payload::DeviceClaim(Box::new(claim.map_err(Error::failed)?)));
                AccountRef { address, generation: 1 }
            }
        };
        payloads.push(name_payload(name, device, gateway));
        let mut ids = Vec::new();
        for payload in payloads {
            let sealed =
                lock.seal(&Order { sequence: Some(sequence), ..Order::new(payload) }).await?;
            sequence += 1;
            ids.push(sealed.body.id().to_string());
            bodies.push(sealed);
        }
        let address = device.address.text(site.plan.kind);
        claims.push(OpenClaim { name: (*name).clone(), address, bodies: ids });
    }
    Ok((claims, bodies))
}

/// Returns the cause if the ledger refuses `body`. Only the site's node gets such a body. So one
/// that the node lacks was never sent, or was ordered long ago.
async fn await_outcome(poster: &Poster, body: BodyId) -> Result<Option<String>, Error> {
    let status = match poster.node().body(body).await {
        Ok(known) if known.fate.is_settled() => known.fate,
        Ok(_) => match poster.finish(body, FINAL_TIME).await? {
            FinalOutcome::Outcome(status) => *status,
            FinalOutcome::Expired => return Ok(Some("the transaction has expired".to_owned())),
        },
        Err(error) if is_absent(&error) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    Ok(status.outcome.filter(|outcome| !outcome.is_applied()).map(|outcome| outcome.detail))
}

fn is_absent(error: &ClientError) -> bool {
    error.is_missing() || error.has_code(codes::PRUNED) || error.has_code(codes::RETIRED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_read() {
        let text = include_str!("../../../testing/compat/files/open-claims.toml");
        let open: Open = toml::from_str(text).unwrap();
        assert_eq!(open.claims[0].name.as_str(), "freezer-1");
        assert!(open.claims[0].bodies.iter().all(|id| id.parse::<BodyId>().is_ok()));
    }
}
