//! Circular log: appends records to pages of flash, and reads them by their position.
//!
//! A position counts the cells since the first use of the log, so page number `n` is stored in
//! page `n % pages`. A record is a series of cells within one page. Each page begins with two
//! copies of a header.
//!
//! ```text
//! header   version 1 | pages of the flash 2 | cells per page 2 | cells per write 1 | number 4
//! ```
//!
//! Worn flash costs only its own room. A cell that stays unreadable counts as damaged, a record
//! that the flash does not keep is written again, and a page without a header is skipped.
//! The log of states cannot skip one of its two pages, so it borrows a page of the readings. The
//! headers of that page have the version 2.
//!
//! Invariants: a record is read whole or not at all. A cell is written only while it is erased. No
//! page is erased while it contains the position that the caller keeps, or a later one.

use core::{num::NonZeroU16, ops::Range};

use weft_core::codec::Sink;

use super::{
    JournalError, JournalFlash, PAGES_MIN, STATE_PAGES,
    cell::{CELL_BYTES, Cell, DATA_BYTES, Kind, is_blank},
    flash::Layout,
};

const VERSION: u8 = 1;
const BORROWED_VERSION: u8 = 2;
/// Position in the checksum of each header, whose own position is unknown before it is read.
const HEADER_POSITION: u32 = u32::MAX;
const ERASED: [u8; CELL_BYTES] = [0xff; CELL_BYTES];
/// Stands for the content of an unreadable cell: neither blank nor valid.
const UNREADABLE: [u8; CELL_BYTES] = [0; CELL_BYTES];
/// Failed reads after which a cell counts as damaged. Random faults pass for damage at most once
/// in 2^32 reads.
const READ_TRIES: usize = 16;

/// The driver, as a trait object, so that firmware contains the code of the journal once.
pub(super) type Driver<'a> = &'a mut dyn JournalFlash;

/// A complete record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    pub(super) start: u32,
    pub(super) end: u32,
    pub(super) bytes: usize,
    pub(super) first: Cell,
}

/// Content of a position.
pub(super) enum Slot {
    Record(Record),
    /// A blank cell or a header.
    Empty,
    /// A cell that begins no complete record.
    Damaged,
}

/// Some pages of the flash, with the position of the next record.
#[derive(Debug)]
pub(super) struct Log {
    layout: Layout,
    first_page: u16,
    pages: u16,
    loan: Option<Loan>,
    /// A multiple of the page length means that the page is not begun.
    end: u32,
}

/// A page of the readings that replaces a worn page of the states.
#[derive(Clone, Copy, Debug)]
struct Loan {
    worn: u16,
    spare: NonZeroU16,
}

/// Header of a page, with the number of that page.
enum Header {
    Own(u32),
    Lent(u32),
    Missing,
}

/// Buffer of a driver, aligned for DMA.
#[repr(align(4))]
struct Aligned<T>(T);

impl Loan {
    /// Describes the loan of `spare` for the page of the states with this `number`.
    fn new(number: u32, spare: u32) -> Option<Self> {
        let worn = (number % u32::from(STATE_PAGES)).try_into().ok()?;
        Some(Self { worn, spare: NonZeroU16::new(spare.try_into().ok()?)? })
    }
}

impl Log {
    /// Returns the logs of the states and of the readings. Writes nothing.
    pub(super) fn open_both(flash: Driver<'_>, layout: Layout) -> Result<[Self; 2], JournalError> {
        let readings = Self::open(flash, layout, STATE_PAGES..layout.pages, None)?;
        Ok([Self::open(flash, layout, 0..STATE_PAGES, readings.loan)?, readings])
    }

    /// Finds the end of the log in `pages`.
    fn open(
        flash: Driver<'_>,
        layout: Layout,
        pages: Range<u16>,
        loan: Option<Loan>,
    ) -> Result<Self, JournalError> {
        let first_page = pages.start;
        let pages = pages.end - pages.start;
        let mut log = Self { layout, first_page, pages, loan, end: 0 };
        let mut newest = None;
        let mut newest_lent = None;
        for index in 0..pages {
            match log.read_header(flash, index.into())? {
                Header::Own(number) => newest = newest.max(Some(number)),
                Header::Lent(number) if Some(number) > newest_lent => {
                    newest_lent = Some(number);
                    log.loan = Loan::new(number, (first_page + index).into());
                }
                Header::Lent(_) | Header::Missing => {}
            }
        }
        let Some(number) = newest else { return Ok(log) };
        let start = number * log.page_cells();
        let mut end = start + log.page_cells();
        while end > start && is_blank(log.read(flash, end - 1)?) {
            end -= 1;
        }
        // Without a second header, the write of the first may be incomplete: the page begins again.
        let is_begun = end > start + log.unit_cells();
        log.end = if is_begun { end.next_multiple_of(log.unit_cells()) } else { start };
        Ok(log)
    }

