//! The peer protocol: the upgrade response, length-prefixed frames, envelopes and Raft messages.
//!
//! Input: two chunk sizes, then the bytes that the peer sends.

use crate::{block_on, input, memory};
use bytes::Bytes;
use prost::Message;
use quorate::peer::{ChannelKind, Dial, Dialing, FramedStream, PeerStream, decode_raft_messages};
use quorate_proto::peer::{Ack, Envelope};
use raft::eraftpb::{self, ConfChangeV2, ConfState, Entry, MessageType, Snapshot, SnapshotMetadata};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};

const UPGRADE_RESPONSE: &[u8] = b"HTTP/1.1 101 Switching Protocols\r\n\r\n";

/// A peer that sends these chunks, one per read, and discards what it receives.
#[derive(Clone)]
struct ScriptedPeer(VecDeque<Bytes>);

impl AsyncRead for ScriptedPeer {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(chunk) = self.0.front_mut() {
            buffer.put_slice(&chunk.split_to(chunk.len().min(buffer.remaining())));
            self.0.pop_front_if(|chunk| chunk.is_empty());
        }
        Poll::Ready(Ok(()))
    }
}

impl Dial for ScriptedPeer {
    fn dial(&self, _: &str) -> Dialing {
        let stream: Box<dyn PeerStream> = Box::new(tokio::io::join(self.clone(), tokio::io::sink()));
        Box::pin(std::future::ready(Ok(stream)))
    }
}

pub fn run(mut data: &[u8]) {
    let sizes = input::take::<2>(&mut data).map(usize::from);
    let whole = receive::<Envelope>(data, &[data.len()]);
    assert_eq!(receive(data, &sizes), whole, "the result depends on how the bytes are split");
    if let Some(frames) = data.strip_prefix(UPGRADE_RESPONSE) {
        assert_eq!(whole, expected(frames));
        assert_eq!(receive::<Ack>(data, &sizes), expected(frames));
    }
    for envelope in whole.0 {
        let messages: Option<Vec<eraftpb::Message>> = envelope.messages.iter().cloned().map(round_trip).collect();
        assert_eq!(decode_raft_messages(envelope.messages).ok(), messages);
        for entry in messages.into_iter().flatten().flat_map(|message| message.entries) {
            round_trip::<ConfChangeV2>(entry.data);
        }
    }
}

/// Returns the messages that a stream yields for `data`, and the error that ends it.
fn receive<M: Message + Default>(data: &[u8], sizes: &[usize]) -> (Vec<M>, Option<ErrorKind>) {
    let dial: Arc<dyn Dial> = Arc::new(ScriptedPeer(input::chunks(data, sizes).into()));
    let mut messages = Vec::new();
    let read = async {
        let mut stream = FramedStream::open(&dial, "http://peer", ChannelKind::Append, Duration::from_secs(60)).await?;
        while let Some(message) = stream.next().await? {
            messages.push(message);
            stream.trust();
        }
        io::Result::Ok(())
    };
    // The limit shows that a length prefix alone reserves no memory.
    let end = memory::bounded((128 << 10) + 128 * data.len(), || block_on(read));
    (messages, end.err().map(|error| error.kind()))
}

/// The reference implementation of [`receive`] after the upgrade.
fn expected<M: Message + Default>(mut data: &[u8]) -> (Vec<M>, Option<ErrorKind>) {
    let mut messages = Vec::new();
    let error = loop {
        let Some((length, rest)) = data.split_first_chunk() else { break (!data.is_empty()).then_some(ErrorKind::UnexpectedEof) };
        let length = u32::from_le_bytes(*length) as usize;
        if length > if messages.is_empty() { 64 << 10 } else { 512 << 20 } {
            break Some(ErrorKind::InvalidData);
        }
        let Some((frame, rest)) = rest.split_at_checked(length) else { break Some(ErrorKind::UnexpectedEof) };
        let Ok(message) = M::decode(frame) else { break Some(ErrorKind::InvalidData) };
        messages.push(message);
        data = rest;
    };
    (messages, error)
}

