//! Quotas by key prefix.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules::byte_count;

/// A limit on the size of the live keys under a prefix.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[schemars(extend("required" = ["prefix", "limit"]))]
pub struct PrefixQuota {
    /// The key prefix, such as `/registry/example.com/widgets/`.
    #[schemars(length(min = 1, max = 512))]
    pub prefix: String,
    /// The limit, in bytes or as a quantity such as `512Mi`.
    #[serde(deserialize_with = "super::amount::bytes")]
    #[schemars(schema_with = "required_byte_count")]
    pub limit: Option<i64>,
}

fn required_byte_count(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
    let mut schema = byte_count(generator);
    schema.remove("nullable");
    schema
}

/// Returns the content of the server's `--prefix-quota-file`.
pub fn file(quotas: &[PrefixQuota]) -> String {
    quotas.iter().filter_map(|quota| Some(format!("{} {}\n", serde_json::json!(quota.prefix), quota.limit?))).collect()
}
