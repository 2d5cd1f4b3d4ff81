//! The catalogue of row kinds: one file per kind, the only code that makes or reads row bytes.
//!
//! | family | kind | key | value |
//! |---|---|---|---|
//! | log | [`log`] | revision, tombstone mark | encoded KeyValue |
//! | latest | [`latest`] | user key | newest version's numbers, and its KeyValue if that is small |
//! | hist | [`hist`] | user key, superseded revision (newest first) | superseding revision |
//! | sys | [`sys`] | tag, then the kind's own key | per tag |

pub mod hist;
pub mod latest;
pub mod log;
pub mod sys;

/// The length of an encoded KeyValue. Rows written by 0.2.0 and earlier do not have it.
pub type KvBytes = std::num::NonZeroU32;

/// Returns the length of `kv`, as `latest` and `hist` store it.
pub fn kv_bytes(kv: &[u8]) -> Option<KvBytes> {
    KvBytes::new(kv.len().try_into().ok()?)
}

pub(crate) fn put_varint(out: &mut Vec<u8>, mut v: u64) {
    while v >= 0x80 {
        out.push((v as u8) | 0x80);
        v >>= 7;
    }
    out.push(v as u8);
}

/// Appends an optional field: the length of an encoded KeyValue.
fn put_kv_bytes(out: &mut Vec<u8>, kv_bytes: Option<KvBytes>) {
    if let Some(bytes) = kv_bytes {
        put_varint(out, bytes.get().into());
    }
}

fn take_kv_bytes(rest: &mut &[u8]) -> Option<KvBytes> {
    KvBytes::new(take_varint(rest)?.try_into().ok()?)
}

pub(crate) fn take_varint(input: &mut &[u8]) -> Option<u64> {
    let mut v = 0u64;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = input.split_first()?;
        *input = rest;
        v |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(v);
        }
    }
    None
}
