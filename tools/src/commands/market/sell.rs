//! `weft market sell`: sells a stream until the command is interrupted.
//!
//! Invariant: the command claims all payments before it exits. After a crash, the next run resumes
//! all channels and claims their payments.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use clap::{ArgGroup, value_parser};
use futures_util::StreamExt as _;
use serde_json::json;
use tokio::{sync::broadcast::error::RecvError, time::interval};
use weft_client::host::{
    NodeClient,
    market::{SaleSettings, SellerEndpoint, StreamSale},
};
use weft_core::{
    market::{
        batch::Reading,
        terms::{EXPIRY_AHEAD_MAX, Sample, Unit, offer_bond},
    },
    time::{Span, Time},
    tx::{ContentType, StreamName},
    units::Amount,
};
use weft_market::{drive::SellerServiceEvent, seal::ChunkLimits};
use weft_sdk::{
    clock::clock_correction,
    content::{guess, parse_content_type},
};

use super::{
    end::wait_for_end,
    private_source::PrivateSource,
    sale_notes::{report_end, report_start},
    source_choice::StreamArgs,
};
use crate::{
    args::market::ContextArgs,
    failure::Failure,
    import::{source, telemetry::Gauges},
    output::Output,
    signals::shutdown_signal,
};

/// Interval between two telemetry readings.
const TELEMETRY_INTERVAL: Duration = Duration::from_secs(1);

const DAY_SECS: u64 = 24 * 60 * 60;

/// Maximum lifetime of an offer or a channel, in days. One day less than the ledger's limit,
/// because the ledger time is behind the local clock.
pub(super) const DAYS_MAX: u16 = 365;

// The help of `--once` states the bond.
const _: () = assert!(offer_bond(Amount(1)).0 == 10);

const _: () = assert!((DAYS_MAX as u64 + 1) * DAY_SECS * 1_000 == EXPIRY_AHEAD_MAX.as_millis());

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
    #[command(flatten)]
    private: StreamArgs,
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
    /// UDP address for connections from buyers
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:4812")]
    listen: SocketAddr,
    /// Public addresses of this seller, if they differ from --listen; up to four, comma-separated
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    advertise: Vec<SocketAddr>,
    /// Lifetime of the offer, in days: 1 to 365. The command then ends, and its next run lists a
    /// new offer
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

fn parse_unit(text: &str) -> Result<Unit, String> {
    Unit::from_name(text).ok_or_else(|| "expected reading, 24-bytes, chunk or minute".to_owned())
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let market = args.context.check()?;
    let stream = StreamName::parse(&args.stream).map_err(Failure::usage)?;
    if args.listen.ip().is_unspecified() && args.advertise.is_empty() {
        let cause = format!("buyers cannot connect to the unspecified address {}", args.listen);
        return Err(Failure::usage(cause).next("name a public address: --advertise HOST:PORT"));
    }
    let names_input = args.csv.is_some() || args.telemetry || args.stdin.is_some();
    let private = args.private.select(&stream, names_input, &market, output).await?;
    let (private, mut reader) = (private.as_ref(), None);
    match private {
        Some(source) => reader = Some(source.connect().await?),
        None if names_input => {}
        None => output.note("reading standard input; --from-stream NAME sells a private stream"),
    }
    let context = market.open(output.notes()).await?;
    let seed = market.endpoint_seed()?;
    let endpoint = SellerEndpoint::open(args.listen, args.advertise.clone(), seed).await?;
    let dir = market.seller_dir(&stream);
    let sale = StreamSale::open(
        args.sale_settings(private.is_some()),
        &dir,
        endpoint,
        context.ledger.clone(),
    )
    .await?;
    context.lock.share().await?;
    report_start(sale.start(), output);
    private.map(|source| source.continue_at(sale.start())).transpose()?;
    show_offer(&sale, private.is_some(), output)?;
    let publishing = async {
        match private.zip(reader) {
            Some((source, reader)) => source.publish(reader, &sale).await,
            None => publish(&args, &sale, context.ledger.node(), output).await,
        }
    };
    let (served, has_ended) = tokio::select! {
        served = serve(&sale, publishing, private, output) => (served, false),
        has_expired = wait_for_end(&context.ledger, sale.listing()) => {
            (report_end(sale.listing(), has_expired, output), true)
        }
    };
    if args.once && !has_ended {
        sale.end_offer().await?;
    }
    let revenue = sale.revenue().await?;
    sale.stop().await?;
    let ticks: u64 = revenue.iter().map(|one| u64::from(one.paid)).sum();
    let value =
        json!({ "event": "summary", "channels": revenue.len(), "ticks": ticks.to_string() });
    output.show(&value, || {
        format!("stopped: payments for {ticks} units from {} channels collected", revenue.len())
    })?;
    served
}

