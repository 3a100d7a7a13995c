package upgrade

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var loadRate = flag.Int("rate", 200, "publishes per second while the data is encrypted")

// A primary and its standby start on the data of 0.2.0. Both are encrypted while clients work, and
// the primary is then decrypted again. interop/bench measures the cost.
func TestDataOfAReleaseOpensUnchangedAndIsEncryptedUnderLoad(t *testing.T) {
	all, now := Releases(t), harness.Binary(t)
	r := all[slices.IndexFunc(all, func(r Release) bool { return r.Version == "0.2.0" })]
	p := r.newPair(t, versions{now, now})
	source, standby := p.Source.Node(1), p.Standby.Node(1)
	recorded, err := os.ReadFile(r.file("killed", ".txt"))
	must(t, errors.Join(err, unpack(r.file("killed", ".tar.gz"), source.Data), unpack(r.file("standby", ".tar.gz"), standby.Data)))
	keys := map[*harness.Node]*encrypted.Keys{source: encrypted.NewKeys(t), standby: encrypted.NewKeys(t)}
	restart := func(n *harness.Node, args ...string) {
		t.Helper()
		_, err := n.Terminate(t.Context())
		must(t, err)
		must(t, errors.Join(n.Start(args...), harness.Await(harness.Timeout, n.WaitReady)))
	}

	prints := encrypted.Succeed(t, append([]string{"fingerprint", "--data", source.Data, "--at", r.logEnds()}, keys[source].Args()...)...)
	must(t, errors.Join(p.StartSource(), p.StartStandby(t.Context())))
	must(t, p.WaitCaughtUp(harness.Timeout))

	l, err := load.Start(t.Context(), load.Options{
		URLs:   p.Source.URLs(),
		Queues: []load.Queue{{Name: "work", Producers: 1, Consumers: 1}},
		Rate:   *loadRate,
	})
	must(t, err)
	defer l.Stop()
	rewrite := func(n *harness.Node) encrypted.Status {
		t.Helper()
		for want, rewritten := l.History.Confirmed()+20, false; ; want, rewritten = l.History.Confirmed()+20, true {
			harness.Eventually(t, func(context.Context) error {
				if l.History.Confirmed() < want {
					return errors.New("the load stands still")
				}
				return nil
			})
			if rewritten {
				return encrypted.StatusOf(t, n)
			}
			encrypted.At(t, n, "encryption", "rewrite")
		}
	}
	for _, n := range []*harness.Node{standby, source} {
		restart(n, keys[n].Args()...)
		if before, after := encrypted.StatusOf(t, n), rewrite(n); before.Plain == 0 || after.Plain != 0 || after.Pending != 0 {
			t.Errorf("before the rewrite %+v, and after it %+v", before, after)
		}
		encrypted.WantOnlyCiphertext(t, n.Data, "")
	}
	restart(source)
	keys[source].Prepend("none")
	if s := rewrite(source); s.Encrypted != 0 || s.Keys[0].Needed {
		t.Errorf("after the decryption: %+v", s)
	}
	source.Without("--encryption-key-file")
	restart(source)

	l.StopProducers()
	l.StopConsumers()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	must(t, errors.Join(l.Drain(ctx), l.Delete(ctx)))
	if report := checker.Check(l.History, l.Single); !report.OK() {
		t.Error(report.JSON())
	}
	harness.Eventually(t, func(ctx context.Context) error {
		ours, err1 := source.Groups(ctx)
		theirs, err2 := standby.Groups(ctx)
		if !maps.EqualFunc(ours, theirs, func(a, b harness.Group) bool { return string(a.Fingerprint) == string(b.Fingerprint) }) {
			return fmt.Errorf("the fingerprints differ: %v, %v", ours, theirs)
		}
		return errors.Join(err1, err2)
	})
	if found, err := r.inventory(t.Context(), source); err != nil || prints+found != string(recorded) {
		t.Errorf("clients find (%v)\n%s%s\nand with the release they found\n%s", err, prints, found, recorded)
	}
}
