//! `weft device erase`, `retention` and `endpoint`: the readings that stay at a gateway.

use std::net::SocketAddr;

use serde_json::json;
use weft_api::{content::foreign, machine_time, time_text};
use weft_core::time::Time;
use weft_registry::{DeviceName, ErasedSpan, Retention, RetentionChange};
use weft_sdk::{Client, devices::registry::Request, internal::Internal};
use weft_site_api::reports::LostProof;
use weft_text::{
    format::{date, exact_span, time_span},
    parse::parse_start,
};

use super::{entry::parse_listen, parse_name};
use crate::{
    devices::ManageArgs,
    failure::Failure,
    output::Output,
    target::{Target, open_client},
};

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("span").required(true).multiple(true))]
pub(super) struct EraseArgs {
    /// Name of a private device, or one of its streams as DEVICE/STREAM
    #[arg(value_name = "NAME")]
    pub(super) target: String,
    /// First time of the span: a date or time in UTC, or a span before now (2h) [default: the
    /// first reading]
    #[arg(long, value_name = "TIME", group = "span", value_parser = parse_start)]
    since: Option<Time>,
    /// First time after the span, in the same forms [default: now]
    #[arg(long, value_name = "TIME", group = "span", value_parser = parse_end)]
    until: Option<Time>,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct RetentionArgs {
    /// Name of a private device
    pub(super) name: String,
    /// Age from which readings are deleted, such as 90d; or `forever` [default: show the retention
    /// and the erased spans]
    #[arg(value_name = "SPAN", value_parser = parse_retention)]
    keep_ms: Option<u64>,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
}

/// Refuses a span such as `84m`. Meant as months, it would delete nearly all readings.
fn refuse_bare_m(text: &str) -> Result<(), &'static str> {
    let number = text.trim().trim_end_matches(" ago").strip_suffix('m');
    match number.is_some_and(|number| number.trim().parse::<f64>().is_ok()) {
        true => Err("m can mean minutes or months; write min for minutes, or days such as 180d"),
        false => Ok(()),
    }
}

fn parse_end(text: &str) -> Result<Time, String> {
    refuse_bare_m(text)?;
    parse_start(text)
}

/// Returns the span in ms; 0 for `forever`.
fn parse_retention(text: &str) -> Result<u64, &'static str> {
    refuse_bare_m(text)?;
    match time_text::parse_span(text).map(|span| span.as_millis()) {
        Some(ms @ 1..) if !text.trim().starts_with('-') => Ok(ms),
        _ if text == "forever" => Ok(0),
        _ => Err("expected a span in hours, days or weeks, such as 90d, or the word forever"),
    }
}

/// A further line of an erasure at a device that is public, or that has been.
const PUBLIC_READINGS_STAY: &str = "\nnot erased the readings from the time in which the device \
    was public, which stay on the ledger";

pub(super) async fn erase(client: &Client, args: EraseArgs, output: Output) -> Result<(), Failure> {
    let EraseArgs { target, since, until, yes } = args;
    let name = target.split('/').next().unwrap_or_default().parse().map_err(Failure::usage)?;
    let gateway = client.internal();
    // A public device fails before the question.
    retention_of(&gateway, &name).await?;
    let record = gateway.device_record(&name).await?;
    let has_public = !record.private || record.was_public;
    let public = if has_public { PUBLIC_READINGS_STAY } else { "" };
    let stream = target.contains('/').then_some(target);
    let span =
        ErasedSpan::new(stream, since.unwrap_or_default(), until.unwrap_or_else(machine_time));
    let described = describe(&name, &span);
    let unproved = describe_lost_proofs(client, &name, &span).await?;
    let preview = format!(
        "erase      {described}\n\
         with them  all other readings of their messages, such as those of one SenML pack\n\
         {unproved}\n\
         kept by    earlier backups, and readers and buyers who have a copy\n\
         not erased the EPCIS events of a company, which stay in its trace store and its \
         backups{public}"
    );
    output.require_consent(yes, &preview, "Erase these readings for good?")?;
    let change = RetentionChange::erasing(span.clone());
    gateway.registry()?.send(&name, Request::Retention(change)).await?;
    output.show(&json!({ "device": name, "erased": span }), || {
        format!("erased     {described}{public}")
    })
}

