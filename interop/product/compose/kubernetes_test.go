//go:build interop

package compose

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// apiServer is a kube-apiserver with its etcd, on loopback. No controller or kubelet runs.
type apiServer struct {
	url, dir string
	client   *http.Client
}

const apiToken = "the-tests-administrator"

func startAPIServer(t *testing.T) *apiServer {
	bin := programs.Conda(t, "kubernetes-1.34.3-etcd-3.4.16", "kubernetes-server=1.34.3", "etcd=3.4.16")
	addresses := loopback.Addresses(t, 3)
	s := &apiServer{url: "https://" + addresses[0], dir: t.TempDir()}
	must(t, programs.Run(s.dir, "sh",
		"-ec", "echo "+apiToken+",admin,1,system:masters > tokens.csv; openssl req -x509 -newkey rsa:2048 -nodes "+
			"-subj /CN=apiserver -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt"))
	etcd, peer := "http://"+addresses[1], "http://"+addresses[2]
	s.run(t, filepath.Join(bin, "etcd"), "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	s.run(t, filepath.Join(bin, "kube-apiserver"), "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port="+strings.TrimPrefix(addresses[0], "127.0.0.1:"),
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
		"--service-account-issuer="+s.url, "--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key")
	cert, err := os.ReadFile(filepath.Join(s.dir, "tls.crt"))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: harness.Timeout}
	must(t, harness.Await(5*time.Minute, func(context.Context) error { return s.call(http.MethodGet, "/readyz", nil, nil) }))
	return s
}

// run starts a server that ends with the test, and logs the end of its output if the test fails.
func (s *apiServer) run(t *testing.T, program string, args ...string) {
	var log bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = s.dir
	cmd.Env = []string{"HOME=" + s.dir}
	cmd.Stdout = &log
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", program, log.Bytes()[max(0, log.Len()-2000):])
		}
	})
}