fn round_trip<M: Message + Default + PartialEq + std::fmt::Debug>(bytes: Bytes) -> Option<M> {
    let message = memory::bounded(1024 + 128 * bytes.len(), || M::decode(bytes)).ok()?;
    let encoded = message.encode_to_vec();
    assert_eq!(encoded.len(), message.encoded_len());
    assert_eq!(M::decode(&encoded[..]).unwrap(), message);
    Some(message)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let change = ConfChangeV2 { changes: vec![eraftpb::ConfChangeSingle { change_type: 2, node_id: 3 }], ..Default::default() };
    let entry = Entry { entry_type: 2, term: 2, index: 9, data: change.encode_to_vec().into(), ..Default::default() };
    let conf_state = Some(ConfState { voters: vec![1, 2], learners: vec![3], ..Default::default() });
    let snapshot = Snapshot { data: "state".into(), metadata: Some(SnapshotMetadata { conf_state, index: 9, term: 2 }) };
    let base = |kind: MessageType| eraftpb::Message { msg_type: kind.into(), from: 1, to: 2, term: 2, ..Default::default() };
    let messages = [
        eraftpb::Message { entries: vec![entry], index: 8, commit: 8, ..base(MessageType::MsgAppend) },
        eraftpb::Message { snapshot: Some(snapshot), ..base(MessageType::MsgSnapshot) },
        eraftpb::Message { context: "read".into(), ..base(MessageType::MsgHeartbeat) },
    ];
    let hello = Envelope { cluster: 5, from: 1, to: 2, boot: 7, urls: vec!["http://peer".into()], ..Default::default() };
    let messages = messages.iter().map(|message| message.encode_to_vec().into()).collect();
    let batch = Envelope { messages, proposals: vec!["proposal".into()], ..Default::default() };
    let ack = Ack { received: 1, code: 9, refusal: "removed".into(), ..Default::default() };
    let frame = |body: Vec<u8>| [&(body.len() as u32).to_le_bytes()[..], &body].concat();
    vec![
        [&[0, 6], UPGRADE_RESPONSE, &frame(hello.encode_to_vec()), &frame(batch.encode_to_vec()), &frame(Vec::new())].concat(),
        [&[2, 40], UPGRADE_RESPONSE, &frame(ack.encode_to_vec())].concat(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_match_the_reference_decoder_however_they_are_split() {
        crate::mutation::check(run, &seeds(), 3000);
    }

    /// Returns the message that a stream yields for `body` after the greeting.
    fn receive_large<M: Message + Default>(body: &[u8]) -> Option<M> {
        let data = [UPGRADE_RESPONSE, &[0; 4], &(body.len() as u32).to_le_bytes(), body].concat();
        receive(&data, &[data.len()]).0.into_iter().nth(1)
    }

    #[test]
    fn frame_with_more_fields_than_a_member_sends_is_rejected() {
        for tag in [5, 7, 8] {
            assert!(receive_large::<Envelope>(&input::bytes_field(tag, []).repeat(1 << 20)).is_none(), "field {tag}");
        }
        assert!(receive_large::<Ack>(&input::bytes_field(4, []).repeat(1 << 20)).is_none());
    }

    #[test]
    fn too_many_raft_messages_entries_or_members_are_rejected_before_they_are_decoded() {
        let entries = Bytes::from(input::bytes_field(7, []).repeat(1 << 10));
        let voters = [1, 1, 2, 9].into_iter().fold(vec![1; 1 << 20], |inner, tag| input::bytes_field(tag, inner));
        for messages in [vec![Bytes::new(); 1 << 15], vec![entries; 1 << 10], vec![voters.into()]] {
            assert!(memory::bounded(1024, || decode_raft_messages(messages)).is_err());
        }
    }

    #[test]
    fn largest_batches_of_a_member_are_accepted() {
        // A full outbox, and 1 MiB each of the smallest entries and proposals.
        let entries = vec![Entry { term: 1, index: 1, ..Default::default() }; 1 << 18];
        let append = eraftpb::Message { from: 1, to: 2, term: 1, index: 1, commit: 1, ..Default::default() };
        let mut messages = vec![append.clone(); 4095];
        messages.push(eraftpb::Message { entries, ..append });
        let sent = Envelope {
            messages: messages.iter().map(|message| message.encode_to_vec().into()).collect(),
            proposals: vec![Bytes::from_static(b"\x1a\x02\x0a\x00"); 1 << 18],
            ..Default::default()
        };
        let received = receive_large::<Envelope>(&sent.encode_to_vec()).unwrap();
        assert!(received == sent && decode_raft_messages(received.messages).unwrap() == messages);
    }
}
