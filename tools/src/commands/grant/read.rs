//! `weft grant read`: prints the readings of a private stream or a fleet, which a gateway releases.
//!
//! Invariant: each chunk is printed once and in order, also across reconnections.

use std::{path::Path, time::Duration};

use serde::Serialize;
use tokio::time::sleep;
use weft_client::host::{
    content::{self, Decoded},
    time_text::{self, TimeZone},
};
use weft_core::{
    address::Address,
    codec::Encode as _,
    digest::BodyId,
    market::batch::{Reading, SealedBatch},
    time::Time,
    tx::{ContentType, Data, StreamName},
};
use weft_market::access::{
    AccessClient, ChunkEvent, ChunkQuery, FLEET_DEVICE, FLEET_STREAM, FleetReading, PrivateStream,
    Query,
};

use super::gateway::{GatewayArgs, RemoteGateway};
use crate::{devices::Ledger, failure::Failure, output::Output, print::describe};

/// Pause before a new connection of `--follow`.
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the stream, such as hall-2/temp; `fleet` for all readings in fleet chunks
    #[arg(value_parser = StreamName::parse)]
    stream: StreamName,
    /// Id of your grant to read; the owner needs none
    #[arg(long, value_name = "ID")]
    grant: Option<BodyId>,
    /// Name or address of the device [default: the device of the grant, or the first part of the
    /// stream name]
    #[arg(long)]
    device: Option<String>,
    /// First chunk; --json shows the chunk of each reading
    #[arg(long, value_name = "CHUNK", default_value_t = 0)]
    from: u64,
    /// Continue with new readings until the grant ends; reconnects after an outage
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// A reading as JSON. The names of the fields are part of the interface.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    decoded: Decoded,
    stream: &'a str,
    chunk: u64,
    /// Body that contains the batch of the chunk.
    body: String,
    /// Whether the committee's proof of the batch was verified.
    proved: bool,
}

/// The received readings of a chunk, each with its index.
struct ReceivedChunk {
    body: BodyId,
    batch: SealedBatch,
    readings: Vec<(u16, Reading)>,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let device = args.select_device(&ledger).await?;
    let gateway = args.gateway.open(registry, &ledger).await?;
    let Args { stream, grant, from: next, follow, .. } = args;
    let mut query = ChunkQuery { grant, stream, next, follow };
    let mut client = gateway.connect(device, Query::Chunks(query.clone())).await?;
    let (mut has_warned, mut count, mut part) = (false, 0, Vec::new());
    loop {
        let chunk = match client.next_event().await {
            Ok(ChunkEvent::Chunk(chunk, readings)) => {
                let readings = (0..).zip(readings).collect();
                ReceivedChunk { body: chunk.body, batch: chunk.batch, readings }
            }
            Ok(ChunkEvent::Excerpt(excerpt)) => {
                part.extend(excerpt.readings.into_iter().map(|one| (one.item, one.reading)));
                if !excerpt.is_last {
                    continue;
                }
                let readings = std::mem::take(&mut part);
                ReceivedChunk { body: excerpt.body, batch: excerpt.batch, readings }
            }
            Ok(ChunkEvent::Pruned(first)) => {
                output.note(&format!("note: the gateway has deleted the chunks before {first}"));
                query.next = first;
                continue;
            }
            Ok(_) if follow => continue,
            Ok(_) => break,
            Err(error) if follow && error.is_transient() => {
                output.note(&format!("{error}; reconnecting"));
                part.clear();
                client = reconnect(&gateway, device, &query).await?;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        query.next += 1;
        let Some((_, first)) = chunk.readings.first() else { continue };
        let is_fleet = first.content_type == FleetReading::CONTENT_TYPE;
        let stream = if is_fleet { PrivateStream::fleet().name } else { query.stream.clone() };
        let bytes = chunk.batch.to_bytes().into();
        let batch = Data { stream, content_type: ContentType::SEALED_BATCH, bytes };
        let proved = gateway.prove(chunk.body, client.gateway(), batch).await?;
        if !proved && !std::mem::replace(&mut has_warned, true) {
            output.note("note: some readings are not proved: the node lacks or withholds a proof");
        }
        show(&query.stream, &chunk, proved, output)?;
        count += 1;
    }
    if count == 0 {
        output.note(&format!("note: no final readings from chunk {next} on"));
    }
    Ok(())
}

impl Args {
    async fn select_device(&self, ledger: &Ledger) -> Result<Address, Failure> {
        if let Some(text) = &self.device {
            return ledger.address(text);
        }
        if self.stream.as_str() == FLEET_STREAM {
            return Ok(FLEET_DEVICE);
        }
        if let Some(grant) = self.grant
            && let Some(device) = ledger.node.grant(grant).await?.decoded().rights.device
        {
            return Ok(device.address);
        }
        let name = self.stream.as_str().split('/').next().unwrap_or_default();
        let address = ledger.names.address(name).ok_or_else(|| {
            Failure::usage(format!("the device of stream {} is unknown", self.stream))
                .next("select it with --device ADDRESS")
        })?;
        ledger.address(address)
    }
}

async fn reconnect(
    gateway: &RemoteGateway,
    device: Address,
    query: &ChunkQuery,
) -> Result<AccessClient, Failure> {
    loop {
        sleep(RECONNECT_PAUSE).await;
        match gateway.connect(device, Query::Chunks(query.clone())).await {
            Err(error) if error.is_transient() => {}
            result => return Ok(result?),
        }
    }
}

fn show(
    requested: &StreamName,
    chunk: &ReceivedChunk,
    proved: bool,
    output: Output,
) -> Result<(), Failure> {
    for (item, reading) in &chunk.readings {
        let fleet = FleetReading::parse(reading);
        let (name, Reading { time, content_type, bytes }) =
            fleet.as_ref().map_or((requested, reading), |fleet| (&fleet.stream, &fleet.reading));
        let stream = name.as_str();
        let label = if name == requested { String::new() } else { format!("{stream}  ") };
        for mut decoded in content::decode(stream, *content_type, bytes, time.as_millis()) {
            let body = chunk.body.to_string();
            decoded.item = *item;
            let row = Row { decoded, stream, chunk: chunk.batch.chunk, body, proved };
            output.show(&row, || {
                let time = time_text::format(Time::from_millis(row.decoded.time), &TimeZone::UTC);
                format!("{time}  {label}{}", describe::values(&row.decoded))
            })?;
        }
    }
    Ok(())
}
