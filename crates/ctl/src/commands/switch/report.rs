//! Words what the members report, before and after a switch. This module performs no I/O.

use std::collections::BTreeSet;

use quorate_cli::switch::{Program, Readiness};

use super::check::{MemberView, State};

const MAX_NAMED_LEASES: usize = 10;

fn mib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}

/// Returns the member's line of the check.
pub fn member(view: &MemberView) -> String {
    let name = &view.name;
    let Readiness { program, rehearsal, warning, .. } = match &view.state {
        State::Down(reason) => return format!("{name}: does not respond ({reason})"),
        State::Unreached(reason) => return format!("{name}: not reached ({reason})"),
        State::NeverStarted | State::Unsupervised => return format!("{name}: not prepared for a switch"),
        State::Supervised(readiness) => &**readiness,
    };
    let rehearsal = match (program, rehearsal) {
        (Program::Quorate, None) => String::new(),
        (Program::Quorate, Some(done)) => format!(", {} MiB in etcd's format", mib(done.bytes)),
        (Program::Etcd, Some(done)) => format!(", rehearsed {} MiB in {:.1} s", mib(done.bytes), done.millis as f64 / 1e3),
        (Program::Etcd, None) => ", no rehearsal (a restart runs one)".into(),
    };
    let warning = warning.as_ref().map_or(String::new(), |warning| format!("\n{name}: warning: {warning}"));
    format!("{name}: {program}, {} MiB{rehearsal}{warning}", mib(view.bytes))
}

/// Says whether the members that respond have an etcd that can take over from Quorate.
pub fn way_back(views: &[MemberView]) -> String {
    let reasons: BTreeSet<_> = views.iter().filter_map(|view| view.readiness()?.no_way_back.as_deref()).collect();
    if reasons.is_empty() {
        return "way back: `quoratectl switch --to etcd`, while the members keep QUORATE_ETCD_PROGRAM".into();
    }
    format!("there is no way back until this is corrected: {}", Vec::from_iter(reasons).join("; "))
}

/// Returns a line for each directory that a member keeps.
pub fn kept(view: &MemberView) -> Vec<String> {
    let directories = view.readiness().into_iter().flat_map(|readiness| &readiness.kept);
    directories.map(|kept| format!("{}: keeps {} ({} MiB)", view.name, kept.path, mib(kept.bytes))).collect()
}

/// Names the first of `leases`, which are pairs of a TTL and an ID.
pub fn short_leases(leases: &[(i64, i64)]) -> Option<String> {
    let named: Vec<_> = leases.iter().take(MAX_NAMED_LEASES).map(|(ttl, id)| format!("{id:016x} ({ttl} s)")).collect();
    let rest = leases.len() - named.len();
    let rest = if rest > 0 { format!(", and {rest} more") } else { String::new() };
    let named = Some(named.join(", ")).filter(|named| !named.is_empty())?;
    Some(format!("warning: clients may give up the leases that are shorter than the pause: {named}{rest}"))
}
