//! Plan of a renewal: the secrets that it replaces, its effects, and what it cannot take back.

use serde::{Deserialize, Serialize};
use weft_api::codes;
use weft_core::keys::Sign as _;
use weft_gateway::GatewayFiles;
use weft_sdk::{Error, ErrorKind, account::address_of};

use super::{
    Request, Secret,
    accounts::{find_key, key_in_force},
    files::{key_file, parse_seed},
    node_key::{names, needs_removal, weight},
    require_current,
};
use crate::{restore::require_caught_up, site::Site, tls};

/// Answer of `POST /renewal/plan`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = RenewalPlan))]
pub struct Plan {
    pub renews: Vec<Secret>,
    pub effects: Vec<String>,
    /// The parts of an earlier backup that stay of use to its holder.
    pub remains: Vec<String>,
    /// The secrets of an earlier backup that only the owner can replace, each with its next step.
    pub warnings: Vec<String>,
}

/// Fails if the site cannot renew its secrets now. Changes nothing.
pub(crate) async fn plan(site: &Site, request: &Request) -> Result<Plan, Error> {
    site.settings().map_err(|_| Error::usage("`weft dev` renews nothing").next("use `weft up`"))?;
    require_caught_up(site).await?;
    require_current(site).await?;
    let mut plan = Plan::default();
    plan.effects.push(
        "these secrets become void in each earlier backup. The site restarts by itself, up to two \
         times; sensors keep their tokens"
            .to_owned(),
    );
    plan.add_accounts(site, request).await?;
    plan.add_reserve(site).await?;
    plan.renews.push(Secret::Tokens);
    plan.effects.push(
        "query tokens, command tokens and grant tokens end; create them again. Reader tokens, \
         links, shares and sales stay"
            .to_owned(),
    );
    plan.add_authority(request);
    plan.add_node_key(site, request).await?;
    plan.add_remains(site).await?;
    // A confirmed key can be in force already, so a second renewal must not replace its file.
    for secret in site.renewal.progress().open {
        plan.renews.retain(|other| *other != secret);
        let name = secret.name();
        plan.remains.push(format!(
            "{name} of the open renewal is in each backup since; renew again after its end"
        ));
    }
    Ok(plan)
}

impl Plan {
    async fn add_accounts(&mut self, site: &Site, request: &Request) -> Result<(), Error> {
        let folder = &site.plan.folder;
        let given = request.owner_seed.as_deref().map(parse_seed).transpose()?;
        let given = given.map(|seed| seed.key()).transpose()?.map(|key| key.public_key().id());
        let owner_key = key_in_force(site, address_of(Some(&folder.owner_key()))?).await?;
        if given.is_some_and(|given| given != owner_key) {
            return Err(Error::usage("the given key is not in force for the owner")
                .next("activate it first, or omit --owner-key to get a new one"));
        }
        if given.is_none() && !has_key(site, Secret::OwnerKey).await? {
            return Err(Error::new(ErrorKind::Refused, "the owner's key is not in force")
                .with_code(codes::BAD_KEY)
                .next("pass the key in force with --owner-key FILE, or restore a newer backup"));
        }
        if has_key(site, Secret::GatewayKey).await? {
            self.renews.push(Secret::GatewayKey);
        } else {
            self.warnings.push(
                "the gateway's key in force is not in the site's folder; restore a newer backup"
                    .to_owned(),
            );
        }
        self.renews.push(Secret::OwnerKey);
        Ok(())
    }

