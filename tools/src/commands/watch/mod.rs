//! `weft watch`: reports values beyond a limit, bad states, silent sensors, and their recovery.
//!
//! ```text
//! node, site -> feed -> alarms -> state file with outbox -> output
//!               timer -^                                 -> webhook, until it is accepted
//! ```

mod feed;
mod state;
mod watcher;

use std::path::PathBuf;

use weft_sdk::{ALL_ISSUERS, Client, Share};
use weft_watch::webhook::Format;

use self::{
    feed::Feed,
    state::{Definition, Store},
    watcher::Watcher,
};
use crate::{
    args::{rules::RuleArgs, series::SeriesArgs},
    failure::Failure,
    output::Output,
    target::Target,
    webhook::Webhook,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the stream, OWNER/DEVICE/STREAM, or a pattern such as 'hall/*', 'hall/+/temp' or
    /// 'hall/#'
    stream: String,
    #[command(flatten)]
    rules: RuleArgs,
    #[command(flatten)]
    series: SeriesArgs,
    /// Only readings posted by this address, label or device [default: your device, the oldest
    /// published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    issuer: Option<String>,
    /// Deliver each report to this URL as a Standard Webhook, at least once and in order
    #[arg(long, value_name = "URL")]
    post: Option<String>,
    /// Post the reports as messages of this chat
    #[arg(long, value_name = "NAME", requires = "post", conflicts_with = "secret_file")]
    chat: Option<Chat>,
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

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Chat {
    Slack,
    Discord,
    Ntfy,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let definition = args.definition()?;
    let webhook = args.post.as_deref().map(|url| args.webhook(url, output)).transpose()?;
    let mut settings = args.target.settings();
    settings.key = args.key;
    let client = Client::new(settings)?.with_notes(output.notes());
    let (store, mut state) = Store::open(args.state, definition)?;
    if client.internal().site().is_some() {
        state.alarms.follow_site();
    }
    let (feed, inputs) = Feed::new(client, args.share, &state, output);
    Box::pin(Watcher::new(state, store, output).run(feed, inputs, webhook.as_ref())).await
}

impl Args {
    pub(crate) const fn has_webhook(&self) -> bool {
        self.post.is_some()
    }

    fn webhook(&self, url: &str, output: Output) -> Result<Webhook, Failure> {
        let authorities = self.target.authorities()?;
        let format = match self.chat {
            None => return Webhook::open(url, self.secret_file.as_deref(), authorities, output),
            Some(Chat::Slack) => Format::Slack,
            Some(Chat::Discord) => Format::Discord,
            Some(Chat::Ntfy) => Format::Ntfy,
        };
        Webhook::new(url, format, authorities, None, output)
    }

    /// Checks the arguments that decide which reports the watch makes.
    fn definition(&self) -> Result<Definition, Failure> {
        let rules = self.rules.rules()?;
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
            rules,
            has_webhook: self.has_webhook(),
        })
    }
}
