//! Conversions between the terms of a sale and the options of a seller.

use weft_api::StreamFilter;
use weft_core::{
    market::{
        details::OfferDetails,
        terms::{DESCRIPTION_BYTES_MAX, Unit},
    },
    time::Time,
    tx::Title,
};
use weft_site_api::sales::SaleTerms;

use crate::{Error, SellOptions};

impl SaleTerms {
    /// The terms that `options` set.
    pub(crate) fn of_options(stream: &str, options: &SellOptions) -> Self {
        let default = SellOptions::new(options.price);
        let named = &options.named;
        let per = match (options.net, options.per) {
            (Some(true), _) => Some(OfferDetails::NET_UNIT),
            (None, Unit::Reading) => None,
            (_, unit) => Some(unit.name()),
        };
        Self {
            stream: stream.to_owned(),
            price: Some(options.price),
            reset: options.reset,
            per: per.map(str::to_owned),
            except: Vec::new(),
            relist: Vec::new(),
            title: options.title.clone(),
            description: options.description.clone(),
            place: options.place,
            licence: options.licence.clone(),
            describe: if_set(options.describe, default.describe, named.describe),
            count: if_set(options.count, default.count, named.count),
            every_s: if_set(options.every_s, default.every_s, named.every_s),
            sample: options.sample,
            sample_delay_s: if_set(
                options.sample_delay_s,
                default.sample_delay_s,
                named.sample_delay_s,
            ),
            days: if_set(options.days, default.days, named.days),
            keep_mib: if_set(options.keep_mib, default.keep_mib, named.keep_mib),
            sold_until: options.sold_until.map(Time::as_millis),
        }
    }

    /// As [`Self::fill`], but refuses terms that no offer can have.
    pub fn apply(&self, options: SellOptions) -> Result<SellOptions, Error> {
        for pattern in self.except.iter().chain(&self.relist).chain([&self.stream]) {
            let invalid = |error| Error::usage(format!("invalid stream {pattern:?}: {error}"));
            pattern.parse::<StreamFilter>().map_err(invalid)?;
        }
        if let Some(title) = &self.title {
            Title::parse(title).map_err(|error| Error::usage(format!("invalid title: {error}")))?;
        }
        let bytes: usize = self.description.iter().chain(&self.licence).map(String::len).sum();
        if bytes > DESCRIPTION_BYTES_MAX {
            return Err(Error::usage(format!("description and licence have {bytes} bytes"))
                .next(format!("shorten them to {DESCRIPTION_BYTES_MAX} bytes")));
        }
        let options = self.fill(options)?;
        options.check().map(|()| options)
    }

    /// Returns `options` with these terms.
    pub fn fill(&self, mut options: SellOptions) -> Result<SellOptions, Error> {
        if let Some(unit) = &self.per {
            options.set_unit(unit)?;
        }
        let default = SellOptions::new(options.price);
        *options.named = self.clone();
        options.price = self.price.unwrap_or(default.price);
        options.reset = self.reset;
        options.title.clone_from(&self.title);
        options.description.clone_from(&self.description);
        options.place = self.place;
        options.licence.clone_from(&self.licence);
        options.describe = self.describe.unwrap_or(default.describe);
        options.count = self.count.unwrap_or(default.count);
        options.every_s = self.every_s.unwrap_or(default.every_s);
        options.sample = self.sample;
        options.sample_delay_s = self.sample_delay_s.unwrap_or(default.sample_delay_s);
        options.days = self.days.unwrap_or(default.days);
        options.keep_mib = self.keep_mib.unwrap_or(default.keep_mib);
        options.sold_until = self.sold_until.map(Time::from_millis);
        Ok(options)
    }
}

/// The `value` of an option, unless it is the default that nobody has named.
fn if_set<T: Copy + PartialEq>(value: T, default: T, named: Option<T>) -> Option<T> {
    (value != default || named.is_some()).then_some(value)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Map, Value, json};

    use super::*;

    /// The terms with the value of the sale `number`, as far as `named` has their bits.
    fn named_terms(number: u16, named: u16) -> Map<String, Value> {
        let text = format!("text {number}");
        let unit = if number.is_multiple_of(2) { "minute" } else { "net-reading" };
        let all = json!({ "per": unit, "title": text, "description": text, "licence": text,
            "place": { "lat": number, "lon": 1 }, "describe": number.is_multiple_of(2),
            "count": number, "every_s": number, "sample": number, "sample_delay_s": number,
            "days": number, "keep_mib": number });
        let fields = all.as_object().unwrap().clone().into_iter().enumerate();
        fields.filter(|(bit, _)| (named >> bit) & 1 == 1).map(|(_, field)| field).collect()
    }

    fn parse(fields: Map<String, Value>) -> SaleTerms {
        SaleTerms { price: Some(1), ..serde_json::from_value(fields.into()).unwrap() }
    }

    #[test]
    fn a_program_sets_the_terms_that_it_changes() {
        let mut options = SellOptions::new(1);
        assert_eq!(SaleTerms::of_options("", &options), parse(Map::new()));
        options.count = 256;
        options.describe = false;
        let expected = SaleTerms { count: Some(256), describe: Some(false), ..parse(Map::new()) };
        assert_eq!(SaleTerms::of_options("", &options), expected);
    }

    proptest! {
        #[test]
        fn a_sale_has_the_newest_value_of_each_term_that_was_named_since_the_last_reset(
            sales in prop::collection::vec((any::<u16>(), prop::bool::weighted(0.2)), 1..8),
        ) {
            let mut stored = SaleTerms::default();
            let mut expected = Map::new();
            for (number, (named, reset)) in (1..).zip(sales) {
                let fields = named_terms(number, named);
                if reset {
                    expected.clear();
                }
                expected.extend(fields.clone());
                // The options of a library state the same as a request does.
                let request = SaleTerms { reset, ..parse(fields) };
                let options = request.fill(SellOptions::new(1)).unwrap();
                prop_assert_eq!(&SaleTerms::of_options("", &options), &request);
                stored = request.continuing(stored).lasting();
                prop_assert_eq!(&stored, &parse(expected.clone()));
            }
        }
    }
}
