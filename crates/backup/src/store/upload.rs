//! Writes an object whose exact size nobody knows yet, piece by piece. It becomes one when it is finished, and not before.
//!
//! Services take it in parts, and not more than 10,000 of them: their size follows that of the object. Each part is sent until it has
//! arrived; few are under way at once, so that memory stays bounded and a slow line carries them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::buffered::BufWriter;
use object_store::multipart::PartId;
use object_store::path::Path;
use object_store::{GetOptions, MultipartId, ObjectStore, ObjectStoreExt, PutPayload};
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;

use super::put::put_idempotent;
use super::staged_file::StagedFile;
use crate::bucket::Service;
use crate::buffers::{Buffers, PART};
use crate::encryption::{Encryptor, Keys};
use crate::error::describe;
use crate::patience::{Patience, is_transient, time_for};
use crate::{Error, io};

/// Parts that an object is planned for. Services take 10,000; the rest is for objects that turn out larger.
const PLANNED: usize = 9_000;
/// How much larger parts are that come after those.
const BEYOND: usize = 8;
/// The parts that are sent at the same time, if the memory allows it.
const MAX_UNDER_WAY: usize = 4;
/// The longest that a service may take to join the parts.
const JOINING: Duration = Duration::from_secs(600);
/// Limits one abort request, and the period in which it is retried. Both fit in a pod's grace period.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The final bytes that identify an upload. They cover a snapshot's digest or the last GCM tag.
const TAIL_BYTES: usize = 64;
const TAIL_RETRY_PERIOD: Duration = Duration::from_secs(2);

/// How an object is cut.
#[derive(Clone, Copy, Debug)]
pub struct Parts {
    /// Bytes of a part.
    pub size: usize,
    /// Parts of this size; later ones are larger.
    pub planned: usize,
    /// The memory of the parts that are being filled or sent.
    pub memory: usize,
}

impl Parts {
    /// For an object of about this size.
    pub fn of(about: u64, buffers: Buffers) -> Self {
        let least = usize::try_from(about).unwrap_or(usize::MAX).div_ceil(PLANNED);
        Self { size: least.next_multiple_of(1 << 20).max(buffers.part), planned: PLANNED, memory: buffers.upload }
    }

    fn size_of(&self, part: usize) -> usize {
        if part < self.planned { self.size } else { self.size * BEYOND }
    }

    /// Returns how many parts may be under way while `part` is filled.
    fn at_once(&self, part: usize) -> usize {
        (self.memory / self.size_of(part)).saturating_sub(1).min(MAX_UNDER_WAY)
    }
}

/// An object that is being written.
pub struct Upload {
    to: To,
    sealer: Option<Encryptor>,
}

enum To {
    /// A folder.
    File(StagedFile),
    /// The library writes it.
    Writer(BufWriter),
    /// A service that takes parts.
    Parts(InParts),
}

impl Upload {
    /// To a folder.
    pub(crate) fn staged(file: StagedFile, keys: Option<Arc<Keys>>) -> Self {
        Self { to: To::File(file), sealer: keys.as_deref().map(Encryptor::new) }
    }

    /// To whatever takes objects as the library writes them.
    pub fn written(objects: Arc<dyn ObjectStore>, name: Path, keys: Option<Arc<Keys>>) -> Self {
        Self { to: To::Writer(BufWriter::with_capacity(objects, name, PART)), sealer: keys.as_deref().map(Encryptor::new) }
    }

    /// To a service.
    pub fn in_parts(service: Arc<dyn Service>, name: Path, keys: Option<Arc<Keys>>, parts: Parts, patience: Patience) -> Self {
        let to = InParts {
            service,
            name,
            parts,
            patience,
            keys: keys.clone(),
            tail: Vec::new(),
            id: None,
            held: Vec::new(),
            next: 0,
            sent: 0,
            under_way: JoinSet::new(),
            arrived: Vec::new(),
        };
        Self { to: To::Parts(to), sealer: keys.as_deref().map(Encryptor::new) }
    }

