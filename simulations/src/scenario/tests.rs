//! Tests of scenario errors, overrides and reproducibility.

use super::{
    campaign::{self, Stop, Unwatched},
    chart,
    config::Scenario,
    heading, overrides,
    plan::{Plan, Shard},
    read, shipped,
};

const SMALL: &str = r#"
[scenario]
name = "small"
engine = "tangle"

[run]
seeds = 3

[tangle]
transactions = 6_000
rate = 20.0

[tangle.record]
cool_down = 20.0
points = 20

[sweep]
"tangle.parents" = [2, 3]

[[figure]]
id = "small"
x = "tangle.parents"
y = ["tips"]
theory = ["tips_theory"]
"#;

fn error(text: &str) -> String {
    read::parse("my.toml", text).unwrap_err().to_string()
}

pub(super) fn node(text: &str) -> String {
    format!("[scenario]\nname = \"x\"\n{text}")
}

#[test]
fn transport_keys_are_read_from_files_and_overrides() {
    let text = "[net]\nloss = 0.01\nloss_burst = 2.5\nlink_bytes_per_ms = 250\nqueue_ms = 40\n";
    let scenario = read::parse("my.toml", &node(text)).unwrap();
    let scenario = overrides::set(&scenario, "net.window", &overrides::value("false")).unwrap();
    let written = read::parse("again.toml", &scenario.text().unwrap()).unwrap();
    let plan = Plan::new(written).unwrap();
    let net = plan.points[0].scenario.net.as_ref().unwrap();
    let (rate, transport) = (net.link_bytes_per_ms, net.transport());
    assert_eq!((rate, transport.queue.map(|queue| queue.as_millis())), (Some(250), Some(40)));
    assert_eq!((transport.loss_burst_permille, transport.window), (2_500, false));
    for (text, cause) in [
        ("window = 1", "my.toml:4: invalid type: integer `1`, expected a boolean"),
        ("link_bytes_per_ms = 0", "net.link_bytes_per_ms is 0: from 1 to"),
        ("queue_m = 1", "my.toml:4: unknown key `queue_m`; did you mean `queue_ms`?"),
    ] {
        let error = error(&node(&format!("[net]\n{text}\n")));
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn the_protocol_is_a_key_of_nodes_as_well_as_of_the_sweep() {
    let parse = |text| read::parse("my.toml", &node(text)).unwrap();
    let scenario = parse("[nodes]\nprotocol = 2\n");
    assert_eq!(scenario.nodes.as_ref().unwrap().protocol, Some(2));
    let swept = Plan::new(parse("[sweep]\n'nodes.protocol' = [2]\n")).unwrap();
    assert_eq!(swept.points[0].scenario.nodes, scenario.nodes);
    assert_eq!(overrides::set(&parse(""), "protocol", &overrides::value("2")), Ok(scenario));
    for (text, cause) in [
        ("[nodes]\nprotocol = 0", "nodes.protocol is 0: from 1 to"),
        ("[nodes]\nprotocl = 2", "my.toml:4: unknown key `protocl`; did you mean `protocol`?"),
        ("[load]\nprotocol = 2", "my.toml:4: select the protocol under [nodes]"),
    ] {
        let error = error(&node(text));
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn unknown_key_error_names_file_line_and_suggestion() {
    assert_eq!(
        error(&node("[net]\njitter_ms = 5\nlos = 0.02\n")),
        "my.toml:5: unknown key `los`; did you mean `loss`?"
    );
    assert_eq!(
        error(&node("[lod]\ntps = 5\n")),
        "my.toml:3: unknown key `lod`; did you mean `load`?"
    );
    assert_eq!(
        error("[scenario]\nname = \"x\"\nengine = \"nodes\"\n"),
        "my.toml:3: unknown value `nodes`; did you mean `node`?"
    );
    assert_eq!(
        error("[scenario]\nname = \"x\"\nengine = \"tangle\"\n[tangle.delay]\nmeen = 2.0\n"),
        "my.toml:5: unknown key `meen`; did you mean `mean`?"
    );
}

#[test]
fn other_mistakes_are_reported() {
    let of_other = error("[scenario]\nname = \"x\"\nengine = \"tangle\"\n[net]\nloss = 0.1\n");
    assert!(of_other.contains("`net` belongs to the engine \"node\""), "{of_other}");
    assert!(
        error(&node("[time]\nduration = \"5\"\n")).contains("my.toml:4: `5` is not a duration")
    );
    assert!(error(&node("[expect]\njian = \">1\"\n")).contains("did you mean `jain`?"));
    assert!(error(&node("[net]\nloss = 0.9\n")).contains("net.loss is 0.9: from 0 to 0.5"));
    assert!(error(&node("[sweep]\n\"load.tsp\" = [1]\n")).contains("did you mean `load.tps`?"));
    assert!(error("[scenario]\nname = \"../x\"\n").contains("letters, digits and dashes"));
    let fault = "[[fault]]\nkind = \"crash\"\nnodes = [\"v9\"]\n";
    assert!(error(&node(fault)).contains("no node `v9`: there are v0 to v3"));
    assert!(read::open("throughput-lod").unwrap_err().what.contains("`throughput-load`"));
}

#[test]
fn override_requires_an_existing_parameter() {
    let scenario = read::open("first-look").unwrap();
    let set = |path: &str, value: &str| {
        overrides::set(&scenario, path, &overrides::value(value)).map_err(|bad| bad.to_string())
    };
    assert_eq!(set("net.loss", "0.02").unwrap().net.unwrap().loss, 0.02);
    assert_eq!(set("tps", "50").unwrap().load.unwrap().tps, 50.0);
    assert_eq!(set("nodes", "7").unwrap().nodes.unwrap().validators, 7);
    assert_eq!(set("time.duration", "9s").unwrap().time.unwrap().duration.to_string(), "9s");
    assert_eq!(
        set("net.los", "1").unwrap_err(),
        "net.los=1: no parameter `net.los`; did you mean `net.loss`?"
    );
    assert!(set("load.tps", "many").unwrap_err().contains("load.tps=\"many\": invalid type"));
    assert!(set("net.loss", "2").unwrap_err().contains("from 0 to 0.5"));
    let mut costs = set("costs.source", "").unwrap().costs.unwrap();
    assert_eq!(costs.verify_us, 0);
    assert!(costs.line().starts_with("only the network"));
    costs.verify_us = 7;
    assert!(costs.line().starts_with("costs of the scenario: verify 7 us"));
}

#[test]
fn shipped_scenarios_are_complete() {
    for (name, _) in shipped::SHIPPED {
        let scenario = read::open(name).unwrap();
        assert_eq!(scenario.scenario.name, *name);
        assert!(!scenario.expect.is_empty() && !scenario.figures.is_empty(), "{name}");
        assert!(!scenario.scenario.purpose.is_empty() && !scenario.scenario.runtime.is_empty());
        let plan = Plan::new(scenario.clone()).unwrap();
        assert!(!plan.jobs.is_empty());
        for spec in &scenario.figures {
            assert!(!spec.meaning.is_empty(), "{name}: {}", spec.id);
        }
    }
}

#[test]
fn written_scenario_is_read_unchanged() {
    for (name, _) in shipped::SHIPPED {
        let scenario = read::open(name).unwrap();
        let text = scenario.text().unwrap();
        let again: Scenario = read::parse("config.toml", &text).unwrap();
        assert_eq!(again, scenario, "{name}");
    }
}

/// Output files that must be reproducible.
fn written(plan: &Plan, samples: &[super::sample::Sample]) -> Vec<Vec<u8>> {
    let figures = chart::figures(plan, samples, "again");
    let table = crate::report::table::table(&figures).unwrap();
    let plots = figures.figures.iter().map(|figure| crate::report::plot::svg(figure).unwrap());
    std::iter::once(table).chain(plots.map(String::into_bytes)).collect()
}

#[test]
fn output_does_not_depend_on_threads_and_shards() {
    let plan = Plan::new(read::parse("small.toml", SMALL).unwrap()).unwrap();
    let stop = Stop::new();
    let on = |threads: usize, shard: Shard| {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().unwrap();
        pool.install(|| campaign::run(&plan, &plan.shard(shard), &stop, &Unwatched))
    };
    let whole = on(1, Shard::WHOLE);
    assert_eq!(whole.len(), 6);
    assert_eq!(whole, on(2, Shard::WHOLE));
    let shards = ["1/3", "2/3", "0/3"].map(|shard| on(2, shard.parse().unwrap()));
    // Round trip through the stored format.
    let kept = serde_json::to_vec(&shards.concat()).unwrap();
    let apart: Vec<super::sample::Sample> = serde_json::from_slice(&kept).unwrap();
    assert_eq!(written(&plan, &whole), written(&plan, &apart));
    let table = written(&plan, &whole).remove(0);
    assert!(String::from_utf8(table).unwrap().contains("simulated,small,tips,3,"));
}

#[test]
fn node_runs_do_not_depend_on_the_number_of_threads() {
    let text = node("[time]\nduration = \"3s\"\nwarmup = \"1s\"\n[run]\nseeds = 2\n");
    let plan = Plan::new(read::parse("nodes.toml", &text).unwrap()).unwrap();
    let on = |threads: usize| {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().unwrap();
        pool.install(|| campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched))
    };
    let (one, two) = (on(1), on(2));
    assert_eq!(one, two);
    for sample in &one {
        assert_eq!(sample.detail, "");
        assert!(sample.values["final_tps"] > 20.0 && !sample.tails["finality"].is_empty());
    }
    assert!(one[0].dag.is_some() && one[1].dag.is_none(), "only the first run has an excerpt");
}

#[test]
fn journal_lists_events_in_order() {
    let text = node("[time]\nduration = \"3s\"\nwarmup = \"1s\"\n");
    let scenario = read::parse("nodes.toml", &text).unwrap();
    let plan = Plan { journal: true, ..Plan::new(scenario).unwrap() };
    let run = || campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched).remove(0).journal;
    let journal = run();
    assert_eq!(journal, run());
    let lines: Vec<serde_json::Value> =
        journal.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.is_sorted_by_key(|line| line["at_ms"].as_u64().unwrap()));
    let of = |kind| lines.iter().filter(move |line| line["event"] == kind);
    let is_attached = |tx: &serde_json::Value| of("attached").any(|line| line["tx"] == *tx);
    assert!(of("submitted").count() > 50 && of("submitted").all(|line| is_attached(&line["tx"])));
    assert!(of("committed").any(|line| line["bodies"][0]["outcome"] == "Applied"));
}

#[test]
fn interrupted_campaign_reports_missing_runs() {
    let plan = Plan::new(read::parse("small.toml", SMALL).unwrap()).unwrap();
    let stop = Stop::new();
    stop.ask();
    let samples = campaign::run(&plan, &plan.jobs, &stop, &Unwatched);
    let figures = chart::figures(&plan, &samples, "again");
    assert!(samples.is_empty());
    assert!(figures.figures[0].caption.seeds.contains("6 of 6 runs missing"));
    assert_eq!(figures.expectations[0].found, "only 0 of 6 runs");
}

#[test]
fn expectations_are_evaluated_at_their_points() {
    let text = format!(
        "{SMALL}\n[expect]\noutcome = \"pass\"\n\"tips@tangle.parents=2\" = \"1..2\"\n\
         orphans = \"<0.5\"\nblock_parents = \">0\"\n\
         tips = \">1.1 * tips@tangle.parents=3\"\n"
    );
    let plan = Plan::new(read::parse("small.toml", &text).unwrap()).unwrap();
    let samples = campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched);
    let figures = chart::figures(&plan, &samples, "again");
    let holds = |text: &str| {
        let of_text =
            figures.expectations.iter().filter(|expectation| expectation.text.starts_with(text));
        of_text.map(|expectation| expectation.is_met).collect::<Vec<_>>()
    };
    assert_eq!(holds("outcome"), [true]);
    assert_eq!(holds("tips 1..2 at tangle.parents=2"), [false]);
    assert_eq!(holds("orphans"), [true, true]);
    assert_eq!(holds("block_parents"), [false, false], "no run has this value");
    assert_eq!(holds("tips >1.1"), [true, false]);
}

