//! Listing of private streams in pages, because a device can invent any number of streams.

use weft_core::{codec::Encode as _, device::AccountRef, tx::StreamName};

use super::{PAGE, PrivateStore, PrivateStream, chunks::STREAM, single, split, split_array};
use crate::store::{StoreError, Table};

impl PrivateStore {
    /// Returns one stream of the device that follows `after`, or of the first device. Each
    /// generation counts as a device.
    pub async fn next_device(
        &self,
        after: Option<AccountRef>,
    ) -> Result<Option<PrivateStream>, StoreError> {
        // Above each stream id, which has 32 bytes.
        let from = after.map(|device| [device.to_bytes(), vec![u8::MAX; 33]].concat());
        Ok(self.streams_from(&from.unwrap_or_default(), 1).await?.pop())
    }

    /// Returns the next streams of `device`. An empty page ends the list.
    pub async fn streams_of(
        &self,
        device: AccountRef,
        after: Option<&PrivateStream>,
    ) -> Result<Vec<PrivateStream>, StoreError> {
        let from = after.map_or_else(|| device.to_bytes(), |last| [last.key(), vec![0]].concat());
        let mut page = self.streams_from(&from, PAGE).await?;
        page.retain(|stream| stream.device == device);
        Ok(page)
    }

    async fn streams_from(
        &self,
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<PrivateStream>, StoreError> {
        let from = single(STREAM, from);
        let found = self.records.query(move |all| all.0.list(Table::Single, &from, limit)).await?;
        let streams = found.iter().map_while(|(key, value)| {
            key.strip_prefix(&[STREAM]).map(|key| decode_stream(key, value))
        });
        streams.collect()
    }
}

/// Decodes the record of a stream. `key` is without its kind.
pub(super) fn decode_stream(key: &[u8], value: &[u8]) -> Result<PrivateStream, StoreError> {
    let what = "a private stream";
    let name = str::from_utf8(split_array::<8>(value, what)?.1).ok();
    let name = name.and_then(|name| StreamName::parse(name).ok());
    Ok(PrivateStream {
        device: split(key, what)?.0,
        name: name.ok_or(StoreError::Damaged { what })?,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_core::{address::Address, digest::KeyId};

    use super::*;
    use crate::store::{MemoryStore, Store as _, WriteBatch};

    #[tokio::test]
    async fn pages_have_each_stream_once_under_its_device() {
        let (records, mut writes) = (Arc::new(MemoryStore::default()), WriteBatch::default());
        for (generation, count) in [(1, 2), (2, PAGE + 1), (3, 1)] {
            let device = AccountRef { address: Address::of(KeyId([7; 32])), generation };
            for number in 0..count {
                let name = StreamName::parse(&format!("d/{number}")).unwrap();
                let value = [&[0; 8], name.as_str().as_bytes()].concat();
                let key = single(STREAM, &PrivateStream { device, name }.key());
                writes.put(Table::Single, &key, value);
            }
        }
        writes.put(Table::Single, &[STREAM + 1], vec![0]);
        records.write(&writes).unwrap();
        let (store, mut pages, mut device) = (PrivateStore::open(records), Vec::new(), None);
        while let Some(first) = store.next_device(device).await.unwrap() {
            device = Some(first.device);
            let mut page = store.streams_of(first.device, None).await.unwrap();
            while !page.is_empty() {
                pages.push(page.clone());
                page = store.streams_of(first.device, page.last()).await.unwrap();
            }
        }
        assert_eq!(Vec::from_iter(pages.iter().map(Vec::len)), [2, PAGE, 1, 1]);
        assert_eq!(pages.concat(), store.streams().await.unwrap());
    }
}
