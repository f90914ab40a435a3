//! HTTP routes: each is declared once, with its handler, its principals and its documentation.
//!
//! A server's router, its table of access and its OpenAPI document all follow from its list of
//! [`Route`]s.
//!
//! Invariant: a route cannot be declared without its access rule.
//!
//! The documentation is compiled only in the unit tests of a server, because its code would be a
//! fifth of that package. A test compares the document with the file that the server embeds.

pub mod audiences;
#[cfg(feature = "openapi")]
pub mod document;
mod principal;

use axum::{
    Router,
    handler::Handler,
    http::Method,
    routing::{MethodFilter, MethodRouter, on},
};

pub use self::principal::{Audience, Principal};

/// One method at one path, for a server with the state `S` and access rules of the type `A`.
pub struct Route<S, A> {
    /// `GET` also answers `HEAD`.
    pub method: Method,
    /// The whole path, in the syntax of axum.
    pub path: &'static str,
    /// Who may call the route.
    pub access: A,
    /// Answers the method, and refuses all others.
    pub handler: MethodRouter<S>,
    /// Returns the documentation. `None` for a page, and outside of the server's unit tests.
    #[cfg(feature = "openapi")]
    pub describe: Option<fn() -> document::Description>,
}

impl<S: Clone + Send + Sync + 'static, A> Route<S, A> {
    /// A route without documentation, such as a page. [`routes!`] declares those of an API.
    ///
    /// # Panics
    /// If `method` is no standard method in either case.
    pub fn new<T: 'static>(
        method: &str,
        path: &'static str,
        handler: impl Handler<T, S>,
        access: A,
    ) -> Self {
        let (method, filter) = parse_method(method);
        Self {
            method,
            path,
            access,
            handler: on(filter, handler),
            #[cfg(feature = "openapi")]
            describe: None,
        }
    }
}

/// Serves `routes`. The server applies their access rules, in a layer or around each handler.
pub fn router<S: Clone + Send + Sync + 'static, A>(routes: Vec<Route<S, A>>) -> Router<S> {
    let mut router = Router::new();
    for route in routes {
        router = router.route(route.path, route.handler);
    }
    router
}

/// Declares routes, and returns them as a `Vec` of [`Route`].
///
/// The doc comment is the operation's summary and description. The parentheses have the remaining
/// arguments of `utoipa::path`, which cannot see the handler: a struct of parameters states
/// `parameter_in = Query`, and a body is named with `request_body`. The operation id is the name
/// of the handler, unless they state an `operation_id`. They can also state another `tag`.
///
/// ```text
/// routes! {
///     tag "ledger";
///
///     /// Returns an account in the state of the last commit.
///     get "/v1/accounts/{address}" => account, BALANCES, (
///         params(("address" = String, Path)),
///         responses((status = 200, body = Account), (status = 400, body = Problem)),
///     );
/// }
/// ```
#[macro_export]
macro_rules! routes {
    (tag $tag:tt; $(
        $(#[doc = $doc:tt])+
        $method:ident $path:tt => $handler:path, $access:expr, ($($openapi:tt)*);
    )+) => {
        vec![$({
            let route = $crate::Route::new(stringify!($method), $path, $handler, $access);
            #[cfg(test)]
            let route = {
                struct DocumentedRoute;

                $(#[doc = $doc])+
                #[utoipa::path(
                    $method, path = $path, tag = $tag, impl_for = DocumentedRoute,
                    operation_id = stringify!($handler), $($openapi)*
                )]
                fn _documentation() {}

                let describe = $crate::document::Description::of::<DocumentedRoute>;
                $crate::Route { describe: Some(describe), ..route }
            };
            route
        }),+]
    };
}

/// Not generic, so that it is compiled once and not for each handler.
fn parse_method(name: &str) -> (Method, MethodFilter) {
    let method: Method = name.to_uppercase().parse().expect("a method is one word");
    let filter = MethodFilter::try_from(method.clone()).expect("a route has a standard method");
    (method, filter)
}