#[test]
fn a_set_parameter_replaces_its_sweep() {
    let wire = read::open("wire").unwrap();
    for path in ["nodes.validators", "validators", "nodes"] {
        let fixed = overrides::fix(&wire, &[(path.to_owned(), overrides::value("4"))]).unwrap();
        let conditional = Vec::from_iter(fixed.expect.keys().filter(|key| key.contains('@')));
        assert_eq!(conditional, ["wire_ratio@nodes.validators=4"]);
        assert_eq!(fixed.sweep["nodes.validators"], [overrides::value("4")]);
        assert!(fixed.figures[0].meaning.contains("[not checked in this run]"));
        Plan::new(fixed).unwrap();
    }
}

pub(super) fn figures_of(text: &str) -> crate::report::figures::Figures {
    let plan = Plan::new(read::parse("my.toml", text).unwrap()).unwrap();
    chart::figures(&plan, &campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched), "again")
}

#[test]
fn order_of_overrides_does_not_matter() {
    let sets = [("duration", "2s"), ("warmup", "1s"), ("verify_us", "9"), ("source", "costs.toml")];
    let mut sets = sets.map(|(path, value)| (path.to_owned(), overrides::value(value)));
    let scenario = read::open("first-look").unwrap();
    let forward = overrides::fix(&scenario, &sets).unwrap();
    sets.reverse();
    assert_eq!(forward, overrides::fix(&scenario, &sets).unwrap());
    assert_eq!(forward.costs.unwrap().verify_us, 9);
}

