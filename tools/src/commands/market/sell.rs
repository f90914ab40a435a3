//! `weft market sell`: sells a stream, or all with a pattern, until the command is interrupted.
//!
//! With `--site`, it only stores the terms, and the seller of the site takes its place.
//!
//! Invariant: the command claims all payments before it exits. After a crash, the next run resumes
//! all channels and claims their payments.
//!
//! Invariant: the failure of one stream stops no other sale. The next search starts it again,
//! unless its offer was ended. Such a stream also stays off the market in later runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use clap::{ArgGroup, value_parser};
use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{LocalBoxFuture, join_all},
    stream::FuturesUnordered,
};
use serde_json::json;
use tokio::time::{Instant, MissedTickBehavior, interval};
use weft_api::{
    NodeClient, StreamFilter,
    time_text::{self, TimeZone},
};
use weft_core::{
    market::{
        details::OfferDetails,
        terms::{Unit, offer_bond},
    },
    time::Time,
    tx::{ContentType, StreamName},
    units::Amount,
};
use weft_import::{
    file::{Form, ReadingFile},
    options::FormatOptions,
};
use weft_input::Item;
use weft_sdk::{
    Client, Error, Measurement, Place, Sale, SaleEvent, SaleSummary, SellOptions, Seller, Share,
    advertise::Advertiser, internal::selling::OwnStreams,
};
use weft_site_api::sales::{ListedSale, SaleTerms};
use weft_text::{
    format::{price_unit, quote, url_host},
    parse::{parse_content_type, parse_start, wildcard_filter},
};
use weft_trade::sell::{DAYS_MAX, FileRows, OFFER_ENDED, STREAMS_MAX, TermsFile, parse_unit};

use super::{
    pattern::PatternSource,
    sale_events::{show_event, show_summary},
};
use crate::{
    args::market::ContextArgs,
    devices::RegistryArgs,
    failure::{Exit, Failure},
    files::platform::has_input,
    import::{
        source::{self, Items, Source},
        telemetry::Gauges,
    },
    output::Output,
    signals::listen_for_shutdown,
    target::open_client,
};

/// Interval between two telemetry readings.
const TELEMETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Number of chunks of one reading, and the time within which they cause a note on `--count`.
const BURST_CHUNKS: u32 = 100;
const BURST_TIME: Duration = Duration::from_secs(30);

/// Code of the failure of a pattern without streams.
const NO_MATCH: &str = "no_match";

/// Time between two searches for new streams.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// Number of sales that start at the same time.
const STARTS_MAX: usize = 32;

