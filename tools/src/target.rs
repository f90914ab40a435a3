//! Node that a command connects to.

use std::{
    fmt,
    net::{Ipv4Addr, Ipv6Addr},
    path::{Path, PathBuf},
    time::Duration,
};

use weft_api::{Authorities, Cursor, DEFAULT_NODES, NodeClient};
use weft_node::Config;
use weft_sdk::{Client, Settings, site::finder};

use crate::{failure::Failure, output::Output};

/// API port of node 0 of `weft dev` and `weft init` unless it is taken. The other nodes follow.
pub(crate) const API_PORT: u16 = 14_265;

/// Arguments that select a node.
#[derive(Clone, PartialEq, Eq, clap::Args)]
pub struct Target {
    /// API address of the node; several addresses, separated by commas, are tried in order
    #[arg(long, value_name = "URL", env = "WEFT_NODE", default_value = DEFAULT_NODES)]
    #[arg(global = true)]
    pub(crate) node: String,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, global = true, value_name = "FILE", env = "WEFT_CA_FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// Reader token, if the node requires one; prefer the variable, which other users cannot see
    #[arg(long, global = true, value_name = "TOKEN", env = "WEFT_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// Seconds to wait for the outcome of a signed transaction, which is then reported as open
    /// [default: 60; 5 for `weft post`]
    #[arg(long, global = true, value_name = "SECONDS", value_parser = parse_timeout)]
    pub(crate) timeout: Option<Duration>,
}

impl Target {
    /// A client for the selected node. It prints the warnings of that node.
    pub fn client(&self) -> Result<NodeClient, Failure> {
        Ok(Output::selected().notes().attach(self.settings().node_client()?))
    }

    /// The settings of the library, without a key.
    pub(crate) fn settings(&self) -> Settings {
        let mut settings = Settings::default().with_nodes(&self.node);
        settings.token.clone_from(&self.token);
        settings.ca_file.clone_from(&self.ca);
        settings.timeout = self.timeout;
        settings
    }

    /// A client of the library with the account of `key`.
    pub(crate) fn library(&self, key: Option<&Path>, output: Output) -> Result<Client, Failure> {
        let mut settings = self.settings();
        settings.key = key.map(Path::to_owned);
        open_client(settings, output)
    }

    /// The checked arguments, for `weft-data`.
    pub(crate) fn job(&self) -> Result<weft_job::Node, Failure> {
        self.client()?;
        let token = self.settings().reader_token().map(str::to_owned);
        Ok(weft_job::Node { url: self.node.clone(), ca: self.ca.clone(), token })
    }

    /// The authorities of `--ca`.
    pub(crate) fn authorities(&self) -> Result<Authorities, Failure> {
        Ok(self.settings().authorities()?)
    }

    /// Refuses a cursor with a list of nodes, because any of them may have returned the cursor.
    /// Without `--node`, the cursor is one of the first default address.
    pub(crate) fn check_cursor(&self, cursor: Option<Cursor>) -> Result<(), Failure> {
        let has_several = self.client()?.can_fail_over() && self.node != DEFAULT_NODES;
        match cursor {
            Some(cursor) if has_several && cursor != Cursor::START => {
                let cause = format!("cursor {cursor} is valid at one node, but --node has several");
                Err(Failure::usage(cause).next("pass only the node that printed the cursor"))
            }
            _ => Ok(()),
        }
    }
}

/// A client of the library that prints its notes.
pub(crate) fn open_client(settings: Settings, output: Output) -> Result<Client, Failure> {
    Ok(Client::new(settings)?.with_notes(output.notes()))
}

fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.strip_suffix('s').unwrap_or(text).parse().ok();
    let timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    timeout.ok_or("write a number of seconds, such as 10 or 0.5")
}

/// A client for the node that runs on this machine with `config`.
pub(crate) fn local_client(config: &Config) -> Result<NodeClient, Failure> {
    let mut address = config.api.listen;
    if cfg!(windows) && address.ip() == Ipv6Addr::UNSPECIFIED {
        // On Windows, a TCP listener on `[::]` accepts only IPv6.
        address.set_ip(Ipv6Addr::LOCALHOST.into());
    } else if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Ok(NodeClient::new(&format!("http://{address}"))?.with_site_finder(finder::absent_site))
}

/// Omits the token.
impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Target").field("node", &self.node).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        target: Target,
    }

    #[test]
    fn default_node_is_node_0_of_a_dev_network() {
        let target = Command::parse_from(["x", "--node", "http://a:1"]).target;
        assert_eq!(target.client().unwrap().url(), "http://a:1");
        assert!(DEFAULT_NODES.starts_with(&format!("http://127.0.0.1:{API_PORT},")));
        assert!(DEFAULT_NODES.ends_with(&Config::default().api.listen.to_string()));
    }

    #[test]
    fn file_without_certificates_is_invalid_input() {
        let target = Command::parse_from(["x", "--node", "https://a", "--ca", "/dev/null"]).target;
        let failure = target.client().unwrap_err();
        assert_eq!(failure.exit(), crate::failure::Exit::Usage);
        assert!(failure.cause().contains("/dev/null"), "{}", failure.cause());
    }
}
