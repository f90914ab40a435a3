//! Stored sales: the content of `sales.toml`, and the rule that selects the terms of a stream.
//!
//! Invariant: a stream that the owner has ended or left out returns to a sale only by its name, by
//! `relist`, or by a new sale. New terms never bring it back.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_sdk::{Error, SellOptions};
use weft_site_api::sales::{EndedSales, SaleTerms, device_of, includes, matches};
use weft_text::parse::wildcard_filter;
use weft_trade::sell::STREAMS_MAX;

use crate::{rights::reaches, state_file::State};

/// Maximum number of sales, and of the exceptions of one. Further ones are refused.
const SALES_MAX: usize = 256;

/// Number of kept warnings of lapsed earnings. The log has the older ones.
const LAPSES_MAX: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct StoredSales {
    /// The number of the owner's last change.
    pub(crate) revision: u64,
    /// The time of the backup from which the site was last restored.
    pub(crate) restored_from: Option<u64>,
    /// The streams that can have an offer on the ledger. One without a sale is being ended.
    pub(crate) offered: BTreeSet<String>,
    /// The streams that no pattern sells.
    pub(crate) ended: BTreeSet<String>,
    /// By name or pattern.
    pub(crate) sales: BTreeMap<String, StoredSale>,
    pub(crate) lapses: Vec<Lapse>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredSale {
    /// The change that has stored or confirmed the terms.
    pub(crate) revision: u64,
    pub(crate) is_suspended: bool,
    /// The devices that were added after the sale, and that the owner has not included.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) withheld: BTreeSet<String>,
    pub(crate) terms: SaleTerms,
}

/// A warning of lapsed earnings. The seller gives it only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Lapse {
    pub(crate) time: u64,
    pub(crate) text: String,
}

impl State for StoredSales {}

impl StoredSales {
    /// The sale with the name of `stream`, or else with the longest pattern. Among equally
    /// long patterns, the last one in the order of their bytes holds.
    pub(crate) fn sale_of(&self, stream: &str) -> Option<&StoredSale> {
        if self.ended.contains(stream) {
            return None;
        }
        let has_device = |sale: &&StoredSale| !sale.withheld.contains(device_of(stream));
        self.sales.get(stream).filter(has_device).or_else(|| {
            let sales = self.sales.values().filter(has_device);
            let covering = sales.filter(|sale| sale.terms.covers(stream));
            covering.max_by_key(|sale| sale.terms.stream.len())
        })
    }

    /// The offered streams whose terms have this revision.
    pub(crate) fn streams_of(&self, revision: u64) -> Vec<String> {
        let has_revision = |stream: &&String| self.revision_of(stream) == Some(revision);
        self.offered.iter().filter(has_revision).cloned().collect()
    }

    pub(crate) fn revision_of(&self, stream: &str) -> Option<u64> {
        self.sale_of(stream).map(|sale| sale.revision)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.sales.values().any(|sale| sale.is_suspended)
    }

    /// The terms that a sale of this name or pattern continues: its own, or else those of the
    /// longest pattern that sells all of its streams.
    pub(crate) fn earlier_terms(&self, name: &str) -> Option<&SaleTerms> {
        let sells_it = |sale: &&StoredSale| {
            includes(&sale.terms.stream, name)
                && !sale.terms.except.iter().any(|except| includes(except, name))
                && !sale.withheld.contains(device_of(name))
        };
        let wider = self.sales.values().filter(sells_it).max_by_key(|it| it.terms.stream.len());
        self.sales.get(name).or(wider).map(|sale| &sale.terms)
    }

    /// Adds a sale, or changes the one with the same name or pattern.
    pub(crate) fn store(&mut self, named: SaleTerms) -> Result<(), Error> {
        let earlier = self.earlier_terms(&named.stream).cloned().unwrap_or_default();
        let terms = named.continuing(earlier);
        let Some(price) = terms.price else {
            return Err(Error::usage(format!("the new sale of {:?} has no price", terms.stream))
                .next("name one, as with --price AMOUNT"));
        };
        SellOptions::new(price).with_valid_terms(&terms)?;
        let replaced = self.sales.remove(&terms.stream);
        let mut withheld = replaced.map(|sale| sale.withheld).unwrap_or_default();
        // A sale that names its device means the present one.
        withheld.remove(device_of(&terms.stream));
        withheld.retain(|device| !terms.relists(&format!("{device}/#")));
        if self.sales.len() >= SALES_MAX || terms.except.len() > SALES_MAX {
            let cause = format!("a site has at most {SALES_MAX} sales, with as many exceptions");
            return Err(Error::usage(cause).next("replace several names by one pattern"));
        }
        self.ended.remove(&terms.stream);
        self.ended.retain(|stream| !(terms.covers(stream) && terms.relists(stream)));
        self.revision += 1;
        let terms = terms.lasting();
        let sale = StoredSale { revision: self.revision, is_suspended: false, withheld, terms };
        self.sales.insert(sale.terms.stream.clone(), sale);
        Ok(())
    }

