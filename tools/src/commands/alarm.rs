//! `weft alarm`: adds, lists, tests and removes the alarm rules of a site. Each is one request.

use std::{
    env,
    path::{Path, PathBuf},
};

use weft_client::host::content::foreign;
use weft_sdk::Settings;
use weft_site::{
    SiteClient,
    alarms::{Definition, ListedRule, Mailbox, NewRule, Receiver},
};
use weft_text::{files::load_file, format::span, labels::parse_name};
use weft_watch::Rules;

use crate::{
    args::{rules::RuleArgs, series::SeriesArgs},
    failure::Failure,
    output::Output,
    target::open_client,
    webhook::read_secret,
};

/// Variable with the password of the mail server. It has no flag, because other users see flags.
pub(crate) const SMTP_PASSWORD: &str = "WEFT_SMTP_PASSWORD";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Store a rule, which the site applies from now on
    Add(Box<AddArgs>),
    /// List the rules, with their open alarms and their problems
    List,
    /// Send a test message to each receiver of a rule
    Test(RuleName),
    /// Remove a rule, and its reports that are not delivered yet
    Remove(RuleName),
}

#[derive(Debug, clap::Args)]
struct RuleName {
    /// Name of the rule
    #[arg(value_parser = parse_name)]
    name: String,
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// Name of the rule, which each message shows
    #[arg(value_parser = parse_name)]
    name: String,
    /// Stream of one of your devices, or a pattern such as 'hall/+/temp' or '#'
    stream: String,
    #[command(flatten)]
    rules: RuleArgs,
    #[command(flatten)]
    series: SeriesArgs,
    /// Replace the rule with this name, which then reports its open alarms again
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    receivers: ReceiverArgs,
}

#[derive(Debug, clap::Args)]
struct ReceiverArgs {
    /// Send e-mail to this address; repeat it for several addresses
    #[arg(long, value_name = "ADDRESS", requires = "smtp")]
    email: Vec<String>,
    /// Mail server: smtps://HOST (TLS, port 465), smtp://HOST (STARTTLS, port 587) or
    /// smtp+plain://HOST (no TLS, port 25); HOST:PORT selects another port
    #[arg(long, value_name = "URL", requires = "email")]
    smtp: Option<String>,
    /// User at the mail server
    #[arg(long, value_name = "NAME", requires = "smtp")]
    smtp_user: Option<String>,
    /// File with the password of that user [default: the variable WEFT_SMTP_PASSWORD]
    #[arg(long, value_name = "FILE", requires = "smtp_user")]
    password_file: Option<PathBuf>,
    /// Sender of the e-mail [default: the user if that is an address, or else the recipient]
    #[arg(long, value_name = "ADDRESS", requires = "smtp")]
    from: Option<String>,
    /// Post to this incoming webhook of Slack
    #[arg(long, value_name = "URL|@FILE")]
    slack: Vec<String>,
    /// Post to this webhook of Discord
    #[arg(long, value_name = "URL|@FILE")]
    discord: Vec<String>,
    /// Publish to this topic of ntfy, such as `https://ntfy.sh/TOPIC`
    #[arg(long, value_name = "URL|@FILE")]
    ntfy: Vec<String>,
    /// Deliver each report to this URL as a Standard Webhook
    #[arg(long, value_name = "URL|@FILE")]
    post: Vec<String>,
    /// File with the secret that signs the webhooks [default: the variable WEFT_WEBHOOK_SECRET]
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_client(Settings::default(), output)?.internal().require_site()?;
    match args.action {
        Action::Add(args) => add(&site, *args, output).await,
        Action::List => list(&site, output).await,
        Action::Test(RuleName { name }) => test(&site, &name, output).await,
        Action::Remove(RuleName { name }) => {
            let removed: ListedRule = site.delete(&["alarms", &name], &[]).await?;
            output.show(&removed, || format!("removed the rule {name}"))
        }
    }
}

async fn add(site: &SiteClient, args: AddArgs, output: Output) -> Result<(), Failure> {
    let AddArgs { name, stream, rules, series, replace, receivers } = args;
    let series = series.selector()?;
    let when = rules.rules()?;
    let rule = Definition { name, stream, tags: series.tags, fields: series.fields, when };
    let new = NewRule { rule, receivers: receivers.into_receivers(output)?, replace };
    let added: ListedRule = site.post(&["alarms"], &new).await?;
    output.show(&added, || describe(&added))?;
    if added.receivers.is_empty() {
        output
            .note("warning: the rule has no receiver, so only `weft alarm list` shows its alarms");
    } else {
        output.note(&format!("note: check the delivery with `weft alarm test {}`", new.rule.name));
    }
    Ok(())
}

async fn list(site: &SiteClient, output: Output) -> Result<(), Failure> {
    let rules: Vec<ListedRule> = site.get(&["alarms"]).await?;
    if rules.is_empty() {
        output.note("the site has no alarm rule; add one with `weft alarm add`");
    }
    rules.iter().try_for_each(|rule| output.show(rule, || describe(rule)))
}