// call sends a request. A warning from the server is an error.
func (s *apiServer) call(method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r, err := http.NewRequest(method, s.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = http.Header{"Authorization": {"Bearer " + apiToken}, "Content-Type": {"application/json"}}
	response, err := s.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if warning := response.Header.Get("Warning"); err != nil || response.StatusCode/100 != 2 || warning != "" {
		return fmt.Errorf("%s %s: %s %s: %s (%v)", method, path, response.Status, warning, body, err)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

type object = map[string]any

// podOf returns a pod as the controller of a workload creates it.
func (s *apiServer) podOf(t *testing.T, workload, name string) (pod, spec object) {
	var w struct {
		Spec struct {
			Template             object
			VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
		}
	}
	must(t, s.call(http.MethodGet, "/apis/apps/v1/namespaces/apps/"+workload, nil, &w))
	pod, spec = w.Spec.Template, w.Spec.Template["spec"].(object)
	pod["metadata"].(object)["name"] = name
	for _, claim := range w.Spec.VolumeClaimTemplates {
		volume := object{"name": claim.Metadata.Name, "persistentVolumeClaim": object{"claimName": claim.Metadata.Name + "-" + name}}
		spec["volumes"] = append(spec["volumes"].([]any), volume)
	}
	return pod, spec
}

func TestARestrictedNamespaceAcceptsTheChartAndItsPods(t *testing.T) {
	s := startAPIServer(t)
	labels := object{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	must(t, s.call(http.MethodPost, "/api/v1/namespaces", object{"metadata": object{"name": "apps", "labels": labels}}, nil))
	must(t, s.call(http.MethodPost, "/api/v1/namespaces/apps/serviceaccounts", object{"metadata": object{"name": "default"}}, nil))

	values := needed(everything)
	values["imagePullSecrets"] = []any{"registry", object{"name": "mirror"}}
	out, err := helm(t, values, "install", "mq", "--kube-apiserver="+s.url, "--kube-token="+apiToken,
		"--kube-ca-file="+filepath.Join(s.dir, "tls.crt"))
	if err != nil || !strings.Contains(out, "STATUS: deployed") || strings.Contains(strings.ToLower(out), "warning") {
		t.Fatalf("helm install: %v\n%s", err, out)
	}

	const pods = "/api/v1/namespaces/apps/pods?fieldValidation=Strict"
	for workload, name := range map[string]string{
		"statefulsets/mq":       "mq-1",
		"statefulsets/mq-proxy": "mq-proxy-51",
		"deployments/mq-backup": "mq-backup-1",
	} {
		pod, spec := s.podOf(t, workload, name)
		must(t, s.call(http.MethodPost, pods, pod, nil))
		if got := fmt.Sprint(spec["imagePullSecrets"]); got != "[map[name:registry] map[name:mirror]]" {
			t.Errorf("%s has the imagePullSecrets %s", name, got)
		}
		pod, spec = s.podOf(t, workload, name+"-unconfined")
		delete(spec["securityContext"].(object), "seccompProfile")
		if err := s.call(http.MethodPost, pods, pod, nil); err == nil || !strings.Contains(err.Error(), "403") ||
			!strings.Contains(err.Error(), "violates PodSecurity") {
			t.Errorf("%s without a seccomp profile: %v, want a refusal", name, err)
		}
	}
}

// preStop starts a pod's hook. It returns the hook's first line, and a channel for its result.
func (s *service) preStop(t *testing.T) (string, <-chan error) {
	if len(s.hook) == 0 {
		t.Fatal("the pod has no preStop hook")
	}
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), s.hook[1:]...)
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { _ = r.Close() })
	cmd.Stdout, cmd.Stderr = w, w
	must(t, cmd.Start())
	must(t, w.Close())
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	line, _ := bufio.NewReader(r).ReadString('\n')
	return line, done
}

// An update deletes the highest pod first, whatever the state of the others.
func TestAnUpdateDoesNotStopASecondNodeWhileOneIsDown(t *testing.T) {
	all := pods(t, nil, secrets(t))
	for _, s := range all {
		s.start(t)
	}
	for _, s := range all {
		s.ready(t)
	}
	sick, next := all["mq-1"], all["mq-3"]
	sick.kill()
	line, done := next.preStop(t)
	if !strings.HasPrefix(line, "waiting") {
		t.Fatalf("with a node down, the hook prints %q", line)
	}
	_, err := next.ready(t).QueueDeclare("still-serving", true, false, false, false, nil)
	must(t, err)
	select {
	case err := <-done:
		t.Fatalf("the hook ended while a node is down: %v", err)
	default: // TestPreStopWaitsWhileTheQuorumNeedsTheNode watches the wait in simulated time
	}
	must(t, exec.CommandContext(t.Context(), harness.Binary(t), "pre-stop", "--now").Run())
	select {
	case <-done:
	case <-time.After(harness.Timeout):
		t.Fatal("the hook still waits after pre-stop --now")
	}
	if exec.CommandContext(t.Context(), harness.Binary(t), "pre-stop", "--now").Run() == nil {
		t.Error("pre-stop --now reports success although no hook waits")
	}
	_, done = next.preStop(t)
	sick.start(t)
	select {
	case err := <-done:
		must(t, err)
	case <-time.After(2 * harness.Timeout):
		t.Fatal("the hook still waits after the repair")
	}
	next.kill()
	_, err = sick.ready(t).QueueDeclarePassive("still-serving", true, false, false, false, nil)
	must(t, err)
}

func TestOnlyAClusterWithANodeToSpareWaitsBeforeAStop(t *testing.T) {
	for _, c := range []struct {
		values object
		grace  int
	}{
		{nil, 604860}, {object{"stopWaitSeconds": 2592000}, 2592060}, {object{"stopWaitSeconds": nil}, 604860},
		{object{"stopWaitSeconds": 0}, 60}, {object{"nodes": 1}, 60}, {object{"nodes": 1, "moreNodes": 1}, 60},
	} {
		text, err := render(t, needed(c.values))
		must(t, err)
		hook := strings.Contains(text, fmt.Sprintf(`"--timeout=%ds"`, c.grace-60))
		if !strings.Contains(text, fmt.Sprintf("\n      terminationGracePeriodSeconds: %d\n", c.grace)) || hook != (c.grace > 60) {
			t.Errorf("%v: want a grace period of %d s in\n%s", c.values, c.grace, text)
		}
	}
	if _, err := render(t, needed(object{"stopWaitSeconds": "1h"})); err == nil || !strings.Contains(err.Error(), "stopWaitSeconds: ") {
		t.Errorf("a duration that the chart cannot add to: %v", err)
	}
}

func TestTheChartsSettingsReachTheNodeAsTheyWereWritten(t *testing.T) {
	s := pods(t, object{"tls": object{"nodeSecret": "nodes"}, "settings": object{
		"max-message-bytes": 67108864, "sessions-per-user-max": 4000000000, "link-hold-seconds": "6h", "memory-high": "50%",
		"loopback-users": []string{"a", "b"}, "trace": false, "trace-inject": true, "log-level": nil,
	}}, secrets(t))["mq-1"]
	out, err := s.ask(t, append(slices.Clone(s.Command), "--print-config")...)
	must(t, err)
	for _, want := range []string{
		"max-message-bytes: 67108864", "sessions-per-user-max: 4000000000", "link-hold-seconds: 21600", "memory-high: 0.5",
		"loopback-users: a,b", `trace: "off"`, "trace-inject: true", "log-level: info",
	} {
		if !strings.Contains(out, "\n"+want+"\n") {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}
