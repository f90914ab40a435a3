//! Settings of a client. Variables and the context fill the gaps, as for a command.

use std::{env, fmt, path::PathBuf, time::Duration};

use serde::{Deserialize, Deserializer, de::Error as _};
use weft_api::{Authorities, DEFAULT_NODES, NodeClient};
use weft_keys::committee_file::watch_recovery;

use crate::{
    Error, advertise,
    files::{committee_file, contexts},
    site::finder,
};

/// The nodes and the key of a [`Client`](crate::Client).
///
/// A missing value comes from its `WEFT_` variable, then from the context of `weft context`. The
/// last resort is a node on this machine, and `~/.config/weft/key`, which is created when needed.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Settings {
    /// The URL of a node. Several URLs of one network, separated by commas, are tried in order.
    pub nodes: Option<String>,
    /// The file or the URI of the key.
    pub key: Option<PathBuf>,
    /// The reader token, if the nodes require one.
    pub token: Option<String>,
    /// The gateway whose devices the client manages: its URL, such as `https://HOST:4883`, or its
    /// registry file. The last resort is the registry of the current folder, then that of the
    /// user's running gateway. Plain HTTP to another host needs the scheme `http+insecure`.
    pub devices: Option<PathBuf>,
    /// With a URL in [`Self::devices`]: the content of `operator.token` of that gateway.
    pub operator_token: Option<String>,
    /// A PEM file with additional trusted certificate authorities.
    pub ca_file: Option<PathBuf>,
    /// The time from a signature until a change without an outcome is reported as open. By default,
    /// a body is sent for up to 30 s, and its outcome is awaited for 60 s.
    #[serde(default, deserialize_with = "seconds")]
    pub timeout: Option<Duration>,
    /// The name or IP address at which partners reach this machine. Shares and offers contain it.
    pub advertise: Option<String>,
    /// The genesis or committee file against which proofs are verified. After `WEFT_COMMITTEE`, the
    /// default is that of `weft committee trust`, and then the genesis that the node reports.
    pub committee: Option<PathBuf>,
}

impl Settings {
    /// Sets [`Self::nodes`].
    #[must_use]
    pub fn with_nodes(self, urls: impl Into<String>) -> Self {
        Self { nodes: Some(urls.into()), ..self }
    }

    /// Sets [`Self::devices`] to a URL, with its [`Self::operator_token`].
    #[must_use]
    pub fn with_gateway(self, url: &str, operator_token: impl Into<String>) -> Self {
        Self { devices: Some(url.into()), operator_token: Some(operator_token.into()), ..self }
    }

    /// Sets [`Self::key`].
    #[must_use]
    pub fn with_key(self, key: impl Into<PathBuf>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets [`Self::timeout`].
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Fills the gaps from the variables and the context.
    pub fn complete(self) -> Result<Self, Error> {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        if self.nodes.as_deref().is_some_and(|nodes| nodes != DEFAULT_NODES) {
            finder::ignore_sites();
        }
        let saved = &contexts::active()?.node;
        // An earlier client of this process may have found the site.
        let path = |name| match contexts::is_other_site(self.nodes.as_deref()) {
            true => variable(name).map(PathBuf::from),
            false => contexts::path(name),
        };
        let key = self.key.or_else(|| path("WEFT_KEY"));
        let devices = self.devices.or_else(|| path("WEFT_DEVICES"));
        Ok(Self {
            nodes: self.nodes.or_else(|| variable("WEFT_NODE")).or_else(|| saved.clone()),
            key,
            devices,
            operator_token: self.operator_token.or_else(|| variable("WEFT_OPERATOR_TOKEN")),
            token: self.token.or_else(|| variable("WEFT_TOKEN")),
            ca_file: self.ca_file.or_else(|| contexts::path("WEFT_CA_FILE")),
            timeout: self.timeout,
            committee: self.committee.or_else(committee_file::saved),
            advertise: self.advertise.or(advertise::saved_host()?),
        })
    }

    /// The authorities of [`Self::ca_file`].
    #[doc(hidden)]
    pub fn authorities(&self) -> Result<Authorities, Error> {
        let authorities = self.ca_file.as_deref().map(Authorities::load).transpose();
        Ok(authorities.map_err(Error::usage)?.unwrap_or_default())
    }

    /// A client for the nodes.
    #[doc(hidden)]
    pub fn node_client(&self) -> Result<NodeClient, Error> {
        let urls = self.nodes.as_deref().unwrap_or(DEFAULT_NODES);
        let node = NodeClient::with_authorities(urls, self.authorities()?)?;
        let node = node.with_site_finder(finder::absent_site);
        let committee = self.committee.clone().or_else(committee_file::saved);
        let node = match committee.clone() {
            Some(file) => node.with_trusted_recovery(watch_recovery(file)),
            None => node,
        };
        let node = node.with_outcome_timeout(self.timeout).with_committee_file(committee);
        Ok(match self.reader_token() {
            Some(token) => node.with_token(token),
            None => node,
        })
    }

    /// The token for the nodes: [`Self::token`], or else the login if the node is that of a site.
    #[doc(hidden)]
    pub fn reader_token(&self) -> Option<&str> {
        let login = || {
            let (url, login) = contexts::active().ok()?.site()?;
            (self.nodes.as_deref() == Some(url)).then_some(login)
        };
        self.token.as_deref().filter(|token| !token.is_empty()).or_else(login)
    }
}

fn seconds<'a, D: Deserializer<'a>>(from: D) -> Result<Option<Duration>, D::Error> {
    let timeout = Option::<f64>::deserialize(from)?.map(Duration::try_from_secs_f64).transpose();
    timeout.map_err(|_| D::Error::custom("timeout: pass 0 or more seconds"))
}

/// Omits the tokens, and the key, whose URI can contain a PIN.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}
