//! Terms from flags: converts the user units of each template to its encoded terms.

use std::path::{Path, PathBuf};

use clap::{
    ArgGroup,
    builder::{PossibleValuesParser, TypedValueParser as _},
};
use weft_client::host::time_text::{self, TimeZone};
use weft_core::{
    address::{Address, NetworkKind},
    commit::merkle,
    time::Time,
};
use weft_templates::{
    Deadlines, InvalidTerms, Needs, Record as _, Template, TraceRules, ballot,
    cold_chain::{self, Profile},
    haul,
    metered::{self, Band},
    rental_deposit,
    shipment::Shipment,
    shock,
};

use super::{door_code::SealedCode, module_terms::ModuleArgs};
use crate::{args::parse_amount, devices::address_list::read_entries, failure::Failure};

/// A template or an own module, with its terms.
#[derive(Debug, clap::Subcommand)]
pub(super) enum TermsArgs {
    #[command(flatten)]
    Template(TemplateArgs),
    /// An own module, by id or file
    Module(ModuleArgs),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum TemplateArgs {
    /// As the buyer, pay if the goods stayed cold. One sensor, in °C
    ColdChain(ColdChainArgs),
    /// As the buyer, pay less for each shock. One sensor
    Shock(ShockArgs),
    /// As the customer, pay by a meter; or by torque, with sensors for torque and engine hours
    Metered(MeteredArgs),
    /// As the customer, pay each load. Two sensors: pickup, then delivery
    Haul(HaulArgs),
    /// As the landlord, get the rent for a door code or for access to a lock
    RentalDeposit(RentalArgs),
    /// As the organiser, count one public vote per voter
    Ballot(BallotArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct ColdChainArgs {
    /// Temperature limits
    #[arg(long, value_parser = PossibleValuesParser::new(Profile::ALL.map(Profile::name))
        .try_map(|name| Profile::from_name(&name).ok_or("unknown profile")))]
    profile: Profile,
    /// For the GDP profiles: permitted time outside of the range in total, such as 30m
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    allow: Option<u32>,
    #[command(flatten)]
    shipment: ShipmentArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct ShockArgs {
    /// Largest permitted magnitude of a reading, such as 2.5
    #[arg(long, value_name = "NUMBER", value_parser = parse_thousandths)]
    limit: i64,
    /// Refund for each reading above the limit
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    refund: u64,
    /// Maximum of all refunds [default: the price, at most 32 refunds]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    refund_max: Option<u64>,
    #[command(flatten)]
    shipment: ShipmentArgs,
}

#[derive(Debug, clap::Args)]
struct ShipmentArgs {
    /// Price of the goods, which you deposit
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    pay: u64,
    /// Latest arrival: 2027-01-15, "2027-01-15 14:00" (UTC), or a span such as 5d
    #[arg(long, value_name = "TIME")]
    arrival_by: String,
    /// Tolerated time without data in total, beyond --max-gap [default: none]
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    tolerate: Option<u32>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("tariff").required(true).args(["price", "band"]))]
pub(super) struct MeteredArgs {
    /// Price per full unit of the meter
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount, requires = "rated")]
    price: Option<u64>,
    /// Largest increase of the meter per hour, such as 9.8 for a plant of 9.8 kW
    #[arg(long, value_name = "NUMBER", value_parser = parse_thousandths, conflicts_with = "band")]
    rated: Option<i64>,
    /// Lowest torque of a band and its price per minute, such as 800:30; up to 4, ascending
    #[arg(long, value_name = "TORQUE:PRICE", value_parser = parse_band)]
    band: Vec<Band>,
    /// Billing period [default: 30d]
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    period: Option<u32>,
    #[command(flatten)]
    service: ServiceArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct HaulArgs {
    /// Price per unit
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    price: u64,
    /// Largest difference between pickup and delivery [default: 0.5]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    tolerance: Option<u16>,
    #[command(flatten)]
    service: ServiceArgs,
}

#[derive(Debug, clap::Args)]
struct ServiceArgs {
    /// Your deposit, which limits all payments
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    deposit: u64,
    /// End of the service: 2027-06-30, "2027-06-30 14:00" (UTC), or a span such as 90d
    #[arg(long, value_name = "TIME")]
    until: String,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("access").required(true).args(["door_code", "until"]))]
