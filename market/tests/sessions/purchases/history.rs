//! History of a business: random changes and faults around one seller and one buyer.

use weft_core::{
    digest::BodyId,
    time::{Span, Time},
    units::Amount,
};
use weft_market::{buyer::Exposure, frame::Code};

use super::{
    READINGS_MAX,
    client::Client,
    sale::{Directory, EPOCH, Fraud, Sale, minute},
};
use crate::world::Scenario;

pub(super) const PRICE_MAX: u64 = 4;

/// Changes after which the seller still has each chunk, and the node each proof.
const ORDINARY: &[Change] = &[
    Change::BuyerCrash,
    Change::BuyerCrash,
    Change::SellerCrash,
    Change::Cut,
    Change::LostAnswer,
    Change::NewAddress,
    Change::NewPrice,
    Change::EndedOffer,
    Change::ClosedChannels,
    Change::Hours,
];

const LOSSES: &[Change] = &[
    Change::Backup,
    Change::Restore,
    Change::EmptyDirectory,
    Change::Retention,
    Change::Erasure,
    Change::Pruning,
];

const FRAUDS: &[Fraud] = &[
    Fraud::WithholdsKeys,
    Fraud::SendsWrongKeys,
    Fraud::TakesAndCloses,
    Fraud::TakesAndDeletes,
    Fraud::Refuses(Code::ChainUsed),
    Fraud::Refuses(Code::Closed),
    Fraud::Refuses(Code::Expiring),
    Fraud::Repeats,
    Fraud::Skips,
    Fraud::Understates,
    Fraud::KeepsDeposits,
    Fraud::TakesAndUnlists,
];

/// False answers about the numbers of chunks, which matter after a new offer.
const LIES: &[Fraud] = &[Fraud::UnderstatesNext, Fraud::DisguisesChunks, Fraud::DeniesChunks];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    BuyerCrash,
    SellerCrash,
    Cut,
    LostAnswer,
    NewAddress,
    NewPrice,
    EndedOffer,
    ClosedChannels,
    Hours,
    Backup,
    Restore,
    EmptyDirectory,
    Retention,
    Erasure,
    Pruning,
    /// A new offer whose seller begins at chunk 0 again.
    Renumbering,
    /// Sold readings get new batches and numbers.
    Resealing,
    Conduct(Option<Fraud>),
}

/// SplitMix64.
pub(super) struct Dice(u64);

pub(super) struct History {
    pub(super) dice: Dice,
    pub(super) sale: Sale,
    pub(super) client: Client,
    seed: u64,
    changes: Vec<Change>,
    /// Mean number of turns between two changes.
    interval: u64,
    backup: Directory,
    /// Dice of their own, so that the kept seeds keep their changes. `None` for a right clock.
    clock: Option<Dice>,
    offers: u8,
}

impl Dice {
    pub(super) const fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }

    pub(super) const fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }
}

impl History {
    /// Each seed has its own few kinds of change, so that rare ones also meet each other.
    pub(super) fn new(seed: u64) -> Self {
        let mut dice = Dice(seed);
        let mut changes = Vec::from_iter((0..5).map(|_| dice.pick(ORDINARY)));
        match dice.below(8) {
            0 => {}
            1 => changes.extend([Change::Renumbering, dice.pick(LOSSES), Change::Retention]),
            2..5 => changes.extend((0..4).map(|_| dice.pick(LOSSES))),
            _ => {
                changes.extend([dice.pick(LOSSES), Change::Conduct(None), Change::Conduct(None)]);
                changes.extend((0..2).map(|_| Change::Conduct(Some(dice.pick(FRAUDS)))));
            }
        }
        // Other dice, so that most kept seeds keep their histories.
        let mut further = Dice(!seed);
        for _ in 0..2 {
            match further.below(12) {
                0 => changes.push(Change::Renumbering),
                1 => changes.push(Change::Resealing),
                2 | 3 => {
                    changes.extend([Change::Conduct(Some(further.pick(LIES))), Change::NewPrice])
                }
                _ => {}
            }
        }
        let window = Exposure::AtMost(Amount(PRICE_MAX * READINGS_MAX));
        let mut history = Self {
            sale: Sale::default(),
            client: Client::new(dice.pick(&[Exposure::OneChunk, window])),
            seed,
            changes,
            interval: dice.pick(&[12, 25, 60]),
            backup: Directory::default(),
            clock: (!seed.is_multiple_of(3)).then_some(Dice(seed << 32)),
            offers: 0,
            dice,
        };
        history.sale.ledger.commit(Time::from_millis(1_000_000));
        history.resume_sale();
        history
    }

    pub(super) fn is_ordinary(&self) -> bool {
        self.changes.iter().all(|change| ORDINARY.contains(change))
    }