#[test]
fn caption_shows_the_verdicts_of_its_claims_and_measurements() {
    let caption = |bound: &str, measured: f64| {
        let figures = figures_of(&format!(
            "{SMALL}meaning = 'As predicted {{expect tips}}.'\n[expect]\ntips = '{bound}'\n\
             [[measured]]\nfigure = 'small'\nx = 2\ny = {measured}\n"
        ));
        let misses = figures.expectations.iter().filter(|result| !result.is_met).count();
        (figures.figures[0].caption.meaning.clone(), misses)
    };
    let (text, misses) = caption("0.9..1.1 * tips_theory", 40.0);
    assert!(misses == 0 && text.starts_with("As predicted [expected tips 0.9..1.1"), "{text}");
    assert!(text.contains("[expected simulated / measured 0.7..1.3"), "{text}");
    let (text, misses) = caption("<35", 149.0);
    assert!(misses == 2 && text.starts_with("As predicted [MISSED: tips <35 at"), "{text}");
    assert!(text.contains("[MISSED: tips 0.7..1.3 * the measured 149"), "{text}");
}

/// The mean of a value in a scenario without a sweep.
pub(super) fn value(figures: &crate::report::figures::Figures, name: &str) -> f64 {
    figures.values.iter().find(|value| value.name == name).unwrap().mean
}