pub(super) async fn retention(
    client: &Client,
    args: RetentionArgs,
    output: Output,
) -> Result<(), Failure> {
    let RetentionArgs { name, keep_ms, yes } = args;
    let name = parse_name(&name)?;
    let gateway = client.internal();
    let mut rules = retention_of(&gateway, &name).await?;
    if let Some(ms @ 1..) = keep_ms {
        let limit = date(machine_time().as_millis().saturating_sub(ms));
        let preview = format!(
            "delete     the readings of {name} before {limit}, and so on\n\
             later      old readings that share a batch with younger ones; `device erase` is exact"
        );
        output.require_consent(yes, &preview, "Delete old readings for good?")?;
    }
    if let Some(keep_ms) = keep_ms {
        let change = RetentionChange::keeping(keep_ms);
        gateway.registry()?.send(&name, Request::Retention(change)).await?;
        rules = retention_of(&gateway, &name).await?;
    }
    let (keep_ms, erased) = rules.map(|rules| (rules.keep_ms, rules.erased)).unwrap_or_default();
    output.show(&json!({ "device": name, "keep_ms": keep_ms, "erased": erased }), || {
        let keep = match keep_ms {
            None => "forever".to_owned(),
            Some(ms) if ms.is_multiple_of(86_400_000) => format!("{}d", ms / 86_400_000),
            Some(ms) => exact_span(ms),
        };
        let spans = erased.iter().map(|span| format!("\nerased     {}", describe(&name, span)));
        format!("device     {name}\nretention  {keep}{}", String::from_iter(spans))
    })
}

/// The retention and the erased spans of a device. Fails unless it has private readings.
async fn retention_of(
    gateway: &Internal<'_>,
    name: &DeviceName,
) -> Result<Option<Retention>, Failure> {
    let record = gateway.device_record(name).await?;
    if record.has_private_readings() {
        return Ok(record.retention);
    }
    let cause = format!("{name} is not private, so its gateway cannot delete its readings");
    Err(Failure::usage(cause).next("`weft device list` shows the private devices"))
}

/// The lines on the readings that stay, but lose their proof. Only a site can name them.
async fn describe_lost_proofs(
    client: &Client,
    name: &DeviceName,
    span: &ErasedSpan,
) -> Result<String, Failure> {
    let Some(site) = client.internal().site() else {
        return Ok("unproved   the other readings of their chunks, so that reports of that time \
                   fail: one day of an import, or the whole span of a backlog that arrived at once"
            .to_owned());
    };
    let all: Vec<LostProof> =
        site.post(&["devices", name.as_str(), "erasure-previews"], span).await?;
    let mut lines = String::new();
    for lost in &all {
        let times = time_span(&(Time::from_millis(lost.since)..Time::from_millis(lost.until)));
        let stream = foreign::name(&lost.stream);
        if let count @ 1.. = lost.readings {
            lines +=
                &format!("unproved   {stream} {times}: {count} other readings lose their proof\n");
        }
        if let count @ 1.. = lost.signatures {
            lines += &format!(
                "unsigned   {stream}: {count} other readings lose the signature of their sensor, \
                 so readers and buyers who demand it do not get them\n"
            );
        }
    }
    Ok(match all.is_empty() {
        true => "unproved   no other reading; a later report of the span is incomplete".to_owned(),
        false => lines + "reports    of those times will be incomplete, so write yours first",
    })
}

fn describe(name: &DeviceName, span: &ErasedSpan) -> String {
    let streams = span.stream.clone().unwrap_or_else(|| format!("all streams of {name}"));
    let times = Time::from_millis(span.since)..Time::from_millis(span.until);
    format!("{streams} {}", time_span(&times))
}

#[derive(Debug, clap::Args)]
pub(super) struct EndpointArgs {
    /// New UDP address, such as 0.0.0.0:4884 for all interfaces; shares with another port stop
    /// working
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn endpoint(
    gateway: &ManageArgs,
    args: &EndpointArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = open_client(gateway.add_to(args.target.settings()), output)?;
    let (endpoint, listen) = client.internal().reader_endpoint(args.listen).await?;
    output.show(&json!({ "gateway": endpoint, "listen": listen }), || {
        format!("listens {listen}\nreaders use --gateway {endpoint}")
    })
}
