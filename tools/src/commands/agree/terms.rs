//! Terms from flags: converts the user units of each template to its encoded terms.

use std::path::{Path, PathBuf};

use clap::ArgGroup;
use weft_client::host::time_text::{self, TimeZone};
use weft_core::{
    address::{Address, NetworkKind},
    commit::merkle,
    time::Time,
};
use weft_sdk::text::parse_amount;
use weft_templates::{
    Deadlines, InvalidTerms, Needs, Record as _, Template, TraceRules, ballot,
    cold_chain::{self, Profile},
    haul,
    metered::{self, Band},
    rental_deposit,
    shipment::Shipment,
    shock,
};

use super::{
    door_code::SealedCode,
    module_terms::ModuleArgs,
    term_values::{
        OPEN_RANGE, parse_band, parse_degrees, parse_percent, parse_seconds, parse_thousandths,
        profiles,
    },
};
use crate::{devices::address_list::read_entries, failure::Failure};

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
#[command(group = ArgGroup::new("limits").required(true).multiple(true))]
pub(super) struct ColdChainArgs {
    /// Lowest permitted temperature, in °C
    #[arg(long, group = "limits", allow_negative_numbers = true, value_parser = parse_degrees)]
    min: Option<i32>,
    /// Highest permitted temperature, in °C
    #[arg(long, group = "limits", allow_negative_numbers = true, value_parser = parse_degrees)]
    max: Option<i32>,
    /// Preset limits. gdp: medicines in this range; who-1: vaccines that must not freeze; who-2:
    /// vaccines that heat harms; usp-crt: room temperature; frozen: food at -18 °C
    #[arg(long, group = "limits", conflicts_with_all = ["min", "max"], value_parser = profiles())]
    profile: Option<Profile>,
    /// For own limits and gdp: permitted time outside of the range in total, such as 30m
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
    /// Start the trip when the seller says `loaded` [default: at the acceptance]
    #[arg(long)]
    start_at_loading: bool,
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
    /// Largest increase of the meter per hour, such as 9.8 for a plant of 9.8 kW; required with
    /// --price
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
    /// Unit of the terms, such as kWh; a field or column in another unit is converted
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

impl TermsArgs {
    /// The unit in which the terms count the source `index`.
    pub(super) fn unit(&self, index: usize) -> Option<&str> {
        let Self::Template(template) = self else { return None };
        match template {
            TemplateArgs::ColdChain(_) => Some("Cel"),
            TemplateArgs::Shock(args) => args.shipment.data.unit.as_deref(),
            TemplateArgs::Metered(_) if index > 0 => Some("h"),
            TemplateArgs::Metered(args) => args.service.data.unit.as_deref(),
            TemplateArgs::Haul(args) => args.service.data.unit.as_deref(),
            TemplateArgs::RentalDeposit(_) | TemplateArgs::Ballot(_) => None,
        }
    }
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
            return Err(Failure::usage("the limits of cold-chain are in °C")
                .next("omit --unit; name another unit of the sensor with --field-unit"));
        }
        let until = parse_time(arrival_by, now)?;
        let profile = self.profile.unwrap_or(Profile::Gdp2To8);
        let mut terms =
            cold_chain::ExtendedTerms::from(cold_chain::Terms::new(profile, *pay, until));
        terms.base.allow_s = self.allow.unwrap_or(0);
        terms.options.starts_at_loading = self.shipment.start_at_loading;
        if self.min.or(self.max).is_some() {
            let (min, max) = (self.min.unwrap_or(OPEN_RANGE.0), self.max.unwrap_or(OPEN_RANGE.1));
            if min >= max {
                return Err(invalid(InvalidTerms("--min must be below --max")));
            }
            (terms.options.min, terms.options.max) = (min, max);
        }
        self.shipment
            .apply(&mut terms.base.shipment, now, goods)
            .map(|()| (terms.to_bytes(), until))
    }
}

impl ShockArgs {
    fn encode(&self, now: Time, goods: u8) -> Encoded {
        let (price, until) = (self.shipment.pay, parse_time(&self.shipment.arrival_by, now)?);
        let reachable = self.refund.saturating_mul(shock::SHOCKS_MAX as u64);
        let refund_max = self.refund_max.unwrap_or(price.min(reachable));
        let terms = shock::Terms::new(self.limit, self.refund, refund_max, price, until);
        let mut terms = shock::ExtendedTerms::from(terms);
        terms.options.starts_at_loading = self.shipment.start_at_loading;
        self.shipment
            .apply(&mut terms.base.shipment, now, goods)
            .map(|()| (terms.to_bytes(), until))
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
