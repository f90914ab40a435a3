//! Grants of a share or a link: checks their terms, and passes them to the owner's signer.

use weft_api::{codes, machine_time};
use weft_core::{
    address::Address,
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    market::terms::may_expire,
    time::Time,
    tx::{Body, GrantIssuance, Payload},
};
use weft_sdk::{Error, grants::limit_scope};
use weft_text::{argument::parse_optional, parse::parse_pattern};

use crate::{access::pending::PendingGrants, owner, site::Site};

/// The checked terms of a share, for any receiver.
pub(super) struct ShareTerms {
    reading: Scope,
    commands: Option<Scope>,
    expiry: Option<Time>,
}

impl ShareTerms {
    /// Opens all streams of `device` from `since` on, and the pattern `commands`. Times are in ms.
    pub(super) fn new(
        device: &str,
        since: u64,
        until: Option<u64>,
        commands: Option<&str>,
    ) -> Result<Self, Error> {
        let expiry = until.map(Time::from_millis);
        if expiry.is_some_and(|expiry| !may_expire(expiry, machine_time())) {
            return Err(Error::usage("until: expected a time within the next 366 days"));
        }
        let streams = parse_pattern(&format!("{device}/*")).map_err(Error::usage)?;
        Ok(Self {
            reading: limit_scope(Actions::READ, streams, Some(Time::from_millis(since)))?,
            commands: parse_optional("command", commands, parse_pattern)?,
            expiry,
        })
    }

    /// Gives the Grant to read the device at the address `device`, and one for the commands.
    /// Returns their ids in this order. They last only if the caller keeps them in `pending`.
    pub(super) async fn give(
        self,
        site: &Site,
        device: &str,
        receiver: Address,
        pending: &mut PendingGrants<'_>,
    ) -> Result<Vec<String>, Error> {
        let device = site.node_client().device(device).await?.reference();
        let receiver = Receiver::Account(in_its_generation(site, receiver).await?);
        let mut wanted = vec![(Actions::READ, self.reading)];
        wanted.extend(self.commands.map(|commands| (Actions::COMMAND, commands)));
        let mut grants = Vec::new();
        // The Grant to read comes last, so that no partner copies readings of a share that fails.
        for (actions, scope) in wanted.into_iter().rev() {
            let mut rights = Rights::new(receiver, actions, scope);
            rights.device = Some(device);
            let issuance = GrantIssuance::New { rights, expiry: self.expiry };
            let record = |body: &Body| pending.add(body.id().to_string(), body.expires.as_millis());
            let body = owner::change(site, Payload::GrantIssuance(issuance.into()), record).await?;
            grants.insert(0, body.to_string());
        }
        Ok(grants)
    }
}

/// Each account can be claimed as a device, which then has a generation.
async fn in_its_generation(site: &Site, address: Address) -> Result<AccountRef, Error> {
    match site.node_client().device(&address.text(site.plan.kind)).await {
        Ok(device) => Ok(device.reference()),
        Err(error) if error.has_code(codes::NOT_FOUND) => Ok(AccountRef { address, generation: 0 }),
        Err(error) => Err(error.into()),
    }
}