    /// A history whose seller commits `fraud` all the time, and has no other fault.
    pub(super) fn with_fraud(seed: u64, fraud: Fraud) -> Self {
        let mut history = Self::new(seed);
        history.changes = vec![Change::Conduct(Some(fraud))];
        history.sale.fraud = Some(fraud);
        history
    }

    /// Lets a second pass, in which the seller takes its turn.
    pub(super) fn advance(&mut self) {
        self.wait(Span::from_secs(1));
        self.sale.take_turn();
    }

    pub(super) fn wait(&mut self, span: Span) {
        self.sale.ledger.commit(self.sale.ledger.now + span);
    }

    /// Publishes and makes changes at random. Returns whether the buyer has crashed.
    pub(super) fn disturb(&mut self) -> bool {
        if self.dice.one_in(12) {
            let time = self.stated_time();
            self.sale.publish_at(time, 1 + self.dice.below(READINGS_MAX) as u16);
        }
        if self.dice.one_in(8) {
            self.resume_sale();
        }
        if !self.dice.one_in(self.interval) {
            return false;
        }
        let change = self.dice.pick(&self.changes);
        self.client.audit.trace(format_args!("* {change:?}"));
        self.apply(change);
        change == Change::BuyerCrash
    }

    /// Ends all faults and the running command, and publishes a last chunk.
    pub(super) fn calm(&mut self) {
        self.client.audit.trace(format_args!("* calm"));
        self.client.crash(&mut self.sale);
        self.client.loses_answer = false;
        self.sale.fraud = None;
        self.resume_sale();
        self.sale.publish(READINGS_MAX as u16);
    }

    pub(super) fn renumber(&mut self) {
        self.apply(Change::Renumbering);
        self.resume_sale();
    }

    /// The time that the sensor states: right, ahead, late, used before, or before any purchase.
    fn stated_time(&mut self) -> Time {
        let Some(dice) = &mut self.clock else { return self.sale.now() };
        let number = self.sale.ledger.batches.len() as u64;
        match dice.below(10) {
            0 => minute(number + dice.pick(&[3, 120, 600_000])),
            1 => minute(number).before(Span::from_secs(1 + dice.below(60 * number + 1))),
            2 => minute(dice.below(number + 1)),
            // A backlog that comes newest first.
            3 | 4 => EPOCH.before(Span::from_secs(3_600 * (1 + number))),
            _ => minute(number),
        }
    }

    fn resume_sale(&mut self) {
        if self.sale.ledger.listed.is_none() {
            self.offers += 1;
            let price = 1 + self.dice.below(PRICE_MAX);
            let mut listing = Scenario { price, ..Scenario::default() }.listing();
            listing.id = BodyId([self.offers; 32]);
            self.sale.ledger.listed = Some(listing);
        }
        self.sale.start();
    }

    fn apply(&mut self, change: Change) {
        let sale = &mut self.sale;
        let recent = sale.stock().end.saturating_sub(self.dice.below(6));
        match change {
            Change::BuyerCrash => self.client.crash(sale),
            Change::SellerCrash => sale.crash(),
            Change::Cut => sale.cut(),
            Change::LostAnswer => self.client.loses_answer = true,
            Change::NewAddress => {
                sale.crash();
                if let Some(listing) = &mut sale.ledger.listed {
                    listing.offer.endpoint.0[0] += 1;
                }
            }
            Change::NewPrice => {
                sale.close_all();
                self.apply(Change::EndedOffer);
                self.resume_sale();
            }
            Change::EndedOffer => {
                sale.crash();
                sale.ledger.listed = None;
            }
            Change::ClosedChannels => sale.close_all(),
            Change::Hours => {
                let hours = self.dice.pick(&[13, 24, 26]);
                self.wait(Span::from_secs(hours * 3_600));
            }
            Change::Backup => self.backup = sale.directory.clone(),
            Change::Restore => {
                sale.crash();
                sale.directory = self.backup.clone();
            }
            Change::EmptyDirectory => {
                sale.directory = Directory::default();
                self.apply(Change::NewAddress);
            }
            Change::Retention => sale.delete(0..recent),
            Change::Erasure => sale.delete(recent..recent + 1),
            Change::Pruning => sale.ledger.prune(recent),
            Change::Renumbering => {
                sale.directory = Directory::default();
                sale.ledger.stream.clear();
                sale.ledger.renumberings += 1;
                self.backup = Directory::default();
                self.apply(Change::EndedOffer);
            }
            Change::Resealing => sale.seal_again(2 + self.dice.below(5) as usize),
            Change::Conduct(fraud) => {
                sale.cut();
                sale.fraud = fraud;
            }
        }
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.client.audit.log.join("\n"));
            eprintln!("repeat with WEFT_SEED={} WEFT_SEEDS=1", self.seed);
        }
    }
}
