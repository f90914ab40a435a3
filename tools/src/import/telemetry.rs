//! Telemetry of this machine, as readings for demos.

use serde::Serialize;
use sysinfo::{Components, System};

/// A sample of this machine's telemetry. Values that the system does not provide are absent.
#[derive(Debug, Serialize)]
pub(crate) struct Telemetry {
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_percent: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_used_mib: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    memory_total_mib: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    load_1min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    temperature_c: Option<f64>,
}

/// Sources of the telemetry.
pub(crate) struct Gauges {
    system: Option<System>,
    components: Option<Components>,
}

impl Gauges {
    pub(crate) fn new() -> Self {
        let mut system = System::new().ok();
        // CPU usage is a difference between two samples: this is the first one.
        if let Some(system) = &mut system {
            system.refresh_cpu_usage();
        }
        Self { system, components: Components::new_with_refreshed_list().ok() }
    }

    pub(crate) fn read(&mut self) -> Telemetry {
        if let Some(system) = &mut self.system {
            system.refresh_cpu_usage();
            system.refresh_memory();
        }
        if let Some(components) = &mut self.components {
            components.refresh(false);
        }
        let system = self.system.as_ref();
        let mib = |bytes: u64| bytes >> 20;
        let warmest = self.components.iter().flat_map(|components| components.iter());
        let warmest = warmest.filter_map(sysinfo::Component::temperature).max_by(f32::total_cmp);
        Telemetry {
            cpu_percent: system.map(|system| tenths(system.global_cpu_usage().into())),
            memory_used_mib: system.map(|system| mib(system.used_memory())),
            memory_total_mib: system.map(|system| mib(system.total_memory())),
            load_1min: System::load_average().ok().map(|load| tenths(load.one)),
            temperature_c: warmest.map(|degrees| tenths(degrees.into())),
        }
    }
}

/// Rounds to one decimal place.
fn tenths(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn telemetry_is_a_small_json_object_of_numbers() {
        let value = serde_json::to_value(Gauges::new().read()).unwrap();
        let fields = value.as_object().unwrap();
        assert!(fields.values().all(serde_json::Value::is_number), "{value}");
        assert!(serde_json::to_vec(&value).unwrap().len() < 512);
        assert_eq!(tenths(3.149), 3.1);
    }
}
