//! `weft value` and `weft time-zone`: how a site shows its values and its times to people.

use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};
use weft_api::{
    content::{NamedValue, foreign},
    series::Selector,
};
use weft_site::values::api::{Description, DescriptionPatch, ListedValue, SiteZone, ValueKind};
use weft_site_api::{SiteClient, api::SiteStatus};
use weft_text::format::exact_span;
use weft_watch::has_state;

use crate::{
    args::{rules::parse_span, series::SeriesArgs},
    failure::Failure,
    output::Output,
    site::open_site,
};

/// The properties of a description: each with its flag, and its member in JSON.
const PROPERTIES: [(&str, &str); 8] = [
    ("name", "name"),
    ("unit", "unit"),
    ("kind", "kind"),
    ("words", "words"),
    ("home", "home"),
    ("switch", "switch"),
    ("sensor", "sensor"),
    ("overdue-after", "overdue_after_ms"),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the newest values as the console shows them
    List {
        /// Stream, or a pattern such as 'hall/#'
        #[arg(default_value = "#")]
        stream: String,
    },
    /// Describe a value or a sensor; properties that you leave out stay as they are
    Set(Box<SetArgs>),
    /// Remove a description, or some of its properties
    Unset(UnsetArgs),
    /// List the stored descriptions
    Descriptions,
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// Stream, or a pattern such as 'zigbee/#'
    stream: String,
    #[command(flatten)]
    series: SeriesArgs,
}

#[derive(Debug, clap::Args)]
struct SetArgs {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    properties: Properties,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = true)]
struct Properties {
    /// Name of the value, such as Temperature
    #[arg(long)]
    name: Option<String>,
    /// Unit of the numbers as they are sent, such as °C; only agreements convert them
    #[arg(long)]
    unit: Option<String>,
    /// Whether the value gets a chart or a timeline
    #[arg(long, value_parser = ["number", "state"])]
    kind: Option<String>,
    /// Words for the states, such as true=closed,false=open; the other states keep theirs
    #[arg(long, value_name = "STATE=WORD", value_delimiter = ',', value_parser = parse_word)]
    words: Vec<(String, String)>,
    /// Whether Home shows the value; without --field, all values
    #[arg(long, value_parser = ["show", "hide"])]
    home: Option<String>,
    /// Show the value as the state of this command
    #[arg(long, value_name = "COMMAND")]
    switch: Option<String>,
    /// Name of the sensor, such as 'Fish counter'; streams with the same one share a tile
    #[arg(long, value_name = "NAME")]
    sensor: Option<String>,
    /// Age from which Home and alarm rules call the sensor overdue, such as 30m, or never
    #[arg(long, value_name = "DURATION", value_parser = parse_overdue)]
    overdue_after: Option<u64>,
}

