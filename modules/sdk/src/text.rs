//! Text writer for descriptions and notifications, in place of `core::fmt`, which is too large.
//!
//! Invariant: the output is UTF-8. Text beyond the buffer is cut at a character boundary.

use crate::cursor::Cursor;

/// Column at which the text after a tab starts.
const TAB_COLUMN: usize = 52;

const DAY_MS: u64 = 86_400_000;

/// A value for one `{}` of a pattern.
#[derive(Clone, Copy, Debug)]
pub enum Value<'a> {
    /// An amount or a count: `120,000`.
    Count(u64),
    /// An integer with a sign: `-200`.
    Signed(i64),
    /// A decimal number, given in thousandths: `8.0`, `-0.125`.
    Thousandths(i64),
    /// A duration, given in ms and shown without rounding in days, hours, minutes or s.
    Duration(u64),
    /// A time, given in ms since the Unix epoch: `2027-01-07 12:00 UTC`.
    Time(u64),
    /// A text.
    Text(&'a str),
}

/// Text in a buffer of the caller.
#[derive(Debug)]
pub struct Text<'a> {
    buffer: &'a mut [u8],
    /// Bytes that were written, or that did not fit.
    length: usize,
    /// Characters in the current line.
    column: usize,
}

impl<'a> Text<'a> {
    pub(crate) const fn new(buffer: &'a mut [u8]) -> Self {
        Self { buffer, length: 0, column: 0 }
    }

