//! Fleet sealing and counts: such a gateway posts nothing to the streams of its devices.
//!
//! A count of such a stream would prove that it is empty, so its start is refused. The gateway of
//! this machine states its mode in a file; for other gateways, the ledger shows it.

use std::{fs, io, path::Path};

use weft_api::{FinalReading, TimeQuery};
use weft_core::{
    address::Address,
    tx::{ContentType, StreamName},
};
use weft_sealed::access::FLEET_STREAM;

use crate::{
    Error, ErrorKind,
    devices::{Ledger, registry::RegistryAccess},
};

/// File beside a registry with the id of the account of a gateway that seals its fleet.
const FLEET_FILE: &str = "gateway.fleet";

/// Records whether the gateway with `account`, which reads `registry`, seals its fleet.
pub fn record_sealing(registry: &Path, account: Address, is_fleet: bool) -> io::Result<()> {
    let file = registry.with_file_name(FLEET_FILE);
    if is_fleet {
        weft_durable::replace_file(&file, format!("{}\n", account.first_key()).as_bytes())
    } else if is_recorded(registry, account) {
        fs::remove_file(file)
    } else {
        Ok(())
    }
}

/// Fails if `issuer` puts the readings of `stream` into fleet chunks.
pub(super) async fn refuse_sealed(
    ledger: &Ledger,
    registry: &RegistryAccess,
    issuer: Address,
    stream: &StreamName,
) -> Result<(), Error> {
    let first = stream.as_str().split_once('/').map(|(first, _)| first.parse());
    let Some(Ok(device)) = first else { return Ok(()) };
    let is_sealed = |one: &FinalReading| one.decoded.content_type == ContentType::SEALED_BATCH.0;
    let fleet = newest(ledger, issuer, FLEET_STREAM).await?.filter(is_sealed);
    let is_stated = is_recorded(registry.location(), issuer);
    if fleet.is_none() && !is_stated {
        return Ok(());
    }
    // A private device keeps its own chunks, and a gateway can have left fleet sealing.
    let own = newest(ledger, issuer, stream.as_str()).await?;
    let is_later = |own: &FinalReading| fleet.as_ref().is_some_and(|it| it.commit < own.commit);
    if own.is_some_and(|own| is_sealed(&own) || (!is_stated && is_later(&own)))
        || registry.is_private(&device).await.unwrap_or(false)
    {
        return Ok(());
    }
    let cause = format!(
        "cannot count {stream}: its gateway puts the readings into fleet chunks, so the count \
         would prove an empty stream"
    );
    Err(Error::new(ErrorKind::Refused, cause).with_code("fleet").next(
        "use a private device, or run the gateway with queue.seal = \"device\" and send a reading",
    ))
}

fn is_recorded(registry: &Path, account: Address) -> bool {
    let stated = weft_durable::read_text(registry.with_file_name(FLEET_FILE));
    stated.is_ok_and(|id| id.trim().parse().ok() == Some(account.first_key()))
}

/// `None` also if the reader token does not open the stream.
async fn newest(
    ledger: &Ledger,
    issuer: Address,
    stream: &str,
) -> Result<Option<FinalReading>, Error> {
    let issuer = Some(issuer.text(ledger.kind));
    let query = TimeQuery { issuer, last: Some(1), ..TimeQuery::default() };
    match ledger.node.readings_by_time(stream, &query).await {
        Err(error) if error.problem().is_some() && !error.is_transient() => Ok(None),
        page => Ok(page?.readings.pop()),
    }
}
