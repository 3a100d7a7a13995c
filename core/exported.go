package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/counters"
	"github.com/understudy-mq/understudy/core/internal/listing"
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/restoreplan"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/internal/streamcopy"
	"github.com/understudy-mq/understudy/core/internal/system"
)

// The types of internal packages that are part of core's API. They are documented there.
type (
	Confirm       = policies.Confirm     // a vhost's policy for confirms under replication
	ConfirmMode   = policies.ConfirmMode // how confirms wait for the standby
	Sampling      = policies.Sampling    // which messages are traced
	SessionPolicy = policies.Session     // the session settings that policies give a connection
	Death         = annotation.Death     // an entry of x-death

	Counters         = counters.Counters
	QueueCounters    = counters.QueueCounters
	ExchangeCounters = counters.ExchangeCounters
	Buried           = counters.DeadLettered
	DeadLetters      = counters.DeadLetters
	Traffic          = counters.Traffic
	QueueKind        = counters.QueueKind

	StreamNext    = streamcopy.End
	StreamSegment = streamcopy.Segment
	StreamPart    = streamcopy.Part

	StreamInfo   = listing.StreamInfo
	ConsumerInfo = listing.ConsumerInfo
	ReadingInfo  = listing.ReadingInfo
	NodeInfo     = listing.NodeInfo
	BindingInfo  = listing.BindingInfo
	VhostInfo    = listing.VhostInfo
	ExchangeInfo = listing.ExchangeInfo
	Selection    = listing.Selection

	Salvage       = restoreplan.Plan
	SalvageCounts = restoreplan.Counts
	SalvageStore  = restoreplan.Store

	UserInfo            = system.UserInfo
	PermissionInfo      = system.PermissionInfo
	TopicPermissionInfo = system.TopicPermissionInfo
	RegisteredVhost     = system.RegisteredVhost
	ParameterInfo       = system.ParameterInfo
	SystemChange        = system.Change
)

// The constants of internal packages that are part of core's API.
const (
	ConfirmAsync   = policies.ConfirmAsync
	ConfirmBounded = policies.ConfirmBounded
	ConfirmSync    = policies.ConfirmSync

	OfAll        = listing.OfAll
	OfQueue      = listing.OfQueue
	OfExchange   = listing.OfExchange
	ToExchange   = listing.ToExchange
	OfConnection = listing.OfConnection
	OfChannel    = listing.OfChannel
	OfNamed      = listing.OfNamed
	OfUser       = listing.OfUser

	QueueClassic        = counters.QueueClassic
	QueueQuorum         = counters.QueueQuorum
	QueueStream         = counters.QueueStream
	QueueReplies        = counters.QueueReplies
	QueueKinds          = counters.QueueKinds
	StrategyDisabled    = counters.StrategyDisabled
	StrategyAtMostOnce  = counters.StrategyLossy
	StrategyAtLeastOnce = counters.StrategyLossless
	Strategies          = counters.Strategies

	ArgumentSelection    = positions.ArgumentSelection
	ArgumentNoLocal      = settings.ArgumentNoLocal
	ArgumentPresettled   = settings.ArgumentPresettled
	DefaultDeliveryLimit = settings.DefaultDeliveryLimit

	ParameterProtected = system.ParameterProtected
	ParameterRestored  = system.ParameterRestored
	ParameterSites     = system.ParameterSites
	ParameterAudit     = system.ParameterAudit
	ParameterTracing   = system.ParameterTracing
)

// SizeBounds are the upper bounds of the buckets of Counters.Sizes, in bytes.
var SizeBounds = counters.SizeBounds

// Risen returns a counter's increase, or its current value if it was reset in between.
func Risen(now, earlier uint64) uint64 { return counters.Risen(now, earlier) }

// ParseSampling parses "follow", "off", or a fraction such as 0.01.
func ParseSampling(text string) (s Sampling, ok bool) { return policies.ParseSampling(text) }

// CheckReplicationMode returns an error unless a field table is a valid entry.ReplicationMode.Definition.
func CheckReplicationMode(definition []byte) error { return policies.CheckMode(definition) }

// SplitArgumentsAt returns a queue's arguments without those that a feature level refuses, and the names of those.
func SplitArgumentsAt(level uint64, arguments []byte) ([]byte, []string) {
	return settings.SplitArguments(level, arguments)
}
