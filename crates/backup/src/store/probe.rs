//! Proves that a store shows its own writes, so that an empty listing means an empty directory.

use super::Store;
use super::names::{PROBE_PREFIX, name_prefix};
use crate::Error;

impl Store {
    /// Writes a probe object into `directory`, finds it in a listing, reads it and deletes it. The
    /// probe is encrypted if the store has keys. Returns its name and the error if it was not deleted.
    ///
    /// # Errors
    /// If any step except the deletion fails.
    pub async fn prove_writes_are_visible(&self, directory: &str) -> Result<Option<(String, Error)>, Error> {
        let name = format!("{}{PROBE_PREFIX}{:032x}", name_prefix(directory)?, rand::random::<u128>());
        let content = format!("{:032x}", rand::random::<u128>()).into_bytes();
        let file = self.file(&super::path(&name)?).unwrap_or_default();
        let new_directories: Vec<_> = file.ancestors().skip(1).take_while(|parent| !parent.exists()).collect();
        self.put(&name, content.clone()).await?;
        let proof = self.find_probe(directory, &name, &content).await;
        let deletion = self.delete(&name).await;
        if let Err(error) = &deletion {
            tracing::warn!(object = name, %error, "cannot delete a probe object from the backup store");
        }
        // The members may run as another user, who could not write into these.
        let _ = new_directories.into_iter().try_for_each(std::fs::remove_dir);
        proof.map(|()| deletion.err().map(|error| (name, error)))
    }

    async fn find_probe(&self, directory: &str, name: &str, content: &[u8]) -> Result<(), Error> {
        let failure = if !self.has_object(directory, |listed| listed == name).await? {
            "does not list it"
        } else if self.small(name).await?.is_none() || self.get(name).await? != content {
            "does not return its content"
        } else {
            return Ok(());
        };
        Err(Error::Refused(format!(
            "the backup store accepted the object {name}, but {failure}; check the endpoint, the bucket and the addressing style"
        )))
    }
}
