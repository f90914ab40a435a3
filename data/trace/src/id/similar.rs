//! Similar codes: the spellings that people and spreadsheets produce for one code.

use super::{Id, LOCAL};

/// The mention of each lot whose code says that the lot is not known.
pub(crate) const UNKNOWN_LOT: &str = "unknown";
const PLACEHOLDERS: [&str; 12] = [
    "",
    "unknown",
    "unk",
    "na",
    "none",
    "null",
    "tbd",
    "missing",
    "mixed",
    "various",
    "nolot",
    "unbekannt",
];
/// Words that people write before the code of a lot.
const CAPTIONS: [&str; 4] = ["lot", "batch", "charge", "l"];
/// Maximum number of mentions in one code. Further ones are not found.
const MENTIONS_MAX: usize = 32;

/// A code without case, punctuation and leading zeros, and with digits for `O` and `I`.
pub(crate) fn folded(code: &str) -> String {
    let kept = code.chars().filter(|one| one.is_alphanumeric()).flat_map(char::to_uppercase);
    let digits = kept.map(|one| match one {
        'O' => '0',
        'I' => '1',
        other => other,
    });
    digits.skip_while(|one| *one == '0').collect()
}

/// A folded code without a caption such as `Lot`, and without the `.0` of a spreadsheet.
pub(crate) fn bare(code: &str) -> String {
    let code = code.trim();
    let uncaptioned = CAPTIONS.iter().find_map(|caption| {
        let (start, rest) = code.split_at_checked(caption.len())?;
        let is_caption = !rest.is_empty() && !rest.starts_with(char::is_alphabetic);
        (is_caption && start.eq_ignore_ascii_case(caption)).then_some(rest)
    });
    let code = uncaptioned.unwrap_or(code);
    folded(code.trim_end_matches('0').strip_suffix(['.', ',']).unwrap_or(code))
}

impl Id {
    /// The other folded codes that the code of a lot can mean: each one of a list, and each word.
    pub(crate) fn mentions(&self) -> Vec<String> {
        let Some(code) = self.lot().filter(|_| self.is_class()) else { return Vec::new() };
        let whole = folded(code);
        let mut found = vec![bare(code)];
        if code.contains(|one: char| !one.is_alphanumeric()) {
            let listed = code.split([',', ';', '|', '&', '+']);
            // A short number among words is a part of a date, or a count.
            let words = listed.clone().flat_map(|part| part.split([' ', '/']));
            let words = words.filter(|word| word.len() > 2 || word.parse::<u8>().is_err());
            let parts = listed.chain(words).filter(|part| !part.is_empty());
            found.extend(parts.take(MENTIONS_MAX).map(bare));
        }
        let is_placeholder = !code.contains(char::is_numeric)
            && PLACEHOLDERS.iter().any(|word| folded(word) == whole);
        found.extend(is_placeholder.then(|| folded(UNKNOWN_LOT)));
        found.retain(|one| !one.is_empty() && *one != whole);
        found
    }

    /// Whether this is another identifier that can mean `lot`, and of no other known product.
    pub(crate) fn can_mean(&self, lot: &Self) -> bool {
        let Some(code) = lot.lot().filter(|_| self != lot && !self.is_gs1_serial()) else {
            return false;
        };
        let wanted = [folded(code), bare(code)];
        let own = self.folded_code().into_iter().chain(self.mentions());
        own.into_iter().any(|one| wanted.contains(&one)) && self.can_share_product(lot)
    }

    /// The product of a lot or serial, if all companies name that product alike.
    pub(crate) fn global_article(&self) -> Option<Self> {
        self.article().filter(|article| !article.key.starts_with(LOCAL))
    }

    /// Whether this is another identifier with a similar code, and of no other known product.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        self != other
            && !self.is_gs1_serial()
            && self.folded_code().is_some_and(|own| Some(own) == other.folded_code())
            && self.can_share_product(other)
    }

    pub(crate) fn can_share_product(&self, other: &Self) -> bool {
        let Some((own, others)) = self.article().zip(other.article()) else { return true };
        match (own.local_company(), others.local_company()) {
            (None, None) => own == others,
            (first, second) => first != second || own.folded_code() == others.folded_code(),
        }
    }

    pub(crate) fn is_gs1_serial(&self) -> bool {
        self.element("21").is_some()
    }

    fn folded_code(&self) -> Option<String> {
        self.code().map(|code| folded(&code))
    }

    fn local_company(&self) -> Option<&str> {
        self.key.strip_prefix(LOCAL)?.split(':').next()
    }
}
