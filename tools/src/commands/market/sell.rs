//! `weft market sell`: sells a stream until the command is interrupted.
//!
//! Invariant: the command claims all payments before it exits. After a crash, the next run resumes
//! all channels and claims their payments.

use std::{future::pending, net::SocketAddr, path::PathBuf, time::Duration};

use clap::{ArgGroup, value_parser};
use futures_util::StreamExt as _;
use serde_json::json;
use tokio::time::{Instant, interval};
use weft_client::host::NodeClient;
use weft_core::{
    market::terms::{Unit, offer_bond},
    tx::{ContentType, StreamName},
    units::Amount,
};
use weft_sdk::{
    Measurement, Sale, SaleEvent, SaleSummary, SellOptions, Share,
    advertise::saved_host,
    content::parse_content_type,
    market::sale::{DAYS_MAX, parse_unit},
};

use crate::{
    args::market::ContextArgs,
    devices::RegistryArgs,
    failure::Failure,
    files::platform::has_input,
    import::{source, telemetry::Gauges},
    output::Output,
    signals::shutdown_signal,
};

/// Interval between two telemetry readings.
const TELEMETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Number of chunks of one reading, and the time within which they cause a note on `--count`.
const BURST_CHUNKS: u32 = 100;
const BURST_TIME: Duration = Duration::from_secs(30);

// The help of `--once` states the bond.
const _: () = assert!(offer_bond(Amount(1)).0 == 10);

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("source").args(["csv", "telemetry", "stdin", "from_stream"]))]
pub(crate) struct Args {
    /// A private stream of your device, such as box-7/temp, or a new name of 1 to 64 bytes
    stream: String,
    /// Price of one reading, or of what --per names, in base units (the smallest amount)
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    price: u64,
    /// Unit that the price is for: reading, 24-bytes, chunk or minute. With --count 1, a price per
    /// reading is listed per chunk
    #[arg(long, value_name = "UNIT", default_value = "reading", value_parser = parse_unit)]
    per: Unit,
    /// Title of the offer [default: the name of the stream]
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Description of the offer, up to 1,024 bytes. Each 256 bytes add a tenth to the bond
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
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
    /// Sell each row of a CSV file as a JSON object, with names from the first row; `-` = standard
    /// input
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    /// Sell this machine's telemetry, one reading per second
    #[arg(long)]
    telemetry: bool,
    /// `-`: sell each line of standard input (default for a new name)
    #[arg(value_name = "-", value_parser = ["-"])]
    stdin: Option<String>,
    /// Content type: text, raw, json, cbor, senml-json, senml-cbor or a number [default: detected
    /// from the content]
    #[arg(long, value_name = "TYPE", value_parser = parse_content_type)]
    content_type: Option<ContentType>,
    /// Readings per paid delivery (chunk). Buyers pay for a chunk before they can read it, so a
    /// larger one increases their risk, but needs fewer transactions
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 1,
        value_parser = value_parser!(u16).range(1..=4096),
    )]
    count: u16,
    /// Maximum time to fill a chunk, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    every: u32,
    /// Maximum number of readings in a free sample; 0 = no sample [default: 10, and 0 for a private
    /// stream]
    #[arg(long, value_name = "COUNT")]
    sample: Option<u16>,
    /// Minimum age of sample readings, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    sample_delay: u32,
    /// UDP address for connections from buyers [default: 127.0.0.1:4812, and all interfaces with an
    /// advertised host]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<SocketAddr>,
    /// Public addresses of this seller; up to four, comma-separated [default: the advertised host
    /// of the context, or --listen]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    advertise: Vec<SocketAddr>,
    /// Lifetime of the offer, in days: 1 to 365. The command renews the offer while it runs; below
    /// protocol 8 it ends with the offer
    #[arg(
        long,
        value_name = "DAYS",
        default_value_t = 30,
        value_parser = value_parser!(u16).range(1..=i64::from(DAYS_MAX)),
    )]
    days: u16,
    /// Maximum size of stored chunks for buyers of older readings, in MiB. At most the newest
    /// 65,536 chunks are kept
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    keep: u32,
    /// End the offer when the command exits, instead of after --days. The end of an offer refunds
    /// its bond, a deposit of ten times the minimum balance of an account
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    context: ContextArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let names_input = args.csv.is_some() || args.telemetry || args.stdin.is_some();
    let source = (args.registry.devices.as_path(), names_input || has_input());
    let host = saved_host()?;
    let sale =
        Sale::open(&args.stream, &args.options(), source, &market, host.as_deref(), output.notes())
            .await?;
    if !sale.is_private() && !names_input {
        output.note("reading standard input; --from-stream NAME sells a private stream");
    }
    show_offer(&sale, &market.node, output).await?;
    let publishing = async {
        if !sale.is_private() {
            publish(&args, &sale, output).await?;
            output.note("end of input: stored chunks stay for sale; stop with Ctrl-C");
        }
        pending().await
    };
    let mut burst = (args.count == 1).then(Burst::default);
    let serving = sale.serve(|event| {
        let is_chunk = matches!(event, SaleEvent::Published { .. });
        if burst.take_if(|burst| is_chunk && burst.add(Instant::now())).is_some() {
            output.note(
                "note: each reading takes one transaction; for stored data, --count 256 is about \
                 70 times as fast. With a price per reading, that lists a new offer",
            );
        }
        show_event(event, output).map_err(|failure| failure.0)
    });
    let served = tokio::select! {
        biased;
        served = serving => served.map_err(Failure::from),
        asked = shutdown_signal() => asked,
        failed = publishing => failed,
    };
    if args.once {
        sale.end_offer().await?;
    }
    let SaleSummary { channels, ticks, unclaimed, .. } = sale.stop().await?;
    let value = json!({ "event": "summary", "channels": channels, "ticks": ticks.to_string(),
        "unclaimed": unclaimed.to_string() });
    output.show(&value, || {
        let ticks = ticks.saturating_sub(unclaimed);
        format!("stopped: payments for {ticks} units from {channels} channels collected")
    })?;
    served
}

