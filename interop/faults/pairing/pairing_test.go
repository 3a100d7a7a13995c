package pairing

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestAnInvitationMakesAStandbyOfThreeVotersWithoutARestart(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 3, 0))
	publish(t, first.Node(1), 10, 100)
	if c, err := net.Dial("tcp", first.Node(1).Link); err == nil {
		c.Close()
		t.Fatal("the link port is open before any invitation")
	}
	if _, err := os.Stat(filepath.Join(first.Node(1).Data, "link-pair")); err == nil {
		t.Fatal("a node has a key before any invitation")
	}
	file := invite(t, first)
	second := start(t, site(t, 3, 0, "--groups", "3"), "--pair-file", file)
	awaitStandby(t, first, second)

	succeed(t, first.Node(1), "standby", "mode", "async")
	second.KillAll()
	first.Node(1).Kill9()
	publish(t, first.Node(2), 5, 100)
	awaitStandby(t, first, start(t, second))
	must(t, first.Node(1).Start())
	must(t, first.WaitReady(harness.Timeout))

	succeed(t, second.Node(3), "standby", "switchover")
	wantOrders(t, second.Node(2), 15)
	wantNoSecret(t, file, first, second)
}

// wantNoSecret searches the logs and the data directories for an invitation and its secret.
func wantNoSecret(t *testing.T, file string, sites ...*harness.Cluster) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	body := strings.Split(string(text), ".")[2]
	decoded, err := base64.RawURLEncoding.DecodeString(body)
	var v struct{ Secret string }
	must(t, errors.Join(err, json.Unmarshal(decoded, &v)))
	for _, c := range sites {
		c.KillAll()
		must(t, filepath.WalkDir(filepath.Dir(c.Node(1).Data), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			b, err := os.ReadFile(path)
			if bytes.Contains(b, []byte(v.Secret)) || bytes.Contains(b, []byte(body[len(body)-40:])) {
				t.Errorf("%s contains the secret", path)
			}
			return err
		}))
	}
}

// wantRefused starts a node, and checks that it exits with a message.
func wantRefused(t *testing.T, n *harness.Node, file string, parts ...string) {
	t.Helper()
	must(t, n.Start("--pair-file", file))
	harness.Eventually(t, func(context.Context) error {
		if n.Running() {
			return errors.New("the node runs")
		}
		return nil
	})
	wantText(t, n.LogTail(700), parts...)
}

func TestABadInvitationIsRefusedWithItsCauseAndRemedy(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 1, 0))
	expiring, file, unused := invite(t, first, "--valid", "1s"), invite(t, first), invite(t, first)
	text, err := os.ReadFile(file)
	must(t, err)
	second := site(t, 1, 0)
	n := second.Node(1)
	wantRefused(t, n, write(t, string(text[:len(text)-20])), "truncated", "copy the whole file")
	wantRefused(t, n, write(t, "a token of the tests"), "not an invitation", "standby invite")
	wantRefused(t, n, write(t, ""), "empty", "standby invite")
	harness.Eventually(t, func(context.Context) error { return expiredBy(expiring) })
	wantRefused(t, n, expiring, "expired at", "standby invite")

	awaitStandby(t, first, start(t, second, "--pair-file", file)) // the refused attempts have left no state that prevents pairing
	third := site(t, 1, 0)
	wantRefused(t, third.Node(1), file, "already been used", "standby invite")
	wantRefused(t, site(t, 2, 0).Node(2), file, "already been used by another cluster")
	_, errs, _ := run(t, n, "standby", "invite")
	wantText(t, errs, "is a standby", "primary")

	wantRefused(t, third.Node(1), unused, "paired with another cluster", "standby unpair")
	first.KillAll()
	must(t, os.RemoveAll(first.Node(1).Data))
	invite(t, start(t, first)) // another cluster at the same address
	wantRefused(t, third.Node(1), unused, "another cluster answers", "standby invite")
	first.KillAll()
	wantRefused(t, first.Node(1), file, "must start empty")

	second.KillAll()
	must(t, os.Remove(file))
	start(t, second) // a paired node does not need the file
}

func TestANewInvitationNeedsTheRemovalOfTheStandby(t *testing.T) {
	parallel(t)
	first := start(t, site(t, size(), 0))
	old := start(t, site(t, 1, 0), "--pair-file", invite(t, first))
	awaitStandby(t, first, old)
	_, errs, _ := run(t, first.Node(1), "standby", "invite")
	wantText(t, errs, "standby unpair")
	succeed(t, first.Node(1), "standby", "unpair", "--force")
	awaitStandby(t, first, start(t, site(t, size(), 0), "--pair-file", invite(t, first)))
	harness.Eventually(t, func(context.Context) error {
		if status := succeed(t, old.Node(1), "standby", "status"); !strings.Contains(status, "not pinned") {
			return fmt.Errorf("the replaced standby says:\n%s", status)
		}
		return nil
	})
}