    /// Position after the last record.
    pub(super) const fn end(&self) -> u32 {
        self.end
    }

    /// Position of the oldest page that can still exist.
    pub(super) fn start(&self) -> u32 {
        self.end.div_ceil(self.page_cells()).saturating_sub(self.pages()) * self.page_cells()
    }

    /// Position of the page that contains `position`.
    pub(super) fn page_start(&self, position: u32) -> u32 {
        position - position % self.page_cells()
    }

    /// Cells of an empty page that records can use.
    pub(super) fn page_room(&self) -> u32 {
        self.page_cells() - 2 * self.unit_cells()
    }

    /// Cells that records can use before the page of `keep` would be erased.
    pub(super) fn room(&self, keep: u32) -> u32 {
        let begun = self.end.div_ceil(self.page_cells());
        let unused = (keep / self.page_cells()).saturating_add(self.pages()).saturating_sub(begun);
        unused * self.page_room() + (begun * self.page_cells() - self.end)
    }

    /// Cells that a record of `bytes` takes.
    pub(super) fn cells(&self, bytes: usize) -> u32 {
        let cells = u16::try_from(bytes.div_ceil(DATA_BYTES)).unwrap_or(u16::MAX);
        u32::from(cells).next_multiple_of(self.unit_cells())
    }

    /// Continues in a new page if the log has lost the cells before `position`.
    pub(super) fn skip_to(&mut self, position: u32) -> Result<(), JournalError> {
        if self.end < position {
            let end = position.checked_next_multiple_of(self.page_cells());
            self.end = end.ok_or(JournalError::Format)?;
        }
        Ok(())
    }

    /// Gives up the newest page, so that the next record begins that page again.
    pub(super) fn drop_page(&mut self) {
        self.end = self.page_start(self.end.saturating_sub(1));
    }

    /// Returns the first position of so many erased cells in the newest page.
    pub(super) fn find_room(
        &self,
        flash: Driver<'_>,
        cells: u32,
    ) -> Result<Option<u32>, JournalError> {
        let mut start = self.end;
        for position in self.end..self.end.next_multiple_of(self.page_cells()) {
            if self.read(flash, position)? != ERASED {
                start = (position + 1).next_multiple_of(self.unit_cells());
            } else if position + 1 == start + cells {
                return Ok(Some(start));
            }
        }
        Ok(None)
    }

    /// As [`Self::find_room`], but begins a new page if necessary.
    pub(super) fn make_room(
        &mut self,
        flash: Driver<'_>,
        cells: u32,
        keep: u32,
    ) -> Result<u32, JournalError> {
        if let Some(start) = self.find_room(flash, cells)? {
            return Ok(start);
        }
        let first = self.end.div_ceil(self.page_cells());
        let mut number = first;
        while number.saturating_sub(keep / self.page_cells()) < self.pages() && self.fits(number) {
            self.end = first * self.page_cells();
            if self.begin_page(flash, number)? {
                self.end = number * self.page_cells() + 2 * self.unit_cells();
                if let Some(start) = self.find_room(flash, cells)? {
                    return Ok(start);
                }
            }
            number += 1;
        }
        // If most pages have failed, a delivery would not help.
        Err(if number - first > self.pages() / 2 {
            JournalError::Flash
        } else {
            JournalError::Full
        })
    }

    /// Calls `write` until it returns that the flash has kept its record: twice, and then once in a
    /// new page. Otherwise a cell that stays blank would be tried again after each start.
    pub(super) fn write_with_retries(
        &mut self,
        write: &mut dyn FnMut(&mut Self) -> Result<bool, JournalError>,
    ) -> Result<(), JournalError> {
        for needs_new_page in [false, false, true] {
            if needs_new_page {
                self.end = self.end.next_multiple_of(self.page_cells());
            }
            if write(self)? {
                return Ok(());
            }
        }
        Err(JournalError::Flash)
    }

    /// Replaces the page after that of `newest` by a page of `lender` that has no position from
    /// `keep` on. A journal has at most one such loan.
    pub(super) fn borrow_page(
        &mut self,
        flash: Driver<'_>,
        newest: u32,
        lender: &mut Self,
        keep: u32,
    ) -> Result<(), JournalError> {
        if self.loan.is_some() {
            return Err(JournalError::Flash);
        }
        self.require_driver(flash)?;
        let cells = self.page_cells();
        let number = newest / cells + 1;
        self.end = number * cells;
        for free in lender.end.div_ceil(cells)..keep / cells + lender.pages() {
            self.loan = Loan::new(number, lender.place(free));
            lender.loan = self.loan;
            if self.begin_page(flash, number)? {
                self.end += 2 * self.unit_cells();
                return Ok(());
            }
        }
        self.loan = None;
        lender.loan = None;
        Err(JournalError::Flash)
    }

