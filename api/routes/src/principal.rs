//! Principals: the kinds of callers that a site tells apart.

/// A kind of caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// Anybody.
    Outsider,
    /// Anybody, while the site sells. The buyers' port has these routes and no others.
    Buyer,
    /// A caller on the local network. Like a buyer, it can be anybody, so its routes have no name
    /// and no time of a device, stream, member or Grant.
    Local,
    /// The holder of a reader token or of a grant token. The node limits it to its streams.
    Reader,
    /// The holder of a reader token for all content.
    FullReader,
    /// A program on the site's machine that has read `operator.token` since the start.
    Inside,
    /// The holder of the token of the payment hook.
    Hook,
    /// A login with any role.
    Viewer,
    /// A login with the role of an operator or of an owner.
    Operator,
    /// A login with the role of an owner.
    Owner,
    /// The holder of a login code or of an invitation. The route checks the code.
    CodeHolder,
    /// The holder of a guest link. The route checks the link.
    Guest,
    /// A device. The route checks its token or its signature.
    Device,
    /// The sender of a command under a Grant. The route checks the signature.
    CommandSender,
    /// The holder of a query token. The route checks the token.
    QueryHolder,
}

/// The principals to which a site opens the routes of one purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Audience {
    /// The purpose, for the manual and for refusals.
    pub subject: &'static str,
    /// Each of these may call the routes.
    pub open_to: &'static [Principal],
}