    /// Adds to it.
    pub async fn write(&mut self, content: &[u8]) -> Result<(), Error> {
        let sealed = self.sealer.as_mut().map(|sealer| sealer.take(content));
        self.add(sealed.as_deref().unwrap_or(content)).await
    }

    async fn add(&mut self, content: &[u8]) -> Result<(), Error> {
        match &mut self.to {
            To::File(file) => file.write(content).await,
            To::Writer(writer) => writer.write_all(content).await.map_err(io("store")),
            To::Parts(parts) => parts.add(content).await,
        }
    }

    /// Makes it an object.
    pub async fn finish(mut self) -> Result<(), Error> {
        if let Some(sealer) = self.sealer.take()
            && let Err(error) = self.add(&sealer.finish()).await
        {
            self.abort().await;
            return Err(error);
        }
        match self.to {
            To::File(file) => file.finish().await,
            To::Writer(mut writer) => writer.shutdown().await.map_err(io("store")),
            To::Parts(parts) => parts.finish().await,
        }
    }

    /// Leaves nothing of it.
    pub async fn abort(self) {
        let aborted = match self.to {
            To::File(_) => Ok(()),
            To::Writer(mut writer) => writer.abort().await,
            To::Parts(mut parts) => parts.abort().await,
        };
        tell(aborted);
    }
}

/// Parts that could not be taken back are paid for.
fn tell(aborted: object_store::Result<()>) {
    if let Err(error) = aborted {
        tracing::warn!(error = describe(&error), "parts of an abandoned upload may remain in the backup store");
    }
}

struct InParts {
    service: Arc<dyn Service>,
    name: Path,
    parts: Parts,
    patience: Patience,
    keys: Option<Arc<Keys>>,
    /// The last [`TAIL_BYTES`] that were sent.
    tail: Vec<u8>,
    /// None until there is more than one part holds.
    id: Option<MultipartId>,
    held: Vec<u8>,
    next: usize,
    sent: u64,
    under_way: JoinSet<object_store::Result<(usize, PartId)>>,
    arrived: Vec<(usize, PartId)>,
}

impl InParts {
    async fn add(&mut self, mut content: &[u8]) -> Result<(), Error> {
        while !content.is_empty() {
            let room = self.parts.size_of(self.next) - self.held.len();
            let (now, later) = content.split_at(room.min(content.len()));
            // Growing in steps would copy the part, and hold it twice.
            self.held.reserve_exact(room);
            self.held.extend_from_slice(now);
            content = later;
            // The last part may be full as well, so it is sent when more comes.
            if !content.is_empty() {
                self.send().await?;
            }
        }
        Ok(())
    }

