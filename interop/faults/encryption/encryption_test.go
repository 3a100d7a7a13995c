package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const token = "a token of the encryption tests"

// keepSeed makes the primary take an initial snapshot that nobody fetches.
func (s *site) keepSeed() {
	harness.Eventually(s.t, func(ctx context.Context) error {
		q, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.first().Link+"/link/v1/seed",
			strings.NewReader(`{"reader":"backup-idle"}`))
		q.Header.Set("Authorization", "Bearer "+token)
		r, err := http.DefaultClient.Do(q)
		if err == nil && r.Body.Close() == nil && r.StatusCode != http.StatusOK {
			err = errors.New(r.Status)
		}
		return err
	})
}

// wantKinds checks that each pattern matches a file that passes a test.
func wantKinds(t *testing.T, files map[string]encrypted.File, passes func(encrypted.File) bool, patterns ...string) {
	t.Helper()
	names := slices.Sorted(maps.Keys(files))
	for _, pattern := range patterns {
		if !slices.ContainsFunc(names, func(name string) bool {
			ok, _ := filepath.Match(pattern, name)
			return ok && passes(files[name])
		}) {
			t.Errorf("no file like %s is as expected among %v", pattern, names)
		}
	}
}

func isEncrypted(f encrypted.File) bool { return f.Header != "" }

