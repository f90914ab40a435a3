//! Explanation of an invalid setting: the value, the cause, and an example of a valid value.

use std::net::SocketAddr;

use toml::Value;

/// Completes the `message` of the deserializer. The default of the setting is the example.
pub(super) fn explain(message: &str, value: &Value, default: &Value) -> String {
    if message.contains("socket address") {
        let example = default.as_str().filter(|text| text.parse::<SocketAddr>().is_ok());
        let example = example.unwrap_or("10.0.0.1:4810");
        return format!("{value} is not a socket address; write IP:PORT, such as {example:?}");
    }
    match default {
        _ if value.same_type(default) => message.to_owned(),
        Value::String(_) => format!(
            "{value} is not a text; write the value in quotes, with its unit if it has one (the \
             default is {default})"
        ),
        _ => format!("{message}; write it like the default, {default}"),
    }
}