    /// Sends what is held as the next part.
    async fn send(&mut self) -> Result<(), Error> {
        let (service, name, patience) = (self.service.clone(), self.name.clone(), self.patience);
        let id = match &self.id {
            Some(id) => id.clone(),
            None => {
                let id = patience.ask(time_for(0), || service.create_multipart(&name)).await?;
                self.id.insert(id).clone()
            }
        };
        let part = Bytes::from(std::mem::take(&mut self.held));
        self.tail.extend_from_slice(&part[part.len().saturating_sub(TAIL_BYTES)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        let at = self.next;
        (self.next, self.sent) = (at + 1, self.sent + part.len() as u64);
        self.under_way.spawn(async move {
            let sent =
                patience.ask(time_for(part.len()), || service.put_part(&name, &id, at, PutPayload::from(part.clone()))).await?;
            Ok((at, sent))
        });
        while self.under_way.len() > self.parts.at_once(self.next) {
            self.arrive().await?;
        }
        Ok(())
    }

    /// Waits for a part; false when none is under way.
    async fn arrive(&mut self) -> Result<bool, Error> {
        let Some(part) = self.under_way.join_next().await else { return Ok(false) };
        self.arrived.push(part.map_err(|error| Error::Refused(error.to_string()))??);
        Ok(true)
    }

    async fn finish(mut self) -> Result<(), Error> {
        if self.id.is_none() {
            let whole = Bytes::from(std::mem::take(&mut self.held));
            return Ok(put_idempotent(self.service.as_ref(), &self.name, whole, self.keys.as_deref(), self.patience).await?);
        }
        let done = async {
            self.send().await?;
            while self.arrive().await? {}
            self.join().await
        };
        let done = done.await;
        if done.is_err() {
            tell(self.abort().await);
        }
        done
    }

    async fn join(&mut self) -> Result<(), Error> {
        let (service, name) = (&self.service, &self.name);
        let id = self.id.clone().unwrap_or_default();
        self.arrived.sort_by_key(|(at, _)| *at);
        let parts: Vec<PartId> = self.arrived.iter().map(|(_, part)| part.clone()).collect();
        let joined = self.patience.ask(JOINING, || service.complete_multipart(name, &id, parts.clone())).await;
        let Err(error) = joined else { return Ok(()) };
        // An attempt whose response was lost may have completed the upload. The next one then fails:
        // with NoSuchUpload on S3, InvalidBlockList on Azure, or 403 in a write-once bucket.
        let patience = if is_transient(&error) { self.patience.at_most(Duration::ZERO) } else { self.patience };
        if !self.is_stored(patience).await {
            return Err(error.into());
        }
        // The upload is still open if an earlier upload wrote the same object.
        let _ = self.abort().await;
        Ok(())
    }

    /// Returns whether the object has the size of this upload, and no different ending. An earlier
    /// upload may have left other content of the same size.
    async fn is_stored(&self, patience: Patience) -> bool {
        let (service, name) = (&self.service, &self.name);
        if !patience.ask(time_for(0), || service.head(name)).await.is_ok_and(|found| found.size == self.sent) {
            return false;
        }
        let options = GetOptions { range: Some((self.sent - self.tail.len() as u64..self.sent).into()), ..GetOptions::default() };
        let read = || async { service.get_opts(name, options.clone()).await?.bytes().await };
        match patience.at_most(TAIL_RETRY_PERIOD).ask(time_for(0), read).await {
            Ok(tail) => tail == self.tail,
            // The size must suffice for a service that does not serve ranges.
            Err(_) => true,
        }
    }

    async fn abort(&mut self) -> object_store::Result<()> {
        self.under_way.shutdown().await;
        let Some(id) = &self.id else { return Ok(()) };
        // An abort can fail while the service still writes a cancelled part.
        let patience = self.patience.at_most(ABORT_TIMEOUT);
        match patience.ask(ABORT_TIMEOUT, || self.service.abort_multipart(&self.name, id)).await {
            // An earlier attempt may have succeeded without a response.
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No object has more parts than services take, also when it turns out nearly twice as large as was thought; and what is under way
    /// stays small.
    #[test]
    fn parts_of_large_objects() {
        for (about, found) in
            [(0, 0), (1 << 30, 1 << 30), (200 << 30, 200 << 30), (200 << 30, 350u64 << 30), (0, 130 << 30), (5 << 40, 5 << 40)]
        {
            let parts = Parts::of(about, Buffers::default());
            let (mut count, mut held) = (0, 0u64);
            while held < found {
                held += parts.size_of(count) as u64;
                count += 1;
            }
            assert!(count <= 10_000, "{count} parts of {found}");
            assert!(parts.size <= PART.max((found / 8_000) as usize));
        }
        assert_eq!([0, 200 << 30, 5 << 40].map(|about| Parts::of(about, Buffers::default()).at_once(0)), [4, 4, 0]);
        let small = Parts::of(0, Buffers::within(32 << 20));
        assert_eq!((small.size, small.at_once(0)), (5 << 20, 0));
    }
}
