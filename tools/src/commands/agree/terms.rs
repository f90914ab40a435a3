//! Terms from flags: those of each template and of an own module, and the fields of the sources.

use std::path::{Path, PathBuf};

use clap::ArgGroup;
use data_encoding::HEXLOWER_PERMISSIVE;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{STATE_BYTES_MAX, TIMERS_MAX},
    digest::ModuleId,
    time::Time,
};
use weft_sdk::{
    Error, Terms,
    agreements::{
        draft::Draft,
        field::Fields,
        rules::Rules,
        session::AGREEMENTS,
        term_values::{
            parse_band, parse_degrees, parse_percent, parse_seconds, parse_thousandths, parse_time,
        },
    },
};
use weft_templates::cold_chain::Profile;
use weft_text::parse::parse_amount;

use super::build::read_code;
use crate::{
    args::checked,
    devices::{SignerArgs, address_list::read_entries},
    failure::Failure,
    output::Output,
    time::now_ms,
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

impl TemplateArgs {
    /// The terms, with the voters of a ballot on a network of `kind`.
    pub(super) fn terms(&self, kind: NetworkKind) -> Result<Terms, Failure> {
        let terms = serde_json::to_value(self).and_then(serde_json::from_value);
        let terms: Terms = terms.map_err(Failure::usage)?;
        let Self::Ballot(args) = self else { return Ok(terms) };
        let voters = read_voters(&args.voters, kind)?;
        Ok(voters.into_iter().fold(terms, |terms, voter| terms.with("voters", voter)))
    }
}

/// Reads a list of voters.
pub(super) fn read_voters(file: &Path, kind: NetworkKind) -> Result<Vec<String>, Failure> {
    Ok(read_entries(file, kind)?.into_iter().map(|entry| entry.device.text(kind)).collect())
}

#[derive(Debug, clap::Args)]
pub(super) struct ModuleArgs {
    /// Id of a published module, or a file of `weft agree build`
    #[arg(value_name = "ID|FILE")]
    module: String,
    /// Fields of the terms in their order, such as i32=-200,u32=10800. Types: u8 to u64, i8 to
    /// i64, bool, time (ms in a u64), hex (bytes)
    #[arg(long, value_name = "TYPE=VALUE,..", value_delimiter = ',')]
    terms: Vec<String>,
    /// Deposits of the parties in their order, yours first [default: 0]
    #[arg(long, value_name = "AMOUNT")]
    deposit: Vec<u64>,
    /// Time at which all remaining deposits return: 2027-06-30, or a span such as 90d
    #[arg(long, value_name = "TIME")]
    end: String,
    /// Maximum number of timer events
    #[arg(long, value_name = "COUNT", default_value_t = TIMERS_MAX)]
    timers: u8,
    /// Maximum length of the state [default: its length after the start]
    #[arg(long, value_name = "BYTES")]
    #[arg(value_parser = clap::value_parser!(u16).range(..=STATE_BYTES_MAX as i64))]
    state_limit: Option<u16>,
}

impl ModuleArgs {
    /// Returns the function that drafts the agreement for a time. Only a module id needs the node.
    pub(super) async fn load(
        &self,
        signer: &SignerArgs,
        output: Output,
    ) -> Result<impl FnOnce(Time) -> Result<Draft, Error>, Failure> {
        // A wrong flag is named before any file or node is read.
        self.encode(Time::from_millis(now_ms()))?;
        let mut code = None;
        let rules = match self.module.parse::<ModuleId>() {
            Ok(id) => {
                Rules::fetch(&signer.connect(AGREEMENTS, None, output).await?.node, &id).await?
            }
            Err(_) => Rules::compile(code.insert(read_code(Path::new(&self.module))?))?,
        };
        Ok(move |now| {
            let terms = self.encode(now)?;
            let end = Time::from_millis(parse_time(&self.end, now)?);
            let mut draft = Draft::of_module(rules, terms, now, end);
            draft.code = code;
            draft.deposits.clone_from(&self.deposit);
            draft.state_limit = self.state_limit;
            draft.timers = self.timers;
            Ok(draft)
        })
    }

    /// The terms, encoded as `record!` does.
    fn encode(&self, now: Time) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        for field in &self.terms {
            let encoded = match field.trim().split_once('=') {
                Some(("time", text)) => Some(parse_time(text, now)?.to_le_bytes().to_vec()),
                Some(("bool", text)) => text.parse::<bool>().ok().map(|flag| vec![flag.into()]),
                Some(("hex", text)) => HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok(),
                Some((name, text)) => encode_integer(name, text),
                None => None,
            };
            bytes.extend(encoded.ok_or_else(|| {
                Error::usage(format!("invalid field {field:?} in --terms")).next(
                    "write TYPE=VALUE with a value in the range of the type, such as i32=-200",
                )
            })?);
        }
        Ok(bytes)
    }
}

fn encode_integer(type_name: &str, text: &str) -> Option<Vec<u8>> {
    let (sign, bits) = type_name.split_at_checked(1)?;
    let bits = bits.parse().ok().filter(|bits: &usize| [8, 16, 32, 64].contains(bits))?;
    let range = match sign {
        "u" => 0..1 << bits,
        "i" => -(1 << (bits - 1))..1 << (bits - 1),
        _ => return None,
    };
    let value = text.parse().ok().filter(|value: &i128| range.contains(value))?;
    value.to_le_bytes().get(..bits / 8).map(<[u8]>::to_vec)
}

#[derive(Debug, clap::Args)]
pub(super) struct FieldArgs {
    /// The only value of a payload that counts, such as temp or aenergy.total; once for all
    /// sources, or for each
    #[arg(long, global = true, value_name = "PATH")]
    pub(super) field: Vec<String>,
    /// Unit of values that state none, such as degF or Wh; once for all sources, or for each
    /// [default: the unit in `weft value list`, else that of a Shelly or Tasmota counter, or of
    /// the terms]
    #[arg(long, global = true, value_name = "UNIT")]
    pub(super) field_unit: Vec<String>,
    /// Only the sensor with this tag, such as room=cellar; for several sources once for all, or for
    /// each [default: the tags of the newest readings at a gateway]
    #[arg(long, global = true, value_name = "NAME=VALUE")]
    pub(super) tag: Vec<String>,
}

impl FieldArgs {
    pub(super) fn fields(&self) -> Fields<'_> {
        Fields { paths: &self.field, units: &self.field_unit, tags: &self.tag }
    }
}
