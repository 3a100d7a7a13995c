//go:build interop

package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	// stepTimeout limits each step of a test, such as a rolling update.
	stepTimeout = 10 * time.Minute
	// tick is the interval at which the stand-ins look for changes.
	tick = 100 * time.Millisecond

	apiToken  = "the-tests-administrator"
	namespace = "apps"
)

// world holds the Kubernetes clusters of a test, and the directory in which its user works.
type world struct {
	t    *testing.T
	dir  string
	ctx  context.Context
	work sync.WaitGroup // the stand-ins, which end with ctx

	clusters []*cluster
}

// cluster is a control plane with its stand-ins. Its pods have addresses in 10.number.0.0/24.
type cluster struct {
	*world
	name   string
	number int
	state  string // the directory of the control plane, the volumes and the pods
	url    string
	client *http.Client
	hosts  int

	pods     mirror[pod]
	claims   mirror[claim]
	services mirror[service]
	slices   mirror[endpointSlice]
	// balancers has the address of each load balancer, by the UID of its Service.
	balancers mirror[string]

	mu      sync.Mutex
	powered context.Context // ends when the hosts lose their power
	cut     context.CancelFunc
}

// clustersSoFar gives each cluster of the test binary its own addresses.
var clustersSoFar int

// newWorld starts clusters with three hosts each.
func newWorld(t *testing.T, names ...string) *world {
	ctx, cancel := context.WithCancel(context.Background())
	w := &world{t: t, dir: t.TempDir(), ctx: ctx}
	for _, name := range names {
		clustersSoFar++
		w.clusters = append(w.clusters, &cluster{world: w, name: name, number: clustersSoFar, state: t.TempDir()})
	}
	t.Cleanup(func() {
		cancel()
		w.work.Wait()
		if t.Failed() {
			w.showLogs()
		}
	})
	chart, err := filepath.Abs(repository + "/deploy/chart")
	must(t, err)
	w.run("cp -rL " + chart + " understudy-VERSION.tgz")
	w.serveDNS("127.0.0.1", nil)
	for _, c := range w.clusters {
		c.startAPIServer()
	}
	for _, c := range w.clusters {
		c.startControllers()
		c.startStandIns()
	}
	return w
}

// try runs a script as the user, and returns its output.
func (w *world) try(ctx context.Context, script string) (string, error) {
	return shell(ctx, w.dir, script, "HOME="+w.dir, "KUBECONFIG="+filepath.Join(w.dir, "kubeconfig"))
}

// run runs a script as the user. It ends the test if the script fails.
func (w *world) run(script string) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, stepTimeout)
	defer cancel()
	out, err := w.try(ctx, script)
	must(w.t, err)
	return out
}

// await repeats a script until it succeeds and prints all of the texts.
func (w *world) await(script string, texts ...string) {
	w.t.Helper()
	var last error
	err := harness.Await(stepTimeout, func(ctx context.Context) error {
		out, err := w.try(ctx, script)
		for _, text := range texts {
			if err == nil && !strings.Contains(out, text) {
				err = fmt.Errorf("%s: no %q in\n%s", script, text, out)
			}
		}
		if err != nil && ctx.Err() == nil {
			last = err
			task.Sleep(ctx, time.Second)
		}
		return err
	})
	if err != nil {
		w.t.Fatalf("%v\n%v", err, last)
	}
}

// every calls a function once per tick, until the test ends.
func (w *world) every(f func()) {
	w.work.Go(func() {
		for task.Sleep(w.ctx, tick) {
			f()
		}
	})
}

func (w *world) showLogs() {
	for _, c := range w.clusters {
		logs, _ := filepath.Glob(filepath.Join(c.state, "*.log")) // the pattern is valid
		for _, path := range logs {
			text, _ := os.ReadFile(path)
			w.t.Logf("%s, %s:\n%s", c.name, filepath.Base(path), text[max(0, len(text)-3000):])
		}
	}
}

// use makes the cluster the one that helm and kubectl work on.
func (c *cluster) use() { c.run("kubectl config use-context " + c.name) }

// gateway is the address at which the cluster's pods reach the test.
func (c *cluster) gateway() string { return fmt.Sprintf("10.%d.0.1", c.number) }

// daemon runs a server in a directory until the test ends.
func (w *world) daemon(dir, program string, args ...string) {
	log, err := os.Create(filepath.Join(dir, program+".log"))
	must(w.t, err)
	defer log.Close()
	cmd := exec.CommandContext(w.ctx, program, args...)
	cmd.Dir = dir
	cmd.Stdout = log
	cmd.Stderr = log
	must(w.t, cmd.Start())
	w.work.Go(func() { _ = cmd.Wait() })
}

