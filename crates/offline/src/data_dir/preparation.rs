//! Keeps a converted copy of a running etcd's data up to date, for a [`super::Switch`] to finish.

use std::path::PathBuf;

use super::conversion::check_layout;
use super::etcd_copy::EtcdCopy;
use super::exchange::Exchange;
use super::settings::DiskSettings;
use super::start_error::StartError;
use crate::engine::RocksOptions;
use crate::snapshot::{ImportProgress, WalOutline};

/// The copy shares the member's memory with etcd, which needs most of it.
const WRITE_BUFFER_BYTES: usize = 16 << 20;
const BLOCK_CACHE_BYTES: usize = 8 << 20;

/// The copy is removed on drop.
pub struct Preparation {
    data_dir: PathBuf,
    rocks: RocksOptions,
    pub(super) copy: Option<EtcdCopy>,
    pub(super) wal: WalOutline,
    // The lock must outlive the copy.
    pub(super) exchange: Exchange,
}

impl Preparation {
    /// Locks the data directory against other conversions.
    ///
    /// # Errors
    /// Fails if another conversion is running, or the layout rules out a switch.
    pub fn begin(settings: &DiskSettings) -> Result<Self, StartError> {
        check_layout(settings)?;
        let rocks = RocksOptions {
            write_buffer: settings.rocks.write_buffer.min(WRITE_BUFFER_BYTES),
            block_cache: settings.rocks.block_cache.min(BLOCK_CACHE_BYTES),
            ..settings.rocks
        };
        Ok(Self {
            data_dir: settings.data_dir.clone(),
            rocks,
            copy: None,
            wal: WalOutline::default(),
            exchange: Exchange::begin(&settings.data_dir)?,
        })
    }

    /// Copies a small part of etcd's data. Starts over after a compaction.
    ///
    /// # Errors
    /// Fails if etcd's database is damaged, or the disk is too small. The copy is then removed.
    pub fn advance(&mut self) -> Result<ImportProgress, StartError> {
        let mut copy = self.copy.take().map_or_else(|| EtcdCopy::begin(self.exchange.scratch(), self.rocks), Ok)?;
        let progress = copy.advance(&self.data_dir)?;
        match progress {
            ImportProgress::Outdated => tracing::info!("etcd has compacted its history, so the copy for the switch starts over"),
            ImportProgress::Current => self.wal.follow(&self.data_dir),
            ImportProgress::Behind | ImportProgress::Waiting => {}
        }
        self.copy = (progress != ImportProgress::Outdated).then_some(copy);
        Ok(progress)
    }
}
