//! Stored blocks: the claimed devices that were last seen disabled, sold or retired.

use weft_registry::DeviceName;

use super::{Store, StoreError, store::key};

impl Store {
    /// Returns the names of all blocked devices.
    pub(crate) fn blocked(&self) -> Result<Vec<DeviceName>, StoreError> {
        let name = |item: fjall::Guard| {
            let key = item.key()?;
            let name = key.get(1..).and_then(|name| str::from_utf8(name).ok()?.parse().ok());
            name.ok_or_else(|| StoreError::Record("a block without a device name".to_owned()))
        };
        self.database.prefix(b"x").map(name).collect()
    }

    /// Stores or removes the block of a device durably. Writes only a change.
    pub(crate) fn set_blocked(
        &self,
        name: &DeviceName,
        is_blocked: bool,
    ) -> Result<(), StoreError> {
        let key = key(b'x', name.as_str().as_bytes());
        let mut writes = self.write_batch();
        match (self.records.contains_key(&key)?, is_blocked) {
            (false, true) => writes.insert(key, []),
            (true, false) => writes.remove(key),
            _ => return Ok(()),
        }
        writes.commit(None)
    }
}
