//go:build interop

package compose

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestComposePublishesOnLoopbackByDefault(t *testing.T) {
	for _, name := range []string{"compose.yaml", "compose.standby.yaml"} {
		text, err := os.ReadFile("../../../deploy/files/" + name)
		must(t, err)
		published := regexp.MustCompile(`"([^"]*)\b\d+:\d+"`).FindAllStringSubmatch(string(text), -1)
		if len(published) != 6 {
			t.Errorf("%s publishes %q", name, published)
		}
		for _, p := range published {
			if p[1] != "127.0.0.1:" && p[1] != "${UNDERSTUDY_BIND:-127.0.0.1}:" {
				t.Errorf("%s publishes %s", name, p[0])
			}
		}
	}
}

// openPorts returns the ports of the clients' Service, and those that the NetworkPolicy opens to
// clients. It fails the test if a port is open to all addresses.
func openPorts(t *testing.T, values map[string]any) (service, policy []int) {
	t.Helper()
	text, err := render(t, needed(values))
	must(t, err)
	type ports []struct{ Port int }
	for document := range strings.SplitSeq(text, "\n---\n") {
		var x struct {
			Metadata struct{ Name string }
			Spec     struct {
				Ports   ports
				Ingress []struct {
					Ports ports
					From  []any
				}
			}
		}
		must(t, yaml.Unmarshal([]byte(document), &x))
		for _, p := range x.Spec.Ports {
			if x.Metadata.Name == "mq" {
				service = append(service, p.Port)
			}
		}
		for _, rule := range x.Spec.Ingress {
			if len(rule.From) == 0 {
				t.Errorf("the ports %v are open to all addresses", rule.Ports)
			}
			for _, p := range rule.Ports {
				if strings.Contains(fmt.Sprint(rule.From), "ipBlock") {
					policy = append(policy, p.Port)
				}
			}
		}
	}
	return service, policy
}

func TestTheChartOpensNoPortWithoutAPassword(t *testing.T) {
	service, policy := openPorts(t, nil)
	if !slices.Equal(service, []int{5672, 15672}) || !slices.Equal(policy, []int{5671, 5672, 7500, 15672}) {
		t.Errorf("the Service has %v, and the policy opens %v", service, policy)
	}
	service, policy = openPorts(t, map[string]any{"metricsOnClientService": true, "networkPolicy": map[string]any{"enabled": false}})
	if !slices.Contains(service, 15692) || policy != nil {
		t.Errorf("as in earlier releases: the Service has %v, and the policy opens %v", service, policy)
	}
}

func TestTheChartJoinsOverTLSAndKeepsLargeNumbers(t *testing.T) {
	text, err := render(t,
		needed(map[string]any{"tls": map[string]any{"adminSecret": "web"}, "settings": map[string]any{"max-message-bytes": 67108864}}))
	must(t, err)
	if !strings.Contains(text, "--join=https://") || strings.Contains(text, "--join=http://") ||
		!strings.Contains(text, "--max-message-bytes=67108864") {
		t.Error(text)
	}
}

func TestACertificateForClientsClosesThePlainPortUnlessItIsSet(t *testing.T) {
	for _, c := range []struct {
		settings object
		want     []int
	}{{nil, []int{5671, 15672}}, {object{"amqp": ":5672"}, []int{5672, 5671, 15672}}} {
		if got, _ := openPorts(t, object{"tls": object{"clientSecret": "clients"}, "settings": c.settings}); !slices.Equal(got, c.want) {
			t.Errorf("with %v, the Service has %v", c.settings, got)
		}
	}
}

func TestOnlyAnOptionalPeerSecretLetsANodeJoinWithAPlainPassword(t *testing.T) {
	for optional, want := range map[bool]string{false: "--join=peer://mq-join.", true: "--join=http://mq."} {
		text, err := render(t, needed(object{"settings": object{"peer-secret-optional": optional}}))
		if err != nil || !strings.Contains(text, want) || strings.Contains(text, "name: mq-join") == optional {
			t.Errorf("optional: %v: %v\n%s", optional, err, text)
		}
	}
}
