//! Configuration layers: file, environment variables and settings of the caller.
//!
//! Works for the [`Config`] of a node and for other programs whose settings have sections.
//!
//! The default configuration is the schema. It lists all keys and their types, so that text from an
//! environment variable is parsed as the type of its key. Each setting is applied and checked
//! alone, so an error names the setting and its layer.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};
use toml::{Table, Value};

use super::{Config, hint};

/// Prefix of the node's environment variables.
const ENVIRONMENT_PREFIX: &str = "WEFT_";

/// Prefixes of other programs, which the node ignores.
const OTHERS: [&str; 1] = ["WEFT_GATEWAY_"];

/// A setting from outside the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The key, as `section.key`.
    pub key: String,
    /// The value as text; lists are separated by commas.
    pub value: String,
}

impl Setting {
    /// Creates a setting of `key` (as `section.key`).
    pub fn new(key: impl Into<String>, value: impl Into<String>) -> Self {
        Self { key: key.into(), value: value.into() }
    }
}

/// Reason why a configuration is rejected. The operator can fix it.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration {path}: {cause}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The file is not valid TOML.
    #[error("configuration {path} is not valid TOML: {cause}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// Position and reason.
        cause: Box<toml::de::Error>,
    },
    /// Unknown key.
    #[error("unknown setting {key} in {origin}; {hint}")]
    UnknownKey {
        /// The key with its section.
        key: String,
        /// The layer that sets the key.
        origin: String,
        /// The keys that exist.
        hint: String,
    },
    /// Invalid value.
    #[error("setting {key} in {origin}: {cause}")]
    Value {
        /// The key with its section.
        key: String,
        /// The layer that sets the key.
        origin: String,
        /// The reason.
        cause: String,
    },
    /// A value that is out of range, or conflicts with another setting.
    #[error("setting {key} is {actual}, but {rule}")]
    Rule {
        /// The key with its section.
        key: &'static str,
        /// Its value.
        actual: u64,
        /// The allowed range.
        rule: &'static str,
    },
}

/// One setting with its value and origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InForce {
    /// The section.
    pub section: String,
    /// The name in the section.
    pub name: String,
    /// The value in TOML syntax.
    pub value: String,
    /// The origin: a file, `environment variable NAME`, or `the command line`. `None` for a
    /// default.
    pub origin: Option<String>,
}

fn list(config: &impl Serialize, origins: &BTreeMap<String, String>) -> Vec<InForce> {
    let table =
        Table::try_from(config).expect("settings are texts, numbers, flags and lists of texts");
    let mut settings = Vec::new();
    for (section, values) in &table {
        for (name, value) in values.as_table().into_iter().flatten() {
            settings.push(InForce {
                section: section.clone(),
                name: name.clone(),
                value: value.to_string(),
                origin: origins.get(&format!("{section}.{name}")).cloned(),
            });
        }
    }
    settings
}

impl Config {
    /// Loads and checks a configuration: `file` if there is one, then variables of `environment`
    /// that start with `WEFT_` and contain `__`, then `given`.
    pub fn load(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        given: &[Setting],
    ) -> Result<Self, ConfigError> {
        Self::explain(file, environment, given).map(|(_, settings)| settings)
    }

    /// As [`Self::load`], and also returns all settings with their origins.
    pub fn explain(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        given: &[Setting],
    ) -> Result<(Vec<InForce>, Self), ConfigError> {
        let environment = own_variables(environment);
        let (in_force, settings) = explain::<Self>(file, ENVIRONMENT_PREFIX, environment, given)?;
        settings.check()?;
        Ok((in_force, settings))
    }

    /// Encodes the settings as a configuration file.
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).expect("settings are texts, numbers, flags and lists of texts")
    }
}

fn own_variables(
    environment: impl IntoIterator<Item = (String, String)>,
) -> impl Iterator<Item = (String, String)> {
    environment.into_iter().filter(|(name, _)| !OTHERS.iter().any(|other| name.starts_with(other)))
}

/// Loads any configuration with sections: `file` if there is one, then variables of `environment`
/// that start with `prefix` and contain `__`, then `given`. The default value of the type lists the
/// keys and their types. The caller checks the result.
pub fn load<C: Default + Serialize + DeserializeOwned>(
    file: Option<&Path>,
    prefix: &str,
    environment: impl IntoIterator<Item = (String, String)>,
    given: &[Setting],
) -> Result<C, ConfigError> {
    Ok(Layers::read(file, prefix, environment, given)?.config)
}

/// Like [`load`], and also returns all settings with their origins.
pub fn explain<C: Default + Serialize + DeserializeOwned>(
    file: Option<&Path>,
    prefix: &str,
    environment: impl IntoIterator<Item = (String, String)>,
    given: &[Setting],
) -> Result<(Vec<InForce>, C), ConfigError> {
    let Layers { config, origins, .. } = Layers::read(file, prefix, environment, given)?;
    Ok((list(&config, &origins), config))
}

/// Maps `WEFT_P2P__LISTEN` to `p2p.listen`; names without `__` are not settings.
fn environment_key(prefix: &str, name: &str) -> Option<String> {
    let (section, key) = name.strip_prefix(prefix)?.split_once("__")?;
    Some(format!("{}.{}", section.to_lowercase(), key.to_lowercase()))
}

