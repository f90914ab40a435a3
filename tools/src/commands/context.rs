//! `weft context`: saves, selects and lists contexts. Also works without a node.

use std::{fs, path::PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use serde_json::json;
use weft_api::{Authorities, NodeClient};
use weft_core::address::NetworkKind;
use weft_sdk::{
    Settings,
    advertise::Host,
    devices::registry::RegistryAccess,
    files::{
        committee_file,
        contexts::{Context, Contexts, VARIABLE},
    },
    key_source,
    site::finder,
};
use weft_text::labels;

use crate::{account::ask_kind, failure::Failure, output::Output};

const AFTER_HELP: &str = "\
A flag or its variable wins over the context. WEFT_CONTEXT=NAME selects a context in one terminal.
`weft gateway` takes node, registry and authorities from the context unless its settings name them.
`weft node` uses no context.";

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
    /// Remove a context and its trusted committee; its key file stays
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
    /// Registry file of your gateway, or its URL, such as `https://HOST:4883`
    #[arg(long, value_name = "FILE|URL")]
    devices: Option<PathBuf>,
    /// With a URL: the content of operator.token of that gateway
    #[arg(long, value_name = "TOKEN", requires = "devices")]
    operator_token: Option<String>,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// EPCIS address of your company, such as `http://127.0.0.1:4880/epcis/packer`
    #[arg(long, value_name = "URL", requires = "company_token")]
    company: Option<String>,
    /// Device token of your company
    #[arg(long, value_name = "TOKEN")]
    company_token: Option<String>,
    /// Name or IP address at which partners reach this machine, for shares and offers; '' removes
    /// it. WEFT_ADVERTISE wins
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    advertise: Option<String>,
    /// Kind of the network, which selects the form of addresses [default: as the node reports]
    #[arg(
        long,
        value_name = "KIND",
        value_parser = PossibleValuesParser::new(["public", "test"])
            .map(|name| if name == "public" { NetworkKind::Public } else { NetworkKind::Test }),
    )]
    network: Option<NetworkKind>,
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Ok(String::new()) } else { Ok(text.parse::<Host>()?.to_string()) }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::Save { name, values } => {
            save(&name, check(values)?, output).await?;
            select(Some(&name), output)
        }
        Action::Use { name, .. } => select(name.as_deref(), output),
        Action::List => {
            let all = Contexts::load()?;
            let has_site = note_running_sites(&all, output);
            if all.contexts.is_empty() && !has_site {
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
            // A later context with this name can be of another network.
            let _ = committee_file::of_context(Some(&name)).map(fs::remove_file);
            output.show(&json!({ "context": name }), || format!("removed {name}"))
        }
    }
}

async fn save(name: &str, given: Context, output: Output) -> Result<(), Failure> {
    let mut reported = None;
    if given.node.is_some() && given.network.is_none() {
        let mut settings = Settings::default();
        settings.nodes.clone_from(&given.node);
        let old = Contexts::load()?.contexts.remove(name).unwrap_or_default();
        settings.ca_file = given.ca.clone().or(old.ca);
        reported = ask_kind(&settings).await?;
    }
    let host = given.advertise.as_deref().and_then(|text| text.parse::<Host>().ok());
    if host.is_some_and(|host| host.is_local()) {
        output.note("warning: partners on other machines cannot reach a loopback address");
    }
    Ok(Contexts::update(|all| {
        let old = all.contexts.remove(name).unwrap_or_default();
        let network = match reported {
            // A context of a test network stays readable for older programs.
            Some(kind) => Some(kind).filter(|kind| *kind == NetworkKind::Public),
            None => given.network.or(old.network),
        };
        // A saved token goes to no other gateway.
        let is_same = given.devices.is_none() || given.devices == old.devices;
        let new = Context {
            operator_token: given.operator_token.or(old.operator_token.filter(|_| is_same)),
            node: given.node.or(old.node),
            key: given.key.or(old.key),
            devices: given.devices.or(old.devices),
            ca: given.ca.or(old.ca),
            company: given.company.or(old.company),
            company_token: given.company_token.or(old.company_token),
            advertise: given.advertise.or(old.advertise).filter(|host| !host.is_empty()),
            network,
        };
        all.contexts.insert(name.to_owned(), new);
        Ok(())
    })?)
}

/// Validates the values, and makes them independent of the current folder.
fn check(values: Values) -> Result<Context, Failure> {
    let Values {
        node,
        key,
        devices,
        ca,
        company,
        company_token,
        advertise,
        network,
        operator_token,
    } = values;
    company.as_deref().map(NodeClient::new).transpose()?;
    node.as_deref().map(NodeClient::new).transpose()?;
    key.as_deref().map(key_source::open).transpose()?;
    devices.as_deref().map(RegistryAccess::check).transpose()?;
    ca.as_deref().map(Authorities::load).transpose().map_err(Failure::usage)?;
    Ok(Context {
        node,
        key,
        devices,
        ca,
        company,
        company_token,
        advertise,
        network,
        operator_token,
    }
    .absolute()?)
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
    note_running_sites(&all, output);
    match name {
        Some(name) => show(&all, name, output),
        None => output.show(&json!({ "context": null }), || "no context is in use".to_owned()),
    }
}

/// Says whether commands use the running sites of the user. Returns whether a site runs.
fn note_running_sites(all: &Contexts, output: Output) -> bool {
    let mut folders = finder::folders();
    folders.retain(|folder| finder::context_of(folder).is_some());
    for folder in &folders {
        let folder = folder.display();
        let variable = finder::VARIABLE;
        output.note(&match all.active_name() {
            None => format!("note: without a context, commands use the site that runs in {folder}"),
            Some(name) => format!(
                "note: commands use the context {name}; for the site that runs in {folder}, run \
                 `weft context use --none`, or set {variable} to that folder"
            ),
        });
    }
    !folders.is_empty()
}

fn show(all: &Contexts, name: &str, output: Output) -> Result<(), Failure> {
    let Context { node, key, devices, ca, company, advertise, network, .. } = all.named(name)?;
    let is_active = all.active_name().as_deref() == Some(name);
    let value = json!({
        "context": name, "active": is_active, "node": node, "key": key, "devices": devices,
        "ca": ca, "company": company, "advertise": advertise, "network": network,
    });
    output.show(&value, || {
        let line = |flag| Some(format!("\n  {flag:<9} {}", value.get(flag)?.as_str()?));
        let lines = String::from_iter(
            ["node", "key", "devices", "ca", "company", "advertise", "network"]
                .into_iter()
                .filter_map(line),
        );
        format!("{name}{}{lines}", if is_active { " (in use)" } else { "" })
    })
}
