//! `weft proof`: downloads the proof of a transaction or of a span, or writes a report.

use std::{fs, path::PathBuf, time::Duration};

use serde::Serialize;
use weft_api::{content::history::HistoryPosition, series::Selector};
use weft_job::{ProofQuery, Task};
use weft_report::{Choices, Report, ReportOptions};
use weft_sdk::{ReadOptions, Share, VerifiedRange, site::finder};
use weft_text::{format::date, ids::ShortId, labels::labelled};

use crate::{
    args::{rules::parse_span, series::SeriesArgs},
    data::{self, RemoteArgs},
    failure::{Exit, Failure},
    output::Output,
    print::report::summary,
    target::Target,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Id of a transaction or of its signed content (body), of which the first digits suffice once
    /// it is final; or a counted stream, as for `weft read`
    #[arg(
        value_name = "ID|STREAM",
        required_unless_present = "history",
        conflicts_with = "history"
    )]
    id: Option<String>,
    /// File for the proof; `-` = standard output. A name that ends with .html gives a report of the
    /// stream, with chart and figures, which opens in a browser
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Genesis or committee file that the verifier trusts; a newer committee gives a shorter proof
    #[arg(long, value_name = "FILE", conflicts_with = "trust")]
    committee: Option<PathBuf>,
    /// Epoch whose committee the verifier trusts; 0 = the genesis [default: that of `weft
    /// committee trust`, or else 0]
    #[arg(long, value_name = "EPOCH")]
    trust: Option<u32>,
    /// How long to wait for the signatures of the committee
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    patience: u64,
    /// Build the proof from the tables of `weft export --to`, in place of a node
    #[arg(long, value_name = "URL", requires = "at")]
    history: Option<String>,
    /// Position of the transaction: the columns commit and leaf of the tables
    #[arg(long, value_name = "COMMIT.LEAF", requires = "history")]
    at: Option<HistoryPosition>,
    /// The column item: prove only this member of a bundle, or also this reading of a sealed batch
    #[arg(long, value_name = "INDEX", requires = "history")]
    item: Option<u16>,
    /// File for the reading of a sealed batch and its Merkle path, for `weft verify --path`
    #[arg(long, value_name = "FILE", requires = "item")]
    path: Option<PathBuf>,
    /// The column stream, which selects among the sealed batches of a bundle
    #[arg(long, value_name = "STREAM", requires = "path")]
    stream: Option<String>,
    /// Key file whose devices come first, and that opens a private stream [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    range: Box<RangeArgs>,
    #[command(flatten)]
    remote: RemoteArgs,
    #[command(flatten)]
    target: Target,
    #[command(flatten, next_help_heading = "Options for a report")]
    report: Box<ReportArgs>,
}

/// Arguments that select the readings of a stream. With one of them, the name is never an id.
#[derive(Clone, Debug, clap::Args)]
#[group(conflicts_with_all = ["history", "trust"])]
struct RangeArgs {
    /// Start, inclusive: 2026-12-15, "2026-12-15 14:00", or a span before now such as 30d. A report
    /// selects by measurement time, a bare proof by ledger time [default: the earliest that the
    /// node can prove]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// End, exclusive [default: the newest certified state]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Read times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    local: bool,
    /// Read times in this time zone, such as Europe/Berlin; a report also shows them in it
    #[arg(long, value_name = "ZONE", conflicts_with = "local")]
    zone: Option<String>,
    /// Address, label or device that posts the stream [default: as for `weft read`]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Grant and gateway of a private device, as `weft grant create` prints them
    #[arg(long, value_name = "GRANT@ID@HOST:PORT", conflicts_with = "sealed")]
    share: Option<Share>,
    /// For a private stream: leave the plaintext of its batches out of the file
    #[arg(long)]
    sealed: bool,
}

