package witness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/conda"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// store is a running witness.
type store struct {
	url, token string
	args       []string // further arguments of the nodes
}

const secret = "a-secret-of-the-tests"

// fromConda maps programs to their packages.
var fromConda = map[string]string{"consul": "consul", "minio": "minio-server", "mc": "minio-client"}

// program returns the path of a server. One from conda-forge is installed if it is missing.
func program(name string) (string, error) {
	if path := os.Getenv("UNDERSTUDY_" + strings.ToUpper(name)); path != "" {
		return path, nil
	}
	if fromConda[name] == "" {
		return exec.LookPath(name)
	}
	return conda.Install("understudy/"+name, "bin/"+name, fromConda[name])
}

// start runs a process until the test ends.
func start(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

func serve(t *testing.T, name string, env []string, args ...string) {
	t.Helper()
	path, err := program(name)
	check(t, err)
	server := exec.Command(path, args...)
	server.Env = append(env, "HOME="+t.TempDir())
	start(t, server)
}

// ports returns free ports, and the address of the first on a host.
func ports(t *testing.T, host string, n int) (address string, all []string) {
	for _, a := range loopback.Addresses(t, n) {
		_, port, _ := net.SplitHostPort(a)
		all = append(all, port)
	}
	return net.JoinHostPort(host, all[0]), all
}

// direct is an HTTP client that uses no proxy.
var direct = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// call repeats a request until it succeeds, and returns the answer.
func call(t *testing.T, method, url, body string, header ...string) (answer string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		r, _ := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		if len(header) == 2 {
			r.Header.Set(header[0], header[1])
		}
		response, err := direct.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		b, err := io.ReadAll(response.Body)
		if answer = string(b); response.StatusCode != http.StatusOK {
			return errors.New(url + ": " + answer)
		}
		return err
	})
	return answer
}

func startEtcd(t *testing.T, host string) store { return etcdWith(t, host, "") }

// etcdWith starts etcd. A certificate makes it demand mutual TLS from the nodes; it is its own
// CA, and its key is in the file with the suffix .key.
func etcdWith(t *testing.T, host, certificate string) store {
	address, p := ports(t, host, 3)
	url, peer := "http://"+address, "http://127.0.0.1:"+p[1]
	s := store{url: "etcd+" + url + "/mq", token: "root:" + secret}
	listen := url
	args := []string(nil)
	if certificate != "" {
		secure := net.JoinHostPort(host, p[2])
		s.url, listen = "etcd://"+secure+"/mq", url+",https://"+secure
		s.args = []string{"--witness-tls-ca", certificate, "--witness-tls-cert", certificate, "--witness-tls-key", certificate + ".key"}
		args = []string{
			"--client-cert-auth", "--trusted-ca-file", certificate, "--cert-file", certificate, "--key-file", certificate + ".key",
		}
	}
	serve(t, "etcd", nil,
		append(args, "--data-dir", filepath.Join(t.TempDir(), "etcd"), "--bcrypt-cost", "4", "--quota-backend-bytes", "4000000",
			"--listen-client-urls", listen, "--advertise-client-urls", listen,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)...)
	login := `{"name":"root","password":"` + secret + `"}`
	for _, step := range [][2]string{{"user/add", login}, {"user/grant", `{"user":"root","role":"root"}`}, {"enable", "{}"}} {
		call(t, "POST", url+"/v3/auth/"+step[0], step[1])
	}
	return s
}

func startConsul(t *testing.T, host string) store {
	address, p := ports(t, host, 3)
	serve(t, "consul", nil, "agent", "-dev", "-datacenter", "third", "-bind", "127.0.0.1", "-client", host, "-hcl", fmt.Sprintf(`
disable_update_check = true
connect { enabled = false }
ports { http = %s, server = %s, serf_lan = %s, serf_wan = -1, dns = -1, grpc = -1 }
acl { enabled = true, default_policy = "deny", tokens { master = %q } }`, p[0], p[1], p[2], secret))
	call(t, "PUT", "http://"+address+"/v1/kv/started", "", "X-Consul-Token", secret)
	return store{url: "consul+http://" + address + "/mq?dc=third", token: secret}
}

func startMinIO(t *testing.T, host string) store {
	address, p := ports(t, host, 2)
	serve(t, "minio", []string{
		"MINIO_ROOT_USER=witness", "MINIO_ROOT_PASSWORD=" + secret, "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off",
	}, "server", "--quiet", "--address", address, "--console-address", "127.0.0.1:"+p[1], t.TempDir())
	client, err := minio.New(address, &minio.Options{
		Creds:      credentials.NewStaticV4("witness", secret, ""),
		MaxRetries: 1,
		Transport:  direct.Transport,
	})
	check(t, err)
	harness.Eventually(t, func(ctx context.Context) error { return client.MakeBucket(ctx, "bucket", minio.MakeBucketOptions{}) })
	return store{url: "s3+http://" + address + "/bucket/mq", token: "witness:" + secret}
}
