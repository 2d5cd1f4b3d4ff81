//! Amounts that a spec can give as a number or as a Kubernetes quantity.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

/// A number or a quantity. Serializes as it was written, because pod hashes depend on that.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(untagged)]
pub enum Amount {
    /// A whole number.
    Number(i64),
    /// A quantity such as `500m` or `4Gi`.
    Quantity(String),
}

impl std::fmt::Display for Amount {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => number.fmt(formatter),
            Self::Quantity(text) => text.fmt(formatter),
        }
    }
}

/// Deserializes an optional [`Amount`] as bytes.
pub(super) fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let Some(amount) = Option::<Amount>::deserialize(deserializer)? else { return Ok(None) };
    let bytes = quorate_cli::scalar::parse_bytes(&amount.to_string()).ok().and_then(|bytes| i64::try_from(bytes).ok());
    bytes.map(Some).ok_or_else(|| D::Error::custom(format!("{amount} is not a number of bytes")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::crd::QuorateClusterSpec;

    #[test]
    fn large_numbers_and_quantities_are_read() {
        let resources = json!({"limits": {"cpu": "500m", "memory": 4_294_967_296_i64}});
        let spec = json!({"resources": resources, "config": {"quotaBackendBytes": "8Gi", "maxRequestBytes": 5}});
        let spec: QuorateClusterSpec = serde_json::from_value(spec).unwrap();
        assert_eq!(json!(spec.resources), resources);
        assert_eq!((spec.config.quota_backend_bytes, spec.config.max_request_bytes), (Some(8 << 30), Some(5)));
    }
}
