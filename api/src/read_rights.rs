//! Read rights: the readings outside the ledger that a reader of a site may get.
//!
//! The node, the gateway and the site all ask these two types. Guests, buyers and partners have no
//! such rights: they read with a Grant, which opens only the store of the site's own devices.
//!
//! Invariant: no wildcard selects a partner. So neither a token nor a request for `#` gets readings
//! that its author did not expect.

use std::{collections::BTreeSet, sync::Arc};

use super::StreamPattern;

/// The company whose device has a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamOrigin {
    /// Any stream that is not shared.
    Own,
    /// The copy of a stream that a partner shares, as `PARTNER/DEVICE/..`.
    Shared,
}

/// The streams that one reader may read. The default opens nothing.
#[derive(Clone, Default)]
pub struct ReadRights(Holder);

#[derive(Clone, Default)]
enum Holder {
    #[default]
    Nobody,
    Login,
    Token {
        patterns: Arc<[StreamPattern]>,
        covers: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    },
}

impl StreamOrigin {
    /// Whether a name, pattern or filter that matches `stream` also selects it.
    pub fn is_selectable_by(self, pattern: &str, stream: &str) -> bool {
        let partner = |name| str::split_once(name, '/').map(|(partner, _)| partner);
        match self {
            Self::Own => true,
            Self::Shared => partner(stream).is_some() && partner(pattern) == partner(stream),
        }
    }
}

impl ReadRights {
    /// The rights of a login, and of the site itself.
    pub const LOGIN: Self = Self(Holder::Login);

    /// The rights of a reader token. `covers` keeps it from the own devices that came after it.
    pub fn of_token(
        patterns: impl Into<Arc<[StreamPattern]>>,
        covers: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self(Holder::Token { patterns: patterns.into(), covers: Arc::new(covers) })
    }

    /// Whether the reader may read `stream`.
    pub fn opens(&self, stream: &str, origin: StreamOrigin) -> bool {
        match &self.0 {
            Holder::Nobody => false,
            Holder::Login => true,
            Holder::Token { patterns, covers } => {
                let selects = |pattern: &StreamPattern| {
                    pattern.matches(stream) && origin.is_selectable_by(pattern.prefix(), stream)
                };
                patterns.iter().any(selects) && (origin == StreamOrigin::Shared || covers(stream))
            }
        }
    }

    /// The names `PARTNER/STREAM` that a token opens for a `stream` of the ledger, provided that
    /// this partner shares the device.
    pub fn shared_names(&self, stream: &str) -> BTreeSet<String> {
        let Holder::Token { patterns, .. } = &self.0 else { return BTreeSet::new() };
        let opened_name = |pattern: &StreamPattern| {
            let (partner, _) = pattern.prefix().split_once('/')?;
            let name = format!("{partner}/{stream}");
            pattern.matches(&name).then_some(name)
        };
        patterns.iter().filter_map(opened_name).collect()
    }

    /// Whether the list of the names that begin with `prefix` has `stream`, which is such a name.
    pub fn lists(&self, prefix: &str, stream: &str, origin: StreamOrigin) -> bool {
        match self.0 {
            // A token has named its partners. A login must do so in its request.
            Holder::Login => origin.is_selectable_by(&format!("{prefix}/"), stream),
            Holder::Nobody | Holder::Token { .. } => self.opens(stream, origin),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{StreamOrigin::*, *};

    const STREAM: &str = "acme/trailer/temp";

    fn token(pattern: &str, is_covered: bool) -> ReadRights {
        ReadRights::of_token([pattern.parse::<StreamPattern>().unwrap()], move |_| is_covered)
    }

    #[test]
    fn each_reader_gets_its_streams() {
        for (name, rights, expected) in [
            ("nobody", ReadRights::default(), [false, false]),
            ("login", ReadRights::LOGIN, [true, true]),
            ("all", token("*", true), [true, false]),
            ("any first level", token("*/trailer/*", true), [true, false]),
            ("start of the name", token("acme*", true), [true, false]),
            ("the partner", token("acme/*", true), [true, true]),
            ("another device", token("acme/truck/*", true), [false, false]),
            ("older than the device", token("acme/*", false), [false, true]),
        ] {
            let opened = [Own, Shared].map(|origin| rights.opens(STREAM, origin));
            assert_eq!(opened, expected, "{name}");
            let is_named = rights.shared_names("trailer/temp").contains(STREAM);
            assert_eq!(is_named, expected[1] && name != "login", "{name}");
        }
    }

    #[test]
    fn a_login_lists_a_partner_only_on_request() {
        for (prefix, expected) in [("", false), ("ac", false), ("acme", true), ("acme/t", true)] {
            assert_eq!(ReadRights::LOGIN.lists(prefix, STREAM, Shared), expected, "{prefix}");
            assert!(ReadRights::LOGIN.lists(prefix, STREAM, Own));
            assert!(token("acme/*", true).lists(prefix, STREAM, Shared));
            assert!(!token("*", true).lists(prefix, STREAM, Shared));
        }
    }

    proptest! {
        #[test]
        fn one_pattern_opens_the_streams_of_at_most_one_partner(
            pattern in "[ab/*]{1,6}",
            streams in prop::collection::vec("[ab]{1,2}/[ab]/[ab]", 32),
        ) {
            let rights = token(&pattern, true);
            for stream in streams.iter().filter(|stream| rights.opens(stream, Shared)) {
                let partner = stream.split_inclusive('/').next().unwrap();
                prop_assert!(pattern.starts_with(partner) && rights.opens(stream, Own));
            }
        }
    }
}
