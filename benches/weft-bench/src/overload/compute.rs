//! `weft bench overload --compute`: one account burns fuel, while others post readings.
//!
//! The account has the largest balance of the network. Each of its bodies declares the maximum
//! fuel, and its module loops until the fuel is used up.

use std::path::PathBuf;

use serde_json::{Value, json};
use tokio::{
    task::spawn_blocking,
    time::{Duration, Instant, sleep_until},
};
use wast::{Wat, parser};
use weft_api::machine_time;
use weft_cli::{
    failure::Failure,
    network::{ACCOUNTS, Network},
    output::Output,
};
use weft_core::{
    agreement::{FUEL_MAX, Party, Spec},
    digest::{BodyId, ModuleId},
    time::Span,
    tx::{AgreementProposal, CallInput, ModulePublication, Payload},
    units::Amount,
};

use super::{
    ALONE, Args, FLOOD,
    delivery::{Delivered, Delivery},
    flood::Flood,
    readings,
    shipments::Shipments,
};
use crate::{
    account::Account,
    network::open_injectors,
    stats::{hundredths, latency_table},
    testnet::Testnet,
    usage::cores,
};

/// Bodies of the attacker per second. The compute budget gains the fuel of 100 in a second.
const ATTACK_RATE: f64 = 1_000.0;

/// Readings per second, for agreements and without one.
const HONEST_RATE: f64 = 100.0;

/// Number of honest agreements.
const SHIPMENTS: usize = 100;

/// A module that proceeds at the start, and loops at a statement, whose input is longer.
const BURNER: &str = r#"(module (memory (export "memory") 1) (data (i32.const 0) "\01")
    (func (export "room") (param $length i32) (result i32)
        (loop (br_if 0 (i32.gt_u (local.get $length) (i32.const 64)))) (i32.const 16))
    (func (export "step") (export "describe") (result i64) (i64.const 12)))"#;

/// The accounts that do not attack.
struct Honest {
    shipments: Shipments,
    plain: Account,
    /// Content of a plain reading.
    text: String,
    /// For the readings of agreements, and for plain ones.
    deliveries: [Delivery; 2],
}

/// Measures the honest load without and with the attack. `file` stores the bodies of the attacker.
pub(super) async fn run(
    cluster: Testnet,
    file: PathBuf,
    args: &Args,
    output: Output,
) -> Result<(), Failure> {
    let ends = cluster.nodes.first().zip(cluster.nodes.last());
    let (entry, observed) = ends.ok_or_else(|| Failure::failed("no node"))?;
    let start = async || Delivery::start(&entry.client, &observed.client).await;
    let network = cluster.network();
    let setup = start().await?;
    let shipments = Shipments::start(network, SHIPMENTS, &setup).await?;
    let [.., (sensor, _)] = ACCOUNTS;
    let mut plain = Account::load(network, sensor)?;
    setup.apply([plain.reading("")]).await?;
    let (mut attacker, agreement) = start_burner(network, &setup).await?;
    let text = "7".repeat(args.cluster.size.bytes());
    let deliveries = [setup, start().await?];
    let mut honest = Honest { shipments, plain, text, deliveries };

    let count = readings(ATTACK_RATE, args.seconds);
    output.note(&format!("signing {count} bodies for the attack"));
    let mut burn = || attacker.call(agreement, FUEL_MAX, CallInput::Statement("".into()));
    let flood = Flood::write(file, count, |count| (0..count).map(|_| burn()).collect())?;
    output.note("posting readings without the attack");
    let [idle, plain_idle] = honest.post(args.seconds.min(ALONE)).await?;
    output.note(&format!("posting readings during an attack of {} s", args.seconds));
    let mut injectors = open_injectors(&cluster, FLOOD).await?;
    let time = Duration::from_secs(args.seconds.into());
    let replay = spawn_blocking(move || flood.replay(&mut injectors, ATTACK_RATE, time));
    let [attacked, plain_attacked] = honest.post(args.seconds).await?;
    let replayed = replay.await.map_err(Failure::failed)??;

    let value = json!({
        "event": "overload_compute", "nodes": args.cluster.nodes, "cores": cores(),
        "set": args.set, "seconds": args.seconds,
        "planned": replayed.planned,
        "sent": replayed.sent, "left_out": replayed.left_out, "fuel_per_body": FUEL_MAX,
        "agreement_readings": comparison(&idle, &attacked),
        "plain_readings": comparison(&plain_idle, &plain_attacked),
    });
    output.show(&value, || report(&value))
}

/// Publishes [`BURNER`], and starts an agreement whose only party is the attacker.
async fn start_burner(
    network: &Network,
    delivery: &Delivery,
) -> Result<(Account, BodyId), Failure> {
    let mut account = Account::load(network, "faucet.key")?;
    let text = parser::ParseBuffer::new(BURNER);
    let code = text.and_then(|text| parser::parse::<Wat<'_>>(&text)?.encode());
    let code = code.map_err(Failure::failed)?;
    let end = machine_time() + Span::from_secs(3_600);
    let spec = Spec {
        module: ModuleId::of(&code),
        parties: vec![Party { address: account.address(), must_accept: true, deposit: Amount(0) }],
        devices: Vec::new(),
        sources: Vec::new(),
        arbiters: Vec::new(),
        arbiters_required: 0,
        terms: Vec::new().into(),
        state_limit: 0,
        timers: 0,
        deadline: end,
        end,
    };
    let publication = ModulePublication { expiry: end, code: code.into() };
    delivery.apply([account.sign(Payload::ModulePublication(publication.into()))]).await?;
    let proposal = AgreementProposal { fuel: 1_000, spec };
    let proposal = account.sign(Payload::AgreementProposal(proposal.into()))?;
    let id = delivery.push(proposal, Instant::now());
    delivery.finish().await.map(|_| (account, id))
}

impl Honest {
    /// Posts both kinds of readings for `seconds`, and waits for their outcomes.
    async fn post(&mut self, seconds: u32) -> Result<[Delivered; 2], Failure> {
        let start = Instant::now();
        let [for_agreements, plain] = &self.deliveries;
        for turn in 0..readings(HONEST_RATE, seconds) {
            let due = start + Duration::from_secs_f64(turn as f64 / HONEST_RATE);
            sleep_until(due).await;
            for_agreements.push(self.shipments.reading(turn)?, due);
            plain.push(self.plain.reading(&self.text)?, due);
        }
        Ok([for_agreements.finish().await?, plain.finish().await?])
    }
}

fn comparison(idle: &Delivered, attacked: &Delivered) -> Value {
    let ratio = attacked.latencies.ms(0.99) / idle.latencies.ms(0.99).max(0.001);
    json!({
        "idle": idle.latencies.value(), "attacked": attacked.latencies.value(),
        "p99_ratio": hundredths(ratio), "repeated": attacked.repeated,
    })
}

fn report(value: &Value) -> String {
    let mut text = format!(
        "{} nodes on {} cores; one account sent {} of {} bodies with {} fuel in {} s, {} dropped\n",
        value["nodes"],
        value["cores"],
        value["sent"],
        value["planned"],
        value["fuel_per_body"],
        value["seconds"],
        value["left_out"],
    );
    for kind in ["agreement", "plain"] {
        let load = &value[format!("{kind}_readings")];
        text.push_str(&format!(
            "\n{kind} readings: p99 {} times as high, {} attached again\n{}",
            load["p99_ratio"],
            load["repeated"],
            latency_table(["idle", "attacked"].map(|stage| (stage, &load[stage]))),
        ));
    }
    text
}