#[derive(Debug, clap::Args)]
struct UnsetArgs {
    #[command(flatten)]
    selection: Selection,
    /// The properties to remove [default: all]
    #[arg(value_parser = PROPERTIES.map(|(flag, _)| flag))]
    properties: Vec<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ZoneArgs {
    /// Time zone such as Europe/Berlin, or `machine` for that of the site's machine
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    zone: Option<String>,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    match args.action {
        Action::List { stream } => list(&site, &stream, output).await,
        Action::Set(args) => set(&site, *args, output.of_change()).await,
        Action::Unset(args) => unset(&site, args, output.of_change()).await,
        Action::Descriptions => {
            let all: Vec<Description> = site.get(&["descriptions"]).await?;
            if all.is_empty() {
                output.note("the site has no description; add one with `weft value set`");
            }
            all.iter().try_for_each(|one| output.show(one, || describe(one)))
        }
    }
}

pub(crate) async fn run_zone(args: ZoneArgs, output: Output) -> Result<(), Failure> {
    let site = open_site(output)?;
    let zone = match args.zone {
        None => {
            let status: SiteStatus = site.get(&["status"]).await?;
            SiteZone { time_zone: Some(status.time_zone) }
        }
        Some(zone) => {
            let time_zone = (zone != "machine").then_some(zone);
            site.post(&["time-zone"], &SiteZone { time_zone }).await?
        }
    };
    output.show(&zone, || zone.time_zone.clone().unwrap_or_default())
}

async fn list(site: &SiteClient, stream: &str, output: Output) -> Result<(), Failure> {
    let values = newest_values(site, stream).await?;
    if values.is_empty() {
        output.note(&format!("no stream with readings matches {stream}; see `weft streams`"));
    }
    let mut series = None;
    for value in &values {
        let own = (&value.stream, &value.tags);
        let is_first = series.replace(own) != Some(own);
        output.show(value, || value_lines(value, is_first))?;
    }
    Ok(())
}

async fn newest_values(site: &SiteClient, stream: &str) -> Result<Vec<ListedValue>, Failure> {
    Ok(site.get_with(&["values"], &[("stream", stream.to_owned())]).await?)
}

/// The first value of a series has the line of its sensor above it.
fn value_lines(value: &ListedValue, is_first: bool) -> String {
    let ListedValue { stream, field, tags, sensor, name, text, .. } = value;
    let mut lines = Vec::new();
    if is_first {
        let tags = if tags.is_empty() { String::new() } else { format!(" {tags}") };
        let overdue = if value.overdue { ", overdue" } else { "" };
        lines.push(format!("{sensor} ({stream}{tags}){overdue}"));
    }
    let field = if field == name { String::new() } else { format!(" ({field})") };
    let home = if value.home { ", on Home" } else { "" };
    lines.push(format!("  {name}{field}: {text}{home}"));
    Vec::from_iter(lines.iter().map(|line| foreign::line(line))).join("\n")
}

async fn set(site: &SiteClient, args: SetArgs, output: Output) -> Result<(), Failure> {
    let SetArgs { selection: Selection { stream, series }, properties } = args;
    let Properties { name, unit, kind, words, home, switch, sensor, overdue_after } = properties;
    let selector = series.selector()?;
    let is_number = kind.as_deref() == Some("number") && words.is_empty();
    let words = (!words.is_empty()).then(|| Value::from_iter(words));
    let has_words = words.is_some();
    let mut of_value = given(
        json!({ "name": name, "unit": unit, "kind": kind, "words": words, "switch": switch }),
    );
    let values = newest_values(site, &stream).await?;
    if !of_value.is_empty() && selector.fields.is_empty() {
        require_bare_value(&values, &stream)?;
    }
    // A change of the kind must not fail on the other kind's properties.
    if is_number {
        of_value.insert("words".to_owned(), Value::Null);
    } else if has_words {
        of_value.entry("kind").or_insert(Value::Null);
    }
    of_value.extend(given(json!({ "home": home.map(|choice| choice == "show") })));
    let of_sensor = given(json!({ "sensor": sensor, "overdue_after_ms": overdue_after }));

    let mut patches = if selector.fields.is_empty() {
        of_value.extend(of_sensor);
        patches(&stream, &selector, &of_value)
    } else {
        let sensor = Selector::new(selector.tags.clone(), Vec::new());
        [patches(&stream, &sensor, &of_sensor), patches(&stream, &selector, &of_value)].concat()
    };
    if has_words {
        let present: Vec<Description> = site.get(&["descriptions"]).await?;
        for patch in &mut patches {
            keep_other_words(patch, &present)?;
        }
    }
    let stored: Vec<Description> = site.post(&["descriptions"], &patches).await?;
    stored.iter().try_for_each(|one| output.show(one, || describe(one)))?;
    if !values.iter().any(|it| selector.matches_tags(&it.tags) && selector.matches_field(&it.field))
    {
        output.note(
            "warning: no newest reading has such a value, so this applies only to later ones; \
             `weft value list` shows the streams, fields and tags",
        );
    }
    Ok(())
}

/// Adds the present words of the states that the words of `patch` leave out.
fn keep_other_words(patch: &mut DescriptionPatch, present: &[Description]) -> Result<(), Failure> {
    let new = description_of(patch)?;
    let old = present.iter().find(|old| old.has_selector_of(&new));
    let (Some(old), Some(Value::Object(words))) = (old, patch.get_mut("words")) else {
        return Ok(());
    };
    for (state, word) in &old.words {
        let sent = NamedValue { text: Some(state.clone()), ..NamedValue::default() };
        if !new.words.keys().any(|named| has_state(&sent, named)) {
            words.insert(state.clone(), word.as_str().into());
        }
    }
    Ok(())
}

fn description_of(patch: &DescriptionPatch) -> Result<Description, Failure> {
    let properties = given(Value::Object(patch.clone()));
    serde_json::from_value(Value::Object(properties)).map_err(Failure::usage)
}

/// Without a field, a name or a unit reaches only a payload that is one bare value.
fn require_bare_value(values: &[ListedValue], stream: &str) -> Result<(), Failure> {
    let is_bare = |value: &ListedValue| value.stream.ends_with(&format!("/{}", value.field));
    let Some(first) = values.first() else { return Ok(()) };
    if values.iter().any(is_bare) {
        return Ok(());
    }
    let fields =
        values.iter().filter(|value| value.stream == first.stream && value.tags == first.tags);
    let fields = Vec::from_iter(fields.map(|value| value.field.as_str())).join(", ");
    Err(Failure::usage(format!("the readings of {stream} have the fields {fields}"))
        .next("choose one with --field; --sensor names the whole sensor"))
}

async fn unset(site: &SiteClient, args: UnsetArgs, output: Output) -> Result<(), Failure> {
    let UnsetArgs { selection: Selection { stream, series }, properties } = args;
    let is_named = |flag: &str| properties.is_empty() || properties.iter().any(|it| it == flag);
    let removed = PROPERTIES.iter().filter(|(flag, _)| is_named(flag));
    let removed = removed.map(|(_, member)| ((*member).to_owned(), Value::Null)).collect();
    let patches = patches(&stream, &series.selector()?, &removed);
    let all: Vec<Description> = site.get(&["descriptions"]).await?;
    for patch in &patches {
        let wanted = description_of(patch)?;
        if !all.iter().any(|stored| stored.has_selector_of(&wanted)) {
            return Err(Failure::usage(format!(
                "the site has no description of {}",
                subject(&wanted)
            ))
            .next("name stream, field and tags as `weft value descriptions` lists them"));
        }
    }
    let stored: Vec<Description> = site.post(&["descriptions"], &patches).await?;
    stored.iter().try_for_each(|one| output.show(one, || describe(one)))
}

/// The members of a JSON object that are not null.
fn given(object: Value) -> DescriptionPatch {
    let Value::Object(mut members) = object else { return DescriptionPatch::new() };
    members.retain(|_, value| !value.is_null());
    members
}

/// One patch for each field of `selector`; none without properties.
fn patches(
    stream: &str,
    selector: &Selector,
    properties: &DescriptionPatch,
) -> Vec<DescriptionPatch> {
    let patch = |field: Option<&String>| {
        let mut patch = given(json!({ "stream": stream, "tags": selector.tags, "field": field }));
        patch.extend(properties.clone());
        patch
    };
    match selector.fields.as_slice() {
        _ if properties.is_empty() => Vec::new(),
        [] => vec![patch(None)],
        fields => fields.iter().map(Some).map(patch).collect(),
    }
}

fn subject(Description { stream, field, tags, .. }: &Description) -> String {
    let tags = if tags.is_empty() { String::new() } else { format!(" {tags}") };
    let field = field.as_ref().map(|field| format!(", field {field}")).unwrap_or_default();
    format!("{stream}{tags}{field}")
}

fn describe(description: &Description) -> String {
    let Description { sensor, name, unit, kind, words, home, switch, .. } = description;
    let mut parts = Vec::from_iter(sensor.iter().map(|name| format!("sensor \"{name}\"")));
    parts.extend(description.overdue_after_ms.map(|ms| match ms {
        0 => "never overdue".to_owned(),
        ms => format!("overdue after {}", exact_span(ms)),
    }));
    parts.extend(name.iter().map(|name| format!("\"{name}\"")));
    parts.extend(unit.iter().map(|unit| format!("in {unit}")));
    parts.extend(kind.map(|kind| match kind {
        ValueKind::Number => "a number".to_owned(),
        ValueKind::State => "a state".to_owned(),
    }));
    parts.extend(words.iter().map(|(state, word)| format!("{state} is \"{word}\"")));
    parts.extend(home.map(|is_shown| if is_shown { "on Home" } else { "not on Home" }.to_owned()));
    parts.extend(switch.iter().map(|command| format!("the state of {command}")));
    let properties = if parts.is_empty() { "no description".to_owned() } else { parts.join(", ") };
    foreign::line(&format!("{}: {properties}", subject(description))).into()
}

fn parse_word(text: &str) -> Result<(String, String), String> {
    let (state, word) = text.split_once('=').ok_or("expected STATE=WORD, such as true=closed")?;
    Ok((state.trim().to_owned(), word.trim().to_owned()))
}

fn parse_overdue(text: &str) -> Result<u64, &'static str> {
    if text == "never" { Ok(0) } else { parse_span(text) }
}
