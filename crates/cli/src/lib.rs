//! Command lines as etcdctl and etcdutl have them: commands, flags, help, completion, notation and tables.
//!
//! In: a table of commands and the words that were typed. Out: the command meant, its flags and words, and texts. Only [`progress`]
//! prints; `quoratectl` and the offline commands of `quorate` do the rest.
//!
//! [`private`] and [`revision`] hold the rules for commands that copy or restore a store.

pub mod backoff;
pub mod command;
pub mod completion;
pub mod drawing;
pub mod exit_code;
pub mod flags;
pub mod go_format;
pub mod help;
pub mod point_in_time;
pub mod private;
pub mod progress;
pub mod proxy;
pub mod revision;
pub mod scalar;
pub mod switch;
pub mod text;
pub mod utl;