/// Arguments that only a report takes.
#[derive(Clone, Debug, clap::Args)]
struct ReportArgs {
    /// Lowest permitted value
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, alias = "below")]
    min: Option<f64>,
    /// Highest permitted value
    #[arg(long, value_name = "NUMBER", allow_hyphen_values = true, alias = "above")]
    max: Option<f64>,
    /// Longest excursion that is excused, such as 15m for defrosts; the report lists them
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    tolerance: Option<u64>,
    /// Longest permitted time without a reading, such as 30m [default: 2.5 times the median
    /// interval, and at least 1m]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    max_gap: Option<u64>,
    /// Ledger time at which the proof ends [default: an hour after the period, or after the last
    /// late reading of it]
    #[arg(long, value_name = "TIME")]
    cut_off: Option<String>,
    /// Unit of readings that state none, such as °C [default: that of your site]
    #[arg(long, value_name = "UNIT")]
    unit: Option<String>,
    /// Name of the value, shown beside its field [default: that of your site]
    #[arg(long, value_name = "TEXT")]
    value_name: Option<String>,
    /// Name of the device's owner, shown beside its address [default: that of your site]
    #[arg(long, value_name = "TEXT")]
    company: Option<String>,
    /// Heading, such as "Freezer 2, Harbour Street"
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    #[command(flatten)]
    series: SeriesArgs,
}

/// The content of a written file.
#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
enum Content<'a> {
    Range(&'a VerifiedRange),
    Report(&'a Report),
}

#[derive(Serialize)]
struct Written<'a> {
    file: &'a str,
    bytes: usize,
    #[serde(flatten)]
    content: Option<Content<'a>>,
}

impl RangeArgs {
    fn is_used(&self) -> bool {
        let has_value =
            [&self.since, &self.until, &self.zone, &self.issuer].into_iter().any(Option::is_some);
        has_value || self.share.is_some() || self.local || self.sealed
    }

    fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.since.clone_from(&self.since);
        options.until.clone_from(&self.until);
        options.issuer.clone_from(&self.issuer);
        options.share.clone_from(&self.share);
        options.zone.clone_from(&self.zone);
        options.local = self.local;
        options.sealed = self.sealed;
        options
    }
}

impl Args {
    /// Writes a proof for a verifier that trusts the epoch `trust`.
    fn write(
        &self,
        bytes: &[u8],
        trust: u32,
        content: Option<Content<'_>>,
        output: Output,
    ) -> Result<(), Failure> {
        if self.out.as_os_str() == "-" {
            return output.bytes(bytes);
        }
        let file = self.out.display().to_string();
        fs::write(&self.out, bytes)
            .map_err(|error| Failure::failed(format!("cannot write {file}: {error}")))?;
        let known = if trust == 0 { "GENESIS" } else { "COMMITTEE_FILE" };
        let is_at_site = trust == 0 && finder::selected_site(&self.target.settings()).is_some();
        let stamps = match content {
            Some(Content::Report(report)) if report.stamps.count > 0 => {
                " --stamp-authority ROOT.pem"
            }
            _ => "",
        };
        let verify = match is_at_site {
            true => format!(
                "`weft verify {file}{stamps}`; outside of your network, add --committee with a \
                 file of `weft committee save`"
            ),
            false => format!("`weft verify {file} --committee {known}{stamps}`"),
        };
        let written = Written { file: &file, bytes: bytes.len(), content };
        output.show(&written, || {
            let content = content.map(Content::text).unwrap_or_default();
            format!("{content}wrote {} bytes to {file}; verify it with {verify}", bytes.len())
        })
    }

    fn wants_report(&self) -> bool {
        self.has_ending(&["html", "htm"])
    }

    fn has_ending(&self, endings: &[&str]) -> bool {
        let own = self.out.extension().unwrap_or_default();
        endings.iter().any(|ending| own.eq_ignore_ascii_case(ending))
    }
}

impl ReportArgs {
    fn choices(&self) -> Result<Choices, Failure> {
        let Selector { tags, fields, .. } = self.series.selector()?;
        Ok(Choices {
            title: self.title.clone(),
            fields,
            tags,
            unit: self.unit.clone(),
            min: self.min,
            max: self.max,
            max_gap_ms: self.max_gap,
            tolerance_ms: self.tolerance,
            company: self.company.clone(),
            value_name: self.value_name.clone(),
        })
    }
}

