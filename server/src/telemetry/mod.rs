//! What the outside may see of the inside: metrics under etcd's names, logs in etcd's shape, and traces.

pub mod audit_log;
pub mod instrument;
pub mod log;
mod metrics;
pub mod process;
pub mod rotate;
mod slow_calls;
pub mod trace;

pub use instrument::{Counter, Family, Gauge, Histogram, Total};
pub use metrics::{Metrics, PEER_TIMES, Read};
pub use slow_calls::{SlowCall, SlowCalls};
