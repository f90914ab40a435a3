//! Grants of a client: gives, lists and revokes access rights to its devices.

use serde::Deserialize;
use weft_api::devices::GrantInfo;
use weft_core::device::Purpose;
use weft_text::{
    argument::{parse_optional, parse_required},
    parse::{parse_digest, parse_expiry, parse_grant_start, parse_pattern},
};

use super::Client;
use crate::{
    Applied, Error, GivenGrant,
    account::address_of,
    devices::{Feature, Ledger, Session},
    grants::{self, GrantDraft, select_actions},
    session::unanswered::{Stake, repeatable},
};

/// The content of a Grant for [`Client::grant`]. A pattern ends with `*` or `/#`.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct NewGrant {
    /// The name or address of the device. `None` covers all present and future devices.
    pub device: Option<String>,
    /// The address or label of the receiver, or the word `anyone`.
    pub to: String,
    /// Allows reading the streams with this name or pattern.
    pub read: Option<String>,
    /// Allows sending the commands with this name or pattern.
    pub command: Option<String>,
    /// Allows disabling the device.
    pub disable: bool,
    /// Allows disabling and enabling the device, and replacing its key, which controls its balance.
    pub manage: bool,
    /// The purpose, such as `research`. The default is `service`, or that of the parent.
    pub purpose: Option<String>,
    /// The digest of a contract, in 64 hexadecimal digits.
    pub terms: Option<String>,
    /// The earliest reading time that `read` opens: a time in UTC, a span before now, or `all`. The
    /// default is now. A Grant that cannot start then, such as a derived one, needs `all`.
    pub since: Option<String>,
    /// A time in UTC, or a span such as `30d`. The default is no end, or that of the parent.
    pub until: Option<String>,
    /// Lets the receiver derive Grants for others.
    pub delegate: bool,
    /// The id of a received Grant from which this one derives.
    pub parent: Option<String>,
}

impl NewGrant {
    /// A Grant on `device` for the account `to`, which allows nothing yet.
    pub fn new(device: impl Into<String>, to: impl Into<String>) -> Self {
        Self {
            device: Some(device.into()),
            to: to.into(),
            read: None,
            command: None,
            disable: false,
            manage: false,
            purpose: None,
            terms: None,
            since: None,
            until: None,
            delegate: false,
            parent: None,
        }
    }

    /// Sets [`Self::read`].
    #[must_use]
    pub fn with_read(self, pattern: impl Into<String>) -> Self {
        Self { read: Some(pattern.into()), ..self }
    }

    pub(super) fn check(&self) -> Result<GrantDraft, Error> {
        let read = parse_optional("read", self.read.as_deref(), parse_pattern)?;
        let command = parse_optional("command", self.command.as_deref(), parse_pattern)?;
        let (actions, scope) = select_actions(read, command, self.disable, self.manage)?;
        let parse_purpose = |name: &str| {
            let expected = || format!("expected one of {}", Purpose::NAMES.join(", "));
            Purpose::from_name(name).ok_or_else(expected)
        };
        Ok(GrantDraft {
            to: self.to.clone(),
            device: self.device.clone(),
            actions,
            scope,
            purpose: parse_optional("purpose", self.purpose.as_deref(), parse_purpose)?,
            terms: parse_optional("terms", self.terms.as_deref(), parse_digest)?,
            since: parse_optional("since", self.since.as_deref(), parse_grant_start)?,
            until: parse_optional("until", self.until.as_deref(), parse_expiry)?,
            may_delegate: self.delegate,
            parent: parse_optional("parent", self.parent.as_deref(), str::parse)?,
        })
    }
}

impl Client {
    /// Gives a Grant, which locks a bond until its end. Returns once the Grant is in force.
    pub async fn grant(&self, grant: &NewGrant) -> Result<GivenGrant, Error> {
        let terms = format!("{grant:?}");
        repeatable(self.key(), &terms, self.try_grant(grant, &terms)).await
    }

    async fn try_grant(&self, grant: &NewGrant, terms: &str) -> Result<GivenGrant, Error> {
        let draft = grant.check()?;
        let ledger = self.grant_ledger().await?;
        let advertiser = self.advertiser(ledger.kind)?;
        let _turn = self.posts.lock().await;
        let mut session = Session::open(ledger, self.key()).await?;
        session.resume(terms, Stake::Money).await?;
        let given = draft.give(&mut session, &self.settings, &advertiser).await?;
        drop(session);
        if grant.read.is_some() {
            // A chunk with readings from both sides of the start could not be proved.
            self.internal().flush_site().await;
        }
        Ok(given)
    }

    /// Lists the Grants and requests from and to the key's account.
    pub async fn grants(&self) -> Result<Vec<GrantInfo>, Error> {
        let ledger = self.grant_ledger().await?;
        grants::list(&ledger, address_of(self.key())?).await
    }

    /// Ends a Grant, or rejects or withdraws a request. `id` may be the first digits of the id.
    pub async fn revoke(&self, id: &str) -> Result<Applied, Error> {
        let named = [parse_required("grant", id, str::parse)?];
        let mut revoked = None;
        let keep = |applied: &Applied, _| {
            revoked = Some(applied.clone());
            Ok::<_, Error>(())
        };
        self.internal().revoke(&named, keep).await?;
        Ok(revoked.expect("a successful call has revoked its one Grant"))
    }

    pub(super) async fn grant_ledger(&self) -> Result<Ledger, Error> {
        let node = self.node.clone();
        let registry = self.registry_path();
        Ledger::connect(node, Feature::DEVICES, Some(&registry), self.key(), self.notes).await
    }
}
