//! Choice of a seller's source: a private stream, or the input of the command.
//!
//! Invariant: a command that gets input, or that sold input before, sells a private stream only
//! with `--from-stream`.

use weft_core::tx::StreamName;
use weft_sdk::{
    devices::Resolver,
    market::context::MarketContext,
    private::{access::AccessSearch, share::Share},
};

use super::private_source::{PrivateSource, cursor_file};
use crate::{devices::RegistryArgs, failure::Failure, files::platform::has_input, output::Output};

/// Arguments that select a private stream.
#[derive(Debug, clap::Args)]
pub(super) struct StreamArgs {
    /// Sell the stored and new readings of this private stream of your device [default: STREAM, if
    /// it is private and standard input is no pipe or file]
    #[arg(long, value_name = "NAME", value_parser = StreamName::parse)]
    #[arg(conflicts_with = "content_type")]
    from_stream: Option<StreamName>,
    /// Endpoint of the gateway of the private stream, if it runs on another machine
    #[arg(long, value_name = "ID@HOST:PORT")]
    gateway: Option<Share>,
    #[command(flatten)]
    registry: RegistryArgs,
}

impl StreamArgs {
    /// The private source of the offer of `stream`. `names_input`: an argument selects the input.
    pub(super) async fn select(
        &self,
        stream: &StreamName,
        names_input: bool,
        context: &MarketContext,
        output: Output,
    ) -> Result<Option<PrivateSource>, Failure> {
        let (dir, node) = (context.seller_dir(stream), &context.node);
        let is_resumed = cursor_file(&dir).exists();
        let is_requested = self.from_stream.is_some() || self.gateway.is_some();
        if !is_requested && (names_input || has_input() || (dir.exists() && !is_resumed)) {
            if is_resumed {
                return Err(Failure::usage(format!(
                    "{} sells a private stream as {stream}",
                    dir.display()
                ))
                .next("continue with --from-stream NAME, or select another name or --dir"));
            }
            return Ok(None);
        }
        let source = self.from_stream.as_ref().unwrap_or(stream);
        let (registry, key) = (self.registry.devices.as_path(), context.key.as_deref());
        let search = AccessSearch {
            node,
            registry,
            key,
            share: self.gateway.as_ref(),
            notes: output.notes(),
        };
        if let Some(access) = search.find(source).await? {
            return PrivateSource::open(access, &dir).map(Some);
        }
        let resolver = Resolver::new(node, node.tips().await?.kind, Some(registry), key);
        let is_of_device =
            resolver.source(source.as_str()).await.is_ok_and(|one| one.sensor.is_some());
        if !(is_requested || is_resumed || is_of_device) {
            return Ok(None);
        }
        let cause = format!("{source} is no private stream of your device; public ones are free");
        Err(Failure::usage(cause).next(
            "check --key, --devices and --gateway; `weft device new NAME --claim --private` adds a \
             private device, and a final `-` sells standard input",
        ))
    }
}