// Each site's only node is replaced, so that no key of the invitation remains.
func TestEachSiteVouchesForItsNewNodesAndUnpinsRemovedOnes(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 1, 1))
	second := start(t, site(t, 1, 1), "--pair-file", invite(t, first))
	for _, c := range [][2]*harness.Cluster{{first, second}, {second, first}} {
		own, other := c[0], c[1].Running()[0]
		must(t, own.JoinSpares(t.Context()))
		awaitPinned(t, other, own.Node(1).Link, own.Node(2).Link)
		harness.Eventually(t, func(ctx context.Context) error {
			_, err := own.Node(2).Do(ctx, "DELETE", "/api/cluster/members/1", nil)
			return err
		})
		own.Node(1).Kill9()
		awaitPinned(t, other, own.Node(2).Link)
	}
	publish(t, first.Node(2), 3, 100)
	awaitStandby(t, first, second)
	succeed(t, second.Node(2), "standby", "switchover")
	wantOrders(t, second.Node(2), 3)
}

// awaitPinned waits until a node has pinned exactly the other site's nodes at these addresses.
func awaitPinned(t *testing.T, n *harness.Node, want ...string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		var pair struct {
			Other struct {
				Nodes []struct{ Key, Address string }
			}
		}
		err := n.Get(ctx, "/api/link/pair", &pair)
		var got []string
		for _, node := range pair.Other.Nodes {
			if node.Key != "" {
				got = append(got, node.Address)
			}
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("pinned %v, want %v", got, want)
		}
		return err
	})
}

func TestPinnedKeysServeAFailoverARejoinAndAFailback(t *testing.T) {
	parallel(t)
	first := start(t, site(t, size(), 0))
	second := start(t, site(t, size(), 0), "--pair-file", invite(t, first))
	publish(t, first.Node(1), 3, 100)
	awaitStandby(t, first, second)
	first.KillAll()
	succeed(t, second.Node(1), "standby", "promote", "--force")
	publish(t, second.Node(1), 2, 100)
	for _, n := range first.Members() {
		must(t, n.Start())
	}
	for _, c := range [][2]*harness.Cluster{{second, first}, {first, second}} {
		primary, former := c[0], c[1]
		succeed(t, primary.Node(1), "standby", "rejoin")
		former.KillAll()
		awaitStandby(t, primary, start(t, former))
		succeed(t, former.Node(1), "standby", "switchover")
		wantOrders(t, former.Node(1), 5)
	}
}

func TestAStoppedNodeOfAPairIsRewoundWithItsKeys(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 1, 0))
	second := start(t, site(t, 1, 0), "--pair-file", invite(t, first))
	awaitStandby(t, first, second)
	succeed(t, second.Node(1), "standby", "switchover")
	first.KillAll()
	source := second.Node(1).Link
	wantText(t, succeed(t, second.Node(1), "standby", "rejoin", "--data", first.Node(1).Data, "--source", source), "was rewound")
	awaitStandby(t, second, start(t, first, "--link-seed", "1", "--link-source", source))
}

func TestBothSitesMayHaveTheSameDefinitionsFile(t *testing.T) {
	parallel(t)
	const queues = `{"queues":[{"name":"%s","vhost":"/","durable":true}]}`
	file := write(t, fmt.Sprintf(queues, "first"))
	first := start(t, site(t, 1, 0, "--load-definitions", file))
	second := start(t, site(t, 1, 0, "--load-definitions", file), "--pair-file", invite(t, first))
	awaitStandby(t, first, second)
	succeed(t, second.Node(1), "standby", "switchover")
	second.KillAll()
	start(t, second).KillAll()
	must(t, os.WriteFile(file, fmt.Appendf(nil, queues, "orders"), 0o600))
	wantOrders(t, start(t, second).Node(1), 0)
}

func TestTokensKeepWorkingOnAPairedLinkPort(t *testing.T) {
	parallel(t)
	token := write(t, "a token of the tests")
	first := start(t, site(t, 1, 0, "--link-serve-token-file", token))
	paired := start(t, site(t, 1, 0), "--pair-file", invite(t, first))
	byToken := start(t, site(t, 1, 0, "--standby", "--link-source", first.Node(1).Link, "--link-token-file", token))
	publish(t, first.Node(1), 3, 100)
	awaitStandby(t, first, paired)
	awaitStandby(t, first, byToken)
}

// expiredBy returns nil once an invitation has expired.
func expiredBy(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	decoded, err := base64.RawURLEncoding.DecodeString(strings.Split(string(text), ".")[2])
	var v struct{ Expires int64 }
	if err = errors.Join(err, json.Unmarshal(decoded, &v)); err == nil && time.Now().UnixMilli() < v.Expires+500 {
		err = errors.New("the invitation is still valid")
	}
	return err
}