    async fn add_reserve(&mut self, site: &Site) -> Result<(), Error> {
        let folder = &site.plan.folder;
        let has_file = folder.reserve_key().exists();
        if has_file && has_key(site, Secret::ReserveKey).await? {
            self.renews.push(Secret::ReserveKey);
            self.effects.push(
                "your copies of reserve.key become void; store the new one together with \
                 reserve.key.account"
                    .to_owned(),
            );
            return Ok(());
        }
        let owner = address_of(Some(&folder.owner_key()))?;
        let genesis = site.node_client().genesis().await?;
        let is_founder = genesis.accounts.iter().any(|(account, _)| *account == owner);
        if has_file || is_founder {
            self.warnings.push(
                "the reserve's key is not renewed, because the key in force is not in the site's \
                 folder. A backup from the time when it was there can still spend the reserve. \
                 Where you keep that key, run `weft key new new.key` and `weft rotate --key \
                 reserve.key --to new.key`"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn add_authority(&mut self, request: &Request) {
        if request.keep_authority {
            return self.remains.push(
                "with the certificate authority, the holder of a backup who can divert your \
                 traffic can pose as the site, and collect logins and tokens"
                    .to_owned(),
            );
        }
        self.renews.push(Secret::Authority);
        self.effects.push(
            "sensors that verify the site's own certificate are locked out until they get the new \
             tls/authority.pem, and each user who has run `weft login`, also on this machine, \
             needs a new login. Open tickets and login codes end. --keep-authority avoids that"
                .to_owned(),
        );
    }

    async fn add_node_key(&mut self, site: &Site, request: &Request) -> Result<(), Error> {
        if request.keep_node_key {
            self.remains.push(
                "with the node's key, the holder of a backup can get the ledger from your \
                 members, and vote in your place"
                    .to_owned(),
            );
            return Ok(());
        }
        self.renews.push(Secret::NodeKey);
        self.effects.push(
            "node and readers' endpoint get new ids. Members learn them, but settings that name \
             an id need the new one, such as p2p.peers and the sources of traces. Ask the \
             members to make new backups afterwards"
                .to_owned(),
        );
        let roster = site.members.roster();
        let old_members = names(roster.admitted().filter(|member| !member.has_card));
        if !old_members.is_empty() {
            self.effects.push(format!(
                "the node keeps its key until {old_members} has upgraded, because version 0.3.0 \
                 cannot learn a new one"
            ));
        }
        let info = site.node_client().network().await?;
        let committee = &info.config.decoded().committee;
        let own = weight(committee, site.node_id);
        if own == 0 {
            return Ok(());
        }
        let condition = if own >= committee.quorum() {
            "it waits until each member is connected"
        } else if needs_removal(committee, site.node_id) {
            "the other validators are no quorum, so it waits until this site has left the committee"
        } else {
            "it waits for the approvals of the governors"
        };
        self.effects.push(format!("the node's new key is a change of the committee: {condition}"));
        self.remains.push(
            "verifiers that trust an earlier committee still accept the old node key; give them \
             the file of `weft committee save`"
                .to_owned(),
        );
        Ok(())
    }

    async fn add_remains(&mut self, site: &Site) -> Result<(), Error> {
        self.remains.push(
            "an earlier backup still shows its readings, private ones too, and the payloads of \
             your commands. Of device tokens, reader tokens, logins and links it has only hashes"
                .to_owned(),
        );
        self.remains.push(
            "whatever somebody has done with the old keys stays; check `weft statement`, `weft \
             credentials` and `weft device list`"
                .to_owned(),
        );
        let paused = crate::alarms::paused(site).join(", ");
        if !paused.is_empty() {
            self.remains.push(format!(
                "these alarm rules are paused: {paused}; end a pause that is not yours with `weft \
                 alarm resume NAME`"
            ));
        }
        if site.alarms.has_rules() || !site.receivers.is_empty() {
            self.warnings.push(
                "an earlier backup has the URLs and passwords of the alarm receivers; change them \
                 at each service, and then with `weft receiver add --replace` or in the rules"
                    .to_owned(),
            );
        }
        if site.stamps.status().authority.is_some() {
            self.remains.push(
                "an earlier backup has the URL of the time-stamp authority; if that URL has a \
                 password, change it there, and then with `weft stamp use URL`"
                    .to_owned(),
            );
        }
        let folder = &site.plan.folder;
        if let Some(supplied) = tls::supplied(folder, site.settings()?)
            && supplied.key.starts_with(folder.path())
        {
            self.warnings.push(format!(
                "an earlier backup has {}, with which its holder can pose as the site; get a \
                 certificate for a new key, and have the old one revoked",
                supplied.key.display()
            ));
        }
        if site.plan.registry.with_file_name(GatewayFiles::READER_KEYS).exists() {
            self.warnings.push(format!(
                "the keys in devices/{} still read the traces of other companies; replace them \
                 with `weft rotate`",
                GatewayFiles::READER_KEYS
            ));
        }
        for (name, account) in [("owner", &site.owner), ("gateway", &site.gateway)] {
            match site.node_client().recovery_policy(account).await {
                Ok(_) => self.remains.push(format!(
                    "guardians can give the {name} another key; make sure that you have chosen \
                     those in `weft recovery show {account}`"
                )),
                Err(error) if error.is_transient() => return Err(error.into()),
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Whether the site's folder has the key in force of the account `secret`.
async fn has_key(site: &Site, secret: Secret) -> Result<bool, Error> {
    let account = address_of(key_file(&site.plan.folder, secret).as_deref())?;
    Ok(find_key(site, secret, key_in_force(site, account).await?).is_some())
}