    /// Leaves a new device out of all present sales.
    pub(crate) fn withhold(&mut self, device: &str) {
        for (pattern, sale) in &mut self.sales {
            if reaches(pattern, device) && sale.withheld.insert(device.to_owned()) {
                self.revision += 1;
            }
        }
    }

    /// Lets the sale with this name or pattern cover a device that it has left out.
    pub(crate) fn extend_to(&mut self, pattern: &str, device: &str) {
        if self.sales.get_mut(pattern).is_some_and(|sale| sale.withheld.remove(device)) {
            self.revision += 1;
        }
    }

    /// The `streams` that a sale covers, and that are not offered yet. They fit the limit.
    pub(crate) fn select_new(&self, mut streams: Vec<String>) -> Vec<String> {
        streams.retain(|stream| !self.offered.contains(stream) && self.sale_of(stream).is_some());
        streams.truncate(STREAMS_MAX.saturating_sub(self.offered.len()));
        streams
    }

    /// Takes a stream off the market, or all present and later streams with a pattern.
    pub(crate) fn end(&mut self, pattern: &str) -> EndedSales {
        let is_sold = |stream: &&String| matches(pattern, stream) && self.sale_of(stream).is_some();
        let streams = Vec::from_iter(self.offered.iter().filter(is_sold).cloned());
        let sales = Vec::from_iter(self.sales.keys().filter(|it| includes(pattern, it)).cloned());
        self.sales.retain(|name, _| !sales.contains(name));
        if wildcard_filter(pattern).is_none() {
            self.ended.extend(streams.iter().cloned());
        } else {
            for StoredSale { terms, .. } in self.sales.values_mut() {
                let is_known = terms.except.iter().any(|it| includes(it, pattern));
                if !is_known && may_overlap(&terms.stream, pattern) {
                    terms.except.push(pattern.to_owned());
                }
            }
        }
        self.revision += 1;
        EndedSales { sales, streams }
    }

    /// Suspends all sales after the restore of a backup from `time`.
    pub(crate) fn suspend(&mut self, time: u64) {
        self.restored_from = Some(time);
        self.sales.values_mut().for_each(|sale| sale.is_suspended = true);
    }

    pub(crate) fn confirm(&mut self) {
        self.revision += 1;
        for sale in self.sales.values_mut().filter(|sale| sale.is_suspended) {
            sale.is_suspended = false;
            sale.revision = self.revision;
        }
    }

    pub(crate) fn add_lapse(&mut self, lapse: Lapse) {
        self.lapses.insert(0, lapse);
        self.lapses.truncate(LAPSES_MAX);
    }
}

