package wire

import "github.com/understudy-mq/understudy/core/message/amqp10"

// Defaults of the specification.
const (
	uintMax          = 1<<32 - 1
	settleModeMixed  = 2
	expirySessionEnd = amqp10.Symbol("session-end")
)

// Code implements Composite.
func (*Open) Code() Code { return CodeOpen }

func (x *Open) fields(f *fields) {
	f.text("container-id", &x.ContainerID, true)
	f.text("hostname", &x.Hostname, false)
	f.uintOr("max-frame-size", &x.MaxFrameSize, false, uintMax)
	f.ushort("channel-max", &x.ChannelMax, 1<<16-1)
	f.option("idle-time-out", &x.IdleTimeOut)
	f.symbols("outgoing-locales", &x.OutgoingLocales)
	f.symbols("incoming-locales", &x.IncomingLocales)
	f.symbols("offered-capabilities", &x.OfferedCapabilities)
	f.symbols("desired-capabilities", &x.DesiredCapabilities)
	f.table("properties", &x.Properties)
}

// Code implements Composite.
func (*Begin) Code() Code { return CodeBegin }

func (x *Begin) fields(f *fields) {
	f.optionalUshort("remote-channel", &x.RemoteChannel)
	f.uint("next-outgoing-id", &x.NextOutgoingID)
	f.uint("incoming-window", &x.IncomingWindow)
	f.uint("outgoing-window", &x.OutgoingWindow)
	f.uintOr("handle-max", &x.HandleMax, false, uintMax)
	f.symbols("offered-capabilities", &x.OfferedCapabilities)
	f.symbols("desired-capabilities", &x.DesiredCapabilities)
	f.table("properties", &x.Properties)
}

// Code implements Composite.
func (*Attach) Code() Code { return CodeAttach }

func (x *Attach) fields(f *fields) {
	f.text("name", &x.Name, true)
	f.uint("handle", &x.Handle)
	f.bool("role", &x.Receiver, true)
	f.ubyte("snd-settle-mode", &x.SenderSettleMode, false, settleModeMixed)
	f.ubyte("rcv-settle-mode", &x.ReceiverSettleMode, false, 0)
	f.value("source", &x.Source)
	f.value("target", &x.Target)
	f.value("unsettled", &x.Unsettled)
	f.bool("incomplete-unsettled", &x.IncompleteUnsettled, false)
	f.option("initial-delivery-count", &x.InitialDeliveryCount)
	f.ulong("max-message-size", &x.MaxMessageSize)
	f.symbols("offered-capabilities", &x.OfferedCapabilities)
	f.symbols("desired-capabilities", &x.DesiredCapabilities)
	f.table("properties", &x.Properties)
}

// Code implements Composite.
func (*Flow) Code() Code { return CodeFlow }

func (x *Flow) fields(f *fields) {
	f.option("next-incoming-id", &x.NextIncomingID)
	f.uint("incoming-window", &x.IncomingWindow)
	f.uint("next-outgoing-id", &x.NextOutgoingID)
	f.uint("outgoing-window", &x.OutgoingWindow)
	f.option("handle", &x.Handle)
	f.option("delivery-count", &x.DeliveryCount)
	f.option("link-credit", &x.LinkCredit)
	f.option("available", &x.Available)
	f.bool("drain", &x.Drain, false)
	f.bool("echo", &x.Echo, false)
	f.value("properties", &x.Properties)
}

// Code implements Composite.
func (*Transfer) Code() Code { return CodeTransfer }

func (x *Transfer) fields(f *fields) {
	f.uint("handle", &x.Handle)
	f.option("delivery-id", &x.DeliveryID)
	f.binary("delivery-tag", &x.DeliveryTag, false)
	f.option("message-format", &x.MessageFormat)
	f.bool("settled", &x.Settled, false)
	f.bool("more", &x.More, false)
	f.value("rcv-settle-mode", &x.ReceiverSettleMode)
	f.value("state", &x.State)
	f.bool("resume", &x.Resume, false)
	f.bool("aborted", &x.Aborted, false)
	f.bool("batchable", &x.Batchable, false)
}

// Code implements Composite.
func (*Disposition) Code() Code { return CodeDisposition }

func (x *Disposition) fields(f *fields) {
	f.bool("role", &x.Receiver, true)
	f.uint("first", &x.First)
	f.option("last", &x.Last)
	f.bool("settled", &x.Settled, false)
	f.value("state", &x.State)
	f.bool("batchable", &x.Batchable, false)
}

// Code implements Composite.
func (*Detach) Code() Code { return CodeDetach }

func (x *Detach) fields(f *fields) {
	f.uint("handle", &x.Handle)
	f.bool("closed", &x.Closed, false)
	f.value("error", &x.Error)
}

// Code implements Composite.
func (*End) Code() Code { return CodeEnd }

func (x *End) fields(f *fields) { f.value("error", &x.Error) }

// Code implements Composite.
func (*Close) Code() Code { return CodeClose }

