package health

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// settle is how long most failed health checks must last before they are reported as problems. It
// is longer than an election, a reconnect or an exchange of health reports between nodes.
const settle = 3 * time.Second

// kind says when the findings with one problem id are reported, and how those of several nodes are
// merged. With the zero value they are reported at once, by every node; an unknown id from a newer
// release is treated that way.
type kind struct {
	delay time.Duration // how long a finding must last before it is a problem
	// ownView is set if each node checks for the problem itself, and ignores other nodes' reports of
	// it.
	ownView bool
	// common is set if several nodes' reports of the problem are merged into one, even if their
	// details differ.
	common        bool
	alike         bool // findings of several nodes are merged if their details are equal
	criticalOnAll bool // a warning unless every answering node has it
	canWait       bool // it harms nobody at present, and is listed last
	acceptable    bool // the operator may declare it intended
	relayed       bool // the problem is sent to the other cluster of a pair

	explains       []string // the ids of this problem's symptoms, on any node
	explainsOnNode []string // symptoms on the nodes that the problem names
}

var (
	// unreplicated lists the problems that are hidden when another problem explains why replication
	// has stopped.
	unreplicated = []string{api.ProblemStandbyAbsent, api.ProblemStandbyLagging, api.ProblemPrimaryUnreachable}
	unconfirmed  = slices.Concat(unreplicated, []string{api.ProblemLinkRefused})
	unready      = []string{api.ProblemNotReady}
)

