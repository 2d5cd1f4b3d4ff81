//! Decodes custom resources that were stored with the feature gate `CBORServingAndStorage`.

use ciborium::Value as Cbor;
use serde_json::{Value, json};

/// The tag "self-described CBOR" (RFC 8949, section 3.4.6).
pub(super) const PREFIX: &[u8] = b"\xd9\xd9\xf7";

pub(super) fn object(stored: &[u8]) -> Result<Value, String> {
    let object = ciborium::from_reader(stored).ok().and_then(to_json).ok_or("its CBOR cannot be decoded")?;
    let is_object = object["apiVersion"].is_string() && object["kind"].is_string();
    if is_object { Ok(object) } else { Err("its CBOR has no apiVersion and kind".into()) }
}

fn to_json(value: Cbor) -> Option<Value> {
    Some(match value {
        Cbor::Null => Value::Null,
        Cbor::Bool(value) => json!(value),
        Cbor::Integer(value) => json!(i64::try_from(value).ok()?),
        Cbor::Float(value) => json!(value),
        Cbor::Text(text) => json!(text),
        // Kubernetes encodes strings as byte strings.
        Cbor::Bytes(bytes) => json!(String::from_utf8_lossy(&bytes)),
        Cbor::Tag(55799, inner) => to_json(*inner)?,
        Cbor::Array(items) => items.into_iter().map(to_json).collect::<Option<_>>()?,
        Cbor::Map(fields) => {
            let field = |(name, value)| Some((to_json(name)?.as_str()?.to_owned(), to_json(value)?));
            Value::Object(fields.into_iter().map(field).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::{Stored, read};
    use super::*;

    #[test]
    fn custom_resource_is_decoded_and_a_truncated_one_is_named() {
        let stored = b"\xd9\xd9\xf7\xa4\x44kind\x41K\x44spec\x83\x20\xf5\xf9\x3e\x00\x48metadata\xa0\x4aapiVersion\x44a/v1";
        let object = json!({"apiVersion": "a/v1", "kind": "K", "metadata": {"resourceVersion": "7"}, "spec": [-1, true, 1.5]});
        assert_eq!(read(stored, 7), Stored::Object(object));
        assert!(matches!(read(&stored[..20], 7), Stored::Unreadable(why) if why.contains("CBOR")));
    }
}