    /// Counts the pages that lack a header of their last use, or are replaced.
    pub(super) fn count_worn_pages(&self, flash: Driver<'_>) -> Result<u32, JournalError> {
        let mut count = 0;
        for number in self.start() / self.page_cells()..self.end.div_ceil(self.page_cells()) {
            if self.is_lent(number) {
                continue;
            }
            let mut is_worn = self.spare_for(number).is_some();
            for copy in [0, self.unit_cells()] {
                let raw = self.read(flash, number * self.page_cells() + copy)?;
                is_worn |= Cell::decode(raw, HEADER_POSITION) != Some(self.header(number));
            }
            count += u32::from(is_worn);
        }
        Ok(count)
    }

    /// Writes the record `head | rest` into the room at `start`. Returns whether the flash kept it.
    pub(super) fn append(
        &mut self,
        flash: Driver<'_>,
        start: u32,
        kind: Kind,
        head: &[u8],
        rest: &[u8],
    ) -> Result<bool, JournalError> {
        let mut bytes = head.iter().chain(rest).peekable();
        let mut kind = kind;
        let mut position = start;
        while bytes.peek().is_some() {
            let mut unit = [None; 2];
            for cell in unit.iter_mut().take(self.layout.unit_cells.into()) {
                let mut data = [0xff; DATA_BYTES];
                let mut length = 0;
                for (to, from) in data.iter_mut().zip(&mut bytes) {
                    *to = *from;
                    length += 1;
                }
                let is_last = bytes.peek().is_none();
                *cell = (length > 0).then_some(Cell { kind, is_last, length, data });
                kind = Kind::Continuation;
            }
            // A write that fails has used its cells too.
            self.end = position + self.unit_cells();
            if !self.write(flash, position, &unit)? {
                return Ok(false);
            }
            position = self.end;
        }
        Ok(true)
    }

    /// Returns the content of a position.
    pub(super) fn slot(&self, flash: Driver<'_>, start: u32) -> Result<Slot, JournalError> {
        let raw = self.read(flash, start)?;
        if is_blank(raw) || start % self.page_cells() < 2 * self.unit_cells() {
            return Ok(Slot::Empty);
        }
        let first = Cell::decode(raw, start).filter(|cell| cell.kind != Kind::Continuation);
        let Some(first) = first else { return Ok(Slot::Damaged) };
        let mut record = Record { start, end: start + 1, bytes: first.length.into(), first };
        let mut cell = first;
        while !cell.is_last {
            match Cell::decode(self.read(flash, record.end)?, record.end) {
                Some(next) if next.kind == Kind::Continuation => cell = next,
                _ => return Ok(Slot::Damaged),
            }
            record.end += 1;
            record.bytes += usize::from(cell.length);
        }
        Ok(Slot::Record(record))
    }

    /// Returns the record of this kind that begins at `start`.
    pub(super) fn record(
        &self,
        flash: Driver<'_>,
        start: u32,
        kind: Kind,
    ) -> Result<Option<Record>, JournalError> {
        Ok(match self.slot(flash, start)? {
            Slot::Record(record) if record.first.kind == kind => Some(record),
            _ => None,
        })
    }

    /// Writes the bytes of a record to `out`, without the first `skip` bytes of its first cell.
    pub(super) fn copy(
        &self,
        flash: Driver<'_>,
        record: &Record,
        skip: usize,
        out: &mut dyn Sink,
    ) -> Result<(), JournalError> {
        out.put(record.first.bytes().get(skip..).unwrap_or_default());
        for position in record.start + 1..record.end {
            let cell = Cell::decode(self.read(flash, position)?, position);
            out.put(cell.ok_or(JournalError::Flash)?.bytes());
        }
        Ok(())
    }

    /// Erases a page and writes its headers. Returns whether the page has kept at least one.
    fn begin_page(&self, flash: Driver<'_>, number: u32) -> Result<bool, JournalError> {
        let start = number * self.page_cells();
        if self.is_lent(number) || flash.erase(self.offset(start)).is_err() {
            return self.require_driver(flash).map(|_| false);
        }
        let mut has_header = false;
        for copy in [start, start + self.unit_cells()] {
            let last = copy + self.unit_cells() - 1;
            if is_blank(self.read(flash, copy)?) && is_blank(self.read(flash, last)?) {
                has_header |= self.write(flash, copy, &[Some(self.header(number)), None])?;
            }
        }
        Ok(has_header)
    }

