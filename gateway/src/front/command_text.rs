//! The body of a command with a token, over HTTP and MQTT: a value, or an object of JSON.

use serde::Deserialize;
use serde_json::Value;
use weft_api::{commands::Command, time_text::parse_span};

use crate::commands::CommandRefusal;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    value: Option<Value>,
    id: Option<Value>,
    /// A span, or a number of seconds.
    expires: Option<Value>,
}

/// Returns the command `name` for `device` with the fields of `body`.
pub(super) fn parse(device: &str, name: &str, body: &[u8]) -> Result<Command, CommandRefusal> {
    let invalid = |cause: &str| {
        let form = r#"send the value, or JSON such as {"value":21,"id":"a1","expires":"5s"}"#;
        CommandRefusal::Invalid(format!("invalid command: {cause}; {form}"))
    };
    let body = str::from_utf8(body).map_err(|_| invalid("the body is not UTF-8"))?.trim();
    let mut command = Command::new(device, name);
    if !body.starts_with('{') {
        command.value = Some(serde_json::from_str(body).unwrap_or_else(|_| body.to_owned()));
        command.value.take_if(|value| value.is_empty());
        return Ok(command);
    }
    let fields: Fields = serde_json::from_str(body).map_err(|error| invalid(&error.to_string()))?;
    command.value = fields.value.map(text);
    command.id = fields.id.map(text);
    if let Some(expires) = fields.expires.map(text) {
        let span = parse_span(&format!("{expires}s")).filter(|_| expires.parse::<f64>().is_ok());
        let span = span.or_else(|| parse_span(&expires));
        command.expires_ms = Some(span.ok_or_else(|| invalid("expires is no span"))?.as_millis());
    }
    Ok(command)
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_body_gives_the_same_command() {
        let parse = |body: &str| parse("valve", "heat", body.as_bytes());
        let plain = Command::new("valve", "heat");
        for body in ["21.5", " 21.5\n", r#""21.5""#, r#"{"value":21.5}"#, r#"{"value":"21.5"}"#] {
            assert_eq!(parse(body), Ok(plain.clone().with_value("21.5")), "{body}");
        }
        for body in ["", "{}", r#""""#, r#"{"value":null}"#] {
            assert_eq!(parse(body), Ok(plain.clone()), "{body}");
        }
        for body in [r#"{"id":7,"expires":5}"#, r#"{"id":"7","expires":"5s"}"#] {
            let command = parse(body).unwrap();
            assert_eq!((command.id.as_deref(), command.expires_ms), (Some("7"), Some(5_000)));
        }
        for body in [r#"{"vaule":1}"#, "{", r#"{"expires":"soon"}"#] {
            assert!(parse(body).is_err(), "{body}");
        }
    }
}
