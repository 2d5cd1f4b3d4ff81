//! A cluster's certificates: `certificates` issues and checks them, and `secrets` stores them.

pub mod certificates;
pub mod secrets;
