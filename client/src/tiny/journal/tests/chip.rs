//! Simulated NOR flash that loses power after a number of bytes, and checks the rules of a driver.

use std::{collections::BTreeSet, ops::Range};

use embedded_storage::nor_flash::{
    ErrorType, NorFlash, NorFlashErrorKind, ReadNorFlash, check_erase, check_read, check_write,
};

/// Number of points at which the power can fail during an erasure.
const ERASE_STEPS: usize = 4;

/// Flash with pages of `PAGE` bytes that is written in units of `UNIT` bytes.
#[derive(Clone, Debug, Default)]
pub(super) struct Chip<const PAGE: usize, const UNIT: usize> {
    pub(super) bytes: Vec<u8>,
    /// Bytes and steps of erasures until the power fails.
    pub(super) power: usize,
    pub(super) erasures: usize,
    /// Cells with an interrupted write or a flipped bit.
    faulty: BTreeSet<usize>,
    /// Whether the power has failed since the last start. Reads fail too while it is out.
    pub(super) was_cut: bool,
    /// Whether cells fail to read after an interrupted write or erasure.
    pub(super) has_ecc: bool,
    pub(super) unreadable: BTreeSet<usize>,
    /// Number of reads so far, and the numbers of those that a fault of the bus spoils.
    pub(super) reads: usize,
    pub(super) failing_reads: BTreeSet<usize>,
    /// Worn bytes, with their fault.
    pub(super) wear: Option<(Range<usize>, Wear)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wear {
    StuckAt(u8),
    EraseFails,
    WriteFails,
    ReadFails,
}

impl<const PAGE: usize, const UNIT: usize> Chip<PAGE, UNIT> {
    pub(super) fn new(pages: usize) -> Self {
        let bytes = vec![0xff; pages * PAGE];
        Self { bytes, power: usize::MAX, ..Self::default() }
    }

    fn check_wear(&self, fault: Wear, at: Range<usize>) -> Result<(), NorFlashErrorKind> {
        match &self.wear {
            Some((worn, wear)) if *wear == fault && worn.start < at.end && at.start < worn.end => {
                Err(NorFlashErrorKind::Other)
            }
            _ => Ok(()),
        }
    }

    fn cut(&mut self, at: Range<usize>) -> NorFlashErrorKind {
        self.was_cut = true;
        if self.has_ecc {
            self.unreadable.extend(at.start / 16..at.end / 16);
        }
        NorFlashErrorKind::Other
    }

    /// Flips a bit, unless its cell has a fault already.
    pub(super) fn flip(&mut self, bit: usize) {
        if self.faulty.insert(bit / 128) {
            self.bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

impl<const PAGE: usize, const UNIT: usize> ErrorType for Chip<PAGE, UNIT> {
    type Error = NorFlashErrorKind;
}

impl<const PAGE: usize, const UNIT: usize> ReadNorFlash for Chip<PAGE, UNIT> {
    const READ_SIZE: usize = 4;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        check_read(self, offset, bytes.len()).unwrap();
        let at = offset as usize..offset as usize + bytes.len();
        self.reads += 1;
        if (self.was_cut && self.power == 0)
            || self.failing_reads.contains(&self.reads)
            || self.unreadable.contains(&(at.start / 16))
        {
            return Err(NorFlashErrorKind::Other);
        }
        self.check_wear(Wear::ReadFails, at.clone())?;
        if let Some((worn, Wear::StuckAt(byte))) = &self.wear {
            self.bytes[worn.clone()].fill(*byte);
        }
        bytes.copy_from_slice(&self.bytes[at]);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.bytes.len()
    }
}

impl<const PAGE: usize, const UNIT: usize> NorFlash for Chip<PAGE, UNIT> {
    const WRITE_SIZE: usize = UNIT;
    const ERASE_SIZE: usize = PAGE;

    /// An interrupted erasure leaves the end, the beginning, every second cell or some bits.
    fn erase(&mut self, from: u32, to: u32) -> Result<(), Self::Error> {
        check_erase(self, from, to).unwrap();
        let (from, to, step) = (from as usize, to as usize, self.power);
        self.check_wear(Wear::EraseFails, from..to)?;
        self.erasures += 1;
        self.power = step.saturating_sub(ERASE_STEPS);
        if step >= ERASE_STEPS {
            self.bytes[from..to].fill(0xff);
            self.unreadable.retain(|cell| !(from..to).contains(&(cell * 16)));
            self.faulty.retain(|cell| !(from..to).contains(&(cell * 16)));
            return Ok(());
        }
        for (index, byte) in self.bytes[from..to].iter_mut().enumerate() {
            let is_erased = [index < PAGE / 2, index >= PAGE / 2, index / 16 % 2 == 0, false];
            *byte |= if is_erased[step] { 0xff } else { u8::from(step == 3) << (index % 8) };
        }
        Err(self.cut(from..to))
    }

    /// The byte at which the power fails gets half of its bits.
    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        check_write(self, offset, bytes.len()).unwrap();
        assert!(bytes.as_ptr().addr().is_multiple_of(4));
        let (offset, whole) = (offset as usize, self.power.min(bytes.len()));
        self.check_wear(Wear::WriteFails, offset..offset + bytes.len())?;
        let target = &mut self.bytes[offset..][..bytes.len()];
        assert!(target == &[0xff; 32][..bytes.len()], "second write at {offset}");
        target[..whole].copy_from_slice(&bytes[..whole]);
        self.power -= whole;
        if whole == bytes.len() {
            return Ok(());
        }
        target[whole] = bytes[whole] | 0x55;
        self.faulty.insert((offset + whole) / 16);
        Err(self.cut(offset..offset + bytes.len()))
    }
}
