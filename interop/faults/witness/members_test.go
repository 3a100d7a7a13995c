//go:build interop

package witness

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// etcdRead is a linearizable read, which only a member with a quorum answers.
const etcdRead = `{"key":"AAAA"}`

// The partitioned member still accepts the nodes' connections, and is the one that they have used so
// far. In one of the three turns it is etcd's leader.
func TestFailoverSurvivesThePartitionOfEachMemberOfEtcd(t *testing.T) {
	requireNamespaces(t)
	n := newNetwork(t)
	members := n.startEtcdMembers(t)
	for form, hosts := range map[string]func(*testing.T, []string) string{
		"list": func(_ *testing.T, ips []string) string { return strings.Join(ips, ":2379,") + ":2379" },
		"name": func(t *testing.T, ips []string) string { return nameFor(t, ips) + ":2379" },
	} {
		for i, cut := range members {
			t.Run(fmt.Sprint(form, "/", i+1), func(t *testing.T) {
				others := slices.Concat(members[i+1:], members[:i])
				var ips []string
				for _, p := range append([]party{cut}, others...) {
					ips = append(ips, n.address(p, 1))
					call(t, "POST", n.etcdURL(p)+"/v3/kv/range", etcdRead)
				}
				s := store{url: fmt.Sprint("etcd+http://", hosts(t, ips), "/", form, i)}
				r := newRigOn(t, n, func(*testing.T, string) store { return s }, "")
				r.enable()
				l := r.startTraffic()
				n.isolate(cut, others...)
				defer n.heal()
				r.sites[first].KillAll()
				l.awaitFailover()
				l.verify()
				if answersReads(t, n.etcdURL(cut)) {
					t.Error("the member was not cut off")
				}
			})
		}
	}
}

func (n *network) etcdURL(p party) string { return "http://" + n.address(p, 1) + ":2379" }

// startEtcdMembers starts an etcd whose members each have a network namespace.
func (n *network) startEtcdMembers(t *testing.T) (members []party) {
	peerURL := func(p party) string { return "http://" + n.address(p, 1) + ":2380" }
	var peers []string
	for p := firstMember; p <= lastMember; p++ {
		n.attach(t, p)
		members = append(members, p)
		peers = append(peers, fmt.Sprint(p, "=", peerURL(p)))
	}
	etcd, err := program("etcd")
	check(t, err)
	for _, p := range members {
		argv := append(n.enter(p), etcd, "--name", fmt.Sprint(p), "--data-dir", filepath.Join(t.TempDir(), "etcd"), "--pre-vote",
			"--listen-client-urls", n.etcdURL(p), "--advertise-client-urls", n.etcdURL(p),
			"--listen-peer-urls", peerURL(p), "--initial-advertise-peer-urls", peerURL(p), "--initial-cluster", strings.Join(peers, ","))
		server := exec.Command(argv[0], argv[1:]...)
		server.Env = []string{"HOME=" + t.TempDir()}
		start(t, server)
	}
	return members
}

// nameFor returns a name that has the addresses until the test ends. Only the tests' mount namespace sees it.
func nameFor(t *testing.T, ips []string) string {
	const name = "witness.test"
	hosts := filepath.Join(t.TempDir(), "hosts")
	check(t, os.WriteFile(hosts, []byte(strings.Join(ips, " "+name+"\n")+" "+name+"\n127.0.0.1 localhost\n"), 0o644))
	check(t, syscall.Mount(hosts, "/etc/hosts", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { check(t, syscall.Unmount("/etc/hosts", syscall.MNT_DETACH)) })
	return name
}

func answersReads(t *testing.T, url string) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "POST", url+"/v3/kv/range", strings.NewReader(etcdRead))
	check(t, err)
	response, err := direct.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}