// The help of `--once` states the bond.
const _: () = assert!(offer_bond(Amount(1)).0 == 10);

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("source").args(["csv", "telemetry", "stdin", "from_stream"]))]
#[command(group = ArgGroup::new("rows").args(["csv"]))]
pub(crate) struct Args {
    /// A private stream of your device, such as box-7/temp, a pattern for many of them, such as
    /// 'box-7/#', or a new name of 1 to 64 bytes
    stream: String,
    /// Price of one reading, or of what --per names, in base units (the smallest amount)
    #[arg(long, value_name = "AMOUNT", value_parser = value_parser!(u64).range(1..))]
    #[arg(required_unless_present = "site")]
    price: Option<u64>,
    /// Remove the terms that this command does not repeat; otherwise a repeated sale keeps them.
    /// The price and each --except stay
    #[arg(long)]
    reset: bool,
    /// Let your site sell the private stream or the pattern from now on, also after a restart, and
    /// return. A repeat needs no --price
    #[arg(long, conflicts_with_all = ["source", "content_type", "gateway", "dir", "once"])]
    #[arg(conflicts_with_all = ["listen", "advertise", "no_http", "tls_cert", "url"])]
    site: bool,
    /// Unit that the price is for: reading, net-reading, 24-bytes, chunk or minute. A net reading
    /// costs the same in a chunk of any size, so stored readings get large chunks. With --count 1,
    /// a price per reading is listed per chunk [default: net-reading for a new offer of stored
    /// readings, or else reading]
    #[arg(long, value_name = "UNIT", value_parser = parse_unit)]
    per: Option<(Unit, bool)>,
    /// With a pattern, leave out the streams with this name or pattern; can be repeated. That
    /// lasts until --relist. A listed offer stays until `weft market end`
    #[arg(long, value_name = "PATTERN", conflicts_with = "source")]
    except: Vec<StreamFilter>,
    /// With a pattern, sell the streams with this name or pattern again after `weft market end`;
    /// can be repeated
    #[arg(long, value_name = "PATTERN", conflicts_with = "source")]
    relist: Vec<StreamFilter>,
    /// Title of the offer [default: the name of the stream]
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Description of the offer, up to 1,024 bytes. Each 256 bytes add a tenth to the bond
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Place of the sensor, for searches by area; it is public
    #[arg(long, value_name = "LAT,LON", allow_hyphen_values = true)]
    place: Option<Place>,
    /// Licence of the readings, such as CC-BY-4.0
    #[arg(long, value_name = "NAME", alias = "license")]
    licence: Option<String>,
    /// Do not publish the fields, units, rate and start of the readings in the offer
    #[arg(long)]
    no_describe: bool,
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
    /// larger one increases their risk, but needs fewer transactions [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u16).range(1..=4096))]
    count: Option<u16>,
    /// Maximum time to fill a chunk, in seconds [default: 1]
    #[arg(long, value_name = "SECONDS")]
    every: Option<u32>,
    /// Give away the first readings, up to this number, as a free sample [default: 0]
    #[arg(long, value_name = "COUNT")]
    sample: Option<u16>,
    /// Minimum age of sample readings, in seconds [default: 60]
    #[arg(long, value_name = "SECONDS")]
    sample_delay: Option<u32>,
    /// UDP address for connections from buyers [default: 127.0.0.1:4812, and all interfaces with an
    /// advertised host]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<SocketAddr>,
    /// Public addresses of this seller; up to four, comma-separated [default: the advertised host
    /// of the context, or --listen]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    advertise: Vec<SocketAddr>,
    /// Take no payments over HTTP, with which browsers and TypeScript buy. They use the TCP port
    /// with the number of the UDP port
    #[arg(long, conflicts_with_all = ["tls_cert", "url"])]
    no_http: bool,
    /// PEM file with the certificate chain for HTTPS on that port; a page with https needs it
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// URL of that port for buyers, such as that of a reverse proxy [default: from the advertised
    /// host]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Lifetime of the offer, in days: 1 to 365. The command renews the offer while it runs; below
    /// protocol 8 it ends with the offer [default: 30]
    #[arg(long, value_name = "DAYS")]
    #[arg(value_parser = value_parser!(u16).range(1..=i64::from(DAYS_MAX)))]
    days: Option<u16>,
    /// Maximum size of stored chunks for buyers of older readings, in MiB. At most the newest
    /// 65,536 chunks are kept [default: 1024]
    #[arg(long, value_name = "MIB")]
    keep: Option<u32>,
    /// If the node does not show what a lost directory has sold: sell only the stored readings
    /// after this time, a span such as 2d or a time in UTC
    #[arg(long, value_name = "TIME", value_parser = parse_start)]
    sold_until: Option<Time>,
    /// End the offer when the command exits, instead of after --days. The end of an offer refunds
    /// its bond, a deposit of ten times the minimum balance of an account
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    context: ContextArgs,
    #[command(flatten)]
    format: FormatOptions,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let mut settings = args.context.target.settings();
    settings.key.clone_from(&args.context.key);
    settings.devices = Some(args.registry.devices.clone());
    let client = open_client(settings, output)?;
    if args.site {
        return sell_at_site(&args.terms(), &client, output).await;
    }
    // A stream is for sale from its first final batch on.
    client.internal().flush_site().await;
    let names_input = args.csv.is_some() || args.telemetry || args.stdin.is_some();
    let is_named = names_input || args.from_stream.is_some();
    // The site of `weft dev` has no HTTPS port, and no seller.
    if !is_named
        && let Some(site) = client.internal().site()
        && site.status().await.is_ok_and(|site| site.ports.https > 0)
    {
        output.note("note: this sale stops with the command; with --site, your site keeps selling");
    }
    if let Some(filter) = wildcard_filter(&args.stream).filter(|_| !is_named) {
        let sold = sell_pattern(filter, &args, &client, output).await;
        // A new name can have the characters of a pattern.
        if !(has_input() && sold.as_ref().is_err_and(|it| it.code() == Some(NO_MATCH))) {
            return sold;
        }
    }
    if !args.except.is_empty() {
        return Err(Failure::usage(format!("--except needs a pattern, not {:?}", args.stream))
            .next("omit --except, or sell a pattern such as 'box-7/#'"));
    }
    // A script or a service has a pipe as its input, also if it means the stream of the site.
    if !is_named && has_input() && !client.internal().newest_live(&args.stream).await?.is_empty() {
        let name = quote(&args.stream);
        let cause = format!("{name} is a private stream of your site, and the command has input");
        return Err(Failure::usage(cause).next(format!(
            "sell the stream with --site or --from-stream {name}, or the input with a last `-`"
        )));
    }
    // An invalid file fails before an offer is listed.
    let file = args.csv.as_deref().filter(|path| path.is_file());
    let file = file.map(|path| TableFile::open(path, &args.format, output)).transpose()?.flatten();
    let rows = file.as_ref().map_or(0, |file| file.rows.count() as u64);
    let options = args.resources().with_terms(&args.terms())?;
    let sale = client.internal().sell(&args.stream, &options, names_input || has_input()).await?;
    if !sale.is_private() && !names_input {
        output.note("reading standard input; --from-stream NAME sells a private stream");
    }
    let asked = listen_for_shutdown();
    show_offer(&sale, rows, client.node(), &advertiser(&client, output).await?, output).await?;
    let publishing = async {
        if !sale.is_private() {
            publish(&args, file, &sale, output).await?;
            output.note("end of input: stored chunks stay for sale; stop with Ctrl-C");
        }
        pending().await
    };
    let mut burst = (!sale.is_net()).then(Burst::default);
    let serving = sale.serve(|event| {
        let is_single = matches!(event, SaleEvent::Published { readings: 1, .. });
        if burst.take_if(|burst| is_single && burst.add(Instant::now())).is_some() {
            output.note(
                "note: each reading takes one transaction; for stored data, --per net-reading or \
                 --count 256 is about 70 times as fast. That lists a new offer",
            );
        }
        show_event(event, None, output).map_err(|failure| failure.0)
    });
    let served = tokio::select! {
        biased;
        served = serving => served.map_err(Failure::from),
        asked = asked => asked,
        failed = publishing => failed,
    };
    if args.once {
        sale.end_offer().await?;
    }
    show_summary(&[sale.stop().await?], output)?;
    served
}

