//! `weft watch`: reports values beyond a limit, silent sensors, and their recovery.
//!
//! ```text
//! node, site -> feed -> alarms -> state file with outbox -> output
//!               timer -^                                 -> webhook, until it is accepted
//! ```

mod alarms;
mod feed;
mod report;
mod state;
mod watcher;

use std::path::PathBuf;

use clap::ArgGroup;
use weft_client::host::time_text;
use weft_sdk::{ALL_ISSUERS, Client, Share};

use self::{
    alarms::Rules,
    feed::Feed,
    state::{Definition, Store},
    watcher::Watcher,
};
use crate::{
    args::series::SeriesArgs, failure::Failure, output::Output, target::Target, webhook::Webhook,
};

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("rule").required(true).multiple(true).args(["above", "below", "silence"]),
    group = ArgGroup::new("limit").multiple(true).args(["above", "below"]),
)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'
    stream: String,
    /// Report a value above this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    above: Option<f64>,
    /// Report a value below this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    below: Option<f64>,
    /// Report a sensor without a reading for this long, such as 90s, 30m or 2d
    #[arg(long, value_name = "SPAN", value_parser = parse_silence)]
    silence: Option<u64>,
    /// Report a value only after it has stayed beyond its limit for this long
    #[arg(long = "for", value_name = "SPAN", default_value = "0s", value_parser = parse_span)]
    #[arg(requires = "limit")]
    raise_after: u64,
    /// Report the recovery only after the value has stayed within its limit for this long
    #[arg(long, value_name = "SPAN", default_value = "5m", value_parser = parse_span)]
    #[arg(requires = "limit")]
    recover_after: u64,
    #[command(flatten)]
    series: SeriesArgs,
    /// Only readings posted by this address, label or device [default: your device, the oldest
    /// published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Deliver each report to this URL as a Standard Webhook, at least once and in order
    #[arg(long, value_name = "URL")]
    post: Option<String>,
    /// File with the secret that signs the webhooks [default: the variable WEFT_WEBHOOK_SECRET]
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
    /// File with which a restart continues [default with --post: weft-watch-ID.state]
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// Key file that opens private streams, and whose devices come first [default:
    /// ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Grant and gateway of a private device, as `weft grant create` prints them; needed once
    #[arg(long, value_name = "GRANT@ID@HOST:PORT")]
    share: Option<Share>,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let definition = args.definition()?;
    let open =
        |url| Webhook::open(url, args.secret_file.as_deref(), args.target.authorities()?, output);
    let webhook = args.post.as_deref().map(open).transpose()?;
    let mut settings = args.target.settings();
    settings.key = args.key;
    let client = Client::new(settings)?.with_notes(output.notes());
    let (store, state) = Store::open(args.state, definition)?;
    let (feed, inputs) = Feed::new(client, args.share, &state, output);
    Box::pin(Watcher::new(state, store, output).run(feed, inputs, webhook.as_ref())).await
}

impl Args {
    pub(crate) const fn has_webhook(&self) -> bool {
        self.post.is_some()
    }

    /// Checks the arguments that decide which reports the watch makes.
    fn definition(&self) -> Result<Definition, Failure> {
        if let Some((above, below)) = self.above.zip(self.below)
            && above < below
        {
            let cause = format!("each value is above {above} or below {below}");
            return Err(
                Failure::usage(cause).next(format!("write --below {above} --above {below}"))
            );
        }
        if self.issuer.as_deref() == Some(ALL_ISSUERS) {
            return Err(Failure::usage("with all issuers, any account could end an alarm")
                .next("select one account with --issuer"));
        }
        let series = self.series.selector()?;
        Ok(Definition {
            stream: self.stream.clone(),
            issuer: self.issuer.clone(),
            tags: series.tags,
            fields: series.fields,
            rules: Rules {
                above: self.above,
                below: self.below,
                silence_ms: self.silence,
                raise_after_ms: self.raise_after,
                recover_after_ms: self.recover_after,
            },
            has_webhook: self.has_webhook(),
        })
    }
}

fn parse_limit(text: &str) -> Result<f64, &'static str> {
    let limit = text.parse().ok().filter(|limit: &f64| limit.is_finite());
    limit.ok_or("write a number without a unit, such as 8 or -15.5")
}

fn parse_span(text: &str) -> Result<u64, &'static str> {
    let span = time_text::parse_span(text).ok_or("write a span with a unit, such as 90s or 30m")?;
    Ok(span.as_millis())
}

fn parse_silence(text: &str) -> Result<u64, &'static str> {
    Some(parse_span(text)?).filter(|ms| *ms >= 1_000).ok_or("write a span of at least 1s")
}