/// Updates paths after a folder was moved with all its files. `base_dir` is the folder in which
/// `file` was created. A path below it is replaced by the same path below the current folder of
/// `file`, if that exists.
fn rebase(table: &mut Table, file: &Path) {
    let Some(Value::String(base)) = table.remove("base_dir") else { return };
    let Ok(file) = std::path::absolute(file) else { return };
    let folder = file.parent().unwrap_or(&file);
    let sections = table.iter_mut().filter_map(|(_, section)| section.as_table_mut());
    for (_, value) in sections.flatten() {
        if let Value::String(path) = value
            && let Ok(below) = Path::new(path.as_str()).strip_prefix(&base)
            && let Some(moved) = Some(folder.join(below)).filter(|path| path.exists())
            && let Some(moved) = moved.to_str()
        {
            *path = moved.to_owned();
        }
    }
}

/// The layers applied so far.
struct Layers<C> {
    schema: Table,
    applied: Table,
    config: C,
    /// Origin of each setting, by key.
    origins: BTreeMap<String, String>,
}

impl<C: Default + Serialize + DeserializeOwned> Layers<C> {
    fn read(
        file: Option<&Path>,
        prefix: &str,
        environment: impl IntoIterator<Item = (String, String)>,
        given: &[Setting],
    ) -> Result<Self, ConfigError> {
        let mut layers = Self::new();
        if let Some(path) = file {
            layers.add_file(path)?;
        }
        for (name, value) in environment {
            if let Some(key) = environment_key(prefix, &name) {
                layers.add_text(&key, &value, &format!("environment variable {name}"))?;
            }
        }
        for setting in given {
            layers.add_text(&setting.key, &setting.value, "the command line")?;
        }
        Ok(layers)
    }

    fn new() -> Self {
        let config = C::default();
        let schema = Table::try_from(&config)
            .expect("the defaults are sections of texts, numbers and lists of texts");
        Self { applied: schema.clone(), schema, config, origins: BTreeMap::new() }
    }

    fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text = weft_durable::read_text(path)
            .map_err(|cause| ConfigError::Unreadable { path: path.into(), cause })?;
        let mut table: Table = toml::from_str(&text)
            .map_err(|cause| ConfigError::Syntax { path: path.into(), cause: Box::new(cause) })?;
        rebase(&mut table, path);
        let origin = path.display().to_string();
        for (section, settings) in table {
            let Value::Table(settings) = settings else {
                return Err(self.unknown(&section, &origin));
            };
            if !self.schema.contains_key(&section) {
                return Err(self.unknown(&section, &origin));
            }
            for (name, value) in settings {
                self.apply(&section, &name, value, &origin)?;
            }
        }
        Ok(())
    }

    /// Parses text as the type of the key's default value.
    fn add_text(&mut self, key: &str, text: &str, origin: &str) -> Result<(), ConfigError> {
        let unknown = || self.unknown(key, origin);
        let (section, name) = key.split_once('.').ok_or_else(unknown)?;
        let known = self.schema.get(section).and_then(|section| section.get(name));
        let wrong =
            |cause: String| ConfigError::Value { key: key.into(), origin: origin.into(), cause };
        let value = match known.ok_or_else(unknown)? {
            Value::Integer(_) => Value::Integer(
                text.parse().map_err(|_| wrong(format!("{text:?} is not an integer")))?,
            ),
            Value::Boolean(_) => Value::Boolean(
                text.parse().map_err(|_| wrong(format!("{text:?} is neither true nor false")))?,
            ),
            Value::Array(_) => {
                let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
                Value::Array(parts.map(|part| Value::String(part.into())).collect())
            }
            _ => Value::String(text.into()),
        };
        self.apply(section, name, value, origin)
    }

    fn apply(
        &mut self,
        section: &str,
        name: &str,
        value: Value,
        origin: &str,
    ) -> Result<(), ConfigError> {
        let key = format!("{section}.{name}");
        let default = self.schema.get(section).and_then(|section| section.get(name));
        let default = default.ok_or_else(|| self.unknown(&key, origin))?;
        if let Some(Value::Table(settings)) = self.applied.get_mut(section) {
            settings.insert(name.into(), value.clone());
        }
        self.config = C::deserialize(Value::Table(self.applied.clone())).map_err(|error| {
            let key = key.clone();
            let cause = hint::explain(error.message(), &value, default);
            ConfigError::Value { key, origin: origin.into(), cause }
        })?;
        self.origins.insert(key, origin.into());
        Ok(())
    }

    fn unknown(&self, key: &str, origin: &str) -> ConfigError {
        let (section, _) = key.split_once('.').unwrap_or((key, ""));
        let hint = match self.schema.get(section) {
            Some(Value::Table(settings)) => {
                format!("[{section}] has {}", names(settings))
            }
            _ => format!("sections are {}", names(&self.schema)),
        };
        ConfigError::UnknownKey { key: key.into(), origin: origin.into(), hint }
    }
}

fn names(table: &Table) -> String {
    table.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
}
