//! The `experimental-` names of etcd 3.5, as aliases of today's flags and feature gates.

use super::flag::{Flag, Group};
use super::flag_list::GATE_ALIASES;
use super::flags;

/// The setting that an old name stands for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Alias {
    pub flag: &'static Flag,
    /// The gate that the old switch sets, if `flag` is `feature-gates`.
    gate: Option<&'static str>,
}

impl Alias {
    pub fn find(name: &str) -> Option<Self> {
        let name = name.strip_prefix("experimental-")?;
        let gate = GATE_ALIASES.iter().find(|(old, _)| *old == name).map(|(_, gate)| *gate);
        let flag = flags::find(if gate.is_some() { "feature-gates" } else { name })?;
        let is_etcd_setting = !matches!(flag.group, Group::Own | Group::Legacy);
        (is_etcd_setting && !["version", "config-file"].contains(&flag.name)).then_some(Self { flag, gate })
    }

    pub fn is_switch(self) -> bool {
        self.gate.is_some() || self.flag.kind.is_switch()
    }

    /// Converts the old setting's value to that of `self.flag`.
    pub fn text(self, value: &str) -> String {
        self.gate.map_or_else(|| value.to_owned(), |gate| format!("{gate}={value}"))
    }

    pub fn advice(self) -> String {
        match self.gate {
            Some(gate) => format!("deprecated: use --feature-gates={gate}=true or false"),
            None => format!("deprecated: use --{}", self.flag.name),
        }
    }
}
