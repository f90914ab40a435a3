//! Caller: the facts about the sender of a request, and the decision that the table makes of them.

use weft_node::TokenReach;
use weft_registry::TokenHash;
use weft_sdk::{
    Error, ErrorKind,
    site::credentials::{LoginRole, ROLE_CODE},
};

use super::table::{Principal, Row};

/// The valid login of a request. Handlers get it as an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedIn {
    /// `None` for a user who can read the folder of the site.
    pub(crate) name: Option<String>,
    pub(crate) role: LoginRole,
    pub(crate) token: TokenHash,
}

/// The default is an outsider at a site that sells nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    pub(crate) role: Option<LoginRole>,
    pub(crate) reader: Option<TokenReach>,
    pub(crate) is_local: bool,
    pub(crate) is_inside: bool,
    pub(crate) is_hook: bool,
    pub(crate) finds_shop_open: bool,
}

/// The rights with which a request passes the front, the highest ones last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Admission {
    /// The node applies its limits for visitors.
    Visitor,
    /// The request passes as it is.
    Unchanged,
    /// The request gets the site's own token for the node or the gateway.
    Login,
}

impl Caller {
    /// `None` if the row is closed to this caller.
    pub(crate) fn admission(&self, row: &Row) -> Option<Admission> {
        row.open_to.iter().filter_map(|principal| self.admission_as(*principal)).max()
    }

    fn admission_as(&self, principal: Principal) -> Option<Admission> {
        let (is_such, admission) = match principal {
            Principal::Login(least) => (self.role >= Some(least), Admission::Login),
            Principal::Buyer => (self.finds_shop_open, Admission::Visitor),
            Principal::Local => (self.is_local, Admission::Unchanged),
            Principal::Inside => (self.is_inside, Admission::Unchanged),
            Principal::Hook => (self.is_hook, Admission::Unchanged),
            Principal::Reader => (self.reader.is_some(), Admission::Unchanged),
            Principal::FullReader => (self.reader == Some(TokenReach::All), Admission::Unchanged),
            Principal::Outsider
            | Principal::CodeHolder
            | Principal::Guest
            | Principal::Device
            | Principal::CommandSender
            | Principal::QueryHolder => (true, Admission::Unchanged),
        };
        is_such.then_some(admission)
    }
}

impl Row {
    /// The lowest role to which the row is open.
    pub(crate) fn role(&self) -> Option<LoginRole> {
        self.open_to.iter().find_map(|principal| match principal {
            Principal::Login(role) => Some(*role),
            _ => None,
        })
    }

    pub(crate) fn has(&self, principal: Principal) -> bool {
        self.open_to.contains(&principal)
    }
}

impl LoggedIn {
    /// The name under which the journal lists the actions of this login. No login can take the
    /// name of the local one, because of its space.
    pub(crate) fn actor(&self) -> String {
        self.name.clone().unwrap_or_else(|| "this machine".to_owned())
    }

    /// Refuses `action` unless the login has at least the role `needed`.
    pub(crate) fn require(&self, needed: LoginRole, action: &str) -> Result<(), Error> {
        if self.role >= needed {
            return Ok(());
        }
        let name = self.name.as_deref().unwrap_or_default();
        let cause = format!(
            "the login {name} has the role {}, and {needed} is needed for {action}",
            self.role
        );
        Err(Error::new(ErrorKind::Refused, cause)
            .with_code(ROLE_CODE)
            .next(format!("ask an owner to do this, or for a login with --role {needed}")))
    }
}
