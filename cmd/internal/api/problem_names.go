package api

// Problems that docs/troubleshooting.md explains.
const (
	ProblemPanic          = "panic"
	ProblemGroupStalled   = "group-stalled"
	ProblemTaskFailing    = "task-failing"
	ProblemDiskSlow       = "disk-slow"
	ProblemCPUStarved     = "cpu-starved"
	ProblemNetworkSlow    = "network-slow"
	ProblemStandbySlow    = "standby-slow"
	ProblemDiskDamaged    = "disk-damaged"
	ProblemFileUnreadable = "file-unreadable"
	ProblemDiskRepaired   = "disk-repaired"

	ProblemGroupQuorum   = "group-without-quorum"
	ProblemReplicaBehind = "replica-behind"
	ProblemFewReplicas   = "too-few-replicas"
	ProblemUnpromoted    = "node-not-promoted"
	ProblemSharedHost    = "shared-host"
	ProblemTwoVoters     = "two-nodes"
	ProblemRuleUnmet     = "rule-unmet"
	ProblemMoveStuck     = "move-stuck"
	ProblemDrainBlocked  = "drain-blocked"
	ProblemWritesLost    = "recent-writes-lost"

	ProblemReplicaIncomplete = "replica-incomplete"
	ProblemVhostDataMissing  = "vhost-data-missing"

	ProblemMemoryFilling = "memory-filling"
	ProblemDiskFilling   = "disk-filling"
)
