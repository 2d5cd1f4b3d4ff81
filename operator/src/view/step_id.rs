//! Which step of an operation runs. The journal in the cluster's status holds it, so that an operator that was restarted or updated knows
//! how long it has waited and how often it has tried, in whatever words it tells that.

use crate::names;
use crate::names::Reason;

names! {
    /// One step, for programs. With the operation's type, its slot, its revision and the step's own slot it is the key of the journal.
    StepId {
        // The number of members.
        StartMembers,
        WaitForQuorum,
        WaitForBackups,
        StopMembers,
        WaitForStop,
        /// Members have no pods, since somebody scaled the StatefulSet.
        StartMissingPods,
        StartPod,
        StartTwoPods,
        StopPod,
        WaitForHealth,
        RemoveMember,
        // Members that are incomplete.
        /// It is not wanted any more.
        RemoveLearner,
        /// It lost its data.
        ReplaceLearner,
        /// It makes room for the replacement of a voter.
        WithdrawLearner,
        AddLearner,
        WaitForLearner,
        PromoteLearner,
        /// Its node is off.
        RemoveSilentMember,
        /// Its volume is gone.
        RemoveEmptyMember,
        /// The node that its volume is bound to is gone.
        RemoveStrandedMember,
        /// It refuses its data.
        RemoveDamagedMember,
        /// A snapshot does not fit alongside its outdated data.
        RemoveOutdatedMember,
        /// Its volume is to be of another storage class.
        RemoveToMoveVolume,
        WaitForPod,
        DeletePod,
        ForceDeletePod,
        DeleteVolume,
        /// It never had a volume, and predates the current spec.
        DeleteUnusedClaim,
        WaitForVolume,
        // Changes of pods.
        RestartBrokenMember,
        RestartMember,
        RestartLeader,
        ResizePod,
        /// It shares a node or zone with too many voters.
        MoveMember,
        /// Somebody shall come up in the new form before others get it.
        WaitForProof,
        WaitForController,
        WaitForReady,
        WaitForSettled,
        MoveLeader,
        // Space.
        Compact,
        WaitForCompaction,
        Defragment,
        Disarm,
        // Imports.
        WaitForCutover,
        // Recoveries and restores.
        /// All data is lost.
        RequestRestore,
        /// It was asked for, and can be begun.
        Begin,
        /// Pods are ready, and no quorum answers.
        CompareWithPods,
        WaitForStatefulSet,
        MembersStopped,
        FillVolume,
        VolumeFilled,
        StartMember,
        WaitForMember,
        MemberServes,
        RetireVolume,
        ReleaseVolume,
        Withdraw,
        PutBack,
        /// Nothing is left to be done; no journal holds it.
        End,
        ..Blocked(Reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every name leads back to its step, and a newer operator's name to none.
    #[test]
    fn names_lead_back() {
        for id in [StepId::Compact, StepId::Blocked(Reason::DifferentStores)] {
            assert_eq!(StepId::parse(id.as_str()), Some(id));
        }
        assert_eq!((StepId::Blocked(Reason::StoreFull).as_str(), StepId::parse("SomethingNewer")), ("StoreFull", None));
    }
}
