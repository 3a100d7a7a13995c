//go:build interop

package operator

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// RabbitMQ gets the same requests, which shows that the expected replies are right.
func TestTheTopologyOperatorCreatesRepeatsAndDeletesEveryKind(t *testing.T) {
	t.Run("Understudy", func(t *testing.T) {
		sendTopology(t, "http://"+harness.Start(t, harness.Options{Nodes: 3}).Node(3).Admin)
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		admin, _ := harness.StartRabbitMQ(t, "rabbitmq_shovel_management", "rabbitmq_federation_management")
		sendTopology(t, admin)
	})
}

func sendTopology(t *testing.T, admin string) {
	for line := range strings.SplitSeq(read(t, "testdata/topology.txt"), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		columns := append(strings.Split(line, "\t"), "")
		method, route, _ := strings.Cut(columns[0], " ")
		body := strings.TrimPrefix(columns[1], "-")
		times := 1
		if body != "" {
			times = 2
		}
		for range times {
			status, reply := send(t, method, admin+"/api/"+route, body, "guest", "guest")
			if !regexp.MustCompile("^("+columns[2]+")").MatchString(status) || !strings.Contains(reply, columns[3]) {
				t.Errorf("%s: %s %s, want %s %s", columns[0], status, reply, columns[2], columns[3])
			}
		}
	}
	if status, reply := send(t, http.MethodGet, admin+"/api/whoami", "", "app", "secret"); status != "200 OK" {
		t.Errorf("the user with a SHA-512 hash: %s %s", status, reply)
	}
}

func send(t *testing.T, method, url, body, name, secret string) (status, reply string) {
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	r.SetBasicAuth(name, secret)
	r.Header.Set("Content-Type", "application/json")
	response, err := (&http.Client{Timeout: harness.Timeout}).Do(r)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.Status, string(text)
}
