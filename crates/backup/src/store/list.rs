//! Lists the objects of a store.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as ObjectPath;

use super::names::{Depth, is_probe, name_prefix};
use super::{Store, folder, path};
use crate::bucket::Place;
use crate::patience::is_transient;
use crate::{Error, io};

const MAX_LISTING_TIME: Duration = Duration::from_secs(3600);

impl Store {
    /// Passes the name of each object directly in `directory` to `visit`.
    pub async fn list_directory(&self, directory: &str, mut visit: impl FnMut(&str)) -> Result<(), Error> {
        let visit = |name: &str, _| {
            if !is_probe(name) {
                visit(name);
            }
            ControlFlow::Continue(())
        };
        self.scan(directory, None, Depth::Direct, visit).await.map(drop)
    }

    /// Returns whether an object below `directory` satisfies `is_wanted`, which also sees probes.
    pub(super) async fn has_object(&self, directory: &str, is_wanted: impl Fn(&str) -> bool) -> Result<bool, Error> {
        let mut is_found = false;
        let visit = |name: &str, _| {
            is_found = is_wanted(name);
            if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        self.scan(directory, None, Depth::Recursive, visit).await?;
        Ok(is_found)
    }

    /// Passes the name of each object to `visit`, with its size unless the store is a folder.
    pub(super) async fn scan(
        &self,
        directory: &str,
        offset: Option<&str>,
        depth: Depth,
        mut visit: impl FnMut(&str, Option<u64>) -> ControlFlow<()>,
    ) -> Result<Vec<String>, Error> {
        let prefix = name_prefix(directory)?;
        // Some services ignore the offset or the delimiter.
        let is_in_scope = |name: &str| {
            name.strip_prefix(&prefix).is_some_and(|rest| depth == Depth::Recursive || !rest.contains('/'))
                && offset.is_none_or(|offset| name > offset)
        };
        let mut visit = |name: &str, size| {
            if !is_in_scope(name) {
                return ControlFlow::Continue(());
            }
            self.listed_objects.fetch_add(1, Ordering::Relaxed);
            visit(name, size)
        };
        if let Place::Folder { root, .. } = &self.place {
            let visit =
                |name: &str| if folder::staged_object(name).is_some() { ControlFlow::Continue(()) } else { visit(name, None) };
            return folder::walk(root, &prefix, depth, visit).await.map_err(io(root.join(&prefix).display().to_string()));
        }
        self.scan_service(&path(&prefix)?, offset.map(path).transpose()?, depth, visit).await?;
        Ok(Vec::new())
    }

    async fn scan_service(
        &self,
        prefix: &ObjectPath,
        offset: Option<ObjectPath>,
        depth: Depth,
        visit: impl FnMut(&str, Option<u64>) -> ControlFlow<()>,
    ) -> object_store::Result<()> {
        let state = RefCell::new((offset, visit));
        let resume = || async {
            let offset = state.borrow().0.clone();
            let mut objects = match (depth, offset) {
                (Depth::Direct, _) => {
                    stream::iter(self.hear(self.objects().list_with_delimiter(Some(prefix)).await)?.objects).map(Ok).boxed()
                }
                (Depth::Recursive, Some(offset)) => self.objects().list_with_offset(Some(prefix), &offset),
                (Depth::Recursive, None) => self.objects().list(Some(prefix)),
            };
            while let Some(object) = self.hear(objects.try_next().await)? {
                let (offset, visit) = &mut *state.borrow_mut();
                if visit(object.location.as_ref(), Some(object.size)).is_break() {
                    break;
                }
                *offset = Some(object.location);
            }
            Ok(())
        };
        match resume().await {
            // A service lists in order, so the listing continues after its last name.
            Err(error) if is_transient(&error) && !self.retries().gives_up.is_zero() => {
                self.retries().ask(MAX_LISTING_TIME, resume).await
            }
            result => result,
        }
    }
}
