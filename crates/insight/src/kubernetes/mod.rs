//! Objects as API servers store them: built-in ones as protobuf, custom ones as JSON or CBOR, some encrypted.

mod cbor;
pub mod changes;
mod protobuf;
mod recreate;
mod types;
pub mod yaml;

pub use recreate::make_anew;
use serde_json::{Map, Value, json};

/// What stored protobuf begins with.
const PROTOBUF: &[u8] = b"k8s\0";
/// What encrypted values begin with.
const ENCRYPTED: &[u8] = b"k8s:enc:";

/// A stored value.
#[derive(Clone, Debug, PartialEq)]
pub enum Stored {
    /// An object, as the API server would serve it in the version that it was stored in.
    Object(Value),
    /// Only an API server with the key can read it.
    Encrypted {
        /// Such as `aescbc`, `secretbox` or `kms`.
        provider: String,
        /// The key's name, or that of the plugin.
        key: String,
    },
    /// An object that cannot be read, and why.
    Unreadable(String),
    /// No object.
    Other,
}

/// Reads a stored value. The revision at which it was written is its resource version.
pub fn read(value: &[u8], revision: i64) -> Stored {
    if let Some(rest) = value.strip_prefix(ENCRYPTED) {
        // PROVIDER:VERSION:KEY:, then what is encrypted.
        let mut parts = rest.splitn(4, |byte| *byte == b':').map(|part| String::from_utf8_lossy(part).into_owned());
        let (provider, _, key) = (parts.next(), parts.next(), parts.next());
        let key = if parts.next().is_some() { key.unwrap_or_default() } else { String::new() };
        return Stored::Encrypted { provider: provider.unwrap_or_default(), key };
    }
    let mut object = match value.strip_prefix(PROTOBUF) {
        Some(rest) => match of_protobuf(rest) {
            Ok(object) => object,
            Err(why) => return Stored::Unreadable(why),
        },
        None if value.starts_with(cbor::PREFIX) => match cbor::object(value) {
            Ok(object) => object,
            Err(why) => return Stored::Unreadable(why),
        },
        None => match serde_json::from_slice::<Value>(value) {
            Ok(object) if object["apiVersion"].is_string() && object["kind"].is_string() => object,
            _ => return Stored::Other,
        },
    };
    if let Some(metadata) = metadata(&mut object) {
        metadata.insert("resourceVersion".into(), json!(revision.to_string()));
    }
    Stored::Object(object)
}

fn metadata(object: &mut Value) -> Option<&mut Map<String, Value>> {
    object.get_mut("metadata")?.as_object_mut()
}

fn of_protobuf(stored: &[u8]) -> Result<Value, String> {
    let (api_version, kind, bytes) = protobuf::envelope(stored)?;
    let Some(name) = types::of_kind(&api_version, &kind) else {
        return Err(format!("{kind} of {api_version} is no kind of object that is known here"));
    };
    let mut object = protobuf::object(name, bytes).map_err(|why| format!("{kind} of {api_version}: {why}"))?;
    object.insert("apiVersion".into(), json!(api_version));
    object.insert("kind".into(), json!(kind));
    Ok(Value::Object(object))
}

/// Leaves out who manages which fields, as kubectl does unless it is asked for them.
pub fn hide_managed_fields(object: &mut Value) {
    if let Some(metadata) = metadata(object) {
        metadata.remove("managedFields");
    }
}