pub(super) struct RentalArgs {
    /// Rent, which the tenant deposits
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    rent: u64,
    /// Start of the lease: 2027-01-15, "2027-01-15 14:00" (UTC), or a span such as 5d
    #[arg(long, value_name = "TIME")]
    from: String,
    /// File with the door code. Creates FILE.sealed for the tenant, and FILE.key for you
    #[arg(long, value_name = "FILE")]
    door_code: Option<PathBuf>,
    /// With --lock: end of the tenant's access
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    #[command(flatten)]
    dispute: DisputeArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct BallotArgs {
    /// The question
    #[arg(long, value_name = "TEXT")]
    question: String,
    /// An answer; 2 to 8 times
    #[arg(long, value_name = "TEXT", required = true)]
    option: Vec<String>,
    /// File with one address per line. Each voter needs a copy
    #[arg(long, value_name = "FILE")]
    voters: PathBuf,
    /// End of the vote: 2027-01-15, "2027-01-15 18:00" (UTC), or a span such as 5d
    #[arg(long, value_name = "TIME")]
    closes: String,
}

#[derive(Debug, clap::Args)]
struct DataArgs {
    /// Longest time for which a reading is valid [default: 30m for goods, 2m for torque, else 24h]
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    max_gap: Option<u32>,
    /// SenML unit, such as kWh; a reading that states another unit does not count
    #[arg(long)]
    unit: Option<String>,
    /// Count readings that are posted more than 24 hours late, as those of a logger
    #[arg(long)]
    offline: bool,
    #[command(flatten)]
    dispute: DisputeArgs,
}

#[derive(Debug, clap::Args)]
struct DisputeArgs {
    /// Time to object [default: 48h; 24h for a rental]
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    objection: Option<u32>,
    /// Latest decision of the arbiters [default: 14 days after the deadline]
    #[arg(long, value_name = "TIME")]
    decide_by: Option<String>,
}

/// Checked terms of a template.
pub(super) struct TemplateTerms {
    pub(super) template: &'static Template,
    pub(super) bytes: Vec<u8>,
    pub(super) needs: Needs,
    /// The agreement must start before this time.
    pub(super) until: Time,
    pub(super) door_code: Option<SealedCode>,
}

impl TemplateArgs {
    /// The terms of an agreement with `goods` devices that is proposed at `now`.
    pub(super) fn encode(
        &self,
        now: Time,
        goods: usize,
        kind: NetworkKind,
    ) -> Result<TemplateTerms, Failure> {
        let goods = u8::try_from(goods).unwrap_or(u8::MAX);
        let mut door_code = None;
        let (name, (bytes, until)) = match self {
            Self::ColdChain(args) => ("cold-chain", args.encode(now, goods)?),
            Self::Shock(args) => ("shock", args.encode(now, goods)?),
            Self::Metered(args) => ("metered", args.encode(now)?),
            Self::Haul(args) => ("haul", args.encode(now)?),
            Self::RentalDeposit(args) => {
                door_code = args.door_code.as_deref().map(SealedCode::new).transpose()?;
                ("rental-deposit", args.encode(now, door_code.as_ref())?)
            }
            Self::Ballot(args) => ("ballot", args.encode(now, kind)?),
        };
        let template = Template::from_name(name).expect("each subcommand names a template");
        let needs = (template.needs)(&bytes, now.as_millis()).map_err(invalid)?;
        Ok(TemplateTerms { template, bytes, needs, until: Time::from_millis(until), door_code })
    }
}

/// Encoded terms, and their first deadline in ms.
type Encoded = Result<(Vec<u8>, u64), Failure>;

impl ColdChainArgs {
    fn encode(&self, now: Time, goods: u8) -> Encoded {
        let ShipmentArgs { pay, arrival_by, data, .. } = &self.shipment;
        if data.unit.as_ref().is_some_and(|unit| unit != "Cel") {
            return Err(Failure::usage("the limits of cold-chain are in °C").next("omit --unit"));
        }
        let until = parse_time(arrival_by, now)?;
        let mut terms = cold_chain::Terms::new(self.profile, *pay, until);
        terms.allow_s = self.allow.unwrap_or(0);
        self.shipment.apply(&mut terms.shipment, now, goods).map(|()| (terms.to_bytes(), until))
    }
}

impl ShockArgs {
    fn encode(&self, now: Time, goods: u8) -> Encoded {
        let (price, until) = (self.shipment.pay, parse_time(&self.shipment.arrival_by, now)?);
        let reachable = self.refund.saturating_mul(shock::SHOCKS_MAX as u64);
        let refund_max = self.refund_max.unwrap_or(price.min(reachable));
        let mut terms = shock::Terms::new(self.limit, self.refund, refund_max, price, until);
        self.shipment.apply(&mut terms.shipment, now, goods).map(|()| (terms.to_bytes(), until))
    }
}

impl ShipmentArgs {
    fn apply(&self, shipment: &mut Shipment, now: Time, goods: u8) -> Result<(), Failure> {
        (shipment.goods, shipment.unknown_s) = (goods, self.tolerate.unwrap_or(0));
        self.data.apply(&mut shipment.rules, &mut shipment.deadlines, now)
    }
}

impl MeteredArgs {
    fn encode(&self, now: Time) -> Encoded {
        let ServiceArgs { deposit, until, data } = &self.service;
        let until = parse_time(until, now)?;
        let mut terms = match self.price.zip(self.rated) {
            Some((price, rated)) => {
                let range = InvalidTerms("the rating must be above 0, and at most 4,294,967");
                let rated = u32::try_from(rated).map_err(|_| invalid(range))?;
                metered::Terms::register(price, rated, *deposit, until)
            }
            None => metered::Terms::torque(&self.band, *deposit, until).map_err(invalid)?,
        };
        terms.period_s = self.period.unwrap_or(terms.period_s);
        data.apply(&mut terms.rules, &mut terms.deadlines, now).map(|()| (terms.to_bytes(), until))
    }
}

impl HaulArgs {
    fn encode(&self, now: Time) -> Encoded {
        let ServiceArgs { deposit, until, data } = &self.service;
        let until = parse_time(until, now)?;
        let mut terms = haul::Terms::new(self.price, *deposit, until);
        terms.tolerance = self.tolerance.unwrap_or(terms.tolerance);
        data.apply(&mut terms.rules, &mut terms.deadlines, now).map(|()| (terms.to_bytes(), until))
    }
}

impl RentalArgs {
    fn encode(&self, now: Time, door_code: Option<&SealedCode>) -> Encoded {
        let (rent, from) = (self.rent, parse_time(&self.from, now)?);
        let until = self.until.as_deref().map_or(Ok(0), |until| parse_time(until, now))?;
        let mut terms = match door_code {
            Some(code) => rental_deposit::Terms::door_code(rent, from, &code.key),
            None => rental_deposit::Terms::lock(rent, from, until),
        };
        self.dispute.apply(&mut terms.deadlines, now)?;
        Ok((terms.to_bytes(), terms.deadlines.until))
    }
}

impl BallotArgs {
    fn encode(&self, now: Time, kind: NetworkKind) -> Encoded {
        let (voters, closes) = (read_voters(&self.voters, kind)?, parse_time(&self.closes, now)?);
        let (root, options) = (merkle::root(&voters), self.option.iter().map(String::as_str));
        let options = Vec::from_iter(options);
        let terms = ballot::Terms::new(root, voters.len(), &self.question, &options, closes);
        Ok((terms.map_err(invalid)?.to_bytes(), closes))
    }
}

impl DataArgs {
    fn apply(&self, rules: &mut TraceRules, of: &mut Deadlines, now: Time) -> Result<(), Failure> {
        if let Some(unit) = &self.unit {
            let long = || invalid(InvalidTerms("the unit must have at most 8 bytes"));
            *rules = TraceRules::new(rules.max_gap_s, unit).ok_or_else(long)?;
        }
        (rules.max_gap_s, rules.offline) = (self.max_gap.unwrap_or(rules.max_gap_s), self.offline);
        self.dispute.apply(of, now)
    }
}

impl DisputeArgs {
    fn apply(&self, deadlines: &mut Deadlines, now: Time) -> Result<(), Failure> {
        deadlines.objection_s = self.objection.unwrap_or(deadlines.objection_s);
        if let Some(text) = &self.decide_by {
            deadlines.decide_by = parse_time(text, now)?;
        }
        Ok(())
    }
}

/// Reads a list of voters. The addresses ascend, so the order of the lines does not matter.
pub(super) fn read_voters(file: &Path, kind: NetworkKind) -> Result<Vec<Address>, Failure> {
    let entries = read_entries(file, kind)?.into_iter().map(|entry| entry.device);
    Ok(Vec::from_iter(std::collections::BTreeSet::from_iter(entries)))
}

/// Parses a time in UTC, or a span after `now`, to ms since 1970.
pub(super) fn parse_time(text: &str, now: Time) -> Result<u64, Failure> {
    time_text::parse_future(text, now, &TimeZone::UTC).map(Time::as_millis).map_err(Failure::usage)
}

fn invalid(error: InvalidTerms) -> Failure {
    Failure::usage(error).next("`weft agree new TEMPLATE --help` lists the terms")
}

fn parse_seconds(text: &str) -> Result<u32, &'static str> {
    let ms = time_text::parse_span(text.trim()).map(|span| span.as_millis());
    let seconds = ms.filter(|ms| ms % 1_000 == 0).and_then(|ms| u32::try_from(ms / 1_000).ok());
    seconds.ok_or("expected a span such as 90s, 30m, 48h or 7d")
}

/// Refuses a comma, which separates thousands in some countries.
fn parse_thousandths(text: &str) -> Result<i64, &'static str> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let has_digits = whole.ends_with(|last: char| last.is_ascii_digit());
    let number = format!("{whole}{fraction:0<3}").parse().ok();
    let number = number.filter(|_| has_digits && fraction.len() <= 3);
    number.ok_or("expected a number with a point and at most 3 decimals, such as 9.8")
}

/// Parses a percentage to hundredths of a percent.
fn parse_percent(text: &str) -> Result<u16, &'static str> {
    let exact = parse_thousandths(text.trim_end_matches('%')).ok().filter(|it| it % 10 == 0);
    let hundredths = exact.and_then(|thousandths| u16::try_from(thousandths / 10).ok());
    hundredths.ok_or("expected a percentage with at most 2 decimals, such as 0.5")
}

fn parse_band(text: &str) -> Result<Band, String> {
    let (from, price) = text.split_once(':').ok_or("expected TORQUE:PRICE, such as 800:30")?;
    let price = if price == "0" { 0 } else { parse_amount(price)? };
    Ok(Band { from: parse_thousandths(from)?, price })
}
