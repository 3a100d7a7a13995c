package rabbitkeys

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// watermarkDefault is RabbitMQ's default for vm_memory_high_watermark.relative.
const watermarkDefault = 0.6

func decimal(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

func (t *translator) number(e entry) float64 {
	x, ok := units.Number(e.Value)
	if !ok || x < 0 {
		t.invalid(e, "a number of 0 or more")
	}
	return x
}

func (t *translator) size(e entry) float64 {
	n, ok := units.Size(e.Value)
	if !ok {
		t.invalid(e, "a size, such as 2GB")
	}
	return float64(n)
}

// binarySize parses the sizes of RabbitMQ's schemas, in which KB, MB and GB are powers of 1024.
func (t *translator) binarySize(e entry) float64 {
	if n, ok := units.Size(strings.TrimRight(e.Value, "Bb")); ok {
		return float64(n)
	}
	return t.size(e)
}

// capped gives a setting a value, or else its highest value and a finding.
func (t *translator) capped(setting string, value float64, from entry) {
	if ceiling, ok := t.Ceilings[setting]; ok && value > float64(ceiling) && !t.owns(setting) {
		value = float64(ceiling)
		t.report(problem, from, fmt.Sprintf("%s is at most %d, which is used instead: lower the value", setting, ceiling))
	}
	t.set(setting, decimal(value), from)
}

func (t *translator) limits() {
	t.carry("connections-max", "max_connections", "connection_max", "ranch_connection_max")
	t.carryNumber("heartbeat-seconds", "heartbeat", t.number)
	if e := t.get("max_channels_per_connection", "channel_max"); isSet(e) {
		t.capped("channel-max", t.number(e), e)
	}
	t.carryNumber("frame-max", "frame_max", t.binarySize)
	t.carryNumber("max-message-bytes", "max_message_size", t.size)
	t.carryNumber("consumer-timeout-seconds", "consumer_timeout", t.timeoutSeconds)
	t.carryNumber("handshake-timeout", "handshake_timeout", t.timeoutSeconds)
	t.carryNumber("tls-handshake-timeout", "ssl_handshake_timeout", t.timeoutSeconds)
}

// carryNumber gives a setting the parsed value of a key, up to the setting's highest value.
func (t *translator) carryNumber(setting, key string, parse func(entry) float64) {
	if e := t.get(key); isSet(e) {
		t.capped(setting, parse(e), e)
	}
}

// timeoutSeconds converts a timeout in milliseconds. It returns 0 for none.
func (t *translator) timeoutSeconds(e entry) float64 {
	if e.Value == "undefined" || e.Value == "infinity" || e.Value == "false" {
		return 0
	}
	return math.Ceil(t.number(e) / 1000)
}

func (t *translator) alarms() {
	memory := float64(t.MemoryBytes)
	total := t.get("total_memory_available_override_value")
	if isSet(total) {
		memory = t.size(total)
	}
	if e := t.get("disk_free_limit.absolute"); isSet(e) {
		t.set("disk-free-min", decimal(t.size(e)), e)
	} else if e := t.get("disk_free_limit.relative"); isSet(e) {
		t.set("disk-free-min", decimal(math.Floor(t.number(e)*memory)), e)
	}
	if t.owns("memory-high", "memory-high-bytes") {
		return
	}
	// A limit of 0 blocks all publishers in RabbitMQ, but means no limit here, so it becomes 1 byte.
	if e := t.get("vm_memory_high_watermark.absolute"); isSet(e) {
		t.set("memory-high-bytes", decimal(max(1, t.size(e))), e)
		return
	}
	share := watermarkDefault
	relative := t.get("vm_memory_high_watermark.relative")
	if isSet(relative) {
		share = t.number(relative)
	}
	t.set("memory-high", decimal(share), relative)
	if isSet(total) || share == 0 {
		t.set("memory-high-bytes", decimal(max(1, math.Floor(share*memory))), cmp.Or(total, relative))
	}
}
