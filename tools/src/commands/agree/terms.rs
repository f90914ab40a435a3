//! Terms from flags: the flags of each template, which have the names of its terms.

use std::path::{Path, PathBuf};

use clap::ArgGroup;
use serde::Serialize;
use weft_core::{
    address::{Address, NetworkKind},
    time::Time,
};
use weft_sdk::{
    Terms,
    agreements::{
        draft::Draft,
        term_values::{parse_band, parse_degrees, parse_percent, parse_seconds, parse_thousandths},
    },
    text::parse_amount,
};
use weft_templates::cold_chain::Profile;

use super::module_terms::ModuleArgs;
use crate::{
    devices::{SignerArgs, address_list::read_entries},
    failure::Failure,
    output::Output,
};

/// A template or an own module, with its terms.
#[derive(Debug, clap::Subcommand)]
pub(super) enum TermsArgs {
    #[command(flatten)]
    Template(TemplateArgs),
    /// An own module, by id or file
    Module(ModuleArgs),
}

#[derive(Debug, clap::Subcommand, Serialize)]
#[serde(tag = "template", content = "values", rename_all = "kebab-case")]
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

#[derive(Debug, clap::Args, Serialize)]
#[command(group = ArgGroup::new("limits").required(true).multiple(true))]
pub(super) struct ColdChainArgs {
    /// Lowest permitted temperature, in °C
    #[arg(long, group = "limits", allow_negative_numbers = true)]
    #[arg(value_parser = checked(parse_degrees))]
    min: Option<String>,
    /// Highest permitted temperature, in °C
    #[arg(long, group = "limits", allow_negative_numbers = true)]
    #[arg(value_parser = checked(parse_degrees))]
    max: Option<String>,
    /// Preset limits. gdp: medicines in this range; who-1: vaccines that must not freeze; who-2:
    /// vaccines that heat harms; usp-crt: room temperature; frozen: food at -18 °C
    #[arg(long, group = "limits", conflicts_with_all = ["min", "max"])]
    #[arg(value_parser = Profile::ALL.map(Profile::name))]
    profile: Option<String>,
    /// For own limits and gdp: permitted time outside of the range in total, such as 30m
    #[arg(long, value_name = "SPAN", value_parser = checked(parse_seconds))]
    allow: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    shipment: ShipmentArgs,
}

#[derive(Debug, clap::Args, Serialize)]
pub(super) struct ShockArgs {
    /// Largest permitted magnitude of a reading, such as 2.5
    #[arg(long, value_name = "NUMBER", value_parser = checked(parse_thousandths))]
    limit: String,
    /// Refund for each reading above the limit
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    refund: u64,
    /// Maximum of all refunds [default: the price, at most 32 refunds]
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    refund_max: Option<u64>,
    #[command(flatten)]
    #[serde(flatten)]
    shipment: ShipmentArgs,
}

#[derive(Debug, clap::Args, Serialize)]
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
    #[arg(long, value_name = "SPAN", value_parser = checked(parse_seconds))]
    tolerate: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    data: DataArgs,
}

#[derive(Debug, clap::Args, Serialize)]
#[command(group = ArgGroup::new("tariff").required(true).args(["price", "band"]))]
pub(super) struct MeteredArgs {
    /// Price per full unit of the meter
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount, requires = "rated")]
    price: Option<u64>,
    /// Largest increase of the meter per hour, such as 9.8 for a plant of 9.8 kW; required with
    /// --price
    #[arg(long, value_name = "NUMBER", conflicts_with = "band")]
    #[arg(value_parser = checked(parse_thousandths))]
    rated: Option<String>,
    /// Lowest torque of a band and its price per minute, such as 800:30; up to 4, ascending
    #[arg(long, value_name = "TORQUE:PRICE", value_parser = checked(parse_band))]
    band: Vec<String>,
    /// Billing period [default: 30d]
    #[arg(long, value_name = "SPAN", value_parser = checked(parse_seconds))]
    period: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    service: ServiceArgs,
}

#[derive(Debug, clap::Args, Serialize)]
pub(super) struct HaulArgs {
    /// Price per unit
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    price: u64,
    /// Largest difference between pickup and delivery [default: 0.5]
    #[arg(long, value_name = "PERCENT", value_parser = checked(parse_percent))]
    tolerance: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    service: ServiceArgs,
}

