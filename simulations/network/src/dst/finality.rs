//! Plans with a committee: all kinds of faults, and up to f Byzantine validators.

use weft_core::{epoch::PROTOCOL_NEWEST, time::Span};

use super::{
    chaos,
    plan::{self, CampaignKind, Options, Plan, PlannedFault, Sensor},
    sale::Sale,
};
use crate::{
    kernel::random::{Dice, Seed},
    world::{
        Links, Posting,
        byzantine_validator::Behaviour,
        faults::Fault,
        operators::{Change, Proposal},
    },
};

/// Time during which clients and sensors create bodies.
const LOAD: Span = Span::from_secs(30);

/// Time under load after an outage of the ledger.
const REST: Span = Span::from_secs(5);

/// Time by which all faults have ended.
const CHAOS: Span = Span::from_secs(25);

/// Time after the load within which everything must be final.
const PATIENCE: Span = Span::from_secs(120);

/// Factor by which the clients of sites are slower, so that faults also meet a network at rest.
const SITE_SLOWDOWN: u64 = 15;

/// Longest mean time between two bodies of a poster that is not at a site.
const EVERY_MAX: Span = Span::from_secs(2);

impl Plan {
    /// Whether the nodes are those of sites. The load then begins after a rest. The released type
    /// of a plan cannot get a field for this, so its seed and its slow posters tell.
    pub(super) fn is_of_sites(&self) -> bool {
        let of_sensors = self.sensors.iter().map(|sensor| &sensor.posting.every);
        self.campaign == CampaignKind::Finality
            && draws_sites(self.seed)
            && of_sensors.chain(&self.clients).any(|every| *every > EVERY_MAX)
    }
}

const fn draws_sites(seed: u64) -> bool {
    seed % 5 == 3
}

/// The plan of a seed. Some plans contain a sale between two honest nodes, and some of these end
/// with an outage of the ledger. A quarter of the others upgrade to the newest protocol. In a fifth
/// of all plans, the nodes are those of sites.
pub(super) fn draw(seed: u64) -> Plan {
    let mut plan = unsold(seed);
    if draws_sites(seed) {
        let of_sensors = plan.sensors.iter_mut().map(|sensor| &mut sensor.posting.every);
        for every in of_sensors.chain(&mut plan.clients) {
            *every = Span::from_millis(every.as_millis() * SITE_SLOWDOWN);
        }
    }
    let mut dice = Seed::new(seed).dice("sale", 0);
    let [sells, stalls] = [40, 50].map(|percent| dice.chance(percent));
    let honest: Vec<usize> = (0..plan.nodes).filter(|node| !plan.is_byzantine(*node)).collect();
    if !sells || honest.is_empty() {
        if seed % 4 == 3 {
            let changes = vec![Change::Protocol(PROTOCOL_NEWEST)];
            let fault = Fault::Propose(Proposal { changes, ..Proposal::default() });
            plan.faults.insert(0, PlannedFault { after: Span::default(), fault });
        }
        return plan;
    }
    let sale = Sale::draw(&mut dice, &honest);
    if stalls {
        let validators = usize::try_from(plan.options.validators).unwrap_or(1);
        let outage = sale.ledger_outage(CHAOS, validators, faulty(validators));
        plan.load = outage.last().map_or(LOAD, |last| chaos::later(last.after, REST));
        plan.faults.extend(outage);
        plan.faults.sort_by_key(|planned| planned.after);
    }
    plan.sale = Some(sale);
    plan
}