var kinds = map[string]kind{
	api.ProblemNodeSilent: {delay: 2 * time.Second, ownView: true, relayed: true},
	api.ProblemPartition:  {delay: settle, ownView: true, relayed: true, explainsOnNode: unready},
	api.ProblemNotReady:   {delay: 5 * time.Second, ownView: true, relayed: true},
	api.ProblemNoLeader: {delay: settle, ownView: true, relayed: true, explains: []string{
		api.ProblemNodeSilent, api.ProblemPartition, api.ProblemNotReady, api.ProblemStandbyLagging,
		api.ProblemBridge, api.ProblemBridgeWaits, api.ProblemReplicaIncomplete,
	}},
	api.ProblemReplicaBehind: {
		delay: 10 * time.Second, relayed: true, explainsOnNode: []string{api.ProblemNotReady, api.ProblemReplicaIncomplete},
	},
	api.ProblemReplicaIncomplete: {delay: settle, relayed: true, explainsOnNode: unready},
	api.ProblemGroupQuorum: {
		delay: settle, ownView: true, relayed: true,
		explains:       []string{api.ProblemNotReady, api.ProblemStandbyLagging, api.ProblemReplicaIncomplete},
		explainsOnNode: []string{api.ProblemNodeSilent},
	},
	api.ProblemVhostFull:     {},
	api.ProblemSecondCluster: {explainsOnNode: []string{api.ProblemAlone}},
	api.ProblemNodeExcluded: {delay: settle, relayed: true, explainsOnNode: []string{
		api.ProblemNodeSilent, api.ProblemPartition, api.ProblemNotReady, api.ProblemGroupStopped, api.ProblemStandbyLagging,
		api.ProblemReplicaIncomplete,
	}},
	api.ProblemGroupStopped:   {common: true, relayed: true, explainsOnNode: unready},
	api.ProblemGroupStalled:   {common: true, relayed: true, explainsOnNode: []string{api.ProblemNotReady, api.ProblemStandbyLagging}},
	api.ProblemMemory:         {relayed: true},
	api.ProblemDisk:           {relayed: true},
	api.ProblemCPUStarved:     {relayed: true, explainsOnNode: unready},
	api.ProblemNetworkSlow:    {relayed: true, explainsOnNode: unready},
	api.ProblemStandbySlow:    {relayed: true, acceptable: true},
	api.ProblemDiskSlow:       {relayed: true, explainsOnNode: unready},
	api.ProblemDiskDamaged:    {relayed: true},
	api.ProblemFileUnreadable: {},
	api.ProblemDiskRepaired:   {canWait: true},
	api.ProblemReadOnly: {relayed: true, explainsOnNode: []string{
		api.ProblemNotReady, api.ProblemDisk, api.ProblemGroupStalled, api.ProblemStandbyLagging, api.ProblemHold,
	}},
	api.ProblemClockSkew:   {delay: settle, relayed: true},
	api.ProblemClusterTime: {delay: settle},
	api.ProblemPeerAddress: {},
	api.ProblemAlone:       {},
	api.ProblemStreamLost:  {},
	api.ProblemPanic:       {},
	api.ProblemTaskFailing: {canWait: true},

	api.ProblemMemoryFilling: {acceptable: true, relayed: true},
	api.ProblemDiskFilling:   {acceptable: true, relayed: true},

	api.ProblemFewReplicas:  {delay: 8 * time.Second, ownView: true, relayed: true},
	api.ProblemUnpromoted:   {delay: 5 * time.Second, ownView: true, acceptable: true},
	api.ProblemTwoVoters:    {delay: 8 * time.Second, ownView: true, acceptable: true},
	api.ProblemSharedHost:   {delay: settle, ownView: true, acceptable: true, relayed: true},
	api.ProblemRuleUnmet:    {delay: settle, ownView: true, acceptable: true},
	api.ProblemMoveStuck:    {ownView: true},
	api.ProblemDrainBlocked: {delay: settle, ownView: true},
	api.ProblemWritesLost:   {common: true, relayed: true, acceptable: true},

	api.ProblemVhostDataMissing: {ownView: true, relayed: true},

	api.ProblemBridge:         {delay: 8 * time.Second},
	api.ProblemBridgeWaits:    {delay: 5 * time.Second},
	api.ProblemSetAside:       {},
	api.ProblemStranded:       {},
	api.ProblemMigrationHarms: {},
	api.ProblemWorkLimit:      {},
	api.ProblemLimitReached:   {},
	api.ProblemShortTTL:       {common: true, acceptable: true},
	api.ProblemSharedID:       {common: true, acceptable: true},
	api.ProblemRedelivery:     {common: true, acceptable: true},
	api.ProblemLettersWait:    {common: true, acceptable: true, canWait: true},
	api.ProblemOvertaken:      {acceptable: true, canWait: true},
	api.ProblemQueuePaused:    {common: true, acceptable: true, canWait: true},
	api.ProblemIgnored:        {common: true, acceptable: true, canWait: true},
	api.ProblemBackupStale:    {delay: 2 * time.Second, explains: []string{api.ProblemBackupEnded}},

	api.ProblemBackupUnverified: {delay: 2 * time.Second},

	api.ProblemLoginBackend: {common: true},
	api.ProblemCertificate:  {alike: true, canWait: true},
	api.ProblemRabbitMQ:     {alike: true, canWait: true},
	api.ProblemVersions:     {delay: 7 * 24 * time.Hour, ownView: true, canWait: true},
	api.ProblemGuest:        {ownView: true, canWait: true, acceptable: true},
	api.ProblemWeakPassword: {common: true, canWait: true, acceptable: true},
	api.ProblemWeakSecret:   {common: true, canWait: true, acceptable: true},
	api.ProblemPlainPort:    {common: true, canWait: true, acceptable: true},

	api.ProblemNotEncrypted:  {delay: settle, acceptable: true},
	api.ProblemEncryptionKey: {delay: settle},

	api.ProblemStandbyAbsent:      {delay: settle},
	api.ProblemPrimaryUnreachable: {delay: settle, common: true, criticalOnAll: true, explainsOnNode: []string{api.ProblemStandbyLagging}},
	api.ProblemLinkRefused:        {delay: settle, common: true, explains: unreplicated},
	api.ProblemStandbyLagging:     {delay: 2 * time.Second, common: true},
	api.ProblemLinkHalted:         {common: true, relayed: true, explains: unconfirmed},
	api.ProblemHold:               {common: true},
	api.ProblemStandbyUnhealthy:   {delay: time.Second},
	api.ProblemPrimaryUnhealthy:   {delay: time.Second},
	api.ProblemConfirmsBlocked:    {delay: settle, relayed: true, explains: unconfirmed},
	api.ProblemStandbyUnfit:       {delay: 10 * time.Second},
	api.ProblemSidecarStranded:    {delay: 10 * time.Second, relayed: true, acceptable: true},
	api.ProblemSettingsNotInForce: {delay: 10 * time.Second, acceptable: true},
	api.ProblemBackupEnded:        {delay: 10 * time.Second, acceptable: true},
	api.ProblemAsyncVhosts:        {common: true, relayed: true, acceptable: true},
	api.ProblemConfirmsDegraded:   {delay: settle, relayed: true, explains: unconfirmed},
	api.ProblemFenced:             {delay: settle, relayed: true},
	api.ProblemLostTail:           {delay: settle, explains: []string{api.ProblemFenced, api.ProblemStandbyAbsent}},
	api.ProblemExposed:            {delay: settle, ownView: true, explains: []string{api.ProblemConfirmsDegraded}},
	api.ProblemFailoverPaused:     {ownView: true},
	api.ProblemWitnessSilent:      {delay: settle, common: true, relayed: true},
	api.ProblemWitnessRewound:     {common: true, relayed: true},
	api.ProblemRejoinBlocked:      {delay: settle, ownView: true, explains: []string{api.ProblemStandbyAbsent}},
	api.ProblemLostTailFile:       {common: true, acceptable: true},
	api.ProblemCopyOfPair:         {ownView: true, acceptable: true},
	api.ProblemOtherSite: {delay: settle, ownView: true, explains: slices.Concat(unconfirmed, unready, []string{
		api.ProblemConfirmsBlocked, api.ProblemConfirmsDegraded, api.ProblemUnpromoted,
	})},
	api.ProblemStandbyAhead: {delay: time.Second, explains: slices.Concat(unconfirmed, unready, []string{
		api.ProblemConfirmsBlocked, api.ProblemConfirmsDegraded, api.ProblemLinkHalted, api.ProblemExposed, api.ProblemHold,
		api.ProblemStandbyUnhealthy, api.ProblemPrimaryUnhealthy,
	})},
	api.ProblemSplitBrain: {explains: slices.Concat(unconfirmed, []string{
		api.ProblemLostTail, api.ProblemConfirmsBlocked, api.ProblemConfirmsDegraded,
	})},
}

// explains reports whether p is only a symptom of cause.
func explains(cause, p *api.Problem) bool {
	k := kinds[cause.ID]
	named := func(node string) bool { return slices.Contains(cause.Nodes, node) }
	switch {
	case slices.Contains(k.explains, p.ID):
		return true
	case !slices.Contains(k.explainsOnNode, p.ID) || len(p.Nodes) == 0:
		return false
	case p.ID == api.ProblemPartition: // a partition names the nodes on both sides
		return slices.ContainsFunc(p.Nodes, named)
	}
	return !slices.ContainsFunc(p.Nodes, func(node string) bool { return !named(node) })
}
