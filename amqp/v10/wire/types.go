package wire

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// The format codes (constructors) of the field types.
const (
	null       = 0x40
	yes        = 0x41
	no         = 0x42
	boolean    = 0x56
	smallUlong = 0x53
	emptyList  = 0x45
	smallList  = 0xc0
	bigList    = 0xd0

	ubyteCodes  = "\x50"
	ushortCodes = "\x60"
	uintCodes   = "\x43\x52\x70"
	ulongCodes  = "\x44\x53\x80"
	binaryCodes = "\xa0\xb0"
	stringCodes = "\xa1\xb1"
	symbolCodes = "\xa3\xb3"
)

// The composite types.
const (
	CodeOpen               Code = 0x10
	CodeBegin              Code = 0x11
	CodeAttach             Code = 0x12
	CodeFlow               Code = 0x13
	CodeTransfer           Code = 0x14
	CodeDisposition        Code = 0x15
	CodeDetach             Code = 0x16
	CodeEnd                Code = 0x17
	CodeClose              Code = 0x18
	CodeError              Code = 0x1d
	CodeReceived           Code = 0x23
	CodeAccepted           Code = 0x24
	CodeRejected           Code = 0x25
	CodeReleased           Code = 0x26
	CodeModified           Code = 0x27
	CodeSource             Code = 0x28
	CodeTarget             Code = 0x29
	CodeCoordinator        Code = 0x30
	CodeDeclare            Code = 0x31
	CodeDischarge          Code = 0x32
	CodeDeclared           Code = 0x33
	CodeTransactionalState Code = 0x34
	CodeMechanisms         Code = 0x40
	CodeInit               Code = 0x41
	CodeChallenge          Code = 0x42
	CodeResponse           Code = 0x43
	CodeOutcome            Code = 0x44
)

// codes maps symbolic descriptors to their numeric codes.
var codes = map[string]Code{
	"amqp:open:list": CodeOpen, "amqp:begin:list": CodeBegin, "amqp:attach:list": CodeAttach, "amqp:flow:list": CodeFlow,
	"amqp:transfer:list": CodeTransfer, "amqp:disposition:list": CodeDisposition, "amqp:detach:list": CodeDetach,
	"amqp:end:list": CodeEnd, "amqp:close:list": CodeClose, "amqp:error:list": CodeError, "amqp:received:list": CodeReceived,
	"amqp:accepted:list": CodeAccepted, "amqp:rejected:list": CodeRejected, "amqp:released:list": CodeReleased,
	"amqp:modified:list": CodeModified, "amqp:source:list": CodeSource, "amqp:target:list": CodeTarget,
	"amqp:coordinator:list": CodeCoordinator, "amqp:declare:list": CodeDeclare, "amqp:discharge:list": CodeDischarge,
	"amqp:declared:list": CodeDeclared, "amqp:transactional-state:list": CodeTransactionalState,
	"amqp:sasl-mechanisms:list": CodeMechanisms, "amqp:sasl-init:list": CodeInit, "amqp:sasl-challenge:list": CodeChallenge,
	"amqp:sasl-response:list": CodeResponse, "amqp:sasl-outcome:list": CodeOutcome,
}

// String returns the type's name.
func (c Code) String() string {
	for name, code := range codes {
		if code == c {
			return name[len("amqp:") : len(name)-len(":list")]
		}
	}
	return fmt.Sprintf("0x%x", uint64(c))
}

