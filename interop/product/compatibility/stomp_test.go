//go:build interop

package compatibility

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// conversations are the frames that a STOMP client sends, with spaces between their headers. The
// frame "?" stands for a wait for a message.
var conversations = map[string][]string{
	"queue":               {"SEND destination:/queue/a persistent:true a:b\\cc", "SUBSCRIBE id:1 destination:/queue/a", "?"},
	"topic":               {"SUBSCRIBE id:1 destination:/topic/a.*", "SEND destination:/topic/a.b content-type:text/plain", "?"},
	"exchange":            {"SUBSCRIBE id:1 destination:/exchange/amq.direct/k", "SEND destination:/exchange/amq.direct/k priority:3", "?"},
	"client's ack":        {"SEND destination:/queue/a", "SUBSCRIBE id:1 destination:/queue/a ack:client", "?", "UNSUBSCRIBE id:1"},
	"transaction":         {"BEGIN transaction:t", inTransaction, "COMMIT transaction:t", "SUBSCRIBE id:1 destination:/queue/a", "?"},
	"durable":             {"SUBSCRIBE id:1 destination:/topic/a durable:true auto-delete:false", "UNSUBSCRIBE id:1 durable:true"},
	"arguments":           {"SEND destination:/queue/a x-max-length:5 x-queue-type:quorum x-message-deduplication:yes x-unknown:1"},
	"invalid argument":    {"SEND destination:/queue/a x-max-length:many"},
	"missing queue":       {"SUBSCRIBE id:1 destination:/amq/queue/none"},
	"unknown destination": {"SEND destination:/other/a"},
	"repeated id":         {"SUBSCRIBE id:1 destination:/queue/a", "SUBSCRIBE id:1 destination:/queue/b"},
	"selector":            {"SUBSCRIBE id:1 destination:/queue/a selector:a=1"},
	"unknown ack":         {"ACK id:none"},
	"unknown command":     {"HELLO"},
}

// inTransaction is a frame that asks for no receipt, because it would get one only at the commit.
const inTransaction = "SEND destination:/queue/a transaction:t"

// varyingHeaders have values that depend on the session or the build.
var varyingHeaders = regexp.MustCompile(`^(session|server|message-id|ack):`)

func speakSTOMP(r *run) {
	for name, frames := range conversations {
		r.inVhost(func(c *client) { r.see(name, c.converse(name, frames)) })
	}
}

// converse sends each frame with a request for a receipt, and returns how the conversation has ended.
func (c *client) converse(name string, frames []string) string {
	conn, reader := c.dial(c.node.STOMP)
	defer conn.Close()
	var arrived []string
	await := func(command string) bool {
		for !slices.Contains(arrived, command) {
			frame, err := reader.ReadString(0)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				c.Fatalf("%s: no %s: %v", name, command, err)
			}
			head, _, _ := strings.Cut(strings.TrimLeft(frame, "\n"), "\n\n")
			lines := strings.Split(head, "\n")
			if err != nil || lines[0] == "ERROR" {
				return false
			}
			arrived = append(arrived, lines[0])
			c.seeFrame(name+" "+lines[0], lines[1:])
		}
		arrived = slices.DeleteFunc(arrived, func(other string) bool { return other == command })
		return true
	}
	login := fmt.Sprintf("CONNECT accept-version:1.2 host:%s login:%s passcode:%[2]s", c.vhost, c.user)
	for i, frame := range append([]string{login}, frames...) {
		reply := "RECEIPT"
		switch frame {
		case inTransaction:
			reply = ""
		case "?":
			reply = "MESSAGE"
		case login:
			reply = "CONNECTED"
		default:
			frame += " receipt:r"
		}
		if frame != "?" {
			_, _ = fmt.Fprint(conn, strings.ReplaceAll(frame, " ", "\n"), "\n\n\x00") // await notices a closed connection
		}
		if reply != "" && !await(reply) {
			return fmt.Sprint("frame ", i, " is refused")
		}
	}
	return "ok"
}

func (c *client) seeFrame(name string, headers []string) {
	for _, header := range headers {
		key, value, _ := strings.Cut(header, ":")
		if varyingHeaders.MatchString(header) {
			value = "present"
		}
		c.see(name+" "+key, value)
	}
}
