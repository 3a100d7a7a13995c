//go:build interop

package compose

import (
	"os"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	sidecarFile = "../../../deploy/files/compose.sidecar.yaml"
	sidecarPod  = "../../../deploy/files/sidecar-pod.yaml"
)

func TestTheExamplesOfASidecarHideTheCrashOfANode(t *testing.T) {
	text, err := os.ReadFile(sidecarPod)
	must(t, err)
	var pod struct {
		Spec struct {
			Sidecars []struct{ Args []string } `yaml:"initContainers"`
		}
	}
	must(t, yaml.Unmarshal(text, &pod))
	inPod := &service{Command: pod.Spec.Sidecars[0].Args}
	inPod.replace("--tls-ca=/etc/understudy/ca/ca.crt", "--log-level=info") // product/kubernetes runs it with TLS
	place(t, map[string]*service{"pod": inPod}, func(name string) string { return name })
	n := harness.StartNode(t, harness.Options{Args: []string{"--default-user", "admin", "--default-pass", password}})
	for _, s := range []*service{inPod, services(t, sidecarFile)["sidecar"]} {
		s.replace("node1:5672,node2:5672,node3:5672", n.AMQP, "amqps://east.example.com:5671,amqps://west.example.com:5671", n.AMQP,
			"127.0.0.1:5672", s.amqp, ":5672", s.amqp, "127.0.0.1:15693", s.admin, ":15693", s.admin)
		s.start(t)
		ch := s.ready(t)
		q, err := ch.QueueDeclare("", false, false, true, false, nil)
		must(t, err)
		n.Kill9()
		_, err = s.ask(t, "health", "ready") // the image's health check
		must(t, err)
		must(t, n.Start())
		_, err = ch.QueueDeclarePassive(q.Name, false, false, true, false, nil)
		must(t, err)
	}
}
