//! Host of a validator, as an operator writes it: a name or an IP address, with an optional port.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    str::FromStr,
};

use weft_node::Config;
use weft_sdk::advertise;

/// The place at which peers reach a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Host {
    pub(super) name: advertise::Host,
    /// UDP port.
    pub(super) port: u16,
}

impl Host {
    pub(super) fn is_ipv6(&self) -> bool {
        self.name.is_ipv6()
    }

    /// The address on which the node listens, with IPv6 if any node needs that.
    pub(super) fn listen(&self, needs_ipv6: bool) -> SocketAddr {
        let any = if needs_ipv6 {
            Ipv6Addr::UNSPECIFIED.into()
        } else {
            Config::default().p2p.listen.ip()
        };
        SocketAddr::new(any, self.port)
    }
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const RULE: &str = "expected a name or an IP address, such as a.example or 10.0.0.1:4810";
        let ip = |name: &str| name.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let text = text.trim();
        let (name, port) = match text.rsplit_once(':').filter(|_| ip(text).is_none()) {
            Some((name, port)) => (name, port.parse().ok().filter(|port| *port > 0).ok_or(RULE)?),
            None => (text, Config::default().p2p.listen.port()),
        };
        Ok(Self { name: name.parse()?, port })
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_name_one_host() {
        for (text, host) in [
            (" A.Example ", "a.example:4810"),
            ("10.0.0.1:9", "10.0.0.1:9"),
            ("fd00::1", "[fd00::1]:4810"),
            ("[FD00:0::1]", "[fd00::1]:4810"),
            ("[fd00::1]:9", "[fd00::1]:9"),
        ] {
            assert_eq!(text.parse::<Host>().unwrap().to_string(), host);
        }
        for text in
            ["", ":9", "a:0", "a:65536", "http://a", "http://a:9", "a b", "0.0.0.0", "10.0.0.256"]
        {
            assert!(text.parse::<Host>().is_err(), "{text}");
        }
    }
}
