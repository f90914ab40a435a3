//! Accounts of a renewal: puts the new key of the owner, the gateway or the reserve in force.
//!
//! Invariant: only the ledger says whether a key is in force, so an attempt without an answer can
//! be repeated.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use weft_api::{Attach, Poster, machine_time};
use weft_core::{address::Address, digest::KeyId, tx::SealedBody, units::Sequence};
use weft_sdk::{
    ChangeResult, Error, ErrorKind,
    account::address_of,
    session::{change::Change, expiry, last_commit, owner::OwnerSigner as _, refill::filler},
};
use weft_site_api::changes::Delivery;

use super::{
    Secret, Stage,
    files::{keep_replaced, key_file, key_id, new_keys, replaced_key, reuse},
    require_current,
};
use crate::site::Site;

/// Makes the new key of the account `secret` due, or notes that the account is lost.
pub(super) async fn renew(site: &Site, secret: Secret) -> Result<(), Error> {
    // An outdated ledger could name a key that is no longer in force.
    require_current(site).await?;
    let folder = &site.plan.folder;
    let new = key_file(&new_keys(folder)?, secret).expect("an account has a key file");
    let account = address_of(Some(&new))?;
    let in_force = key_in_force(site, account).await?;
    if in_force != key_id(&new)? {
        // No file here has the key in force, so somebody else has rotated the account first.
        let Some(signer) = find_key(site, secret, in_force) else {
            keep_replaced(folder, &new)?;
            return site.renewal.file.update(|stages| {
                stages.secrets.remove(&secret);
                stages.lost.push(secret);
                Ok(())
            });
        };
        rotate(site, secret, account, &signer, &new).await?;
    }
    site.renewal.set_stage(secret, Stage::Due)
}

/// Lets the site restart with its earlier keys if a second history has undone their renewal, and
/// fails until then. A new rotation would take a sequence that the rejoin needs for a repeat.
pub(crate) async fn return_to_keys_in_force(site: &Site) -> Result<(), Error> {
    let plan = &site.plan;
    let accounts = [(Secret::GatewayKey, &plan.gateway_key), (Secret::OwnerKey, &plan.owner_key)];
    let mut undone = Vec::new();
    for (secret, present) in accounts {
        let in_force = key_in_force(site, address_of(Some(present))?).await?;
        if in_force != key_id(present)?
            && let Some(earlier) = find_key(site, secret, in_force)
        {
            undone.push((secret, earlier));
        }
    }
    if undone.is_empty() {
        return Ok(());
    }
    for (secret, earlier) in undone {
        reuse(&plan.folder, secret, &earlier, plan.kind)?;
        site.renewal.set_stage(secret, Stage::Due)?;
    }
    Err(Error::new(ErrorKind::Refused, "the other history has undone a renewal")
        .next("the site restarts with its earlier keys"))
}

pub(super) async fn key_in_force(site: &Site, account: Address) -> Result<KeyId, Error> {
    let named = site.node_client().key_in_force(&account.text(site.plan.kind)).await?;
    Ok(named.unwrap_or(account.first_key()))
}

/// The file of the site's folder that has `key`, which is a key of the account `secret`.
pub(super) fn find_key(site: &Site, secret: Secret, key: KeyId) -> Option<PathBuf> {
    let folder = &site.plan.folder;
    let unconfirmed = new_keys(folder).ok().and_then(|new| key_file(&new, secret));
    let files = [key_file(folder, secret), Some(replaced_key(folder, key)), unconfirmed];
    files.into_iter().flatten().find(|file| key_id(file).is_ok_and(|id| id == key))
}

/// Returns once the key in the file `new` is in force.
async fn rotate(
    site: &Site,
    secret: Secret,
    account: Address,
    signer: &Path,
    new: &Path,
) -> Result<(), Error> {
    let node = site.node_client();
    let signer = Arc::new(weft_keys::open(signer)?);
    let poster = Poster::open_for(account, node.clone(), signer, Attach::Here).await?;
    // Each attempt would leave a refused transaction on the ledger.
    if let Some(obstacle) = poster.obstacle().await? {
        return Err(Error::new(ErrorKind::Refused, obstacle));
    }
    // A rotation cannot be the first transaction of an account.
    if poster.next_sequence().await.registers() {
        let draft = poster.seal_draft(|builder, sequence| {
            Ok(builder.payload(sequence, filler(account))?.time(machine_time()))
        });
        match apply(&poster, draft.await?).await {
            // An account without money is registered all the same.
            Err(error) if error.result() != Some(ChangeResult::Refused) => return Err(error),
            _ => poster.count_from(Sequence(1)).await,
        }
    }
    // The site's signer assigns the owner's sequences, so the rotation collides with no payment.
    if secret == Secret::OwnerKey {
        poster.count_from(Sequence(site.reserve(1).await?.first)).await;
    }
    let new = weft_keys::open(new)?;
    let beacon = last_commit(node).await;
    let expires = expiry(node).await;
    let sealed = poster.seal_draft(|builder, sequence| {
        Ok(builder.rotation(sequence, &new)?.time(machine_time()).beacon(beacon).expires(expires))
    });
    apply(&poster, sealed.await?).await
}

async fn apply(poster: &Poster, sealed: SealedBody) -> Result<(), Error> {
    let mut change = Change::of_delivery(Delivery { sealed, once: None, repeat: false, id: None })?;
    change.send(poster).await?;
    change.settle(poster).await.map(drop)
}
