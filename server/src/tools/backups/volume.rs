//! A volume that was made from a snapshot of a member's: what is on it becomes the data of a new cluster, in place, or is verified.
//!
//! In: the data directory as that member left it in the middle of its work. Out: the same directory as that of a new cluster's first member.
//! Invariants: the former member's data stay until the new ones are whole; a volume is made over once, however often that is tried.

use std::path::Path;

use quorate_client::Client;
use quorate_client::proto::etcdserverpb as pb;

use quorate_backup::full_backup::READ_ALL;
use quorate_backup::{Error, Restored, Verified, client, io};

use super::member::{self, Member, raise_by};
use super::temporary_server::{Measured, TemporaryServer, member_in};
use crate::snapshot::RestoreOptions;

/// Makes the member; its revision is raised by more than `bump`.
///
/// # Errors
/// When the volume holds no member, or its data cannot be used.
pub async fn restore(member: &Member, bump: i64) -> Result<Restored, Error> {
    let revision = make_over(member, raise_by(bump)).await?;
    Ok(Restored { revision: revision.unwrap_or_default(), ..Restored::default() })
}

async fn make_over(member: &Member, options: RestoreOptions) -> Result<Option<i64>, Error> {
    let data = &member.data_dir;
    let (former, done) = (data.with_extension("former"), data.with_extension("restored"));
    let failed = |path: &Path| io(path.display().to_string());
    // The volume that this one was made from may have been restored itself: only this restore's own mark counts.
    if tokio::fs::read_to_string(&done).await.is_ok_and(|token| token == member.token) {
        remove(&former).await?;
        return Ok(None);
    }
    if !former.exists() {
        if !data.join("member").exists() {
            return Err(Error::Refuted("the volume snapshot holds no member's data: choose one of a member's volume".into()));
        }
        tokio::fs::rename(data, &former).await.map_err(failed(data))?;
    }
    remove(data).await?;
    let (new_member, source) = (member.prepare()?, former.clone());
    let reached = member::spawn(move || new_member.restore(source.as_path().into(), &options)).await.map_err(member::to_error)?;
    let new = data.with_extension("restored.new");
    tokio::fs::write(&new, &member.token).await.map_err(failed(&new))?;
    tokio::fs::File::open(&new).await.map_err(failed(&new))?.sync_all().await.map_err(failed(&new))?;
    tokio::fs::rename(&new, &done).await.map_err(failed(&done))?;
    if let Some(volume) = data.parent() {
        tokio::fs::File::open(volume).await.map_err(failed(volume))?.sync_all().await.map_err(failed(volume))?;
    }
    remove(&former).await?;
    Ok(Some(reached.revision))
}

async fn remove(folder: &Path) -> Result<(), Error> {
    match tokio::fs::remove_dir_all(folder).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(io(folder.display().to_string())(error)),
        _ => Ok(()),
    }
}

/// Starts a server on a volume that was made for this, reads all that it has, and compares that with a living member, if that still has the
/// same history.
///
/// # Errors
/// What is wrong, or why it could not be found out.
pub async fn verify(data_dir: &Path, least: i64, (endpoint, tls): (&str, Option<&Path>), server: &Path) -> Result<Verified, Error> {
    let member = member_in(data_dir);
    make_over(&member, RestoreOptions::default()).await?;
    let folder = data_dir.parent().unwrap_or(data_dir);
    let (found, not_compared) = TemporaryServer::run(&member, server, folder, async |copy| {
        let found = copy.measure(-1).await?;
        if found.revision < least {
            let why = format!("the volume snapshot ends at revision {}, but {least} was acknowledged before it", found.revision);
            return Err(Error::Refuted(why));
        }
        compare(copy, found, &client(&[endpoint.to_string()], tls)?).await
    })
    .await?;
    let Measured { revision, hash, compacted, keys } = found;
    Ok(Verified {
        hash,
        keys,
        revision: Some(revision),
        compacted: Some(compacted),
        is_same: not_compared.is_none(),
        not_compared,
        ..Verified::default()
    })
}

/// Fails if the HashKV of `copy` differs from that of the `running` member. Returns the last
/// measurement of `copy`, and the reason if no comparison was possible.
async fn compare(copy: &TemporaryServer, mut found: Measured, running: &Client) -> Result<(Measured, Option<String>), Error> {
    let revision = found.revision;
    let theirs = match hash_of_running(running, &found).await {
        Ok(hash) => hash,
        Err(error) => return Ok((found, Some(format!("the running member could not hash revision {revision}: {error}")))),
    };
    if theirs.compact_revision > found.compacted {
        found = copy.measure(theirs.compact_revision).await?;
    }
    if theirs.compact_revision != found.compacted {
        let (theirs, ours) = (theirs.compact_revision, found.compacted);
        return Ok((found, Some(format!("the running member hashed from compaction revision {theirs}, the snapshot from {ours}"))));
    }
    if theirs.hash != found.hash {
        return Err(Error::Refuted(format!("the HashKV of revision {revision} differs from that of the running member")));
    }
    Ok((found, None))
}

/// Returns the HashKV of `running` at the revision of `found`.
async fn hash_of_running(running: &Client, found: &Measured) -> quorate_client::Result<pb::HashKvResponse> {
    let running = running.timeout(Some(READ_ALL));
    if found.compacted == found.revision {
        // If a request names the revision of a compaction, the member may return the hash from before it.
        let newest = running.hash_kv(pb::HashKvRequest { revision: 0 }).await?;
        if newest.hash_revision == found.revision {
            return Ok(newest);
        }
    }
    running.hash_kv(pb::HashKvRequest { revision: found.revision }).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::{BootstrapPlan, DiskSettings, open_member, read_identity};
    use crate::env::files::RealFiles;

    #[tokio::test]
    async fn failed_restore_resumes_and_a_finished_one_repeats_only_with_another_token() {
        let volume = tempfile::tempdir().unwrap();
        let at = |name: &str| volume.path().join(name);
        let member = |token: &str| Member { token: token.into(), ..member_in(&at("data")) };
        let cluster = || read_identity(&at("data")).unwrap().unwrap().cluster;
        assert!(restore(&member("a"), 1).await.unwrap_err().refutes());

        let members = vec![quorate_proto::state::Member { id: 7, ..Default::default() }];
        let founding = BootstrapPlan { cluster_id: 1, member_id: 7, members, ..Default::default() };
        std::fs::create_dir(at("data")).unwrap();
        drop(open_member(&DiskSettings::small(&at("data")), Some(&founding), &RealFiles::shared()).unwrap());
        let invalid = Member { peer_urls: "invalid".into(), ..member("a") };
        assert!(!restore(&invalid, 1).await.unwrap_err().refutes() && at("data.former").exists());
        std::fs::create_dir_all(at("data/member.new")).unwrap();
        assert_eq!(restore(&member("a"), 1).await.unwrap().revision, 1);
        assert!(!at("data.former").exists() && !at("data/member.new").exists());
        let first = cluster();
        assert_eq!((restore(&member("a"), 1).await.unwrap().revision, cluster()), (0, first));
        assert!(restore(&member("b"), 1).await.unwrap().revision > 1 && ![1, first].contains(&cluster()));
    }
}
