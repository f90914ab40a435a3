//! JSON types of the routes below `/site/v1`, for the site and for its clients.
//!
//! Times are in ms since the Unix epoch, amounts in base units, and bytes in hexadecimal.

use serde::{Deserialize, Serialize};
use weft_api::{
    FixedPeer, StreamPattern,
    content::{Decoded, foreign},
};
use weft_text::{ChangeResult, Error, ErrorKind, Notes, format::date};

use crate::credentials::{LoginRole, ROLE_CODE};

/// A refusal: a problem document (RFC 9457) with the parts of an [`Error`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteProblem {
    pub status: u16,
    /// Such as `login`, `parameter` or `stalled`.
    pub code: String,
    /// The cause.
    pub detail: String,
    /// The next step.
    pub next: Option<String>,
    /// The exit code of a command with this error.
    pub exit: u8,
    /// The state of a signed body, and its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// Answer of `GET /ports`: the fields of [`SiteStatus`] that others need to reach the site.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NamedPorts {
    pub name: String,
    pub ports: SitePorts,
    pub public_url: Option<String>,
    pub demo_node: Option<String>,
}

/// Answer of `GET /status`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteStatus {
    pub name: String,
    /// Address of the owner's account.
    pub owner: String,
    /// `None` while the node catches up with its partners.
    pub balance: Option<u64>,
    /// Address of the account that signs the readings.
    pub gateway: String,
    /// Names and IP addresses at which other machines reach the site.
    pub hosts: Vec<String>,
    /// The host at which the local network reaches the plain ports.
    pub sensor_host: String,
    /// The start of each link, if a proxy or a tunnel leads to the site.
    pub public_url: Option<String>,
    pub ports: SitePorts,
    /// Whether the network has started, and a site that has joined has got its starting balance.
    pub usable: bool,
    /// Acknowledged messages that are in no transaction yet.
    pub waiting: u64,
    /// Time of the newest commit, if the ledger stands still.
    pub stalled_since: Option<u64>,
    /// Whether the site waits for a confirmation of its clock.
    #[serde(default)]
    pub clock_in_doubt: bool,
    /// Time at which the site saw a second history, while that needs the owner.
    pub second_history: Option<u64>,
    /// The last time that the site left its history for another one.
    pub rejoined: Option<Rejoined>,
    /// Problems that need the owner, each with its next step.
    pub warnings: Vec<String>,
    /// The time of the site.
    pub now: u64,
    /// The zone of messages and reports.
    pub time_zone: String,
    /// The URL of the buyers' port, once the first sale has chosen that port.
    pub shop: Option<String>,
    /// Time of the newest backup.
    pub last_backup: Option<u64>,
    /// Free bytes and all bytes of the disk.
    pub disk_free: Option<u64>,
    pub disk_total: Option<u64>,
    /// Only at `weft dev`: the URL of its first node.
    pub demo_node: Option<String>,
}

/// The way of a site from an abandoned history to that of its network.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rejoined {
    /// Time at which the site saw the second history.
    pub seen_at: u64,
    /// The folder with the evidence, the abandoned store and all abandoned transactions.
    pub folder: String,
    /// Whether the site takes changes again.
    pub complete: bool,
    /// The newest transactions that the site has not repeated, and the number of all such.
    pub lost: Vec<AbandonedTransaction>,
    pub lost_count: u64,
    /// Number of transactions with readings that the other history has refused.
    pub refused_readings: u64,
}

/// A transaction that took effect in an abandoned history.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AbandonedTransaction {
    pub kind: AbandonedKind,
    pub body: String,
    pub sequence: u64,
    /// The ledger time of its commit.
    pub time: u64,
    /// For a payment: the sum that left or reached the owner.
    pub amount: Option<u64>,
    /// For a payment: the sender, or the first receiver.
    pub account: Option<String>,
    pub summary: String,
    pub state: AbandonedState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum AbandonedKind {
    Sent,
    Received,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum AbandonedState {
    /// The other history lacks it.
    Lost,
    /// The site has restored its lasting effect.
    Repeated,
    /// The other history has pruned the commits that could have it.
    Unknown,
}

/// The ports of a site. `coap`, `peers` and `readers` are UDP ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SitePorts {
    pub http: u16,
    pub https: u16,
    pub mqtt: u16,
    pub mqtts: u16,
    pub coap: u16,
    /// For the nodes of partners.
    pub peers: u16,
    /// For the readers of shared devices.
    pub readers: u16,
    /// For buyers, over UDP and TCP. The first sale chooses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub buyers: Option<u16>,
}

