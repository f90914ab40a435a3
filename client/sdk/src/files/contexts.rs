//! Contexts: saved values of flags such as `--node` and `--key`, in `contexts.toml`.
//!
//! Invariant: a flag or its variable wins over the context. No command runs with other values in
//! place of those of an unreadable or unknown context.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsStr,
    path::{self, Path, PathBuf},
    sync::LazyLock,
};

use serde::{Deserialize, Serialize};
use weft_core::address::NetworkKind;
use weft_keys::Location;
use weft_site_api::{LOGIN_PREFIX, UNREACHABLE_STEP, api::ListedPartner};
use weft_text::{
    files::SettingsFile,
    labels::{self, Labels},
};

use crate::{
    Error, ErrorKind,
    devices::names::is_url,
    site::{OWNER_KEY, finder},
};

/// Variable that selects a context in one terminal. The empty value selects none.
pub const VARIABLE: &str = "WEFT_CONTEXT";

const FILE: SettingsFile = SettingsFile { name: "contexts", remedy: "correct or remove the file" };

/// Content of `contexts.toml`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Contexts {
    /// Name of the context of `weft context use`.
    pub selected: Option<String>,
    pub contexts: BTreeMap<String, Context>,
}

/// Saved values. Paths are absolute. The file omits unset values, because older programs refuse
/// unknown keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// API address of the node; several addresses, separated by commas, are tried in order
    pub node: Option<String>,
    /// Key file or key URI of your account
    pub key: Option<PathBuf>,
    /// Registry file of your gateway, or its URL
    pub devices: Option<PathBuf>,
    /// Operator token of the gateway at that URL
    pub operator_token: Option<String>,
    /// PEM file with additional trusted certificate authorities
    pub ca: Option<PathBuf>,
    /// EPCIS address of your company, such as `http://127.0.0.1:4880/epcis/packer`
    pub company: Option<String>,
    /// Device token of your company
    pub company_token: Option<String>,
    /// Name or IP address at which partners reach this machine
    pub advertise: Option<String>,
    /// Kind of the network of `node`, for commands that run without a node
    pub network: Option<NetworkKind>,
}

/// The reason why a process has its context.
enum Origin {
    Absent,
    /// The user has selected the context with this name.
    Saved(String),
    RunningSite,
}

static ACTIVE: LazyLock<Result<(Context, Origin), Error>> = LazyLock::new(|| {
    let all = Contexts::load()?;
    // A variable is more specific than the saved selection.
    let has_folder = finder::selected_folder().is_some() && env::var_os(VARIABLE).is_none();
    let (context, origin) = match all.active_name().filter(|_| !has_folder) {
        Some(name) => (all.named(&name)?.clone(), Origin::Saved(name)),
        None => match finder::running_context()? {
            Some(context) => (context, Origin::RunningSite),
            None => (Context::default(), Origin::Absent),
        },
    };
    if context.site().is_some() {
        labels::add_source(partner_labels);
    }
    Ok((context, origin))
});

/// The context of this process: the selected one, or that of the user's running site. Without
/// values if there is neither.
pub fn active() -> Result<&'static Context, Error> {
    ACTIVE.as_ref().map(|(context, _)| context).map_err(Error::clone)
}

/// Names the selected context in the error about one of its addresses that does not answer.
pub fn explain(error: Error) -> Error {
    if error.kind() != ErrorKind::Unreachable {
        return error;
    }
    let Ok((context, Origin::Saved(name))) = &*ACTIVE else { return error };
    let nodes = context.node.iter().flat_map(|urls| urls.split(','));
    let gateway = context.devices.as_deref().and_then(Path::to_str);
    let mut urls = nodes.chain(gateway).chain(context.company.as_deref());
    if !urls.any(|url| error.cause().contains(url.trim_end_matches('/'))) {
        return error;
    }
    // A login trusts only the authority of its site, so the advice for a separate node misleads.
    let step = match context.site() {
        Some((url, _)) if error.cause().contains(&format!(" at {url}")) => Some(UNREACHABLE_STEP),
        _ => error.next_step(),
    };
    let step = step.map(|step| format!("{step}; ")).unwrap_or_default();
    error.next(format!("{step}the context {name} is in use: see `weft context list`"))
}

