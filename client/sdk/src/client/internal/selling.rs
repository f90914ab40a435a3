//! Choice of a seller's source: a private stream, or the readings that the caller publishes.
//!
//! Invariant: a seller that gets input, or that sold input before, sells a private stream only if
//! the caller names that stream.

use std::path::Path;

use weft_core::tx::StreamName;
use weft_text::argument::{DIRECTORY, FROM_STREAM, GATEWAY, KEY, parse_optional};
use weft_trade::MarketContext;

use super::{
    private_source::{PrivateSource, cursor_file},
    sell_options::SellOptions,
};
use crate::{Error, Notes, devices::Resolver, private::access::AccessSearch};

/// The places from which a sale can take its readings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SaleSource<'a> {
    /// The registry of devices, for private streams.
    pub registry: &'a Path,
    /// Whether the caller has readings of its own.
    pub has_input: bool,
}

/// The private source of the offer of `stream`.
pub(super) async fn select_source(
    stream: &StreamName,
    options: &SellOptions,
    SaleSource { registry, has_input }: SaleSource<'_>,
    context: &MarketContext,
    notes: Notes,
) -> Result<Option<PrivateSource>, Error> {
    let dir = context.seller_dir(stream);
    let named = parse_optional("from_stream", options.from_stream.as_deref(), StreamName::parse)?;
    let is_resumed = cursor_file(&dir).exists();
    let is_requested = named.is_some() || options.gateway.is_some();
    if !is_requested && (has_input || (dir.exists() && !is_resumed)) {
        if is_resumed {
            let cause = format!("{} sells a private stream as {stream}", dir.display());
            return Err(Error::usage(cause).next(format!(
                "continue with {FROM_STREAM:#}, or select another name or {DIRECTORY}"
            )));
        }
        return Ok(None);
    }
    let source = named.as_ref().unwrap_or(stream);
    let node = &context.node;
    let key = context.key.as_deref();
    let search = AccessSearch { node, registry, key, share: options.gateway.as_ref(), notes };
    if let Some(access) = search.find(source).await? {
        return PrivateSource::open(access, &dir).map(Some);
    }
    let resolver = Resolver::new(node, node.kind().await?, Some(registry), key);
    let is_of_device = resolver.source(source.as_str()).await.is_ok_and(|one| one.sensor.is_some());
    if !(is_requested || is_resumed || is_of_device) {
        return Ok(None);
    }
    let cause = format!("{source} is no private stream of your device; public ones are free");
    Err(Error::usage(cause).next(format!(
        "check {KEY}, the registry and {GATEWAY}; `weft device new NAME --claim --private` adds a \
         private device, and `weft market sell NAME -` sells standard input"
    )))
}