/// Answer of `GET /keys/{name}`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteKey {
    /// The encoded public key.
    pub key: String,
    pub account: String,
    /// The cause for which the site signs nothing with the key now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<SiteProblem>,
    /// The network in which the site signs whole changes with the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub genesis: Option<String>,
}

/// Request and answer of `POST /keys/{name}/signatures`: the message, and then its signature.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HexBytes {
    pub bytes: String,
}

/// Request of `POST /clock`: the statement that the clock of the site is right.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Confirmation {
    /// The present time, as the owner knows it.
    pub time: u64,
}

/// The part of the answer of `GET /devices/{name}` that commands read.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceSigner {
    /// The address of the key that has last signed private readings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensor: Option<String>,
}

/// Request of `POST /counts`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CountRequest {
    pub streams: Vec<String>,
}

/// Request of `POST /readings/search`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ReadingsRequest {
    /// A name or a pattern.
    pub stream: String,
    pub since: Option<u64>,
    /// Exclusive.
    pub until: Option<u64>,
    /// Only so many of the newest readings of each stream.
    pub last: Option<u32>,
    /// Whether `last` applies to each set of tags.
    pub per_series: bool,
    /// Name and value of each tag that a reading must have.
    pub tags: Vec<(String, String)>,
    pub fields: Vec<String>,
}

/// The private readings of the site's own devices.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReadingsPage {
    /// The private streams that match, also those without a selected reading.
    pub streams: Vec<LiveStream>,
    /// By stream, and then by time.
    pub readings: Vec<SiteReading>,
    /// As in [`SiteStatus`].
    pub stalled_since: Option<u64>,
}

/// A stream with private readings.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LiveStream {
    pub name: String,
    /// Whether the ledger can have public readings of this stream too.
    pub has_public: bool,
    /// Start and end of each span in the range that the owner has erased.
    pub erased: Vec<(u64, u64)>,
}

/// A reading that is on the disk of the site.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteReading {
    #[serde(flatten)]
    pub decoded: Decoded,
    pub stream: String,
    /// Whether the ledger has made the reading final.
    pub proved: bool,
}

/// A line of `GET /readings/feed`. A line without readings shows that the site still runs.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FeedLine {
    /// The value of `after` that continues behind this line.
    pub position: String,
    pub readings: Vec<SiteReading>,
    /// Set for the readings of a recent signed message, which the ledger can have too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<SignedMessage>,
}

/// The body that a private device has signed.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SignedMessage {
    pub issuer: String,
    pub sequence: u64,
    /// Whether the readings differ from those of the body, as after the removal of a secret.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changed: bool,
}

/// Request of `POST /login-codes` and of `POST /tickets`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CodeRequest {
    /// The name of the login or of the partner.
    pub name: String,
    /// The end of the code's validity. Within 366 days.
    pub until: Option<u64>,
    /// For a ticket: the starting balance of the partner.
    pub balance: Option<u64>,
    /// The name or IP address at which the receiver reaches the site.
    pub host: Option<String>,
    /// For a login code. The default is viewer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<LoginRole>,
}

/// A new ticket or login code. Nobody can show it again.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuedCode {
    pub name: String,
    pub code: String,
    pub until: u64,
    pub balance: u64,
    /// The balance in real money, if a member states the value of a unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Whether a former member had the name of the ticket. Such a ticket has no default balance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub former: bool,
    pub hosts: Vec<String>,
    pub ports: SitePorts,
    /// For a login code: the links that use it in a browser, on the site's machine and elsewhere.
    pub links: Vec<String>,
    /// For a login code: the role that it gives.
    #[serde(default, skip_serializing_if = "LoginRole::is_owner")]
    pub role: LoginRole,
    /// The public URL of the site, which only `links` use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// For the ticket of a site that is a member already, and now linked: its account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
}

impl IssuedCode {
    /// The note for an owner who might expect the code to work through the public URL.
    pub fn port_note(&self) -> Option<String> {
        let url = self.public_url.as_ref()?;
        Some(format!(
            "note: this code does not use {url}; it needs the site's own TLS port {} at {}",
            self.ports.https,
            self.hosts.join(" or ")
        ))
    }
}

/// Request of `POST /logins`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// The secret of a login code: the text after `#login=` in one of its links.
    pub secret: String,
}

/// Answer of `POST /logins`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NewLogin {
    /// Name of the site.
    pub site: String,
    /// Name of the login.
    pub name: String,
    /// The bearer token.
    pub token: String,
    pub role: LoginRole,
}

/// An entry of `GET /logins`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedLogin {
    pub name: String,
    pub created: u64,
    pub role: LoginRole,
}

