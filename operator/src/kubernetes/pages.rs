//! Lists objects in pages, which bounds the memory of a long listing.

use std::fmt::Debug;

use kube::Api;
use kube::api::ListParams;
use serde::de::DeserializeOwned;

/// Returns what `select` keeps of each object. `params` sets the page size.
pub async fn filter_map<K: Clone + DeserializeOwned + Debug, T>(
    api: &Api<K>,
    mut params: ListParams,
    select: impl Fn(K) -> Option<T>,
) -> kube::Result<Vec<T>> {
    let mut selected = Vec::new();
    loop {
        let page = api.list(&params).await?;
        selected.extend(page.items.into_iter().filter_map(&select));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(selected);
        }
    }
}
