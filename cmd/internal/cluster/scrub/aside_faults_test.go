package scrub

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/internal/facts"
)

// A node that started with half of its data, or with its vote, could help to elect a leader that lacks messages.
func TestDataIsSetAsideCompletelyWhicheverOperationFails(t *testing.T) {
	const want = "[aside=log aside=store no-vote replicated]"
	for failing, reached := int32(0), true; reached; failing++ {
		var left atomic.Int32
		dir := usedDir(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
			return map[bool]error{true: errBroken}[left.Add(-1) == 0]
		})))
		groupstest.Must(t, setFlag(dir, decisionFile, true))
		left.Store(failing + 1)
		err := Prepare(dir, nil)
		reached = left.Swap(0) <= 0
		if err != nil {
			err = Prepare(dir, nil)
		}
		if got := facts.Result(contents(dir), err); got != want {
			t.Errorf("after the failure of operation %d, the directory has %s", failing, got)
		}
	}
}

func TestADecisionToSetDataAsideDoesNotOutliveItsCluster(t *testing.T) {
	dir := openDir(t, vfs.NewMem())
	groupstest.Must(t, errors.Join(setFlag(dir, decisionFile, true), Prepare(dir, nil)))
	if got := contents(dir); got != nil {
		t.Errorf("the new directory has %v", got)
	}
}

func TestAMountPointCancelsTheDecisionToSetDataAside(t *testing.T) {
	for _, mounted := range []string{"/data/store", "/data/streams", "/data/log"} {
		dir := usedDir(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpRename && op.Path == mounted {
				return syscall.EBUSY
			}
			return nil
		})))
		groupstest.Must(t, setFlag(dir, decisionFile, true))
		if err := Prepare(dir, nil); !errors.Is(err, syscall.EBUSY) {
			t.Errorf("%s: the first start ends with %v", mounted, err)
		}
		if got := facts.Result(contents(dir), Prepare(dir, nil)); got != "[has=log has=store]" {
			t.Errorf("%s: the directory has %s", mounted, got)
		}
	}
}
