//! `weft receiver`: adds, lists, tests and removes the named receivers of a site.

use weft_api::content::foreign;
use weft_site::alarms::{NamedReceiver, NewReceiver};
use weft_site_api::SiteClient;
use weft_text::labels::parse_name;

use crate::{args::receivers::ReceiverArgs, failure::Failure, output::Output, site::open_site};

/// Number of the rules that the list names for one receiver.
const RULES_SHOWN: usize = 10;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Store an e-mail address, a chat or a webhook that gets alarms and the site's own problems
    Add(Box<AddArgs>),
    /// List the receivers, with their rules and their problems
    List,
    /// Send a test message to a receiver
    Test(ReceiverName),
    /// Remove a receiver that no rule or schedule names
    Remove(ReceiverName),
}

#[derive(Debug, clap::Args)]
struct ReceiverName {
    /// Name of the receiver
    #[arg(value_parser = parse_name)]
    name: String,
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// Name of the receiver, such as night-shift
    #[arg(value_parser = parse_name)]
    name: String,
    /// Replace the receiver with this name; it keeps its rules, its waiting reports, and the
    /// settings that you leave out
    #[arg(long)]
    replace: bool,
    /// Send it no alarms, also before a schedule of reports uses it, as for an auditor
    #[arg(long, requires = "email")]
    reports_only: bool,
    #[command(flatten)]
    receiver: ReceiverArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    match args.action {
        Action::Add(args) => add(&site, *args, output).await,
        Action::List => list(&site, output).await,
        Action::Test(ReceiverName { name }) => test(&site, &name, output).await,
        Action::Remove(ReceiverName { name }) => {
            let removed: NamedReceiver = site.delete(&["receivers", &name], &[]).await?;
            output.show(&removed, || format!("removed the receiver {name}"))?;
            let others: Vec<NamedReceiver> = site.get(&["receivers"]).await?;
            if removed.gets_alarms && !others.iter().any(|it| it.gets_alarms) {
                output.note("warning: no named receiver is left to get alarms");
            }
            Ok(())
        }
    }
}

async fn add(site: &SiteClient, args: AddArgs, output: Output) -> Result<(), Failure> {
    let AddArgs { name, replace, reports_only, receiver } = args;
    let Ok([receiver]) = <[_; 1]>::try_from(receiver.into_receivers(output)?) else {
        return Err(Failure::usage("a receiver has exactly one address or URL")
            .next("pass one of --email, --ntfy, --slack, --discord and --post, once"));
    };
    let new = NewReceiver { name, receiver, replace, reports_only, test: false };
    let added: NamedReceiver = site.post(&["receivers"], &new).await?;
    output.show(&added, || describe(&added))?;
    output.note(&format!("note: check the delivery with `weft receiver test {}`", new.name));
    Ok(())
}

async fn list(site: &SiteClient, output: Output) -> Result<(), Failure> {
    let receivers: Vec<NamedReceiver> = site.get(&["receivers"]).await?;
    if receivers.is_empty() {
        output.note("the site has no named receiver; add one with `weft receiver add`");
    }
    receivers.iter().try_for_each(|receiver| output.show(receiver, || describe(receiver)))
}

async fn test(site: &SiteClient, name: &str, output: Output) -> Result<(), Failure> {
    let tested: NamedReceiver = site.post(&["receivers", name, "tests"], &()).await?;
    if let Some(problem) = &tested.problem {
        let cause = format!("the test message did not arrive: {}", foreign::line(problem));
        return Err(Failure::failed(cause)
            .next(format!("correct the receiver with `weft receiver add {name} --replace`")));
    }
    output.show(&tested, || format!("{name} has accepted the test message"))
}

fn describe(receiver: &NamedReceiver) -> String {
    let NamedReceiver { name, description, rules, gets_alarms, waiting, problem, .. } = receiver;
    let mut lines = vec![format!("{name}: {description}")];
    let (shown, further) = rules.split_at(rules.len().min(RULES_SHOWN));
    lines.push(match gets_alarms {
        true => {
            "  gets     the site's problems, and the alarms of each rule without --to".to_owned()
        }
        false => format!("  gets     only scheduled reports, until a rule has --to {name}"),
    });
    match (shown.len(), further.len()) {
        (0, _) => {}
        (_, 0) => lines.push(format!("  rules    {}", shown.join(", "))),
        (_, more) => lines.push(format!("  rules    {}, and {more} more", shown.join(", "))),
    }
    if *waiting > 0 {
        lines.push(format!("  waiting  {waiting}"));
    }
    lines.extend(problem.iter().map(|problem| format!("  problem  {problem}")));
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}
