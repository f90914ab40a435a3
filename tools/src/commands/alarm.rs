//! `weft alarm`: adds, lists, tests and removes the alarm rules of a site. Each is one request.

use weft_client::host::content::foreign;
use weft_sdk::Settings;
use weft_site::{
    SiteClient,
    alarms::{Definition, ListedRule, NewRule, Receiver},
};
use weft_text::{format::span, labels::parse_name};
use weft_watch::Rules;

use crate::{
    args::{receivers::ReceiverArgs, rules::RuleArgs, series::SeriesArgs},
    failure::Failure,
    output::Output,
    target::open_client,
};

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
    /// Send to this receiver of `weft receiver add`; repeat it for several receivers
    #[arg(long, value_name = "RECEIVER", value_parser = parse_name, value_delimiter = ',')]
    to: Vec<String>,
    #[command(flatten)]
    receivers: ReceiverArgs,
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
    let AddArgs { name, stream, rules, series, replace, to, receivers } = args;
    let series = series.selector()?;
    let when = rules.rules()?;
    let rule = Definition { name, stream, tags: series.tags, fields: series.fields, when };
    let mut receivers = receivers.into_receivers(output)?;
    receivers.extend(to.into_iter().map(|name| Receiver::Named { name }));
    let new = NewRule { rule, receivers, replace };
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
