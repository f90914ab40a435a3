//! Expiry of devices: deletes quota records, MQTT sessions and retained messages of unused names.
//!
//! Invariant: no queued message, receipt or block is deleted here.

use weft_core::{codec::Decode as _, time::Time};
use weft_registry::DeviceName;

use super::{MqttSession, Store, StoreError, policies, problems, quotas, retained, store::key};

/// Most records of one write. Further ones wait for the next run.
const EXPIRED_MAX: usize = 4_096;

impl Store {
    /// Deletes the records of unknown devices that were last used before `limit`.
    pub(crate) fn expire_devices(
        &self,
        limit: Time,
        is_known: impl Fn(&DeviceName) -> bool,
    ) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        let mut count = 0;
        let kinds = [retained::ROWS, retained::SIZES, problems::SIGHTING, b's', quotas::USAGE];
        for item in kinds.into_iter().flat_map(|kind| self.database.prefix([kind])) {
            let (record, value) = item.into_inner()?;
            let Some(name) = device_of(&record).filter(|name| !is_known(name)) else { continue };
            let is_session = record.starts_with(b"s");
            let is_recent = |session: MqttSession| session.used >= limit;
            if self.usage(&name).last >= limit
                || (is_session && MqttSession::from_bytes(&value).is_ok_and(is_recent))
            {
                continue;
            }
            if record.starts_with(&[quotas::USAGE]) {
                writes.remove(key(quotas::WORK, name.as_str().as_bytes()));
                writes.remove(key(policies::POLICY, name.as_str().as_bytes()));
            }
            writes.remove(record);
            count += 1;
            if count == EXPIRED_MAX {
                break;
            }
        }
        if count == 0 { Ok(()) } else { writes.commit(None) }
    }
}

fn device_of(record: &[u8]) -> Option<DeviceName> {
    let name = record.get(1..)?.split(|byte| matches!(byte, 0 | b'/')).next()?;
    str::from_utf8(name).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::store::Usage;

    #[test]
    fn only_records_of_unknown_and_silent_devices_expire() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let devices = [("known", 1, 1), ("gone", 1, 1), ("posted", 9, 1), ("connected", 1, 9)];
        for (name, last, used) in devices {
            let (name, mut writes) = (name.parse().unwrap(), store.write_batch());
            writes.set_usage(&name, Usage { last: Time::from_millis(last), ..Usage::default() });
            writes.set_work(&name, 0, 7);
            writes.commit(None).unwrap();
            let session = MqttSession {
                expiry_s: 1,
                used: Time::from_millis(used),
                filters: vec![],
                acknowledged: [].into(),
            };
            store.set_session(&name, &[0; 32], Some(&session), &[]).unwrap();
        }
        store.expire_devices(Time::from_millis(5), |name| name.as_str() == "known").unwrap();
        let kept = |store: &Store| {
            devices.map(|(name, ..)| {
                let name = name.parse().unwrap();
                let has_usage = store.usage(&name) != Usage::default();
                assert_eq!(has_usage, store.work(&name, 0) == 7);
                (has_usage, store.session(&name, &[0; 32]).unwrap().is_some())
            })
        };
        let expected = [(true, true), (false, false), (true, true), (false, true)];
        assert_eq!(kept(&store), expected);
        drop(store);
        assert_eq!(kept(&Store::open(dir.path()).unwrap()), expected);
    }
}
