//! `weft context`: saves, selects and lists contexts. Needs no node.

use std::path::PathBuf;

use serde_json::json;
use weft_client::host::{Authorities, NodeClient};
use weft_gateway::device::Registry;
use weft_sdk::{
    files::{
        contexts::{Context, Contexts, VARIABLE},
        labels,
    },
    key_source,
};

use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
A flag or its variable wins over the context. WEFT_CONTEXT=NAME selects a context in one terminal.
`weft node` and `weft gateway` use their settings, and no context.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Save values under a name, and use them from now on; other values of that context stay
    #[command(alias = "add")]
    Save {
        /// Name of the context, such as plant
        #[arg(value_parser = labels::parse_name)]
        name: String,
        #[command(flatten)]
        values: Values,
    },
    /// Use another context from now on
    Use {
        /// Name of the context
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use the defaults again
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the contexts of ~/.config/weft/contexts.toml
    List,
    /// Remove a context; its key file stays
    Remove {
        /// Name of the context
        name: String,
    },
}

/// The values of `weft context save`.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct Values {
    /// API address of the node; several addresses, separated by commas, are tried in order
    #[arg(long, value_name = "URL")]
    node: Option<String>,
    /// Key file or key URI of your account
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Registry file of your gateway
    #[arg(long, value_name = "FILE")]
    devices: Option<PathBuf>,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// EPCIS address of your company, such as `http://127.0.0.1:4880/epcis/packer`
    #[arg(long, value_name = "URL", requires = "company_token")]
    company: Option<String>,
    /// Device token of your company
    #[arg(long, value_name = "TOKEN")]
    company_token: Option<String>,
}

pub(crate) fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::Save { name, values } => {
            let Context { node, key, devices, ca, company, company_token } = check(values)?;
            Contexts::update(|all| {
                let old = all.contexts.remove(&name).unwrap_or_default();
                let new = Context {
                    node: node.or(old.node),
                    key: key.or(old.key),
                    devices: devices.or(old.devices),
                    ca: ca.or(old.ca),
                    company: company.or(old.company),
                    company_token: company_token.or(old.company_token),
                };
                all.contexts.insert(name.clone(), new);
                Ok(())
            })?;
            select(Some(&name), output)
        }
        Action::Use { name, .. } => select(name.as_deref(), output),
        Action::List => {
            let all = Contexts::load()?;
            if all.contexts.is_empty() {
                output.note("no contexts; `weft context save NAME --node URL` creates one");
            }
            all.contexts.keys().try_for_each(|name| show(&all, name, output))
        }
        Action::Remove { name } => {
            Contexts::update(|all| {
                all.named(&name)?;
                all.contexts.remove(&name);
                all.selected.take_if(|selected| *selected == name);
                Ok(())
            })?;
            output.show(&json!({ "context": name }), || format!("removed {name}"))
        }
    }
}

/// Validates the values, and makes them independent of the current folder.
fn check(values: Values) -> Result<Context, Failure> {
    let Values { node, key, devices, ca, company, company_token } = values;
    company.as_deref().map(NodeClient::new).transpose()?;
    node.as_deref().map(NodeClient::new).transpose()?;
    key.as_deref().map(key_source::open).transpose()?;
    devices.as_deref().map(Registry::load).transpose()?;
    ca.as_deref().map(Authorities::load).transpose().map_err(Failure::usage)?;
    Ok(Context { node, key, devices, ca, company, company_token }.absolute()?)
}

fn select(name: Option<&str>, output: Output) -> Result<(), Failure> {
    Contexts::update(|all| {
        name.map(|name| all.named(name)).transpose()?;
        all.selected = name.map(str::to_owned);
        Ok(())
    })?;
    let all = Contexts::load()?;
    if all.active_name() != all.selected {
        output.note(&format!("warning: {VARIABLE} selects another context in this terminal"));
    }
    match name {
        Some(name) => show(&all, name, output),
        None => output.show(&json!({ "context": null }), || "no context is in use".to_owned()),
    }
}

fn show(all: &Contexts, name: &str, output: Output) -> Result<(), Failure> {
    let Context { node, key, devices, ca, company, .. } = all.named(name)?;
    let is_active = all.active_name().as_deref() == Some(name);
    let value = json!({
        "context": name, "active": is_active, "node": node, "key": key, "devices": devices,
        "ca": ca, "company": company,
    });
    output.show(&value, || {
        let line = |flag| Some(format!("\n  {flag:<8} {}", value.get(flag)?.as_str()?));
        let lines = String::from_iter(
            ["node", "key", "devices", "ca", "company"].into_iter().filter_map(line),
        );
        format!("{name}{}{lines}", if is_active { " (in use)" } else { "" })
    })
}
