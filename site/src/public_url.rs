//! Public URL: the address at which browsers reach a site through a proxy or a tunnel.

use std::{fmt, net::Ipv6Addr, str::FromStr};

use weft_sdk::Error;
use weft_text::format::url_host;

use crate::{hosts::parse_remote_host, pages};

/// The key of the setting.
pub(crate) const SETTING: &str = "public_url";

const DEFAULT_PORT: u16 = 443;

/// Maximum length of the setting, in bytes. A link must still fit a QR code.
const TEXT_BYTES_MAX: usize = 300;

/// An `https` URL without a slash at its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PublicUrl {
    /// In lower case, and without brackets.
    host: String,
    port: u16,
    /// Empty, or the path below which a proxy has put the site.
    path: String,
}

impl PublicUrl {
    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    pub(crate) fn has_host(&self, host: &str) -> bool {
        host.trim_end_matches('.').eq_ignore_ascii_case(&self.host)
    }
}

impl FromStr for PublicUrl {
    type Err = Error;

    /// Also takes a bare host, and the address of the console as a browser shows it. No error
    /// repeats the text, because a pasted link can contain a secret.
    fn from_str(text: &str) -> Result<Self, Error> {
        let text = text.trim().trim_matches(['"', '\'', '<', '>']);
        let text = text.split_once('#').map_or(text, |(before, _)| before);
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid("it is too long"));
        }
        let rest = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => rest,
            Some(_) => return Err(invalid("links contain secrets, so it must begin with https")),
            None => text,
        };
        if rest.contains(['@', '?']) {
            return Err(invalid("it has a user name or a query"));
        }
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = split_port(authority)?;
        if ["http", "https"].iter().any(|scheme| host.eq_ignore_ascii_case(scheme)) {
            return Err(invalid("it must begin with https://"));
        }
        let host = parse_remote_host(host.trim_end_matches('.'));
        let host = host.map_err(|_| invalid("its host is no unicast address and no ASCII name"))?;
        Ok(Self { host: host.to_ascii_lowercase(), port, path: parse_path(path)? })
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "https://{}", url_host(&self.host))?;
        if self.port != DEFAULT_PORT {
            write!(f, ":{}", self.port)?;
        }
        f.write_str(&self.path)
    }
}

fn split_port(authority: &str) -> Result<(&str, u16), Error> {
    let is_ipv6 = authority.ends_with(']') || authority.parse::<Ipv6Addr>().is_ok();
    match authority.rsplit_once(':') {
        Some((host, port)) if !is_ipv6 => match port.parse::<u16>() {
            Ok(port) if port != 0 => Ok((host, port)),
            _ => Err(invalid("its port is no number from 1 to 65535")),
        },
        _ => Ok((authority, DEFAULT_PORT)),
    }
}

fn parse_path(text: &str) -> Result<String, Error> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let mut path = String::new();
    for segment in text.split('/').filter(|segment| !segment.is_empty()) {
        if !segment.bytes().all(is_plain) || matches!(segment, "." | "..") {
            return Err(invalid("its path must consist of letters, digits and the signs -._~"));
        }
        path.push('/');
        path.push_str(segment);
    }
    Ok(path.trim_end_matches(pages::CONSOLE).to_owned())
}

fn invalid(cause: &str) -> Error {
    Error::usage(format!("invalid {SETTING}: {cause}")).next(format!(
        "write the address that browsers use, such as https://acme.example.org; --set {SETTING}= \
         removes the setting"
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn usual_spellings_give_one_url() {
        for (text, expected) in [
            ("acme.example.org", "https://acme.example.org"),
            (" <HTTPS://Acme.Example.org.:443/> ", "https://acme.example.org"),
            ("https://acme.example.org/console#login=1234", "https://acme.example.org"),
            ("acme.example.org:8443/Weft//console/", "https://acme.example.org:8443/Weft"),
            ("192.0.2.7:4883", "https://192.0.2.7:4883"),
            ("2001:DB8::7", "https://[2001:db8::7]"),
            ("https://[2001:db8::7]:8443/", "https://[2001:db8::7]:8443"),
        ] {
            assert_eq!(text.parse::<PublicUrl>().unwrap().to_string(), expected);
        }
    }

    #[test]
    fn a_url_that_no_link_can_use_is_refused() {
        let schemes = ["http://a.example", "https//a.example", "https:/a.example", "https://"];
        let hosts = ["0.0.0.0", "a b", "a.example:0", "a.example:65536", "me:secret@a.example"];
        let paths = ["a.example/?a=secret", "a.example/a b", "a.example/../a"];
        for text in schemes.into_iter().chain(hosts).chain(paths) {
            let error = text.parse::<PublicUrl>().unwrap_err();
            assert!(!error.cause().contains("=secret") && !error.cause().contains(":secret"));
        }
    }

    proptest! {
        #[test]
        fn the_stored_form_reads_as_the_same_url(
            text in "(https://)?[a-cA-C0-2.:]{1,9}(/(console|[a.]{0,2})){0,3}",
        ) {
            if let Ok(url) = text.parse::<PublicUrl>() {
                prop_assert_eq!(url.to_string().parse::<PublicUrl>().unwrap(), url);
            }
        }
    }
}
