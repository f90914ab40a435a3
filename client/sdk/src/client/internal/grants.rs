//! Internal operations on Grants: requests, approvals, revocations, and the line for a reader.

use weft_core::{
    device::{Actions, Purpose},
    digest::BodyId,
    time::Time,
    tx::{GrantIssuance, GrantRequest, Payload},
};
use weft_text::{format::quote, ids::ShortId};

use super::Internal;
use crate::{
    Applied, Client, Error, GivenGrant, NewGrant, SharedStreams,
    devices::{Feature, Ledger, Session},
    grants::{
        self, GrantDraft, GrantEvent, limit_scope, network_time, note_history, require_start,
        select_start, shared_streams, start_of, warn_of_no_match, warn_of_public,
    },
    ids::IdKind,
    session::unanswered::{Stake, repeatable},
};

/// Revoked Grants of one call that are examined for public readings.
const EXAMINED_MAX: usize = 8;

impl Internal<'_> {
    /// Asks the owner of the device for `grant`. Returns the request and its expiry.
    pub async fn request_grant(&self, grant: &NewGrant) -> Result<(Applied, Option<Time>), Error> {
        let arguments = format!("request {grant:?}");
        repeatable(self.client.key(), &arguments, self.try_request(grant, &arguments)).await
    }

    async fn try_request(
        &self,
        grant: &NewGrant,
        arguments: &str,
    ) -> Result<(Applied, Option<Time>), Error> {
        let GrantDraft { device, actions, scope, purpose, terms, since, until, .. } =
            grant.check()?;
        let ledger = self.client.grant_ledger().await?;
        let _turn = self.client.posts.lock().await;
        let mut session = Session::open(ledger, self.client.key()).await?;
        session.resume(arguments, Stake::Money).await?;
        let device = session.ledger.device(&device.unwrap_or_default()).await?;
        warn_of_no_match(&session.ledger, Some(device.id), actions, &scope).await;
        let since = select_start(&session.ledger, Some(device.id), actions, since).await?;
        let request = GrantRequest {
            giver: device.owner,
            device: Some(device.id),
            actions,
            scope: limit_scope(actions, scope, since)?,
            purpose: purpose.unwrap_or(Purpose::SERVICE),
            terms: terms.unwrap_or_default(),
            expiry: until,
        };
        Ok((session.apply(Payload::GrantRequest(Box::new(request))).await?, until))
    }

    /// Approves a request, unless it opens readings from before `since`, whose default is now. The
    /// default of `until` is the requested expiry.
    pub async fn approve_grant(
        &self,
        request: &ShortId,
        since: Option<Time>,
        until: Option<Time>,
    ) -> Result<GivenGrant, Error> {
        let client = self.client;
        let ledger = client.grant_ledger().await?;
        let _turn = client.posts.lock().await;
        let mut session = Session::open(ledger, client.key()).await?;
        let advertiser = client.advertiser(session.ledger.kind)?;
        let id = IdKind::Grant.resolve(request, &client.node).await?;
        let requested = client.node.grant(id).await?;
        let rights = &requested.decoded().rights;
        if rights.actions.includes(Actions::READ) {
            let wanted = match since {
                Some(since) => since,
                None => network_time(&session.ledger).await,
            };
            let fixed = start_of(rights).unwrap_or(Time::ZERO);
            let cause = "an approval keeps the start of its request";
            require_start(fixed, wanted, cause, "give a grant from now on: `weft grant create`")?;
        }
        let expiry = until.or(requested.decoded().expiry);
        let approval = GrantIssuance::Approval { request: id, expiry };
        let applied = session.apply(Payload::GrantIssuance(Box::new(approval))).await?;
        note_history(&session.ledger, rights);
        warn_of_public(&session.ledger, &client.settings, rights, GrantEvent::Given).await;
        let shared =
            shared_streams(&session.ledger, &client.settings, &advertiser, id, rights).await;
        Ok(GivenGrant { id, expiry, shared, applied })
    }

    /// Ends Grants or requests, and passes each one with its transaction to `visit`.
    pub async fn revoke<E: From<Error>>(
        &self,
        named: &[ShortId],
        visit: impl FnMut(&Applied, BodyId) -> Result<(), E>,
    ) -> Result<(), E> {
        let Client { node, notes, posts, .. } = self.client;
        let key = self.client.key();
        // Without names, so that a damaged registry cannot prevent the end of an access.
        let ledger = Ledger::connect(node.clone(), Feature::DEVICES, None, key, *notes).await?;
        let _turn = posts.lock().await;
        let mut session = Session::open(ledger, key).await?;
        let ids = grants::find_all(&session.ledger, named).await?;
        let mut ended = Vec::new();
        for id in ids.iter().take(EXAMINED_MAX) {
            ended.extend(node.grant(*id).await.ok());
        }
        grants::revoke(&mut session, ids, visit).await?;
        let settings = &self.client.settings;
        for grant in &ended {
            let rights = &grant.decoded().rights;
            if warn_of_public(&session.ledger, settings, rights, GrantEvent::Revoked).await {
                break;
            }
        }
        Ok(())
    }

    /// The command with which the receiver of a Grant reads, if the Grant shares private streams.
    pub async fn reader_line(&self, given: &GivenGrant) -> Option<String> {
        let SharedStreams { streams, share, kind } = given.shared.as_ref()?;
        let line = format!("weft read {} --share {}", quote(streams), quote(share));
        // A site shows no Grant to a mere key, and `--node` would hide the receiver's own site.
        if self.site().is_some() {
            return Some(line);
        }
        Some(self.client.advertiser(*kind).ok()?.with_node(&self.client.node, &line).await)
    }
}
