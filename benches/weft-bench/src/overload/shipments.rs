//! Shipments: agreements of the template `cold-chain` between one buyer and one seller.
//!
//! One account posts the readings of all shipments, as a gateway does.

use bytes::Bytes;
use weft_api::machine_time;
use weft_cli::{failure::Failure, network::Network};
use weft_core::{
    agreement::{Party, Source, Spec},
    digest::{BodyId, ModuleId},
    time::{Span, Time},
    tx::{AgreementProposal, CallInput, ModulePublication, Payload, SealedBody},
    units::Amount,
};
use weft_templates::{
    Proposal as _, Record as _, Template,
    cold_chain::{Profile, Terms},
};

use super::delivery::Delivery;
use crate::account::{Account, data};

/// Price of each shipment.
const PRICE: u64 = 120_000;

/// Time until the latest arrival, longer than any benchmark.
const TRIP: Span = Span::from_secs(24 * 3_600);

/// A temperature within the limits.
const COLD: &str = "4.1";

/// Active agreements.
pub(super) struct Shipments {
    sensor: Account,
    ids: Vec<BodyId>,
    fuel: u32,
}

impl Shipments {
    /// Publishes the template, and proposes and accepts `count` agreements.
    pub(super) async fn start(
        network: &Network,
        count: usize,
        delivery: &Delivery,
    ) -> Result<Self, Failure> {
        let [buyer, seller, sensor] =
            ["demo0.key", "demo1.key", "demo2.key"].map(|name| Account::load(network, name));
        let mut buyer = buyer?;
        let mut seller = seller?;
        let mut sensor = sensor?;
        let template = Template::from_name("cold-chain").expect("the template exists");
        let code = Bytes::from_static(template.code);
        let arrival = machine_time() + TRIP;
        let terms = Terms::new(Profile::Gdp2To8, PRICE, arrival.as_millis());
        let module = ModuleId::of(&code);
        let needs = terms.needs();
        let publication =
            Payload::ModulePublication(ModulePublication { expiry: arrival, code }.into());
        delivery.apply([buyer.sign(publication), seller.reading(""), sensor.reading("")]).await?;
        let parties = [(buyer.address(), PRICE), (seller.address(), 0)]
            .map(|(address, amount)| Party { address, must_accept: true, deposit: Amount(amount) });
        let propose = |number| {
            let stream = data(&stream(number), "").stream;
            let spec = Spec {
                module,
                parties: parties.into(),
                devices: Vec::new(),
                sources: vec![Source { account: sensor.address(), stream }],
                arbiters: Vec::new(),
                arbiters_required: 0,
                terms: terms.to_bytes().into(),
                state_limit: needs.state_limit,
                timers: needs.timers,
                deadline: arrival,
                end: Time::from_millis(needs.end),
            };
            buyer.sign(Payload::AgreementProposal(AgreementProposal { fuel: 0, spec }.into()))
        };
        let ids = delivery.apply((0..count).map(propose)).await?;
        let accept = |id: &BodyId| seller.call(*id, needs.fuel, CallInput::Acceptance);
        delivery.apply(ids.iter().map(accept)).await?;
        Ok(Self { sensor, ids, fuel: needs.fuel })
    }

    /// Signs a reading within the limits. The shipments take turns.
    pub(super) fn reading(&mut self, turn: usize) -> Result<SealedBody, Failure> {
        let number = turn % self.ids.len();
        let id = *self.ids.get(number).expect("the remainder is below the length");
        self.sensor.call(id, self.fuel, CallInput::Reading(data(&stream(number), COLD)))
    }
}

fn stream(number: usize) -> String {
    format!("box-{number}/temp")
}
