//! Flash of the journal: the interface of a driver, and the division of the flash into cells.

use super::{JournalError, cell::CELL_BYTES};

/// Smallest page, in bytes. A driver joins smaller sectors into one page.
pub const PAGE_BYTES_MIN: u32 = 256;
/// Largest page, in bytes.
pub const PAGE_BYTES_MAX: u32 = 512 * 1024;
/// Smallest number of pages: two for the state, and two for readings.
pub const PAGES_MIN: u32 = 4;
/// Largest unit of writing, in bytes.
pub const WRITE_BYTES_MAX: u32 = 32;

/// NOR flash that belongs to the journal alone. Offsets count from its first page.
///
/// With the feature `embedded-storage`, each `NorFlash` implements this trait. The journal writes
/// no byte twice between two erasures, and its buffers are aligned to 4 bytes. A function that
/// fails returns [`JournalError::Flash`].
pub trait JournalFlash {
    /// Returns the sizes of the flash, which never change.
    fn geometry(&self) -> Geometry;

    /// Reads 16 bytes at a multiple of 16. A word that fails the error correction of the hardware
    /// may return an error or any bytes. Only its own content is lost.
    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), JournalError>;

    /// Writes 16 bytes at a multiple of 16, or 32 at a multiple of 32 if the unit of writing is 32.
    /// Returns once the bytes survive a power cut.
    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), JournalError>;

    /// Sets all bytes of the page that begins at `offset` to 0xff.
    fn erase(&mut self, offset: u32) -> Result<(), JournalError>;
}

/// Sizes of a flash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Geometry {
    /// Number of pages: [`PAGES_MIN`] to 65,535, with less than 4 GiB in total.
    pub pages: u32,
    /// Unit of erasing: a multiple of 32 from [`PAGE_BYTES_MIN`] to [`PAGE_BYTES_MAX`].
    pub page_bytes: u32,
    /// Unit of writing: a power of two up to [`WRITE_BYTES_MAX`].
    pub write_bytes: u32,
}

impl Geometry {
    /// Describes a flash. [`Journal::open`](super::Journal::open) checks the sizes.
    pub const fn new(pages: u32, page_bytes: u32, write_bytes: u32) -> Self {
        Self { pages, page_bytes, write_bytes }
    }
}

/// Checked geometry, in cells.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) pages: u16,
    pub(super) page_cells: u16,
    /// Cells that are written together, 1 or 2.
    pub(super) unit_cells: u8,
}

impl Layout {
    pub(super) fn new(geometry: Geometry) -> Result<Self, JournalError> {
        let Geometry { pages, page_bytes, write_bytes } = geometry;
        let is_supported = pages >= PAGES_MIN
            && (PAGE_BYTES_MIN..=PAGE_BYTES_MAX).contains(&page_bytes)
            && page_bytes.is_multiple_of(WRITE_BYTES_MAX)
            && pages.checked_mul(page_bytes).is_some()
            && WRITE_BYTES_MAX.is_multiple_of(write_bytes);
        let unit_cells = if write_bytes == WRITE_BYTES_MAX { 2 } else { 1 };
        match (u16::try_from(pages), u16::try_from(page_bytes as usize / CELL_BYTES)) {
            (Ok(pages), Ok(page_cells)) if is_supported => {
                Ok(Self { pages, page_cells, unit_cells })
            }
            _ => Err(JournalError::Geometry(geometry)),
        }
    }
}

#[cfg(any(test, feature = "embedded-storage"))]
mod nor {
    use embedded_storage::nor_flash::{NorFlash, ReadNorFlash};

    use super::{CELL_BYTES, Geometry, JournalError, JournalFlash, PAGE_BYTES_MIN};

    impl<F: NorFlash> JournalFlash for F {
        fn geometry(&self) -> Geometry {
            const { assert!(CELL_BYTES.is_multiple_of(F::READ_SIZE), "READ_SIZE must divide 16") };
            let page_bytes = (PAGE_BYTES_MIN as usize).next_multiple_of(F::ERASE_SIZE);
            let narrow = |size: usize| u32::try_from(size).unwrap_or(u32::MAX);
            let pages = narrow(self.capacity() / page_bytes);
            Geometry::new(pages, narrow(page_bytes), narrow(F::WRITE_SIZE))
        }

        fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), JournalError> {
            ReadNorFlash::read(self, offset, bytes).map_err(|_| JournalError::Flash)
        }

        fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), JournalError> {
            NorFlash::write(self, offset, bytes).map_err(|_| JournalError::Flash)
        }

        fn erase(&mut self, offset: u32) -> Result<(), JournalError> {
            let end = offset.saturating_add(self.geometry().page_bytes);
            NorFlash::erase(self, offset, end).map_err(|_| JournalError::Flash)
        }
    }
}
