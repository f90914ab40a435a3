//! Offer index: finds the candidates of a search by words, unit, area and seller.
//!
//! The index is in memory. The first search builds it, and each later one applies the offers that
//! the change log lists since. A search reads the shortest list among its conditions.
//!
//! Invariant: the candidates include each offer that the search selects by its first words.

use std::{
    collections::{BTreeSet, HashMap},
    hash::{BuildHasher as _, Hash, RandomState},
    ops::Bound,
    sync::Arc,
};

use weft_api::offer_search::{OfferSearch, OfferTraits, stem, unit_key, words};
use weft_core::{
    address::Address,
    digest::{BodyId, StreamId},
    machine::Archive,
    market::objects::Listing,
    units::CommitIndex,
};
use weft_formats::offer::{self, Area};

/// Position of an offer in each list.
pub(crate) type OfferKey = (StreamId, BodyId);

/// Maximum number of different words of an offer in the index, and of words in a search.
const WORDS_MAX: usize = 96;
pub(crate) const SEARCH_WORDS_MAX: usize = 16;

/// Entries of a list that one page examines. The next page continues.
const EXAMINED_MAX: usize = 10_000;

/// Sides of the cells of a grid, in degrees. An area uses the finest grid with few of its cells.
const CELL_DEGREES: [f64; 5] = [0.125, 0.5, 2.0, 12.0, 180.0];
const CELLS_MAX: usize = 16;

/// Offers, or commits of the change log, per read.
const PAGE: usize = 1_024;