async fn sell_at_site(terms: &SaleTerms, client: &Client, output: Output) -> Result<(), Failure> {
    let ListedSale { terms, streams, ended, withheld, .. } =
        client.internal().store_sale(terms).await?;
    if let [first, ..] = withheld.as_slice() {
        output.note(&format!(
            "note: the sale still leaves out the devices that were added after it ({}), such as \
             {first}; include one with --relist '{first}/#'",
            withheld.len()
        ));
    }
    let site = client.internal().require_site()?;
    let status = site.status().await?;
    let host = status.hosts.first().map_or("127.0.0.1", String::as_str);
    // The buyers' port exists from the first offered stream on.
    let plain = format!("http://{}:{}", url_host(host), status.ports.http);
    let url = status.shop.clone().unwrap_or(plain);
    let partners = site.members().await.unwrap_or_default();
    let has_partners = partners.iter().any(|partner| partner.card.is_some());
    let price = terms.price.unwrap_or_default();
    let currency = client.node().currency().await;
    let amount = currency.amount(price);
    let mut failures = Vec::new();
    for sold in &streams {
        let stream = &sold.stream;
        let Some((offer, unit)) = sold.offer.as_ref().zip(sold.unit.as_ref()) else {
            failures.extend(sold.problem.iter().map(|problem| format!("{stream:?}: {problem}")));
            continue;
        };
        let max = price.saturating_mul(10).max(1_000);
        // With `--node`, the command of a partner would not find its site and its money.
        let at_site = format!("weft market buy {offer} --max {max} --from 0");
        let buy = format!("{at_site} --node {}", quote(&url));
        let for_partners =
            if has_partners { format!("\npartners  {at_site}") } else { String::new() };
        let value = json!({ "event": "open", "offer": offer, "stream": stream,
            "price": price.to_string(), "unit": unit, "port": status.ports.buyers, "buy": buy,
            "buy_at_site": at_site });
        let unit = price_unit(unit);
        output.show(&value, || match streams.len() {
            1 => format!(
                "selling   {stream:?} for {amount} per {unit}\nbuy it    {buy}{for_partners}"
            ),
            _ => format!("selling   {stream:?} for {amount} per {unit}, offer {offer}"),
        })?;
    }
    if streams.is_empty() {
        output.note("note: no stream has these terms yet; the site offers each new one by itself");
    }
    if let Some(first) = ended.first().or(terms.except.first()) {
        let count = ended.len() + terms.except.len();
        output.note(&format!("left out  {count}, such as {first:?}; --relist NAME sells it again"));
    }
    if let Some(port) = status.ports.buyers {
        output.note(&format!(
            "offers    {url}/market; partners use `weft market list` at their site\n\
             needs     UDP and TCP port {port} of this site, forwarded for buyers outside of your \
             network"
        ));
    }
    if status.shop.is_some() && is_local(host) {
        output.note(&format!(
            "note: only your own network reaches {host}; for other buyers, start the site with its \
             public name: `weft up --host NAME`"
        ));
    }
    if currency.contact.is_none() && currency.top_up.is_none() && currency.how_to_get.is_none() {
        output.note(
            "note: strangers cannot see how to pay you; start the site with `weft up --set \
             node.currency.contact=MAIL`, or with node.currency.top_up=URL",
        );
    }
    output.note(&format!("end it    weft market end {}", quote(&terms.stream)));
    let Some(first) = failures.first() else { return Ok(()) };
    let cause = format!("{} streams are not for sale yet, such as {first}", failures.len());
    Err(Failure::new(Exit::Refused, cause).next("the site retries; see `weft market sales`"))
}

