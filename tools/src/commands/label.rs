//! `weft label`: edits and lists the address book. Also works without a node.

use serde_json::json;
use weft_core::address::{Address, NetworkKind};
use weft_sdk::{Error, Settings};
use weft_text::labels::{self, Labels, OTHER_FORM};

use crate::{
    account::selected_kind,
    failure::{Exit, Failure},
    output::Output,
    print::list::List,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Name an address; commands then accept the name and show it beside the address
    Add {
        /// The label, such as ann or plant-5
        #[arg(value_parser = labels::parse_name)]
        name: String,
        /// Address of the account
        #[arg(value_parser = parse_address)]
        address: String,
    },
    /// Remove a label
    Remove {
        /// The label
        name: String,
    },
    /// List the labels of ~/.config/weft/labels.toml
    List,
}

/// Validates an address of any network and returns its normal form.
fn parse_address(text: &str) -> Result<String, String> {
    let is_public = text.to_lowercase().starts_with(NetworkKind::Public.prefix());
    let kind = if is_public { NetworkKind::Public } else { NetworkKind::Test };
    Address::parse(text, kind).map(|address| address.text(kind)).map_err(|error| error.to_string())
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let value = |name: &str, address: &str| json!({ "label": name, "address": address });
    let show = |verb: &str, name: &str, address: &str| {
        output.show(&value(name, address), || format!("{verb} {name:<12}  {address}"))
    };
    match args.action {
        Action::Add { name, address } => {
            let kind = selected_kind(&Settings::default().complete()?, output.notes()).await?;
            labels::update(|labels| add(labels, &name, &address))?;
            if let Some(Err(error)) = kind.map(|kind| Address::parse(&address, kind)) {
                output.note(&format!("warning: the label {name} has an {error}; {OTHER_FORM}"));
            }
            show("added", &name, &address)
        }
        Action::Remove { name } => {
            let unknown = Error::new(Exit::NotFound, format!("no label is called {name:?}"))
                .next("list the labels with `weft label list`");
            let address = labels::update(|labels| labels.remove(&name).ok_or(unknown))?;
            show("removed", &name, &address)
        }
        Action::List => {
            let labels = labels::load()?;
            if labels.is_empty() {
                output.note("no labels; `weft label add NAME ADDRESS` creates one");
            }
            let mut list = List::new(["LABEL", "ADDRESS"], output);
            for (name, address) in labels {
                list.add(&value(&name, &address), || [name, address])?;
            }
            list.finish()
        }
    }
}

/// Refuses to change the address of a label: later payments would go to another account.
fn add(labels: &mut Labels, name: &str, address: &str) -> Result<(), Error> {
    let known = labels.entry(name.to_owned()).or_insert_with(|| address.to_owned());
    if known == address {
        return Ok(());
    }
    Err(Error::usage(format!("the label {name} already names {known}"))
        .next(format!("select another name, or run `weft label remove {name}` first")))
}
