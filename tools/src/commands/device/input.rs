//! Input settings of a device: options of `weft device new`, and `weft device set`.

use clap::builder::NonEmptyStringValueParser;
use jiff::tz::TimeZone;
use serde_json::json;
use weft_gateway::device::{DeviceName, InputSettings, TopicPattern, TopicRule};
use weft_sdk::devices::{manage::set_input, registry::RegistryAccess};

use crate::{failure::Failure, import::timestamp::parse_zone, output::Output};

/// Options for the messages of one device.
#[derive(Debug, clap::Args)]
pub(super) struct InputArgs {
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
    /// Never let a reading wait for a bundle; --immediate=false ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    immediate: Option<bool>,
    /// Store equal messages once if they state a time, for a device that sends old readings again;
    /// --deduplicate=false ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    deduplicate: Option<bool>,
}

/// Arguments of `weft device set`.
#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    /// Name of the device
    name: DeviceName,
    /// Remove the settings that this command does not repeat
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    input: InputArgs,
}

impl InputArgs {
    pub(super) fn into_settings(self) -> InputSettings {
        let mut settings = InputSettings::default();
        settings.time_field = self.time_field;
        settings.zone = self.zone;
        settings.reply = self.reply;
        settings.topics = self.topic;
        settings.ignore = self.ignore;
        settings.immediate = self.immediate;
        settings.deduplicate = self.deduplicate;
        settings
    }
}

/// Changes and prints the settings of a device.
pub(super) async fn set(
    registry: &RegistryAccess,
    args: SetArgs,
    output: Output,
) -> Result<(), Failure> {
    let SetArgs { name, reset, input } = args;
    let settings = json!(set_input(registry, &name, input.into_settings(), reset).await?);
    output.show(&json!({ "device": name, "settings": settings }), || {
        let set = settings.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        let lines = set.map(|(key, value)| format!("\n{key:<12}{value}"));
        format!("{:<12}{name}{}", "device", String::from_iter(lines))
    })
}