/// Recent chunks: the time of the first one, and their number.
#[derive(Default)]
struct Burst(Option<(Instant, u32)>);

impl Burst {
    /// Counts a chunk. Returns whether chunks come as fast as those of stored data.
    fn add(&mut self, now: Instant) -> bool {
        self.0.take_if(|(start, _)| now - *start > BURST_TIME);
        let (_, count) = self.0.get_or_insert((now, 0));
        *count += 1;
        *count >= BURST_CHUNKS
    }
}

impl Args {
    fn options(&self) -> SellOptions {
        let mut options = SellOptions::new(self.price);
        options.per = self.per;
        options.title.clone_from(&self.title);
        options.description.clone_from(&self.description);
        options.from_stream = self.from_stream.as_ref().map(ToString::to_string);
        options.gateway.clone_from(&self.gateway);
        options.count = self.count;
        options.every_s = self.every;
        options.sample = self.sample;
        options.sample_delay_s = self.sample_delay;
        options.listen = self.listen;
        options.advertise.clone_from(&self.advertise);
        options.days = self.days;
        options.keep_mib = self.keep;
        options
    }

    fn reading(&self, bytes: Vec<u8>) -> Measurement {
        let mut reading = Measurement::new(bytes);
        reading.content_type = self.content_type;
        reading
    }
}

async fn show_offer(sale: &Sale, node: &NodeClient, output: Output) -> Result<(), Failure> {
    let id = sale.offer();
    let offer = &sale.listing().offer;
    let has_history = sale.is_private();
    // The path of this program is valid only on this machine.
    let path = std::env::args().next().filter(|_| !sale.advertiser().is_real());
    let weft = path.unwrap_or_else(|| "weft".to_owned());
    let (max, from) =
        (offer.price.0.saturating_mul(10).max(1_000), if has_history { " --from 0" } else { "" });
    let buy = format!("{weft} market buy {id} --max {max}{from}");
    let buy = sale.advertiser().with_node(node, &buy).await;
    let value = json!({ "event": "open", "offer": id.to_string(), "stream": offer.stream.as_str(),
        "price": offer.price.to_string(), "unit": offer.unit.name(),
        "endpoint": offer.endpoint.to_string(), "addresses": offer.addresses, "buy": buy });
    output.show(&value, || {
        let (stream, price, unit) = (offer.stream.as_str(), offer.price, offer.unit.name());
        format!("selling {stream:?} for {price} per {unit}; command for buyers:\n  {buy}")
    })
}

/// Publishes all readings of the source.
async fn publish(args: &Args, sale: &Sale, output: Output) -> Result<(), Failure> {
    if args.telemetry {
        let (mut ticks, mut gauges) = (interval(TELEMETRY_INTERVAL), Gauges::new());
        loop {
            ticks.tick().await;
            let text = serde_json::to_vec(&gauges.read()).map_err(Failure::failed)?;
            sale.publish(args.reading(text)).await?;
        }
    }
    let mut items = match &args.csv {
        Some(path) => source::table(path, output)?,
        None => source::standard_input(),
    };
    while let Some(item) = items.next().await {
        sale.publish(args.reading(item?.bytes)).await?;
    }
    Ok(())
}

fn show_event(event: SaleEvent, output: Output) -> Result<(), Failure> {
    match event {
        SaleEvent::Published { chunk, readings, batch, .. } => {
            let value = json!({ "event": "published", "chunk": chunk, "readings": readings,
                "batch": batch.to_string() });
            output.show(&value, || format!("chunk {chunk}: {readings} readings for sale"))
        }
        SaleEvent::Paid { channel, ticks, .. } => {
            let value = json!({ "event": "paid", "channel": channel.to_string(), "ticks": ticks });
            output.show(&value, || format!("paid: {ticks} units in total by channel {channel}"))
        }
        SaleEvent::Claimed { channel, ticks, amount, .. } => {
            let value = json!({ "event": "claimed", "channel": channel.to_string(),
                "ticks": ticks, "paid_out": amount.to_string() });
            output.show(&value, || {
                format!("collected: {ticks} paid units of channel {channel}, {amount} paid out")
            })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use clap::{Parser, error::ErrorKind};

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: Args,
    }

    #[test]
    fn only_fast_chunks_are_a_burst() {
        for (pause_ms, expected) in [(10, true), (1_000, false)] {
            let (start, mut burst) = (Instant::now(), Burst::default());
            let mut times = (0..1_000).map(|index| start + Duration::from_millis(index * pause_ms));
            assert_eq!(times.any(|time| burst.add(time)), expected);
        }
    }

    #[test]
    fn an_offer_beyond_the_ledgers_limit_is_rejected_at_once() {
        let parse = |days| {
            let line = ["sell", "hall/temp", "--price", "1", "--days", days];
            Cli::try_parse_from(line).map(|cli| cli.args.days)
        };
        assert_eq!(parse("365").unwrap(), DAYS_MAX);
        for days in ["0", "366"] {
            let error = parse(days).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ValueValidation);
            assert!(error.to_string().contains("1..=365"), "{error}");
        }
    }
}