impl Args {
    fn sale_settings(&self, is_private: bool) -> SaleSettings {
        let defaults = SaleSettings::per_reading(&self.stream, self.price);
        // Repeated samples would disclose a whole private stream.
        let readings = self.sample.unwrap_or(if is_private { 0 } else { defaults.sample.readings });
        let title = self.title.clone().unwrap_or_else(|| self.stream.clone());
        let cut =
            ChunkLimits { count: self.count.into(), within: Span::from_secs(self.every.into()) };
        SaleSettings {
            title,
            unit: self.per,
            sample: Sample { readings, delay_s: self.sample_delay },
            cut,
            lasts: Duration::from_secs(u64::from(self.days) * DAY_SECS),
            retention_bytes: u64::from(self.keep) << 20,
            ..defaults
        }
    }

    fn reading(&self, bytes: Vec<u8>, time: Time) -> Reading {
        let content_type = self.content_type.unwrap_or_else(|| guess(&bytes));
        Reading { time, content_type, bytes }
    }
}

fn show_offer(sale: &StreamSale, has_history: bool, output: Output) -> Result<(), Failure> {
    let listing = sale.listing();
    let (id, offer) = (listing.id, &listing.offer);
    if !sale.is_blinded() {
        output.note(
            "warning: anybody can guess the readings of this older offer from the ledger; change \
             its --title or --price to start a blinded offer",
        );
    } else if matches!(offer.unit, Unit::Reading | Unit::Bytes24) {
        output.note("each chunk ends with 32 random bytes, which buyers pay for as a reading");
    }
    let weft = std::env::args().next().unwrap_or_else(|| "weft".to_owned());
    let (max, from) =
        (offer.price.0.saturating_mul(10).max(1_000), if has_history { " --from 0" } else { "" });
    let buy = format!("{weft} market buy {id} --max {max}{from}");
    let value = json!({ "event": "open", "offer": id.to_string(), "stream": offer.stream.as_str(),
        "price": offer.price.to_string(), "unit": offer.unit.name(),
        "endpoint": offer.endpoint.to_string(), "addresses": offer.addresses, "buy": buy });
    output.show(&value, || {
        let (stream, price, unit) = (offer.stream.as_str(), offer.price, offer.unit.name());
        format!("selling {stream:?} for {price} per {unit}; command for buyers:\n  {buy}")
    })
}

/// Publishes readings and prints events until an interrupt.
async fn serve(
    sale: &StreamSale,
    publishing: impl Future<Output = Result<(), Failure>>,
    private: Option<&PrivateSource>,
    output: Output,
) -> Result<(), Failure> {
    let mut events = sale.events();
    let mut asked = std::pin::pin!(shutdown_signal());
    let mut publishing = std::pin::pin!(publishing);
    let mut has_ended = false;
    loop {
        tokio::select! {
            asked = &mut asked => return asked,
            published = &mut publishing, if !has_ended => {
                published?;
                has_ended = true;
                output.note("end of input: stored chunks stay for sale; stop with Ctrl-C");
            }
            event = events.recv() => match event {
                Ok(event) => {
                    if let SellerServiceEvent::Published { sequence, readings, .. } = event
                        && let Some(source) = private
                    {
                        source.handle_published(sequence, readings)?;
                    }
                    show_event(&event, output)?;
                }
                Err(RecvError::Lagged(missed)) => {
                    output.note(&format!("{missed} events skipped"));
                }
                Err(RecvError::Closed) => {
                    return Err(Failure::failed("the seller service has stopped"));
                }
            },
        }
    }
}

/// Publishes all readings of the source.
async fn publish(
    args: &Args,
    sale: &StreamSale,
    node: &NodeClient,
    output: Output,
) -> Result<(), Failure> {
    let mut clock = clock_correction(node, output.notes()).await;
    if args.telemetry {
        let (mut ticks, mut gauges) = (interval(TELEMETRY_INTERVAL), Gauges::new());
        loop {
            ticks.tick().await;
            let text = serde_json::to_vec(&gauges.read()).map_err(Failure::failed)?;
            clock.follow_step(node, output.notes()).await;
            sale.publish(args.reading(text, clock.now())).await?;
        }
    }
    let mut items = match &args.csv {
        Some(path) => source::table(path, output)?,
        None => source::standard_input(),
    };
    while let Some(item) = items.next().await {
        clock.follow_step(node, output.notes()).await;
        sale.publish(args.reading(item?.bytes, clock.now())).await?;
    }
    Ok(())
}

fn show_event(event: &SellerServiceEvent, output: Output) -> Result<(), Failure> {
    match event {
        SellerServiceEvent::Published { sequence, readings, batch } => {
            let value = json!({ "event": "published", "chunk": sequence, "readings": readings,
                "batch": batch.to_string() });
            output.show(&value, || format!("chunk {sequence}: {readings} readings for sale"))
        }
        SellerServiceEvent::Paid { channel, index } => {
            let value = json!({ "event": "paid", "channel": channel.to_string(), "ticks": index });
            output.show(&value, || format!("paid: {index} units in total by channel {channel}"))
        }
        SellerServiceEvent::Claimed { channel, index, amount } => {
            let value = json!({ "event": "claimed", "channel": channel.to_string(),
                "ticks": index, "paid_out": amount.to_string() });
            output.show(&value, || {
                format!("collected: {index} paid units of channel {channel}, {amount} paid out")
            })
        }
        SellerServiceEvent::Trouble(cause) => {
            output.note(&format!("warning: {cause}"));
            Ok(())
        }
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