func TestNoPlaintextIsInDataFilesSnapshotsOrBackups(t *testing.T) {
	t.Parallel()
	kinds := []string{"log/*.seg", "store/*.sst", "streams/*/*/*", "audit.jsonl"}
	tokens := file(t, token)
	fill := func(s *site) {
		s.publish(0, 20)
		s.run("users", "add", "user-"+marker, marker)
		must(t, s.first().Put(t.Context(), "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://user-`+marker+`:`+marker+`@","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`))
		s.stop()
		s.start().keepSeed()
	}
	control := newSite(t, harness.Options{Nodes: 1, LinkTokens: tokens}).start()
	fill(control)
	wantKinds(t, encrypted.Files(t, control.first().Data, marker), func(f encrypted.File) bool { return f.Marked }, kinds...)
	wantExit(t, 1, []string{"encryption", "rewrite", "--admin-url", "http://" + control.first().Admin}, "for lack of a key")
	control.Stop()

	primary := newSite(t, harness.Options{LinkTokens: tokens}).startEncrypted()
	fill(primary)
	place, _ := primary.backUp(tokens)
	standby := newSite(t, harness.Options{}).startEncrypted(primary.invite()...)
	primary.publish(20, 40)
	standby.follows(primary)
	standby.run("standby", "drill", "--keep", "1h")
	harness.Eventually(primary.t, func(context.Context) error {
		images, _ := filepath.Glob(primary.first().Data + "/images/*.json")
		return until(len(images) > 0, "there is no image")
	})
	for _, s := range []*site{primary, standby} {
		s.KillAll()
		s.wantNoKeyInLogs()
		for _, n := range s.Members()[1:] {
			encrypted.WantOnlyCiphertext(t, n.Data, marker)
		}
	}
	wantKinds(t, encrypted.WantOnlyCiphertext(t, primary.first().Data, marker), isEncrypted,
		append(kinds, "images/*/MANIFEST-*", "link-pair/*")...)
	wantKinds(t, encrypted.WantOnlyCiphertext(t, standby.first().Data, marker), isEncrypted, "log/*.seg",
		"streams/*/*/*", "drill/data/log/*.seg", "drill/data/streams/*/*/*")
	backups := encrypted.Files(t, place, marker)
	wantKinds(t, backups, func(encrypted.File) bool { return true }, "*/snapshot-1", "*/*.log")
	for name, f := range backups {
		if f.Marked {
			t.Errorf("the backup's %s has the marker", name)
		}
	}
}

// Each round cuts the power at another point of a key rotation. A file that a dead process has
// written must stay exactly as the power cut left it, or get a new key.
func TestPowerCutsDuringRotationLoseNothingAndReuseNoKeystream(t *testing.T) {
	t.Parallel()
	s := newSite(t, harness.Options{Cuttable: true}).startEncrypted()
	rng := rand.New(rand.NewPCG(*seed, 11))
	rounds := cmp.Or(*runs, map[bool]int{false: 3, true: 18}[*long])
	l, err := load.Start(t.Context(), load.Options{
		URLs:   s.URLs(),
		Queues: []load.Queue{{Name: "work", Producers: 1, Consumers: 1}},
		Rate:   300,
		Seed:   *seed,
	})
	must(t, err)
	defer l.Stop()
	progress := func() {
		want := l.History.Confirmed() + 20 + rng.Int64N(40)
		harness.Eventually(s.t, func(context.Context) error { return until(l.History.Confirmed() >= want, "the load stands still") })
	}
	sums := map[string]string{} // the sums of dead processes' files, by header
	var lost harness.PowerLoss
	for round := range rounds {
		s.publish(10*round, 10*round+10)
		progress()
		s.keys.Rotate()
		switch round % 3 {
		case 0: // cut the power while files are copied
			s.run("encryption", "rewrite", "--detach")
			harness.Eventually(s.t, func(context.Context) error {
				return until(encrypted.StatusOf(t, s.first()).Rewritten > 0, "nothing is copied")
			})
		case 1: // cut right after the new key is reported, and restart without the old keys
			for _, n := range s.Members() {
				encrypted.StatusOf(t, n)
			}
			s.keys.Write(s.keys.Lines[0])
		default: // cut right after a rewrite
			s.run("encryption", "rewrite")
		}
		loss, err := harness.CutPower(s.Members(), rng)
		must(t, err)
		lost.Add(loss)
		for _, n := range s.Members() {
			for name, f := range encrypted.Files(t, n.Data, marker) {
				if sum, known := sums[f.Header]; f.Marked || (f.Header != "" && known && sum != f.Sum) {
					t.Errorf("round %d: %s is plain, or has changed under the key of a dead process", round, name)
				}
				sums[f.Header] = f.Sum
			}
		}
		s.start()
	}
	progress()
	l.StopProducers()
	l.StopConsumers()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	must(t, l.Drain(ctx), s.Fingerprints(harness.Timeout))
	report := checker.Check(l.History, l.Single)
	t.Logf("%v; %v; %d file keys", report, lost, len(sums))
	if !report.OK() {
		t.Error(report.JSON())
	}
	s.has(10 * rounds)
}

func until(done bool, otherwise string) error {
	if done {
		return nil
	}
	return errors.New(otherwise)
}

func TestSitesWithDifferentKeysFailOverAndRejoin(t *testing.T) {
	t.Parallel()
	east := newSite(t, harness.Options{}).startEncrypted()
	east.publish(0, 10)
	west := newSite(t, harness.Options{}).startEncrypted(east.invite()...)
	east.publish(10, 20)
	west.follows(east)
	if a, b := encrypted.StatusOf(t, east.first()), encrypted.StatusOf(t, west.first()); a.Key == b.Key || b.State != "on" {
		t.Fatalf("the sites have %+v and %+v", a, b)
	}
	east.run("standby", "mode", "async")
	west.KillAll()
	east.publish(100, 103) // these messages are not replicated
	east.KillAll()
	west.start().run("standby", "promote", "--force")
	west.publish(20, 30)
	for _, n := range east.Members() {
		must(t, n.Start())
	}
	west.run("standby", "rejoin")
	east.follows(west)

	data := east.first().Data
	wantKinds(t, encrypted.WantOnlyCiphertext(t, data, marker), isEncrypted, "lost-tail-*.jsonl", "former/*/log/*.seg")
	tails, _ := filepath.Glob(data + "/lost-tail-*")
	formers, _ := filepath.Glob(data + "/former/*")
	for _, args := range [][]string{
		{"encryption", "decrypt", tails[0]},
		{"standby", "lost-tail", "--data", formers[0], "--admin-url", "http://" + west.first().Admin},
	} {
		wantExit(t, 2, args, "is encrypted with key")
		if got := strings.Count(wantExit(t, 0, append(args, east.keys.Args()...)), `"command":"Publish"`); got != 6 {
			t.Errorf("%v lists %d publishes, want 6", args, got)
		}
	}

	east.run("standby", "switchover")
	east.has(30)
	if *long {
		return
	}
	west.KillAll() // fail back, by rewinding a stopped node
	source := east.first().Link
	wantExit(t, 0, append([]string{"standby", "rejoin", "--data", west.first().Data, "--source", source}, west.keys.Args()...),
		"was rewound", "--encryption-key-file")
	encrypted.WantOnlyCiphertext(t, west.first().Data, marker)
	west.first().Without("--pair-file")
	west.start("--link-seed", "1", "--link-source", source).follows(east)
}

func TestABackupRestoresWithItsAgeKeyAlone(t *testing.T) {
	t.Parallel()
	tokens := file(t, token)
	s := newSite(t, harness.Options{LinkTokens: tokens}).startEncrypted()
	s.publish(0, 25)
	place, identity := s.backUp(tokens)
	s.Stop()
	must(t, os.Remove(s.keys.Path))

	wantExit(t, 0, []string{"backup", "list", "--from", place}, "whole,encrypted")
	wantExit(t, 0, []string{"backup", "verify", "--from", place}, "has intact ciphertext")
	wantExit(t, 2, []string{"backup", "verify", "--from", place, "--replay"}, "--identity-file", "age1")
	wantExit(t, 0, []string{"backup", "verify", "--from", place, "--replay", "--identity-file", identity}, "is intact")
	for _, encrypt := range []bool{false, true} {
		next := newSite(t, harness.Options{Nodes: 1})
		n := next.first()
		restore := []string{"restore", "--from", place, "--data", n.Data, "--peer", n.Peer}
		keys := map[bool][]string{true: next.keys.Args()}[encrypt]
		wantExit(t, 2, restore, "--identity-file", "age1")
		wantExit(t, 2, append(restore, "--identity-file", file(t, encrypted.Succeed(t, "backup", "generate-key"))), "is encrypted to age1")
		if _, err := os.Stat(n.Data); err == nil {
			t.Error("a refused restore has created the directory")
		}
		wantExit(t, 0, slices.Concat(restore, []string{"--identity-file", identity}, keys))
		if encrypt {
			encrypted.WantOnlyCiphertext(t, n.Data, marker)
		}
		next.start(keys...).has(25)
		next.Stop()
	}
}

func TestAMissingOrWrongKeyStopsEveryCommandAndChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, harness.Options{Nodes: 1})
	key := strings.Fields(encrypted.Succeed(t, "encryption", "generate-key")) // the output has the form "KEY # id ID"
	s.keys.Write(strings.Join(key, " "))
	right := []string{"--encryption-key-command", "cat " + s.keys.Path}
	s.start(right...).publish(0, 5)
	s.KillAll()
	n, wrong := s.first(), encrypted.NewKeys(t)
	must(t, os.WriteFile(filepath.Join(n.Data, "crash.txt"), []byte("a trace, which a start renames"), 0o600))
	before := encrypted.Files(t, n.Data, "")
	commands := [][]string{
		{"serve", "--amqp", n.AMQP, "--admin", n.Admin, "--peer", n.Peer, "--groups", "1"},
		{"dump-log"}, {"fingerprint", "--at", "1=1000000"}, {"recover", "--force-new-cluster", "--peer", n.Peer},
	}
	for _, command := range commands {
		for _, keys := range [][]string{
			nil, wrong.Args(), {"--encryption-key-file", wrong.Path + ".missing"}, {"--encryption-key-file", file(t, key[0][:40])},
			{"--encryption-key-command", fmt.Sprintf("cat %s >&2; exit 1", s.keys.Path)},
		} {
			output := wantExit(t, 2, slices.Concat(command, []string{"--data", n.Data}, keys), "is encrypted with key "+key[3])
			if strings.Contains(output, key[0][:20]) || strings.Contains(output, wrong.Lines[0][:20]) {
				t.Errorf("a key is shown: %s", output)
			}
		}
	}
	if !maps.Equal(before, encrypted.Files(t, n.Data, "")) {
		t.Error("the directory has changed")
	}
	for _, command := range commands[1:] {
		wantExit(t, 0, slices.Concat(command, []string{"--data", n.Data}, right))
	}
	s.start().has(5)
	must(t, os.Remove(filepath.Join(n.Data, "last-crash.txt")))
	encrypted.WantOnlyCiphertext(t, n.Data, "")
	s.wantNoKeyInLogs()
}

