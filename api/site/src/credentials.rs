//! JSON types of a site's roles and credentials. Times are in ms since the Unix epoch.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use weft_api::content::foreign;

/// The code of an error whose login has too low a role.
pub const ROLE_CODE: &str = "role";

/// The rights of a login. Each role has those of the earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum LoginRole {
    Viewer,
    Operator,
    /// The role of each login from before there were roles.
    #[default]
    Owner,
}

/// Answer of `GET /session`: the login of the request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Session {
    /// `None` for a user who can read the folder of the site.
    pub name: Option<String>,
    pub role: LoginRole,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum CredentialKind {
    Login,
    /// A login code that nobody has used.
    Code,
    Ticket,
    Link,
    /// A Grant of the owner to another account, with the tokens that this account has for it.
    Share,
    /// A reader token.
    Reader,
    /// The query tokens that one login has created for one device, which have one secret.
    Query,
    /// A device token.
    Device,
    /// An alarm rule, whose receivers get values.
    Alarm,
    /// A named receiver, which gets the values of its rules.
    Receiver,
    /// A schedule of reports.
    Schedule,
    /// The token with which a payment provider credits addresses.
    Hook,
}

/// An entry of `GET /credentials`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedCredential {
    pub kind: CredentialKind,
    /// Unique within its kind.
    pub name: String,
    /// For a login or a code.
    pub role: Option<LoginRole>,
    /// The rights, for people.
    pub opens: String,
    /// The login that has created it. `None` for a user of the site's folder, and if unknown.
    pub creator: Option<String>,
    pub created: Option<u64>,
    pub until: Option<u64>,
    pub last_use: Option<u64>,
}

/// Answer of `DELETE /logins/{name}` and of `DELETE /credentials/{kind}/{name}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct EndedCredential {
    pub name: String,
    /// 0 if unknown.
    pub created: u64,
    pub role: Option<LoginRole>,
    /// The credentials that have ended with this login.
    pub ended: Vec<ListedCredential>,
    /// The credentials of this login that stay valid.
    pub kept: Vec<ListedCredential>,
    /// The alarm rules that this login had paused, and that apply again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resumed: Vec<String>,
    /// Its changes of alarm rules and receivers, such as `removed the rule thaw`. They stay.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alarm_changes: Vec<String>,
    /// The new tokens of those devices. A client adds them, if it replaces the tokens.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<DeviceToken>,
}

/// A new device token. Nobody can show it again.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DeviceToken {
    /// The name of the device, which is its user name in MQTT.
    pub name: String,
    /// The password for MQTT, HTTP and CoAP.
    pub token: String,
    /// The address of a claimed device.
    pub address: Option<String>,
    /// For a private device: the endpoint for its readers, as `ID@HOST:PORT`.
    pub endpoint: Option<String>,
}

impl DeviceToken {
    /// The token of a device without an address or an endpoint.
    #[doc(hidden)]
    pub fn new(name: &str, token: &str) -> Self {
        Self { name: name.to_owned(), token: token.to_owned(), address: None, endpoint: None }
    }
}

/// Omits the token.
impl fmt::Debug for DeviceToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeviceToken").field("name", &self.name).finish_non_exhaustive()
    }
}

impl LoginRole {
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Owner];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Owner => "owner",
        }
    }

    /// The rights, for people.
    pub const fn rights(self) -> &'static str {
        match self {
            Self::Viewer => "readings, alarms and reports",
            Self::Operator => "readings, commands, devices and alarm rules",
            Self::Owner => "full access to the site and its money",
        }
    }

    pub fn is_owner(&self) -> bool {
        *self == Self::Owner
    }
}

impl CredentialKind {
    const ALL: [Self; 12] = [
        Self::Login,
        Self::Code,
        Self::Ticket,
        Self::Link,
        Self::Share,
        Self::Reader,
        Self::Query,
        Self::Device,
        Self::Alarm,
        Self::Receiver,
        Self::Schedule,
        Self::Hook,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Code => "code",
            Self::Ticket => "ticket",
            Self::Link => "link",
            Self::Share => "share",
            Self::Reader => "reader",
            Self::Query => "query",
            Self::Device => "device",
            Self::Alarm => "alarm",
            Self::Receiver => "receiver",
            Self::Schedule => "schedule",
            Self::Hook => "hook",
        }
    }

    /// These stay valid after the end of their login, and after a restore.
    pub const fn outlasts_login(self) -> bool {
        matches!(self, Self::Device | Self::Share | Self::Alarm | Self::Receiver | Self::Schedule)
    }
}

impl ListedCredential {
    /// `KIND/NAME`, which selects the credential in a command.
    pub fn id(&self) -> String {
        format!("{}/{}", self.kind.name(), self.name)
    }

    fn describe(&self) -> String {
        foreign::line(&format!("{} ({})", self.id(), self.opens)).into_owned()
    }
}

impl EndedCredential {
    /// The lines that name `subject`, all that has ended with it, and the new tokens.
    pub fn summary(&self, subject: &str) -> String {
        let mut lines = vec![format!("ended {subject}")];
        lines.extend(self.ended.iter().map(|it| format!("ended {}", it.describe())));
        lines.extend(self.resumed.iter().map(|rule| format!("resumed the alarm rule {rule}")));
        lines.extend(self.replaced.iter().map(|it| format!("new token {}: {}", it.name, it.token)));
        lines.join("\n")
    }

    /// The notes on all that still needs the owner.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.replaced.is_empty() {
            notes.push("note: each of these sensors is refused until it has its token".to_owned());
        }
        for kept in &self.kept {
            let remedy = match kept.kind {
                CredentialKind::Device if self.replaced.iter().any(|it| it.name == kept.name) => {
                    continue;
                }
                CredentialKind::Device => format!(
                    "replace it with `weft device token {}`, or all such tokens with `weft login \
                     --end {} --replace-tokens`",
                    kept.name, self.name
                ),
                _ => format!("end it with `weft credentials --end {}`", kept.id()),
            };
            notes.push(format!("warning: {} stays valid; {remedy}", kept.describe()));
        }
        if !self.alarm_changes.is_empty() {
            let changes = foreign::line(&self.alarm_changes.join(", ")).into_owned();
            notes.push(format!(
                "warning: the login has {changes}; check `weft alarm list` and `weft journal`"
            ));
        }
        if self.role == Some(LoginRole::Owner) {
            let note = "note: an owner can download backups and sign with the site's keys; if this \
                        login was in wrong hands, run `weft renew`, and check `weft statement`, \
                        `weft market sales` and `weft invite`";
            notes.push(note.to_owned());
        }
        notes
    }
}

impl fmt::Display for LoginRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for LoginRole {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(text.trim()));
        found.ok_or("the roles are viewer, operator and owner")
    }
}

impl FromStr for CredentialKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(text));
        found.ok_or_else(|| format!("the kinds are {}", Self::ALL.map(Self::name).join(", ")))
    }
}
