//go:build interop

package witness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This test shows that nodes notice when each real witness store refuses writes. The simulation
// checks how soon they do.
func TestAStoreThatStopsAcceptingWritesIsReported(t *testing.T) {
	for name, startStore := range map[string]func(*testing.T, string) (s store, refuse func()){
		"full etcd": fillableEtcd, "consul token": revocableConsul, "s3 key": revocableMinIO,
	} {
		t.Run(name, func(t *testing.T) {
			var refuse func()
			r := pair(t, func(t *testing.T, host string) (s store) {
				s, refuse = startStore(t, host)
				return s
			})
			refuse()
			began := time.Now()
			for p := first; p <= second; p++ {
				r.await(p, "unprotected", func(s status) bool { return !s.Failover.Protected })
				harness.Eventually(t, func(ctx context.Context) error {
					var problems json.RawMessage
					if err := r.node(p).Get(ctx, "/api/problems", &problems); !strings.Contains(string(problems), "witness-silent") {
						return errors.Join(err, fmt.Errorf("the problems are %s", problems))
					}
					return nil
				})
			}
			t.Logf("both sites report the witness after %v", time.Since(began))
		})
	}
}

func (s store) address(t *testing.T) string {
	u, err := url.Parse(s.url)
	check(t, err)
	return u.Host
}

func fillableEtcd(t *testing.T, host string) (store, func()) {
	s := startEtcd(t, host)
	api := "http://" + s.address(t) + "/v3/"
	return s, func() {
		var login struct{ Token string }
		check(t, json.Unmarshal([]byte(call(t, "POST", api+"auth/authenticate", `{"name":"root","password":"`+secret+`"}`)), &login))
		body := `{"key":"AAAA","value":"` + strings.Repeat("A", 1<<20) + `"}`
		harness.Eventually(t, func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, "POST", api+"kv/put", strings.NewReader(body))
			check(t, err)
			request.Header.Set("Authorization", login.Token)
			response, err := direct.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusTooManyRequests {
				return errors.New("etcd is not full: " + response.Status)
			}
			return nil
		})
	}
}

func revocableConsul(t *testing.T, host string) (store, func()) {
	s := startConsul(t, host)
	put := func(path, body string) (made struct{ ID, SecretID string }) {
		check(t, json.Unmarshal([]byte(call(t, "PUT", "http://"+s.address(t)+"/v1/acl/"+path, body, "X-Consul-Token", secret)), &made))
		return made
	}
	const policy = `{"Name":"witness","Rules":"key_prefix \"mq\" { policy = \"%s\" }"}`
	id := put("policy", fmt.Sprintf(policy, "write")).ID
	s.token = put("token", `{"Policies":[{"Name":"witness"}]}`).SecretID
	return s, func() { put("policy/"+id, fmt.Sprintf(policy, "read")) }
}

func revocableMinIO(t *testing.T, host string) (store, func()) {
	s := startMinIO(t, host)
	mc, err := program("mc")
	check(t, err)
	env := []string{"HOME=" + t.TempDir(), "MC_HOST_store=http://" + s.token + "@" + s.address(t)}
	admin := func(args string) {
		cmd := exec.Command(mc, strings.Fields("admin "+args)...)
		cmd.Env = env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("mc admin %s: %v: %s", args, err, out)
		}
	}
	admin("user add store pair " + secret)
	admin("policy attach store readonly readwrite --user pair")
	s.token = "pair:" + secret
	return s, func() { admin("policy detach store readwrite --user pair") }
}
