package effect

// Step is one event in the life of a traced message, for one node to report.
type Step struct {
	Kind    StepKind
	Node    uint64 // the reporting node: the client's, or the leader
	Trace   string // entry.Publish.Trace
	Vhost   string
	Queue   string // "" if no queue is involved, or it was deleted
	QueueID uint32
	Number  uint64 // the message's number
	Origin  uint64 // identifies the publish or dead-lettering that created the message
	Attempt uint32 // number of the queue's latest delivery of the message, 0 for none
	Tag     uint64 // of the delivery that was settled
	Queues  uint32 // for StepPublished and StepDeadLettered: the number of destination queues
	Letter  uint64 // of StepDeadLettered: Origin of the new message
	Fault   Fault
	// Multiple says that the delivery was settled by a command that covered all deliveries up to a
	// tag.
	Multiple bool
	// Generation is how often the cluster was promoted.
	Generation uint64
	Stamp      int64 // the entry's timestamp, Unix ms
	Applied    int64 // Unix ns; the receiver of the effects sets it before sharing the step
}

// StepKind is the kind of event in a traced message's life.
type StepKind uint8

// The kinds of event in a traced message's life.
const (
	StepPublished StepKind = iota
	StepDelivered
	StepAccepted
	StepRejected
	StepReturned // requeued
	StepExpired
	StepDropped
	StepDeadLettered
	StepReplicated // a standby has applied the publish; Node is 0, meaning the standby's leader
)

// Fault is the cause of a failure in a traced message's life, as OpenTelemetry's error.type. It
// is "" on success.
type Fault string

// The causes of failure.
const (
	FaultNoRoute       Fault = "no-route" // a mandatory message was unroutable
	FaultQueueFull     Fault = "queue-full"
	FaultDeliveryLimit Fault = "delivery-limit"
	FaultLate          Fault = "consumer-timeout"
	FaultConnection    Fault = "connection-lost"
	FaultNode          Fault = "node-down"
)