impl Content<'_> {
    fn text(self) -> String {
        match self {
            Self::Range(VerifiedRange { count, stream, issuer, since, until, .. }) => {
                let span = format!("{} until {}", date(*since), date(*until));
                format!("{count} readings of {stream} by {}, {span}\n", labelled(issuer))
            }
            Self::Report(report) => summary(report),
        }
    }
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let has_choices = args.report.choices()? != Choices::default() || args.report.cut_off.is_some();
    if has_choices && (!args.wants_report() || args.id.is_none() || args.trust.is_some()) {
        return Err(Failure::usage("only a report has limits, title, cut-off and selected series")
            .next("write `weft proof STREAM --out FILE.html`, without --trust and --history"));
    }
    let Some(name) = &args.id else { return from_history(args, output) };
    let id = match name.parse::<ShortId>() {
        Ok(id) if !args.range.is_used() && !has_choices => id,
        Err(cause) if args.trust.is_some() => {
            return Err(Failure::usage(cause).next("for a stream, replace --trust by --committee"));
        }
        Err(cause) if !args.range.is_used() && !args.wants_report() => {
            return prove_range(name, &args, output).await.map_err(|failure| {
                if failure.exit() != Exit::NotFound || failure.code().is_some() {
                    return failure;
                }
                let cause = format!("{cause}; {}", failure.cause());
                Failure::usage(format!("{name} is no id and no stream with readings: {cause}"))
                    .next("list the streams with `weft streams`, or name the issuer with --issuer")
            });
        }
        _ => return prove_range(name, &args, output).await,
    };
    let client = args.target.library(None, output)?;
    let trust = match args.trust {
        Some(epoch) => epoch,
        None => client.internal().trusted_epoch(args.committee.as_deref()).await?,
    };
    let patience = Duration::from_secs(args.patience);
    let bytes = client.internal().proof(&id, trust, patience).await?;
    args.write(&bytes, trust, None, output)
}

fn from_history(args: Args, output: Output) -> Result<(), Failure> {
    let trust = args.trust.map_or_else(|| data::trusted_epoch(args.committee), Ok)?;
    let (url, at) = args.history.zip(args.at).expect("the parser requires an id or a history");
    let history = args.remote.remote(&url, &args.target)?;
    let member_item = args.item.filter(|_| args.path.is_none());
    let item = args.item.zip(args.path);
    let query = ProofQuery {
        history,
        position: at.0,
        trust,
        out: args.out,
        item,
        stream: args.stream,
        member_item,
    };
    data::run(Task::Proof(query), output)
}

async fn prove_range(stream: &str, args: &Args, output: Output) -> Result<(), Failure> {
    let client = args.target.library(args.key.as_deref(), output)?;
    let options = args.range.options();
    let committee = args.committee.as_deref();
    let patience = Duration::from_secs(args.patience);
    if args.wants_report() {
        if args.range.sealed {
            return Err(Failure::usage("a report shows the readings, so they cannot stay sealed")
                .next("omit --sealed, or write a bare proof with --out FILE.range"));
        }
        let choices = args.report.choices()?;
        let wishes = ReportOptions {
            choices,
            cut_off: args.report.cut_off.clone(),
            verifier: weft_node::report_verifier(),
            patience,
        };
        let file = client.internal().report(stream, &options, committee, wishes).await?;
        file.notes.iter().for_each(|note| output.note(note));
        return args.write(
            file.html.as_bytes(),
            file.epoch,
            Some(Content::Report(&file.report)),
            output,
        );
    }
    if args.has_ending(&["pdf", "csv", "docx", "xlsx"]) {
        output.note(
            "warning: this writes a binary proof with the readings, and no document; --out \
             FILE.html writes a report, which a browser prints as PDF",
        );
    }
    let file = client.internal().range_proof(stream, &options, committee, patience).await?;
    if file.range.unopened > 0 && !args.range.sealed {
        output.note(&format!(
            "note: {} sealed batches are not opened; the key of the owner or --share adds those \
             that the gateway still has",
            file.range.unopened
        ));
    }
    args.write(&file.bytes, file.epoch, Some(Content::Range(&file.range)), output)
}
