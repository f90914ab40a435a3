//! Trusted committee: selects the file against which a call verifies proofs.
//!
//! The order is an argument of the call, the variable, and the file of the context, which
//! `weft committee trust` writes.

use std::path::{Path, PathBuf};

use weft_core::epoch::Trust;
use weft_keys::{account_file::user_folder, committee_file::VARIABLE};
use weft_readings::trusted::load;
use weft_registry::TRUSTED_FILE;
use weft_text::{
    argument::{COMMITTEE, DEVICES},
    files::is_taken,
};

use super::contexts::{self, Contexts};
use crate::{
    Error, Notes, Settings,
    devices::{
        names::{is_in_use, is_url},
        registry::running::find_registry,
    },
    site::finder,
};

/// The next step after a proof that is invalid under `trust`. The proof may be genuine, because
/// only the committee for which it was written verifies it.
pub fn advice_for_invalid_proof(trust: &Trust) -> String {
    let other = match trust.config.number {
        0 => "a proof for a later committee needs the file of that committee".to_owned(),
        epoch => format!(
            "the trusted committee is that of epoch {epoch}, and an older proof needs the genesis \
             or the committee file of its time"
        ),
    };
    format!(
        "download the proof again, with the same {COMMITTEE}; it was changed, or belongs to \
         another network or committee: {other}"
    )
}

/// The file of the context with this name, or that of a user without a context.
pub fn of_context(name: Option<&str>) -> Option<PathBuf> {
    let file = name.map_or("trusted.toml".to_owned(), |name| format!("trusted-{name}.toml"));
    Some(user_folder()?.join(file))
}

/// The file of the active context. It may be missing.
pub fn of_active_context() -> Result<PathBuf, Error> {
    of_context(Contexts::load()?.active_name().as_deref()).ok_or_else(|| {
        Error::usage("cannot find the folder of this user: HOME is not set").next("set HOME")
    })
}

/// The file of the gateway with `registry`. It may be missing.
pub fn of_gateway(registry: &Path) -> Result<PathBuf, Error> {
    if is_in_use(registry) {
        return Ok(registry.with_file_name(TRUSTED_FILE));
    }
    Err(Error::usage(format!("found no gateway with the registry {}", registry.display()))
        .next(format!("select its registry file with {DEVICES:#}, as a user who may read it")))
}

/// The file of the gateway that commands manage. `None` if this machine has no gateway.
pub fn of_local_gateway(notes: Notes) -> Result<Option<PathBuf>, Error> {
    let (registry, conflict) = match contexts::path("WEFT_DEVICES") {
        Some(url) if is_url(&url) => {
            return Err(Error::usage("it is selected by a URL, so repeat this on its machine"));
        }
        Some(registry) => (registry, None),
        None => find_registry(notes),
    };
    conflict.map_or_else(|| Ok(of_gateway(&registry).ok()), Err)
}

/// The file of the variable, or else that of the active context if it exists.
pub fn saved() -> Option<PathBuf> {
    contexts::path(VARIABLE).or_else(|| of_active_context().ok().filter(|file| is_taken(file)))
}

/// `known`, or the saved committee if that is a later one of the same network.
pub fn newer_than(known: Trust) -> Result<Trust, Error> {
    let saved = saved().as_deref().map(load).transpose()?;
    let is_newer =
        |one: &Trust| one.genesis == known.genesis && one.config.number > known.config.number;
    Ok(saved.filter(is_newer).unwrap_or(known))
}

/// The committee in `named`, or else the saved one, or else that of the user's own site.
pub fn require(named: Option<&Path>) -> Result<Trust, Error> {
    let file = named.map(Path::to_owned).or_else(saved);
    if file.is_none() && finder::selected_site(&Settings::default()).is_some() {
        return finder::ask_site(async |site| site.trust().await);
    }
    let file = file.ok_or_else(|| {
        Error::usage("no committee is trusted").next(format!(
            "pass the genesis file of the network with {COMMITTEE:#}, or set it once with `weft \
             committee trust FILE`"
        ))
    })?;
    load(&file)
}