func (c *cluster) startAPIServer() {
	c.url = "https://" + c.gateway() + ":6443"
	c.run(fmt.Sprintf(`ip link add name pods%[1]d address 02:00:00:00:00:%02[1]x up type bridge
ip address add %[2]s/24 dev pods%[1]d
cd %[3]s
echo %[4]s,admin,1,system:masters >tokens.csv
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=apiserver -addext subjectAltName=IP:%[2]s -keyout tls.key -out tls.crt
kubectl config set-cluster %[5]s --server=%[6]s --certificate-authority=tls.crt --embed-certs
kubectl config set-credentials admin --token=%[4]s
kubectl config set-context %[5]s --cluster=%[5]s --user=admin --namespace=%[7]s
kubectl config view --minify --raw --context=%[5]s >kubeconfig`, c.number, c.gateway(), c.state, apiToken, c.name, c.url, namespace))
	etcd, peer := "http://"+c.gateway()+":2379", "http://"+c.gateway()+":2380"
	c.daemon(c.state, "etcd", fmt.Sprint("--data-dir=/run/etcd", c.number), "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.daemon(c.state, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address="+c.gateway(), "--advertise-address="+c.gateway(),
		"--endpoint-reconciler-type=none", fmt.Sprintf("--service-cluster-ip-range=10.96.%d.0/24", c.number),
		"--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
		"--service-account-issuer="+c.url, "--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key",
		"--disable-admission-plugins=TaintNodesByCondition")
	cert, err := os.ReadFile(filepath.Join(c.state, "tls.crt"))
	must(c.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
}

// controllers are those that the chart depends on. The others would need a real kubelet or a cloud.
const controllers = "statefulset,deployment,replicaset,endpointslice,disruption,garbagecollector,serviceaccount," +
	"persistentvolume-binder,pvc-protection,pv-protection"

func (c *cluster) startControllers() {
	must(c.t, harness.Await(stepTimeout, func(context.Context) error { return c.call(http.MethodGet, "/readyz", nil, nil) }))
	common := []string{"--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"}
	c.daemon(c.state, "kube-controller-manager", append(common, "--controllers="+controllers, "--pvclaimbinder-sync-period=1s")...)
	c.daemon(c.state, "kube-scheduler", common...)
	restricted := object{"pod-security.kubernetes.io/enforce": "restricted"}
	must(c.t, c.call(http.MethodPost, "/api/v1/namespaces", object{"metadata": object{"name": namespace, "labels": restricted}}, nil))
	must(c.t, c.call(http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses", object{
		"metadata":    object{"name": storageClass, "annotations": object{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "example.com/directories", "allowVolumeExpansion": true,
	}, nil))
	c.addHosts(3)
	must(c.t, harness.Await(stepTimeout, func(context.Context) error {
		return c.call(http.MethodGet, core+"serviceaccounts/default", nil, nil)
	}))
}

// addHosts registers more hosts. They are named host-1, host-2 and so on.
func (c *cluster) addHosts(count int) {
	for range count {
		c.hosts++
		name, room := fmt.Sprint("host-", c.hosts), object{"cpu": "8", "memory": "32Gi", "pods": "100"}
		must(c.t, c.call(http.MethodPost, "/api/v1/nodes", object{
			"metadata": object{"name": name, "labels": object{"kubernetes.io/hostname": name}},
			"status":   object{"capacity": room, "allocatable": room, "conditions": []object{{"type": "Ready", "status": "True"}}},
		}, nil))
	}
}

func (c *cluster) startStandIns() {
	c.restorePower()
	c.pods.follow(c, core+"pods")
	c.claims.follow(c, core+"persistentvolumeclaims")
	c.services.follow(c, core+"services")
	c.slices.follow(c, "/apis/discovery.k8s.io/v1/namespaces/"+namespace+"/endpointslices")
	c.serveDNS(c.gateway(), c)
	c.serveServices()
	c.provisionVolumes()
	c.runPods()
}

// cutPower kills all containers at once. None starts before restorePower.
func (c *cluster) cutPower() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut()
}

func (c *cluster) restorePower() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.powered, c.cut = context.WithCancel(c.ctx)
}

// power returns a context that has ended once the hosts have no power.
func (c *cluster) power() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.powered
}
