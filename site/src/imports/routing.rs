//! Routing: decides into which device and stream each reading of a file goes.
//!
//! Invariant: two databases or devices of a file never share a device, where equal names would mix.

use weft_import::history::Origin;
use weft_input::ImportSettings;
use weft_sdk::Error;

/// The database in which InfluxDB keeps its own statistics. Each dump of all databases has it.
const STATISTICS: &str = "_internal";

pub(super) struct Routing<'a> {
    to: Option<&'a str>,
    from: Option<&'a str>,
    /// The database or device of the file whose readings go into `to`.
    source: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target<'a> {
    /// The stream to which the device sends a topic.
    Topic { device: &'a str, topic: &'a str },
    /// The stream `DEVICE/REST`.
    Stream { device: &'a str, rest: &'a str },
    /// The reading belongs to a database or a device that is not imported.
    Skipped { source: &'a str },
}

impl<'a> Routing<'a> {
    pub(super) fn new(settings: &'a ImportSettings) -> Self {
        Self { to: settings.to.as_deref(), from: settings.from.as_deref(), source: None }
    }

    pub(super) fn target<'b>(&mut self, origin: Origin<'b>) -> Result<Target<'b>, Error>
    where
        'a: 'b,
    {
        Ok(match origin {
            Origin::Unnamed => match self.to.and_then(|to| to.split_once('/')) {
                Some((device, rest)) if !rest.is_empty() => Target::Stream { device, rest },
                _ => {
                    let device = self.to.map_or("DEVICE", |to| to.trim_end_matches('/'));
                    return Err(Error::usage("the rows of this file need a stream")
                        .next(format!("name one, such as --to {device}/history")));
                }
            },
            // Such as the stream in which a gateway describes itself.
            Origin::Stream { device: "", rest } => Target::Skipped { source: rest },
            Origin::Topic { database: source, .. } | Origin::Stream { device: source, .. }
                if self.from.map_or(source == STATISTICS, |from| from != source) =>
            {
                Target::Skipped { source }
            }
            Origin::Topic { database, topic } => {
                Target::Topic { device: self.device(database)?, topic }
            }
            Origin::Stream { device, rest } => {
                Target::Stream { device: self.device(device)?, rest }
            }
        })
    }

    /// The device for the readings of a database or a device of the file.
    fn device<'b>(&mut self, source: &'b str) -> Result<&'b str, Error>
    where
        'a: 'b,
    {
        let Some(to) = self.to else {
            if source.is_empty() {
                return Err(Error::usage("the file names no device").next("name one: --to DEVICE"));
            }
            return Ok(source);
        };
        if let Some((device, _)) = to.split_once('/') {
            return Err(Error::usage("this file names its streams itself")
                .next(format!("name only the device: --to {device}")));
        }
        let first = self.source.get_or_insert_with(|| source.to_owned());
        if first != source {
            return Err(Error::usage(format!("the file has both {first:?} and {source:?}")).next(
                "select one with --from NAME, or leave out --to, so that each goes into the \
                 device with its name",
            ));
        }
        Ok(to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The target of the measurement `air` in each database, or the cause of the error.
    fn route(to: Option<&str>, from: Option<&str>, databases: &[&str]) -> Vec<String> {
        let settings = ImportSettings {
            to: to.map(str::to_owned),
            from: from.map(str::to_owned),
            ..ImportSettings::default()
        };
        let mut routing = Routing::new(&settings);
        let describe = |database: &&str| match routing
            .target(Origin::Topic { database, topic: "air" })
        {
            Ok(Target::Topic { device, .. } | Target::Stream { device, .. }) => device.to_owned(),
            Ok(Target::Skipped { .. }) => "skipped".to_owned(),
            Err(error) => error.cause().to_owned(),
        };
        databases.iter().map(describe).collect()
    }

    #[test]
    fn two_databases_never_share_a_device() {
        let databases = ["_internal", "home", "shop"];
        assert_eq!(route(None, None, &databases), ["skipped", "home", "shop"]);
        assert_eq!(route(Some("a"), Some("shop"), &databases), ["skipped", "skipped", "a"]);
        let mixed = route(Some("a"), None, &databases);
        assert_eq!(mixed, ["skipped", "a", "the file has both \"home\" and \"shop\""]);
        let settings = ImportSettings::default();
        let target = Routing::new(&settings).target(Origin::Stream { device: "", rest: "own" });
        assert_eq!(target.unwrap(), Target::Skipped { source: "own" });
        assert_eq!(route(None, None, &[""]), ["the file names no device"]);
        assert_eq!(route(Some("a/b"), None, &[""]), ["this file names its streams itself"]);
    }
}
