//! Route tables.
//!
//! The OpenAPI attributes of handlers and views are compiled in unit tests only, because their code
//! would be a fifth of this package. A test compares their document with `openapi.json`, which the
//! node serves.
//!
//! Invariant: each route has an OpenAPI attribute with the same method and path.

use crate::api::context::SharedApi;

/// Routes of the API.
#[cfg(not(test))]
pub(crate) type Routes = axum::Router<SharedApi>;

/// Routes of the API, with their OpenAPI description.
#[cfg(test)]
pub(crate) type Routes = utoipa_axum::router::OpenApiRouter<SharedApi>;

/// Makes [`Routes`] of lines such as `get "/v1/tips" => tips`.
macro_rules! routes {
    ($($method:ident $path:literal => $($handler:ident)::+),+ $(,)?) => {{
        let routes = $crate::api::routes::table::Routes::new();
        $(
            #[cfg(not(test))]
            let routes = routes.route($path, axum::routing::$method($($handler)::+));
            #[cfg(test)]
            let routes = {
                let (schemas, described, handler) = utoipa_axum::routes!($($handler)::+);
                let is_same = described.paths.get($path).is_some_and(|at| at.$method.is_some());
                assert!(is_same, "the OpenAPI attribute of {} names another route", $path);
                routes.routes((schemas, described, handler))
            };
        )+
        routes
    }};
}
pub(super) use routes;