/// The public facts of a site, which two partners exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SiteCard {
    /// Address of the owner's account.
    pub owner: String,
    /// Address of the account that signs the readings.
    pub gateway: String,
    /// The encoded public key of the node.
    pub node_key: String,
    /// The node, for peers. Written as `ID@HOST:PORT`.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub node: FixedPeer,
    /// The endpoint for the readers of shared devices.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub readers: FixedPeer,
}

/// An entry of `GET /members` and of `GET /partners`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct ListedPartner {
    pub name: String,
    /// `None` until the partner has used its ticket.
    pub card: Option<SiteCard>,
    /// The end of an open ticket.
    pub invited_until: Option<u64>,
    pub connected: bool,
    /// Whether this site vouches for the member.
    pub linked: bool,
    /// Whether a ticket has made that link.
    pub by_ticket: bool,
    /// Whether the name is reserved for this account, because the owner has given or used it.
    pub named: bool,
    pub invited_by: Option<String>,
    /// The name in the member's card, if it differs.
    pub claimed_name: Option<String>,
    pub blocked: bool,
    /// Whether the owner has yet to see this member.
    pub is_new: bool,
    /// The sites that drop out if the link ends; `None` without a link.
    pub dependants: Option<Vec<String>>,
}

impl ListedPartner {
    /// The sentence that precedes the first payment to this member.
    pub fn introduction(&self) -> String {
        let account = self.card.as_ref().map_or("", |card| &card.owner);
        let inviter = self.invited_by.as_ref().map(|name| format!(", invited by {name}"));
        format!("note: {} is the member {account}{}", self.name, inviter.unwrap_or_default())
    }
}

/// The error for a name that the members `claimants` have in their cards.
pub fn ambiguous_name<'a>(name: &str, claimants: impl Iterator<Item = &'a str>) -> Error {
    let claimants = Vec::from_iter(claimants).join(" or ");
    Error::usage(format!("the name {name} is not unique, and can mean {claimants}")).next(format!(
        "compare the accounts in `weft invite`, then run `weft invite NAME --rename {name}`"
    ))
}

/// Answer of `GET /partners/{name}/departure`: the effects of the end of a link.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Departure {
    /// The sites that drop out, and then the money and each duty of each one, for people.
    pub effects: Vec<String>,
    /// Whether the site ends the link only with `confirmed=true`.
    pub needs_confirmation: bool,
}

/// Request of `PATCH /members/{name}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct MemberChange {
    /// The name to reserve for the member.
    pub name: Option<String>,
    pub blocked: Option<bool>,
}

/// Request of `POST /shares`. An earlier share with the partner keeps each term without a value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ShareRequest {
    pub device: String,
    /// Name of the partner.
    pub with: String,
    /// The earliest reading that the share opens. The default is now.
    pub since: Option<u64>,
    pub until: Option<u64>,
    /// Whether a share without `until` loses its earlier end.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endless: bool,
    /// A name or pattern of the commands that the partner may send too; empty for none.
    pub commands: Option<String>,
}

/// All Grants on one device between the site and one partner.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedShare {
    /// The name under which the owner has published the device.
    pub device: String,
    /// Address of the device.
    pub address: String,
    /// The name of the partner or of the link.
    pub partner: String,
    /// Whether the partner owns the device.
    pub received: bool,
    /// Whether the share is a link.
    pub link: bool,
    /// The owner's name for the holder of a link.
    pub guest: Option<String>,
    /// Whether the share opens nothing until the owner confirms it after a restore.
    pub suspended: bool,
    /// The earliest reading that the share opens; 0 for all history, and `None` for no readings.
    pub since: Option<u64>,
    /// The patterns of its Grants, unless one of them opens the whole device.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub streams: Vec<String>,
    pub until: Option<u64>,
    pub commands: Option<String>,
    pub grants: Vec<String>,
    /// For a received share with readings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyStatus>,
}

/// Request of `POST /shares/acceptances`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CopyChoice {
    /// `PARTNER/DEVICE`, or `PARTNER/*` for all present shares of that partner.
    pub device: String,
    /// Whether the site keeps a copy.
    pub accepted: bool,
    /// The copy then takes only readings that a sensor has signed: `any`, or its address.
    /// `none` ends that, and no value keeps the earlier choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensor_signature: Option<String>,
}

/// The site's copy of a device that a partner shares.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CopyStatus {
    pub state: CopyState,
    /// The cause, if the copy gets no new readings.
    pub problem: Option<String>,
    /// The time at which the state began, but not before the start of the site.
    pub since: Option<u64>,
    /// Approximate size on disk.
    pub bytes: u64,
    /// The demand of [`CopyChoice`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensor_signature: Option<String>,
}

