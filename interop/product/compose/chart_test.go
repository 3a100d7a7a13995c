//go:build interop

package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const chart = "../../../deploy/chart"

const oldestKubernetes = "--kube-version=1.28.0"

// helm runs Helm on the chart with changed values, and returns its output with any warnings.
func helm(t *testing.T, change map[string]any, args ...string) (string, error) {
	t.Helper()
	program := filepath.Join(programs.Conda(t, "kubectl-1.34.3-helm-4.2.0", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0"), "helm")
	values, err := json.Marshal(change)
	must(t, err)
	cmd := exec.CommandContext(t.Context(), program, append(args, chart, "--values=-", "--namespace=apps")...)
	cmd.Stdin, cmd.Env = bytes.NewReader(values), []string{"HOME=" + t.TempDir()} // Helm must find no kubeconfig
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return linkNotice.ReplaceAllString(string(out), ""), nil
}

// linkNotice is what Helm prints for the chart's link to the alerts. A release's chart has a copy instead.
var linkNotice = regexp.MustCompile(`(?m)^.*found symbolic link.*\n`)

func render(t *testing.T, change map[string]any) (string, error) {
	return helm(t, change, "template", "mq", oldestKubernetes)
}

// everything holds values that enable all features of the chart.
var everything = map[string]any{
	"nodes":     1,
	"moreNodes": 2,
	"settings":  map[string]any{"log-level": "error"},
	"volume":    map[string]any{"size": "1Gi", "storageClass": "fast"},
	"tls":       map[string]any{"clientSecret": "clients", "nodeSecret": "nodes"},
	"backup":    map[string]any{"to": "/backup", "tokenSecret": "token", "envSecret": "aws", "claim": "backups"},
	"zones":     map[string]any{"enabled": true, "podLabel": "example.org/zone"},
	"proxies":   map[string]any{"count": 1},
}

// needed returns the chart's required values, merged with more.
func needed(more map[string]any) map[string]any {
	all := map[string]any{"image": "registry.example/understudy:0.0.0", "passwordSecret": "first", "peerSecret": "peers"}
	for key, value := range more {
		all[key] = value
	}
	return all
}

func TestAChartWithoutAnImageOrASecretNamesTheMissingValue(t *testing.T) {
	for _, name := range []string{"image", "passwordSecret", "peerSecret"} {
		if _, err := render(t, needed(map[string]any{name: ""})); err == nil || !strings.Contains(err.Error(), name+": ") {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

func TestExtraSecretsAreMountedForTheSettingsThatNameThem(t *testing.T) {
	text, err := render(t, needed(map[string]any{
		"extraSecrets": map[string]any{"ldap": "directory"},
		"settings":     map[string]any{"ldap-servers": []string{"ldaps://a", "ldaps://b"}, "ldap-bind-dn": "cn=mq,dc=example,dc=org"},
	}))
	must(t, err)
	for _, want := range []string{
		"mountPath: /etc/understudy/ldap,", `{name: ldap, secret: {secretName: "directory"`,
		"--ldap-bind-dn=cn=mq,dc=example,dc=org", "ldaps://b",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	for _, name := range []string{"password", "data", "../x"} {
		if _, err := render(t, needed(map[string]any{"extraSecrets": map[string]any{name: "x"}})); err == nil ||
			!strings.Contains(err.Error(), "extraSecrets: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheChartEncryptsVolumesAndBackupsOnRequest(t *testing.T) {
	text, err := render(t, needed(map[string]any{
		"encryption": map[string]any{"secret": "master"}, "tls": map[string]any{"nodeSecret": "node"},
		"backup": map[string]any{"to": "s3://b/p", "tokenSecret": "token", "encryptTo": []string{"age1a", "age1b"}},
	}))
	must(t, err)
	for _, want := range []string{
		"--encryption-key-file=/etc/understudy/encryption/keys", "mountPath: /etc/understudy/encryption,",
		`{name: encryption, secret: {secretName: "master"`, "--encrypt-to=age1a,age1b",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if text, err := render(t, needed(map[string]any{"encryption": nil})); err != nil || strings.Contains(text, "encrypt") {
		t.Errorf("with the values of an older chart: %v\n%s", err, text)
	}
}

func TestTheServicesAndThePolicyHaveThePortsOfMQTTAndSTOMP(t *testing.T) {
	settings := object{"mqtt": true, "web-mqtt": "on", "stomp": 61000, "web-stomp": ":8080", "mqtts": "off", "stomps": false}
	settings["web-amqp"] = "on"
	text, err := render(t, needed(object{"settings": settings, "proxies": object{"count": 1}}))
	must(t, err)
	for port, want := range map[int]int{1883: 3, 15675: 3, 61000: 3, 8080: 3, 15678: 3, 15677: 0, 8883: 0, 61614: 0} {
		if got := strings.Count(text, fmt.Sprintf("port: %d}", port)); got != want {
			t.Errorf("port %d appears %d times, want %d", port, got, want)
		}
	}
}

func TestNoServiceOffersAPlainPortThatIsOff(t *testing.T) {
	for _, off := range []any{"off", false} {
		values := needed(object{"settings": object{"amqp": off}, "proxies": object{"count": 1}})
		if _, err := render(t, values); err == nil || !strings.Contains(err.Error(), "tls.clientSecret: ") {
			t.Errorf("%v without a certificate: %v", off, err)
		}
		values["tls"] = object{"clientSecret": "clients"}
		if text, err := render(t, values); err != nil || strings.Contains(text, "amqp, port") || strings.Count(text, "amqps, port") != 2 {
			t.Errorf("%v: %v\n%s", off, err, text)
		}
	}
}

func TestZonesAndProxiesThatCannotWorkAreRefused(t *testing.T) {
	for want, values := range map[string]object{
		"zones.podLabel: ": {"zones": object{"enabled": true}},
		"proxies.count: ":  {"proxies": object{"count": 50}},
		"whole number":     {"proxies": object{"count": -1}},
		"moreNodes: ":      {"proxies": object{"count": 1}, "moreNodes": 48},
	} {
		if _, err := render(t, needed(values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", values, err, want)
		}
	}
	text, err := helm(t, needed(object{"zones": object{"enabled": true}}), "template", "mq", "--kube-version=1.35.0")
	if err != nil || !strings.Contains(text, "metadata.labels['topology.kubernetes.io/zone']") || !strings.Contains(text, "DoNotSchedule") {
		t.Errorf("with Kubernetes 1.35: %v\n%s", err, text)
	}
	if text, err := render(t, needed(object{"zones": nil, "proxies": nil})); err != nil ||
		strings.Contains(text, "proxy") || strings.Contains(text, "zone") {
		t.Errorf("with the values of an older chart: %v\n%s", err, text)
	}
}

func TestKubernetesAcceptsTheChartsManifests(t *testing.T) {
	validator := programs.Python(t, "kubernetes-validate-1.37.0", "kubernetes-validate==1.37.0")
	for besides, more := range map[string]map[string]any{"": nil, "Service\nDeployment\nStatefulSet\n": everything} {
		_, err := helm(t, needed(more), "lint", "--strict", oldestKubernetes)
		must(t, err)
		text, err := render(t, needed(more))
		if err != nil {
			t.Fatal(err)
		}
		cmd := validator("validate", "1.28")
		cmd.Stdin = strings.NewReader(text)
		if out, err := cmd.CombinedOutput(); err != nil ||
			string(out) != "NetworkPolicy\nPodDisruptionBudget\nService\nService\nService\n"+besides+"StatefulSet\n" {
			t.Errorf("%v: %s\n%s", err, out, text)
		}
	}
}

var reference = regexp.MustCompile(`\$\((\w+)\)`)

// workload is a StatefulSet or a Deployment.
type workload struct {
	Metadata struct{ Name string }
	Spec     struct {
		Replicas int
		Ordinals struct{ Start int }
		Template struct {
			Spec struct{ Containers []container }
		}
	}
}

type container struct {
	Args      []string
	Lifecycle struct {
		PreStop struct{ Exec struct{ Command []string } } `yaml:"preStop"`
	}
	Mounts []struct {
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Env []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
}

// play converts a pod's container to a local process. All its volumes map to one directory.
func (c *container) play(name, index, folder string) *service {
	fields := map[string]string{"metadata.name": name, "metadata.labels['apps.kubernetes.io/pod-index']": index}
	fields["metadata.labels['example.org/zone']"] = "zone-" + index
	s := &service{Environment: map[string]string{}, hook: slices.Clone(c.Lifecycle.PreStop.Exec.Command)}
	for _, e := range c.Env {
		s.Environment[e.Name] = e.Value + fields[e.ValueFrom.FieldRef.FieldPath]
		if from := e.ValueFrom.Secret; from.Name != "" {
			s.Environment[e.Name] = "the key " + from.Key + " of " + from.Name
		}
	}
	for _, arg := range c.Args {
		s.Command = append(s.Command, reference.ReplaceAllStringFunc(arg, func(r string) string {
			return s.Environment[reference.FindStringSubmatch(r)[1]]
		}))
	}
	var paths []string
	for _, m := range c.Mounts {
		paths = append(paths, "="+m.Path, "="+folder)
	}
	s.replace(paths...)
	return s
}

// pods are the containers that Kubernetes starts for the chart, with a directory for their volumes.
func pods(t *testing.T, values map[string]any, folder string) map[string]*service {
	t.Helper()
	text, err := render(t, needed(values))
	must(t, err)
	all := map[string]*service{}
	for document := range strings.SplitSeq(text, "\n---\n") {
		var w workload
		must(t, yaml.Unmarshal([]byte(document), &w))
		for i := range w.Spec.Replicas {
			index := fmt.Sprint(w.Spec.Ordinals.Start + i)
			name := w.Metadata.Name + "-" + index
			all[name] = w.Spec.Template.Spec.Containers[0].play(name, index, folder)
		}
	}
	for _, s := range all {
		s.replace("peer://mq-join.apps", "peer://mq-1.mq-nodes.apps")
	}
	place(t, all, func(name string) string { return name + ".mq-nodes.apps.svc.cluster.local" })
	for _, s := range all {
		s.replace("mq.apps.svc.cluster.local:15672", all["mq-1"].admin, "=mq-nodes.apps.svc.cluster.local", "=127.0.0.1")
	}
	return all
}

func TestAllPodsKilledAtOnceServeAgainInWhateverOrderTheyStart(t *testing.T) {
	killAll(t, pods(t, map[string]any{"settings": map[string]any{"log-format": "json", "log-level": "warn"}}, secrets(t)))
}

func TestThePeerSecretReachesEveryNodeAndProxy(t *testing.T) {
	const variable = "UNDERSTUDY_PEER_SECRET"
	folder := secrets(t)
	for secret, want := range map[string]string{"": "", "peers": "the key secret of peers"} {
		values := object{"peerSecret": secret, "nodes": 1, "moreNodes": 1, "proxies": object{"count": 1}}
		values["settings"] = object{"peer-secret-optional": secret == ""}
		all := pods(t, values, folder)
		for _, name := range []string{"mq-1", "mq-2", "mq-proxy-51"} {
			if got := all[name].Environment[variable]; got != want {
				t.Errorf("with peerSecret %q, %s has %s=%q", secret, name, variable, got)
			}
		}
	}
	killAll(t, pods(t, object{"peerSecret": "peers", "settings": object{"log-level": "error"}}, folder))
}

func TestFurtherPodsAndAProxyJoinOverTLSAndTheBackupHasTheirCluster(t *testing.T) {
	folder := secrets(t)
	all := pods(t, everything, folder)
	for _, s := range all {
		s.Command = slices.DeleteFunc(s.Command, func(arg string) bool { return arg == "--amqp=off" }) // the test's client has no TLS
	}
	first := all["mq-1"]
	first.start(t)
	first.ready(t)
	for _, name := range []string{"mq-2", "mq-3", "mq-proxy-51", "mq-backup-0"} {
		all[name].start(t)
	}
	harness.Eventually(t, func(context.Context) error {
		said, err := first.ask(t, "nodes", "list")
		if err != nil || strings.Count(said, "voter") != 3 || strings.Count(said, "proxy") != 1 || strings.Count(said, "zone-") != 4 {
			return fmt.Errorf("the members are %s (%v)", said, err)
		}
		_, err = first.ask(t, "backup", "verify", "--from", folder)
		return err
	})
	_, err := all["mq-proxy-51"].ready(t).QueueDeclare("through-the-proxy", true, false, false, false, nil)
	must(t, err)
}
