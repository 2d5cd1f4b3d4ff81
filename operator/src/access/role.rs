//! A QuorateRole in its store.

use std::collections::BTreeSet;

use kube::ResourceExt;

use super::{Finding, Store, StoreObject, store};
use crate::context::ReconcileContext;
use crate::crd::QuorateRole;
use crate::crd::access::DeletionPolicy;
use crate::error::Error;
use crate::names::Reason;
use crate::pki::secrets::revocations::Revocations;

impl StoreObject for QuorateRole {
    const HAS_SECRET: bool = false;

    fn cluster(&self) -> &str {
        &self.spec.cluster_ref.name
    }

    fn stored_name(&self) -> String {
        self.spec.name.clone().unwrap_or_else(|| self.name_any())
    }

    fn is_retained(&self) -> bool {
        self.spec.deletion_policy == Some(DeletionPolicy::Retain)
    }

    fn revoked(revocations: &mut Revocations) -> &mut BTreeSet<String> {
        &mut revocations.roles
    }

    async fn keep(&self, _: &ReconcileContext, store: &Store) -> Result<Finding, Error> {
        store::keep_role(&store.client, &self.stored_name(), &self.spec.permissions).await?;
        Ok(Finding::ready(Reason::AsWished, "the role matches its spec"))
    }

    async fn remove(&self, store: &Store) -> Result<(), quorate_client::Error> {
        store::remove_role(&store.client, &self.stored_name()).await
    }
}
