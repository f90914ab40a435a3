//! Temperature profiles and their limits. Temperatures are in thousandths of a degree Celsius.
//!
//! Readings are rounded to the odd neighbour, so "45.0 °C or more" is exactly "above 44,999".

use super::Options;

const HOUR_MS: u32 = 3_600_000;

/// Duration of a limit that no time violates.
const NEVER: u32 = u32::MAX;

/// Longest permitted time outside of a GDP range, in s: 30 days.
pub(super) const ALLOW_S_MAX: u32 = 30 * 86_400;

/// Number of limits with a duration in one profile.
pub(super) const TIMED_MAX: usize = 3;

/// A set of temperature limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Profile {
    /// 2 to 8 °C (EU GDP 2013/C 343/01, 9.2).
    Gdp2To8 = 0,
    /// 15 to 25 °C (EU GDP 2013/C 343/01, 9.2).
    Gdp15To25 = 1,
    /// Vaccines that must not freeze (WHO/PQS/E006/TR07, type 1).
    Who1 = 2,
    /// Vaccines that are sensitive to heat (WHO/PQS/E006/TR07, type 2).
    Who2 = 3,
    /// Controlled room temperature (USP 659).
    UspCrt = 4,
    /// Quick-frozen food (89/108/EEC, article 5).
    Frozen = 5,
}

/// Permitted temperatures, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Range {
    pub(super) low: i32,
    pub(super) high: i32,
}

/// A limit on the time outside of a range.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimedLimit {
    pub(super) range: Range,
    /// Shortest time that violates the limit; [`NEVER`] if no time does.
    pub(super) violated_at_ms: u32,
    /// Whether a reading inside of the range resets the time.
    pub(super) is_uninterrupted: bool,
}

/// The limits of a profile.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// One reading outside of this range is a violation.
    pub(super) range: Range,
    pub(super) timed: [TimedLimit; TIMED_MAX],
    /// Whether the mean kinetic temperature must be at most 25 °C.
    pub(super) has_kinetic_mean: bool,
}

const UNUSED: TimedLimit = total(Range::ALL, NEVER);
const HEAT: TimedLimit = uninterrupted(up_to(44_999), HOUR_MS);
const WARMTH: TimedLimit = total(up_to(29_999), 10 * HOUR_MS);
const FROST: TimedLimit = uninterrupted(Range { low: -499, high: i32::MAX }, HOUR_MS);

/// The limits of each profile, by its tag.
static LIMITS: [Limits; 6] = [
    limits(Range { low: 2_000, high: 8_000 }, [UNUSED; 3]),
    limits(Range { low: 15_000, high: 25_000 }, [UNUSED; 3]),
    limits(Range::ALL, [HEAT, FROST, WARMTH]),
    limits(Range::ALL, [HEAT, WARMTH, total(up_to(9_999), 20 * HOUR_MS)]),
    Limits {
        range: Range { low: 15_000, high: 40_000 },
        // Readings above 25 °C raise the mean, so the seller must not omit them either.
        timed: [total(up_to(30_000), 24 * HOUR_MS + 1), total(up_to(25_000), NEVER), UNUSED],
        has_kinetic_mean: true,
    },
    limits(up_to(-15_000), [total(up_to(-18_000), 2 * HOUR_MS), UNUSED, UNUSED]),
];

impl Profile {
    /// All profiles, in the order of their tags.
    pub const ALL: [Self; 6] =
        [Self::Gdp2To8, Self::Gdp15To25, Self::Who1, Self::Who2, Self::UspCrt, Self::Frozen];

    /// The name in commands.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gdp2To8 => "gdp-2-8",
            Self::Gdp15To25 => "gdp-15-25",
            Self::Who1 => "who-1",
            Self::Who2 => "who-2",
            Self::UspCrt => "usp-crt",
            Self::Frozen => "frozen",
        }
    }

    /// The profile with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|profile| profile.name() == name)
    }

    /// The violations of a profile other than GDP, as lines of text.
    pub(super) const fn violations(self) -> &'static str {
        match self {
            Self::Gdp2To8 | Self::Gdp15To25 => "",
            Self::Who1 => "≥ 45 °C or ≤ -0.5 °C for 1 h in a row, or\n≥ 30 °C for 10 h in total",
            Self::Who2 => {
                "≥ 45 °C for 1 h in a row, or in total\n≥ 30 °C for 10 h or ≥ 10 °C for 20 h"
            }
            Self::UspCrt => {
                "< 15 °C, > 40 °C, > 30 °C over 24 h in total, or\nmean kinetic temperature > 25 °C"
            }
            Self::Frozen => "> -15 °C, or > -18 °C for 2 h in total",
        }
    }

    #[inline(never)]
    pub(super) fn from_tag(tag: u8) -> Option<Self> {
        Self::ALL.get(usize::from(tag)).copied()
    }

    /// The limits, with `allow_s` seconds outside of the range permitted.
    #[inline(never)]
    pub(super) fn limits(self, options: &Options, allow_s: u32) -> Limits {
        let mut limits = *LIMITS.get(self as usize).unwrap_or(&LIMITS[0]);
        if options.min < options.max {
            limits.range = Range { low: options.min, high: options.max };
        }
        if allow_s > 0 {
            limits.timed[0] = total(limits.range, allow_s.min(ALLOW_S_MAX) * 1000 + 1);
            limits.range = Range::ALL;
        }
        limits
    }
}

impl Limits {
    /// The temperatures that are inside of all limits.
    pub(super) fn normal(&self) -> Range {
        self.timed.iter().fold(self.range, |all, limit| Range {
            low: all.low.max(limit.range.low),
            high: all.high.min(limit.range.high),
        })
    }
}

impl Range {
    pub(super) const ALL: Self = up_to(i32::MAX);

    pub(super) const fn contains(self, value: i32) -> bool {
        self.low <= value && value <= self.high
    }
}

const fn up_to(high: i32) -> Range {
    Range { low: i32::MIN, high }
}

const fn total(range: Range, violated_at_ms: u32) -> TimedLimit {
    TimedLimit { range, violated_at_ms, is_uninterrupted: false }
}

const fn uninterrupted(range: Range, violated_at_ms: u32) -> TimedLimit {
    TimedLimit { range, violated_at_ms, is_uninterrupted: true }
}

const fn limits(range: Range, timed: [TimedLimit; TIMED_MAX]) -> Limits {
    Limits { range, timed, has_kinetic_mean: false }
}
