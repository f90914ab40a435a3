//! `weft alarm`: adds, changes, lists, tests and removes the alarm rules of a site.

use serde_json::{Value, json};
use weft_api::content::foreign;
use weft_sdk::{Error, ErrorKind, Tags};
use weft_site::alarms::{
    Definition, ListedAlarm, ListedReminders, ListedRule, NamedReceiver, NewRule, Pause, Receiver,
    RuleChange, SensorSelection,
};
use weft_site_api::SiteClient;
use weft_text::{
    format::{date, exact_span},
    labels::parse_name,
};
use weft_watch::{Rules, Sensor};

use crate::{
    args::{
        receivers::ReceiverArgs,
        rules::{RuleArgs, RuleChangeArgs, parse_span},
        series::{SeriesArgs, parse_tags},
    },
    failure::Failure,
    output::Output,
    site::open_site,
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
    /// Change the given parts of a rule; its open incidents stay open, and are not reported again
    Edit(Box<EditArgs>),
    /// Send no messages of a rule for a time, as during a repair; its incidents are still recorded
    Pause {
        #[command(flatten)]
        rule: RuleName,
        /// Length of the pause, such as 2h; the alarms that are still open are reported at its end
        #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
        span: u64,
    },
    /// End the pause of a rule now
    Resume(RuleName),
    /// End the incidents of a sensor that no longer exists; no rule watches it until it sends again
    Forget {
        /// Stream of the sensor, or a pattern
        stream: String,
        /// Tag of the sensor, such as id=111; repeat it for several tags
        #[arg(long, value_name = "NAME=VALUE")]
        tag: Vec<String>,
    },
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
    /// Replace the given settings of the rule with this name; it keeps the others, and the open
    /// incidents that it still checks
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    delivery: DeliveryArgs,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Each option that names a receiver adds it; --not-to removes one.")]
struct EditArgs {
    #[command(flatten)]
    rule: RuleName,
    /// Watch this stream or pattern
    #[arg(long)]
    stream: Option<String>,
    #[command(flatten)]
    rules: RuleChangeArgs,
    #[command(flatten)]
    series: SeriesArgs,
    #[command(flatten)]
    delivery: DeliveryArgs,
    /// Stop sending to this receiver, as `weft alarm list` names it; `all` leaves only those that
    /// this command adds
    #[arg(long, value_name = "RECEIVER")]
    not_to: Vec<String>,
}

#[derive(Debug, clap::Args)]
struct DeliveryArgs {
    /// Repeat an alarm at this interval, such as 15m, until somebody acknowledges it; 0s for never
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    remind_every: Option<u64>,
    /// Send the reminders to this receiver too; repeat it for several receivers
    #[arg(long, value_name = "RECEIVER", value_parser = parse_name, value_delimiter = ',')]
    #[arg(requires = "remind_every")]
    remind_to: Vec<String>,
    /// Send to this receiver of `weft receiver add`; repeat it for several receivers. `none`
    /// sends to nobody, and `all`, as in a new rule, to each one that is not just for reports
    #[arg(long, value_name = "RECEIVER", value_parser = parse_name, value_delimiter = ',')]
    to: Vec<String>,
    #[command(flatten)]
    receivers: ReceiverArgs,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    match args.action {
        Action::Add(args) => add(&site, *args, output).await,
        Action::Edit(args) => edit(&site, *args, output).await,
        Action::Pause { rule: RuleName { name }, span } => {
            let pause = Pause { for_ms: span };
            let paused: ListedRule = site.post(&["alarms", &name, "pause"], &pause).await?;
            output.show(&paused, || describe(&paused))
        }
        Action::Resume(RuleName { name }) => {
            let resumed: ListedRule = site.delete(&["alarms", &name, "pause"], &[]).await?;
            output.show(&resumed, || describe(&resumed))
        }
        Action::Forget { stream, tag } => {
            let selection = SensorSelection { stream, tags: parse_tags(&tag)? };
            let sensors: Vec<Sensor> = site.post(&["forgotten-sensors"], &selection).await?;
            let line = |it: &Sensor| format!("forgot {}", foreign::line(&it.name_with(None)));
            sensors.iter().try_for_each(|sensor| output.show(sensor, || line(sensor)))
        }
        Action::List => list(&site, output).await,
        Action::Test(RuleName { name }) => test(&site, &name, output).await,
        Action::Remove(RuleName { name }) => {
            let removed: ListedRule = site.delete(&["alarms", &name], &[]).await?;
            output.show(&removed, || format!("removed the rule {name}"))
        }
    }
}

async fn add(site: &SiteClient, args: AddArgs, output: Output) -> Result<(), Failure> {
    let AddArgs { name, stream, rules, series, replace, delivery } = args;
    let present = if replace { find(site, &name).await? } else { None };
    let mut rule = match present {
        Some(present) => Definition { stream, ..present.rule },
        None => {
            let when = Rules::default();
            Definition { name, stream, tags: Tags::default(), fields: Vec::new(), when }
        }
    };
    rules.to_change().apply(&mut rule)?;
    select_series(&mut rule, &series)?;
    let RuleChange { receivers, quiet, reminders, .. } = delivery.into_change(site, output).await?;
    let new = NewRule { rule, receivers, quiet, replace, reminders };
    let mut request = json!(new);
    // The site keeps the receivers of the reminders, unless the request has a list.
    if let Some(Value::Object(reminders)) = request.get_mut("reminders") {
        reminders.retain(|_, value| *value != json!([]));
    }
    let added: ListedRule = site.post(&["alarms"], &request).await?;
    output.show(&added, || describe(&added))?;
    note_words(&new.rule.when, &added.rule.when, output);
    if !added.receivers.is_empty() {
        output.note(&format!("note: check the delivery with `weft alarm test {}`", new.rule.name));
    } else if added.to_all {
        output.note(
            "note: to get its alarms as messages, set up a receiver with `weft receiver add`",
        );
    }
    Ok(())
}

async fn edit(site: &SiteClient, args: EditArgs, output: Output) -> Result<(), Failure> {
    let EditArgs { rule: RuleName { name }, stream, rules, series, delivery, not_to } = args;
    let Some(present) = find(site, &name).await? else {
        let error = Error::new(ErrorKind::NotFound, format!("the site has no alarm rule {name:?}"));
        return Err(error.next("`weft alarm list` shows the names").into());
    };
    let mut rule = present.rule;
    rules.apply(&mut rule)?;
    rule.stream = stream.unwrap_or(rule.stream);
    select_series(&mut rule, &series)?;
    let mut change = delivery.into_change(site, output).await?;
    if let Some(new) = change.reminders.as_mut().filter(|new| new.every_ms > 0) {
        new.to.extend(present.reminders.unwrap_or_default().to);
    }
    if not_to == ["all"] && present.receivers.iter().all(|it| it.name != "all") {
        // The given receivers are the whole list.
        change.quiet |= change.receivers.is_none();
    } else {
        change.add_receivers = change.receivers.take_if(|it| !it.is_empty()).unwrap_or_default();
        change.remove_receivers = not_to;
    }
    let asked = rule.when.clone();
    change.rule = Some(rule);
    let mut request = json!(change);
    // The site keeps the states that a request omits, and this JSON omits empty lists.
    if let Some(Value::Object(when)) = request.pointer_mut("/rule/when") {
        for list in ["is", "is_not"] {
            when.entry(list).or_insert(json!([]));
        }
    }
    let edited: ListedRule = site.patch(&["alarms", &name], &request).await?;
    note_words(&asked, &edited.rule.when, output);
    if edited.to_all && !change.add_receivers.is_empty() {
        output.note("note: the rule sends to all receivers; to send to no other, add --not-to all");
    }
    output.show(&edited, || describe(&edited))
}

async fn find(site: &SiteClient, name: &str) -> Result<Option<ListedRule>, Failure> {
    let all: Vec<ListedRule> = site.get(&["alarms"]).await?;
    Ok(all.into_iter().find(|listed| listed.rule.name == name))
}

/// Sets the given tags and fields. The other tags stay, or the rule would watch further sensors.
fn select_series(rule: &mut Definition, series: &SeriesArgs) -> Result<(), Failure> {
    let mut series = series.selector()?;
    for (name, value) in rule.tags.iter() {
        if series.tags.get(name).is_none() {
            series.tags.insert(name, value);
        }
    }
    rule.tags = series.tags;
    if !series.fields.is_empty() {
        rule.fields = series.fields;
    }
    Ok(())
}

/// Says so if the site has replaced the shown word of a state.
fn note_words(asked: &Rules, stored: &Rules, output: Output) {
    for (asked, stored) in [(&asked.is, &stored.is), (&asked.is_not, &stored.is_not)] {
        if asked != stored {
            let (asked, stored) = (asked.join(", "), stored.join(", "));
            let note = format!(
                "note: for {asked}, the rule checks {stored}; it follows changes of the words"
            );
            output.note(&foreign::line(&note));
        }
    }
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
        .next("check or add it with `weft receiver`, or add another with `weft alarm edit --to`"))
}

