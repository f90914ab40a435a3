//! Pages: the addresses of the console and of a guest's page.
//!
//! Invariant: a link has its secret in the fragment, which a browser sends to no server.

use axum::{
    extract::Request,
    http::{Uri, header::HOST, uri::Authority},
    response::Redirect,
};
use weft_api::machine_time;
use weft_sdk::{Error, site::finder};
use weft_site_api::{
    api::{CodeRequest, IssuedCode},
    credentials::{CredentialKind, LoginRole},
};
use weft_text::format::url_host;

use crate::{
    access::{LOGIN_CODE_MS, OpenCode},
    folder::{Folder, read_optional},
    site::{Role, Site, new_secret},
};

pub(crate) const CONSOLE: &str = "/console";
const GUEST: &str = "/guest";

/// Asks the site that runs in `folder` for links that log a browser in.
pub async fn request_console_links(folder: &Folder) -> Result<Vec<String>, Error> {
    let site = finder::client_of(folder.path())?;
    let request = CodeRequest { role: Some(LoginRole::Owner), ..CodeRequest::default() };
    let issued: IssuedCode = site.post(&["login-codes"], &request).await?;
    Ok(issued.links)
}

/// The file of the page at `path`.
pub(crate) fn file_of(path: &str) -> Option<Uri> {
    match path {
        CONSOLE => Some(Uri::from_static("/explorer/console/index.html")),
        GUEST => Some(Uri::from_static("/explorer/console/guest.html")),
        _ => None,
    }
}

/// Sends a browser to the same page at the HTTPS port. The browser keeps the fragment.
pub(crate) fn redirect_to_https(site: &Site, request: &Request) -> Result<Redirect, Error> {
    let port = site.settings()?.ports.https;
    let host = request.headers().get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
    let host = host.ok_or_else(|| Error::usage("the request names no host"))?;
    Ok(Redirect::temporary(&format!("https://{}:{port}{}", host.host(), request.uri().path())))
}

impl Site {
    /// The links to the console that log in: for this machine, and then for others.
    ///
    /// They share one login code, which replaces the unused one of an earlier start. The link of a
    /// demo has the login of this machine instead, so it works as long as the folder exists.
    pub fn issue_console_links(&self) -> Result<Vec<String>, Error> {
        if let Role::Demo = self.plan.role {
            let login = read_optional(&self.plan.folder.local_login())?.unwrap_or_default();
            return Ok(vec![format!("{}{CONSOLE}#login={}", self.local_url()?, login.trim())]);
        }
        let secret = new_secret()?;
        let until = machine_time().as_millis() + LOGIN_CODE_MS;
        let code = OpenCode::new(secret.hash(), until);
        self.access.update(|access| {
            let mut names = (1..).map(|number| format!("browser-{number}"));
            let name = names.find(|name| !access.knows_login(name)).unwrap_or_default();
            access.forget_origins(CredentialKind::Code, &name);
            Ok(access.login_codes.insert(name, code))
        })?;
        self.console_links(secret.as_str(), None)
    }

    pub(crate) fn console_links(
        &self,
        secret: &str,
        host: Option<&str>,
    ) -> Result<Vec<String>, Error> {
        let urls = [self.local_url()?, self.remote_url(host)?];
        Ok(urls.map(|url| format!("{url}{CONSOLE}#login={secret}")).into())
    }

    /// The console for a browser on another machine that is logged in.
    pub(crate) fn console_url(&self) -> Result<String, Error> {
        Ok(format!("{}{CONSOLE}", self.remote_url(None)?))
    }

    pub(crate) fn guest_link(&self, secret: &str) -> Result<String, Error> {
        Ok(format!("{}{GUEST}#{secret}", self.remote_url(None)?))
    }

    pub(crate) fn local_url(&self) -> Result<String, Error> {
        Ok(format!("http://127.0.0.1:{}", self.parts()?.ports.http))
    }

    /// A demo has no TLS, so its links work only on its machine.
    fn remote_url(&self, host: Option<&str>) -> Result<String, Error> {
        let Role::Lasting(settings) = &self.plan.role else { return self.local_url() };
        if host.is_none()
            && let Some(url) = settings.public_url()
        {
            return Ok(url.to_string());
        }
        let host = host.map_or_else(|| self.hosts().swap_remove(0), str::to_owned);
        Ok(format!("https://{}:{}", url_host(&host), settings.ports.https))
    }
}