/// Whether a stream of `sale`, also a later one, can match `pattern`. True in case of doubt.
fn may_overlap(sale: &str, pattern: &str) -> bool {
    if wildcard_filter(sale).is_none() {
        return matches(pattern, sale);
    }
    let is_literal = |level: &&str| !level.contains(['#', '+', '*']);
    let sold = sale.split('/').take_while(is_literal);
    let ended = pattern.split('/').take_while(is_literal);
    sold.zip(ended).all(|(sold, ended)| sold == ended)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAMS: [&str; 3] = ["hall/air", "van/air", "van/gps"];
    const PATTERNS: [&str; 5] = ["#", "van/#", "+/air", "van/gps", "hall/air"];

    fn terms(stream: &str, price: u64) -> SaleTerms {
        SaleTerms { stream: stream.to_owned(), price: Some(price), ..SaleTerms::default() }
    }

    fn sell(stored: &mut StoredSales, terms: SaleTerms) {
        stored.store(terms).unwrap();
        stored.offered.extend(stored.select_new(STREAMS.map(str::to_owned).into()));
    }

    fn prices(stored: &StoredSales) -> [u64; 3] {
        STREAMS.map(|stream| stored.sale_of(stream).map_or(0, |sale| sale.terms.price.unwrap()))
    }

    #[test]
    fn an_end_takes_exactly_its_streams_and_outlasts_new_prices_and_a_restore() {
        for subset in 0..1 << PATTERNS.len() {
            for ended in PATTERNS {
                let mut stored = StoredSales::default();
                for (price, pattern) in (1..).zip(PATTERNS) {
                    if (subset >> (price - 1)) & 1 == 1 {
                        sell(&mut stored, terms(pattern, price));
                    }
                }
                let mut expected = prices(&stored);
                for (price, stream) in expected.iter_mut().zip(STREAMS) {
                    *price *= if matches(ended, stream) { 0 } else { 10 };
                }
                stored.end(ended);
                for (pattern, sale) in stored.sales.clone() {
                    sell(&mut stored, terms(&pattern, sale.terms.price.unwrap() * 10));
                }
                stored.suspend(1);
                stored = toml::from_str(&toml::to_string(&stored).unwrap()).unwrap();
                stored.confirm();
                assert_eq!(prices(&stored), expected, "{ended} of {subset:05b}");
            }
        }
    }

    #[test]
    fn an_ended_pattern_takes_exactly_its_later_streams() {
        let patterns = ["#", "van/#", "van/+", "van/*", "+/air", "*air", "hall/#"];
        for sold in patterns {
            for ended in patterns {
                let mut stored = StoredSales::default();
                stored.store(terms(sold, 1)).unwrap();
                stored.end(ended);
                for stream in ["hall/air", "van/air", "van/gps", "van/rear/air"] {
                    let remains = matches(sold, stream) && !matches(ended, stream);
                    let is_sold = stored.sale_of(stream).is_some();
                    assert_eq!(is_sold, remains, "{stream} of {sold} without {ended}");
                }
            }
        }
    }

    #[test]
    fn no_sale_covers_a_later_device_until_the_owner_names_or_includes_it() {
        let is_sold = |stored: &StoredSales| stored.sale_of("van/air").is_some();
        for pattern in ["#", "*", "van/#", "van/air", "+/air", "*/air", "v*"] {
            let mut stored = StoredSales::default();
            stored.store(terms(pattern, 1)).unwrap();
            stored.withhold("van");
            stored = toml::from_str(&toml::to_string(&stored).unwrap()).unwrap();
            assert!(!is_sold(&stored), "{pattern}");
            assert_eq!(stored.sale_of("hall/air").is_some(), matches(pattern, "hall/air"));

            let mut included = stored.clone();
            included.extend_to(pattern, "van");
            let mut relisted = stored.clone();
            let relist = vec!["van/#".to_owned()];
            relisted.store(SaleTerms { relist, ..terms(pattern, 2) }).unwrap();
            assert!(is_sold(&included) && is_sold(&relisted), "{pattern}");

            stored.store(terms(pattern, 2)).unwrap();
            assert_eq!(is_sold(&stored), pattern.starts_with("van/"), "{pattern}");
        }
    }

    #[test]
    fn a_price_for_some_streams_of_a_sale_keeps_its_other_terms() {
        let hidden = SaleTerms { describe: Some(false), ..terms("van/#", 2) };
        for (name, is_kept) in
            [("van/#", true), ("van/air", true), ("van/gps", false), ("#", false)]
        {
            let mut stored = StoredSales::default();
            stored
                .store(SaleTerms { except: vec!["van/gps".to_owned()], ..hidden.clone() })
                .unwrap();
            let without_price = SaleTerms { price: None, ..terms(name, 0) };
            assert_eq!(stored.clone().store(without_price).is_ok(), is_kept, "{name}");
            stored.store(terms(name, 3)).unwrap();
            assert_eq!(stored.sales[name].terms.describe.is_some(), is_kept, "{name}");
            stored.store(SaleTerms { reset: true, ..terms(name, 3) }).unwrap();
            let SaleTerms { describe, reset, .. } = stored.sales[name].terms;
            assert_eq!((describe, reset), (None, false), "{name}");
        }
    }

    #[test]
    fn the_released_sample_is_read_and_its_streams_return_on_request() {
        let text = include_str!("../../../testing/compat/files/sales.toml");
        let mut stored: StoredSales = toml::from_str(text).unwrap();
        assert!(stored.is_suspended() && stored.lapses.len() == 1);
        assert_eq!(prices(&stored), [0, 2, 0]);
        sell(&mut stored, terms("van/gps", 5));
        assert_eq!(prices(&stored), [0, 2, 5]);
        sell(&mut stored, SaleTerms { relist: vec!["hall/#".to_owned()], ..terms("#", 3) });
        assert_eq!(prices(&stored), [3, 3, 5]);
    }
}
