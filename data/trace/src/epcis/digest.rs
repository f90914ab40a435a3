//! Content digests of JSON values, and the event ids that follow from them.

use data_encoding::HEXLOWER;
use serde_json::Value;
use weft_core::digest::Hasher;

const DOMAIN: &[u8; 8] = b"weft.evt";

/// A `urn:uuid` of version 8 that depends only on `bytes`.
pub fn derived_id(bytes: &[u8]) -> String {
    let mut id = Hasher::personal(DOMAIN).chain(bytes).finish();
    id[6] = id[6] & 0x0f | 0x80;
    id[8] = id[8] & 0x3f | 0x80;
    let groups = [&id[..4], &id[4..6], &id[6..8], &id[8..10], &id[10..16]];
    format!("urn:uuid:{}", groups.map(|group| HEXLOWER.encode(group)).join("-"))
}

/// Digest of the compact JSON with sorted keys, without the `omitted` fields of the top level.
pub(super) fn digest(value: &Value, omitted: &[&str]) -> [u8; 32] {
    let mut json = Vec::new();
    write(value, omitted, &mut json).expect("a vector takes all bytes");
    Hasher::personal(DOMAIN).chain(&json).finish()
}

fn write(value: &Value, omitted: &[&str], out: &mut Vec<u8>) -> serde_json::Result<()> {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.retain(|(name, _)| !omitted.contains(&name.as_str()));
            fields.sort_unstable_by_key(|(name, _)| *name);
            out.push(b'{');
            for (index, (name, field)) in fields.into_iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                serde_json::to_writer(&mut *out, name)?;
                out.push(b':');
                write(field, &[], out)?;
            }
            out.push(b'}');
        }
        Value::Array(items) => {
            out.push(b'[');
            for (index, item) in items.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                write(item, &[], out)?;
            }
            out.push(b']');
        }
        // A program that reads 60 can write 60.0.
        other => match other.as_f64().filter(|_| other.is_f64()) {
            Some(number) => out.extend(number.to_string().bytes()),
            None => serde_json::to_writer(out, other)?,
        },
    }
    Ok(())
}