/// A property of offers.
#[derive(Hash)]
enum Term<'a> {
    Word(&'a str),
    Unit(&'a str),
    /// Grid, row and column.
    Cell(usize, i32, i32),
    Seller(Address),
    Any,
}

/// The listed offers by their terms.
#[derive(Default)]
pub(crate) struct OfferIndex {
    hasher: RandomState,
    lists: BTreeSet<(u64, Arc<OfferKey>)>,
    lengths: HashMap<u64, usize>,
    offers: HashMap<BodyId, (Arc<OfferKey>, Box<[u64]>)>,
    /// The last commit that the index contains.
    indexed: Option<CommitIndex>,
}

/// The traits of a listed offer with this description.
pub(crate) fn traits(listing: &Listing, description: &[u8]) -> OfferTraits {
    let (text, profile) = offer::split(str::from_utf8(description).unwrap_or_default());
    let stream = listing.offer.stream.as_str();
    let title = listing.offer.title.as_str();
    OfferTraits::new(stream, title, text, &profile.unwrap_or_default())
}

impl OfferIndex {
    /// Applies the changes of the ledger up to the commit `last`.
    pub(crate) fn update(&mut self, archive: Archive<'_>, last: CommitIndex) {
        if let Some(indexed) = self.indexed {
            let mut from = CommitIndex(indexed.0 + 1);
            while let changes @ [.., (commit, _)] = archive.changed_offers(from, PAGE).as_slice() {
                changes.iter().flat_map(|(_, ids)| ids).for_each(|id| self.read(archive, id));
                from = CommitIndex(commit.0 + 1);
            }
            // Checked last, because the node prunes meanwhile.
            if archive.logged_from(last).0 <= indexed.0 + 1 {
                self.indexed = Some(last.max(indexed));
                return;
            }
        }
        *self = Self::default();
        let mut after = None;
        while let page @ [.., end] = archive.offers(after, PAGE).as_slice() {
            page.iter().for_each(|(_, id)| self.read(archive, id));
            after = Some(*end);
        }
        self.indexed = Some(last);
    }

    /// At most `limit` candidates after `after`, ascending, and the last examined position.
    pub(crate) fn candidates(
        &self,
        search: &OfferSearch,
        seller: Option<Address>,
        after: Option<OfferKey>,
        limit: usize,
    ) -> (Vec<OfferKey>, Option<OfferKey>) {
        let conditions = self.conditions(search, seller);
        let length =
            |terms: &&Vec<u64>| terms.iter().filter_map(|it| self.lengths.get(it)).sum::<usize>();
        let shortest = conditions.iter().min_by_key(length).map_or(&[][..], Vec::as_slice);
        let mut lists: Vec<_> =
            shortest.iter().map(|term| self.list(*term, after).peekable()).collect();
        let mut found = Vec::new();
        let mut next = after;
        for _ in 0..EXAMINED_MAX {
            let heads = lists.iter_mut().filter_map(|list| Some((*list.peek()?, list)));
            let Some((key, list)) = heads.min_by_key(|(key, _)| *key) else { break };
            list.next();
            next = Some(key);
            let terms = self.offers.get(&key.1).map_or(&[][..], |(_, terms)| terms);
            let has_one = |any: &Vec<u64>| any.iter().any(|term| terms.contains(term));
            found.extend(conditions.iter().all(has_one).then_some(key));
            if found.len() == limit {
                break;
            }
        }
        (found, next)
    }

    /// An offer needs one term of each condition.
    fn conditions(&self, search: &OfferSearch, seller: Option<Address>) -> Vec<Vec<u64>> {
        let one = |term: Term<'_>| vec![self.hasher.hash_one(term)];
        let mut all = vec![one(seller.map_or(Term::Any, Term::Seller))];
        all.extend(words(&search.words).map(|word| one(Term::Word(stem(&word)))));
        all.extend(search.unit.as_deref().map(|unit| one(Term::Unit(&unit_key(unit)))));
        all.extend(search.near.map(|area| cells(area).into_iter().flat_map(one).collect()));
        all
    }

    fn list(&self, term: u64, after: Option<OfferKey>) -> impl Iterator<Item = OfferKey> {
        let lowest = Bound::Included((term, Arc::new((StreamId::ZERO, BodyId::ZERO))));
        let start = after.map_or(lowest, |key| Bound::Excluded((term, Arc::new(key))));
        let entries = self.lists.range((start, Bound::Unbounded));
        entries.map_while(move |(found, key)| (*found == term).then_some(**key))
    }

    fn read(&mut self, archive: Archive<'_>, id: &BodyId) {
        self.remove(id);
        if let Some(listing) = archive.listing(id) {
            let traits = traits(&listing, &archive.offer_details(id).description);
            self.insert((listing.offer.stream.id(), *id), listing.seller, &traits);
        }
    }

    fn insert(&mut self, key: OfferKey, seller: Address, offer: &OfferTraits) {
        let hash = |term: Term<'_>| self.hasher.hash_one(term);
        let mut terms = BTreeSet::new();
        for word in &offer.words {
            terms.extend((terms.len() < WORDS_MAX).then(|| hash(Term::Word(stem(word)))));
        }
        terms.extend(offer.units.iter().map(|unit| hash(Term::Unit(unit))));
        terms.extend([Term::Any, Term::Seller(seller)].map(hash));
        for (grid, side) in CELL_DEGREES.into_iter().enumerate() {
            let degrees = offer.place.map(|place| place.degrees());
            let cell = degrees.map(|(lat, lon)| cell(grid, side, step(lat, side), step(lon, side)));
            terms.extend(cell.map(hash));
        }
        let key = Arc::new(key);
        for term in &terms {
            self.lists.insert((*term, key.clone()));
            *self.lengths.entry(*term).or_default() += 1;
        }
        self.offers.insert(key.1, (key, terms.into_iter().collect()));
    }

    fn remove(&mut self, id: &BodyId) {
        let Some((key, terms)) = self.offers.remove(id) else { return };
        for term in terms {
            self.lists.remove(&(term, key.clone()));
            if let Some(length @ 2..) = self.lengths.remove(&term) {
                self.lengths.insert(term, length - 1);
            }
        }
    }
}

/// The cells of one grid that cover `area`.
fn cells(area: Area) -> Vec<Term<'static>> {
    let (lat, lon) = area.centre.degrees();
    let (north, east) = area.reach();
    let cover = |(grid, side): (usize, f64)| {
        let rows = step((lat - north).max(-90.0), side)..=step((lat + north).min(90.0), side);
        let columns = (step(lon - east, side)..=step(lon + east, side))
            .take(step(360.0, side).unsigned_abs() as usize);
        let all =
            rows.flat_map(|row| columns.clone().map(move |column| cell(grid, side, row, column)));
        Some(Vec::from_iter(all.take(CELLS_MAX + 1))).filter(|cells| cells.len() <= CELLS_MAX)
    };
    CELL_DEGREES.into_iter().enumerate().find_map(cover).expect("the last grid has four cells")
}