    /// Appends `pattern`, with the next of `values` for each `{}`. A tab starts the second column.
    #[inline(never)]
    pub fn write(&mut self, pattern: &str, values: &[Value<'_>]) {
        let (mut rest, mut values) = (Cursor(pattern.as_bytes()), values.iter());
        while let Some(byte) = rest.u8() {
            match byte {
                b'{' if rest.skip(b'}') => self.push_value(values.next()),
                b'\t' => self.push_tab(),
                b'\n' => self.end_line(),
                _ => self.push(byte),
            }
        }
    }

    /// As [`Self::write`], and ends the line.
    #[inline(never)]
    pub fn line(&mut self, pattern: &str, values: &[Value<'_>]) {
        self.write(pattern, values);
        self.end_line();
    }

    /// Appends bytes, with `?` for each byte that is not printable ASCII.
    pub fn write_ascii(&mut self, bytes: &[u8]) {
        bytes
            .iter()
            .for_each(|byte| self.push(if matches!(byte, b' '..=b'~') { *byte } else { b'?' }));
    }

    /// Ends the line, unless the line is empty.
    #[inline(never)]
    pub fn end_line(&mut self) {
        if self.column > 0 {
            self.push(b'\n');
            self.column = 0;
        }
    }

    /// Returns the length of the text, in bytes.
    #[inline(never)]
    pub(crate) fn finish(self) -> usize {
        if self.length <= self.buffer.len() {
            return self.length;
        }
        // The last character can be incomplete.
        self.buffer.iter().rposition(|byte| starts_character(*byte)).unwrap_or(0)
    }

    #[inline(never)]
    fn push(&mut self, byte: u8) {
        if let Some(place) = self.buffer.get_mut(self.length) {
            *place = byte;
        }
        self.length += 1;
        self.column += usize::from(starts_character(byte));
    }

    #[inline(never)]
    fn push_text(&mut self, text: &str) {
        text.bytes().for_each(|byte| self.push(byte));
    }

    #[inline(never)]
    fn push_tab(&mut self) {
        (self.column.min(TAB_COLUMN - 2)..TAB_COLUMN).for_each(|_| self.push(b' '));
    }

    #[inline(never)]
    fn push_value(&mut self, value: Option<&Value<'_>>) {
        match value.copied().unwrap_or(Value::Text("{}")) {
            Value::Count(count) => self.push_count(count),
            Value::Signed(number) => self.push_signed(number, 1),
            Value::Thousandths(number) => self.push_thousandths(number),
            Value::Duration(ms) => self.push_duration(ms),
            Value::Time(ms) => self.push_time(ms),
            Value::Text(text) => self.push_text(text),
        }
    }

    /// Appends `prefix`, and `number` with at least `width` digits.
    #[inline(never)]
    fn push_digits(&mut self, prefix: &str, number: u64, width: u32) {
        if number >= 10 || width > 1 {
            self.push_digits(prefix, number / 10, width.saturating_sub(1));
        } else {
            self.push_text(prefix);
        }
        self.push(b'0' + (number % 10) as u8);
    }

    #[inline(never)]
    fn push_count(&mut self, count: u64) {
        if count < 1000 {
            return self.push_digits("", count, 1);
        }
        self.push_count(count / 1000);
        self.push_digits(",", count % 1000, 3);
    }

    #[inline(never)]
    fn push_signed(&mut self, number: i64, divisor: u64) {
        if number < 0 {
            self.push(b'-');
        }
        self.push_count(number.unsigned_abs().checked_div(divisor).unwrap_or(0));
    }

    #[inline(never)]
    fn push_thousandths(&mut self, number: i64) {
        self.push_signed(number, 1000);
        let (mut fraction, mut width) = (number.unsigned_abs() % 1000, 3);
        while width > 1 && fraction.is_multiple_of(10) {
            (fraction, width) = (fraction / 10, width - 1);
        }
        self.push_digits(".", fraction, width);
    }

    fn push_duration(&mut self, ms: u64) {
        let (count, unit) = match ms.div_ceil(1000) {
            seconds @ 172_801.. if seconds.is_multiple_of(86_400) => (seconds / 86_400, " days"),
            seconds @ 3_601.. if seconds.is_multiple_of(3_600) => (seconds / 3_600, " hours"),
            seconds @ 61.. if seconds.is_multiple_of(60) => (seconds / 60, " minutes"),
            seconds => (seconds, " s"),
        };
        self.push_count(count);
        self.push_text(unit);
    }

    fn push_time(&mut self, ms: u64) {
        // Days since 0000-03-01: in years that start in March, the leap day is the last day.
        let days = ms / DAY_MS + 719_468;
        let (century, day_of_century) = ((4 * days + 3) / 146_097, (4 * days + 3) % 146_097 / 4);
        let quarter_days = 4 * day_of_century + 3;
        let (year, day_of_year) = (100 * century + quarter_days / 1461, quarter_days % 1461 / 4);
        let (month, day) = ((5 * day_of_year + 2) / 153, (5 * day_of_year + 2) % 153 / 5);
        let minutes = ms % DAY_MS / 60_000;
        self.push_digits("", year + month / 10, 4);
        self.push_digits("-", (month + 2) % 12 + 1, 2);
        self.push_digits("-", day + 1, 2);
        self.push_digits(" ", minutes / 60, 2);
        self.push_digits(":", minutes % 60, 2);
        self.push_text(" UTC");
    }
}

const fn starts_character(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

#[cfg(test)]
mod tests {
    use std::{string::String, vec};

    use super::{
        Value::{Count, Duration, Signed, Thousandths, Time},
        *,
    };

    fn written(capacity: usize, pattern: &str, values: &[Value<'_>]) -> String {
        let mut buffer = vec![0; capacity];
        let mut text = Text::new(&mut buffer);
        text.write(pattern, values);
        let length = text.finish();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    #[test]
    fn formats_each_kind_of_value() {
        for (value, expected) in [
            (Count(0), "0"),
            (Count(u64::MAX), "18,446,744,073,709,551,615"),
            (Signed(-1_005), "-1,005"),
            (Thousandths(8_000), "8.0"),
            (Thousandths(-50), "-0.05"),
            (Duration(1_800_000), "30 minutes"),
            (Duration(3_600_000), "60 minutes"),
            (Duration(30 * DAY_MS), "30 days"),
            (Duration(3_599_000), "3,599 s"),
            (Time(0), "1970-01-01 00:00 UTC"),
            (Time(1_835_481_540_000), "2028-02-29 23:59 UTC"),
            (Time(4_107_542_400_000), "2100-03-01 00:00 UTC"),
        ] {
            assert_eq!(written(64, "{}", &[value]), expected);
        }
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        assert_eq!([3, 4, 5].map(|bytes| written(bytes, "8 °C", &[])), ["8 ", "8 ", "8 °C"]);
    }
}
