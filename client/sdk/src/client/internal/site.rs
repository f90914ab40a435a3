//! The site of a client, and the requests to it that are part of other operations.

use std::path::Path;

use weft_site_api::{
    SiteClient,
    api::{ListedPartner, MemberChange, ambiguous_name},
};
use weft_text::labels;

use super::Internal;
use crate::{
    Error,
    site::{OWNER_KEY, finder},
};

impl Internal<'_> {
    /// The site of the context, unless the client has another node or gateway.
    pub fn site(&self) -> Option<SiteClient> {
        finder::selected_site(&self.client.settings)
    }

    pub fn require_site(&self) -> Result<SiteClient, Error> {
        finder::require_site(&self.client.settings)
    }

    /// The site of the context, if the login there cannot sign with the owner's key.
    pub(super) async fn site_of_staff(&self) -> Result<Option<SiteClient>, Error> {
        let is_of_site = self.client.key().is_none_or(|key| key == Path::new(OWNER_KEY));
        let Some(site) = self.site().filter(|_| is_of_site) else { return Ok(None) };
        Ok(if site.role().await?.is_owner() { None } else { Some(site) })
    }

    /// The member that `name` selects as a receiver, if the owner has neither given nor used that
    /// name. Fails if several members claim the name.
    pub async fn unconfirmed_receiver(&self, name: &str) -> Result<Option<ListedPartner>, Error> {
        let Some(site) = self.site().filter(|_| labels::parse_name(name).is_ok()) else {
            return Ok(None);
        };
        let mut unnamed = site.members().await?;
        unnamed.retain(|member| !member.named);
        let Some(address) = labels::find(name)? else {
            unnamed.retain(|member| member.claimed_name.as_deref() == Some(name));
            return match unnamed.as_slice() {
                [_, _, ..] => Err(ambiguous_name(name, unnamed.iter().map(|it| it.name.as_str()))),
                _ => Ok(None),
            };
        };
        let is_receiver = |member: &ListedPartner| {
            member.name == name && member.card.as_ref().is_some_and(|card| card.owner == address)
        };
        Ok(unnamed.into_iter().find(is_receiver))
    }

    /// Reserves the name of `member` for its account, so that no later card redirects a payment.
    pub async fn confirm_receiver(&self, member: &ListedPartner) -> Result<(), Error> {
        let account = member.card.as_ref().map_or(&member.name, |card| &card.owner);
        let change = MemberChange { name: Some(member.name.clone()), blocked: None };
        self.require_site()?.change_member(account, &change).await?.report(self.client.notes);
        Ok(())
    }

    /// Lets a site post its waiting readings. Gives a note if they do not become final.
    pub async fn flush_site(&self) {
        if let Some(site) = self.site()
            && let Err(error) = site.post::<()>(&["flush"], &()).await
        {
            self.client.notes.note(&format!("note: {}", error.cause()));
        }
    }
}
