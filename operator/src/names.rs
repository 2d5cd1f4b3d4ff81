//! Names in statuses, as enums: what the operator compares are these, and never the words for people beside them.

/// Enums whose variants are named as the API names them. Renaming one changes the API, and operators no longer find it in a status that
/// was written before.
macro_rules! names {
    ($($(#[$doc:meta])* $enum:ident { $($(#[$about:meta])* $name:ident,)* $(..$also:ident($other:ident))? })*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            #[allow(missing_docs)]
            pub enum $enum { $($(#[$about])* $name,)* $($also($other),)? }

            impl $enum {
                /// The API's name for it.
                pub fn as_str(self) -> &'static str {
                    match self { $(Self::$name => stringify!($name),)* $(Self::$also(other) => other.as_str(),)? }
                }

                /// The one of that name.
                pub fn parse(name: &str) -> Option<Self> {
                    let known = [$(Self::$name,)*].into_iter().find(|known| known.as_str() == name);
                    $(let known = known.or_else(|| $other::parse(name).map(Self::$also));)?
                    known
                }
            }

            impl From<$enum> for &'static str {
                fn from(name: $enum) -> Self {
                    name.as_str()
                }
            }
        )*
    };
}
pub(crate) use names;

names! {
    /// How far something is that was asked for: a task, a restore, a backup.
    Phase {
        /// Something must be there first.
        Pending,
        /// It may be begun.
        Admitted,
        /// A safety backup is taken first.
        BackingUp,
        Running,
        /// The restored data serves, and members are still joining.
        Rejoining,
        Succeeded,
        Failed,
    }

    /// How far the import of another store's data is.
    ImportPhase {
        /// The new members, or the pod that copies, are not there yet.
        Waiting,
        Copying,
        /// The copy is kept up with the source.
        Following,
        /// The source is taken over as soon as the copy has caught up.
        CuttingOver,
        HandedOver,
    }

    /// What a member is in the store.
    MemberRole { Leader, Voter, Learner, }

    /// How a member is.
    MemberPhase { Joining, Ready, Unhealthy, Restarting, Replacing, Leaving, Stopped, }

    /// Why a condition is as it is.
    Reason {
        // A cluster.
        AllHealthy,
        AsScheduled,
        AsWished,
        /// The store does not ask who its clients are.
        AuthDisabled,
        /// The operator could not enter a store that asks who it is.
        AuthNeedsRoot,
        /// Authentication would lock out the clients that use the Secret for clients.
        AuthNeedsClientUser,
        AuthorityEndsFirst,
        AuthorityUnknown,
        BundleMissing,
        CertificatesFailed,
        CertificatesPending,
        DataRefused,
        DifferentStores,
        Disabled,
        Expired,
        Expiring,
        Forbidden,
        ForeignObject,
        ForeignVolume,
        FormerCluster,
        Forming,
        HandedOver,
        Hibernated,
        ImportFailed,
        Importing,
        InvalidSpec,
        Issued,
        KubernetesFailed,
        LeftoverVolume,
        MemberFailed,
        MembersDiffer,
        MemberNotStarting,
        MembersMissing,
        MembersUnhealthy,
        NameConflict,
        NoCluster,
        NoPassword,
        NoQuorum,
        NoRole,
        NoSurvivor,
        NotRunning,
        NotStalled,
        NothingDue,
        NothingToTakeUp,
        OperationSlow,
        /// The store serves, and the operator is cut off from it.
        OperatorLockedOut,
        PodsNotReady,
        Provided,
        QuorumLost,
        QuorumServes,
        Recovering,
        RecoveryFailed,
        Refused,
        RenewalPaused,
        RepairIsManual,
        RepairNeedsQuorum,
        RestoreFailed,
        Restoring,
        Retrying,
        RolloutHalted,
        Running,
        ScheduleUnreadable,
        Settled,
        SomeUnhealthy,
        SpecPaused,
        StoreFull,
        UpdatePending,
        VolumeNodeUnknown,
        VolumeRefused,
        Waiting,
        Waking,
        WritesWouldBeLost,
        // Deltas of a schedule.
        AgentFails,
        Behind,
        /// Another schedule keeps the same deltas.
        KeptByAnother,
        Starting,
        /// Nothing is to be covered.
        Suspended,
        Unreachable,
        UpToDate,
        VolumeForOnePod,
        VolumeSnapshots,
    }
}

impl Phase {
    /// What a status holds; none where there is none yet, or a newer operator's.
    pub fn of(phase: &Option<String>) -> Option<Self> {
        phase.as_deref().and_then(Self::parse)
    }

    /// It never changes again.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed)
    }
}
