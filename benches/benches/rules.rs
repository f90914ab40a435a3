//! Question: how long does a step of the template `cold-chain` take, and does any module take more
//! time than the compute budget charges for it?
//!
//! Targets: 10 readings in 15 us, 1,000 readings in 0.5 ms, loading the template in 200 us.
//!
//! An element of each throughput is one fuel that the budget charges. The budget gains 100 million
//! fuel per second, so invariant A6 (at most 3 times the time of the fuel) requires 33 Melem/s.

use std::time::Duration;

use criterion::{
    BenchmarkGroup, Criterion, Throughput, criterion_group, criterion_main, measurement::WallTime,
};
use wast::{Wat, parser};
use weft_benches::issuer;
use weft_core::{
    address::Address,
    agreement::{
        Action, Agreement, Answer, ComputeBudget, Event, FUEL_MAX, Member, Origin, Party, Spec,
        Step,
    },
    codec::Decode as _,
    digest::{BodyId, ModuleId},
    keys::Sign as _,
    market::batch::{Chunk, Reading},
    time::{Span, Time},
    tx::ContentType,
    units::{Amount, CommitIndex},
};
use weft_templates::{
    Proposal as _, Record as _, Template,
    cold_chain::{Profile, Terms},
};
use weft_vm::{Entry, Fault, Module, instrument};

const START: Time = Time::from_millis(1_800_000_000_000);

/// Time between two readings, in s.
const INTERVAL_S: u64 = 60;

/// Links all words of the memory to one cycle in a scattered order, so that each load waits.
const CYCLE: &str = "(loop
    (i32.store (local.get $x) (local.tee $x (i32.and (i32.const 0x3fffc)
        (i32.add (i32.mul (local.get $x) (i32.const 1229)) (i32.const 49408)))))
    (br_if 0 (local.get $x)))";

fn cold_chain(criterion: &mut Criterion) {
    let code = Template::from_name("cold-chain").expect("the template exists").code;
    let module = load(code);
    let mut group = criterion.benchmark_group("cold-chain");
    let agreement = started(&module, ModuleId::of(code));
    for count in [10, 1_000] {
        let time = |number| START + Span::from_secs(number * INTERVAL_S);
        let reading = |number| Reading {
            time: time(number),
            content_type: ContentType::TEXT,
            bytes: format!("4.{}", number % 10).into(),
        };
        let chunk = Chunk::new((1..=count).map(reading).collect()).expect("a small chunk");
        let origin = Origin::Live;
        let by = Member::Other;
        let posted = time(count);
        let event = Event::Readings { source: 0, origin, by, posted, chunk };
        let input = agreement.input(posted, &event);
        let (answer, fuel) = answer(&module, &input);
        let is_silent = matches!(&answer, Answer::Proceed { effects, .. } if effects.is_empty());
        assert!(is_silent, "all readings count and keep the limits: {answer:?}");
        println!("cold-chain/{count} readings: {fuel} fuel");
        measure_call(&mut group, &format!("{count} readings"), &module, &input);
    }
    measure_load(&mut group, "load", code);
    group.finish();
}

/// Calls without work: the time of new memory and of an instance.
fn calls(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("call");
    for (name, pages, fields) in [
        ("1 page", 1, String::new()),
        ("4 pages", 4, String::new()),
        ("4 pages and all limits", 4, largest_instance()),
    ] {
        measure_call(&mut group, name, &load(&code(pages, "", &fields)), &[]);
    }
    group.finish();
}

/// Endless loops of the slowest operators.
fn operators(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("operator");
    let callee =
        "(func $f) (func $g (local i64) (call $f)) (table 1 funcref) (elem (i32.const 0) $f)";
    for (name, setup, operators) in [
        ("addition", "", "local.get $x i32.add"),
        ("multiplication", "", "local.get $x i32.mul"),
        ("division", "(local.set $x (i32.const 1))", "local.get $x i32.div_s"),
        ("bit count", "", "i32.popcnt"),
        ("dependent loads", CYCLE, "i32.load"),
        ("memory.grow", "", "memory.grow"),
        ("nested call", "", "call $g"),
        ("indirect call", "", "(call_indirect (local.get $x))"),
    ] {
        let body = format!("{operators} ").repeat(200);
        let step = format!("{setup} (loop local.get $y {body} local.set $y br 0)");
        let module = load(&code(4, &step, callee));
        assert_eq!(module.call(Entry::Step, &[], FUEL_MAX).output, Err(Fault::Fuel), "{name}");
        measure_call(&mut group, name, &module, &[]);
    }
    group.finish();
}

