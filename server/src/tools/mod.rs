//! Offline commands, which work on snapshot files and on the data directories of stopped members.
//! Both may be Quorate's or etcd's. [`etcdutl`] offers them under etcdutl's names.

mod arguments;
mod backups;
mod commands;
mod convert;
pub mod etcdutl;
mod export;
mod input;
mod liveness;
mod member_dir;
mod new_member;
mod objects;
mod output;
mod progress;
mod recover;
mod recovery_report;
mod restore;
mod salvage;
mod source;
mod status;

pub use backups::run_pod;
pub use commands::run;
pub(crate) use convert::conversion_options;
pub use convert::{check_etcd_data, convert_etcd_data};

#[cfg(test)]
mod tests {
    pub(in crate::tools) mod damaged_files;
}
