//! Quorate's custom resources, and the read-only calls that the operator and the kubectl plugin share.

pub mod api_server_proxy;
pub mod container;
pub mod crd;
pub mod job;
pub mod kubernetes;
pub mod names;
pub mod store;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
pub use quorate_backup_types::objects;

/// This second, as Kubernetes writes times.
pub fn now() -> Time {
    Time(Timestamp::from_second(Timestamp::now().as_second()).unwrap_or(Timestamp::UNIX_EPOCH))
}

/// The beginning of a text, of at most so many bytes.
pub fn cut(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
