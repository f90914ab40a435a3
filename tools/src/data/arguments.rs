//! Arguments that the commands of `weft-data` share: credentials, and the origin of the data.

use std::path::{Path, PathBuf};

use weft_core::{digest::BodyId, tx::StreamName};
use weft_job::{CREDENTIALS_FILE, Remote, SealedStream, Source, parse_credentials};
use weft_market::access::{FLEET_DEVICE, FLEET_STREAM};
use weft_node::config::FixedPeer;
use weft_sdk::{
    account::{address_of, default_key_file},
    devices::Resolver,
    files::text_file,
    ids::{IdKind, ShortId},
    private::gateway::resolve_endpoint,
};

use crate::{failure::Failure, target::Target};

/// Arguments for a store or a target.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoteArgs {
    /// Allow connections without TLS to a store or target on another machine
    #[arg(long)]
    allow_http: bool,
    /// File of mode 0600 with lines such as AWS_SECRET_ACCESS_KEY=.. or WEFT_TARGET_PASSWORD=..
    /// [default: the variables of the environment]
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
}

/// Arguments that select the ledger or a sealed stream.
#[derive(Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// End after the data that is final now [default: run until stopped]
    #[arg(long)]
    once: bool,
    /// Continue if the node or the gateway has deleted data that is still needed
    #[arg(long)]
    accept_gap: bool,
    /// Read the fleet chunks of this gateway, in place of the ledger; the gateway prints the value
    /// at its start
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<FixedPeer>,
    /// Key file of the gateway, or of the account that has the grant [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    pub(crate) key: Option<PathBuf>,
    /// Id of a grant to read; for fleet chunks, one of the gateway for all devices
    #[arg(long, value_name = "ID", requires = "gateway")]
    grant: Option<ShortId>,
    /// Read this private stream of the gateway, in place of its fleet chunks
    #[arg(long, value_name = "STREAM", value_parser = StreamName::parse)]
    #[arg(requires_all = ["gateway", "device"])]
    private: Option<StreamName>,
    /// Name, label or address of the device of the private stream
    #[arg(long, value_name = "ADDRESS", requires = "private")]
    device: Option<String>,
}

impl RemoteArgs {
    pub(crate) fn remote(&self, url: &str, target: &Target) -> Result<Remote, Failure> {
        let authority = url.split_once("://").and_then(|(_, rest)| rest.split('/').next());
        let user = authority.and_then(|authority| authority.rsplit_once('@'));
        if user.is_some_and(|(user, _)| user.contains(':')) {
            let next = "set WEFT_TARGET_PASSWORD or AWS_SECRET_ACCESS_KEY, or use --credentials";
            let cause = "the URL contains a password, which other users of this machine can read";
            return Err(Failure::usage(cause).next(next));
        }
        let credentials = self.credentials.as_deref().map(load_credentials).transpose()?;
        Ok(Remote {
            url: url.to_owned(),
            allow_http: self.allow_http,
            ca: target.job()?.ca,
            credentials: credentials.unwrap_or_default(),
        })
    }
}

impl SourceArgs {
    pub(crate) async fn source(&self, target: &Target) -> Result<Source, Failure> {
        let sealed = match &self.gateway {
            Some(gateway) => Some(self.sealed(gateway, target).await?),
            None => None,
        };
        Ok(Source { node: target.job()?, sealed, accept_gap: self.accept_gap, once: self.once })
    }

    /// Whether one of the arguments is given.
    pub(crate) const fn is_used(&self) -> bool {
        self.once || self.accept_gap || self.gateway.is_some()
    }

    async fn sealed(&self, gateway: &FixedPeer, target: &Target) -> Result<SealedStream, Failure> {
        let node = target.client()?;
        let grant: Option<BodyId> =
            ShortId::resolve_some(self.grant.as_ref(), &node, IdKind::Grant).await?;
        let device = match &self.device {
            Some(text) => {
                Resolver::connect(&node, self.key.as_deref()).await?.account(text).await?
            }
            None => FLEET_DEVICE,
        };
        let file = self.key.clone().map_or_else(default_key_file, Ok)?;
        let account = address_of(Some(&file))?;
        let endpoint = resolve_endpoint(gateway).await?;
        Ok(SealedStream {
            endpoint: endpoint.id.0,
            address: endpoint.address,
            stream: self.private.as_ref().map_or(FLEET_STREAM, StreamName::as_str).to_owned(),
            device: device.first_key().0,
            grant: grant.map(|grant| grant.0),
            account: account.first_key().0,
            scheme: format!("{}{}", SealedStream::KEY_PREFIX, file.display()),
            seed: [0; 32],
        })
    }
}

fn load_credentials(file: &Path) -> Result<Vec<(String, String)>, Failure> {
    #[cfg(unix)]
    if file.metadata().is_ok_and(|it| std::os::unix::fs::MetadataExt::mode(&it) & 0o077 != 0) {
        let file = file.display();
        return Err(Failure::usage(format!("other users can read the credentials in {file}"))
            .next(format!("chmod 600 {file}")));
    }
    let mut variables = text_file::load(file, "a file of credentials", parse_credentials)?;
    // A pipe can be read only once.
    let path = file.to_str().filter(|_| file.is_file());
    variables.extend(path.map(|path| (CREDENTIALS_FILE.to_owned(), path.to_owned())));
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_of_credentials_give_the_same_variables() {
        let expected = vec![("AWS_SECRET_ACCESS_KEY".to_owned(), "a=b".to_owned())];
        for text in [
            "AWS_SECRET_ACCESS_KEY=a=b",
            "\u{feff}# key\r\nexport AWS_SECRET_ACCESS_KEY=\"a=b\"\r\n",
            "[default]\naws_secret_access_key = a=b\n\n",
        ] {
            assert_eq!(parse_credentials(text), Ok(expected.clone()), "{text}");
        }
        assert_eq!(parse_credentials("secret"), Err("line 1 is not NAME=VALUE".to_owned()));
        assert!(parse_credentials("[a]\nx=1\n[b]\nx=2").is_err());
    }
}
