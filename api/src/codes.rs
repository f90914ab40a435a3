//! Problem codes on which programs act; see [`has_code`](super::ClientError::has_code).

/// The header in which a client states the newest protocol whose data it can decode.
pub const PROTOCOL_HEADER: &str = "weft-protocol";

/// Several accounts post to a stream whose name is not published.
pub const AMBIGUOUS: &str = "ambiguous";
/// The node lacks the anchor of the attachment, or its epoch.
pub const ANCHOR: &str = "anchor";
/// The key that signed the body is not in force.
pub const BAD_KEY: &str = "bad_key";
/// The cursor is ahead of the node, or too old.
pub const CURSOR: &str = "cursor";
/// The node is near its disk limit, and accounts without funds have used their share.
pub const DISK_SHARE: &str = "disk_share";
/// The body is stored, with the maximum number of attachments.
pub const ENOUGH_ATTACHMENTS: &str = "enough_attachments";
/// The credentials do not allow the request.
pub const FORBIDDEN: &str = "forbidden";
/// The node is still building its index.
pub const INDEXING: &str = "indexing";
/// The node cannot decode the body.
pub const MALFORMED: &str = "malformed";
/// The device did not answer a control request in time.
pub const NO_ANSWER: &str = "no_answer";
/// No control request waits for the device.
pub const NO_REQUEST: &str = "no_request";
/// No count of the stream covers the requested span.
pub const NOT_COUNTED: &str = "not_counted";
/// The transaction is not final yet.
pub const NOT_FINAL: &str = "not_final";
/// The object or the route does not exist.
pub const NOT_FOUND: &str = "not_found";
/// No signatures lead from the trusted committee to the one in force.
pub const NOT_LINKED: &str = "not_linked";
/// The network admits only members, and the issuer is none.
pub const NOT_MEMBER: &str = "not_member";
/// The requested state is not certified yet.
pub const NOT_PROVEN: &str = "not_proven";
/// A parameter of the request is invalid.
pub const PARAMETER: &str = "parameter";
/// The node has removed the requested data.
pub const PRUNED: &str = "pruned";
/// The node lacks a committee recovery that the client trusts.
pub const REPLACED_CHAIN: &str = "replaced_chain";
/// The device is retired.
pub const RETIRED: &str = "retired";
/// The request lacks valid credentials.
pub const UNAUTHORIZED: &str = "unauthorized";
/// The node lacks the key of the issuer.
pub const UNKNOWN_KEY: &str = "unknown_key";
/// The node lacks a parent of the attachment.
pub const UNKNOWN_PARENT: &str = "unknown_parent";

/// The text with which the buyers' port of a site refuses other requests, which no token changes.
pub const ONLY_PURCHASES: &str =
    "this port of the site serves only purchases; its market page is /market";