fn load(waits: bool, tps: f64, posters: u32) -> crate::report::figures::Figures {
    figures_of(&node(&format!(
        "[time]\nduration = '{}ms'\nwarmup = '100ms'\n[nodes]\nvalidators = 1\n\
         [load]\nwaits = {waits}\ntps = {tps}\nposters = {posters}\n",
        100.0 + (2e6 / tps).max(1_000.0),
    )))
}

#[test]
fn nodes_get_the_stated_load() {
    for (waits, tps, posters) in
        [(false, 6e3, 8), (false, 2e3, 1), (false, 500.0, 1_000), (true, 2e3, 16), (true, 100.0, 3)]
    {
        let figures = load(waits, tps, posters);
        assert_eq!((value(&figures, "stated_tps"), figures.notes.len()), (tps, 1));
        for name in ["offered_tps", "posted_tps", "accepted_tps"] {
            // Three standard deviations of at least 2,000 bodies.
            let ratio = value(&figures, name) / tps;
            assert!((ratio - 1.0).abs() < 0.067, "{waits} {tps} {posters}: {name} {ratio}");
        }
    }
}

#[test]
fn closed_loop_that_cannot_offer_its_load_is_reported() {
    let figures = load(true, 2e3, 1);
    assert!(figures.notes[1].contains("of the stated 2000 tx/s"), "{:?}", figures.notes);
}

