//! Decodes a peer's input with a bound on memory.
//!
//! An empty element of a repeated field takes two bytes on the wire and up to a few hundred in
//! memory. The elements are therefore counted before they are decoded. The limits are part of the
//! protocol: they must stay above what any released member sends.

use bytes::Bytes;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use raft::eraftpb::Message;
use std::io;

/// The most fields in a frame, and in all Raft messages of a frame together. A member sends at most
/// 1 MiB of entries and 1 MiB of proposals at once, or a single larger one. Each takes at least
/// four bytes, so there are at most half as many.
const MAX_FIELDS: usize = 1 << 19;
/// The most Raft messages in a frame. A member's outbox holds at most 4,096.
const MAX_RAFT_MESSAGES: usize = 1 << 14;
/// The number of the field `snapshot` in a Raft message.
const SNAPSHOT: u32 = 9;

pub(super) fn invalid(text: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Decodes a frame of a type whose nested messages have no repeated fields.
pub(super) fn decode_frame<M: prost::Message + Default>(frame: Bytes) -> io::Result<M> {
    check_field_count(std::slice::from_ref(&frame), |_, _| 1)?;
    M::decode(frame).map_err(invalid)
}

/// Decodes the Raft messages of one envelope.
///
/// # Errors
/// Fails if a message is malformed, or if there are more messages or fields than a member sends.
pub fn decode_raft_messages(messages: Vec<Bytes>) -> io::Result<Vec<Message>> {
    if messages.len() > MAX_RAFT_MESSAGES {
        return Err(invalid(format!("{} Raft messages exceed the limit of {MAX_RAFT_MESSAGES}", messages.len())));
    }
    // Each byte of a snapshot's metadata can be an element of a packed list of members.
    check_field_count(&messages, |number, bytes| if number == SNAPSHOT { bytes } else { 1 })?;
    messages.into_iter().map(|bytes| prost::Message::decode(bytes).map_err(invalid)).collect()
}

/// Fails if `messages` have more than [`MAX_FIELDS`] top-level fields. `weight` gets the number and
/// the encoded size of a field, and returns how many fields it counts as, at most that size.
fn check_field_count(messages: &[Bytes], weight: impl Fn(u32, usize) -> usize) -> io::Result<()> {
    if messages.iter().map(Bytes::len).sum::<usize>() <= MAX_FIELDS {
        return Ok(());
    }
    let mut count = 0;
    for mut rest in messages.iter().map(|message| &message[..]) {
        while !rest.is_empty() {
            let before = rest.len();
            let (number, wire_type) = decode_key(&mut rest).map_err(invalid)?;
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).map_err(invalid)?;
            count += weight(number, before - rest.len());
            if count > MAX_FIELDS {
                return Err(invalid(format!("the message has more than {MAX_FIELDS} fields")));
            }
        }
    }
    Ok(())
}

/// Works like [`decode_raft_messages`], but refuses the messages of a release before 0.4.0, which have no history stamp.
pub(super) fn decode_supported(messages: Vec<Bytes>) -> io::Result<Vec<Message>> {
    let messages = decode_raft_messages(messages)?;
    if messages.iter().any(|message| message.history.is_empty()) {
        return Err(io::Error::other("the peer runs 0.3.0 or earlier: run 0.4.0 on all members, and then upgrade to this release"));
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_without_a_stamp_is_refused_with_the_upgrade_path() {
        let decode = |history: &'static str| {
            decode_supported(vec![prost::Message::encode_to_vec(&Message { history: history.into(), ..Message::default() }).into()])
        };
        assert!(decode("stamp").is_ok() && decode("").unwrap_err().to_string().contains("run 0.4.0 on all members"));
    }
}