/// Code that is slow to check and to compile for its size.
fn loads(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("load");
    let wide = format!("(func $w (param {}))", "i64 ".repeat(32));
    let sums = |count| "(local.set $x (i32.add (local.get $x) (local.get $y)))".repeat(count);
    for (name, step, fields) in [
        ("empty", String::new(), String::new()),
        ("little arithmetic", sums(200), String::new()),
        ("arithmetic", sums(2300), String::new()),
        ("nested blocks", "block ".repeat(5400) + &"end ".repeat(5400), String::new()),
        ("unreachable calls", "unreachable ".to_owned() + &"call $w ".repeat(8000), wide),
        ("locals", String::new(), format!("(func (local {}))", "i64 ".repeat(992)).repeat(250)),
        ("types", String::new(), "(type (func))".repeat(254)),
    ] {
        let code = code(1, &step, &fields);
        measure_load(&mut group, name, &code);
        group.throughput(Throughput::Elements(ComputeBudget::load_cost(code.len())));
        group.bench_function(format!("publish {name}"), |bench| bench.iter(|| instrument(&code)));
    }
    group.finish();
}

fn measure_call(
    group: &mut BenchmarkGroup<'_, WallTime>,
    name: &str,
    module: &Module,
    input: &[u8],
) {
    let call = || module.call(Entry::Step, input, FUEL_MAX);
    group.throughput(Throughput::Elements(ComputeBudget::call_cost(call().fuel_used, input.len())));
    group.bench_function(name, |bench| bench.iter(call));
}

fn measure_load(group: &mut BenchmarkGroup<'_, WallTime>, name: &str, code: &[u8]) {
    let stored = instrument(code).expect("the code is valid");
    group.throughput(Throughput::Elements(ComputeBudget::load_cost(stored.len())));
    group.bench_function(name, |bench| bench.iter(|| Module::load(&stored)));
}

/// An agreement with the profile `gdp-2-8`, after its start.
fn started(module: &Module, id: ModuleId) -> Agreement {
    let arrival = START + Span::from_secs(2_000 * INTERVAL_S);
    let terms = Terms::new(Profile::Gdp2To8, 1, arrival.as_millis());
    let party = |number| Party {
        address: Address::of(issuer(number).public_key().id()),
        must_accept: true,
        deposit: Amount(1),
    };
    let spec = Spec {
        module: id,
        parties: vec![party(0), party(1)],
        devices: Vec::new(),
        sources: Vec::new(),
        arbiters: Vec::new(),
        arbiters_required: 0,
        terms: terms.to_bytes().into(),
        state_limit: terms.needs().state_limit,
        timers: terms.needs().timers,
        deadline: START,
        end: Time::from_millis(terms.needs().end),
    };
    let commit = CommitIndex(1);
    let body = Some(BodyId([1; 32]));
    let step = |action| Step { commit, time: START, body, action };
    let proposal = step(Action::Propose { spec: spec.into(), bond: Amount::ZERO });
    let mut agreement = Agreement::proposed(&proposal).expect("the step is a proposal");
    for party in 0..2 {
        agreement.apply(&step(Action::Accept(party))).expect("each party accepts once");
    }
    let (answer, fuel) = answer(module, &agreement.input(START, &Event::Start));
    let start = Action::Run { event: Event::Start, fuel, answer };
    agreement.apply(&step(start)).expect("the template accepts the terms");
    agreement
}

fn answer(module: &Module, input: &[u8]) -> (Answer, u32) {
    let run = module.call(Entry::Step, input, FUEL_MAX);
    let bytes = run.output.expect("the fuel of one body is enough");
    (Answer::from_bytes(&bytes).expect("the template gives valid answers"), run.fuel_used)
}

fn load(code: &[u8]) -> Module {
    instrument(code).and_then(|stored| Module::load(&stored)).expect("the code is valid")
}

fn largest_instance() -> String {
    let elements = format!("(elem (i32.const 0) {})", "0 ".repeat(16));
    let data = format!("(data (i32.const 0) \"{}\")", "x".repeat(180));
    let segments = format!("{elements} {data} (global (mut i64) (i64.const 1))").repeat(64);
    format!("(table 1024 funcref) {} {segments}", "(func)".repeat(254))
}

fn code(pages: u32, step: &str, fields: &str) -> Vec<u8> {
    let text = format!(
        r#"(module (memory (export "memory") {pages})
            (func (export "room") (param i32) (result i32) i32.const 0)
            (func (export "step") (export "describe") (result i64) (local $x i32) (local $y i32)
                {step} i64.const 0)
            {fields})"#
    );
    let text = parser::ParseBuffer::new(&text);
    text.and_then(|text| parser::parse::<Wat<'_>>(&text)?.encode()).expect("the text is valid")
}

criterion_group! {
    name = benches;
    config = Criterion::default()
        .sample_size(20)
        .warm_up_time(Duration::from_millis(300))
        .measurement_time(Duration::from_secs(2));
    targets = cold_chain, calls, operators, loads
}
criterion_main!(benches);
