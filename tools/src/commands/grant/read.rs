//! `weft grant read`: prints the readings of a private stream or a fleet, which a gateway releases.

use std::path::Path;

use serde::Serialize;
use weft_client::host::{
    content::Decoded,
    time_text::{self, TimeZone},
};
use weft_core::{address::Address, codec::Encode as _, digest::BodyId, time::Time, tx::StreamName};
use weft_market::access::{ChunkQuery, FLEET_DEVICE, FLEET_STREAM};
use weft_sdk::{
    devices::Ledger,
    ids::{IdKind, ShortId},
    private::chunks::{ChunkReader, OpenedReading, PostedBatch},
    text::{hex, values},
};

use super::known_device;
use crate::{args::gateway::GatewayArgs, failure::Failure, output::Output};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the stream, such as hall-2/temp; `fleet` for all readings in fleet chunks
    #[arg(value_parser = StreamName::parse)]
    stream: StreamName,
    /// Id of your grant to read; the owner needs none
    #[arg(long, value_name = "ID")]
    grant: Option<ShortId>,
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
    /// For evidence: the blinding in hexadecimal, in the first row of a chunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    blinding: Option<String>,
    /// For evidence: the encoded reading in hexadecimal, if the row shows another text or time.
    #[serde(skip_serializing_if = "Option::is_none")]
    stored: Option<String>,
}

pub(super) async fn run(registry: &Path, args: Args, output: Output) -> Result<(), Failure> {
    let ledger = args.gateway.signer.read(Some(registry), output).await?;
    let grant = ShortId::resolve_some(args.grant.as_ref(), &ledger.node, IdKind::Grant).await?;
    let device = args.select_device(&ledger, grant).await?;
    let gateway = args.gateway.open(registry, &ledger).await?;
    let Args { stream, from: next, follow, .. } = args;
    let query = ChunkQuery { grant, stream: stream.clone(), next, follow };
    let mut reader = ChunkReader::open(gateway.into(), device, query, output.notes()).await?;
    let mut count = 0;
    while let Some((posted, readings)) = reader.next().await? {
        let proved = reader.prove(&posted).await?;
        readings.iter().try_for_each(|one| show(&stream, one, &posted, proved, output))?;
        count += 1;
    }
    if count == 0 {
        output.note(&format!("note: no final readings from chunk {next} on"));
    }
    Ok(())
}

impl Args {
    async fn select_device(
        &self,
        ledger: &Ledger,
        grant: Option<BodyId>,
    ) -> Result<Address, Failure> {
        if let Some(text) = &self.device {
            return Ok(ledger.account(text).await?);
        }
        if self.stream.as_str() == FLEET_STREAM {
            return Ok(FLEET_DEVICE);
        }
        if let Some(grant) = grant
            && let Some(device) = ledger.node.grant(grant).await?.decoded().rights.device
        {
            return Ok(device.address);
        }
        let name = self.stream.as_str().split('/').next().unwrap_or_default();
        known_device(ledger, name)
            .await
            .map_err(|failure| failure.next("select the device with --device"))
    }
}

fn show(
    requested: &StreamName,
    opened: &OpenedReading,
    posted: &PostedBatch,
    proved: bool,
    output: Output,
) -> Result<(), Failure> {
    let stream = opened.stream.as_str();
    let label = if opened.stream == *requested { String::new() } else { format!("{stream}  ") };
    for decoded in opened.decode() {
        let reading = &opened.reading;
        let is_first = decoded.part == 0;
        let is_exact = decoded.time == reading.time.as_millis()
            && decoded.text.as_ref().is_none_or(|text| text.as_bytes() == reading.bytes);
        let blinding = posted.blinding.as_ref().filter(|_| is_first && opened.item == 0);
        let row = Row {
            blinding: blinding.map(|blinding| hex(&blinding.bytes)),
            stored: (is_first && !is_exact).then(|| hex(&reading.to_bytes())),
            decoded,
            stream,
            chunk: posted.batch.chunk,
            body: posted.body.to_string(),
            proved,
        };
        output.show(&row, || {
            let time = time_text::format(Time::from_millis(row.decoded.time), &TimeZone::UTC);
            format!("{time}  {label}{}", values(&row.decoded))
        })?;
    }
    Ok(())
}