/// The plan of a seed without a sale.
pub(super) fn unsold(seed: u64) -> Plan {
    let mut dice = Seed::new(seed).dice("finality", 0);
    let (options, clients) = options(&mut dice);
    let validators = usize::try_from(options.validators).unwrap_or(1);
    let mut nodes = validators;
    let mut static_peers = plan::mesh(validators);
    for _ in 0..dice.below(3) {
        static_peers.push([nodes, dice.index(nodes)]);
        nodes += 1;
    }
    let ms = Span::from_millis;
    let clients = (0..clients).map(|_| dice.span(ms(200), EVERY_MAX)).collect();
    let posting = Posting {
        every: dice.span(ms(100), EVERY_MAX),
        roams: 5,
        twice: dice.pick(&[0, 30]).copied().unwrap_or(0),
        ..Posting::default()
    };
    let sensors = vec![Sensor { at: dice.index(nodes), posting }];
    let mut faults = byzantine_validators(&mut dice, validators);
    faults.extend(chaos::draw(Seed::new(seed).dice("chaos", 0), nodes, CHAOS));
    faults.sort_by_key(|planned| planned.after);
    Plan {
        seed,
        campaign: CampaignKind::Finality,
        nodes,
        static_peers,
        clients,
        load: LOAD,
        patience: PATIENCE,
        options,
        sale: None,
        sensors,
        faults,
    }
}

/// Options of the world, and the number of clients.
fn options(dice: &mut Dice) -> (Options, u64) {
    let ms = Span::from_millis;
    let validators = dice.pick(&[1, 2, 4, 4, 4, 4, 5, 7]).copied().unwrap_or(4);
    let clients = dice.between(1, 5);
    let mut options = Options {
        validators,
        snapshot_every: dice.pick(&[16, 32, 64, 256]).copied().unwrap_or(64),
        links: Links {
            delay: [ms(1), dice.span(ms(2), ms(120))],
            jitter: dice.span(ms(0), ms(30)),
            bytes_per_ms: dice.chance(20).then(|| dice.between(500, 4_000)),
            ..Links::default()
        },
        group_max: dice.pick(&[1, 8, 64]).copied().unwrap_or(64),
        ..Options::default()
    };
    options.busy = dice.span(ms(0), ms(if options.group_max == 64 { 20 } else { 2 }));
    options.peers_target = dice.index(4);
    options.round_times =
        [dice.span(ms(20), ms(120)), dice.span(ms(200), ms(1_500)), dice.span(ms(100), ms(500))];
    if dice.chance(30) {
        options.live_count_max = 100;
        options.payload_cache_bytes_max = 100_000;
        options.ancestor_walk_max = 64;
        options.ancestor_answer_bytes = 64 << 10;
        options.seen_max = 200;
    }
    (options, clients)
}

/// Up to f of `count` validators become Byzantine at random times.
fn byzantine_validators(dice: &mut Dice, count: usize) -> Vec<PlannedFault> {
    let mut cheats: Vec<usize> = (0..count).collect();
    dice.shuffle(&mut cheats);
    cheats.truncate(dice.index(faulty(count) + 1));
    let mut drawn = Vec::new();
    for cheat in cheats {
        let after = dice.span(Span::from_millis(1), CHAOS);
        let late = Behaviour::Late(dice.span(Span::from_millis(20), Span::from_millis(600)));
        let fault = match dice.below(6) {
            0 => Fault::Corrupt(cheat, Behaviour::Silent),
            1 => Fault::Corrupt(cheat, Behaviour::Withholding),
            2 => Fault::Corrupt(cheat, late),
            3 => {
                if dice.chance(50) {
                    let after = dice.span(Span::from_millis(1), after);
                    drawn.push(PlannedFault { after, fault: Fault::Backup(cheat) });
                }
                Fault::Rollback(cheat)
            }
            _ => {
                let others = (0..count).filter(|other| *other != cheat);
                Fault::Twin(cheat, others.filter(|_| dice.chance(70)).collect())
            }
        };
        drawn.push(PlannedFault { after, fault });
    }
    drawn
}

/// Maximum number of faulty validators out of `count`.
const fn faulty(count: usize) -> usize {
    count.saturating_sub(1) / 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_of_the_drawn_plans_are_of_sites_and_no_unsold_one() {
        assert_eq!((0..200).filter(|seed| draw(*seed).is_of_sites()).count(), 40);
        assert!(!(0..200).any(|seed| unsold(seed).is_of_sites()));
    }
}
