//! Content of a key file, without I/O. `client/js` also compiles this file, for WebAssembly.

use serde::Deserialize;
use weft_core::{digest::NodeId, keys::Scheme};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    scheme: String,
    seed: String,
}

/// Returns scheme and seed, or the reason why `content` is no key file.
pub(crate) fn parse(content: &[u8]) -> Result<(Scheme, [u8; Scheme::SEED_BYTES]), String> {
    // Text of that length is a damaged key file; one random seed in 2^32 looks like text.
    if let Ok(seed) = content.try_into()
        && !content.is_ascii()
    {
        return Ok((Scheme::MlDsa44, seed));
    }
    let text = String::from_utf8_lossy(content);
    // The text contains a secret, so the error must not quote the line.
    let fields: Fields = toml::from_str(&text).map_err(|error| error.message().to_owned())?;
    let scheme = fields.scheme.parse::<Scheme>().map_err(|error| error.to_string())?;
    let rule = "the seed must be 64 lower-case hexadecimal digits";
    Ok((scheme, fields.seed.parse::<NodeId>().map_err(|_| rule)?.0))
}

pub(crate) fn to_text(scheme: Scheme, seed: [u8; Scheme::SEED_BYTES]) -> String {
    format!("scheme = \"{}\"\nseed = \"{}\"\n", scheme.name(), NodeId(seed))
}