impl DeliveryArgs {
    async fn into_change(self, site: &SiteClient, output: Output) -> Result<RuleChange, Failure> {
        let to = self.remind_to;
        let reminders = self.remind_every.map(|every_ms| ListedReminders { every_ms, to });
        let mut change = RuleChange { reminders, ..RuleChange::default() };
        let mut receivers = self.receivers.into_receivers(output)?;
        if let [word] = self.to.as_slice()
            && ["all", "none"].contains(&word.as_str())
            && receivers.is_empty()
        {
            // A receiver of that name comes first.
            let named: Vec<NamedReceiver> = site.get(&["receivers"]).await?;
            if named.iter().all(|receiver| receiver.name != *word) {
                return Ok(RuleChange {
                    receivers: Some(receivers),
                    quiet: word == "none",
                    ..change
                });
            }
        }
        receivers.extend(self.to.into_iter().map(|name| Receiver::Named { name }));
        if !receivers.is_empty() {
            change.receivers = Some(receivers);
        }
        Ok(change)
    }
}

fn describe(listed: &ListedRule) -> String {
    let ListedRule { rule, open, open_count, problems, receivers, reminders, paused_until, .. } =
        listed;
    let mut lines = vec![format!("{}: {}, {}", rule.name, rule.subject(), conditions(listed))];
    lines.extend(paused_until.map(|until| format!("  PAUSED   until {}", date(until))));
    for ListedAlarm { alarm, incident, start, acknowledged_by } in open {
        let series = alarm.sensor.name_with(alarm.field.as_ref());
        let mut line = format!("  ALARM    {series}: {}", alarm.cause);
        line.extend(start.map(|start| format!(" since {}", date(start))));
        line.extend(incident.map(|id| format!(", incident {id}")));
        line.extend(acknowledged_by.as_ref().map(|by| format!(", acknowledged by {by}")));
        lines.push(line);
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
    if receivers.is_empty() {
        lines.push("  sends    to nobody".to_owned());
    }
    if let Some(ListedReminders { every_ms, to }) = reminders {
        let also = if to.is_empty() { String::new() } else { format!(", also {}", to.join(", ")) };
        lines.push(format!("  reminds  every {}{also}", exact_span(*every_ms)));
    }
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}

fn conditions(listed: &ListedRule) -> String {
    let rules = &listed.rule.when;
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
        *last += &format!(" for {}", exact_span(rules.raise_after_ms));
    }
    match rules.silence_ms {
        Some(ms) => parts.push(format!("silent for {}", exact_span(ms))),
        None if listed.reports_overdue => parts.push("overdue".to_owned()),
        None => {}
    }
    parts.join(" or ")
}