impl CopyStatus {
    /// Whether the owner has neither accepted nor declined the share.
    pub fn awaits_choice(&self) -> bool {
        self.state == CopyState::Unaccepted
    }
}

/// The states of a copy, the best one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum CopyState {
    Current,
    Fetching,
    /// The owner's site does not answer, or its ledger stands still.
    Away,
    Failed,
    /// The owner has disabled the device, or has ended or suspended the share.
    Refused,
    /// The share of a member without a link waits for the owner's choice.
    Unaccepted,
    Declined,
}

/// Request of `POST /links`. The other fields are those of [`ShareRequest`].
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LinkRequest {
    pub device: String,
    pub since: Option<u64>,
    /// The default is in 30 days.
    pub until: Option<u64>,
    /// Whether a link without `until` lasts until the owner ends it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub endless: bool,
    pub commands: Option<String>,
    /// The owner's name for the holder.
    pub guest: Option<String>,
}

/// A new link. Nobody can show its URL again.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NewLink {
    #[serde(flatten)]
    pub share: ListedShare,
    /// Has the secret in its fragment.
    pub url: String,
}

/// Request of `POST /tokens`, and an entry of `GET /tokens`: a reader token without its secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ListedToken {
    pub name: String,
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub read: Vec<StreamPattern>,
    /// Whether the token opens all streams and all other content.
    pub all: bool,
    pub until: Option<u64>,
}

/// Answer of `POST /tokens`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IssuedToken {
    pub token: String,
}

/// The result of a change that can take effect in part.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Changed<T> {
    #[serde(flatten)]
    pub value: T,
    /// Warnings for the owner, each with its next step.
    pub notes: Vec<String>,
}

/// Answer of the routes that end shares or a partnership.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EndedShares {
    pub ended: Vec<ListedShare>,
}

impl<T> Changed<T> {
    /// Passes the warnings to `notes`, and returns the result.
    pub fn report(self, notes: Notes) -> T {
        for note in &self.notes {
            notes.note(note);
        }
        self.value
    }
}

impl ListedShare {
    /// The readings that the share opens, for people.
    pub fn period(&self) -> String {
        let mut readings = "readings".to_owned();
        if !self.streams.is_empty() {
            readings = format!("readings of {}", self.streams.join(", "));
        }
        let start = match self.since {
            None => "no readings".to_owned(),
            Some(0) => format!("all {readings}"),
            Some(since) => format!("{readings} from {}", date(since)),
        };
        start + &self.until.map(|until| format!(" until {}", date(until))).unwrap_or_default()
    }
}

impl From<&Error> for SiteProblem {
    fn from(error: &Error) -> Self {
        let (status, code) = match error.kind() {
            ErrorKind::Usage => (400, "parameter"),
            ErrorKind::NotFound => (404, "not_found"),
            ErrorKind::Refused if error.code() == Some("login") => (401, "login"),
            ErrorKind::Refused if error.code() == Some(ROLE_CODE) => (403, ROLE_CODE),
            ErrorKind::Refused | ErrorKind::NotProven => (409, "refused"),
            ErrorKind::Unreachable => (503, "unavailable"),
            _ => (500, "failed"),
        };
        Self {
            status,
            code: error.code().unwrap_or(code).to_owned(),
            detail: error.cause().to_owned(),
            next: error.next_step().map(str::to_owned),
            exit: error.kind() as u8,
            result: error.result().map(|result| result.name().to_owned()),
            body: error.body().map(|body| body.to_string()),
        }
    }
}

impl From<SiteProblem> for Error {
    fn from(SiteProblem { code, detail, next, exit, result, body, .. }: SiteProblem) -> Self {
        use ErrorKind::{Failed, NotFound, NotProven, Refused, Unreachable, Usage};
        let mut kinds = [Usage, Unreachable, Refused, NotFound, NotProven].into_iter();
        let kind = kinds.find(|kind| *kind as u8 == exit).unwrap_or(Failed);
        // The inviting site is a stranger to the program that joins it.
        let line = |text: &str| foreign::line(text).into_owned();
        let mut error = Self::new(kind, line(&detail)).with_code(&line(&code));
        let results = [ChangeResult::Applied, ChangeResult::Refused, ChangeResult::Open];
        let result = results.into_iter().find(|known| result.as_deref() == Some(known.name()));
        if let Some((body, result)) = body.and_then(|body| body.parse().ok()).zip(result) {
            error = error.with_result(body, result);
        }
        next.iter().fold(error, |error, next| error.next(line(next)))
    }
}