func TestPlainCopiesAndUnusableKeysAreProblems(t *testing.T) {
	t.Parallel()
	primary := newSite(t, harness.Options{}).startEncrypted()
	standby := newSite(t, harness.Options{})
	key := standby.keys.Lines[0]
	standby.keys.Write("none")
	standby.startEncrypted(primary.invite()...).follows(primary)
	primary.publish(0, 5)
	must(t, os.Remove(primary.keys.Path))
	primary.shows("not-encrypted", "The standby")
	primary.shows("encryption-key", "no such file")

	primary.keys.Write(primary.keys.Lines...)
	standby.keys.Write(key)
	standby.shows("not-encrypted", "still has unencrypted files")
	standby.run("encryption", "rewrite")
	for _, s := range []*site{primary, standby} {
		s.shows("not-encrypted", "")
		s.shows("encryption-key", "")
		encrypted.WantOnlyCiphertext(t, s.first().Data, marker)
	}
	m, err := standby.first().Metrics(t.Context())
	if err != nil || m["understudy_encryption_enabled"] != 1 || m["understudy_encryption_bytes"] == 0 ||
		m["understudy_encryption_pending_bytes"] != 0 {
		t.Errorf("enabled %v, %v bytes, %v pending: %v",
			m["understudy_encryption_enabled"], m["understudy_encryption_bytes"], m["understudy_encryption_pending_bytes"], err)
	}
}
