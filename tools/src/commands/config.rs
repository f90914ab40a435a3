//! `weft config`: checks or prints the effective settings of a node or a gateway.
//!
//! Settings come from a file, the environment and flags; each source overrides the one before.
//! `print` shows the source of every value.
//!
//! Invariant: the output of `print` is a valid configuration file with the same settings.

use std::path::PathBuf;

use serde_json::json;
use weft_node::{
    Config, Node, Setting,
    config::{ConfigError, InForce},
};
use weft_text::format::{columns, padded};

use crate::{
    args::{environment, parse_setting},
    failure::Failure,
    output::Output,
    service::{gateway, node::not_started},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Check settings, key and the files that the settings name, without a start
    Check(Sources),
    /// Print all effective settings with the source of each value
    Print(Sources),
}

#[derive(Debug, clap::Args)]
struct Sources {
    /// Configuration file [default: none; defaults and environment variables apply]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override a setting, as in `weft node --set`
    #[arg(long, value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    set: Vec<Setting>,
    /// Read the settings of a gateway [default: if they have a section such as gateway or mqtt]
    #[arg(long)]
    gateway: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (Action::Check(sources) | Action::Print(sources)) = &args.action;
    let file = sources.config.as_deref();
    let is_check = matches!(args.action, Action::Check(_));
    let of_node = Config::explain(file, environment(), &sources.set);

    let settings = if sources.gateway || of_node.as_ref().is_err_and(is_of_gateway) {
        let (settings, config) = gateway::load(file, &sources.set)?;
        if is_check {
            gateway::check(&config)?;
        }
        settings
    } else {
        let (settings, config) = of_node?;
        if is_check {
            Node::check(&config).map_err(|error| not_started(&error))?;
        }
        settings
    };
    if is_check { summarize(&settings, output) } else { print(&settings, output) }
}

/// Whether a node refuses a setting because its section is one of a gateway.
fn is_of_gateway(error: &ConfigError) -> bool {
    let ConfigError::UnknownKey { key, .. } = error else { return false };
    let section = key.split('.').next().unwrap_or(key);
    json!(weft_gateway::Config::default()).get(section).is_some()
        && json!(Config::default()).get(section).is_none()
}

fn summarize(settings: &[InForce], output: Output) -> Result<(), Failure> {
    let made = settings.iter().filter(|setting| setting.origin.is_some()).count();
    let defaults = settings.len() - made;
    output.show(&json!({ "ok": true, "made": made, "defaults": defaults }), || {
        format!("ok: valid settings, {made} set and {defaults} defaults")
    })
}

fn print(settings: &[InForce], output: Output) -> Result<(), Failure> {
    let shown: Vec<_> = settings
        .iter()
        .map(|InForce { section, name, value, origin }| {
            let key = format!("{section}.{name}");
            json!({ "key": key, "value": value, "origin": origin.as_deref().unwrap_or("default") })
        })
        .collect();
    output.show(&shown, || text(settings))
}

/// TOML with the source of each value in a comment.
fn text(settings: &[InForce]) -> String {
    let line = |setting: &InForce| format!("{} = {}", setting.name, setting.value);
    let wide = settings.iter().map(|setting| columns(&line(setting))).max().unwrap_or(0);
    let wide = wide.min(56);
    let mut text = String::new();
    let mut current = "";
    for setting in settings {
        if setting.section != current {
            let gap = if current.is_empty() { "" } else { "\n" };
            text.push_str(&format!("{gap}[{}]\n", setting.section));
            current = &setting.section;
        }
        let origin = setting.origin.as_deref().unwrap_or("default");
        text.push_str(&format!("{}  # {origin}\n", padded(&line(setting), wide)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_settings_load_again_and_name_their_source() {
        let environment = [("WEFT_LOG__FILTER".to_owned(), "debug".to_owned())];
        let given = [Setting::new("api.listen", "127.0.0.1:1"), Setting::new("p2p.peers", "")];
        let (settings, config) = Config::explain(None, environment, &given).unwrap();
        let printed = text(&settings);
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.toml");
        std::fs::write(&file, &printed).unwrap();
        assert_eq!(Config::load(Some(&file), [], &[]).unwrap(), config);
        let origin = |name: &str| {
            let line = printed.lines().find(|line| line.starts_with(name)).unwrap();
            line.split_once("# ").unwrap().1.to_owned()
        };
        assert_eq!(origin("listen = \"127.0.0.1:1\""), "the command line");
        assert_eq!(origin("filter"), "environment variable WEFT_LOG__FILTER");
        assert_eq!(origin("retention"), "default");
        assert!(printed.contains("\nexempt_accounts = []"), "{printed}");
    }
}
