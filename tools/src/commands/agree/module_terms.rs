//! Terms of an own module from flags: typed fields, deposits and limits.

use std::path::Path;

use data_encoding::HEXLOWER_PERMISSIVE;
use weft_core::{
    agreement::{STATE_BYTES_MAX, TIMERS_MAX},
    digest::ModuleId,
    time::Time,
};
use weft_sdk::agreements::{draft::Draft, rules::Rules, term_values::parse_time};

use super::{publish::read_code, session::connect};
use crate::{devices::SignerArgs, failure::Failure, output::Output};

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
    /// The draft at `now`. Only a module id needs the node of `signer`.
    pub(super) async fn draft(
        &self,
        now: Time,
        signer: &SignerArgs,
        output: Output,
    ) -> Result<Draft, Failure> {
        let terms = self.encode(now)?;
        let end = Time::from_millis(parse_time(&self.end, now)?);
        let mut code = None;
        let rules = match self.module.parse::<ModuleId>() {
            Ok(id) => Rules::fetch(&connect(signer, output).await?.node, &id).await?,
            Err(_) => Rules::compile(code.insert(read_code(Path::new(&self.module))?))?,
        };
        let mut draft = Draft::of_module(rules, terms, now, end);
        draft.code = code;
        draft.deposits.clone_from(&self.deposit);
        draft.state_limit = self.state_limit;
        draft.timers = self.timers;
        Ok(draft)
    }

    /// The terms, encoded as `record!` does.
    fn encode(&self, now: Time) -> Result<Vec<u8>, Failure> {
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
                Failure::usage(format!("invalid field {field:?} in --terms")).next(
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
