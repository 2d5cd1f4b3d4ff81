//! Which entries take a moment to apply, whatever the store holds: only those may be applied on the consensus loop's thread, whose followers would
//! take a leader that is busy for one that is gone.

use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{self, command::Op, op};

/// What an entry holds, if applying it touches no more keys than it names, and writes only its own values.
pub fn brief(data: &Bytes) -> Option<entry::Batch> {
    let batch = entry::Batch::decode(data.clone()).ok()?;
    let is_brief = batch
        .proposals
        .iter()
        .all(|proposal| proposal.command.as_ref().and_then(|command| command.op.as_ref()).is_some_and(names_its_keys));
    is_brief.then_some(batch)
}

fn names_its_keys(op: &Op) -> bool {
    match op {
        // A lease may have any number of keys, and an import brings as many.
        Op::LeaseRevoke(_) | Op::Import(_) => false,
        Op::Put(put) => !put.ignore_value,
        Op::DeleteRange(delete) => delete.range_end.is_empty(),
        Op::Range(range) => range.range_end.is_empty(),
        Op::Txn(txn) => in_transaction(txn),
        _ => true,
    }
}

fn in_transaction(txn: &entry::Txn) -> bool {
    let names_keys = |op: &entry::Op| match &op.op {
        Some(op::Op::DeleteRange(delete)) => delete.range_end.is_empty(),
        Some(op::Op::Range(range)) => range.range_end.is_empty(),
        Some(op::Op::Txn(txn)) => in_transaction(txn),
        Some(op::Op::Put(put)) => !put.ignore_value,
        None => true,
    };
    txn.compare.iter().all(|compare| compare.range_end.is_empty()) && txn.success.iter().chain(&txn.failure).all(names_keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::entry::{Batch, Command, DeleteRange, LeaseRevoke, Proposal, Put, Txn};

    /// A range is as long as there are keys in it, wherever it stands.
    #[test]
    fn what_names_its_keys() {
        let of = |ops: Vec<Op>| {
            let proposal = |op| Proposal { command: Some(Command { op: Some(op) }), ..Proposal::default() };
            let batch = Batch { proposals: ops.into_iter().map(proposal).collect(), ..Batch::default() };
            brief(&batch.encode_to_vec().into()).is_some_and(|found| found == batch)
        };
        let put = || Op::Put(Put { key: "k".into(), ..Put::default() });
        let delete =
            |range_end: &'static str| DeleteRange { key: "k".into(), range_end: range_end.into(), ..DeleteRange::default() };
        let txn = |range_end| {
            let inner = Txn { failure: vec![entry::Op { op: Some(op::Op::DeleteRange(delete(range_end))) }], ..Txn::default() };
            Op::Txn(Txn { success: vec![entry::Op { op: Some(op::Op::Txn(inner)) }], ..Txn::default() })
        };
        assert!(of(vec![put(), Op::DeleteRange(delete("")), txn("")]));
        assert!(!of(vec![put(), Op::DeleteRange(delete("\0"))]) && !of(vec![txn("z")]));
        assert!(!of(vec![Op::LeaseRevoke(LeaseRevoke { ids: vec![7] })]) && brief(&Bytes::from_static(b"\xff")).is_none());
    }
}