type (
	// Open begins a connection.
	Open struct {
		ContainerID         string
		Hostname            string
		MaxFrameSize        uint32
		ChannelMax          uint16
		IdleTimeOut         Uint // milliseconds
		OutgoingLocales     []amqp10.Symbol
		IncomingLocales     []amqp10.Symbol
		OfferedCapabilities []amqp10.Symbol
		DesiredCapabilities []amqp10.Symbol
		Properties          amqp10.Map
	}
	// Begin begins a session.
	Begin struct {
		RemoteChannel       Uint // encoded as a ushort
		NextOutgoingID      uint32
		IncomingWindow      uint32
		OutgoingWindow      uint32
		HandleMax           uint32
		OfferedCapabilities []amqp10.Symbol
		DesiredCapabilities []amqp10.Symbol
		Properties          amqp10.Map
	}
	// Attach attaches a link to a session.
	Attach struct {
		Name                 string
		Handle               uint32
		Receiver             bool // role of the peer that sends this frame
		SenderSettleMode     uint8
		ReceiverSettleMode   uint8
		Source               []byte // an encoded Source
		Target               []byte // an encoded Target or Coordinator
		Unsettled            []byte // a map of delivery tags to states
		IncompleteUnsettled  bool
		InitialDeliveryCount Uint
		MaxMessageSize       uint64 // 0 for no limit
		OfferedCapabilities  []amqp10.Symbol
		DesiredCapabilities  []amqp10.Symbol
		Properties           amqp10.Map
	}
	// Flow tells the windows of a session, and the credit of a link.
	Flow struct {
		NextIncomingID Uint
		IncomingWindow uint32
		NextOutgoingID uint32
		OutgoingWindow uint32
		Handle         Uint
		DeliveryCount  Uint
		LinkCredit     Uint
		Available      Uint
		Drain          bool
		Echo           bool
		Properties     []byte // an encoded map
	}
	// Transfer brings a message, or a part of one.
	Transfer struct {
		Handle             uint32
		DeliveryID         Uint
		DeliveryTag        []byte
		MessageFormat      Uint
		Settled            bool
		More               bool
		ReceiverSettleMode []byte // an encoded ubyte
		State              []byte
		Resume             bool
		Aborted            bool
		Batchable          bool
	}
	// Disposition tells the state of deliveries.
	Disposition struct {
		Receiver  bool // role of the peer that sends this frame
		First     uint32
		Last      Uint
		Settled   bool
		State     []byte
		Batchable bool
	}
	// Detach detaches a link.
	Detach struct {
		Handle uint32
		Closed bool
		Error  []byte // an encoded Error
	}
	// End ends a session.
	End struct{ Error []byte }
	// Close closes a connection.
	Close struct{ Error []byte }
	// Error describes why a delivery, link, session or connection failed.
	Error struct {
		Condition   amqp10.Symbol
		Description string
		Info        amqp10.Map
	}
)

type (
	// Received is the state of a partly received delivery.
	Received struct {
		SectionNumber uint32
		SectionOffset uint64
	}
	// Accepted is the outcome of a successfully processed delivery.
	Accepted struct{}
	// Rejected is the outcome of a delivery that cannot be processed.
	Rejected struct{ Error []byte }
	// Released is the outcome of a delivery that is returned unprocessed.
	Released struct{}
	// Modified is the outcome of a delivery that is returned with changes to its header or
	// annotations.
	Modified struct {
		DeliveryFailed     bool
		UndeliverableHere  bool
		MessageAnnotations []byte // an encoded map
	}
	// Source is where the messages of a link come from.
	Source struct {
		Address               []byte
		Durable               uint32
		ExpiryPolicy          amqp10.Symbol
		Timeout               uint32 // seconds
		Dynamic               bool
		DynamicNodeProperties []byte // an encoded map
		DistributionMode      amqp10.Symbol
		Filter                amqp10.Map
		DefaultOutcome        []byte
		Outcomes              []amqp10.Symbol
		Capabilities          []amqp10.Symbol
	}
	// Target is the destination of a link's messages.
	Target struct {
		Address               []byte
		Durable               uint32
		ExpiryPolicy          amqp10.Symbol
		Timeout               uint32 // seconds
		Dynamic               bool
		DynamicNodeProperties []byte // an encoded map
		Capabilities          []amqp10.Symbol
	}
	// Coordinator is the target of links that control transactions.
	Coordinator struct{ Capabilities []amqp10.Symbol }
	// Declare begins a transaction.
	Declare struct{ GlobalID []byte }
	// Discharge commits or rolls back a transaction.
	Discharge struct {
		TransactionID []byte
		Fail          bool
	}
	// Declared is the outcome of a Declare.
	Declared struct{ TransactionID []byte }
	// TransactionalState is a state that counts once its transaction is committed.
	TransactionalState struct {
		TransactionID []byte
		Outcome       []byte
	}
)

type (
	// Mechanisms lists the SASL mechanisms that the server offers.
	Mechanisms struct{ Names []amqp10.Symbol }
	// Init is sasl-init, with the client's mechanism and credentials.
	Init struct {
		Mechanism amqp10.Symbol
		Response  []byte
		Hostname  string
	}
	// Challenge is the server's SASL challenge.
	Challenge struct{ Challenge []byte }
	// Response is the client's reply to a SASL challenge.
	Response struct{ Response []byte }
	// Outcome is the result of the SASL exchange; 0 means success.
	Outcome struct {
		Result         uint8
		AdditionalData []byte
	}
)
