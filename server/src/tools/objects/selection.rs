//! Decides which keys a request for objects means. Pure.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_backup::objects::ObjectSelector;
use quorate_insight::grouping::{Grouping, ROOT};
use quorate_insight::listing::shown;
use quorate_proto::insight as pb;

/// The most names that a hint lists.
const MAX_NAMES: usize = 20;

#[derive(Clone)]
pub(in crate::tools) struct Selection {
    /// A key, or a prefix if it is empty or ends in a slash.
    key: Bytes,
    selector: ObjectSelector,
    grouping: Grouping,
}

/// The resource, namespace and name in an API server's key.
type ObjectName<'a> = (String, String, &'a [u8]);

impl Selection {
    /// # Errors
    /// If nothing limits the selection.
    pub fn new(key: Bytes, mut selector: ObjectSelector) -> Result<Self, String> {
        if key.is_empty() && [&selector.namespace, &selector.resource, &selector.name].iter().all(|part| part.is_empty()) {
            return Err("select objects with --namespace, --resource or --name".into());
        }
        let root = if selector.etcd_prefix.is_empty() { ROOT } else { &selector.etcd_prefix };
        // The API server also accepts its prefix without the leading slash.
        selector.etcd_prefix = format!("/{}/", root.trim_matches('/')).replace("//", "/");
        selector.resource.make_ascii_lowercase();
        let grouping = Grouping::new(&pb::Grouping { registry: selector.etcd_prefix.clone().into(), ..Default::default() });
        Ok(Self { key, selector, grouping })
    }

    /// Returns true if the user has named the objects, so that none is left out because of its kind or its owner.
    pub fn is_explicit(&self) -> bool {
        self.is_one_key() || !(self.selector.name.is_empty() || self.selector.resource.is_empty())
    }

    fn is_one_key(&self) -> bool {
        !self.key.is_empty() && !self.key.ends_with(b"/")
    }

    /// Returns the key of the selected namespace's own object.
    pub fn namespace_key(&self) -> Option<Bytes> {
        let ObjectSelector { namespace, etcd_prefix, .. } = &self.selector;
        (!namespace.is_empty()).then(|| format!("{etcd_prefix}namespaces/{namespace}").into())
    }

    fn parse<'a>(&self, key: &'a [u8]) -> Option<ObjectName<'a>> {
        let group = self.grouping.group(key)?;
        self.grouping.resource(group).map(|(resource, namespace)| (resource, namespace, &key[group.len()..]))
    }

    /// Returns true if `key` is selected. A namespace includes its own object.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_one_key() {
            return key == self.key;
        }
        let wanted = &self.selector;
        let matches = |(resource, namespace, name): ObjectName<'_>| {
            let is_own = resource == "namespaces" && name == wanted.namespace.as_bytes();
            (wanted.namespace.is_empty() || namespace == wanted.namespace || is_own)
                && (wanted.resource.is_empty() || is_resource(&resource, &wanted.resource))
                && (wanted.name.is_empty() || name == wanted.name.as_bytes())
        };
        let selects_all = wanted.namespace.is_empty() && wanted.resource.is_empty() && wanted.name.is_empty();
        key.starts_with(&self.key) && (selects_all || self.parse(key).is_some_and(matches))
    }

    /// Returns true if `key` may be an object of the namespace that another API server stores.
    pub fn is_under_other_prefix(&self, key: &[u8]) -> bool {
        let ObjectSelector { namespace, resource, name, .. } = &self.selector;
        (!namespace.is_empty() && resource.is_empty() && name.is_empty() && key.starts_with(&self.key))
            && key.rsplit(|byte| *byte == b'/').nth(1) == Some(namespace.as_bytes())
            && self.parse(key).is_none()
    }
}

/// Returns true if `wanted` is the plural or the singular of `stored`, with or without its group.
fn is_resource(stored: &str, wanted: &str) -> bool {
    let [(plural, group), (wanted, wanted_group)] = [stored, wanted].map(|name| name.split_once('.').unwrap_or((name, "")));
    let is_singular = matches!(plural.strip_prefix(wanted), Some("" | "s" | "es"))
        || wanted.strip_suffix('y').is_some_and(|stem| plural.strip_prefix(stem) == Some("ies"));
    // The keys of built-in resources have no group.
    let is_built_in = !wanted_group.contains('.') || wanted_group.ends_with(".k8s.io");
    is_singular && (wanted_group.is_empty() || group == wanted_group || (group.is_empty() && is_built_in))
}

/// A sample of a store's keys, to explain why nothing was selected.
#[derive(Default)]
pub(in crate::tools) struct OtherKeys {
    /// The resources in the selected namespace.
    resources: BTreeSet<String>,
    namespaces: BTreeSet<String>,
    prefixes: BTreeSet<String>,
}

impl OtherKeys {
    pub fn add(&mut self, selection: &Selection, key: &[u8]) {
        let wanted = &selection.selector.namespace;
        let (names, name) = match selection.parse(key) {
            Some((resource, namespace, _)) if wanted.is_empty() || namespace == *wanted => (&mut self.resources, resource.into()),
            Some((_, namespace, _)) => (&mut self.namespaces, namespace.into_bytes()),
            None => (&mut self.prefixes, selection.grouping.group(key).unwrap_or_default().to_vec()),
        };
        if !name.is_empty() && names.len() < MAX_NAMES {
            names.insert(shown(&name));
        }
    }

    pub fn describe(&self) -> String {
        let list = |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(String::as_str)).join(", ");
        if !self.resources.is_empty() {
            format!("The stored resources include {}", list(&self.resources))
        } else if !self.namespaces.is_empty() {
            format!("The stored namespaces include {}", list(&self.namespaces))
        } else if !self.prefixes.is_empty() {
            format!("The keys begin with, for example, {}. --etcd-prefix names the API server's prefix", list(&self.prefixes))
        } else {
            "There are no keys".into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_matches_by_plural_or_kind_and_by_group() {
        let selects = |resource: &str, key: &str| {
            let selector = ObjectSelector { resource: resource.into(), name: "a".into(), ..ObjectSelector::default() };
            Selection::new(Bytes::new(), selector).unwrap().contains(format!("/registry/{key}").as_bytes())
        };
        for (resource, key) in [
            ("Secret", "secrets/web/a"),
            ("deployments.apps", "deployments/web/a"),
            ("ingress", "ingress/web/a"),
            ("NetworkPolicy", "networkpolicies/web/a"),
            ("service", "services/specs/web/a"),
            ("certificate", "cert-manager.io/certificates/web/a"),
            ("nodes", "minions/a"),
        ] {
            assert!(selects(resource, key), "{resource}");
        }
        for (resource, key) in [
            ("secrets", "secrets/web/ab"),
            ("service", "serviceaccounts/web/a"),
            ("services.serving.knative.dev", "services/specs/web/a"),
            ("certificates.example.com", "cert-manager.io/certificates/web/a"),
        ] {
            assert!(!selects(resource, key), "{resource}");
        }
    }
}
