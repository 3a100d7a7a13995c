package endpoint

import "time"

// Tuning holds the values that the broker proposes when a connection opens.
type Tuning struct {
	// Heartbeat is in whole seconds; 0 proposes none. An AMQP 0-9-1 client may choose any other value.
	// An AMQP 1.0 client is disconnected after this time without a frame.
	Heartbeat time.Duration
	// ChannelMax is the highest AMQP 0-9-1 channel number; 0 is no limit. As in RabbitMQ, it does not
	// apply to AMQP 1.0.
	ChannelMax uint16
	// FrameMax is the largest frame in bytes, at least 4096. Only message bodies may use more than 128
	// KiB of a frame.
	FrameMax uint32
}

// DefaultTuning returns RabbitMQ's defaults.
func DefaultTuning() Tuning {
	return Tuning{Heartbeat: time.Minute, ChannelMax: 2047, FrameMax: 128 << 10}
}
