//! Each setting without effect is refused with its cause, and accepted once it has an effect.

use crate::scenario::{plan::Plan, read};

fn error(engine: &str, text: &str) -> Option<String> {
    let text = format!("scenario = {{ name = \"x\", engine = \"{engine}\" }}\n{text}");
    read::parse("x.toml", &text.replace(" | ", "\n")).and_then(Plan::new).err().map(|bad| bad.what)
}

/// Each line has the lines of a scenario, `=>`, and a part of its error or `ok`.
fn assert_all(engine: &str, cases: &str) {
    for case in cases.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (text, expected) = case.split_once(" => ").unwrap();
        match error(engine, text) {
            Some(what) => assert!(expected != "ok" && what.contains(expected), "{text}: {what}"),
            None => assert_eq!(expected, "ok", "{text}"),
        }
    }
}

#[test]
fn faults_happen_as_written() {
    let cases = [
        ("crash", "'v0'", "at = '19s'", "ok"),
        ("crash", "'v0'", "at = '20s'", "begins at 20s, and the load ends at 20s; begin earlier"),
        ("crash", "'v3-v0'", "at = '1s'", "write `v0-v3`"),
        ("crash", "", "at = '1s'", "names no node"),
        ("crash", "'v0'", "at = '5s', until = '5s'", "is not after the begin"),
        ("crash", "'v0'", "until = '21s'", "ends with the load at 20s"),
        ("crash", "'v0'", "every = '2s'", "only churn has a cycle"),
        ("silent", "'v0'", "until = '5s'", "stays one"),
        ("partition", "'v0-v3'", "at = '1s'", "from no other node"),
        ("partition", "'v0-v2'", "at = '1s'", "ok"),
        ("churn", "'v0-v3'", "every = '30s'", "node 2 has no whole outage"),
        ("churn", "'v0-v3'", "every = '8s'", "ok"),
    ];
    for (kind, nodes, rest, expected) in cases {
        let fault = format!("fault = [{{ kind = '{kind}', nodes = [{nodes}], {rest} }}]");
        assert_all("node", &format!("{fault} => {expected}"));
    }
}

#[test]
fn parameters_have_an_effect_at_some_point() {
    let of_nodes = "
        net.delay_ms = [100, 10] => write [10, 100]
        net = { rtt = 'wan10.csv', delay_ms = [1, 2] } => net.rtt gives the delays
        nodes.validators = 1 | net.loss = 0.1 => net.loss has no effect, because a single node
        net.queue_ms = 50 => no link or uplink has a limit
        net.queue_ms = 50 | sweep.uplink_bytes_per_ms = [0, 250] => ok
        net.loss_burst = 3 => net.loss is 0
        nodes.links = 3 => nodes.followers is 0
        nodes = { followers = 1, links = 5 } => exceeds nodes.validators
        nodes.round_min = '90ms' => ok
        nodes.round_min = '90ms' | sweep.protocol = [8] => no such round time
        time.warmup = '20s' => raise time.duration
        load.spam_tps = 5 => load.spammers is 0
        load.spam_tps = 5 | sweep.spammers = [0, 1] => ok
        sweep.spam_factor = [10, 20] => load.spam_factor has no effect
        load = { spammers = 1, spam_tps = 5, spam_factor = 2 } => spam_tps gives the rate
        load.owns = 5 => load.waits is true
        load.client_every = '1s' => load.clients is 0
        costs.cores = 4 => are 0
        costs.verify_us = -5 => write 0 or more
        costs.source = 'costs.toml' | fleet = {} | load.tps = 5 => [fleet] replaces
        costs.source = 'costs.toml' | fleet.sensors = 2 => fewer than 10 readings
        fleet = {} => set costs.source
        sweep.seeds = [1, 2] => under [run]
        sweep.tps = [5, 5.0] => equal points
        sweep = { tps = [5], 'load.tps' = [6] } => is the same parameter";
    assert_all("node", of_nodes);
    let of_tangle = "
        fleet = {} => belongs to the engine
        tangle.selection.alpha = 0.5 => rule is \"uniform\"
        tangle.validators.tips = 5 => count is 0
        tangle.validators = { count = 4, tips = 5 } => ok
        tangle.validators = { count = 4, tips = 5, slice = 'all' } => the slice
        tangle.attack.share = 0.1 => kind is \"none\"
        tangle.record.horizon = 10.0 => sampled is 0";
    assert_all("tangle", of_tangle);
}

#[test]
fn expectations_figures_and_measurements_refer_to_something() {
    let cases = "
        expect.'jain@tps=5' = '>0.9' => ok
        expect.'jain@load.tps=7' = '>0.9' => use one of 5, 6
        expect.'jain@net.loss=0' = '>0.9' => is not swept
        expect.jain = '>1 * jain@load.tps=7' => use one of 5, 6
        expect.jain = '2..1' => the lower bound first
        expect.finality = '<1' => is no single number
        expect.measured = '<2' => there is no [[measured]]
        figure = [{ id = 'a', y = ['finality_rate'] }] => set view = \"time\"
        figure = [{ id = 'a', y = ['jain'] }] => `x` is missing
        figure = [{ id = 'a', y = ['jain'], x = 'net.loss' }] => is not swept
        figure = [{ id = 'a', y = ['jain'], x = 'tps', log = ['z'] }] => is no axis
        figure = [{ id = 'a', y = ['jain'], x = 'tps', meaning = '{expect jain}' }] => cites `jain`
        figure = [{ id = 'a', y = ['tips'], x = 'tps', view = 'time' }] => `x` has no effect
        measured = [{ figure = 'a', x = 5, y = 1 }] => no figure `a`
        FIGURE | measured = [{ figure = 'a', name = 'p50, real', x = 5, y = 1 }] => ok
        FIGURE | measured = [{ figure = 'a', name = 'p50, real', x = 7, y = 1 }] => use one of
        FIGURE | measured = [{ figure = 'a', name = 'real', x = 5, y = 1 }] => exactly one of";
    let figure = "figure = [{ id = 'a', x = 'tps', y = ['finality_p50_ms', 'finality_p99_ms'] }]";
    for case in cases.replace("FIGURE", figure).lines().skip(1) {
        assert_all("node", &format!("sweep.'load.tps' = [5, 6] | {}", case.trim()));
    }
}