/// Whether the process has no context.
pub(crate) fn is_absent() -> bool {
    matches!(*ACTIVE, Ok((_, Origin::Absent)))
}

/// Whether the context is that of a running site, which the user has not selected for `nodes`.
pub(crate) fn is_other_site(nodes: Option<&str>) -> bool {
    let Ok((context, Origin::RunningSite)) = &*ACTIVE else { return false };
    nodes.is_some() && nodes != context.node.as_deref()
}

/// The members of the site. A site that does not answer has none, and the command reports that.
fn partner_labels() -> Labels {
    let mut members = finder::ask_site(async |site| site.members().await).unwrap_or_default();
    // Only a partner by a ticket replaces a label. Any other member chooses its name itself.
    let stored = labels::stored().unwrap_or_default();
    members.retain(|it| {
        it.by_ticket || !stored.keys().any(|name| name.eq_ignore_ascii_case(&it.name))
    });
    let label = |member: ListedPartner| Some((member.name, member.card?.owner));
    members.into_iter().filter_map(label).collect()
}

/// The path in `variable`, or else in the context, for a command without the flag.
pub fn path(variable: &str) -> Option<PathBuf> {
    let set = env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    set.or_else(|| active().ok()?.value(variable).map(PathBuf::from))
}

impl Contexts {
    pub fn load() -> Result<Self, Error> {
        FILE.load()
    }

    /// Applies `change` to the file atomically.
    pub fn update<T>(change: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        FILE.update(change)
    }

    pub fn active_name(&self) -> Option<String> {
        let set = env::var_os(VARIABLE).map(|name| name.to_string_lossy().into_owned());
        set.or_else(|| self.selected.clone()).filter(|name| !name.is_empty())
    }

    pub fn named(&self, name: &str) -> Result<&Context, Error> {
        self.contexts.get(name).ok_or_else(|| {
            Error::usage(format!("no context is called {name:?}"))
                .next("list the contexts with `weft context list`")
        })
    }
}

impl Context {
    /// The context of the owner of the site at `url`.
    pub fn of_site(url: &str, login: &str) -> Self {
        Self {
            node: Some(url.to_owned()),
            key: Some(OWNER_KEY.into()),
            devices: Some(url.into()),
            operator_token: Some(login.to_owned()),
            ..Self::default()
        }
    }

    /// The URL and the login, if this is the context of a site. A login is no device token, so it
    /// marks such a context also after the user has saved another key in it.
    pub fn site(&self) -> Option<(&str, &str)> {
        let url = self.node.as_deref().filter(|url| self.devices == Some(url.into()))?;
        Some((url, self.operator_token.as_deref().filter(|it| it.starts_with(LOGIN_PREFIX))?))
    }

    /// Makes the paths independent of the current folder.
    pub fn absolute(self) -> Result<Self, Error> {
        let absolute =
            |file: Option<PathBuf>| file.map(path::absolute).transpose().map_err(Error::usage);
        let is_uri = self.key.as_deref().is_some_and(|key| !Location::of(key).is_file());
        let key = if is_uri { self.key } else { absolute(self.key)? };
        let is_remote = self.devices.as_deref().is_some_and(is_url);
        let devices = if is_remote { self.devices } else { absolute(self.devices)? };
        Ok(Self { key, devices, ca: absolute(self.ca)?, ..self })
    }

    /// The saved value of the flag that also reads `variable`.
    pub fn value(&self, variable: &str) -> Option<&OsStr> {
        match variable {
            "WEFT_NODE" => self.node.as_ref().map(AsRef::as_ref),
            "WEFT_KEY" => self.key.as_ref().map(AsRef::as_ref),
            "WEFT_DEVICES" => self.devices.as_ref().map(AsRef::as_ref),
            "WEFT_TRACE" => self.company.as_ref().map(AsRef::as_ref),
            "WEFT_CA_FILE" => self.ca.as_ref().map(AsRef::as_ref),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_read_and_written_without_unset_keys() {
        let text = include_str!("../../../../testing/compat/files/contexts.toml");
        let all: Contexts = toml::from_str(text).unwrap();
        assert_eq!(all.named("dairy").unwrap().network, Some(NetworkKind::Public));
        assert_eq!(toml::to_string(&all).unwrap(), text);
    }
}
