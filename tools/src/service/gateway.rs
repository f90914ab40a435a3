//! Start of a gateway, for `weft gateway`, `weft up` and `weft dev`.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use serde_json::json;
use weft_gateway::{
    Addresses, Clock, Config, FilesError, Gateway, GatewayFiles, StartError, config::SealMode,
    hosted::Host,
};
use weft_keys::RetryingKey;
use weft_node::{
    Setting,
    config::{ConfigError, InForce, explain},
};
use weft_registry::{ACCOUNT_FILE, Registry};
use weft_sdk::{
    Settings,
    counts::record_sealing,
    devices::{
        names::{is_url, nearby_registry},
        registry::running,
    },
    files::contexts,
    key_source,
};

use crate::{
    args::{environment, parse_setting},
    failure::{CANNOT_LISTEN, Failure},
    files::platform::canonical_path,
    output::Output,
};

/// Prefix of environment variables with settings of a gateway.
const ENVIRONMENT_PREFIX: &str = "WEFT_GATEWAY_";

/// The setting with the registry.
const DEVICES: &str = "gateway.devices_file";

/// Arguments by which a gateway finds its files.
#[derive(Debug, clap::Args)]
pub(crate) struct FileArgs {
    /// Configuration file (TOML) with the same settings as --set [default: none]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Registry file with the devices, created by `weft device`
    #[arg(long, value_name = "FILE")]
    devices: Option<String>,
    /// Directory of the message queue
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Key file of the gateway, created if it is missing; or a key URI
    #[arg(long, value_name = "FILE")]
    key: Option<String>,
    /// Override any setting; the error for an unknown name lists the existing ones
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
}

impl FileArgs {
    /// Loads the settings that `weft gateway` has with these arguments and `node`.
    pub(crate) fn load(&self, node: Option<&str>, output: Output) -> Result<Config, Failure> {
        let flags = [
            ("gateway.node", node),
            (DEVICES, self.devices.as_deref()),
            ("gateway.data_dir", self.data_dir.as_deref()),
            ("gateway.key_file", self.key.as_deref()),
        ];
        let given = flags.into_iter().filter_map(|(key, value)| Some(Setting::new(key, value?)));
        let given = Vec::from_iter(given.chain(self.set.iter().cloned()));
        let (settings, mut config) = load(self.config.as_deref(), &given)?;
        if self.devices.is_none() {
            follow_device_commands(&mut config, output);
        }
        if origin(&settings, DEVICES).is_none()
            && let Some(saved) = saved_registry()
            && canonical_path(&saved).ok() != canonical_path(&config.gateway.devices_file).ok()
        {
            output.note(&format!(
                "warning: the gateway reads the registry of this folder, but commands change {}; \
                 select one with --devices",
                saved.display()
            ));
        }
        Ok(config)
    }
}

impl From<FilesError> for Failure {
    fn from(error: FilesError) -> Self {
        Self::usage(error)
    }
}

/// Loads and checks the settings of a gateway. The context is their lowest layer.
pub(crate) fn load(
    file: Option<&Path>,
    given: &[Setting],
) -> Result<(Vec<InForce>, Config), Failure> {
    let (own, _) = explain::<Config>(file, ENVIRONMENT_PREFIX, environment(), given)?;
    let inherited = inherited(&own)?;
    let given = [given, &inherited].concat();
    let (mut settings, config) =
        explain::<Config>(file, ENVIRONMENT_PREFIX, environment(), &given)?;
    for setting in &mut settings {
        if inherited.iter().any(|one| one.key == key_of(setting)) {
            setting.origin = Some("the context or its variable".to_owned());
        }
    }
    config.check().map_err(|(key, actual, rule)| ConfigError::Rule { key, actual, rule })?;
    let Some((key, cause)) = path_problem(&config) else { return Ok((settings, config)) };
    let origin = origin(&settings, key).unwrap_or("the defaults").to_owned();
    Err(ConfigError::Value { key: key.to_owned(), origin, cause }.into())
}

/// The values of the context for settings that have their default. The key of the context is that
/// of a person, so a gateway never takes it. A registry in this folder stays in use.
fn inherited(own: &[InForce]) -> Result<Vec<Setting>, Failure> {
    let is_open = |key| origin(own, key).is_none();
    let lacks_registry = is_open(DEVICES) && !Config::default().gateway.devices_file.exists();
    let saved = match Settings::default().complete() {
        // A gateway that needs nothing of an unreadable context starts.
        Err(_) if !is_open("gateway.node") && !lacks_registry => return Ok(Vec::new()),
        saved => saved?,
    };
    let text = |path: PathBuf| path.display().to_string();
    let values = [
        ("gateway.node", saved.nodes),
        ("gateway.ca_file", saved.ca_file.map(text)),
        (DEVICES, saved_registry().filter(|_| lacks_registry).map(text)),
    ];
    let open = values.into_iter().filter(|(key, _)| is_open(*key));
    Ok(Vec::from_iter(open.filter_map(|(key, value)| Some(Setting::new(key, value?)))))
}

/// The registry of the commands. A URL there selects another gateway.
fn saved_registry() -> Option<PathBuf> {
    contexts::path("WEFT_DEVICES").filter(|registry| !is_url(registry))
}

fn key_of(setting: &InForce) -> String {
    format!("{}.{}", setting.section, setting.name)
}