/// Columns continue across the date line.
fn cell(grid: usize, side: f64, row: i32, column: i32) -> Term<'static> {
    Term::Cell(grid, row, column.rem_euclid(step(360.0, side)))
}

#[expect(clippy::cast_possible_truncation, reason = "at most 2,880 cells lie around the earth")]
fn step(degrees: f64, side: f64) -> i32 {
    (degrees / side).floor() as i32
}

/// The index gives the offers that a comparison with each one gives, at a cost that hardly grows.
#[cfg(test)]
mod tests {
    use std::time::Instant;

    use weft_core::digest::{Domain, KeyId, digest};
    use weft_formats::offer::Profile;

    use super::*;

    const KINDS: [(&str, &str); 4] =
        [("temperature", "Cel"), ("power", "kW"), ("pressure", "hPa"), ("level", "m")];

    /// Offers all over the earth, also at the poles and at the date line.
    fn offers(count: u32) -> (OfferIndex, Vec<(OfferKey, OfferTraits)>) {
        let (mut index, mut all) = (OfferIndex::default(), Vec::new());
        for number in 0..count {
            let id = digest(Domain::Content, &number.to_le_bytes());
            let degrees = |at: usize, max: f64| (f64::from(id[at]) / 127.5 - 1.0) * max;
            let (name, unit) = KINDS[usize::from(id[2]) % KINDS.len()];
            let place = serde_json::json!({ "lat": degrees(0, 90.0), "lon": degrees(1, 180.0) });
            let profile =
                serde_json::json!({ "fields": [{ "name": name, "unit": unit }], "place": place });
            let profile: Profile = serde_json::from_value(profile).unwrap();
            let traits = OfferTraits::new(&format!("site-{}/{number}", id[3]), name, "", &profile);
            let key = (StreamId(id), BodyId(id));
            index.insert(key, Address::of(KeyId([0; 32])), &traits);
            all.push((key, traits));
        }
        all.sort_by_key(|(key, _)| *key);
        (index, all)
    }

    fn search(words: &str, unit: Option<&str>, near: &str) -> OfferSearch {
        let mut search = OfferSearch::default();
        (search.words, search.unit, search.near) =
            (words.into(), unit.map(Into::into), near.parse().ok());
        search
    }

    #[test]
    fn pages_have_each_selected_offer_once() {
        let (mut index, mut all) = offers(2_000);
        for (key, _) in all.drain(..300) {
            index.remove(&key.1);
        }
        let areas = ["", "0,180,2500", "-30,-179.9,2000", "89,10,900", "10,10,30000", "45,45,1500"];
        for (words, unit) in
            [("", None), ("temp site", None), ("", Some("kilowatt")), ("", Some("kW"))]
        {
            for search in areas.map(|near| search(words, unit, near)) {
                let (mut found, mut after) = (Vec::new(), None);
                while let (page, next) = index.candidates(&search, None, after, 70)
                    && next != after
                {
                    found.extend(page);
                    after = next;
                }
                let selected = all.iter().filter(|(_, offer)| search.matches(offer));
                let expected: Vec<_> = selected.map(|(key, _)| *key).collect();
                assert!(found.is_sorted_by(|one, other| one < other), "{search:?}");
                found.retain(|key| expected.contains(key));
                assert_eq!(found, expected, "{search:?}");
                assert!(!expected.is_empty() || unit == Some("kilowatt"), "{search:?}");
            }
        }
        all.iter().for_each(|(key, _)| index.remove(&key.1));
        assert!(index.lists.is_empty() && index.lengths.is_empty());
    }

    #[test]
    #[ignore = "measures"]
    fn measure() {
        let searches = [
            search("temperature", None, ""),
            search("site 77", None, ""),
            search("", Some("°C"), "52.5,13.4,200"),
        ];
        for count in [1_000, 100_000] {
            let (index, _) = offers(count);
            for search in &searches {
                let start = Instant::now();
                let pages = (0..200).map(|_| index.candidates(search, None, None, 100).0.len());
                let found = pages.max().unwrap();
                println!(
                    "{count} offers, {found} candidates, {:?}: {search:?}",
                    start.elapsed() / 200
                );
            }
        }
    }
}
