//! Which keys belong together: those of one Kubernetes resource and namespace, or those below one prefix.
//!
//! A group is named by the prefix that its keys share. An API server's keys are `ROOT/RESOURCE/[NAMESPACE/]NAME`, those of custom resources
//! `ROOT/GROUP/RESOURCE/[NAMESPACE/]NAME`; what the parts are follows from how many there are.

use quorate_proto::insight as pb;

/// The default of an API server's `--etcd-prefix`.
pub const ROOT: &str = "/registry";

/// Resources that are stored under another name than kubectl's.
const STORED_AS: &[(&str, &str)] = &[
    ("minions", "nodes"),
    ("controllers", "replicationcontrollers"),
    ("ingress", "ingresses"),
    ("podsecuritypolicy", "podsecuritypolicies"),
    ("services/specs", "services"),
    ("services/endpoints", "endpoints"),
];

/// The rule by which keys are put together.
#[derive(Clone, Debug)]
pub struct Grouping {
    /// What an API server's keys begin with, a slash at its end.
    root: Vec<u8>,
    /// Only keys with this prefix count, and their parts are counted from here.
    prefix: Vec<u8>,
    /// Parts that name a group; 0: resource and namespace, or the first part.
    depth: usize,
}

impl Grouping {
    /// The rule that was asked for.
    pub fn new(asked: &pb::Grouping) -> Self {
        let mut root = if asked.registry.is_empty() { ROOT.as_bytes().to_vec() } else { asked.registry.to_vec() };
        if root.last() != Some(&b'/') {
            root.push(b'/');
        }
        Self { root, prefix: asked.prefix.to_vec(), depth: asked.depth as usize }
    }

    /// The prefix that names a key's group; `None` for a key that does not count.
    pub fn group<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        if !key.starts_with(&self.prefix) {
            return None;
        }
        let length = match key.strip_prefix(&self.root[..]) {
            Some(rest) => self.root.len() + self.object(rest),
            None => self.prefix.len() + parts(&key[self.prefix.len()..], self.depth.max(1)),
        };
        Some(&key[..length])
    }

    /// How much of an API server's key, without its root, names the resource and the namespace.
    fn object(&self, rest: &[u8]) -> usize {
        let resource = parts(rest, resource_parts(rest));
        let namespace = if self.depth == 1 { 0 } else { parts(&rest[resource..], 1) };
        resource + namespace
    }

    /// The resource, under kubectl's name, and the namespace that a group stands for; `None` for other keys.
    pub fn resource(&self, group: &[u8]) -> Option<(String, String)> {
        let rest = std::str::from_utf8(group.strip_prefix(&self.root[..])?).ok()?;
        let split = parts(rest.as_bytes(), resource_parts(rest.as_bytes()));
        let (resource, namespace) = (rest[..split].strip_suffix('/')?, rest[split..].trim_end_matches('/'));
        let known = STORED_AS.iter().find(|(stored, _)| *stored == resource).map(|(_, name)| (*name).to_string());
        let name = known.unwrap_or_else(|| match resource.split_once('/') {
            Some((group, resource)) => format!("{resource}.{group}"),
            None => resource.to_string(),
        });
        Some((name, namespace.to_string()))
    }
}

/// How many parts name the resource: groups of custom resources have a dot, which no built-in resource has.
fn resource_parts(rest: &[u8]) -> usize {
    let first = rest.split(|byte| *byte == b'/').next().unwrap_or_default();
    let two = first.contains(&b'.') || rest.starts_with(b"services/specs/") || rest.starts_with(b"services/endpoints/");
    1 + usize::from(two)
}

/// The length of the first `count` parts of a path with the slashes behind them; its last part, the name, is none of them. A slash that the
/// path begins with belongs to the first part.
fn parts(path: &[u8], count: usize) -> usize {
    let slashes = path.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/').map(|(at, _)| at + 1);
    slashes.take(count).last().unwrap_or(usize::from(path.first() == Some(&b'/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(registry: &'static str, prefix: &'static str, depth: u32) -> Grouping {
        Grouping::new(&pb::Grouping { registry: registry.into(), prefix: prefix.into(), depth })
    }

    /// Keys as API servers write them fall under what kubectl calls their resource, and their namespace.
    #[test]
    fn objects() {
        for (key, resource, namespace) in [
            ("/registry/pods/default/web-0", "pods", "default"),
            ("/registry/minions/node1", "nodes", ""),
            ("/registry/services/specs/default/kubernetes", "services", "default"),
            ("/registry/services/endpoints/default/kubernetes", "endpoints", "default"),
            ("/registry/apiregistration.k8s.io/apiservices/v1.apps", "apiservices.apiregistration.k8s.io", ""),
            ("/registry/cert-manager.io/certificates/web/tls", "certificates.cert-manager.io", "web"),
            ("/registry/ranges/serviceips", "ranges", ""),
        ] {
            let rule = rule("", "", 0);
            let group = rule.group(key.as_bytes()).unwrap();
            assert_eq!(rule.resource(group), Some((resource.into(), namespace.into())), "{key}");
            let coarse = self::rule("", "", 1);
            let group = coarse.group(key.as_bytes()).unwrap();
            assert_eq!(coarse.resource(group), Some((resource.into(), String::new())), "{key}");
        }
        let other = rule("/kubernetes.io", "", 0);
        let group = other.group(b"/kubernetes.io/secrets/a/b").unwrap();
        assert_eq!((group, other.resource(group)), (&b"/kubernetes.io/secrets/a/"[..], Some(("secrets".into(), "a".into()))));
    }

    /// Other keys fall under their first parts, counted from the prefix that was asked for; what lies outside of that does not count.
    #[test]
    fn prefixes() {
        for (prefix, depth, key, group) in [
            ("", 0, "/app/a/b", Some("/app/")),
            ("", 2, "/app/a/b", Some("/app/a/")),
            ("", 9, "/app/a/b", Some("/app/a/")),
            ("", 1, "app/a", Some("app/")),
            ("", 1, "plain", Some("")),
            ("", 1, "/plain", Some("/")),
            ("", 1, "", Some("")),
            ("/app/", 1, "/app/a/b", Some("/app/a/")),
            ("/app", 1, "/app/a/b", Some("/app/a/")),
            ("/app", 1, "/other", None),
            ("", 1, "/registry", Some("/")),
            ("", 1, "/registry/", Some("/registry/")),
        ] {
            let rule = rule("", prefix, depth);
            assert_eq!(rule.group(key.as_bytes()), group.map(str::as_bytes), "{prefix:?} {depth} {key:?}");
        }
        assert_eq!(rule("", "", 0).resource(b"/registry/"), None);
        assert_eq!(rule("", "", 0).resource(b"/app/"), None);
    }
}
