//! What fills a store and who writes to it.
//!
//! In: keys with sizes, from a member, a file or a client. Out: sums by what the keys belong to, in bounded memory, and how they look to
//! people and programs. `quorate` counts with it, `quoratectl` shows with it, and counts by itself what a store cannot.

pub mod activity;
pub mod bounded;
pub mod grouping;
pub mod kubernetes;
pub mod listing;
pub mod usage;