#[derive(Debug, clap::Args, Serialize)]
struct ServiceArgs {
    /// Your deposit, which limits all payments
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    deposit: u64,
    /// Highest valid torque, count or load; other values, such as error codes, are missing data
    /// [default: 125 for a torque with --unit %, else none]
    #[arg(long, value_name = "NUMBER", value_parser = checked(parse_thousandths))]
    max: Option<String>,
    /// Lowest valid value [default: 0; for torque, the negative of --max]
    #[arg(long, value_name = "NUMBER", requires = "max", allow_negative_numbers = true)]
    #[arg(value_parser = checked(parse_thousandths))]
    min: Option<String>,
    /// End of the service: 2027-06-30, "2027-06-30 14:00" (UTC), or a span such as 90d
    #[arg(long, value_name = "TIME")]
    until: String,
    #[command(flatten)]
    #[serde(flatten)]
    data: DataArgs,
}

#[derive(Debug, clap::Args, Serialize)]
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
    #[serde(flatten)]
    dispute: DisputeArgs,
}

#[derive(Debug, clap::Args, Serialize)]
pub(super) struct BallotArgs {
    /// The question
    #[arg(long, value_name = "TEXT")]
    question: String,
    /// An answer; 2 to 8 times
    #[arg(long, value_name = "TEXT", required = true)]
    option: Vec<String>,
    /// File with one address per line. Each voter needs a copy
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    voters: PathBuf,
    /// End of the vote: 2027-01-15, "2027-01-15 18:00" (UTC), or a span such as 5d
    #[arg(long, value_name = "TIME")]
    closes: String,
}

#[derive(Debug, clap::Args, Serialize)]
struct DataArgs {
    /// Longest time for which a reading is valid [default: 30m for goods, 2m for torque, else 24h]
    #[arg(long, value_name = "SPAN", value_parser = checked(parse_seconds))]
    max_gap: Option<String>,
    /// Unit of the terms, such as kWh; a field or column in another unit is converted
    #[arg(long)]
    unit: Option<String>,
    /// Count readings that are posted more than 24 hours late, as those of a logger
    #[arg(long)]
    offline: bool,
    #[command(flatten)]
    #[serde(flatten)]
    dispute: DisputeArgs,
}

#[derive(Debug, clap::Args, Serialize)]
struct DisputeArgs {
    /// Time to object [default: 48h; 24h for a rental]
    #[arg(long, value_name = "SPAN", value_parser = checked(parse_seconds))]
    objection: Option<String>,
    /// Latest decision of the arbiters [default: 14 days after the deadline]
    #[arg(long, value_name = "TIME")]
    decide_by: Option<String>,
}

impl TermsArgs {
    /// The terms of a template, without the voters of a ballot.
    pub(super) fn template(&self) -> Result<Option<Terms>, Failure> {
        let Self::Template(args) = self else { return Ok(None) };
        let terms = serde_json::to_value(args).and_then(serde_json::from_value);
        terms.map(Some).map_err(Failure::usage)
    }

    /// The draft at `now`, with `goods` devices. Only a module id needs the node of `signer`.
    pub(super) async fn draft(
        &self,
        now: Time,
        goods: usize,
        kind: NetworkKind,
        signer: &SignerArgs,
        output: Output,
    ) -> Result<Draft, Failure> {
        let voters = match self {
            Self::Module(args) => return args.draft(now, signer, output).await,
            Self::Template(TemplateArgs::Ballot(args)) => read_voters(&args.voters, kind)?,
            Self::Template(_) => Vec::new(),
        };
        let terms = self.template()?.expect("the arguments are those of a template");
        let terms = voters.iter().fold(terms, |terms, one| terms.with("voters", one.text(kind)));
        Ok(Draft::of_template(terms, now, goods, kind)?)
    }
}

/// Keeps the text of a value that `parse` accepts, so that an error names its flag.
pub(super) fn checked<T, E>(
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<String, E> + Clone {
    move |text| parse(text).map(|_| text.to_owned())
}

/// Reads a list of voters.
pub(super) fn read_voters(file: &Path, kind: NetworkKind) -> Result<Vec<Address>, Failure> {
    Ok(read_entries(file, kind)?.into_iter().map(|entry| entry.device).collect())
}