async fn test(site: &SiteClient, name: &str, output: Output) -> Result<(), Failure> {
    let tested: ListedRule = site.post(&["alarms", name, "tests"], &()).await?;
    output.show(&tested, || describe(&tested))?;
    let problem = tested.receivers.iter().find_map(|receiver| receiver.problem.as_deref());
    let cause = match problem {
        Some(problem) => format!("the test message did not arrive: {problem}"),
        None if tested.receivers.is_empty() => format!("the rule {name} has no receiver"),
        None => {
            output.note("each receiver has accepted the test message");
            return Ok(());
        }
    };
    Err(Failure::failed(cause)
        .next("check the receiver, or set it with `weft alarm add --replace`"))
}

impl ReceiverArgs {
    fn into_receivers(self, output: Output) -> Result<Vec<Receiver>, Failure> {
        let password = self.password()?;
        let mailbox = |to| Mailbox {
            to,
            from: self.from.clone(),
            server: self.smtp.clone().unwrap_or_default(),
            user: self.smtp_user.clone(),
            password: password.clone(),
        };
        let mut receivers =
            Vec::from_iter(self.email.into_iter().map(mailbox).map(Receiver::Email));
        receivers.extend(read_urls(self.slack)?.map(|url| Receiver::Slack { url }));
        receivers.extend(read_urls(self.discord)?.map(|url| Receiver::Discord { url }));
        receivers.extend(read_urls(self.ntfy)?.map(|url| Receiver::Ntfy { url }));
        if !self.post.is_empty() {
            let secret = read_secret(self.secret_file.as_deref(), output)?;
            let webhook = |url| Receiver::Webhook { url, secret: secret.clone() };
            receivers.extend(read_urls(self.post)?.map(webhook));
        }
        Ok(receivers)
    }

    fn password(&self) -> Result<Option<String>, Failure> {
        let Some(user) = &self.smtp_user else { return Ok(None) };
        let Some(file) = &self.password_file else {
            return env::var(SMTP_PASSWORD).map(Some).map_err(|_| {
                Failure::usage(format!("the password of {user} is missing"))
                    .next(format!("set {SMTP_PASSWORD}, or pass --password-file FILE"))
            });
        };
        read_first_line(file, "a password").map(Some)
    }
}

/// Replaces each `@FILE` by the URL in that file. Such a URL is a secret, and others see flags.
fn read_urls(arguments: Vec<String>) -> Result<impl Iterator<Item = String>, Failure> {
    let read = |argument: String| match argument.strip_prefix('@') {
        Some(file) => read_first_line(file.as_ref(), "a URL").map(|url| url.trim().to_owned()),
        None => Ok(argument),
    };
    Ok(arguments.into_iter().map(read).collect::<Result<Vec<_>, _>>()?.into_iter())
}

fn read_first_line(file: &Path, content: &str) -> Result<String, Failure> {
    let first_line = |text: &str| {
        let line = text.trim_start_matches('\u{feff}').lines().next();
        line.map(str::to_owned).ok_or("the file is empty")
    };
    Ok(load_file(file, content, first_line)?)
}

fn describe(listed: &ListedRule) -> String {
    let ListedRule { rule, open, open_count, problems, receivers } = listed;
    let mut lines = vec![format!("{}: {}, {}", rule.name, rule.subject(), conditions(&rule.when))];
    for alarm in open {
        let series = alarm.sensor.name_with(alarm.field.as_ref());
        lines.push(format!("  ALARM    {series}: {}", alarm.cause));
    }
    if *open_count > open.len() {
        lines.push(format!("  ALARM    {} more", open_count - open.len()));
    }
    lines.extend(problems.iter().map(|problem| format!("  problem  {problem}")));
    for receiver in receivers {
        let name = &receiver.name;
        lines.push(match &receiver.problem {
            None => format!("  sends    {name}"),
            Some(problem) => {
                format!("  problem  {name} fails: {problem}; waiting reports: {}", receiver.waiting)
            }
        });
    }
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}

fn conditions(rules: &Rules) -> String {
    let mut parts = Vec::new();
    parts.extend(rules.above.map(|limit| format!("above {limit}")));
    parts.extend(rules.below.map(|limit| format!("below {limit}")));
    parts.extend(rules.is.iter().map(|state| format!("is {state}")));
    if !rules.is_not.is_empty() {
        parts.push(format!("is not {}", rules.is_not.join(" and not ")));
    }
    if let Some(last) = parts.last_mut()
        && rules.raise_after_ms > 0
    {
        *last += &format!(" for {}", span(rules.raise_after_ms));
    }
    parts.extend(rules.silence_ms.map(|ms| format!("silent for {}", span(ms))));
    parts.join(" or ")
}