#[test]
fn a_delay_is_an_axis_and_a_column_as_one_number_or_as_an_equal_pair() {
    let text = node(
        "[time]\nduration = '3s'\nwarmup = '1s'\n[sweep]\n'net.delay_ms' = [10, [80, 80]]\n\
         'load.tps' = [20]\n[[figure]]\nid = 'd'\nx = 'net.delay_ms'\ny = ['finality_p50_ms']\n",
    );
    let plan = Plan::new(read::parse("my.toml", &text).unwrap()).unwrap();
    let samples = campaign::run(&plan, &plan.jobs, &Stop::new(), &Unwatched);
    assert!(samples[1].values["finality_p50_ms"] > 2.0 * samples[0].values["finality_p50_ms"]);
    let metrics = String::from_utf8(written(&plan, &samples).remove(0)).unwrap();
    assert!(metrics.contains("simulated,d,finality_p50_ms tps=20,80,"), "{metrics}");
    let points = String::from_utf8(super::points::table(&plan, &samples).unwrap()).unwrap();
    assert!(points.starts_with("load.tps,net.delay_ms,stated_tps,"), "{points}");
    assert!(points.contains("\n20,10,20,") && points.lines().count() == 3, "{points}");
    assert!(error(&node("[net]\ndelay_ms = -1\n")).contains("a whole number such as 50"));
}

#[test]
fn a_heading_states_each_changed_parameter_once() {
    let sets = [("sensors", "20000"), ("loss", "0.01"), ("window", "false")];
    let sets = sets.map(|(path, value)| (path.to_owned(), overrides::value(value)));
    let mut scenario = overrides::fix(&read::open("fleet").unwrap(), &sets).unwrap();
    heading::cite_changes(&mut scenario, sets.iter().map(|(path, _)| path));
    assert_eq!(
        heading::purpose(&scenario),
        "What do 7 validators need for 20000 sensors with one reading every 60s? \
         Changed: net.loss = 0.01; net.window = false."
    );
    for (name, _) in shipped::SHIPPED {
        assert!(!heading::purpose(&read::open(name).unwrap()).contains('{'), "{name}");
    }
}

#[test]
fn the_excerpt_of_a_partition_shows_both_sides_around_the_fault() {
    let fault = "[[fault]]\nkind = 'partition'\nnodes = ['v3']\nat = '4s'\n";
    let text = node(&format!("[time]\nduration = '8s'\nwarmup = '1s'\n{fault}"));
    let dag = figures_of(&text).dag.unwrap();
    for (name, continues) in
        [("commits v0", true), ("commits v3", false), ("at v1", true), ("at v3, fault", true)]
    {
        let row = dag.vertices.iter().filter(|vertex| dag.lanes[vertex.lane] == name);
        assert!(row.clone().any(|vertex| vertex.at < 4_000.0), "{name}");
        assert_eq!(row.clone().any(|vertex| vertex.at > 7_000.0), continues, "{name}");
    }
}
