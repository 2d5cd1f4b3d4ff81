//! The `prometheus` crate's instruments, and what the server needs beyond them.
//!
//! A family looks a member up under a lock: keep the member where it is used often.

use std::collections::HashMap;

use prometheus::core::{Collector, MetricVec, MetricVecBuilder};
pub use prometheus::{Gauge, GaugeVec, Histogram, HistogramVec, IntCounter as Counter, IntCounterVec as CounterVec};
use prometheus::{Registry, TextEncoder};

/// Instruments of one name, told apart by label values.
pub trait Family<M> {
    /// Returns the member with these values, in the order of the labels.
    fn of(&self, values: &[&str]) -> M;
}

impl<T: MetricVecBuilder> Family<T::M> for MetricVec<T> {
    fn of(&self, values: &[&str]) -> T::M {
        self.with_label_values(values)
    }
}

/// A counter that mirrors a total which is counted elsewhere.
pub trait Total {
    /// Raises the counter to `total`. Only one thread may call this at a time.
    fn set(&self, total: u64);
}

impl Total for Counter {
    fn set(&self, total: u64) {
        self.inc_by(total.saturating_sub(self.get()));
    }
}

/// Sets all members to 0, so that a condition that has ended is still shown.
pub fn zero(family: &GaugeVec) {
    for member in family.collect().iter().flat_map(|family| family.get_metric()) {
        let labels: HashMap<_, _> = member.get_label().iter().map(|label| (label.name(), label.value())).collect();
        family.with(&labels).set(0.0);
    }
}

/// Adds `instrument` to `registry`, and returns it.
///
/// # Panics
/// If its name is invalid or taken.
pub fn register<T: Collector + Clone + 'static>(registry: &Registry, instrument: prometheus::Result<T>) -> T {
    let instrument = instrument.expect("a valid metric");
    registry.register(Box::new(instrument.clone())).expect("a unique metric");
    instrument
}

/// Returns the samples of `registry` in Prometheus' text format.
pub fn render(registry: &Registry) -> String {
    TextEncoder::new().encode_to_string(&registry.gather()).expect("every gathered family has a sample")
}