fn is_local(host: &str) -> bool {
    match host.parse() {
        Ok(IpAddr::V4(ip)) => ip.is_private() || ip.is_loopback() || ip.is_link_local(),
        Ok(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_loopback(),
        Err(_) => host.strip_suffix(".local").is_some() || !host.contains('.'),
    }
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
    /// The options that are no terms.
    fn resources(&self) -> SellOptions {
        let mut options = SellOptions::new(self.price.unwrap_or_default());
        options.sells_file = self.csv.as_ref().is_some_and(|it| it.is_file());
        options.directory = self.context.dir().to_owned();
        options.http = !self.no_http;
        options.tls = self.tls_cert.clone().zip(self.tls_key.clone());
        options.url.clone_from(&self.url);
        options.from_stream = self.from_stream.as_ref().map(ToString::to_string);
        options.gateway.clone_from(&self.gateway);
        options.listen = self.listen;
        options.advertise.clone_from(&self.advertise);
        options
    }

    fn terms(&self) -> SaleTerms {
        let unit = |(unit, is_net)| if is_net { OfferDetails::NET_UNIT } else { Unit::name(unit) };
        SaleTerms {
            stream: self.stream.clone(),
            price: self.price,
            reset: self.reset,
            per: self.per.map(unit).map(str::to_owned),
            except: self.except.iter().map(ToString::to_string).collect(),
            relist: self.relist.iter().map(ToString::to_string).collect(),
            title: self.title.clone(),
            description: self.description.clone(),
            place: self.place,
            licence: self.licence.clone(),
            describe: self.no_describe.then_some(false),
            count: self.count,
            every_s: self.every,
            sample: self.sample,
            sample_delay_s: self.sample_delay,
            days: self.days,
            keep_mib: self.keep,
            sold_until: self.sold_until.map(Time::as_millis),
        }
    }

    fn reading(&self, bytes: Vec<u8>) -> Measurement {
        let mut reading = Measurement::new(bytes);
        reading.content_type = self.content_type;
        reading
    }
}

/// Publishes all readings of the source.
async fn publish(
    args: &Args,
    file: Option<TableFile>,
    sale: &Sale,
    output: Output,
) -> Result<(), Failure> {
    if args.telemetry {
        let mut ticks = interval(TELEMETRY_INTERVAL);
        let mut gauges = Gauges::new();
        loop {
            ticks.tick().await;
            let text = serde_json::to_vec(&gauges.read()).map_err(Failure::failed)?;
            sale.publish(args.reading(text)).await?;
        }
    }
    let mut items = match (file, &args.csv) {
        (Some(file), _) => file.new_rows(sale, output).await?,
        (None, Some(path)) => source::table(path, &args.format, output)?,
        (None, None) => source::standard_input(),
    };
    while let Some(item) = items.next().await {
        let Item { bytes, time, .. } = item?;
        let mut reading = args.reading(bytes);
        reading.time = time.map(|time| time_text::format(time, &TimeZone::UTC));
        sale.publish(reading).await?;
    }
    Ok(())
}

/// A regular file with valid rows.
struct TableFile {
    file: Box<ReadingFile>,
    rows: FileRows,
}

impl TableFile {
    /// Reads the whole file; `None` if it is no regular file.
    fn open(path: &Path, options: &FormatOptions, output: Output) -> Result<Option<Self>, Failure> {
        let Source::File(file) = source::readings(path, Form::Table, options, |_| Ok(()), output)?
        else {
            return Ok(None);
        };
        let mut rows = FileRows::default();
        for item in file.items()? {
            let Item { bytes, time, .. } = item?;
            rows.add(&bytes, time);
        }
        Ok(Some(Self { file, rows }))
    }

    /// The rows that no earlier sale has sold. The caller publishes all of them.
    async fn new_rows(self, sale: &Sale, output: Output) -> Result<Items, Failure> {
        let Self { file, rows } = self;
        let are_new = sale.select_rows(&rows).await?;
        let all = are_new.len();
        let new = are_new.iter().filter(|is_new| **is_new).count();
        if new < all {
            output.note(&format!("{} of {all} rows are in earlier chunks", all - new));
        }
        let check = move |index, item: Item| match rows.has(index, &item.bytes) {
            true => Ok(item),
            false => Err(Failure::usage(format!("{} has changed during the sale", item.place))
                .next("repeat the command, which continues with the new rows")),
        };
        let selected = file.items()?.zip(are_new).enumerate().filter(|(_, (_, is_new))| *is_new);
        let checked = selected.map(move |(index, (item, _))| check(index, item?));
        Ok(source::read_ahead(checked).boxed())
    }
}

/// The end of a step of the seller.
enum Step {
    Searched(Result<BTreeSet<String>, Error>),
    Started(String, Result<Option<Arc<Sale>>, Error>),
    Served(String, Result<(), Error>),
    /// With `true`, the stream can start again.
    Stopped(String, bool, Result<SaleSummary, Error>),
}

/// The sales of a seller, by their streams.
struct Sales<'a> {
    source: &'a PatternSource<'a>,
    seller: &'a Seller,
    options: &'a SellOptions,
    node: &'a NodeClient,
    advertiser: Advertiser,
    output: Output,
    steps: FuturesUnordered<LocalBoxFuture<'a, Step>>,
    /// Streams that a search must not start: they wait, start, run or stop, or their offer ended.
    known: BTreeSet<String>,
    waiting: Vec<String>,
    starting: usize,
    running: BTreeMap<String, Arc<Sale>>,
    summaries: Vec<SaleSummary>,
    /// The failure of the command, until the first sale runs.
    failure: Option<Failure>,
}

