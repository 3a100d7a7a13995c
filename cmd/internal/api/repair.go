package api

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// RepairsMax is the most messages that one request lists or acts on.
const RepairsMax = 1000

// selectorBytesMax limits each text of a MessageSelection.
const selectorBytesMax = 4096

// RepairAction is an action on single messages, and the last element of its route.
type RepairAction string

// The first two actions are for the messages of a queue, and the others for delayed messages.
const (
	RepairRemove  RepairAction = "remove"
	RepairMove    RepairAction = "move"
	RepairCancel  RepairAction = "cancel"
	RepairRelease RepairAction = "release"
)

// Delayed reports whether the action is for delayed messages.
func (a RepairAction) Delayed() bool { return a == RepairCancel || a == RepairRelease }

// Past returns the action's past participle.
func (a RepairAction) Past() string {
	if a == RepairCancel {
		return "cancelled"
	}
	return string(a) + "d"
}

// MessageSelection selects messages that a vhost holds, by their handles or by conditions on the
// published message, all of which must hold. It is the body of a RepairAction, and the query of
// GET /api/delayed-messages/VHOST.
type MessageSelection struct {
	Queue         string   `json:"queue,omitempty"`
	Exchange      string   `json:"exchange,omitempty"` // the delayed exchange at which the messages wait
	Handles       []string `json:"handles,omitempty"`
	ID            string   `json:"id,omitempty"`
	CorrelationID string   `json:"correlation_id,omitempty"`
	Header        string   `json:"header,omitempty"` // NAME=VALUE
	RoutingKey    string   `json:"routing_key,omitempty"`
	All           bool     `json:"all,omitempty"`   // all delayed messages of the queue or exchange
	To            string   `json:"to,omitempty"`    // the destination queue of a move
	After         string   `json:"after,omitempty"` // the field next of the previous response
	Encoded       bool     `json:"-"`               // a listing fills DelayedMessage.Encoded
}

// Texts returns the fields that a listing takes, by the names of their query parameters.
func (x *MessageSelection) Texts() map[string]*string {
	return map[string]*string{
		"queue": &x.Queue, "exchange": &x.Exchange, "id": &x.ID, "correlation_id": &x.CorrelationID, "header": &x.Header,
		"routing_key": &x.RoutingKey, "after": &x.After,
	}
}

// Check returns the first mistake in the selection of a listing, or nil.
func (x *MessageSelection) Check() error {
	for name, text := range x.Texts() {
		if len(*text) > selectorBytesMax {
			return fmt.Errorf("%s is longer than %d bytes", name, selectorBytesMax)
		}
	}
	switch {
	case x.Queue != "" && x.Exchange != "":
		return errors.New("give either a queue or an exchange, and not both")
	case x.Header != "" && strings.Index(x.Header, "=") < 1:
		return fmt.Errorf("the header %q is not NAME=VALUE", x.Header)
	case len(x.Handles) > RepairsMax:
		return fmt.Errorf("%d handles exceed the limit of %d", len(x.Handles), RepairsMax)
	}
	return nil
}

// CheckFor returns the first mistake in the selection of an action, or nil.
func (x *MessageSelection) CheckFor(a RepairAction) error {
	byContent := cmp.Or(x.ID, x.CorrelationID, x.Header, x.RoutingKey) != ""
	byHandle := len(x.Handles) > 0
	switch {
	case !a.Delayed() && x.Queue == "":
		return errors.New("the queue is missing")
	case (a == RepairMove) != (x.To != ""):
		return errors.New("a move needs a destination queue, and no other action takes one")
	case x.All && !a.Delayed():
		return errors.New("all is only for delayed messages: purge the queue, or use understudy queues move")
	case x.All && (byContent || byHandle || x.Queue+x.Exchange == ""):
		return errors.New("all needs a queue or an exchange, and no other condition")
	case byHandle && (byContent || x.After != ""):
		return errors.New("give either handles or conditions, and not both")
	case !x.All && !byContent && !byHandle:
		return errors.New("nothing is selected: give a handle, an id, a correlation id, a header or a routing key")
	}
	return x.Check()
}

// HeldMessage is one copy of a message in a queue or at a delayed exchange.
type HeldMessage struct {
	Handle        string `json:"handle"`
	State         string `json:"state"` // ready, unacknowledged, retry, scheduled, delayed, dead-letter, in-transit or missing
	Queue         string `json:"queue,omitempty"`
	Exchange      string `json:"exchange,omitempty"` // the delayed exchange at which it waits
	Due           int64  `json:"due,omitempty"`      // the end of its delay, in Unix ms
	ID            string `json:"id"`
	CorrelationID string `json:"correlation_id"`
	RoutingKey    string `json:"routing_key"`
	Bytes         uint64 `json:"bytes"` // of the body
}

// DelayedMessage is a delayed message with its properties and the start of its body.
type DelayedMessage struct {
	HeldMessage
	Message Message         `json:"message"`
	Encoded *EncodedMessage `json:"encoded,omitempty"` // only with ?encoded=true, which is for administrators
}

// EncodedMessage is a complete message in AMQP 0-9-1, as it will be after its delay, and with its BCC header.
type EncodedMessage struct {
	RoutingKey []byte `json:"routing_key"`
	Properties []byte `json:"properties"`
	Body       []byte `json:"body"`
}

// DelayedPage is the response to GET /api/delayed-messages/VHOST.
type DelayedPage struct {
	Messages []DelayedMessage `json:"messages"`
	Next     string           `json:"next,omitempty"` // set if the search continues, even after an empty page; pass it as "after"
}

// The outcomes of a RepairedMessage.
const (
	OutcomeDone    = "done" // in a dry run: the action would be tried
	OutcomeLeft    = "left"
	OutcomeUnknown = "unknown" // the command was submitted, and was not answered
)

// RepairedMessage says what an action has done with one selected message.
type RepairedMessage struct {
	HeldMessage
	Outcome string `json:"outcome"`
	Why     string `json:"why,omitempty"` // unless it is done
}

// Repaired is the response to a RepairAction.
type Repaired struct {
	// Complete means that the search has ended, and that every selected message is done, including those of
	// earlier responses. Only then is the HTTP status 200, and otherwise it is 207.
	Complete bool              `json:"complete"`
	DryRun   bool              `json:"dry_run"`
	Done     int               `json:"done"` // how many of Messages are done
	Messages []RepairedMessage `json:"messages"`
	Next     string            `json:"next,omitempty"`  // set if the search continues; pass it as "after"
	Error    string            `json:"error,omitempty"` // why the request has stopped early
}
