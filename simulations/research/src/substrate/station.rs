//! Single-server queue: customers arrive at random and are served in order.
//!
//! The mean number of customers inside is integrated over time, not computed from the customers'
//! times, so that Little's law is a test and not an identity.

use std::collections::VecDeque;

use super::chance::Chance;

/// Distribution of service times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Exponential: M/M/1.
    Exponential,
    /// Constant: M/D/1.
    Constant,
}

/// Measurements of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Metrics {
    /// Mean time from arrival to departure.
    pub sojourn: f64,
    /// Mean time from arrival to the start of service.
    pub wait: f64,
    /// Mean number of customers inside, over time.
    pub inside: f64,
    /// Arrivals per time.
    pub rate: f64,
}

/// Simulates `customers` arrivals at `rate` to a server of `speed` (customers per time, when busy).
/// The first tenth is not measured.
pub fn run(
    service: Service,
    rate: f64,
    speed: f64,
    customers: u32,
    chance: &mut Chance,
) -> Metrics {
    let warm_up = customers / 10;
    let mut now = 0.0_f64;
    let mut free_at = 0.0_f64;
    let mut sojourns = 0.0;
    let mut waits = 0.0;
    let mut leaving: VecDeque<f64> = VecDeque::new();
    let mut area = 0.0;
    let mut since = 0.0;
    let mut start = 0.0;
    for customer in 0..customers {
        now += chance.exponential(1.0 / rate);
        while let Some(left) = leaving.pop_front_if(|left| *left <= now) {
            area += (leaving.len() as f64 + 1.0) * (left - since);
            since = left;
        }
        area += leaving.len() as f64 * (now - since);
        since = now;
        if customer == warm_up {
            area = 0.0;
            start = now;
        }
        let served = free_at.max(now);
        free_at = served
            + match service {
                Service::Exponential => chance.exponential(1.0 / speed),
                Service::Constant => 1.0 / speed,
            };
        leaving.push_back(free_at);
        if customer >= warm_up {
            sojourns += free_at - now;
            waits += served - now;
        }
    }
    let counted = f64::from(customers - warm_up);
    let time = now - start;
    Metrics {
        sojourn: sojourns / counted,
        wait: waits / counted,
        inside: area / time,
        rate: counted / time,
    }
}

#[cfg(test)]
mod tests {
    use weft_sim_kernel::random::Seed;

    use super::*;

    #[test]
    fn customers_do_not_wait_at_an_idle_server() {
        let mut chance = Chance::new(Seed::new(1), "test", 0);
        let metrics = run(Service::Constant, 0.001, 1.0, 2_000, &mut chance);
        assert!((metrics.sojourn - 1.0).abs() < 0.01 && metrics.wait < 0.01, "{metrics:?}");
        assert!((metrics.inside - 0.001).abs() < 0.000_1, "{metrics:?}");
    }
}
