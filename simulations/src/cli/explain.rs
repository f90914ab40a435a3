//! `explain`: describes a key, a fault, a value, a figure or a scenario.

use crate::{
    cli::exit::{Failure, say},
    scenario::{
        config::Engine,
        heading, keys,
        metrics::METRICS,
        read::{self, nearest},
        shipped::SHIPPED,
    },
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A key (net.rtt), a table (net), a fault (crash), a value (finality_p99_ms), a figure
    /// (fig:orphans) or a scenario [default: all values]
    topic: Option<String>,
    /// Print all keys, faults and values as a Markdown page
    #[arg(long, conflicts_with = "topic")]
    reference: bool,
}

pub(super) fn run(args: &Args) -> Result<(), Failure> {
    if args.reference {
        say(keys::reference().trim_end());
        return Ok(());
    }
    let Some(topic) = &args.topic else {
        METRICS.iter().for_each(|metric| say(line(metric)));
        return Ok(());
    };
    if let Some(id) = topic.strip_prefix("fig:") {
        return figure(id);
    }
    // A word can have several meanings: `partition` is a fault and a scenario.
    let metric = METRICS.iter().find(|metric| metric.name == topic);
    let mut lines = Vec::from_iter(metric.map(line));
    let keys = keys::all();
    lines.extend(keys.iter().filter(|key| key.matches(topic)).map(keys::Key::text));
    lines.iter().for_each(say);
    if metric.is_none() && SHIPPED.iter().any(|(name, _)| name == topic) {
        return scenario(topic);
    }
    if !lines.is_empty() {
        return Ok(());
    }
    let known = METRICS.iter().map(|metric| metric.name).chain(keys.iter().map(|key| key.path));
    let near = nearest(topic, known.chain(SHIPPED.iter().map(|(name, _)| *name)));
    let near = near.unwrap_or_default();
    Err(Failure::usage(format!("unknown topic `{topic}`; did you mean `{near}`?")))
}

fn line(metric: &crate::scenario::metrics::Metric) -> String {
    let engine = match metric.engine {
        Engine::Node => "node",
        Engine::Tangle => "tangle",
    };
    let unit = if metric.unit.is_empty() { "-" } else { metric.unit };
    format!("{:<20} {engine:<7} {unit:<8} {}", metric.name, metric.meaning)
}

fn scenario(name: &str) -> Result<(), Failure> {
    let scenario = read::open(name)?;
    say(format!("{name}: {}", heading::purpose(&scenario)));
    for spec in &scenario.figures {
        say(format!(
            "\nfig:{}  {}\n  {}",
            spec.id,
            spec.title,
            heading::render(&scenario, &spec.meaning)
        ));
    }
    say("\nexpected");
    scenario.expect.iter().for_each(|(name, bound)| say(format!("  {name} {bound}")));
    say(format!("\n  run {name}"));
    Ok(())
}

fn figure(id: &str) -> Result<(), Failure> {
    let mut ids = Vec::new();
    for (name, _) in SHIPPED {
        for spec in read::open(name)?.figures {
            if spec.id == id {
                say(format!("{}\n  {}\n  drawn by: run {name}", spec.title, spec.meaning));
                return Ok(());
            }
            ids.push(spec.id);
        }
    }
    let near = nearest(id, ids.iter().map(String::as_str)).unwrap_or_default();
    Err(Failure::usage(format!("no figure `{id}`; did you mean `fig:{near}`?")))
}
