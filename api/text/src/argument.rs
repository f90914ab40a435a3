//! Arguments that errors and notes name: a parameter of a call, or a flag of the command line.

#![expect(missing_docs, reason = "each constant spells out its parameter and its flag")]

use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
};

use crate::Error;

static ARE_FLAGS: AtomicBool = AtomicBool::new(false);

/// An argument that the user can change. Rust and Python have the same names for their parameters.
///
/// The format `{:#}` adds the value to a flag, as in `--key FILE`.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    parameter: &'static str,
    /// The flag, and after a space its value.
    flag: &'static str,
}

pub const ADVERTISE: Argument = Argument::new("advertise", "--advertise HOST:PORT");
pub const AGAIN: Argument = Argument::new("again", "--again");
pub const ALL_ISSUERS: Argument = Argument::new("issuer=\"all\"", "--all-issuers");
pub const AT: Argument = Argument::new("at", "--at TIME");
pub const BUDGET: Argument = Argument::new("budget", "--budget AMOUNT");
pub const COMMITTEE: Argument = Argument::new("committee", "--committee FILE");
pub const CONFIRM_UNPAID: Argument = Argument::new("confirm_unpaid", "--confirm-unpaid");
pub const CONTENT_TYPE: Argument = Argument::new("content_type", "--content-type raw");
pub const CUT_OFF: Argument = Argument::new("cut_off", "--cut-off TIME");
pub const DECIDE_BY: Argument = Argument::new("decide_by", "--decide-by TIME");
pub const DEVICE: Argument = Argument::new("devices", "--device ADDRESS");
pub const DEVICES: Argument = Argument::new("devices", "--devices FILE|URL");
pub const DIRECTORY: Argument = Argument::new("directory", "--dir DIR");
pub const EVERY: Argument = Argument::new("every", "--every SPAN");
pub const EXPOSURE: Argument = Argument::new("exposure", "--exposure AMOUNT");
pub const FIELD: Argument = Argument::new("fields", "--field PATH");
pub const FIELD_UNIT: Argument = Argument::new("field_units", "--field-unit UNIT");
pub const FIRST_CHUNK: Argument = Argument::new("first_chunk", "--from CHUNK");
pub const FROM_STREAM: Argument = Argument::new("from_stream", "--from-stream NAME");
pub const GATEWAY: Argument = Argument::new("gateway", "--gateway ID@HOST:PORT");
pub const GRANT: Argument = Argument::new("grant", "--grant ID");
pub const ISSUER: Argument = Argument::new("issuer", "--issuer ADDRESS");
pub const ISSUER_KEY: Argument = Argument::new("issuer_key", "--issuer-key FILE");
pub const KEY: Argument = Argument::new("key", "--key FILE");
pub const LAST: Argument = Argument::new("last", "--last N");
pub const LISTEN: Argument = Argument::new("listen", "--listen HOST:PORT");
pub const MAX: Argument = Argument::new("max", "--max");
pub const MAX_PRICE: Argument = Argument::new("max_price", "--max-price AMOUNT");
pub const MAX_SPEND: Argument = Argument::new("max_spend", "--max AMOUNT");
pub const MIN: Argument = Argument::new("min", "--min");
pub const NEW_KEY: Argument = Argument::new("key", "--to FILE");
pub const NODES: Argument = Argument::new("nodes", "--node URL");
pub const OFFLINE: Argument = Argument::new("offline", "--offline");
pub const ONCE: Argument = Argument::new("once", "--once ID");
pub const OPERATOR_TOKEN: Argument = Argument::new("operator_token", "--operator-token TOKEN");
pub const PATTERN: Argument = Argument::new("pattern", "--pattern");
pub const PAY: Argument = Argument::new("pay", "--pay");
pub const PER: Argument = Argument::new("per", "--per UNIT");
pub const PUBLIC: Argument = Argument::new("public", "--public");
pub const READ: Argument = Argument::new("read", "--read PATTERN");
pub const REFUND: Argument = Argument::new("refund", "--refund");
pub const SELLER: Argument = Argument::new("seller", "--seller WHO");
pub const SENSOR: Argument = Argument::new("sensors", "--sensor DEVICE/STREAM");
pub const SENSOR_SIGNATURE: Argument =
    Argument::new("sensor_signature", "--sensor-signature ADDRESS");
pub const SHARE: Argument = Argument::new("share", "--share SHARE");
pub const SIGNED_BY: Argument = Argument::new("signed_by", "--signed-by ADDRESS");
pub const SINCE: Argument = Argument::new("since", "--since TIME");
pub const SINCE_ALL: Argument = Argument::new("since=\"all\"", "--since all");
pub const SOLD_UNTIL: Argument = Argument::new("sold_until", "--sold-until TIME");
pub const START_AT_LOADING: Argument = Argument::new("start_at_loading", "--start-at-loading");
pub const STREAM: Argument = Argument::new("stream", "--stream STREAM");
pub const TAG: Argument = Argument::new("tags", "--tag NAME=VALUE");
pub const TIME: Argument = Argument::new("time", "--time TIME");
pub const TO: Argument = Argument::new("to", "--to ADDRESS");
pub const TOKEN: Argument = Argument::new("token", "--token TOKEN");
pub const TRANSFER: Argument = Argument::new("transfer", "--transfer");
pub const UNCHECKED: Argument = Argument::new("unchecked", "--unchecked");
pub const UNIT: Argument = Argument::new("unit", "--unit UNIT");
pub const UNTIL: Argument = Argument::new("until", "--until TIME");
pub const VOTERS: Argument = Argument::new("voters", "--voters FILE");

/// Lets all texts of this process name flags. A command line calls this at its start.
pub fn use_flags() {
    ARE_FLAGS.store(true, Ordering::Relaxed);
}

/// Whether this process is a command line.
pub fn is_command_line() -> bool {
    ARE_FLAGS.load(Ordering::Relaxed)
}

/// Parses the value of the parameter `name`.
pub fn parse_required<T, E: fmt::Display>(
    name: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Error> {
    parse(text).map_err(|error| Error::usage(error).during(name))
}

/// As [`parse_required`], for a value that has no name on the command line.
pub fn parse_positional<T, E: fmt::Display>(
    name: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Error> {
    if is_command_line() {
        return parse(text).map_err(Error::usage);
    }
    parse_required(name, text, parse)
}

/// As [`parse_required`], for a parameter that may be missing.
pub fn parse_optional<T, E: fmt::Display>(
    name: &str,
    text: Option<&str>,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, Error> {
    text.map(|text| parse_required(name, text, parse)).transpose()
}

impl Argument {
    const fn new(parameter: &'static str, flag: &'static str) -> Self {
        Self { parameter, flag }
    }
}

impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (is_command_line(), self.flag.split_once(' ')) {
            (false, _) => write!(f, "`{}`", self.parameter),
            (true, Some((flag, _))) if !f.alternate() => f.write_str(flag),
            (true, _) => f.write_str(self.flag),
        }
    }
}
