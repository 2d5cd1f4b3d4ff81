//! Writes a whole object so that the write can be repeated, also in a write-once bucket.

use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload, Result};

use crate::encryption::{Decryptor, Keys};
use crate::patience::{Patience, is_transient, time_for};

/// Keeps a rejected write short, even if the service cannot serve the object.
const READ_RETRY_PERIOD: Duration = Duration::from_secs(5);

/// Writes `content`, which is encrypted if `keys` are given.
///
/// A rejection counts as success if the object already has the same plaintext. An earlier request
/// may have stored it although its response was lost.
pub(crate) async fn put_idempotent(
    objects: &dyn ObjectStore,
    name: &Path,
    content: Bytes,
    keys: Option<&Keys>,
    patience: Patience,
) -> Result<()> {
    let limit = time_for(content.len());
    let rejection = match patience.ask(limit, || objects.put(name, PutPayload::from(content.clone()))).await {
        Err(error) if !is_transient(&error) => error,
        result => return result.map(drop),
    };
    let read = || async {
        let found = objects.get(name).await?;
        if found.meta.size == content.len() as u64 { found.bytes().await.map(Some) } else { Ok(None) }
    };
    match patience.at_most(READ_RETRY_PERIOD).ask(limit, read).await {
        Ok(Some(stored)) if stored == content || keys.is_some_and(|keys| has_same_plaintext(keys, &stored, &content)) => Ok(()),
        // The object may be there, so the caller must not take the rejection as final.
        Err(error) if is_transient(&error) => Err(error),
        _ => Err(rejection),
    }
}

fn has_same_plaintext(keys: &Keys, stored: &[u8], content: &[u8]) -> bool {
    let decrypt = |encrypted| {
        let mut decryptor = Decryptor::new(Some(keys));
        let mut plaintext = decryptor.take(encrypted).ok()?;
        plaintext.extend(decryptor.finish().ok()?);
        Some(plaintext)
    };
    decrypt(stored).is_some_and(|plaintext| Some(plaintext) == decrypt(content))
}