async fn sell_pattern(
    pattern: StreamFilter,
    args: &Args,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let mut options = args.resources();
    let market = client.market_of_account(args.context.dir()).await?.of_seller();
    options.directory.clone_from(&market.dir);
    let terms_file = TermsFile::of(&options.directory, &args.stream);
    let terms = terms_file.complete(args.terms(), None)?;
    let mut options = options.with_valid_terms(&terms)?;
    let except: Result<Vec<StreamFilter>, _> = terms.except.iter().map(|it| it.parse()).collect();
    let except = except.map_err(Error::usage)?;
    let streams = OwnStreams::new(client, &args.registry.devices, args.gateway.as_ref());
    let mut source = PatternSource::new(pattern, client, market, streams, output.notes());
    source.except = &except;
    source.relist = &args.relist;
    let names = source.names().await?;
    let cause = format!("no private stream of your devices matches {:?}", args.stream);
    let failure = Failure::new(Exit::NotFound, cause)
        .with_code(NO_MATCH)
        .next("check the pattern with `weft streams`, and --devices or --gateway");
    if names.is_empty() {
        return Err(failure);
    }
    options.streams = names.len();
    let kept = options.shared_chunks_max();
    output.note(&format!("{} streams match; each keeps its newest {kept} chunks", names.len()));
    let source = &source;
    let seller = &client.seller(&options).await?;
    terms_file.store(terms)?;
    let mut sales = Sales {
        source,
        seller,
        options: &options,
        node: client.node(),
        advertiser: advertiser(client, output).await?,
        output,
        steps: FuturesUnordered::new(),
        known: BTreeSet::new(),
        waiting: Vec::new(),
        starting: 0,
        running: BTreeMap::new(),
        summaries: Vec::new(),
        failure: Some(failure),
    };
    let served = sales.serve(names).await;
    let Sales { steps, running, mut summaries, .. } = sales;
    drop(steps);
    let stops = running.into_values().filter_map(Arc::into_inner).map(async |sale| {
        let ended = if args.once { sale.end_offer().await } else { Ok(()) };
        let summary = sale.stop().await?;
        ended.map(|()| summary)
    });
    let stopped: Result<Vec<_>, Error> = join_all(stops).await.into_iter().collect();
    summaries.extend(stopped?);
    show_summary(&summaries, output)?;
    served
}

