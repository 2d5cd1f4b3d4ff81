//! Names in statuses, as enums: what the operator compares are these, and never the words for people beside them.
//!
//! The doc comments of variants that appear as reasons become docs/reference/conditions.md. Each
//! states the meaning, then `Remedy:` and the user's action. Links are relative to that page.

/// Enums whose variants are named as the API names them. Renaming one changes the API, and operators no longer find it in a status that
/// was written before.
#[macro_export]
macro_rules! names {
    ($($(#[$doc:meta])* $enum:ident { $($(#[doc = $about:literal])* $name:ident,)* $(..$also:ident($other:ident))? })*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, Debug, PartialEq, Eq)]
            #[allow(missing_docs)]
            pub enum $enum { $($(#[doc = $about])* $name,)* $($also($other),)? }

            impl $enum {
                /// The name and doc comment of each variant, for the reference pages.
                #[allow(dead_code)]
                pub const DOCUMENTED: &[(&str, &str)] = &[$((stringify!($name), concat!($($about),*)),)*];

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

names! {
    /// How far something is that was asked for: a task, a restore, a backup.
    Phase {
        /// A prerequisite is missing, such as the cluster.
        /// Remedy: If this persists, fix the cause in the message.
        Pending,
        /// The request is valid and waits for the cluster.
        /// Remedy: If this persists, check the message and the cluster's conditions.
        Admitted,
        /// The restore is taking a safety backup.
        /// Remedy: If this persists, check the QuorateBackup in `status.safetyBackup`.
        BackingUp,
        /// The backup, task or restore is in progress.
        /// Remedy: If this persists, check the message and the condition `Stalled`.
        Running,
        /// The first member serves the restored data, and the others are joining.
        /// Remedy: Wait.
        Rejoining,
        /// The backup, task or restore has completed.
        /// Remedy: None.
        Succeeded,
        /// The backup, task or restore has failed. The operator does not retry it.
        /// Remedy: Fix the cause in the message, and create a new object.
        Failed,
    }

    /// How far the import of another store's data is.
    ImportPhase {
        /// The new members, or the pod that copies, are not there yet.
        Waiting,
        /// The import is copying the source's data.
        /// Remedy: Wait.
        Copying,
        /// The import replicates the source's new writes.
        /// Remedy: To complete the migration, [cut over](../migration.md#into-kubernetes).
        Following,
        /// A cutover or failover is in progress.
        /// Remedy: Wait.
        CuttingOver,
        /// This cluster has taken over from the source.
        /// Remedy: Point clients to this cluster. After a failover, keep them away from the source.
        HandedOver,
    }

    /// A change to the store's contents.
    DataStep { Import, CutOver, FailOver, StopImport, EnableAuth, DisableAuth, DeleteRevoked, }

    /// What a member is in the store.
    MemberRole { Leader, Voter, Learner, }

    /// How a member is.
    MemberPhase { Joining, Ready, Unhealthy, Restarting, Replacing, Leaving, Stopped, }

    /// The reason of a condition. [`Phase`] and the operation types are also used as reasons.
    Reason {
        /// The agent for incremental backups reports an error.
        /// Remedy: Fix the error in the message. The agent keeps retrying.
        AgentFails,
        /// The leader's clock disagreed with the backup agent's at the newest write.
        /// Remedy: Synchronize the nodes' clocks. The condition clears with the next write.
        ClockSkew,
        /// All voters are healthy.
        /// Remedy: None.
        AllHealthy,
        /// A CA rotation has started. Each `ca.crt` contains the current and the next CA.
        /// Remedy: Before the time in the message, restart clients that read the CA only at startup; see
        /// [Rotate the CA](../security.md#rotate-the-ca).
        Announcing,
        /// The operator is enabling or disabling authentication, or deleting revoked users and roles.
        /// Remedy: Wait. If this persists, check `Stalled`.
        ApplyingAuth,
        /// Scheduled maintenance is up to date.
        /// Remedy: None.
        AsScheduled,
        /// The cluster, user or role matches its spec.
        /// Remedy: None.
        AsWished,
        /// The user exists, but the cluster does not enforce authentication. It gets no new credentials.
        /// Remedy: To enforce permissions, [enable
        /// authentication](../kubernetes.md#users-and-roles).
        AuthDisabled,
        /// Enabling authentication would lock out clients that use the Secret `NAME-client-tls`.
        /// Remedy: Create a QuorateUser named `client`, or set `spec.auth.allowMissingClientUser`.
        AuthNeedsClientUser,
        /// Enabling authentication would lock out the operator.
        /// Remedy: Put a certificate with the common name `root` in the Secret
        /// `spec.tls.secretRefs.client`.
        AuthNeedsRoot,
        /// The CA expires before a certificate is due for renewal.
        /// Remedy: Renew the issuer's CA, then the certificate (`cmctl renew`).
        AuthorityEndsFirst,
        /// The CA's key was lost and a rotation has started, or its Secret is being deleted.
        /// Remedy: Before the time in the message, restart clients that read the CA only at startup;
        /// see [Deleted Secrets](../security.md#deleted-secrets).
        AuthorityLost,
        /// One Secret's `ca.crt` lacks the CA that signed another Secret's certificate.
        /// Remedy: Add the CA to `ca.crt` in the Secret that the message specifies.
        AuthorityUnknown,
        /// The backups of every active schedule reach the last revision of a cluster that stops or has stopped.
        /// Remedy: None.
        BackedUp,
        /// The schedule's last full backup failed.
        /// Remedy: Fix the cause in the message. The schedule tries again at its next time.
        BackupFailed,
        /// The schedule's last full backup succeeded.
        /// Remedy: None.
        BackupSucceeded,
        /// Incremental backups lag by more than three intervals and more than 60 s.
        /// Remedy: Check the agent's log, the cluster's health and the backup store.
        Behind,
        /// The ConfigMap in `spec.tls.caBundleRef` has no certificates under the given key.
        /// Remedy: Create the entry, or correct the reference.
        BundleMissing,
        /// A certificate Secret is missing or unusable, or a certificate cannot be generated.
        /// Remedy: Create or restore the Secret that the message specifies; see
        /// [Certificates](../security.md#certificates).
        CertificatesFailed,
        /// cert-manager has not issued a certificate yet.
        /// Remedy: If this persists, check the Certificate, and that the issuer provides `ca.crt`.
        CertificatesPending,
        /// The backups hold the requested state.
        /// Remedy: None.
        Covered,
        /// While the cluster forms, a member rejects the data on its volume.
        /// Remedy: Keep the volume. Read the pod's log, and see [Exit
        /// codes](../troubleshooting.md#exit-codes).
        DataRefused,
        /// The schedule deletes old backups as configured.
        /// Remedy: None.
        Deleted,
        /// The schedule cannot delete old backups from the store.
        /// Remedy: Check the store's delete permission and object locks. The operator retries after
        /// the next backup.
        DeletionRefused,
        /// The adopted volumes hold data of different clusters. The operator stops all members.
        /// Remedy: Set `spec.storage.whenDeleted` to `Retain` and delete the QuorateCluster. Save
        /// and remove the unwanted PVCs, then [adopt its
        /// volumes](../kubernetes.md#recover-a-deleted-cluster) again.
        DifferentStores,
        /// The cluster does not use TLS.
        /// Remedy: None.
        Disabled,
        /// A member cannot write because its disk is full.
        /// Remedy: Raise `spec.storage.size`.
        DiskFull,
        /// A certificate or its CA has expired.
        /// Remedy: Renew the certificate or CA that the message specifies.
        Expired,
        /// A certificate from you or cert-manager, or its CA, expires soon.
        /// Remedy: Renew it before the time in the message.
        Expiring,
        /// The Kubernetes API server denied a request of the operator.
        /// Remedy: Fix the RBAC rule, ResourceQuota or admission policy in the message.
        Forbidden,
        /// An object that the operator needs to create exists and has another owner.
        /// Remedy: Use another name. If a deleted cluster left the object, [adopt its
        /// volumes](../kubernetes.md#recover-a-deleted-cluster). Delete the object only if it is
        /// unused.
        ForeignObject,
        /// A PVC belongs to another cluster with the same name.
        /// Remedy: Use another name, or [adopt its
        /// volumes](../kubernetes.md#recover-a-deleted-cluster).
        ForeignVolume,
        /// Kubernetes is still deleting objects of an earlier cluster with the same name.
        /// Remedy: Wait. If this persists, check those objects' finalizers.
        FormerCluster,
        /// The initial members have not formed the cluster yet.
        /// Remedy: Wait. If this persists, check the pods and PVCs.
        Forming,
        /// On `Imported`: the import is complete. On `Available` and `Ready`: this cluster was the
        /// source of a migration and rejects writes.
        /// Remedy: Point clients to the destination cluster.
        HandedOver,
        /// `spec.hibernated` is true, or `spec.replicas` is 0. The pods stop and the volumes remain.
        /// Remedy: To resume, run `kubectl quorate wake NAME`.
        Hibernated,
        /// The import reports an error. The operator keeps retrying.
        /// Remedy: Fix the cause in the message; see [Migration](../migration.md#into-kubernetes).
        ImportFailed,
        /// The cluster is copying its source and does not serve clients yet.
        /// Remedy: When the copy has caught up, [cut over](../migration.md#into-kubernetes). A
        /// standby needs no action.
        Importing,
        /// The operator cannot parse or apply the spec. A cluster's last valid spec, if any, stays
        /// in effect.
        /// Remedy: Correct the field in the message.
        InvalidSpec,
        /// cert-manager has issued all certificates.
        /// Remedy: None.
        Issued,
        /// An older schedule already takes incremental backups of this cluster into this store.
        /// Remedy: Remove `spec.incremental` from one schedule, or use another store.
        KeptByAnother,
        /// A Kubernetes API request failed, or a reconcile timed out. The operator retries.
        /// Remedy: If this persists, check the API server and the operator's log.
        KubernetesFailed,
        /// A retained PVC of a removed member blocks a scale-out or a storage class change.
        /// Remedy: Delete the PVC that the message specifies. The current members do not use it.
        LeftoverVolume,
        /// A request from the operator to a member failed. The operator retries.
        /// Remedy: If this persists, check the message and the members' logs.
        MemberFailed,
        /// A member's pod cannot be created, scheduled or started.
        /// Remedy: Fix the cause in the message, such as the image, storage class or resources.
        MemberNotStarting,
        /// The members' data differs and no majority agrees, so the cluster rejects requests.
        /// Remedy: See [Corruption checks](../troubleshooting.md#corruption-checks).
        MembersDiffer,
        /// All voters are healthy, but there are fewer than `spec.replicas`.
        /// Remedy: Wait for the members to join. If this persists, check `Progressing` and
        /// `Stalled`.
        MembersMissing,
        /// The cluster has a quorum, but some voters are unhealthy.
        /// Remedy: Check the pods and nodes of the listed members; see [Automatic
        /// repair](../kubernetes.md#automatic-repair).
        MembersUnhealthy,
        /// Another QuorateUser or QuorateRole manages the same name in this cluster.
        /// Remedy: Recreate this object with another `spec.name`, or delete it.
        NameConflict,
        /// The QuorateCluster of a user or role does not exist.
        /// Remedy: Create the cluster, or recreate the object with the correct `clusterRef`.
        NoCluster,
        /// A quorum serves, but the client Service is missing, or no pod is ready.
        /// Remedy: Follow the message. Do not recover the quorum.
        NoEndpoints,
        /// The incremental backups have no full backup to start from, so they cannot be restored yet.
        /// Remedy: Wait for the full backup that the operator takes. If this persists, read `LastBackupSucceeded`.
        NoFullBackup,
        /// The Secret in `spec.passwordSecretRef` is missing or has no password.
        /// Remedy: Add the key `password`, or remove the reference.
        NoPassword,
        /// The operator cannot reach a quorum of members.
        /// Remedy: See the condition `QuorumHealthy`. A running restore or recovery needs no
        /// action.
        NoQuorum,
        /// A role in the user's `spec.roles` does not exist.
        /// Remedy: Create the QuorateRole, or remove the role from the list.
        NoRole,
        /// A quorum recovery cannot reach any member that has data.
        /// Remedy: Bring a member back, or create a task with
        /// `spec.recoverQuorum.slot`.
        NoSurvivor,
        /// The backup's verification could not run. The backup itself may be valid.
        /// Remedy: Fix the cause in the QuorateBackup's message. The operator retries after ten
        /// minutes.
        NotProved,
        /// The cluster is forming, hibernated or resuming, so it does not count as degraded.
        /// Remedy: None.
        NotRunning,
        /// The cluster needs no manual intervention.
        /// Remedy: None.
        NotStalled,
        /// No maintenance is scheduled or pending.
        /// Remedy: None.
        NothingDue,
        /// `spec.bootstrap.fromVolumes` is set, but the PVCs are missing or belong to different
        /// clusters.
        /// Remedy: Follow the message, and see [Recover a deleted
        /// cluster](../kubernetes.md#recover-a-deleted-cluster).
        NothingToTakeUp,
        /// An object that the operator generates is being deleted, but a finalizer holds it.
        /// Remedy: Resolve the finalizer of the object in the message. The operator then creates
        /// the object again.
        ObjectBeingDeleted,
        /// The current operation has been at one step for 30 minutes.
        /// Remedy: Read `status.operation.step`, and check the pod or PVC that it waits for.
        OperationSlow,
        /// Most pods are ready, but the operator cannot reach a quorum. The cluster serves clients.
        /// Remedy: Do not recover the quorum. [Restore the operator's
        /// access](../troubleshooting.md#the-operator-is-locked-out).
        OperatorLockedOut,
        /// No node is known to be critical, but the node or zone of a voter is unknown.
        /// Remedy: Allow the operator to list nodes, and give every node the label
        /// `topology.kubernetes.io/zone`.
        PlacementUnknown,
        /// On a cluster: the members are healthy, but some pods are not ready. On a user or role:
        /// no member is running.
        /// Remedy: If this persists, check the pods' readiness probes and sidecars.
        PodsNotReady,
        /// The cluster uses your certificates, and the operator found no problem with them.
        /// Remedy: None.
        Provided,
        /// A majority of the voters runs in one zone, and the platform has other zones.
        /// Remedy: [Spread the members](../alerts.md#quoratequorumdependsonzone) over three zones.
        QuorumInOneZone,
        /// A majority of voters is unavailable. The operator deletes no volumes.
        /// Remedy: Bring the members back, which loses nothing. Only if their data is permanently
        /// lost, [recover the
        /// quorum](../troubleshooting.md#recover-from-a-lost-quorum-on-kubernetes).
        QuorumLost,
        /// The operator observes no quorum, so it cannot assess fault tolerance.
        /// Remedy: See the condition `Available`.
        QuorumNotObserved,
        /// A majority of the voters runs on one node.
        /// Remedy: [Move a member](../alerts.md#quoratequorumdependsonnode) to another node.
        QuorumOnOneNode,
        /// A quorum serves reads and writes.
        /// Remedy: None.
        QuorumServes,
        /// The quota is larger than a volume, so it cannot prevent a full disk.
        /// Remedy: Raise `spec.storage.size`, or lower `spec.config.quotaBackendBytes`.
        QuotaExceedsVolume,
        /// The quota is no larger than any volume.
        /// Remedy: None.
        QuotaWithinVolume,
        /// On a schedule: the cron expressions are valid. On a restore: the backup passed the
        /// preflight check.
        /// Remedy: None.
        Readable,
        /// A quorum recovery is running. A user or role also reports this during a restore.
        /// Remedy: Wait, and watch the QuorateTask or QuorateRestore.
        Recovering,
        /// The member chosen for a quorum recovery does not start.
        /// Remedy: Read its pod's log, and keep all volumes; see [Exit
        /// codes](../troubleshooting.md#exit-codes).
        RecoveryFailed,
        /// A Secret, PVC, cluster or store that a backup store or schedule references is missing or
        /// incomplete.
        /// Remedy: Create or correct the object in the message.
        ReferenceMissing,
        /// All objects that a backup store or schedule references exist.
        /// Remedy: None. To test access to the storage, take a backup.
        ReferencesResolved,
        /// The Kubernetes API server rejected a generated object, or the cluster rejected a change
        /// to a user or role.
        /// Remedy: Correct the spec, or the admission policy, as the message indicates.
        Refused,
        /// Certificates are due for renewal, but the cluster is paused.
        /// Remedy: Set `spec.paused` to false before they expire.
        RenewalPaused,
        /// A member needs to be replaced, but `spec.repair.mode` is `Manual`.
        /// Remedy: Set the mode to `Auto`, or follow the message.
        RepairIsManual,
        /// Members have different histories, so the operator replaces no running member.
        /// Remedy: Save a snapshot of each side. Then remove the members of one side, or restore a backup.
        HistoryConflict,
        /// A member needs to be replaced, but the other members have no quorum.
        /// Remedy: Bring another member back first.
        RepairNeedsQuorum,
        /// The backup cannot be restored, or the restored member does not start.
        /// Remedy: Fix the cause in the message, and delete a failed Job to retry. To return to the
        /// old data, delete the QuorateRestore.
        RestoreFailed,
        /// The operator is replacing the cluster's data with a backup.
        /// Remedy: Wait, and watch the QuorateRestore.
        Restoring,
        /// The new CA signs certificates. The old CA is still trusted.
        /// Remedy: None.
        Retiring,
        /// A reconcile failed with an error that may be temporary.
        /// Remedy: If this persists, see the condition `Ready`.
        Retrying,
        /// An updated member did not become ready, so the operator updates no other member.
        /// Remedy: Read the member's log, then correct or revert the spec.
        RolloutHalted,
        /// The cluster is not paused.
        /// Remedy: None.
        Running,
        /// A maintenance schedule or `spec.update.window` is invalid.
        /// Remedy: Correct the schedule, duration or time zone in the message.
        ScheduleUnreadable,
        /// Several Secrets were deleted, so running clients are locked out or revocations are lost.
        /// Remedy: Follow the message; see [Deleted Secrets](../security.md#deleted-secrets).
        SecretsLost,
        /// No operation is running, or the cluster is paused.
        /// Remedy: None.
        Settled,
        /// The backups lack a part of the requested state, so the restore starts only with `acceptDataLoss`.
        /// Remedy: Select another state, or accept the loss and check the data before you delete the old volumes.
        Shortfall,
        /// The cluster has one member, so it tolerates no failure.
        /// Remedy: For high availability, set `spec.replicas` to 3.
        SingleMember,
        /// The cluster has a quorum, but tolerates fewer failures because some voters are
        /// unhealthy.
        /// Remedy: Check the pods and nodes of the listed members.
        SomeUnhealthy,
        /// The cluster's `spec.paused` is true, so the operator changes nothing.
        /// Remedy: To resume, set it to false.
        SpecPaused,
        /// The quorum survives the loss of any node. The nodes have no zones, or all have the same.
        /// Remedy: None.
        SpreadOverNodes,
        /// The quorum survives the loss of any node or zone.
        /// Remedy: None.
        SpreadOverZones,
        /// Incremental backups have started, but the store has no backup yet.
        /// Remedy: Wait for the first full backup. If this persists, check the schedule's
        /// QuorateBackups.
        Starting,
        /// Certificates are valid and renewed automatically. No CA rotation is in progress.
        /// Remedy: None.
        Steady,
        /// The quota is exceeded, so the cluster rejects writes that add data.
        /// Remedy: Raise `spec.config.quotaBackendBytes` if the volumes have space, or delete
        /// unneeded keys; see [Quotas](../quotas.md).
        StoreFull,
        /// Incremental backups are stopped because the schedule is suspended or the cluster is
        /// hibernated.
        /// Remedy: To resume, set `spec.suspend` to false or resume the cluster.
        Suspended,
        /// Voters are unhealthy or missing, so the loss of one more node or zone would cost the quorum.
        /// Remedy: Postpone maintenance of the listed nodes. If this persists, see `Degraded`.
        TooFewHealthyVoters,
        /// The operator cannot reach the agent for incremental backups.
        /// Remedy: Check the agent's pod, and that NetworkPolicies let the operator reach it.
        Unreachable,
        /// A backup schedule has an invalid cron expression or time zone.
        /// Remedy: Correct the field in the message.
        Unreadable,
        /// The backup failed the restore's preflight check. The cluster is unchanged.
        /// Remedy: Fix the cause in the message or choose another backup, and create a new
        /// QuorateRestore.
        Unusable,
        /// Some pods or volumes do not match the spec yet.
        /// Remedy: Wait for the rollout or `spec.update.window`. With the strategy `Supervised`,
        /// delete the pods one at a time.
        UpdatePending,
        /// The agent copies changes to the backup store continuously.
        /// Remedy: None.
        UpToDate,
        /// The restored backup is corrupt or does not match its recorded values.
        /// Remedy: Do not rely on this backup. Take and [verify](../backup.md#verification) a new
        /// one.
        VerificationFailed,
        /// A test restore of the backup succeeded.
        /// Remedy: None.
        Verified,
        /// The backup is complete, and its verification is running.
        /// Remedy: Wait.
        Verifying,
        /// The store's volume is `ReadWriteOncePod`, so the agent for incremental backups would
        /// block full backups.
        /// Remedy: Use a volume with another access mode.
        VolumeForOnePod,
        /// A pod cannot be scheduled because no node matches its volume's node affinity.
        /// Remedy: Bring the node back. If its disk is permanently lost, add the label in the
        /// message to the chart value `volumeNodeLabels`.
        VolumeNodeUnknown,
        /// A volume cannot be expanded or moved to another storage class.
        /// Remedy: Follow the message, or revert the change; see [Change
        /// storage](../kubernetes.md#change-storage).
        VolumeRefused,
        /// A store of volume snapshots does not support incremental backups.
        /// Remedy: Remove `spec.incremental`, or use another type of store.
        VolumeSnapshots,
        /// A joining member has no disk space for a copy of the store.
        /// Remedy: Raise `spec.storage.size`, or free space on the member's disk.
        VolumeTooSmall,
        /// A member's PVC is deleted or lost, and its data exists only until its pod stops.
        /// Remedy: Do not stop the pods. Follow the
        /// [rescue](../troubleshooting.md#volume-claims-are-being-deleted).
        VolumesBeingDeleted,
        /// The adopted or restored volumes of a new cluster hold no data.
        /// Remedy: Restore the volumes. To start without their data, delete the QuorateCluster and
        /// its PVCs, and create it again without `fromVolumes`.
        VolumesEmpty,
        /// Maintenance, a backup or incremental backups wait for a prerequisite.
        /// Remedy: If this persists, fix the cause in the message.
        Waiting,
        /// The members keep running until the backups reach their last revision.
        /// Remedy: Stop the clients, and wait. If this persists, check the schedule's conditions.
        WaitingForBackups,
        /// The members are starting after hibernation.
        /// Remedy: Wait.
        Waking,
        /// The backups of a stopped cluster lack its last writes, or its last revision is unknown.
        /// Remedy: Repair the backups, wake the cluster, and hibernate it again.
        WritesNotBackedUp,
        /// A quorum recovery would lose writes that an unreachable member or the backups hold.
        /// Remedy: Bring that member back, or restore the backups. To accept the loss, create a task with
        /// `spec.recoverQuorum.slot`.
        WritesWouldBeLost,
    }

    /// The reason of an event that is not also the reason of a condition.
    EventReason {
        /// A schedule skipped a backup because the previous backup is unfinished.
        /// Remedy: Check the unfinished QuorateBackup, or lengthen the schedule's interval.
        BackupSkipped,
        /// A user's Secret was deleted or emptied, and the operator generated new credentials.
        /// Remedy: Restart the clients that use this Secret.
        CredentialsReplaced,
        /// The cluster has formed. The message contains its ID.
        /// Remedy: None.
        Formed,
        /// The NOSPACE alarm is cleared, and the cluster accepts writes again.
        /// Remedy: None.
        SpaceHealed,
        /// A QuorateTask or QuorateRestore failed or was canceled.
        /// Remedy: Read the message. To retry, create a new task or restore.
        TaskFailed,
        /// A QuorateTask or QuorateRestore succeeded.
        /// Remedy: None.
        TaskSucceeded,
        /// A deleted cluster kept its volumes despite `whenDeleted: Delete`, because they may hold writes without a backup.
        /// Remedy: [Recover the cluster](../kubernetes.md#recover-a-deleted-cluster), or delete its PVCs.
        VolumesKept,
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
