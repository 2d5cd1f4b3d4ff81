//! Decoding of stored Kubernetes objects, and their conversion to YAML.
//!
//! Input: an index into [`KINDS`], then an object of that kind, which the harness puts into
//! Kubernetes' protobuf envelope. With any other index, the rest is the whole stored value.

use crate::input::{self, bytes_field, message_field, number_field};
use crate::memory;
use quorate_insight::kubernetes::{self, Stored, changes, yaml};
use serde_json::Value;
use std::sync::Once;

/// Together these kinds have every type of field.
const KINDS: &[(&str, &str)] = &[
    ("v1", "Pod"),
    ("v1", "Secret"),
    ("v1", "Service"),
    ("apps/v1", "ControllerRevision"),
    ("apps/v1", "StatefulSet"),
    ("certificates.k8s.io/v1", "CertificateSigningRequest"),
    ("coordination.k8s.io/v1", "Lease"),
    ("v1", "Node"),
];
/// A field of two bytes can expand to a structure with several nested JSON objects.
const MAX_BYTES_PER_INPUT_BYTE: usize = 4096;

fn envelope((api_version, kind): (&str, &str), object: &[u8]) -> Vec<u8> {
    [b"k8s\0".to_vec(), message_field(1, &[bytes_field(1, api_version), bytes_field(2, kind)]), bytes_field(2, object)].concat()
}

pub fn run(mut data: &[u8]) {
    static LOAD_TYPES: Once = Once::new();
    LOAD_TYPES.call_once(|| drop(kubernetes::read(&envelope(KINDS[0], &[]), 1)));

    let [index] = input::take(&mut data);
    let kind = KINDS.get(usize::from(index)).copied();
    let value = kind.map_or_else(|| data.to_vec(), |kind| envelope(kind, data));
    let stored = memory::bounded((256 << 10) + MAX_BYTES_PER_INPUT_BYTE * data.len(), || kubernetes::read(&value, 42));
    let Stored::Object(object) = &stored else { return };
    if let Some(kind) = kind {
        assert_eq!((object["apiVersion"].as_str(), object["kind"].as_str()), (Some(kind.0), Some(kind.1)));
        assert_eq!(object["metadata"]["resourceVersion"], "42");
        let extended = envelope(kind, &[data, &bytes_field(1000, "unknown")].concat());
        assert_eq!(kubernetes::read(&extended, 42), stored, "an unknown field changed the object");
    }

    let mut recreated = object.clone();
    kubernetes::make_anew(&mut recreated);
    for change in changes::between(object, &recreated) {
        assert!(change.before.is_some() && change.after.is_none(), "make_anew may only remove fields: {change:?}");
    }

    let document = yaml::document(object);
    assert!(!document.contains(|c: char| c.is_control() && c != '\n'), "the YAML has a control character: {document:?}");
    match serde_yaml_ng::from_str::<Value>(&document) {
        Ok(parsed) => assert_eq!(parsed, *object, "{document}"),
        Err(error) => assert!(error.to_string().contains("recursion limit"), "{error}\n{document}"),
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let time = |tag| message_field(tag, &[number_field(1, 1_700_000_000), number_field(2, 123_456_000)]);
    let entry = |tag, value: Vec<u8>| message_field(tag, &[bytes_field(1, "key"), bytes_field(2, value)]);
    let json = |tag| message_field(tag, &[bytes_field(1, r#"{"f:spec":{"a":[1,-2.5,null,[true]]}}"#)]);
    let managed_fields = message_field(17, &[bytes_field(1, "kubectl"), time(4), json(7)]);
    let metadata = message_field(1, &[bytes_field(1, "web"), time(8), entry(12, b"one\n  two\n".into()), managed_fields]);
    let resources = message_field(8, &[entry(1, bytes_field(1, "100m"))]);
    let container = message_field(2, &[bytes_field(1, "app"), bytes_field(4, "--flag"), resources, number_field(16, 1)]);
    let port = |target: &[Vec<u8>]| message_field(1, &[number_field(3, 80), message_field(4, target)]);
    let bodies = [
        message_field(2, &[container.clone(), number_field(4, 30)]),
        [entry(2, vec![0, 255]), number_field(5, 1)].concat(),
        message_field(2, &[port(&[number_field(2, 8080)]), port(&[number_field(1, 1), bytes_field(3, "http")])]),
        [json(2), number_field(3, 4)].concat(),
        message_field(2, &[message_field(3, &[bytes_field(2, container)]), bytes_field(4, bytes_field(1, bytes_field(1, "data")))]),
        message_field(2, &[bytes_field(1, "request"), entry(6, bytes_field(1, "value"))]),
        message_field(2, &[bytes_field(1, "holder"), time(3)]),
        message_field(3, &[entry(1, bytes_field(1, "4Gi"))]),
    ];
    let mut seeds: Vec<_> = (0..).zip(bodies).map(|(index, body)| [vec![index], metadata.clone(), body].concat()).collect();
    seeds.push([vec![0xff], envelope(KINDS[0], &metadata)].concat());
    seeds.push(b"\xffk8s:enc:aescbc:v1:key1:ciphertext".into());
    seeds
        .push([&[0xff][..], br#"{"apiVersion":"a/v1","kind":"B","metadata":{"uid":"1"},"spec":[{"on":"x: y\n\n"},1e9]}"#].concat());
    seeds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_valid_objects() {
        for (kind, seed) in KINDS.iter().zip(seeds()) {
            let stored = kubernetes::read(&envelope(*kind, &seed[1..]), 1);
            assert!(matches!(stored, Stored::Object(_)), "{stored:?}");
        }
    }

    #[test]
    fn mutated_objects_are_rejected_or_round_trip_through_yaml() {
        crate::mutation::check(run, &seeds(), 2000);
    }

    #[test]
    fn keys_longer_than_the_limit_for_implicit_yaml_keys_round_trip() {
        let key = "k".repeat(1025);
        let object = serde_json::json!({"apiVersion": "a/v1", "kind": "B", &key: [{&key: {&key: "one\ntwo"}}]});
        run(&[b"\xff", object.to_string().as_bytes()].concat());
    }

    #[test]
    fn text_with_crlf_round_trips() {
        run(&[&b"\xff"[..], br#"{"apiVersion":"v1","kind":"ConfigMap","data":{"file":"one\r\ntwo\r\nthree"}}"#].concat());
    }

    #[test]
    fn pod_with_many_containers_is_decoded_quickly() {
        let pod = envelope(KINDS[0], &message_field(2, &vec![bytes_field(2, ""); 10_000]));
        let start = std::time::Instant::now();
        assert!(matches!(kubernetes::read(&pod, 1), Stored::Object(_)));
        // This takes well under a second, unless each nested object searches the table of types.
        assert!(start.elapsed().as_secs() < 15, "{:?}", start.elapsed());
    }
}