impl Sales<'_> {
    /// Returns at a signal. Fails if none of `names` starts.
    async fn serve(&mut self, names: BTreeSet<String>) -> Result<(), Failure> {
        let mut asked = pin!(listen_for_shutdown());
        let mut searches = interval(SEARCH_INTERVAL);
        searches.set_missed_tick_behavior(MissedTickBehavior::Delay);
        searches.reset();
        self.handle(Step::Searched(Ok(names))).await?;
        loop {
            tokio::select! {
                asked = &mut asked => return asked,
                _ = searches.tick() => {
                    self.steps.push(self.source.names().map(Step::Searched).boxed_local());
                }
                Some(step) = self.steps.next() => self.handle(step).await?,
            }
            if let Some(failure) = self.failure.take_if(|_| self.starting == 0) {
                return Err(failure);
            }
        }
    }

    async fn handle(&mut self, step: Step) -> Result<(), Failure> {
        let Self { source, seller, options, output, .. } = *self;
        match step {
            Step::Searched(Ok(names)) => {
                // Each search has the limit, but two searches can find different streams.
                let taken = self.waiting.len() + self.starting + self.running.len();
                let new = names.into_iter().filter(|name| self.known.insert(name.clone()));
                let new: Vec<_> = new.take(STREAMS_MAX.saturating_sub(taken)).collect();
                self.waiting.extend(new.into_iter().rev());
            }
            Step::Searched(Err(error)) => {
                output.note(&format!("warning: cannot search for new streams: {error}"));
            }
            Step::Started(name, started) => self.handle_start(name, started).await?,
            Step::Served(name, served) => {
                let has_failed = served.inspect_err(|error| warn(&name, error, output)).is_err();
                if let Some(sale) = self.running.remove(&name).and_then(Arc::into_inner) {
                    let stop = sale.stop().map(move |it| Step::Stopped(name, has_failed, it));
                    self.steps.push(stop.boxed_local());
                }
            }
            Step::Stopped(name, repeats, stopped) => {
                self.summaries.extend(stopped.inspect_err(|error| warn(&name, error, output)));
                if repeats {
                    self.known.remove(&name);
                }
            }
        }
        while self.starting < STARTS_MAX
            && let Some(name) = self.waiting.pop()
        {
            self.starting += 1;
            self.steps.push(Box::pin(async move {
                let started = source.sell(&name, seller, options).await;
                Step::Started(name, started.map(|sale| sale.map(Arc::new)))
            }));
        }
        Ok(())
    }

    async fn handle_start(
        &mut self,
        name: String,
        started: Result<Option<Arc<Sale>>, Error>,
    ) -> Result<(), Failure> {
        let output = self.output;
        self.starting -= 1;
        match started {
            Ok(Some(sale)) => {
                self.failure = None;
                self.running.insert(name.clone(), sale.clone());
                show_offer(&sale, 0, self.node, &self.advertiser, output).await?;
                self.steps.push(Box::pin(async move {
                    let report = |event| show_event(event, Some(&name), output).map_err(|it| it.0);
                    let served = sale.serve(report).await;
                    Step::Served(name, served)
                }));
            }
            Ok(None) => drop(self.known.remove(&name)),
            Err(error) if error.code() == Some(OFFER_ENDED) => {
                let cause = format!("{name:?} is not for sale: {}", error.cause());
                let next = format!("sell it again with --relist {name:?}");
                output.note(&format!("note: {cause}; {next}"));
                let ended = Failure::new(Exit::NotFound, cause).with_code(OFFER_ENDED);
                self.failure = self.failure.take().map(|_| ended.next(next));
            }
            Err(error) => {
                warn(&name, &error, output);
                self.known.remove(&name);
                self.failure = self.failure.take().map(|_| error.into());
            }
        }
        Ok(())
    }
}

