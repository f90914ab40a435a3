//! Packed records: the valid records of a document as texts, so that only one is a tree at a time.

use weft_trace::{Fault, Invalid, Record};

/// Most records of a document. Only master data without attributes is small enough for more.
const RECORDS_MAX: usize = 1 << 17;

/// Records in the order of their document.
#[derive(Default)]
pub(crate) struct PackedRecords(Vec<PackedRecord>);

pub(super) struct PackedRecord {
    reading: Box<[u8]>,
    pub(super) is_declaration: bool,
}

impl PackedRecords {
    /// Validates a document. Blocks.
    pub(crate) fn parse(document: &[u8]) -> Result<Self, Invalid> {
        let mut packed = Self::default();
        weft_trace::read_document(document, |record| packed.push(&record))?;
        Ok(packed)
    }

    pub(super) fn push(&mut self, record: &Record) -> Result<(), Invalid> {
        if self.0.len() == RECORDS_MAX {
            let reason = format!("more than {RECORDS_MAX} records; split the document");
            let faults = vec![Fault { pointer: String::new(), reason }];
            return Err(Invalid { faults, is_too_large: true });
        }
        let is_declaration = record.event().is_some_and(|event| event.is_declaration());
        self.0.push(PackedRecord { reading: record.to_reading([0; 16]).into(), is_declaration });
        Ok(())
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &PackedRecord> {
        self.0.iter()
    }
}

impl PackedRecord {
    pub(super) fn unpack(&self) -> Result<Record, Invalid> {
        Record::from_reading(&self.reading)
    }
}
