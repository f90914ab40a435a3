//! Arguments that errors and notes name: a parameter of a call, or a flag of the command line.

use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
};

static ARE_FLAGS: AtomicBool = AtomicBool::new(false);

/// An argument that the user can change. Rust and Python have the same names for their parameters.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    parameter: &'static str,
    flag: &'static str,
}

impl Argument {
    pub const ALL_ISSUERS: Self = Self::new("issuer=\"all\"", "--all-issuers");
    pub const AT: Self = Self::new("at", "--at");
    pub const CONTENT_TYPE: Self = Self::new("content_type", "--content-type");
    pub const DIRECTORY: Self = Self::new("directory", "--dir");
    pub const FIRST_CHUNK: Self = Self::new("first_chunk", "--from");
    pub const ISSUER: Self = Self::new("issuer", "--issuer");
    pub const KEY: Self = Self::new("key", "--key");
    pub const MAX_SPEND: Self = Self::new("max_spend", "--max");
    pub const NODES: Self = Self::new("nodes", "--node");
    pub const SHARE: Self = Self::new("share", "--share");
    pub const SINCE: Self = Self::new("since", "--since");
    pub const TIME: Self = Self::new("time", "--time");
    pub const TOKEN: Self = Self::new("token", "--token");
    pub const UNTIL: Self = Self::new("until", "--until");

    pub const fn new(parameter: &'static str, flag: &'static str) -> Self {
        Self { parameter, flag }
    }

    /// Lets all texts of this process name flags. A command line calls this at its start.
    pub fn use_flags() {
        ARE_FLAGS.store(true, Ordering::Relaxed);
    }

    /// The argument with a value: `--key FILE`. A parameter has its type in place of `value`.
    pub fn with(self, value: impl fmt::Display) -> String {
        if ARE_FLAGS.load(Ordering::Relaxed) { format!("{self} {value}") } else { self.to_string() }
    }
}

impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if ARE_FLAGS.load(Ordering::Relaxed) {
            f.write_str(self.flag)
        } else {
            write!(f, "`{}`", self.parameter)
        }
    }
}