fn warn(stream: &str, error: &Error, output: Output) {
    output.note(&format!("warning: the sale of {stream:?} has failed: {error}"));
}

async fn advertiser(client: &Client, output: Output) -> Result<Advertiser, Error> {
    let host = client.settings().advertise.as_deref();
    Advertiser::new(host, client.node(), client.node().kind().await?, output.notes())
}

/// `rows` is the size of a finished file, which the shown command buys whole.
async fn show_offer(
    sale: &Sale,
    rows: u64,
    node: &NodeClient,
    advertiser: &Advertiser,
    output: Output,
) -> Result<(), Failure> {
    let id = sale.offer();
    let offer = &sale.listing().offer;
    let has_history = sale.is_private();
    // The path of this program is valid only on this machine.
    let path = std::env::args().next().filter(|_| !advertiser.is_real());
    let weft = path.unwrap_or_else(|| "weft".to_owned());
    let max = offer.price.0.saturating_mul(rows.max(10)).max(1_000);
    let from = if has_history { " --from 0" } else { "" };
    let buy = format!("{weft} market buy {id} --max {max}{from}");
    let buy = advertiser.with_node(node, &buy).await;
    let stream = offer.stream.as_str();
    let price = offer.price;
    let unit = sale.unit();
    let value = json!({ "event": "open", "offer": id.to_string(), "stream": stream,
        "price": price.to_string(), "unit": unit, "endpoint": offer.endpoint.to_string(),
        "addresses": offer.addresses, "url": sale.url(), "buy": buy });
    let price = node.currency().await.amount(price);
    let unit = price_unit(unit);
    output.show(&value, || {
        format!("selling {stream:?} for {price} per {unit}; command for buyers:\n  {buy}")
    })
}

/// Parses a number of hours, up to the longest life of a sale.
pub(super) fn hours_of_a_sale() -> clap::builder::RangedI64ValueParser<u32> {
    value_parser!(u32).range(..=i64::from(DAYS_MAX) * 24)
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
            let start = Instant::now();
            let mut burst = Burst::default();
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
        assert_eq!(parse("365").unwrap(), Some(DAYS_MAX));
        for days in ["0", "366"] {
            let error = parse(days).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ValueValidation);
            assert!(error.to_string().contains("1..=365"), "{error}");
        }
    }
}