/// The layer that sets `key`; `None` for a default.
fn origin<'a>(settings: &'a [InForce], key: &str) -> Option<&'a str> {
    settings.iter().find(|setting| key_of(setting) == key)?.origin.as_deref()
}

/// Returns the first setting whose path cannot work, with the cause.
fn path_problem(Config { gateway, tls, .. }: &Config) -> Option<(&'static str, String)> {
    let paths = [
        ("gateway.data_dir", &gateway.data_dir),
        ("gateway.key_file", &gateway.key_file),
        ("gateway.devices_file", &gateway.devices_file),
    ];
    let tls_key = tls.is_on().then_some(("tls.key_file", &tls.key_file));
    paths.into_iter().chain(tls_key).find_map(|(key, path)| {
        let is_dir = key.ends_with("_dir");
        let cause = if path.to_string_lossy().trim().is_empty() {
            "the path is empty".to_owned()
        } else if is_dir {
            format!("{} is a file", path.ancestors().find(|it| it.is_file())?.display())
        } else {
            path.is_dir().then(|| format!("{} is a folder", path.display()))?
        };
        Some((key, format!("{cause}; name a {}", if is_dir { "folder" } else { "file" })))
    })
}

/// Checks the files of a gateway. The key file may be missing before the first start.
pub(crate) fn check(config: &Config) -> Result<(), Failure> {
    GatewayFiles::of(config).check()?;
    if !key_source::is_missing_file(&config.gateway.key_file) {
        key_source::open(&config.gateway.key_file)?;
    }
    Gateway::check(config).map_err(|error| not_started(&error))
}

/// Opens a gateway and creates its key file if it is missing. The gateway waits for an agent or a
/// token that does not sign, until `is_stopping` is set.
pub(crate) async fn open(
    config: Config,
    host: Host,
    is_stopping: Arc<AtomicBool>,
    output: Output,
) -> Result<Gateway, Failure> {
    GatewayFiles::of(&config).check()?;
    let file = &config.gateway.key_file;
    if key_source::create_missing_file(file)? {
        output.note(&format!("created the gateway's key in {}; keep the file", file.display()));
    }
    let key =
        RetryingKey::new(key_source::open(file)?, move || is_stopping.load(Ordering::Relaxed));
    let registry = config.gateway.devices_file.clone();
    let id_file = registry.with_file_name(ACCOUNT_FILE);
    let is_fleet = config.queue.seal == SealMode::Fleet;
    let is_of_site = host.node_token.is_some();
    let opening = Gateway::open(config, host, Arc::new(key), Clock::default());
    let gateway = opening.await.map_err(|error| not_started(&error))?;
    let id = format!("{}\n", gateway.account().first_key());
    // The folder may be read-only. Commands then ask for the account of the gateway.
    let _ = weft_durable::replace_file(&id_file, id.as_bytes());
    let _ = record_sealing(&registry, gateway.account(), is_fleet);
    // Commands reach the devices of a site only through its API, which has its defaults.
    if !is_of_site {
        // The process ends with its gateway, which releases the lock.
        std::mem::forget(running::announce(&registry));
    }
    Ok(gateway)
}

/// Selects the registry of `weft dev` in place of the default, if `weft device new` in this folder
/// has added devices to its demo device.
fn follow_device_commands(config: &mut Config, output: Output) {
    let file = &mut config.gateway.devices_file;
    let nearby = nearby_registry();
    let has_added = || Registry::load(nearby).is_ok_and(|registry| registry.devices.len() > 1);
    if *file == Config::default().gateway.devices_file && file != nearby && has_added() {
        *file = nearby.into();
        output.note(&format!("reading {}; --devices selects another registry", file.display()));
    }
}

fn not_started(error: &StartError) -> Failure {
    match error {
        StartError::Registry(_)
        | StartError::Files(_)
        | StartError::Node(_)
        | StartError::Tls(_) => Failure::usage(error),
        StartError::Account(error) => error.clone().into(),
        StartError::Listen { .. } => Failure::failed(error).with_code(CANNOT_LISTEN).next(
            "stop the program that uses this address, or set another one, such as \
                  --set mqtt.listen=ADDRESS:PORT",
        ),
        StartError::Queue { .. } => Failure::failed(error)
            .next("remove that cause, or select another directory with --data-dir DIR"),
        StartError::Thread(_) => Failure::failed(error),
    }
}

/// The addresses of all listeners, as JSON.
pub(crate) fn ready(addresses: Addresses) -> serde_json::Value {
    let Addresses { mqtt, mqtts, http, https, coap } = addresses;
    json!({ "event": "ready", "mqtt": mqtt, "mqtts": mqtts, "http": format!("http://{http}"),
        "https": https.map(|https| format!("https://{https}")), "coap": format!("coap://{coap}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusable_path_is_refused_with_its_setting() {
        for (key, path, cause) in [
            ("gateway.data_dir", "", "empty"),
            ("gateway.data_dir", "Cargo.toml/queue", "Cargo.toml is a file"),
            ("gateway.key_file", " ", "empty"),
            ("gateway.devices_file", "src", "src is a folder"),
        ] {
            let error = load(None, &[Setting::new(key, path)]).unwrap_err().cause().to_owned();
            assert!(error.contains(key) && error.contains(cause), "{error}");
        }
        assert!(load(None, &[Setting::new("gateway.data_dir", "new/queue")]).is_ok());
    }
}
