//! Contexts: saved values of flags such as `--node` and `--key`, in `contexts.toml`.
//!
//! Invariant: a flag or its variable wins over the context. No command runs with other values in
//! place of those of an unreadable or unknown context.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsStr,
    path::{self, PathBuf},
    sync::LazyLock,
};

use serde::{Deserialize, Serialize};
use weft_keys::Location;

use super::settings_file::SettingsFile;
use crate::failure::Failure;

/// Variable that selects a context in one terminal. The empty value selects none.
pub(crate) const VARIABLE: &str = "WEFT_CONTEXT";

const FILE: SettingsFile = SettingsFile { name: "contexts", remedy: "correct or remove the file" };

/// Content of `contexts.toml`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contexts {
    /// Name of the context of `weft context use`.
    pub(crate) selected: Option<String>,
    pub(crate) contexts: BTreeMap<String, Context>,
}

/// Saved values. Paths are absolute.
#[derive(Clone, Debug, Default, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields)]
#[group(required = true, multiple = true)]
pub(crate) struct Context {
    /// API address of the node; several addresses, separated by commas, are tried in order
    #[arg(long, value_name = "URL")]
    pub(crate) node: Option<String>,
    /// Key file or key URI of your account
    #[arg(long, value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Registry file of your gateway
    #[arg(long, value_name = "FILE")]
    pub(crate) devices: Option<PathBuf>,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// EPCIS address of your company, such as `http://127.0.0.1:4880/epcis/packer`
    #[arg(long, value_name = "URL", requires = "company_token")]
    pub(crate) company: Option<String>,
    /// Device token of your company
    #[arg(long, value_name = "TOKEN")]
    pub(crate) company_token: Option<String>,
}

/// The context of this process; without values if none is selected.
pub(crate) fn active() -> Result<&'static Context, Failure> {
    static ACTIVE: LazyLock<Result<Context, Failure>> = LazyLock::new(|| {
        let all = Contexts::load()?;
        all.active_name().map_or(Ok(Context::default()), |name| all.named(&name).cloned())
    });
    ACTIVE.as_ref().map_err(Failure::clone)
}

/// The path in `variable`, or else in the context, for a command without the flag.
pub(crate) fn path(variable: &str) -> Option<PathBuf> {
    let set = env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from);
    set.or_else(|| active().ok()?.value(variable).map(PathBuf::from))
}

impl Contexts {
    pub(crate) fn load() -> Result<Self, Failure> {
        FILE.load()
    }

    /// Applies `change` to the file atomically.
    pub(crate) fn update<T>(
        change: impl FnOnce(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        FILE.update(change)
    }

    pub(crate) fn active_name(&self) -> Option<String> {
        let set = env::var_os(VARIABLE).map(|name| name.to_string_lossy().into_owned());
        set.or_else(|| self.selected.clone()).filter(|name| !name.is_empty())
    }

    pub(crate) fn named(&self, name: &str) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            Failure::usage(format!("no context is called {name:?}"))
                .next("list the contexts with `weft context list`")
        })
    }
}

impl Context {
    /// Makes the paths independent of the current folder.
    pub(crate) fn absolute(self) -> Result<Self, Failure> {
        let absolute =
            |file: Option<PathBuf>| file.map(path::absolute).transpose().map_err(Failure::usage);
        let is_uri = self.key.as_deref().is_some_and(|key| !Location::of(key).is_file());
        let key = if is_uri { self.key } else { absolute(self.key)? };
        Ok(Self { key, devices: absolute(self.devices)?, ca: absolute(self.ca)?, ..self })
    }

    /// The saved value of the flag that also reads `variable`.
    pub(crate) fn value(&self, variable: &str) -> Option<&OsStr> {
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
