//! Template `cold-chain`: pays the seller if the temperature kept its limits until the arrival.

mod exposure;
mod kinetic;
mod profile;

use weft_module::{
    Answer, Call, Event, Extended, Text, Topic,
    Value::{Count, Duration, Thousandths},
    record,
};

pub use self::profile::Profile;
use self::{
    exposure::{Exposure, TemperatureMonitor},
    profile::ALLOW_S_MAX,
};
use crate::{
    codes::{Reason, describe_code},
    proposal::{DAY_MS, InvalidTerms, Needs, Proposal, answer_with, check_start, require},
    shipment::{Shipment, ShipmentStep, Trip},
};

record! {
    /// Terms of `cold-chain`. Readings are in °C.
    pub Terms {
        /// Tag of the [`Profile`].
        profile: u8,
        /// Permitted time outside of the range in total, in s. Only for the GDP profiles.
        allow_s: u32,
        /// Price, goods, data rules and deadlines.
        shipment: Shipment,
    }
}

record! {
    /// Optional terms. [`Record::ZERO`](crate::Record::ZERO) has the defaults.
    #[non_exhaustive]
    pub Options {
        /// Whether the seller's statement `loaded` starts the trip, and not the acceptance.
        starts_at_loading: bool,
        /// Lowest temperature, in thousandths, as a multiple of 10.
        min: i32,
        /// Highest temperature. Unless both are 0, they replace the range of a GDP profile.
        max: i32,
    }
}

/// Terms with their options.
pub type ExtendedTerms = Extended<Terms, Options>;

record! { StateFields { trip: Trip, exposure: Exposure } }

crate::proposal::opaque_state!(StateFields);

impl Terms {
    /// Terms with the defaults: a live sensor, gaps up to 30 minutes, no goods.
    pub const fn new(profile: Profile, price: u64, arrival_by: u64) -> Self {
        let shipment = Shipment::new(price, arrival_by, *b"Cel\0\0\0\0\0");
        Self { profile: profile as u8, allow_s: 0, shipment }
    }
}

impl Proposal for Terms {
    fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        self.shipment.check(start)?;
        let profile = Profile::from_tag(self.profile);
        require(profile.is_some(), "unknown profile")?;
        let is_gdp = matches!(profile, Some(Profile::Gdp2To8 | Profile::Gdp15To25));
        let rule = "only the GDP profiles permit a time outside, of at most 30 days";
        require(self.allow_s <= if is_gdp { ALLOW_S_MAX } else { 0 }, rule)?;
        let is_short = self.shipment.deadlines.until - start <= 30 * DAY_MS;
        require(is_short || profile != Some(Profile::UspCrt), "usp-crt covers at most 30 days")
    }

    fn needs(&self) -> Needs {
        self.shipment.needs::<State>()
    }
}

impl Proposal for ExtendedTerms {
    fn check(&self, start: u64) -> Result<(), InvalidTerms> {
        let Options { min, max, .. } = self.options;
        let is_range = min < max && self.base.profile <= Profile::Gdp15To25 as u8;
        let rule = "own limits need a minimum below the maximum, and no profile other than GDP";
        require(is_range || (min, max) == (0, 0), rule)?;
        self.base.check(start)
    }

    fn needs(&self) -> Needs {
        self.base.needs()
    }
}

/// Handles one event under terms without options.
pub fn rule(call: &Call<'_>, terms: Terms, state: &mut State) -> Answer {
    extended_rule(call, terms.into(), state)
}

/// Describes terms without options, state and codes.
pub fn describe(topic: Topic, terms: &Terms, state: &State, text: &mut Text<'_>) {
    describe_extended(topic, &(*terms).into(), state, text);
}

/// Handles one event.
#[inline(never)]
pub fn extended_rule(call: &Call<'_>, terms: ExtendedTerms, State(state): &mut State) -> Answer {
    answer_with(|answer| {
        if matches!(call.event, Event::Start) {
            check_start(call, &terms)?;
            state.trip.begin(call, terms.options.starts_at_loading);
        }
        let Extended { base: terms, options } = &terms;
        let profile = Profile::from_tag(terms.profile).ok_or(Reason::InvalidTerms)?;
        let monitor =
            TemperatureMonitor::new(profile.limits(options, terms.allow_s), &mut state.exposure);
        ShipmentStep { call, terms: &terms.shipment, trip: &mut state.trip, monitor, answer }.run()
    })
}

/// Describes terms, state and codes.
pub fn describe_extended(
    topic: Topic,
    Extended { base: terms, options }: &ExtendedTerms,
    State(state): &State,
    text: &mut Text<'_>,
) {
    match (topic, Profile::from_tag(terms.profile)) {
        (Topic::Terms, Some(profile)) => {
            describe_limits(terms, options, profile, text);
            terms.shipment.describe(options.starts_at_loading, text);
        }
        (Topic::State, _) => {
            state.trip.describe(&terms.shipment, text);
            state.exposure.describe(text);
        }
        _ => describe_code(topic, text),
    }
}

/// The lowest and the highest temperature that is inside of all limits.
#[cfg(not(target_arch = "wasm32"))]
pub(crate) fn normal_range(terms: &ExtendedTerms) -> Option<(Option<i64>, Option<i64>)> {
    let range = Profile::from_tag(terms.base.profile)?.limits(&terms.options, 0).normal();
    let finite = |limit| (limit != i32::MIN && limit != i32::MAX).then_some(i64::from(limit));
    Some((finite(range.low), finite(range.high)))
}

fn describe_limits(terms: &Terms, options: &Options, profile: Profile, text: &mut Text<'_>) {
    let (range, price) = (profile.limits(options, 0).range, [Count(terms.shipment.price)]);
    let (kept, broken) = match profile.violations() {
        "" if terms.allow_s == 0 => ("all readings from {} to {} °C", "any reading outside"),
        "" => ("readings from {} to {} °C", "outside for more than {} in total"),
        violations => ("no limit broken", violations),
    };
    text.write(kept, &[Thousandths(range.low.into()), Thousandths(range.high.into())]);
    text.line(" until arrival\t{} to the seller", &price);
    text.write(broken, &[Duration(u64::from(terms.allow_s) * 1000)]);
    text.line("\t{} back to the buyer, goods marked as rejected", &price);
}
