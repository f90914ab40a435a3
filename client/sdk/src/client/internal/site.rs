//! Internal operations of a site's owner: logins, partners, shares, tokens, rights and time stamps.
//!
//! Each is one request.

use std::{fs, path::Path, pin::pin, time::Duration};

use serde::de::DeserializeOwned;
use tokio::time::timeout;
use weft_api::{StreamPattern, network::NodeClocks};
use weft_core::{codec::Decode as _, keys::PublicKey, time::Time};
use weft_site_api::{
    SiteClient,
    api::{
        Changed, CodeRequest, Confirmation, CopyChoice, Departure, EndedShares, IssuedCode,
        IssuedToken, LinkRequest, ListedLogin, ListedPartner, ListedShare, ListedToken,
        LoginRequest, MemberChange, NamedPorts, NewLink, NewLogin, ShareRequest, SiteStatus,
        ambiguous_name,
    },
    code::SiteCode,
    credentials::{CredentialKind, EndedCredential, ListedCredential, LoginRole},
    rights::DeviceRights,
    stamps::{ExportedStamp, NewAuthority, StampStatus},
};
use weft_text::{
    argument::parse_optional,
    files::replace_file,
    labels,
    parse::{parse_expiry, parse_grant_start},
};

use super::Internal;
use crate::{
    Error, ErrorKind, NewGrant,
    account::default_key_file,
    files::contexts::{Context, Contexts},
    site::{OWNER_KEY, finder},
};

pub use weft_site_api::api::SiteReading;

/// Time after which a note explains the wait of a confirmation.
const NOTE_TIME: Duration = Duration::from_secs(3);

/// The result of [`Internal::log_in`].
pub struct SavedLogin {
    /// Name of the context.
    pub context: String,
    pub url: String,
    pub role: LoginRole,
    /// False if a variable selects another context in this terminal.
    pub is_active: bool,
}

