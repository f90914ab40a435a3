//! Route classes: the token that each route needs at a node with `api.readers = "tokens"`.
//!
//! Lists of ids count as content: a body id is a digest without a salt, against which a client
//! could test guesses of a short reading.

use std::collections::HashMap;

use axum::{
    extract::{MatchedPath, Request},
    http::Method,
};
use weft_routes::{Audience, Route};

use crate::api::context::SharedApi;

/// The token that a route needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteClass {
    /// Needs no token: posting, balances, offers, devices, Grants, modules and monitoring.
    Public,
    /// Spends money of the node, and needs the token of the market in place of a reader token.
    Paid,
    /// Posting clients need a part of the answer. The handler withholds the rest.
    Redacted,
    /// Needs a token. The handler restricts the answer to the streams of the token.
    Streams,
    /// Needs a token for all content.
    Content,
}

/// Who may call a route.
#[derive(Clone, Copy)]
pub(crate) struct Rule {
    /// Applies at the node.
    pub(crate) class: RouteClass,
    /// Applies at a site, before the request reaches its node.
    pub(crate) audience: &'static Audience,
}

impl Rule {
    pub(crate) const fn public(audience: &'static Audience) -> Self {
        Self { class: RouteClass::Public, audience }
    }

    pub(crate) const fn paid(audience: &'static Audience) -> Self {
        Self { class: RouteClass::Paid, audience }
    }

    pub(crate) const fn redacted(audience: &'static Audience) -> Self {
        Self { class: RouteClass::Redacted, audience }
    }

    pub(crate) const fn streams(audience: &'static Audience) -> Self {
        Self { class: RouteClass::Streams, audience }
    }

    pub(crate) const fn content(audience: &'static Audience) -> Self {
        Self { class: RouteClass::Content, audience }
    }
}

/// The classes of a node's routes, by path.
#[derive(Default)]
pub(crate) struct RouteClasses {
    posts: HashMap<&'static str, RouteClass>,
    /// Also applies to the methods that the node refuses, and to preflight requests.
    reads: HashMap<&'static str, RouteClass>,
}

impl RouteClasses {
    pub(crate) fn new(routes: &[Route<SharedApi, Rule>]) -> Self {
        let mut classes = Self::default();
        for route in routes {
            let by_path =
                if route.method == Method::POST { &mut classes.posts } else { &mut classes.reads };
            by_path.insert(route.path, route.access.class);
        }
        classes
    }

    /// Returns the class of a request. An unknown path has no content, and gets its 404.
    pub(crate) fn of(&self, request: &Request) -> RouteClass {
        let Some(path) = request.extensions().get::<MatchedPath>() else {
            return RouteClass::Public;
        };
        let by_path = if request.method() == Method::POST { &self.posts } else { &self.reads };
        by_path.get(path.as_str()).copied().unwrap_or(RouteClass::Content)
    }
}
