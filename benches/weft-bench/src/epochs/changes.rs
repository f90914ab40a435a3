//! Config changes under load: time until the new epoch, pause, and finality against a steady run.

use serde_json::{Value, json};
use tokio::time::{Duration, sleep};
use weft_cli::{failure::Failure, output::Output};

use super::{
    Measured,
    load::{Finality, Load},
};
use crate::stats::{Latencies, hundredths};
use crate::testnet::Testnet;

/// Load without a change, for each planned change. This part of the run is the bound.
const STEADY_PER_CHANGE: Duration = Duration::from_millis(500);
/// Load after each change.
const SETTLE_TIME: Duration = Duration::from_secs(1);

pub(super) async fn run(
    net: &mut Testnet,
    load: &Load,
    count: usize,
    output: Output,
) -> Result<Measured, Failure> {
    sleep(SETTLE_TIME).await;
    load.take_finality();
    sleep(STEADY_PER_CHANGE.mul_f64(count as f64)).await;
    let steady = load.take_finality();
    let mut switches = Latencies::default();
    let mut first_commits = Vec::new();
    for number in 0..count {
        let epoch = net.epoch().await?;
        let (command, validators) = plan(net, number);
        let command: Vec<&str> = command.iter().map(String::as_str).collect();
        output.note(&format!("change {}: weft {}", number + 1, command.join(" ")));
        let approved = net.approve(&command).await?;
        net.validators = validators;
        net.wait_for_end_of(epoch).await?;
        switches.record(approved.elapsed());
        first_commits.push(net.client(0).network().await?.first_commit);
        sleep(SETTLE_TIME).await;
    }
    Ok(report(&switches, &first_commits, [steady, load.take_finality()]))
}

/// `parts` are the run without changes and the run with them.
fn report(switches: &Latencies, first_commits: &[u64], parts: [Finality; 2]) -> Measured {
    let [steady, changing] = &parts;
    let mut pauses = Latencies::default();
    let at_switches = first_commits.iter().filter_map(|commit| changing.pause_before(*commit));
    at_switches.for_each(|pause| pauses.record(pause));
    let [steady_p99, p99] = parts.each_ref().map(|part| part.latencies.ms(0.99));
    let [steady_longest, longest] = parts.each_ref().map(|part| part.longest_pause().as_millis());
    let ratio = hundredths(p99 / steady_p99.max(1.0));
    let value = json!({
        "event": "committee", "switch": switches.value(), "pause": pauses.value(), "ratio": ratio,
        "longest_pause_ms": longest, "steady_longest_pause_ms": steady_longest,
        "finality": changing.latencies.value(), "steady_finality": steady.latencies.value(),
    });
    Measured { text: text(&value), value }
}

pub(crate) fn text(value: &Value) -> String {
    let figure = |path| value.pointer(path).and_then(Value::as_f64).unwrap_or_default();
    format!(
        "changes    {}; last approval to new epoch p50 {} ms, p99 {} ms\n\
         pause      between epochs p50 {} ms, max {} ms\n\
         longest    pause anywhere {} ms; without changes {} ms\n\
         finality   p99 {} ms; without changes {} ms: {}\n",
        figure("/switch/count"),
        figure("/switch/p50_ms"),
        figure("/switch/p99_ms"),
        figure("/pause/p50_ms"),
        figure("/pause/max_ms"),
        figure("/longest_pause_ms"),
        figure("/steady_longest_pause_ms"),
        figure("/finality/p99_ms"),
        figure("/steady_finality/p99_ms"),
        figure("/ratio"),
    )
}

/// The command of the change with this number, and the validators after it. Node 0 stays.
fn plan(net: &Testnet, number: usize) -> (Vec<String>, Vec<usize>) {
    let mut validators = net.validators.clone();
    let follower = (0..net.nodes.len()).find(|node| !validators.contains(node)).unwrap_or(0);
    let key = net.path(&format!("node{follower}/node.pub"));
    let remove_oldest = |all: &mut Vec<usize>| net.node(all.remove(1)).address.id.to_string();
    let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    let command = match number % 4 {
        _ if number == 0 => words(&["network", "upgrade"]),
        1 => {
            validators.push(follower);
            words(&["committee", "add", &key])
        }
        2 => words(&["committee", "remove", &remove_oldest(&mut validators)]),
        3 => {
            validators.push(follower);
            words(&["committee", "replace", &remove_oldest(&mut validators), &key])
        }
        _ => words(&["network", "set", "dust", &(1_000 + number).to_string()]),
    };
    (command, validators)
}
