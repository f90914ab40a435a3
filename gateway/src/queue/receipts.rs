//! Stored receipts: the final receipt of each of the last [`RECEIPTS_MAX`] messages.
//!
//! A receipt lists all messages of its body, up to 256. It is stored once, with the last of them;
//! the other messages refer to it. Records are slots that later messages overwrite, so that expiry
//! needs no separate write.
//!
//! ```text
//! t | slot 4 BE -> id 8 | 0 | id 8 of the message with the receipt
//! t | slot 4 BE -> id 8 | 1 | device | newline | JSON
//! ```

use fjall::Readable as _;
use weft_registry::DeviceName;

use super::{
    Store, StoreError,
    entry::FLEET,
    store::{decode_entry, key, little, waiting},
};
use crate::{
    receipt::{Receipt, Stage},
    signed::Remarks,
    upload::MessageId,
};

/// Number of messages whose final receipt is stored.
pub(super) const RECEIPTS_MAX: u64 = 1 << 18;

/// Receipt record of a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// The receipt is stored with this message of the same body.
    With(MessageId),
    /// Device name and receipt.
    Receipt(&'a [u8]),
}

impl Store {
    /// Returns the latest receipt of a message of `device`: "accepted" until the message is final,
    /// then the final receipt while it is stored.
    pub(crate) fn receipt(
        &self,
        device: &DeviceName,
        id: MessageId,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        // A direct read can see half of the batch that replaces the message by its receipt.
        let view = self.database.snapshot();
        let of_fleet = view.get(&self.records, waiting(&FLEET, id))?;
        let of_fleet = of_fleet.as_deref().map(decode_entry).transpose()?;
        if of_fleet.is_some_and(|entry| entry.device == *device)
            || view.contains_key(&self.records, waiting(device, id))?
        {
            let device = device.clone();
            let messages = vec![id];
            let stage = Stage::Accepted(Remarks::default());
            return Ok(Some(Receipt { device, messages, stage }.to_json()));
        }
        let get = |id: MessageId| view.get(&self.records, slot(id));
        let mut record = get(id)?;
        let mut found = record.as_deref().and_then(|record| read(record, id));
        if let Some(Record::With(other)) = found {
            record = get(other)?;
            found = record.as_deref().and_then(|record| read(record, other));
        }
        if let Some(Record::Receipt(receipt)) = found {
            return Ok(json(receipt, device));
        }
        let old = view.get(&self.records, key(b'f', &id.0.to_be_bytes()))?;
        Ok(old.and_then(|old| json(&old, device)))
    }
}

/// Returns the database key of a message's record.
pub(super) fn slot(id: MessageId) -> [u8; 5] {
    super::slot(b't', id.0, RECEIPTS_MAX)
}

/// Returns the records of a receipt, one per message.
pub(super) fn records(receipt: &Receipt) -> impl Iterator<Item = ([u8; 5], Vec<u8>)> {
    let last = receipt.messages.last().copied();
    receipt.messages.iter().map(move |id| {
        let own = id.0.to_le_bytes();
        let record = match last.filter(|last| last != id) {
            Some(last) => [&own[..], &[0], &last.0.to_le_bytes()].concat(),
            None => [&own[..], &[1], &device_line(&receipt.device), &receipt.to_json()].concat(),
        };
        (slot(*id), record)
    })
}

/// Parses the record of message `id`; `None` if the slot belongs to another message.
pub(super) fn read(record: &[u8], id: MessageId) -> Option<Record<'_>> {
    let (own, rest) = record.split_at_checked(8)?;
    if little(own) != Some(id.0) {
        return None;
    }
    match rest.split_first()? {
        (0, with) => little(with).map(|with| Record::With(MessageId(with))),
        (1, receipt) => Some(Record::Receipt(receipt)),
        _ => None,
    }
}

/// Returns the JSON of a stored receipt if it belongs to `device`.
pub(super) fn json(receipt: &[u8], device: &DeviceName) -> Option<Vec<u8>> {
    receipt.strip_prefix(device_line(device).as_slice()).map(<[u8]>::to_vec)
}

fn device_line(device: &DeviceName) -> Vec<u8> {
    [device.as_str().as_bytes(), b"\n"].concat()
}

#[cfg(test)]
mod tests {
    use weft_core::digest::BodyId;

    use super::*;

    #[test]
    fn a_receipt_is_stored_once_and_referenced_by_the_other_messages() {
        let stage = Stage::Final { body: BodyId([1; 32]), tx: None, outcome: "applied".to_owned() };
        let messages = vec![MessageId(3), MessageId(5), MessageId(RECEIPTS_MAX + 1)];
        let receipt = Receipt { device: "a".parse().unwrap(), messages, stage };
        let records: Vec<_> = records(&receipt).collect();
        let last = MessageId(RECEIPTS_MAX + 1);
        let slots: Vec<_> = records.iter().map(|(slot, _)| slot[4]).collect();
        assert_eq!(slots, [3, 5, 1]);
        for (index, id) in [(0, MessageId(3)), (1, MessageId(5))] {
            assert_eq!(records[index].1.len(), 17);
            assert_eq!(read(&records[index].1, id), Some(Record::With(last)));
            assert_eq!(read(&records[index].1, last), None, "another message");
        }
        let Some(Record::Receipt(stored)) = read(&records[2].1, last) else { panic!() };
        assert_eq!(json(stored, &receipt.device), Some(receipt.to_json()));
        assert_eq!(json(stored, &"b".parse().unwrap()), None);
    }
}