func (x *Close) fields(f *fields) { f.value("error", &x.Error) }

// Code implements Composite.
func (*Error) Code() Code { return CodeError }

func (x *Error) fields(f *fields) {
	f.symbol("condition", &x.Condition, true)
	f.text("description", &x.Description, false)
	f.table("info", &x.Info)
}

// Code implements Composite.
func (*Received) Code() Code { return CodeReceived }

func (x *Received) fields(f *fields) {
	f.uint("section-number", &x.SectionNumber)
	f.ulong("section-offset", &x.SectionOffset)
}

// Code implements Composite.
func (*Accepted) Code() Code { return CodeAccepted }

func (*Accepted) fields(*fields) {}

// Code implements Composite.
func (*Rejected) Code() Code { return CodeRejected }

func (x *Rejected) fields(f *fields) { f.value("error", &x.Error) }

// Code implements Composite.
func (*Released) Code() Code { return CodeReleased }

func (*Released) fields(*fields) {}

// Code implements Composite.
func (*Modified) Code() Code { return CodeModified }

func (x *Modified) fields(f *fields) {
	f.bool("delivery-failed", &x.DeliveryFailed, false)
	f.bool("undeliverable-here", &x.UndeliverableHere, false)
	f.value("message-annotations", &x.MessageAnnotations)
}

// Code implements Composite.
func (*Source) Code() Code { return CodeSource }

func (x *Source) fields(f *fields) {
	f.value("address", &x.Address)
	f.uintOr("durable", &x.Durable, false, 0)
	f.policy(&x.ExpiryPolicy)
	f.uintOr("timeout", &x.Timeout, false, 0)
	f.bool("dynamic", &x.Dynamic, false)
	f.value("dynamic-node-properties", &x.DynamicNodeProperties)
	f.symbol("distribution-mode", &x.DistributionMode, false)
	f.table("filter", &x.Filter)
	f.value("default-outcome", &x.DefaultOutcome)
	f.symbols("outcomes", &x.Outcomes)
	f.symbols("capabilities", &x.Capabilities)
}

// Code implements Composite.
func (*Target) Code() Code { return CodeTarget }

func (x *Target) fields(f *fields) {
	f.value("address", &x.Address)
	f.uintOr("durable", &x.Durable, false, 0)
	f.policy(&x.ExpiryPolicy)
	f.uintOr("timeout", &x.Timeout, false, 0)
	f.bool("dynamic", &x.Dynamic, false)
	f.value("dynamic-node-properties", &x.DynamicNodeProperties)
	f.symbols("capabilities", &x.Capabilities)
}

// policy encodes or decodes an expiry-policy, whose default is session-end.
func (f *fields) policy(x *amqp10.Symbol) {
	f.symbol("expiry-policy", x, false)
	if !f.encoding && *x == "" {
		*x = expirySessionEnd
	}
}

// Code implements Composite.
func (*Coordinator) Code() Code { return CodeCoordinator }

func (x *Coordinator) fields(f *fields) { f.symbols("capabilities", &x.Capabilities) }

// Code implements Composite.
func (*Declare) Code() Code { return CodeDeclare }

func (x *Declare) fields(f *fields) { f.value("global-id", &x.GlobalID) }

// Code implements Composite.
func (*Discharge) Code() Code { return CodeDischarge }

func (x *Discharge) fields(f *fields) {
	f.binary("txn-id", &x.TransactionID, true)
	f.bool("fail", &x.Fail, false)
}

// Code implements Composite.
func (*Declared) Code() Code { return CodeDeclared }

func (x *Declared) fields(f *fields) { f.binary("txn-id", &x.TransactionID, true) }

// Code implements Composite.
func (*TransactionalState) Code() Code { return CodeTransactionalState }

func (x *TransactionalState) fields(f *fields) {
	f.binary("txn-id", &x.TransactionID, true)
	f.value("outcome", &x.Outcome)
}

// Code implements Composite.
func (*Mechanisms) Code() Code { return CodeMechanisms }

func (x *Mechanisms) fields(f *fields) { f.symbols("sasl-server-mechanisms", &x.Names) }

// Code implements Composite.
func (*Init) Code() Code { return CodeInit }

func (x *Init) fields(f *fields) {
	f.symbol("mechanism", &x.Mechanism, true)
	f.binary("initial-response", &x.Response, false)
	f.text("hostname", &x.Hostname, false)
}

// Code implements Composite.
func (*Challenge) Code() Code { return CodeChallenge }

func (x *Challenge) fields(f *fields) { f.binary("challenge", &x.Challenge, true) }

// Code implements Composite.
func (*Response) Code() Code { return CodeResponse }

func (x *Response) fields(f *fields) { f.binary("response", &x.Response, true) }

// Code implements Composite.
func (*Outcome) Code() Code { return CodeOutcome }

func (x *Outcome) fields(f *fields) {
	f.ubyte("code", &x.Result, true, 0)
	f.binary("additional-data", &x.AdditionalData, false)
}
