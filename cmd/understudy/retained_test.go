package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/internal/loopback"
)

func TestCommandsCountListAndDeleteRetainedMessages(t *testing.T) {
	t.Parallel()
	mqtt := loopback.Addresses(t, 1)[0]
	s := serveNode(t, "--mqtt", mqtt)
	nc, err := net.Dial("tcp", mqtt)
	succeeds(t, err)
	defer nc.Close()
	packets := "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
	topics := []string{"a/1", "a/2", "a/\x1b[2J", "b", "$c"}
	for _, topic := range topics {
		body := mqtttest.Text(topic) + "\x00\x01" + "\xffon"
		packets += "\x33" + string([]byte{byte(len(body))}) + body
	}
	_, err = io.WriteString(nc, packets)
	succeeds(t, err)
	_, err = io.ReadFull(nc, make([]byte, 4+4*len(topics)))
	succeeds(t, err)

	retained := "retained --admin-url " + s.admin + " "
	wantSuccess(t, retained+"count", "VHOST MESSAGES SIZE / 5 ")
	wantSuccess(t, retained+"list a/+", `TOPIC BYTES QOS EXPIRES USER "a/\x1b[2J" 3 1 - guest a/1 3 1 - guest a/2`)
	wantSuccess(t, retained+"list --count 1", "$c 3 1 - guest More messages match")
	wantSuccess(t, retained+"list b --json", `{"messages":[{"topic":"b","payload_bytes":3,"qos":1,"expires_at":null,"user":"guest"}]}`)
	wantSuccess(t, retained+"show b", "payload /29u payload_encoding base64")
	wantSuccess(t, retained+"show b --payload", "\xffon")
	wantFailure(t, retained+"show c", `the topic "c" has no retained message`)
	wantFailure(t, retained+"list a#", "a wildcard must be a whole level")
	wantFailure(t, retained+"delete", "give one of")
	wantFailure(t, retained+"delete a/#", "use --filter")
	wantSuccess(t, retained+"delete --filter a/# --dry-run", "Would delete 3 retained messages with 9 B")
	wantSuccess(t, retained+"delete a/1", "Deleted 1 retained message ")
	wantSuccess(t, retained+"delete --filter # --json", `{"messages":3,`)
	wantSuccess(t, retained+"delete --all", "Deleted 1 retained message ")
	wantSuccess(t, retained+"count --json", `[{"name":"/","retained_messages":0,"retained_bytes":0}]`)
}

func TestALongDeletionOfRetainedMessagesContinuesAndAddsUp(t *testing.T) {
	responses := map[string]string{
		"":  `{"messages":2,"payload_bytes":5,"forbidden":1,"why":"refused\u001b","next":"x"}`,
		"x": `{"messages":3,"payload_bytes":5}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		after := r.URL.Query().Get("after")
		if after != "" && r.URL.Query().Get("dry-run") == "false" && strings.HasSuffix(r.URL.Path, "failing") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, responses[after])
	}))
	defer node.Close()
	line := "retained delete --all --admin-url " + node.URL
	wantFailure(t, line, "Deleted 5 retained messages with 10 B of payload. "+
		"the user lacks the write permission for 1 further topic: refused.")
	wantFailure(t, line+" --vhost failing", "deleted 2 retained messages; run the command again")
}
