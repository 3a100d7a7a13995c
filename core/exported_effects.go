package core

import "github.com/understudy-mq/understudy/core/internal/effect"

// The types of package effect, which documents them.
type (
	SubscriberState = effect.SubscriberState
	EffectKind      = effect.EffectKind
	Effect          = effect.Effect
	Content         = effect.Content
	Extra           = effect.Extra
	Code            = effect.Code
	SessionState    = effect.SessionState
	SessionStatus   = effect.SessionStatus
	ChannelStatus   = effect.ChannelStatus
	PublisherStatus = effect.PublisherStatus
	Step            = effect.Step
	StepKind        = effect.StepKind
	Fault           = effect.Fault
	Attached        = effect.Attached
	NodeChange      = effect.NodeChange
	Reading         = effect.Reading
	Resumption      = effect.Resumption
	ResumedChannel  = effect.ResumedChannel
	ResumedConsumer = effect.ResumedConsumer
)

// The constants of package effect.
const (
	EffectNone              = effect.EffectNone
	EffectReply             = effect.EffectReply
	EffectRefused           = effect.EffectRefused
	EffectAttached          = effect.EffectAttached
	EffectDetached          = effect.EffectDetached
	EffectStatus            = effect.EffectStatus
	EffectConfirmed         = effect.EffectConfirmed
	EffectNacked            = effect.EffectNacked
	EffectReturned          = effect.EffectReturned
	EffectDelivered         = effect.EffectDelivered
	EffectGot               = effect.EffectGot
	EffectGetEmpty          = effect.EffectGetEmpty
	EffectConsumerCancelled = effect.EffectConsumerCancelled
	EffectNode              = effect.EffectNode
	EffectLink              = effect.EffectLink
	EffectActive            = effect.EffectActive
	EffectPublished         = effect.EffectPublished
	EffectReading           = effect.EffectReading
	EffectBrowsed           = effect.EffectBrowsed
	EffectTimedOut          = effect.EffectTimedOut
	CodeOK                  = effect.CodeOK
	CodeContentTooLarge     = effect.CodeContentTooLarge
	CodeNoRoute             = effect.CodeNoRoute
	CodeAccessRefused       = effect.CodeAccessRefused
	CodeNotFound            = effect.CodeNotFound
	CodeResourceLocked      = effect.CodeResourceLocked
	CodePreconditionFailed  = effect.CodePreconditionFailed
	CodeConnectionForced    = effect.CodeConnectionForced
	CodeInvalidPath         = effect.CodeInvalidPath
	CodeFrameError          = effect.CodeFrameError
	CodeSyntaxError         = effect.CodeSyntaxError
	CodeCommandInvalid      = effect.CodeCommandInvalid
	CodeChannelError        = effect.CodeChannelError
	CodeUnexpectedFrame     = effect.CodeUnexpectedFrame
	CodeResourceError       = effect.CodeResourceError
	CodeNotAllowed          = effect.CodeNotAllowed
	CodeNotImplemented      = effect.CodeNotImplemented
	CodeInternalError       = effect.CodeInternalError
	StateNew                = effect.StateNew
	StateResumed            = effect.StateResumed
	StateTakenOver          = effect.StateTakenOver
	StepPublished           = effect.StepPublished
	StepDelivered           = effect.StepDelivered
	StepAccepted            = effect.StepAccepted
	StepRejected            = effect.StepRejected
	StepReturned            = effect.StepReturned
	StepExpired             = effect.StepExpired
	StepDropped             = effect.StepDropped
	StepDeadLettered        = effect.StepDeadLettered
	StepReplicated          = effect.StepReplicated
	FaultNoRoute            = effect.FaultNoRoute
	FaultQueueFull          = effect.FaultQueueFull
	FaultDeliveryLimit      = effect.FaultDeliveryLimit
	FaultLate               = effect.FaultLate
	FaultConnection         = effect.FaultConnection
	FaultNode               = effect.FaultNode
)
