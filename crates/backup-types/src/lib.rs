//! The types that both the backup agents and the custom resources use. Neither must compile the other's dependencies.

pub mod objects;
pub mod restore_plan;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a bucket's name is in its URL.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Addressing {
    Path,
    VirtualHost,
}

/// What an upload is checked by.
#[derive(JsonSchema, Serialize, Deserialize, ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Checksum {
    SHA256,
    None,
}