    /// Returns the first readable header of the page at `index`.
    fn read_header(&self, flash: Driver<'_>, index: u32) -> Result<Header, JournalError> {
        for copy in [0, self.unit_cells()] {
            let raw = self.read(flash, index * self.page_cells() + copy)?;
            let Some(found) = Cell::decode(raw, HEADER_POSITION) else { continue };
            let [version, .., a, b, c, d, _] = found.data;
            let number = u32::from_le_bytes([a, b, c, d]);
            if version == BORROWED_VERSION && self.first_page > 0 {
                return Ok(Header::Lent(number));
            }
            let is_ours = found == self.header(number) && number % self.pages() == index;
            return (is_ours && self.fits(number))
                .then_some(Header::Own(number))
                .ok_or(JournalError::Format);
        }
        Ok(Header::Missing)
    }

    fn header(&self, number: u32) -> Cell {
        let [a, b] = self.layout.pages.to_le_bytes();
        let [c, d] = self.layout.page_cells.to_le_bytes();
        let [e, f, g, h] = number.to_le_bytes();
        let version = if self.spare_for(number).is_some() { BORROWED_VERSION } else { VERSION };
        let data = [version, a, b, c, d, self.layout.unit_cells, e, f, g, h, 0xff];
        Cell { kind: Kind::Header, is_last: true, length: 10, data }
    }

    /// Whether the positions of a page have 32 bits. The log is full after 64 GiB of writes.
    fn fits(&self, number: u32) -> bool {
        number < u32::MAX / self.page_cells() - 1
    }

    /// Writes the cells of one unit, and returns whether they read back.
    fn write(
        &self,
        flash: Driver<'_>,
        start: u32,
        unit: &[Option<Cell>; 2],
    ) -> Result<bool, JournalError> {
        let checked =
            |cell: &Cell, at| if cell.kind == Kind::Header { HEADER_POSITION } else { at };
        let mut raw = Aligned([ERASED; 2]);
        for ((position, cell), raw) in (start..).zip(unit.iter().flatten()).zip(&mut raw.0) {
            *raw = cell.encode(checked(cell, position));
        }
        let written = raw.0.get(..self.layout.unit_cells.into()).unwrap_or_default();
        let result = flash.write(self.offset(start), written.as_flattened());
        for (position, cell) in (start..).zip(unit.iter().flatten()) {
            if Cell::decode(self.read(flash, position)?, checked(cell, position)) != Some(*cell) {
                return Ok(false);
            }
        }
        // Readable cells of a failed write may not last, and a retry could store a reading twice.
        result.map(|()| true)
    }

    /// Flash with error correction fails to read a word whose write was interrupted. A fault of
    /// the bus must not pass for such damage, so one other cell must be readable each time.
    fn read(&self, flash: Driver<'_>, position: u32) -> Result<[u8; CELL_BYTES], JournalError> {
        let mut raw = Aligned(ERASED);
        if self.is_lent(position / self.page_cells()) {
            return Ok(ERASED);
        }
        let mut probe = None;
        for _ in 0..READ_TRIES {
            if flash.read(self.offset(position), &mut raw.0).is_ok() {
                return Ok(raw.0);
            }
            match probe {
                None => probe = Some(self.require_driver(flash)?),
                Some(offset) => flash.read(offset, &mut raw.0)?,
            }
        }
        Ok(UNREADABLE)
    }

    /// Fails unless the driver can read the start of one of the first pages, which it returns.
    fn require_driver(&self, flash: Driver<'_>) -> Result<u32, JournalError> {
        let mut raw = Aligned(ERASED);
        let page_bytes = self.page_cells() << CELL_BYTES.ilog2();
        let mut starts = (0..PAGES_MIN).map(|page| page * page_bytes);
        starts.find(|start| flash.read(*start, &mut raw.0).is_ok()).ok_or(JournalError::Flash)
    }

    fn offset(&self, position: u32) -> u32 {
        let number = position / self.page_cells();
        let page = self.spare_for(number).unwrap_or(self.place(number));
        (page * self.page_cells() + position % self.page_cells()) << CELL_BYTES.ilog2()
    }

    /// The page of the flash that has page `number` of this log, without regard to a loan.
    fn place(&self, number: u32) -> u32 {
        u32::from(self.first_page) + number % self.pages()
    }

    fn spare_for(&self, number: u32) -> Option<u32> {
        let loan = self.loan?;
        (self.place(number) == u32::from(loan.worn)).then_some(loan.spare.get().into())
    }

    fn is_lent(&self, number: u32) -> bool {
        self.loan.is_some_and(|loan| self.place(number) == u32::from(loan.spare.get()))
    }

    fn pages(&self) -> u32 {
        self.pages.into()
    }

    fn page_cells(&self) -> u32 {
        self.layout.page_cells.into()
    }

    fn unit_cells(&self) -> u32 {
        self.layout.unit_cells.into()
    }
}
