//! The parts of `restore-object` that every source shares: which keys are meant, and how they become manifests.

mod filter;
mod manifests;
mod selection;

pub(super) use manifests::{Emit, Manifests, print, service_key, to_object};
pub(super) use selection::{OtherKeys, Selection};