impl Internal<'_> {
    /// The site of the context, unless the client has another node or gateway.
    pub fn site(&self) -> Option<SiteClient> {
        finder::selected_site(&self.client.settings)
    }

    pub fn require_site(&self) -> Result<SiteClient, Error> {
        self.site().ok_or_else(finder::missing)
    }

    pub async fn site_status(&self) -> Result<SiteStatus, Error> {
        self.require_site()?.get(&["status"]).await
    }

    /// Unlike [`Self::site_status`], this costs the site no look at the ledger.
    pub async fn site_ports(&self) -> Result<NamedPorts, Error> {
        self.require_site()?.get(&["ports"]).await
    }

    /// Without a `name`, the site chooses one.
    pub async fn new_login_code(
        &self,
        name: Option<String>,
        host: Option<String>,
        role: Option<&str>,
    ) -> Result<IssuedCode, Error> {
        let role = Some(select_role(name.is_some(), role)?);
        let name = name.unwrap_or_default();
        let request = CodeRequest { name, host, role, ..CodeRequest::default() };
        self.require_site()?.post(&["login-codes"], &request).await
    }

    /// Uses a login code, and saves and selects the context of its site.
    pub async fn log_in(&self, code: &str) -> Result<SavedLogin, Error> {
        let code: SiteCode = code.parse()?;
        if code.network.is_some() {
            return Err(Error::usage("this is the ticket of a partner, and no login code")
                .next("start your own site with `weft up --join TICKET`"));
        }
        // Before the code is used up.
        let folder = default_key_file()?.with_file_name("authorities");
        fs::create_dir_all(&folder)
            .map_err(|error| Error::failed(error).during(folder.display()))?;
        Contexts::load()?;

        let reached = code.reach().await?;
        let request = LoginRequest { secret: code.secret_text() };
        let login: NewLogin = reached.site.post(&["logins"], &request).await?;
        let id = data_encoding::HEXLOWER.encode(code.authority.split_at(8).0);
        let ca = folder.join(format!("{id}.pem"));
        replace_file(&ca, &reached.authority)?;
        let url = reached.site.url().to_owned();
        let network = reached.client.clone().with_token(&login.token).site_node().kind().await.ok();
        let context =
            Context { ca: Some(ca.clone()), network, ..Context::of_site(&url, &login.token) };
        let site = parse_name(&login.site)?;
        Contexts::update(|all| {
            let name = free_name(all, site, &ca, &id);
            all.contexts.insert(name.clone(), context);
            all.selected = Some(name.clone());
            let is_active = all.active_name() == all.selected;
            Ok(SavedLogin { context: name, url, role: login.role, is_active })
        })
    }

    pub async fn logins(&self) -> Result<Vec<ListedLogin>, Error> {
        self.require_site()?.get(&["logins"]).await
    }

    /// Also ends the credentials that the login has created, unless `keep` is set.
    pub async fn end_login(&self, name: &str, keep: bool) -> Result<EndedCredential, Error> {
        let query = keep.then(|| ("keep", keep.to_string()));
        self.require_site()?.delete(&["logins", &parse_name(name)?], query.as_slice()).await
    }

    /// Replaces the device tokens that an ended login has created. `ended` gets each new token,
    /// also if another one fails.
    pub async fn replace_tokens(&self, ended: &mut EndedCredential) -> Result<(), Error> {
        let mut result = Ok(());
        for device in ended.kept.iter().filter(|it| it.kind == CredentialKind::Device) {
            match self.client.replace_device_token(&device.name).await {
                Ok(token) => ended.replaced.push(token),
                Err(error) => result = Err(error.during(format!("the token of {}", device.name))),
            }
        }
        result
    }

    pub async fn credentials(&self) -> Result<Vec<ListedCredential>, Error> {
        self.require_site()?.get(&["credentials"]).await
    }

    /// `id` is `KIND/NAME`.
    pub async fn end_credential(&self, id: &str) -> Result<EndedCredential, Error> {
        let invalid = |cause: String| {
            Error::usage(format!("invalid credential {id:?}: {cause}"))
                .next("copy the first column of `weft credentials`")
        };
        let (kind, name) = id.split_once('/').ok_or_else(|| invalid("write KIND/NAME".into()))?;
        let kind: CredentialKind = kind.parse().map_err(invalid)?;
        self.require_site()?.delete(&["credentials", kind.name(), name], &[]).await
    }

    /// The site of the context, if the login there cannot sign with the owner's key.
    pub(super) async fn site_of_staff(&self) -> Result<Option<SiteClient>, Error> {
        let is_of_site = self.client.key().is_none_or(|key| key == Path::new(OWNER_KEY));
        let Some(site) = self.site().filter(|_| is_of_site) else { return Ok(None) };
        Ok(if site.role().await?.is_owner() { None } else { Some(site) })
    }

    pub async fn invite(
        &self,
        name: String,
        host: Option<String>,
        until: Option<Time>,
        balance: Option<u64>,
    ) -> Result<IssuedCode, Error> {
        self.refuse_name_of_label(&name).await?;
        let until = until.map(Time::as_millis);
        let request = CodeRequest { name, host, until, balance, ..CodeRequest::default() };
        self.require_site()?.post(&["tickets"], &request).await
    }

    pub async fn partners(&self) -> Result<Vec<ListedPartner>, Error> {
        self.require_site()?.members().await
    }

    /// Fails if a member has chosen `name`, while the user's label of that name means another
    /// account. The site knows no labels, and would select the member.
    async fn refuse_name_of_label(&self, name: &str) -> Result<(), Error> {
        let stored = labels::stored().unwrap_or_default();
        let label = stored.iter().find(|(label, _)| label.eq_ignore_ascii_case(name));
        let Some((_, address)) = label else { return Ok(()) };
        let members = self.partners().await?;
        let member = members.into_iter().find(|it| it.name == name && !it.by_ticket);
        match member.and_then(|member| member.card).filter(|card| card.owner != *address) {
            Some(card) => Err(Error::usage(format!(
                "your label {name} is {address}, but the member {name} is {}",
                card.owner
            ))
            .next(format!(
                "first give the member another name: `weft invite {name} --rename NAME`"
            ))),
            None => Ok(()),
        }
    }

    /// Gives a member the `name`, or blocks it. Each call also marks the member as seen.
    pub async fn change_member(
        &self,
        member: &str,
        name: Option<String>,
        blocked: Option<bool>,
    ) -> Result<ListedPartner, Error> {
        let change = MemberChange { name, blocked };
        Ok(self.noted(self.require_site()?.change_member(member, &change).await?))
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
        self.change_member(account, Some(member.name.clone()), None).await.map(drop)
    }

    /// The effects of [`Self::remove_partner`] on the sites that drop out.
    pub async fn departure(&self, name: &str, leave: bool) -> Result<Departure, Error> {
        let site = self.require_site()?;
        let name = parse_name(name)?;
        let query = [("leave", leave.to_string())];
        match site.get_with::<Departure>(&["partners", &name, "departure"], &query).await {
            // A site of 0.4.0 lacks the route, and the removal itself reports an unknown name.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Departure::default()),
            departure => departure,
        }
    }

    /// Ends a partner's ticket, connection and shares; with `leave`, also if the partner validates.
    pub async fn remove_partner(
        &self,
        name: &str,
        leave: bool,
        confirmed: bool,
    ) -> Result<EndedShares, Error> {
        let site = self.require_site()?;
        let query = [("leave", leave.to_string()), ("confirmed", confirmed.to_string())];
        Ok(self.noted(site.delete(&["partners", &parse_name(name)?], &query).await?))
    }

    /// Shares the device of `grant` with the partner `grant.to`. Uses only these two, the span, and
    /// the commands.
    pub async fn share(&self, grant: NewGrant) -> Result<ListedShare, Error> {
        self.refuse_name_of_label(&grant.to).await?;
        let since = parse_optional("since", grant.since.as_deref(), parse_grant_start)?;
        let endless = grant.until.as_deref() == Some("never");
        let until = if endless { None } else { grant.until.as_deref() };
        let until = parse_optional("until", until, parse_expiry)?;
        let request = ShareRequest {
            endless,
            device: grant.device.unwrap_or_default(),
            with: grant.to,
            since: since.map(Time::as_millis),
            until: until.map(Time::as_millis),
            commands: grant.command,
        };
        Ok(self.noted(self.require_site()?.post(&["shares"], &request).await?))
    }

    /// Creates a link to the device of `grant`. Its receiver is a name for the guest, or empty.
    pub async fn share_by_link(&self, grant: NewGrant) -> Result<NewLink, Error> {
        let since = parse_optional("since", grant.since.as_deref(), parse_grant_start)?;
        let endless = grant.until.as_deref() == Some("never");
        let until = if endless { None } else { grant.until.as_deref() };
        let until = parse_optional("until", until, parse_expiry)?;
        let request = LinkRequest {
            endless,
            device: grant.device.unwrap_or_default(),
            since: since.map(Time::as_millis),
            until: until.map(Time::as_millis),
            commands: grant.command,
            guest: Some(grant.to).filter(|name| !name.is_empty()),
        };
        self.require_site()?.post(&["links"], &request).await
    }

    /// Ends the links to `device` of one guest, or of all.
    pub async fn end_links(&self, device: &str, guest: Option<&str>) -> Result<EndedShares, Error> {
        let mut query = vec![("device", device.to_owned()), ("link", true.to_string())];
        query.extend(guest.map(|guest| ("with", guest.to_owned())));
        Ok(self.noted(self.require_site()?.delete(&["shares"], &query).await?))
    }

    /// The key of the node of a partner; `None` without a site, or if it has no such partner.
    pub async fn partner_node(&self, name: &str) -> Result<Option<PublicKey>, Error> {
        if self.site().is_none() {
            return Ok(None);
        }
        let partners = self.partners().await?;
        let Some(partner) = partners.into_iter().find(|partner| partner.name == name) else {
            return Ok(None);
        };
        let card = partner.card.ok_or_else(|| {
            Error::usage(format!("{name} has not joined yet"))
                .next("wait until it has run `weft up --join TICKET`")
        })?;
        self.refuse_name_of_label(name).await?;
        let key =
            data_encoding::HEXLOWER.decode(card.node_key.as_bytes()).map_err(Error::failed)?;
        PublicKey::from_bytes(&key).map(Some).map_err(Error::failed)
    }

    /// Whether the user has a site, also one that is stopped or needs a login.
    pub fn is_for_site(&self) -> bool {
        self.site().is_some() || finder::unusable_site().is_some()
    }

    /// Creates a reader token for the streams `read`, or for all content if that list is empty.
    pub async fn new_reader_token(
        &self,
        name: String,
        read: Vec<StreamPattern>,
        until: Option<u64>,
    ) -> Result<String, Error> {
        let request = ListedToken { name, all: read.is_empty(), read, until };
        let issued: IssuedToken = self.require_site()?.post(&["tokens"], &request).await?;
        Ok(issued.token)
    }

    pub async fn reader_tokens(&self) -> Result<Vec<ListedToken>, Error> {
        self.require_site()?.get(&["tokens"]).await
    }

    pub async fn remove_reader_token(&self, name: &str) -> Result<(), Error> {
        self.require_site()?.delete(&["tokens", name], &[]).await
    }

    pub async fn shares(&self) -> Result<Vec<ListedShare>, Error> {
        self.require_site()?.get(&["shares"]).await
    }

    /// Ends the suspension of all Grants after a restore.
    pub async fn confirm_shares(&self) -> Result<Vec<ListedShare>, Error> {
        self.confirm_restored("shares").await
    }

    /// Accepts or declines the copy of a received share. Returns the choice for each device.
    pub async fn choose_copy(
        &self,
        device: String,
        accepted: bool,
        sensor_signature: Option<String>,
    ) -> Result<Vec<CopyChoice>, Error> {
        let choice = CopyChoice { device, accepted, sensor_signature };
        let devices: Vec<String> =
            self.require_site()?.post(&["shares", "acceptances"], &choice).await?;
        Ok(devices.into_iter().map(|device| CopyChoice { device, ..choice.clone() }).collect())
    }

    /// Ends the shares of `device` with one partner, or with all.
    pub async fn end_shares(&self, device: &str, with: Option<&str>) -> Result<EndedShares, Error> {
        let mut query = vec![("device", device.to_owned())];
        query.extend(with.map(|partner| ("with", partner.to_owned())));
        Ok(self.noted(self.require_site()?.delete(&["shares"], &query).await?))
    }

    /// Lets a site post its waiting readings. Gives a note if they do not become final.
    pub async fn flush_site(&self) {
        if let Some(site) = self.site()
            && let Err(error) = site.post::<()>(&["flush"], &()).await
        {
            self.client.notes.note(&format!("note: {}", error.cause()));
        }
    }

    pub async fn device_rights(&self, name: &str) -> Result<DeviceRights, Error> {
        self.require_site()?.get(&["devices", name, "rights"]).await
    }

    /// The rights of a device whose token is in force already, so that a failure is only a warning.
    /// `None` if they are unknown, also without a site and for a device that the site lacks.
    pub async fn known_rights(&self, name: &str) -> Option<DeviceRights> {
        self.site()?;
        let found = self.device_rights(name).await;
        if let Err(error) = &found
            && error.kind() != ErrorKind::NotFound
        {
            let warning = format!("warning: the rights of {name} are unknown: {}", error.cause());
            self.client.notes.note(&warning);
        }
        found.ok()
    }

    /// Extends `rights` to the device, and returns all of its rights. Only the owner may do that.
    pub async fn inherit_rights(
        &self,
        name: &str,
        rights: &DeviceRights,
    ) -> Result<DeviceRights, Error> {
        self.require_site()?.post(&["devices", name, "rights"], rights).await
    }

    pub async fn stamp_status(&self) -> Result<StampStatus, Error> {
        self.require_site()?.get(&["stamps"]).await
    }

    /// Also gets the first stamp. `certificates` are in PEM.
    pub async fn set_stamp_authority(
        &self,
        url: String,
        certificates: Option<String>,
    ) -> Result<StampStatus, Error> {
        self.require_site()?.post(&["stamp-authority"], &NewAuthority { url, certificates }).await
    }

    pub async fn remove_stamp_authority(&self) -> Result<StampStatus, Error> {
        self.require_site()?.delete(&["stamp-authority"], &[]).await
    }

    /// States that the present time is `time`. The site trusts its clock if that agrees.
    pub async fn confirm_clock(&self, time: Time) -> Result<NodeClocks, Error> {
        self.require_site()?.post(&["clock"], &Confirmation { time: time.as_millis() }).await
    }

    pub async fn stamp_now(&self) -> Result<StampStatus, Error> {
        self.require_site()?.post(&["stamps"], &()).await
    }

    /// The first stamp from the time `since` on, or else the newest one.
    pub async fn export_stamp(&self, since: Option<u64>) -> Result<ExportedStamp, Error> {
        let query = since.map(|since| ("since", since.to_string()));
        self.require_site()?.get_with(&["stamps", "token"], query.as_slice()).await
    }

    pub(super) fn noted<T>(&self, changed: Changed<T>) -> T {
        changed.notes.iter().for_each(|note| self.client.notes.note(note));
        changed.value
    }

    /// Confirms the shares or the sales after a restore. The site waits within this one request,
    /// so that it notices each share that arrives meanwhile.
    pub(super) async fn confirm_restored<T: DeserializeOwned>(
        &self,
        kind: &str,
    ) -> Result<T, Error> {
        let site = self.require_site()?;
        let path = [kind, "confirmation"];
        let mut request = pin!(site.post(&path, &()));
        if let Ok(answer) = timeout(NOTE_TIME, &mut request).await {
            return answer;
        }
        self.client
            .notes
            .note("note: a restored site must catch up with the ledger; waiting up to 2 min");
        request.await
    }
}

/// A login without a name is for the owner's own browser or user. Any other can be for staff.
fn select_role(is_named: bool, role: Option<&str>) -> Result<LoginRole, Error> {
    match role {
        Some(role) => role.parse().map_err(Error::usage),
        None if is_named => {
            let roles = LoginRole::ALL.map(|role| format!("--role {role} ({})", role.rights()));
            Err(Error::usage("a login with a name needs a role")
                .next(format!("add {}", roles.join(" or "))))
        }
        None => Ok(LoginRole::Owner),
    }
}

fn parse_name(name: &str) -> Result<String, Error> {
    labels::parse_name(name).map_err(|cause| Error::usage(format!("invalid name: {cause}")))
}

/// The name of the site, unless a context of something else has that name.
fn free_name(all: &Contexts, site: String, ca: &Path, id: &str) -> String {
    let is_taken = all.contexts.get(&site).is_some_and(|old| old.ca.as_deref() != Some(ca));
    if is_taken { format!("{site}-{id:.4}") } else { site }
}
