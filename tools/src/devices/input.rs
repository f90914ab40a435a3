//! Input settings of a device: options of `weft device new`, and `weft device set`.

use std::path::Path;

use clap::builder::NonEmptyStringValueParser;
use jiff::tz::TimeZone;
use serde_json::json;
use weft_gateway::device::{
    Claims, DeviceName, InputSettings, Inputs, Registrar, TopicPattern, TopicRule,
};

use crate::{failure::Failure, import::timestamp::parse_zone, output::Output};

/// Options for a sender that cannot be changed.
#[derive(Debug, clap::Args)]
pub(crate) struct InputArgs {
    /// Member with the time of each reading, such as ts or rxInfo.0.time [default: the time of
    /// arrival]
    #[arg(long, value_name = "PATH", value_parser = NonEmptyStringValueParser::new())]
    time_field: Option<String>,
    /// Time zone of times without one, such as Europe/Berlin, UTC or +01:00
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, value_parser = parse_zone)]
    zone: Option<TimeZone>,
    /// Body of each HTTP and CoAP response, such as `[]` or `success` [default: the delivery
    /// receipt]
    #[arg(long, value_name = "TEXT")]
    reply: Option<String>,
    /// Map topics to streams, as in `tele/+/SENSOR=energy` for the stream DEVICE/energy, or
    /// `tele/{name}/SENSOR` for DEVICE/{name}. Can be repeated; the first matching rule applies
    #[arg(long, value_name = "RULE")]
    topic: Vec<TopicRule>,
    /// Acknowledge, but do not store, the topics of a filter such as `homeassistant/#`. Can be
    /// repeated
    #[arg(long, value_name = "FILTER")]
    ignore: Vec<TopicPattern>,
}

/// Arguments of `weft device set`.
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    /// Name of the device
    name: DeviceName,
    /// Remove the settings that this command does not repeat
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    input: InputArgs,
}

impl InputArgs {
    /// Stores the settings of a new device, in place of those of an earlier device with its name.
    pub(crate) fn apply(
        self,
        registrar: &Registrar,
        file: &Path,
        name: &DeviceName,
    ) -> Result<(), Failure> {
        store(registrar, file, name, &self.over(InputSettings::default())?)
    }

    /// Replaces each of the `settings` that has an option.
    fn over(self, mut settings: InputSettings) -> Result<InputSettings, Failure> {
        settings.time_field = self.time_field.or(settings.time_field);
        settings.zone = self.zone.or(settings.zone);
        settings.reply = self.reply.or(settings.reply);
        if !self.topic.is_empty() {
            settings.topics = self.topic;
        }
        if !self.ignore.is_empty() {
            settings.ignore = self.ignore;
        }
        if settings.zone.is_some() && settings.time_field.is_none() {
            return Err(Failure::usage("--zone has no effect without a time field")
                .next("name the member with the time: --time-field PATH"));
        }
        Ok(settings)
    }
}

/// Changes and prints the settings of a device.
pub(crate) fn set(file: &Path, args: SetArgs, output: Output) -> Result<(), Failure> {
    let (SetArgs { name, reset, input }, registrar) = (args, Registrar::open(file)?);
    if !registrar.registry.devices.contains_key(&name)
        && !Claims::load(file)?.devices.contains_key(&name)
    {
        let cause = format!("{} does not contain device {name}", file.display());
        return Err(Failure::usage(cause).next(format!("add it with `weft device new {name}`")));
    }
    let before = Inputs::load(file)?.devices.remove(&name).filter(|_| !reset);
    let settings = input.over(before.unwrap_or_default())?;
    store(&registrar, file, &name, &settings)?;
    let settings = json!(settings);
    output.show(&json!({ "device": name, "settings": settings }), || {
        let set = settings.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        let lines = set.map(|(key, value)| format!("\n{key:<12}{value}"));
        format!("{:<12}{name}{}", "device", String::from_iter(lines))
    })
}

fn store(
    registrar: &Registrar,
    file: &Path,
    name: &DeviceName,
    settings: &InputSettings,
) -> Result<(), Failure> {
    let mut inputs = Inputs::load(file)?;
    if inputs.devices.remove(name).unwrap_or_default() == *settings {
        return Ok(());
    }
    if *settings != InputSettings::default() {
        inputs.devices.insert(name.clone(), settings.clone());
    }
    Ok(registrar.store_inputs(&inputs)?)
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;

    fn args(line: &str) -> InputArgs {
        let command = InputArgs::augment_args(Command::new("set").no_binary_name(true));
        InputArgs::from_arg_matches(&command.get_matches_from(line.split_whitespace())).unwrap()
    }

    #[test]
    fn options_are_stored_and_replace_only_their_own_setting() {
        let dir = tempfile::tempdir().unwrap();
        let (file, name) = (dir.path().join("devices.toml"), "a".parse().unwrap());
        let registrar = Registrar::open(&file).unwrap();
        let stored = |line: &str| {
            args(line).apply(&registrar, &file, &name).unwrap();
            Inputs::load(&file).unwrap().devices.remove(&name)
        };
        for zone in ["-05:00", "UTC", "Asia/Tokyo"] {
            let first = stored(&format!("--time-field t --zone {zone} --topic a/# --ignore b/+"));
            let changed = args("--reply [] --topic c=d").over(first.unwrap()).unwrap();
            let expected = json!({
                "time_field": "t", "zone": zone, "reply": "[]", "topics": ["c=d"], "ignore": ["b/+"]
            });
            assert_eq!(json!(changed), expected);
        }
        assert_eq!(stored(""), None);
        assert!(args("--zone UTC").over(InputSettings::default()).is_err());
    }
}
