//! Room sensors: four values that drift slowly, as about 61 bytes of JSON or as a line of InfluxDB.
//!
//! Invariant: sensor and number determine a reading, so each server and each run gets the same.

use crate::gateway::{name, scatter};

/// Reading `number` of a sensor as JSON.
pub(super) fn json(sensor: u32, number: u32) -> String {
    let fields = values(sensor, number).map(|(field, value)| format!("\"{field}\":{value}"));
    format!("{{{}}}", fields.join(","))
}

/// The same reading in the line protocol.
pub(super) fn line(sensor: u32, number: u32) -> String {
    let fields = values(sensor, number).map(|(field, value)| format!("{field}={value}"));
    format!("env,device={} {}", name(sensor), fields.join(","))
}

fn values(sensor: u32, number: u32) -> [(&'static str, String); 4] {
    let draw = |part: u64| scatter(u64::from(sensor) << 40 | part);
    let noise = |field: u64| draw(field << 32 | u64::from(number)) - 0.5;
    let drift = (f64::from(number) / 100.0 + 6.0 * draw(0)).sin();
    [
        ("temperature", format!("{:.2}", 17.0 + 9.0 * draw(1) + drift + 0.1 * noise(1))),
        ("humidity", format!("{:.1}", 35.0 + 25.0 * draw(2) - 3.0 * drift + 0.3 * noise(2))),
        ("battery", format!("{:.0}", 40.0 + 59.0 * draw(3))),
        ("rssi", format!("{:.0}", -90.0 + 40.0 * draw(4) + 4.0 * noise(3))),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_are_json_of_61_bytes_that_changes() {
        for sensor in [0, 1, 19_999] {
            let reading = json(sensor, 7);
            let value: serde_json::Value = serde_json::from_str(&reading).unwrap();
            assert!(reading.len() == 61 && value["temperature"].is_f64(), "{reading}");
            assert!(reading != json(sensor, 8) && reading != json(sensor + 1, 7), "{reading}");
        }
    }
}
