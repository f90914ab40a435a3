//! Earlier policies: keeps the streams of a device that wrote to a retention policy up to 0.3.0.
//!
//! Version 0.3.0 ignored policies, so alarms and dashboards expect `DEVICE/MEASUREMENT`. The first
//! policy in which such a device writes stays in those streams, until the device also names the
//! default policy.
//!
//! ```text
//! y | device -> the policy; empty until the device has written. No record: all policies are apart
//! ```

use weft_influxql::stream_name::is_default_policy;
use weft_registry::DeviceName;

use super::{Store, StoreError, store::key};

pub(super) const POLICY: u8 = b'y';

impl Store {
    /// Returns the policy that a device keeps in its earlier streams; empty if that is still open.
    pub(crate) fn earlier_policy(&self, device: &DeviceName) -> Result<Option<String>, StoreError> {
        let value = self.records.get(key(POLICY, device.as_str().as_bytes()))?;
        Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
    }

    /// Replaces the result of [`Self::earlier_policy`]. Blocks.
    pub(crate) fn set_earlier_policy(
        &self,
        device: &DeviceName,
        policy: Option<&str>,
    ) -> Result<(), StoreError> {
        let key = key(POLICY, device.as_str().as_bytes());
        let mut writes = self.write_batch();
        match policy {
            Some(policy) => writes.insert(key, policy),
            None => writes.remove(key),
        }
        writes.commit(None)
    }
}

/// Returns the record that follows `earlier` after a request for `policy`. The age of the points
/// plays no part, or a backlog and the live points after it would go into different streams.
pub(crate) fn next_policy<'a>(earlier: &'a str, policy: &'a str) -> Option<&'a str> {
    match (earlier, is_default_policy(policy)) {
        ("", true) => None,
        ("", false) => Some(policy),
        // A request without a policy can mean the earlier one.
        (_, true) if !policy.is_empty() => None,
        _ => Some(earlier),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::store::Usage;

    #[test]
    fn a_device_keeps_its_only_policy() {
        for (earlier, policy, next) in [
            ("", "year", Some("year")),
            ("", "", None),
            ("year", "hourly", Some("year")),
            ("year", "", Some("year")),
            ("year", "autogen", None),
        ] {
            assert_eq!(next_policy(earlier, policy), next, "{earlier} {policy}");
        }
    }

    /// The sample has one record per line: its key, a space and its value.
    #[test]
    fn the_sample_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let mut writes = store.write_batch();
        for line in include_str!("../../../testing/compat/files/policies.records").lines() {
            let (key, value) = line.split_once(' ').unwrap_or((line, ""));
            writes.insert(key, value);
        }
        writes.commit(None).unwrap();
        let policy = |name: &str| store.earlier_policy(&name.parse().unwrap()).unwrap();
        assert_eq!(policy("telegraf").as_deref(), Some("year"));
        assert_eq!(policy("silent").as_deref(), Some(""));
        assert_eq!(policy("new"), None);
    }

    #[test]
    fn only_the_devices_of_an_earlier_version_have_a_record() {
        let dir = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new"].map(|name| name.parse::<DeviceName>().unwrap());
        for device in [&old, &new] {
            let store = Store::open(dir.path()).unwrap();
            let mut writes = store.write_batch();
            writes.set_usage(device, Usage::default());
            if *device == old {
                writes.remove(crate::queue::migrate::HAS_POLICIES);
            }
            writes.commit(None).unwrap();
        }
        let store = Store::open(dir.path()).unwrap();
        assert_eq!(store.earlier_policy(&old).unwrap().as_deref(), Some(""));
        assert_eq!(store.earlier_policy(&new).unwrap(), None);
    }
}
