//! `weft key`: creates, shows and serves keys. The secret is printed only on request.

#[cfg(unix)]
mod agent;
#[cfg(unix)]
mod limits;
#[cfg(unix)]
mod serve;
#[cfg(unix)]
mod spending;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;
use weft_core::{
    address::NetworkKind,
    digest::NodeId,
    keys::{Scheme, Sign as _},
};
use weft_keys::{Key, Location};
use weft_sdk::{
    Settings,
    account::{address_for, default_key_file},
    key_source,
};
use weft_text::files::is_taken;

use crate::{account::selected_kind, failure::Failure, files::public_key_file, output::Output};

const AFTER_HELP: &str = "\
Commands and settings accept these URIs in place of a key file:
  credential:NAME  a key file that systemd passes with LoadCredential=
  agent:SOCKET     the key of `weft key serve`
  pkcs11:token=TOKEN;object=KEY?module-path=MODULE&pin-source=FILE
                   a key in a hardware security module";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a key; never overwrites a file or a key in a token
    New {
        /// Signature scheme: ml-dsa-44 (smaller signatures), ml-dsa-65 (stronger), or dilithium2
        /// (the draft of pqcrypto-dilithium, which not every network accepts)
        #[arg(long, default_value = "ml-dsa-44")]
        scheme: Scheme,
        /// Also write the public key of a validator to this new file, for `weft init --validator`
        #[arg(long, value_name = "FILE", conflicts_with = "scheme")]
        public: Option<PathBuf>,
        /// New key file, or a pkcs11: URI [default: ~/.config/weft/key]
        #[arg(env = "WEFT_KEY")]
        file: Option<PathBuf>,
    },
    /// Show scheme and id of a key, and the address of its account
    Show {
        /// Also print the secret seed, which gives full access to the account
        #[arg(long)]
        secret: bool,
        /// Key file or URI [default: ~/.config/weft/key]
        #[arg(env = "WEFT_KEY")]
        file: Option<PathBuf>,
    },
    /// Write the public key of a node to a file, for `weft committee add`
    Public {
        /// Key file or URI of the node
        file: PathBuf,
        /// New file for the public key [default: the key file with the extension .pub]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Sign for other programs on this machine, within limits, without giving them the key
    #[cfg(unix)]
    Serve(serve::Args),
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    match args.action {
        Action::New { scheme, public, file } => {
            let file = file.map_or_else(default_key_file, Ok)?;
            if let Some(taken) =
                public.as_ref().filter(|public| is_taken(public) || **public == file)
            {
                return Err(Failure::usage(format!("the name {} is taken", taken.display()))
                    .next("name a new file with --public"));
            }
            let kind = network_kind(output).await?;
            let key = weft_keys::create(&file, scheme)?;
            public
                .iter()
                .try_for_each(|public| public_key_file::store(key.public_key(), public))?;
            show(&key, &file, kind, false, output)
        }
        Action::Show { secret, file } => {
            let file = file.map_or_else(default_key_file, Ok)?;
            let key = key_source::open(&file)?;
            show(&key, &file, network_kind(output).await?, secret, output)
        }
        Action::Public { file, out } => {
            if out.is_none() && !Location::of(&file).is_file() {
                return Err(Failure::usage(
                    "a key URI gives no name for the file of the public key",
                )
                .next("add --out FILE"));
            }
            let key = key_source::open(&file)?;
            let out = out.unwrap_or_else(|| file.with_extension("pub"));
            public_key_file::store(key.public_key(), &out)?;
            let out = out.display().to_string();
            let node = key.public_key().id().to_string();
            let value = json!({ "file": out, "node": node });
            output.show(&value, || format!("file      {out}\nnode      {node}"))
        }
        #[cfg(unix)]
        Action::Serve(args) => serve::run(args, output).await,
    }
}

async fn network_kind(output: Output) -> Result<NetworkKind, Failure> {
    let kind = selected_kind(&Settings::default().complete()?, output.notes()).await?;
    Ok(kind.unwrap_or(NetworkKind::Test))
}

fn show(
    key: &Key,
    file: &Path,
    kind: NetworkKind,
    secret: bool,
    output: Output,
) -> Result<(), Failure> {
    let id = key.public_key().id();
    let address = address_for(file, key)?;
    let public = address.text(NetworkKind::Public);
    let address = address.text(kind);
    let scheme = key.public_key().scheme().name();
    let file = file.display().to_string();
    if secret && key.seed().is_none() {
        let cause = match key.public_key().scheme() {
            Scheme::Dilithium2 => "a key of dilithium2 has no seed; its file is the secret",
            _ => "an agent or a token does not reveal its secret",
        };
        return Err(Failure::usage(cause).next("omit --secret"));
    }
    // A node id has the size of a seed and prints as hexadecimal digits.
    let secret = key.seed().filter(|_| secret).map(|seed| NodeId(seed.bytes).to_string());
    let mut value = json!({
        "file": file, "scheme": scheme, "key": id.to_string(), "address": address,
        "public_address": public,
    });
    if let (Some(secret), Some(fields)) = (&secret, value.as_object_mut()) {
        fields.insert("seed".to_owned(), secret.as_str().into());
    }
    output.show(&value, || {
        let secret = secret.map_or_else(String::new, |secret| format!("\nseed      {secret}"));
        let other = match kind {
            NetworkKind::Test => format!("\n          {public} (on a public network)"),
            NetworkKind::Public => String::new(),
        };
        format!(
            "file      {file}\nscheme    {scheme}\nkey       {id}\naddress   {address}\
             {other}{secret}"
        )
    })
}
