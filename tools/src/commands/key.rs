//! `weft key`: creates and shows keys. The secret is printed only on request.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;
use weft_core::{
    address::NetworkKind,
    digest::NodeId,
    keys::{Scheme, Sign as _},
};
use weft_node::key_file::Seed;

use crate::{
    account::{address_of, default_key_file},
    failure::Failure,
    output::Output,
    public_key_file,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a key; never overwrites a file
    New {
        /// Signature scheme: ml-dsa-44 (smaller signatures) or ml-dsa-65 (stronger)
        #[arg(long, default_value = "ml-dsa-44")]
        scheme: Scheme,
        /// New key file [default: ~/.config/weft/key]
        #[arg(env = "WEFT_KEY")]
        file: Option<PathBuf>,
    },
    /// Show scheme and id of a key, and the address of its account
    Show {
        /// Also print the secret seed, which gives full access to the account
        #[arg(long)]
        secret: bool,
        /// Key file [default: ~/.config/weft/key]
        #[arg(env = "WEFT_KEY")]
        file: Option<PathBuf>,
    },
    /// Write the public key of a node to a file, for `weft committee add`
    Public {
        /// Key file of the node
        file: PathBuf,
        /// New file for the public key [default: the key file with the extension .pub]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

pub(crate) fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::New { scheme, file } => {
            let file = file.map_or_else(default_key_file, Ok)?;
            let seed = Seed::generate(scheme)?;
            // Checks the seed before it is stored.
            seed.key()?;
            seed.store(&file)?;
            show(&seed, &file, false, output)
        }
        Action::Show { secret, file } => {
            let file = file.map_or_else(default_key_file, Ok)?;
            show(&Seed::load(&file)?, &file, secret, output)
        }
        Action::Public { file, out } => {
            let key = Seed::load(&file)?.key()?;
            let out = out.unwrap_or_else(|| file.with_extension("pub"));
            public_key_file::store(key.public_key(), &out)?;
            let (out, node) = (out.display().to_string(), key.public_key().id().to_string());
            let value = json!({ "file": out, "node": node });
            output.show(&value, || format!("file      {out}\nnode      {node}"))
        }
    }
}

fn show(seed: &Seed, file: &Path, secret: bool, output: Output) -> Result<(), Failure> {
    let id = seed.key()?.public_key().id();
    let address = address_of(Some(file))?;
    let (test, public) = (address.text(NetworkKind::Test), address.text(NetworkKind::Public));
    let scheme = seed.scheme.name();
    let file = file.display().to_string();
    // A node id has the size of a seed and prints as hexadecimal digits.
    let secret = secret.then(|| NodeId(seed.bytes).to_string());
    let mut value = json!({
        "file": file, "scheme": scheme, "key": id.to_string(), "address": test,
        "public_address": public,
    });
    if let (Some(secret), Some(fields)) = (&secret, value.as_object_mut()) {
        fields.insert("seed".to_owned(), secret.as_str().into());
    }
    output.show(&value, || {
        let secret = secret.map_or_else(String::new, |secret| format!("\nseed      {secret}"));
        format!(
            "file      {file}\nscheme    {scheme}\nkey       {id}\naddress   {test}\n\
             \x20         {public} (on a public network){secret}"
        )
    })
}
