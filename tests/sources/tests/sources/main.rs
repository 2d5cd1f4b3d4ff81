//! Checks of the repository's text. They compile no product crate.

mod docs;
mod files;
mod messages;
mod module_dependencies;
