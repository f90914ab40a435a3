//! HTTP dates (RFC 9110 section 5.6.7): the only time that gateways without `/time` state.

use super::receipt::decimal;

/// The year begins in March here, so that the leap day is its last day.
const MONTHS: &[u8; 36] = b"MarAprMayJunJulAugSepOctNovDecJanFeb";
/// Days up to 1 January 1970, if 1 March of the year 0 is day 1.
const EPOCH_DAY: u32 = 719_469;

/// Returns the ms since 1970 of a text that begins like `Sun, 06 Nov 2044 08:49:37 GMT`.
pub(super) fn parse(text: &[u8]) -> Option<u64> {
    let text: &[u8; 29] = text.trim_ascii_start().first_chunk()?;
    let below = |limit, digits| u32::try_from(decimal(digits)?).ok().filter(|it| *it < limit);
    let mut months = (0..).zip(MONTHS.as_chunks::<3>().0);
    let (month, _): (u32, _) = months.find(|(_, name)| text[8..11] == **name)?;
    let year = below(10_000, &text[12..16])?.checked_sub((month >= 10).into())?;
    let month_start = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5;
    let days = (month_start + below(32, &text[5..7])?).checked_sub(EPOCH_DAY)?;
    let minutes = below(24, &text[17..19])? * 60 + below(60, &text[20..22])?;
    let seconds = minutes * 60 + below(61, &text[23..25])?;
    text.ends_with(b" GMT").then_some(u64::from(days) * 86_400_000 + u64::from(seconds * 1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_dates_are_read() {
        for (text, seconds) in [
            ("Thu, 01 Jan 1970 00:00:00 GMT", Some(0)),
            (" Sun, 06 Nov 1994 08:49:37 GMT\r\0", Some(784_111_777)),
            ("Thu, 29 Feb 2024 23:59:59 GMT", Some(1_709_251_199)),
            ("Mon, 01 Mar 2100 00:00:00 GMT", Some(4_107_542_400)),
            ("Sun, 06 Nov 1994 08:49:37 CET", None),
            ("Sun, 06 Nov 1994 24:49:37 GMT", None),
            ("Sat, 01 Jan 0000 00:00:00 GMT", None),
            ("Sun, 06 Nov 1994 08:49:3", None),
        ] {
            assert_eq!(parse(text.as_bytes()), seconds.map(|it: u64| it * 1_000), "{text}");
        }
    }
}
