package encryption

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestAVhostIsRestoredFromAnEncryptedBackup(t *testing.T) {
	t.Parallel()
	tokens := file(t, token)
	s := newSite(t, harness.Options{LinkTokens: tokens}).startEncrypted()
	s.publish(0, 25)
	place, identity := s.backUp(tokens)
	s.run("vhosts", "delete", "/")

	restore := []string{"vhosts", "restore", "/", "--as", "/", "--from", place, "--admin-url", "http://" + s.first().Admin}
	wantExit(t, 2, restore, "--identity-file", "age1")
	wantExit(t, 0, append(restore, "--identity-file", identity), "messages: 50", "is restored")
	s.has(25)
	s.stop()
	encrypted.WantOnlyCiphertext(t, s.first().Data, marker)
}

func TestAnEncryptedSiteIsRevivedFromTheDataThatItsRejoinSetAside(t *testing.T) {
	t.Parallel()
	east := newSite(t, harness.Options{}).startEncrypted()
	east.publish(0, 10)
	west := newSite(t, harness.Options{}).startEncrypted(east.invite()...)
	west.follows(east)
	east.KillAll()
	west.run("standby", "promote", "--force")
	west.publish(10, 20)
	var lost struct{ Cluster string }
	must(t, west.first().Get(t.Context(), "/api/link", &lost))
	for _, n := range east.Members() {
		must(t, n.Start())
	}
	west.run("standby", "rejoin")
	east.follows(west)
	west.KillAll()
	east.stop()

	for _, n := range east.Members() {
		formers, _ := filepath.Glob(n.Data + "/former/*")
		undo := []string{"recover", "--data", n.Data, "--former", filepath.Base(formers[0]), "--force"}
		wantExit(t, 2, undo, "is encrypted with key")
		wantExit(t, 0, slices.Concat(undo, east.keys.Args()), lost.Cluster, "is a member of cluster")
	}
	east.start().run("standby", "promote", "--force", "--other-site", lost.Cluster)
	east.has(10)
	east.stop()
	encrypted.WantOnlyCiphertext(t, east.first().Data, marker)
}
