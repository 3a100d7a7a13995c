package scrub_test

import (
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/diskfault"
)

// tree returns the content of everything in the data directory, by path.
func (m *member) tree() map[string]string {
	all := map[string]string{}
	must(m.t, filepath.WalkDir(m.o.Config.Data, func(path string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(path) // a directory has none
		all[path] = string(content)
		return err
	}))
	return all
}

// plan makes the plan of a recovery, and fails the test if that changes anything.
func (m *member) plan(after string) (node.RecoveryPlan, error) {
	before := m.tree()
	plan, err := node.PlanRecovery(m.t.Context(), m.o, "")
	now := m.tree()
	for _, path := range slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(now))) {
		old, had := before[path]
		if content, has := now[path]; has != had || content != old {
			m.t.Errorf("after %s, the plan changes %s", after, path)
		}
	}
	return plan, err
}

func TestThePlanOfARecoveryChangesNoByteWhicheverFileIsDamaged(t *testing.T) {
	for name, encrypted := range map[string]bool{"plain": false, "encrypted": true} {
		simulate(t, name, func(t *testing.T) {
			c := startCluster(t, 1, encrypted)
			m := c.members[0]
			c.publish(10)
			m.evacuate()
			c.publish(10)
			c.kill()
			intact, err := m.plan("a crash")
			saved := t.TempDir()
			must(t, err, os.CopyFS(saved, os.DirFS(m.o.Config.Data)))
			random := rand.New(rand.NewPCG(1, 0))
			for _, path := range slices.Sorted(maps.Keys(m.tree())) {
				for fault := range diskfault.Kinds {
					description := "the removal of " + path
					if info, _ := os.Stat(path); fault == diskfault.Remove && path != m.o.Config.Data {
						must(t, os.RemoveAll(path))
					} else if info.IsDir() || info.Size() == 0 {
						continue
					} else if description, err = strike(path, fault, random); err != nil {
						t.Fatal(err)
					}
					plan, err := m.plan(description)
					hasCopy := slices.Contains([]string{"node.json", "keyring.json"}, filepath.Base(path))
					if hasCopy && (err != nil || plan.Cluster != intact.Cluster || plan.CompleteUntil != intact.CompleteUntil) {
						t.Errorf("after %s, the plan is %+v (error: %v)", description, plan, err)
					}
					m.replaceData(saved)
				}
			}
		})
	}
}

func TestThePlanOfARecoveryAppliesNoNewKey(t *testing.T) {
	simulate(t, "one node", func(t *testing.T) {
		c := startCluster(t, 1, false)
		m := c.members[0]
		c.publish(10)
		c.stop()
		m.o.Config.EncryptionKeyFile = filepath.Join(t.TempDir(), "keys")
		must(t, os.WriteFile(m.o.Config.EncryptionKeyFile, []byte(keyring.Encode(atrest.NewKey())), 0o600))
		_, err := m.plan("a key was added")
		must(t, err)
	})
}
