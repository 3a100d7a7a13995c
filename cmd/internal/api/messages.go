package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
)

// Bool is a boolean that tools may send as a JSON boolean or as a string.
type Bool bool

// UnmarshalJSON reads true, false, "true" and "false". null leaves the value as it is.
func (b *Bool) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return nil
	}
	switch string(bytes.Trim(text, `"`)) {
	case "true":
		*b = true
	case "false":
		*b = false
	default:
		return fmt.Errorf("%s must be true or false", text)
	}
	return nil
}

// Int is an integer that tools may send as a JSON number or as a string.
type Int int

// UnmarshalJSON reads 5 and "5".
func (n *Int) UnmarshalJSON(text []byte) error {
	v, err := strconv.Atoi(string(bytes.Trim(text, `"`)))
	if err != nil {
		return fmt.Errorf("%s must be an integer", text)
	}
	*n = Int(v)
	return nil
}

// The ack modes of GetMessages, which decide how the fetched messages are settled.
const (
	AckRequeue    = "ack_requeue_true"  // requeue the messages, as if never delivered
	AckRemove     = "ack_requeue_false" // remove the messages
	RejectRequeue = "reject_requeue_true"
	RejectRemove  = "reject_requeue_false" // reject the messages, which dead-letters them if configured
)

// The forms of a payload in JSON.
const (
	EncodingAuto   = "auto" // text if the payload is valid UTF-8, otherwise base64
	EncodingString = "string"
	EncodingBase64 = "base64"
)

// GetMessages is the body of POST /api/queues/VHOST/NAME/get.
type GetMessages struct {
	Count    Int    `json:"count"`
	AckMode  string `json:"ackmode"`
	Requeue  *Bool  `json:"requeue,omitempty"`  // older tools send this instead of ackmode
	Encoding string `json:"encoding"`           // auto or base64
	Truncate *Int   `json:"truncate,omitempty"` // the maximum bytes to return of each payload
}

// Message is one message in the response to GetMessages.
type Message struct {
	PayloadBytes    uint64         `json:"payload_bytes"`
	Redelivered     bool           `json:"redelivered"`
	Exchange        string         `json:"exchange"`
	RoutingKey      string         `json:"routing_key"`
	MessageCount    uint32         `json:"message_count"` // ready messages left in the queue
	Properties      map[string]any `json:"properties"`
	Payload         string         `json:"payload"`
	PayloadEncoding string         `json:"payload_encoding"`
}

// PublishMessage is the body of POST /api/exchanges/VHOST/NAME/publish.
type PublishMessage struct {
	RoutingKey      string            `json:"routing_key"`
	Payload         string            `json:"payload"`
	PayloadEncoding string            `json:"payload_encoding"` // string or base64
	Properties      MessageProperties `json:"properties"`
}

// MessageProperties has a message's AMQP properties, named with underscores. A message without
// properties has an empty object or, as in RabbitMQ, an empty list.
type MessageProperties struct {
	ContentType     *string                    `json:"content_type"`
	ContentEncoding *string                    `json:"content_encoding"`
	Headers         map[string]json.RawMessage `json:"headers"`
	DeliveryMode    *Int                       `json:"delivery_mode"`
	Priority        *Int                       `json:"priority"`
	CorrelationID   *string                    `json:"correlation_id"`
	ReplyTo         *string                    `json:"reply_to"`
	Expiration      *string                    `json:"expiration"`
	MessageID       *string                    `json:"message_id"`
	Timestamp       *Int                       `json:"timestamp"` // Unix seconds
	Type            *string                    `json:"type"`
	UserID          *string                    `json:"user_id"`
	AppID           *string                    `json:"app_id"`
	ClusterID       *string                    `json:"cluster_id"`
}

// UnmarshalJSON reads an object, or an empty list for none.
func (p *MessageProperties) UnmarshalJSON(text []byte) error {
	if string(bytes.TrimSpace(text)) == "[]" {
		return nil
	}
	type plain MessageProperties
	return json.Unmarshal(text, (*plain)(p))
}

// Published is the response to a publish.
type Published struct {
	Routed bool `json:"routed"` // the message reached at least one queue
}

// Peek is the query of GET /api/queues/VHOST/NAME/messages.
type Peek struct {
	From     int // the queue position of the first message, from 0
	Count    int
	Truncate int // the maximum bytes to return of each payload
}

// Peeked is the response to a request to view a queue without consuming: ready messages in delivery
// order.
type Peeked struct {
	Total    int             `json:"total"` // ready messages of the queue
	Messages []PeekedMessage `json:"messages"`
}

// PeekedMessage is one message that was viewed without being consumed. Its message_count is the
// number of messages after it.
type PeekedMessage struct {
	Place  int    `json:"place"`
	Number uint64 `json:"number"`           // identifies the message while it is in the queue
	Handle string `json:"handle,omitempty"` // for a MessageSelection; a stream's messages have none
	Message
}

// Delivery is a message that a client has and has not settled: one row of
// /api/queues/VHOST/NAME/unacked and /api/sessions/VHOST/ID/deliveries.
type Delivery struct {
	Number         uint64     `json:"number"` // identifies the message
	Queue          QueueRef   `json:"queue"`
	Since          int64      `json:"since"` // Unix ms, to the second
	Size           uint64     `json:"size"`  // the message's stored size in bytes
	Redelivered    bool       `json:"redelivered"`
	DeliveryTag    uint64     `json:"delivery_tag"`
	ConsumerTag    string     `json:"consumer_tag"` // "" for basic.get
	User           string     `json:"user"`
	Owner          string     `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	Session        *string    `json:"session"`         // the named session's id, if the caller may see it
	ChannelDetails ChannelRef `json:"channel_details"`
}
